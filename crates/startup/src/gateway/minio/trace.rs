//! Events of a trace as MinIO's `TraceInfo`, which `mc admin trace` prints.

mod function_names;

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_admin::requests::{GatewayRequest, TraceFilter};
use cairn_admin::trace::{TraceEvent, Tracer};
use cairn_admin_api::printable;
use cairn_admin_api::units::{Micros, counted};
use cairn_minio::admin::{StartTrace, TraceLine, TraceOptions};
use cairn_runtime::SharedClock;
use cairn_s3::date::format_iso8601;
use cairn_types::time::Timestamp;
use futures::StreamExt;
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

/// `TraceType` of S3 requests.
const S3_TYPE: u64 = 1 << 2;

/// `TraceType` of the start of a server. It is the one type for which `mc` prints a message.
const NOTE_TYPE: u64 = 1 << 12;

/// Status of a request whose client has left before the response, as in MinIO.
const CLIENT_LEFT: u16 = 499;

pub(super) fn starter(tracer: Tracer, clock: SharedClock) -> StartTrace {
    Arc::new(move |options: TraceOptions| {
        let filter = TraceFilter {
            errors_only: options.errors_only,
            duration_us_min: u64::try_from(options.threshold.as_micros()).unwrap_or(u64::MAX),
            with_headers: true,
            ..TraceFilter::default()
        };
        let clock = Arc::clone(&clock);
        let events = tracer.all(filter).ok()?;
        Some(events.map(move |event| line(event, clock.now())).boxed())
    })
}

fn line(event: TraceEvent, now: Timestamp) -> Option<TraceLine> {
    let (gateway, message) = match event {
        TraceEvent::Request(traced) => {
            return Some(TraceLine {
                json: format!("{}\n", request_info(&traced)),
                principal: traced.request.principal,
            });
        }
        TraceEvent::Missing(missing) => {
            let message = format!("its requests are missing: {}", missing.reason);
            (missing.process, message)
        }
        TraceEvent::Dropped { gateway, count } => {
            (gateway, format!("left out {}", counted(count, "request")))
        }
        TraceEvent::Joined { .. } | TraceEvent::KeepAlive => return None,
    };
    let note = json!({
        "type": NOTE_TYPE,
        "nodename": gateway,
        "funcname": "cairn.Trace",
        "time": format_iso8601(now),
        "msg": printable::line(&message),
    });
    Some(TraceLine {
        principal: None,
        json: format!("{note}\n"),
    })
}

/// Describes a request. `mc` prints texts as they are, so each is made printable here.
fn request_info(traced: &GatewayRequest) -> Value {
    let request = &traced.request;
    let nanoseconds = |time_us: u64| time_us.saturating_mul(1000);
    let time = |after_us: u64| {
        let time_ms = request.time_ms.saturating_add(after_us / 1000);
        format_iso8601(Timestamp::from_millis(time_ms))
    };
    let node = match &request.host {
        Some(host) if traced.gateway.is_empty() => host,
        _ => &traced.gateway,
    };
    // `mc` compares its filters with the decoded path.
    let path = printable::line(&percent_decode_str(&request.path).decode_utf8_lossy());
    let mut response_headers = headers(&request.response_headers);
    let phases = traced.phases().into_iter();
    let phases = phases.map(|(phase, time_us)| format!("{} {}", phase.name(), Micros(time_us)));
    let phases = phases.collect::<Vec<_>>().join(", ");
    response_headers.insert("X-Cairn-Phases".to_owned(), vec![phases]);
    if let Some(disk) = &traced.slowest_disk_name {
        let name = "X-Cairn-Slowest-Disk".to_owned();
        response_headers.insert(name, vec![printable::line(disk)]);
    }
    json!({
        "type": S3_TYPE,
        "nodename": printable::line(node),
        "funcname": printable::line(&function_names::of(request)),
        "time": time(0),
        "path": path,
        "dur": nanoseconds(request.duration_us),
        "bytes": request.received_bytes.saturating_add(request.sent_bytes),
        "http": {
            "request": {
                "time": time(0),
                "proto": request.protocol,
                "method": request.method,
                "path": path,
                "rawquery": printable::line(request.query.as_deref().unwrap_or_default()),
                "headers": headers(&request.request_headers),
                "client": request.client,
            },
            "response": {
                "time": time(request.duration_us),
                "headers": response_headers,
                "statuscode": request.status.unwrap_or(CLIENT_LEFT),
            },
            "stats": {
                "inputbytes": request.received_bytes,
                "outputbytes": request.sent_bytes,
                "latency": nanoseconds(request.duration_us),
                "timetofirstbyte": nanoseconds(request.first_byte_us.unwrap_or(0)),
            },
        },
    })
}

/// Groups headers by name, in the spelling of Go, such as `Content-Type`.
fn headers(pairs: &[(String, String)]) -> BTreeMap<String, Vec<String>> {
    let mut grouped = BTreeMap::<String, Vec<String>>::new();
    for (name, value) in pairs {
        let mut spelled = String::new();
        for letter in name.chars() {
            let is_initial = spelled.is_empty() || spelled.ends_with('-');
            spelled.push(if is_initial {
                letter.to_ascii_uppercase()
            } else {
                letter
            });
        }
        grouped
            .entry(spelled)
            .or_default()
            .push(printable::line(value));
    }
    grouped
}
