//! Two steps that `cairn dev` adds to ordinary S3 requests: it injects faults, and it creates missing buckets.

mod missing_bucket;

use std::sync::Arc;

use cairn_s3::operations::Operation;
use cairn_s3::route::Route;
use http::Response;
use http::request::Parts;

use crate::Gateway;
use crate::api_error::ApiError;
use crate::authorize::RequestCaller;
use crate::faults::{Disconnect, Fault};
use crate::local_call::is_local;
use crate::pipeline::EFFECT_HEADER;
use crate::response_body::ResponseBody;

/// Record of the ways in which the `dev` features have changed one S3 request.
#[derive(Debug, Default)]
pub(crate) struct DevRequest {
    fault: Option<Arc<Fault>>,
    /// Whether the request created its missing bucket.
    has_created_bucket: bool,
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
    ) -> Result<(), ApiError> {
        let Some(options) = &gateway.config.one_server else {
            return Ok(());
        };
        // Faults come first, because a request with an injected error must not create a bucket.
        if let Some(fault) = options.faults.select(operation, &route.target) {
            let fault = self.fault.insert(Arc::new(fault));
            fault.before_operation().await?;
        }
        // Opening a page of the console must not create a bucket.
        if options.creates_missing_buckets && !is_local(parts) {
            let creation = missing_bucket::create(gateway, route, caller);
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
