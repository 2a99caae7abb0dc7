//! The IAM and STS APIs of AWS, and the topics of SNS.
//!
//! The gateway reads a request's [`Params`], finds its [`ApiAction`], verifies the signature, and
//! passes the [`Call`] to [`IdentityApi::handle`]. This crate validates and authorizes the call,
//! runs it on the identities of `cairn_identity`, and builds the response.
//!
//! # Modules
//!
//! - `iam` has the table of IAM actions, their authorization and their handlers.
//! - `sts` issues temporary credentials.
//! - `sns` manages topics.
//! - `action` identifies an action of any of the three services.
//! - `call` holds the input of an action.
//! - `query` parses the parameters and writes the XML of the protocol that the services share.
//! - `document` reads and writes the policy documents in requests and responses.
//! - `failure` chooses the error codes for denials and for the failures of lower layers.

mod action;
mod call;
mod document;
mod failure;
mod iam;
mod query;
mod sns;
pub mod sts;

use bytes::Bytes;
use cairn_identity::IdentityService;
use cairn_s3::dialect::Dialect;
use futures::future::BoxFuture;
use http::Response;

pub use action::ApiAction;
use action::Route;
pub use call::Call;
pub use iam::explain;
pub use query::{BODY_LEN_MAX, ErrorCode, Params, QueryError, Service};
use sts::Sts;

/// Handler of all calls to IAM, STS and SNS.
#[derive(Debug)]
pub struct IdentityApi {
    identities: IdentityService,
    sts: Sts,
    dialect: Dialect,
}

impl IdentityApi {
    /// Creates a handler that reads and changes `identities`.
    pub const fn new(identities: IdentityService, sts: Sts, dialect: Dialect) -> Self {
        Self {
            identities,
            sts,
            dialect,
        }
    }

    /// Authorizes and runs a call. When this returns, a change is in effect on every gateway.
    ///
    /// # Errors
    /// The error for the client. After `ServiceFailure`, the outcome of a change is unknown; after any other
    /// code, the call had no effect.
    pub fn handle<'a>(
        &'a self,
        call: &'a Call<'a>,
    ) -> BoxFuture<'a, Result<Response<Bytes>, QueryError>> {
        Box::pin(async move {
            let reply = match call.action.0 {
                Route::Iam(action) => action.run(self, call).await?,
                Route::Sns(action) => Box::pin(action.run(self, call)).await?,
                Route::Sts(action) => action.run(self, call).await?,
            };
            Ok(reply.into_response(call.action.service(), call.action.name(), call.request_id))
        })
    }
}
