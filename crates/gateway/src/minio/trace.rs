//! Response of `mc admin trace`. It ends when its caller loses the permission, or the gateway stops.

use std::future::poll_fn;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use cairn_identity::Signer;
use cairn_minio::admin::{AdminAction, AdminApi, Call, TraceAudience, TraceLine, TraceLines};
use cairn_runtime::{Mutex, SharedClock};
use cairn_s3::query::Query;
use futures::future::join_all;
use futures::stream::ReadyChunks;
use futures::{StreamExt, stream};
use http::{HeaderMap, HeaderValue, Response};
use tokio::time::{Instant, timeout};

use crate::authorize::context::{RequestEnvironment, environment_conditions};
use crate::origin::RequestOrigin;
use crate::recheck::{DECISION_GRACE, RECHECK_INTERVAL};
use crate::response_body::ResponseBody;
use crate::{Gateway, Identities};

/// Maximum number of lines that are sent after one decision.
const BATCH_LEN_MAX: usize = 256;

/// Traces of a gateway whose responses have not been dropped.
#[derive(Default)]
pub(crate) struct OpenTraces(Mutex<Vec<Weak<OpenTrace>>>);

/// Lines of a trace, with the inputs for its repeated authorization.
struct OpenTrace {
    /// `None` after a denial, which frees the slot of the trace.
    batches: Mutex<Option<ReadyChunks<TraceLines>>>,
    api: Arc<AdminApi>,
    action: &'static AdminAction,
    identities: Arc<Identities>,
    signer: Arc<Signer>,
    headers: HeaderMap,
    origin: RequestOrigin,
    region: String,
    clock: SharedClock,
    draining_since: Arc<ArcSwapOption<Instant>>,
}

impl Gateway {
    /// Returns the response with the `lines` of an authorized trace.
    pub(super) fn trace_response(
        &self,
        api: &Arc<AdminApi>,
        (action, signer): (&'static AdminAction, Arc<Signer>),
        (headers, origin): (&HeaderMap, RequestOrigin),
        lines: TraceLines,
    ) -> Response<ResponseBody> {
        let trace = Arc::new(OpenTrace {
            batches: Mutex::new(Some(lines.ready_chunks(BATCH_LEN_MAX))),
            api: Arc::clone(api),
            action,
            identities: Arc::clone(&self.identities),
            signer,
            headers: headers.clone(),
            origin,
            region: self.config.region.clone(),
            clock: Arc::clone(&self.clock),
            draining_since: Arc::clone(&self.draining_since),
        });
        self.open_traces.add(&trace);
        let body = stream::unfold(trace, |trace| async move {
            let batch = trace.next_batch().await?;
            let audience = Arc::clone(&trace).decide().await?;
            let is_draining = trace.draining_since.load().is_some();
            (!is_draining).then_some((Ok(audience.piece(&batch)), trace))
        });
        let mut response = Response::new(ResponseBody::of_unknown_len(body));
        for (name, value) in [
            ("content-type", "text/event-stream"),
            ("cache-control", "no-cache"),
            ("x-accel-buffering", "no"),
        ] {
            let value = HeaderValue::from_static(value);
            response.headers_mut().insert(name, value);
        }
        response
    }
}

impl OpenTraces {
    /// Ends the traces whose right has ended. One that nobody reads makes no decision itself, and would keep its slot.
    pub(super) async fn end_denied(&self) {
        let open: Vec<_> = self.0.lock().iter().filter_map(Weak::upgrade).collect();
        join_all(open.into_iter().map(OpenTrace::decide)).await;
    }

    fn add(&self, trace: &Arc<OpenTrace>) {
        let mut open = self.0.lock();
        open.retain(|earlier| earlier.strong_count() > 0);
        open.push(Arc::downgrade(trace));
    }
}

impl OpenTrace {
    /// Waits for the next lines; `None` if the trace has ended.
    async fn next_batch(&self) -> Option<Vec<Option<TraceLine>>> {
        let poll = |context: &mut Context<'_>| match &mut *self.batches.lock() {
            Some(batches) => batches.poll_next_unpin(context),
            None => Poll::Ready(None),
        };
        // Nothing wakes this task if another one has dropped the lines.
        let batch = timeout(RECHECK_INTERVAL, poll_fn(poll)).await;
        batch.unwrap_or_else(|_| Some(vec![None]))
    }

    /// Returns the present audience, or ends the trace if it is denied.
    async fn decide(self: Arc<Self>) -> Option<TraceAudience> {
        let decided = timeout(DECISION_GRACE, self.authorize()).await;
        let audience = decided.unwrap_or_else(|_| Some(self.audience_in_outage()));
        if audience.is_none() {
            *self.batches.lock() = None;
        }
        audience
    }

    /// Returns the audience while no decision can be made. As for other requests that stay open, the last one stands.
    fn audience_in_outage(&self) -> TraceAudience {
        TraceAudience::of(&self.signer, None)
    }

    /// Returns `None` for a denial.
    async fn authorize(&self) -> Option<TraceAudience> {
        let signer = match self.identities.signer_again(&self.signer).await {
            Ok(signer) => signer,
            Err(error) if error.code().status().is_client_error() => return None,
            Err(_) => return Some(self.audience_in_outage()),
        };
        let Ok(directory) = self.identities.service.current().await else {
            return Some(self.audience_in_outage());
        };
        let environment = RequestEnvironment {
            client: self.origin.client,
            encryption: self.origin.encryption,
            region: &self.region,
            now: self.clock.now(),
        };
        let call = Call {
            action: self.action,
            query: &Query::default(),
            body: Bytes::new(),
            signer: &signer,
            context: &environment_conditions(&self.headers, environment),
            now: environment.now,
            note: |_, _| {},
            is_local: false,
            replaced: None,
        };
        let is_permitted = self.api.permits(&call, &directory, None);
        is_permitted.then(|| TraceAudience::of(&signer, Some(&directory)))
    }
}
