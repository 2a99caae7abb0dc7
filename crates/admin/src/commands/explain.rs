//! `cairn admin explain`: the decision for a request that is only described. The server supplies the function
//! that decides, because it is the gateway's.

use std::collections::BTreeMap;
use std::sync::Arc;

use cairn_admin_api::ChangeError;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

/// Path of the endpoint that takes a [`Question`] and returns an [`Explanation`]. It changes nothing.
pub const PATH: &str = "/admin/v1/explain";

/// Function that decides a request with the current identities and rules.
pub type Explainer =
    Arc<dyn Fn(Question) -> BoxFuture<'static, Result<Explanation, ChangeError>> + Send + Sync>;

/// Values of condition keys, by key.
pub type ConditionKeys = BTreeMap<String, Vec<String>>;

/// Description of a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Question {
    /// Name, ARN or access key of the caller, `root`, or `anonymous`.
    pub user: String,
    /// Action as policies spell it.
    pub action: String,
    /// ARN, `*`, or a bucket with an optional key.
    pub resource: String,
    /// Condition keys of the request.
    #[serde(default)]
    pub context: ConditionKeys,
}

/// Decision with its reason, in the format of `cairn admin explain --json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    /// Whether the request is allowed.
    pub allowed: bool,
    /// Part of the rules that decided, such as `identity-policy`.
    pub layer: String,
    /// Statement that decided; `None` if none did.
    pub statement: Option<Statement>,
    /// One line that describes the decision for humans.
    pub reason: String,
    /// Part of `reason` that follows the verdict, such as `bucket policy, statement 1`.
    #[serde(default)]
    pub cause: String,
    /// ARN of the caller, or `anonymous`.
    pub principal: String,
    /// Action in its usual spelling.
    pub action: String,
    /// ARN of the resource.
    pub resource: String,
    /// Condition keys of the request, including those that were assumed.
    pub context: ConditionKeys,
    /// Mistakes in the policies of the caller and of the bucket, each as a sentence.
    pub mistakes: Vec<String>,
}

/// Place of a statement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statement {
    /// Name of the policy.
    pub policy: String,
    /// Position in the policy, from 0.
    pub index: usize,
    /// `Sid` of the statement, if it has one.
    pub sid: Option<String>,
}
