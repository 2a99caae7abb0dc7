//! Features that only `cairn dev` has. In a cluster, `GatewayConfig::dev` is `None` and only MinIO's health
//! paths remain.
//!
//! `health` and `controls` serve paths that are not part of S3. `DevRequest` adds two steps to ordinary S3
//! requests: it injects faults, and it creates missing buckets.

mod controls;
mod health;
mod missing_bucket;

use std::sync::Arc;

use cairn_s3::cors::Pattern;
use cairn_s3::operations::Operation;
use cairn_s3::route::Route;
use http::header::CONTENT_LENGTH;
use http::request::Parts;
use http::{Method, Response};

use crate::Gateway;
use crate::api_error::{ApiError, UnavailableReason};
use crate::authorize::RequestCaller;
use crate::faults::{Disconnect, Fault, Faults};
use crate::local_call::is_local;
use crate::pipeline::EFFECT_HEADER;
use crate::request_body::RequestBody;
use crate::request_engine::RequestEngine;
use crate::response_body::ResponseBody;
pub use controls::ControlHandler;
pub use health::is_reserved_bucket_name;

/// Settings of the gateway in `cairn dev`.
#[expect(
    clippy::struct_excessive_bools,
    reason = "each field is an independent setting"
)]
#[derive(Clone)]
pub struct DevOptions {
    /// Reports whether the server is ready. While it returns `false`, the health paths respond with 503.
    pub is_ready: Arc<dyn Fn() -> bool + Send + Sync>,
    /// Whether the server runs in drop-in mode, as a replacement for another S3 server. In this mode, the
    /// bucket names in health paths are reserved, and creating one's own bucket again is always an error.
    pub is_drop_in: bool,
    /// Whether `CreateBucket` accepts a `LocationConstraint` other than the server's region.
    pub accepts_any_location: bool,
    /// Whether a signed request for a missing bucket creates that bucket.
    pub creates_missing_buckets: bool,
    /// Origins of the web pages that may use buckets without CORS rules.
    pub cors_origins: Vec<Pattern>,
    /// Whether the server keeps all data in memory instead of on disks.
    pub is_in_memory: bool,
    /// Rules that make selected requests fail on purpose.
    pub faults: Faults,
    /// Handler of the test controls below `/_cairn/`.
    pub controls: ControlHandler,
}

/// Path on the S3 port that is not part of the S3 API.
pub(crate) enum DevEndpoint<'a> {
    /// Health check, with its result.
    Health(health::Report),
    Controls(&'a ControlHandler),
}

/// Record of the ways in which the `dev` features have changed one S3 request.
#[derive(Debug, Default)]
pub(crate) struct DevRequest {
    fault: Option<Arc<Fault>>,
    /// Whether the request created its missing bucket.
    has_created_bucket: bool,
}

impl DevOptions {
    /// Replaces the message of an error about full disks if the server keeps its data in memory, because such a
    /// server has no disks.
    pub(crate) fn explain_full_memory(&self, error: &mut ApiError) {
        let is_full = matches!(
            error.reason,
            Some(
                UnavailableReason::MetadataDiskFull
                    | UnavailableReason::StorageDiskFull
                    | UnavailableReason::NoWriteQuorum
            )
        );
        if self.is_in_memory && is_full {
            let message = "The server's memory is full. Objects can be read and deleted, but not added. \
                           Delete objects, or start the server with a higher memory limit.";
            error.s3_error = error.s3_error.clone().replace_message(message);
        }
    }
}

impl<'a> DevEndpoint<'a> {
    /// Returns the endpoint that a request addresses, or `None` for an S3 request.
    pub(crate) async fn of(gateway: &'a Gateway, parts: &Parts) -> Option<Self> {
        if is_local(parts) {
            return None;
        }
        let options = gateway.config.dev.as_ref();
        if let Some(options) = options
            && controls::is_requested(gateway, parts)
        {
            return Some(Self::Controls(&options.controls));
        }
        health::check(gateway, options, parts)
            .await
            .map(Self::Health)
    }

    /// Responds to a request for this endpoint.
    pub(crate) async fn serve(self, parts: Parts, body: RequestBody) -> Response<ResponseBody> {
        let is_head = parts.method == Method::HEAD;
        let mut response = match self {
            Self::Health(report) => report.to_response(),
            Self::Controls(handler) => controls::serve(handler, parts, body).await,
        };
        if is_head {
            // Over HTTP/2, the HTTP library would send the body even in response to HEAD.
            let len = std::mem::take(response.body_mut()).len();
            response.headers_mut().insert(CONTENT_LENGTH, len.into());
        }
        response.map(ResponseBody::full)
    }
}

impl DevRequest {
    /// Runs between authentication and authorization. Selects the request's fault, and creates the request's
    /// bucket if it is missing. `operation` is the operation that the client sent, which differs from
    /// `route.operation` for a form upload.
    ///
    /// # Errors
    /// A fault rule injects an error, or the bucket cannot be created.
    pub(crate) async fn prepare(
        &mut self,
        gateway: &Gateway,
        parts: &Parts,
        (operation, route): (Operation, &Route),
        caller: &RequestCaller,
        engine: &RequestEngine,
    ) -> Result<(), ApiError> {
        let Some(options) = &gateway.config.dev else {
            return Ok(());
        };
        // Faults come first, because a request with an injected error must not create a bucket.
        if let Some(fault) = options.faults.select(operation, &route.target) {
            let fault = self.fault.insert(Arc::new(fault));
            fault.before_operation().await?;
            engine.restart_deadline();
        }
        // Opening a page of the console must not create a bucket.
        if options.creates_missing_buckets && !is_local(parts) {
            let creation = missing_bucket::create(gateway, route, caller, engine);
            self.has_created_bucket = Box::pin(creation).await?;
        }
        Ok(())
    }

    /// Returns the fault that was selected for the request.
    pub(crate) const fn fault(&self) -> Option<&Arc<Fault>> {
        self.fault.as_ref()
    }

    /// Makes the last changes to the response, just before it is sent.
    ///
    /// # Errors
    /// A fault rule requires that the client gets no response.
    pub(crate) async fn finish(
        self,
        mut response: Response<ResponseBody>,
    ) -> Result<Response<ResponseBody>, Disconnect> {
        if self.has_created_bucket {
            // The new bucket is an effect of the request, even if the operation itself failed.
            response.headers_mut().remove(EFFECT_HEADER);
        }
        match self.fault {
            Some(fault) => Box::pin(fault.after_operation(response)).await,
            None => Ok(response),
        }
    }
}

impl std::fmt::Debug for DevOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DevOptions")
            .field("is_drop_in", &self.is_drop_in)
            .field("accepts_any_location", &self.accepts_any_location)
            .field("creates_missing_buckets", &self.creates_missing_buckets)
            .field("is_in_memory", &self.is_in_memory)
            .finish_non_exhaustive()
    }
}
