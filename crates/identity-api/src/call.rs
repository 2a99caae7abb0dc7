//! Input of an action.

use cairn_identity::{ReplacedPolicy, Signer};
use cairn_policy::context::{Context, Value};
use cairn_types::time::Timestamp;

use crate::action::ApiAction;
use crate::query::{ErrorCode, Params, QueryError};

/// Request to IAM, STS or SNS, after the gateway has verified its signature.
#[derive(Debug, Clone, Copy)]
pub struct Call<'a> {
    /// Action that the parameters select.
    pub action: ApiAction,
    /// Parameters from the query string and the body.
    pub params: &'a Params,
    /// User or session that signed the request; `None` for an unsigned request.
    pub signer: Option<&'a Signer>,
    /// Condition keys of the connection and the time, such as `aws:SourceIp`.
    pub context: &'a Context,
    /// Time at which the request arrived.
    pub now: Timestamp,
    /// Id that the response repeats.
    pub request_id: &'a str,
    /// Condition of a write of an inline, managed or trust policy; `None` for a request from the network.
    pub replaced: Option<&'a ReplacedPolicy>,
}

impl<'a> Call<'a> {
    /// Returns the region of the cluster.
    pub(crate) fn region(&self) -> Option<&'a str> {
        match self.context.get("aws:RequestedRegion") {
            [Value::Text(region)] => Some(region),
            _ => None,
        }
    }

    /// Returns the signer, or `MissingAuthenticationToken` for an unsigned request.
    pub(crate) fn signer(&self) -> Result<&'a Signer, QueryError> {
        let message = "Request is missing Authentication Token";
        self.signer
            .ok_or_else(|| QueryError::new(ErrorCode::MissingAuthenticationToken, message))
    }
}
