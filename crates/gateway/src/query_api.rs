//! IAM, STS and SNS on the S3 endpoint: recognizes their requests, receives the parameters, verifies the signature
//! and calls the action. Every failure is reported in the form of their query protocol.
//!
//! The body is received before the signature is verified, because clients sign its hash without sending it.
//! Parameters may contain tokens and passwords, and are never logged.

mod failure;
mod long_calls;
mod route;

use std::sync::Arc;

use bytes::Bytes;
use cairn_identity::Signer;
use cairn_identity_api::{ApiAction, BODY_LEN_MAX, Call, Params, Service};
use cairn_runtime::slots::Slots;
use cairn_s3::auth::Authenticator;
use cairn_s3::body::PayloadForm;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_s3::query::Query;
use http::request::Parts;
use http::{HeaderValue, Method, Response, header};
use http_body::Body;
use sha2::{Digest, Sha256};
use tracing::field::display;
use tracing::{Instrument, Span};

use crate::api_error::{ApiError, catch_panic};
use crate::authorize::context::environment_conditions;
use crate::origin::RequestOrigin;
use crate::pipeline::{UNKNOWN_OPERATION, add_common_headers, request_span};
use crate::rate_limit::RateClass;
use crate::request_body::RequestBody;
use crate::request_id::HttpRequestId;
use crate::request_log::note;
use crate::response_body::ResponseBody;
use crate::{Gateway, document_body};
pub(crate) use failure::QueryFailure;
pub(crate) use long_calls::LongCalls;
pub(crate) use route::{is_query_request, presumed_service};

/// Only action whose response a web page may read. The page needs a token of the identity provider for it,
/// whereas other actions would let any page try out keys and passwords.
const CROSS_ORIGIN_ACTION: &str = "AssumeRoleWithWebIdentity";

/// Maximum length of the body for an action that needs no signature. A web token has at most 20,000 bytes.
const UNSIGNED_BODY_LEN_MAX: usize = 64 * 1024;

/// Maximum number of calls of IAM and SNS that run at a time.
const CALLS_MAX: usize = 128;

/// Maximum number of these calls of one user. Changes queue for each other, so a revocation waits behind them.
const CALLS_PER_USER_MAX: u32 = 8;

/// Creates the slots for calls of IAM and SNS.
pub(crate) fn slots() -> Slots {
    Slots::new(CALLS_MAX, CALLS_PER_USER_MAX)
}

/// Verifiers of signatures for IAM, SNS and STS. Each accepts Version 4 for its own service, in any region.
#[derive(Debug)]
pub(crate) struct QueryAuthenticators {
    iam: Authenticator,
    sns: Authenticator,
    sts: Authenticator,
}

impl QueryAuthenticators {
    pub(crate) fn new(region: &str) -> Self {
        let [iam, sns, sts] = [Service::Iam, Service::Sns, Service::Sts]
            .map(|service| Authenticator::new(region, true).of_service(service.name()));
        Self { iam, sns, sts }
    }

    const fn of(&self, service: Service) -> &Authenticator {
        match service {
            Service::Iam => &self.iam,
            Service::Sns => &self.sns,
            Service::Sts => &self.sts,
        }
    }
}

impl Gateway {
    /// Serves a request for which `is_query_request` holds. Errors and panics become error responses.
    pub(crate) async fn serve_query(
        &self,
        parts: Parts,
        body: RequestBody,
        origin: RequestOrigin,
    ) -> Response<ResponseBody> {
        let received_at = self.clock.monotonic();
        let request_id = HttpRequestId::new();
        note::call(presumed_service(&parts).name(), request_id, origin);
        let span = request_span(request_id, origin);
        let mut action = None;
        let calling = self.call_action(&parts, body, (request_id, origin), &mut action);
        let result = catch_panic(calling).instrument(span.clone()).await;
        let mut response = result.unwrap_or_else(|failure| {
            span.in_scope(|| failure.log());
            let service = action.map_or_else(|| presumed_service(&parts), ApiAction::service);
            failure.to_response(service, request_id)
        });
        let operation = action.map_or(UNKNOWN_OPERATION, ApiAction::name);
        if operation == CROSS_ORIGIN_ACTION || parts.method == Method::OPTIONS {
            for name in [
                header::ACCESS_CONTROL_ALLOW_ORIGIN,
                header::ACCESS_CONTROL_ALLOW_HEADERS,
            ] {
                response
                    .headers_mut()
                    .insert(name, HeaderValue::from_static("*"));
            }
        }
        add_common_headers(&mut response, request_id, parts.version);
        let metrics = self.count_request(span, operation, response.status(), received_at);
        response.map(|body| body.with_metrics(metrics))
    }

