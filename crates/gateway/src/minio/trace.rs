//! Response of `mc admin trace`. It ends when its caller loses the permission, or the gateway stops.

use std::sync::Arc;

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use cairn_identity::Signer;
use cairn_minio::admin::{AdminAction, AdminApi, Call};
use cairn_runtime::SharedClock;
use cairn_s3::query::Query;
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use http::{HeaderMap, HeaderValue, Response};
use tokio::time::{Instant, timeout};

use crate::authorize::context::{RequestEnvironment, environment_conditions};
use crate::origin::RequestOrigin;
use crate::recheck::DECISION_GRACE;
use crate::response_body::ResponseBody;
use crate::{Gateway, Identities};

/// Maximum number of pieces that are sent after one decision.
const BATCH_LEN_MAX: usize = 256;

/// Inputs for the repeated authorization of a trace.
struct OpenTrace {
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
    /// Returns the response with the `pieces` of an authorized trace.
    pub(super) fn trace_response(
        &self,
        api: &Arc<AdminApi>,
        (action, signer): (&'static AdminAction, Arc<Signer>),
        (headers, origin): (&HeaderMap, RequestOrigin),
        pieces: BoxStream<'static, Bytes>,
    ) -> Response<ResponseBody> {
        let trace = OpenTrace {
            api: Arc::clone(api),
            action,
            identities: Arc::clone(&self.identities),
            signer,
            headers: headers.clone(),
            origin,
            region: self.config.region.clone(),
            clock: Arc::clone(&self.clock),
            draining_since: Arc::clone(&self.draining_since),
        };
        let state = (trace, pieces.ready_chunks(BATCH_LEN_MAX));
        let body = stream::unfold(state, |(trace, mut batches)| async move {
            let batch = Bytes::from(batches.next().await?.concat());
            // As for other requests that stay open, the last decision stands during an outage.
            let is_denied = timeout(DECISION_GRACE, trace.is_denied()).await == Ok(true);
            let is_over = is_denied || trace.draining_since.load().is_some();
            (!is_over).then_some((Ok(batch), (trace, batches)))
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

impl OpenTrace {
    async fn is_denied(&self) -> bool {
        let signer = match self.identities.signer_again(&self.signer).await {
            Ok(signer) => signer,
            Err(error) => return error.code().status().is_client_error(),
        };
        let Ok(directory) = self.identities.service.current().await else {
            return false;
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
        };
        !self.api.permits(&call, &directory, None)
    }
}
