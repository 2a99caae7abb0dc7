//! Records of admin calls in the audit log.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use cairn_admin_api::peer::PING;
use cairn_request_log::{AuditLog, LOGGED_PARAMETERS, RequestRecord};
use cairn_runtime::{Mutex, SharedClock, SystemClock};
use cairn_types::console_paths::CONTROLS_PREFIX;
use http::request::Parts;
use http::{HeaderMap, HeaderName, Method, Request, StatusCode, header};
use hyper::body::Incoming;
use serde_json::{Map, Value};

use crate::commands::iam::{self, IamCall};
use crate::commands::{config, website};

/// Maximum length of a body whose fields are recorded, in bytes.
const PARAMETERS_LEN_MAX: usize = 32 * 1024;

/// The only caller that the admin API admits over the network.
const ROOT: &str = "arn:aws:iam::000000000000:root";

/// Call in progress. It is recorded when it is dropped, so also if the client disconnects before the response.
pub(super) struct AuditedCall<'a> {
    log: &'a AuditLog,
    clock: SharedClock,
    start: Duration,
    record: SharedRecord,
}

/// Extension of a request, through which its handler adds to the record.
#[derive(Clone)]
struct SharedRecord(Arc<Mutex<RequestRecord>>);

impl<'a> AuditedCall<'a> {
    /// Returns `None` if the log is off, and for health checks and metrics.
    pub(super) fn of_request(
        log: &'a AuditLog,
        request: &mut Request<Incoming>,
        client: IpAddr,
    ) -> Option<Self> {
        let path = request.uri().path();
        if !(path.starts_with("/admin/") || path.starts_with(CONTROLS_PREFIX)) {
            return None;
        }
        let caller = RequestRecord {
            client: Some(client.to_canonical()),
            user_agent: header_text(request.headers(), header::USER_AGENT).map(str::to_owned),
            ..RequestRecord::default()
        };
        let call = Self::begin(log, (request.method(), path), caller)?;
        request.extensions_mut().insert(call.record.clone());
        Some(call)
    }

    /// Begins the record of a call by an authenticated operator. Returns `None` if the log is off.
    pub(super) fn of_operator(
        log: &'a AuditLog,
        endpoint: (&Method, &str),
        mut caller: RequestRecord,
        body: &[u8],
    ) -> Option<Self> {
        caller.principal.get_or_insert_with(|| ROOT.to_owned());
        Self::begin(log, endpoint, caller).inspect(|call| call.record.add_body(body))
    }

    fn begin(
        log: &'a AuditLog,
        (method, path): (&Method, &str),
        caller: RequestRecord,
    ) -> Option<Self> {
        let clock = log.is_on().then(SystemClock::shared)?;
        let record = SharedRecord(Arc::new(Mutex::new(RequestRecord {
            time: clock.now(),
            api: "admin",
            operation: path.rsplit('/').find(|part| !part.is_empty())?.to_owned(),
            method: method.to_string(),
            path: path.to_owned(),
            ..caller
        })));
        Some(Self {
            log,
            start: clock.monotonic(),
            clock,
            record,
        })
    }

    pub(super) fn end(self, status: StatusCode, sent_bytes: u64) {
        let mut record = self.record.0.lock();
        record.status = Some(status.as_u16());
        record.sent_bytes = sent_bytes;
        if status.is_success() {
            // The test controls authenticate their callers themselves.
            record.principal.get_or_insert_with(|| ROOT.to_owned());
        }
        record.is_outcome_unknown = status == StatusCode::GATEWAY_TIMEOUT;
        if status == StatusCode::BAD_REQUEST {
            // A field with an unknown name may be a secret.
            record.parameters.clear();
        }
    }
}

impl Drop for AuditedCall<'_> {
    fn drop(&mut self) {
        let mut record = self.record.0.lock();
        // With these calls, all processes compare their root keys every few seconds.
        if record.path == PING && record.principal.is_some() {
            return;
        }
        if record.path == config::CHANGE_PATH && record.status != Some(StatusCode::OK.as_u16()) {
            config::hide_unchecked(&mut record.parameters);
        }
        record.duration = self.clock.monotonic().saturating_sub(self.start);
        self.log.record(&record);
    }
}

impl SharedRecord {
    fn add_body(&self, body: &[u8]) {
        let mut record = self.0.lock();
        record.received_bytes = body.len() as u64;
        if record.path == iam::PATH
            && let Ok(call) = serde_json::from_slice::<IamCall>(body)
        {
            // As on the S3 endpoint, so that one filter finds all changes of identities.
            record.api = "iam";
            record.operation = format!("{:.64}", call.action);
            let names = call
                .parameters
                .into_iter()
                .filter(|(name, _)| LOGGED_PARAMETERS.contains(&name.as_str()));
            record.parameters = names.map(|(name, value)| (name, value.into())).collect();
        } else if record.path == config::CHANGE_PATH {
            record.parameters = config::audited(body);
        } else if record.path == website::UPLOAD_PATH {
            let head = body.split(|byte| *byte == b'\n').next().unwrap_or_default();
            if head.len() <= PARAMETERS_LEN_MAX {
                record.parameters = serde_json::from_slice(head).unwrap_or_default();
                remove_secrets(&mut record.parameters);
            }
        } else if body.len() <= PARAMETERS_LEN_MAX {
            record.parameters = serde_json::from_slice(body).unwrap_or_default();
            remove_secrets(&mut record.parameters);
        }
    }
}

/// Adds the caller of a request with a valid signature. In other requests, the access key may be a misplaced secret.
pub(super) fn add_caller(parts: &Parts) {
    let Some(SharedRecord(record)) = parts.extensions.get() else {
        return;
    };
    let mut record = record.lock();
    let authorization = header_text(&parts.headers, header::AUTHORIZATION);
    // The access key is followed by date, region, service and `aws4_request`.
    let key =
        authorization.and_then(|text| text.split_once("Credential=")?.1.rsplitn(5, '/').last());
    record.principal = Some(ROOT.to_owned());
    record.access_key = key.map(str::to_owned);
}

/// Adds the fields of a request's body.
pub(super) fn add_body(parts: &Parts, body: &[u8]) {
    if let Some(record) = parts.extensions.get::<SharedRecord>() {
        record.add_body(body);
    }
}

fn remove_secrets(fields: &mut Map<String, Value>) {
    // By mistake, a file of certificates may contain a private key, and a URL a password.
    fields.retain(|name, _| !name.contains("secret") && name != "certificates");
    for (name, value) in fields {
        match value {
            Value::Object(nested) => remove_secrets(nested),
            Value::String(url) if name == "url" && url.contains(['@', '?']) => url.clear(),
            // Serde also accepts the fields of a struct as a list, without their names.
            Value::Array(items)
                if ["user", "account", "key", "source"].contains(&name.as_str()) =>
            {
                items.clear();
            }
            _ => {}
        }
    }
}

fn header_text(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    headers.get(name)?.to_str().ok()
}
