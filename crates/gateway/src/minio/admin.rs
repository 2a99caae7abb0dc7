//! MinIO's admin API on the S3 endpoint: verifies the signature, receives the body and calls the action. Every
//! failure is reported as JSON.

use std::sync::Arc;

use bytes::Bytes;
use cairn_identity::Signer;
use cairn_minio::admin::{AdminAction, AdminApi, AdminError, BODY_LEN_MAX, Call, Rejection};
use cairn_policy::Action;
use cairn_s3::body::PayloadForm;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::query::Query;
use futures::future::BoxFuture;
use http::Response;
use http::request::Parts;
use http_body::Body;
use sha2::{Digest, Sha256};
use tracing::field::display;
use tracing::{Instrument, Span};

use crate::api_error::{ApiError, catch_panic};
use crate::authenticate::S3_SERVICE;
use crate::authorize::context::environment_conditions;
use crate::local_call::is_local;
use crate::origin::RequestOrigin;
use crate::pipeline::{HOST_ID, UNKNOWN_OPERATION, add_common_headers, log_error, request_span};
use crate::rate_limit::RateClass;
use crate::request_body::RequestBody;
use crate::request_id::HttpRequestId;
use crate::request_log::note;
use crate::response_body::ResponseBody;
use crate::{Browser, Gateway, document_body};

enum AdminFailure {
    /// Failure in a step that S3 shares.
    Gateway(ApiError),
    Action(Rejection),
}

impl Gateway {
    /// Adds MinIO's admin API and its stream of events.
    #[must_use]
    pub fn with_minio(mut self, api: Option<AdminApi>) -> Self {
        self.minio = api.map(Arc::new);
        self
    }