    /// Sets `selected` as soon as the action is known, so that a failed request is counted under its action.
    async fn call_action(
        &self,
        parts: &Parts,
        body: RequestBody,
        (request_id, origin): (HttpRequestId, RequestOrigin),
        selected: &mut Option<ApiAction>,
    ) -> Result<Response<ResponseBody>, QueryFailure> {
        if parts.method == Method::OPTIONS {
            return Ok(Response::new(ResponseBody::empty()));
        }
        let sent_len = body.size_hint().exact();
        let (body, memory) =
            document_body::receive(self, &self.query_forms, body, sent_len, BODY_LEN_MAX).await?;
        let uri = parts.uri.clone();
        let parse = move |body: &[u8]| Params::parse(uri.query(), body);
        let params = self.process_document(body.clone(), parse).await?;
        let action = *selected.insert(ApiAction::of(&params)?);
        note::action(action, &params);
        Span::current().record("operation", display(action.name()));
        let len_max = if action.needs_signature() {
            BODY_LEN_MAX
        } else {
            UNSIGNED_BODY_LEN_MAX
        };
        if body.len() > len_max {
            return Err(ApiError::from(Code::MaxMessageLengthExceeded).into());
        }
        let is_long = body.len() > UNSIGNED_BODY_LEN_MAX;
        // Calls release the budget before they wait for a turn or other changes, a long one once it has a place.
        let memory = is_long.then_some(memory);
        // Some SDKs sign even the other actions, with whatever credentials they have. AWS ignores that too.
        let signer = if action.needs_signature() {
            self.query_signer(action.service(), parts, body).await?
        } else {
            None
        };
        let _place = match &signer {
            Some(signer) if is_long => Some(self.long_calls.enter(signer)?),
            _ => None,
        };
        drop(memory);
        if let Some(signer) = &signer {
            self.charge_signer(parts, signer, RateClass::Administration)
                .await?;
        }
        let _slot = match &signer {
            Some(signer) if action.service() != Service::Sts => {
                Some(self.identity_calls.take(&signer.claimant()).await)
            }
            _ => None,
        };
        let environment = self.environment(origin);
        let call = Call {
            action,
            params: &params,
            signer: signer.as_deref(),
            context: &environment_conditions(&parts.headers, environment),
            now: environment.now,
            request_id: &request_id.to_string(),
            replaced: parts.extensions.get(),
        };
        let response = self.identities.api.handle(&call).await?;
        Ok(response.map(ResponseBody::full))
    }

    /// Verifies that the signature is for `service` and covers `body`. Returns `None` without a signature.
    async fn query_signer(
        &self,
        service: Service,
        parts: &Parts,
        body: Bytes,
    ) -> Result<Option<Arc<Signer>>, ApiError> {
        let has_body = !body.is_empty();
        let hash = self
            .process_document(body, |body| <[u8; 32]>::from(Sha256::digest(body)))
            .await;
        let authenticator = self.query_authenticators.of(service);
        let query = Query::parse(parts.uri.query())?;
        let claim = authenticator.parse_claim_with_body(parts, &query, Some(hash))?;
        let verify = |credential| {
            let verified = authenticator.verify_claim(&claim, credential, self.clock.now())?;
            // With `x-amz-content-sha256`, the signature is valid for that value, whatever the body is.
            let covers_body = match verified.payload() {
                PayloadForm::Signed(signed) => signed == hash,
                _ => !has_body,
            };
            if verified.identity().is_some() && !covers_body {
                let message = "The signature must cover the SHA-256 of the request's body";
                return Err(S3Error::with_message(Code::SignatureDoesNotMatch, message));
            }
            Ok(verified)
        };
        let key = claim.access_key();
        let token = claim.session_token();
        Ok(self
            .identify_signer(parts, service.name(), (key, token), verify)
            .await?
            .1)
    }
}
