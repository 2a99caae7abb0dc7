//! `cairn admin iam`: actions of IAM in the name of the root user. The server supplies the function that runs
//! them, because it is the gateway's.

use std::collections::BTreeMap;

use cairn_admin_api::ChangeError;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// Path of the endpoint that takes an [`IamCall`] and returns an [`IamOutput`].
pub const PATH: &str = "/admin/v1/iam";

/// Result of an action, in the form of the AWS CLI. A listing has `Marker` if there is a further page.
pub type IamOutput = Map<String, Value>;

/// Executor of IAM actions.
pub trait IamHandler: Send + Sync {
    /// Runs an action as the root user.
    fn call(&self, call: IamCall) -> BoxFuture<'_, Result<IamOutput, ChangeError>>;
}

/// Action with its input, both with the names of the IAM API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct IamCall {
    /// Name such as `CreateGroup`.
    pub action: String,
    /// Values by names such as `GroupName`.
    #[serde(default)]
    pub parameters: BTreeMap<String, String>,
}