    /// Whether `signer` may make the call `name` of MinIO's admin API from a browser: see [`AdminApi::permits`].
    /// `false` while the API is off or the identities are unavailable.
    pub fn may_call_minio<'a>(
        &'a self,
        browser: &'a Browser,
        signer: &'a Signer,
        name: &'a str,
        effect: Option<(Action, &'a str)>,
    ) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Some(action) = AdminAction::named(name) else {
                return false;
            };
            let Ok(api) = self.minio_api().await else {
                return false;
            };
            let Ok(directory) = self.identities.service.current().await else {
                return false;
            };
            let environment = self.environment(browser.origin);
            let call = Call {
                action,
                query: &Query::default(),
                body: Bytes::new(),
                signer,
                context: &environment_conditions(&browser.headers, environment),
                now: environment.now,
                note: |_, _| {},
                is_local: true,
                replaced: None,
            };
            api.permits(&call, &directory, effect)
        })
    }

    /// Returns MinIO's admin API, or `NotImplemented` while it is off.
    pub(super) async fn minio_api(&self) -> Result<&Arc<AdminApi>, ApiError> {
        if let Some(api) = &self.minio
            && api.is_on().await?
        {
            return Ok(api);
        }
        let message = "MinIO's admin API and stream of events are off. \
                       Set s3.minio_api = \"on\", or use `cairn admin`.";
        Err(S3Error::with_message(Code::NotImplemented, message).into())
    }

    /// Serves a request for which `is_admin_request` holds. Errors and panics become error responses.
    pub(crate) async fn serve_minio_admin(
        &self,
        parts: Parts,
        body: RequestBody,
        origin: RequestOrigin,
    ) -> Response<ResponseBody> {
        let received_at = self.clock.monotonic();
        let request_id = HttpRequestId::new();
        note::call("minio-admin", request_id, origin);
        let span = request_span(request_id, origin);
        let mut operation = UNKNOWN_OPERATION;
        let calling = self.call_minio_admin(&parts, body, origin, &mut operation);
        let result = catch_panic(calling).instrument(span.clone()).await;
        let mut response = result.unwrap_or_else(|failure| {
            let rejection = span.in_scope(|| failure.log());
            let response = rejection.to_response(&parts.uri, &request_id.to_string(), HOST_ID);
            response.map(ResponseBody::full)
        });
        if parts.method == http::Method::HEAD {
            *response.body_mut() = ResponseBody::empty();
        }
        add_common_headers(&mut response, request_id, parts.version);
        let metrics = self.count_request(span, operation, response.status(), received_at);
        response.map(|body| body.with_metrics(metrics))
    }

    async fn call_minio_admin(
        &self,
        parts: &Parts,
        body: RequestBody,
        origin: RequestOrigin,
        operation: &mut &'static str,
    ) -> Result<Response<ResponseBody>, AdminFailure> {
        // `mc` does not show the error of a trace. So the root gets one unless the setting forbids the API.
        let api = match &self.minio {
            Some(api) if parts.uri.path().ends_with("/trace") => api,
            _ => self.minio_api().await?,
        };
        let action = AdminAction::of(&parts.method, parts.uri.path())?;
        *operation = action.name;
        note::operation(action.name);
        Span::current().record("operation", display(action.name));
        let query = Query::parse(parts.uri.query())?;
        let claim = self.authenticator.parse_claim(parts, &query)?;
        let now = self.clock.now();
        let verify = |credential| self.authenticator.verify_claim(&claim, credential, now);
        let key = claim.access_key();
        let token = claim.session_token();
        let (verified, signer) = self
            .verify_signer(
                parts,
                S3_SERVICE,
                RateClass::Administration,
                (key, token),
                verify,
            )
            .await?;
        // Version 2 does not sign the parameters, and applications presign URLs with paths that others choose.
        let authorization = parts.headers.get(http::header::AUTHORIZATION);
        let signer = signer
            .filter(|_| authorization.is_some_and(|value| value.as_bytes().starts_with(b"AWS4-")));
        let (Some(signer), PayloadForm::Signed(expected)) = (signer, verified.payload()) else {
            let message =
                "Sign the request and its body with AWS4-HMAC-SHA256 in the header Authorization.";
            return Err(S3Error::with_message(Code::AccessDenied, message).into());
        };
        let sent_len = body.size_hint().exact();
        let (body, memory) =
            document_body::receive(self, &self.query_forms, body, sent_len, BODY_LEN_MAX).await?;
        if body.len() > BODY_LEN_MAX {
            return Err(S3Error::from(Code::MaxMessageLengthExceeded).into());
        }
        let hash = |body: &[u8]| <[u8; 32]>::from(Sha256::digest(body));
        if self.process_document(body.clone(), hash).await != expected {
            return Err(S3Error::from(Code::XAmzContentSHA256Mismatch).into());
        }
        // Calls that wait are limited by their slots, and must not keep the memory from other users.
        drop(memory);
        // The client may have held the body back.
        let signer = self.identities.signer_again(&signer).await?;
        let environment = self.environment(origin);
        let call = Call {
            action,
            query: &query,
            body,
            signer: &signer,
            context: &environment_conditions(&parts.headers, environment),
            now: environment.now,
            note: note::parameter,
            is_local: is_local(parts),
            replaced: parts.extensions.get(),
        };
        if !action.is_trace() {
            return Ok(api.handle(&call).await?.map(ResponseBody::full));
        }
        if !signer.credential.identity.is_root {
            self.minio_api().await?;
        }
        self.open_traces.end_denied().await;
        let lines = api.trace(&call).await?;
        let caller = (action, Arc::clone(&signer));
        Ok(self.trace_response(api, caller, (&parts.headers, origin), lines))
    }
}

impl AdminFailure {
    /// Records the failure in the logs, and returns its form for the client.
    fn log(self) -> Rejection {
        match self {
            Self::Gateway(error) => {
                log_error(&error);
                Rejection {
                    status: error.code().status(),
                    code: error.code().name(),
                    message: error.s3_error.message().to_owned(),
                }
            }
            Self::Action(rejection) => {
                note::rejection(&rejection);
                rejection
            }
        }
    }
}

impl From<ApiError> for AdminFailure {
    fn from(error: ApiError) -> Self {
        Self::Gateway(error)
    }
}

impl From<S3Error> for AdminFailure {
    fn from(error: S3Error) -> Self {
        Self::Gateway(error.into())
    }
}

impl From<AdminError> for AdminFailure {
    fn from(error: AdminError) -> Self {
        match error {
            AdminError::Rejected(rejection) => Self::Action(rejection),
            AdminError::Failed(error) => Self::Gateway(error.into()),
        }
    }
}
