//! Responses of traces, which last until the client leaves.

use std::sync::Arc;

use bytes::Bytes;
use cairn_admin_api::ErrorCode;
use cairn_admin_api::bodies::ErrorResponse;
use futures::StreamExt;
use futures::stream::BoxStream;
use http::{HeaderValue, Request, Response, StatusCode, header};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};

use super::AdminListener;
use super::api::Reach;
use super::messages::{read_change, response, starting, with_type};
use super::pages::{PageBody, page_body};
use crate::commands::trace::{self, TraceEvent, Tracer};

/// Maximum number of open traces. Each keeps a connection from health probes and other commands.
pub(super) const TRACES_MAX: usize = 16;

/// Maximum number of events that are written at once.
const BATCH_LEN_MAX: usize = 64;

/// Returns `None` if the path is not that of a trace.
pub(super) fn reach_of(path: &str) -> Option<Reach> {
    match path {
        trace::PATH => Some(Reach::Cluster),
        trace::PROCESS_PATH => Some(Reach::Process),
        _ => None,
    }
}

impl AdminListener {
    pub(super) async fn trace(
        &self,
        reach: Reach,
        request: Request<Incoming>,
    ) -> Response<PageBody> {
        let events = match self.start_trace(reach, request).await {
            Ok(events) => events,
            Err(error) => return response(Err(error)).map(page_body),
        };
        let batches = events.ready_chunks(BATCH_LEN_MAX);
        let frames = batches.map(|events| Ok(Frame::data(lines_of(&events))));
        let mut head = with_type(StatusCode::OK, "application/x-ndjson", Bytes::new());
        // Without the header, nginx holds lines back until its buffer is full.
        let headers = head.headers_mut();
        headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        head.map(|_| StreamBody::new(frames).boxed_unsync())
    }

    async fn start_trace(
        &self,
        reach: Reach,
        request: Request<Incoming>,
    ) -> Result<BoxStream<'static, TraceEvent>, ErrorResponse> {
        let admin = self.admin.get().ok_or_else(starting)?;
        let filter = read_change(request, &admin.authenticate).await?;
        let slot = Arc::clone(&self.traces).try_acquire_owned().map_err(|_| {
            let reason = format!("{TRACES_MAX} traces are running already: end one of them");
            ErrorResponse::new(ErrorCode::Refused, reason)
        })?;
        let tracer = Tracer::of(admin);
        let events = match reach {
            Reach::Cluster => tracer.all(filter)?,
            Reach::Process => tracer.own(filter)?,
        };
        let holding = events.scan(slot, |_, event| std::future::ready(Some(event)));
        Ok(holding.boxed())
    }
}

fn lines_of(events: &[TraceEvent]) -> Bytes {
    let mut lines = Vec::new();
    for event in events {
        serde_json::to_writer(&mut lines, event).expect("an event has only strings for keys");
        lines.push(b'\n');
    }
    lines.into()
}
