//! Person who reads or changes grants, and the check of that person's rights.

use cairn_identity::DEFAULT_ACCOUNT;
use cairn_policy::{Identity, Resource};
use futures::future::{self, BoxFuture};

/// Person on whose behalf grants are read or changed.
pub trait Caller: Send + Sync {
    /// Returns the person's identity; `None` for the operator, who may see and do everything.
    fn identity(&self) -> Option<&Identity>;

    /// Whether the person's policies allow an action of S3 or IAM.
    fn may<'a>(&'a self, action: &'static str, resource: Resource<'a>) -> BoxFuture<'a, bool>;
}

/// Caller with the root key.
pub struct Operator;

impl Caller for Operator {
    fn identity(&self) -> Option<&Identity> {
        None
    }

    fn may<'a>(&'a self, _: &'static str, _: Resource<'a>) -> BoxFuture<'a, bool> {
        Box::pin(future::ready(true))
    }
}

/// Returns the account in which a caller names users.
pub(super) fn account_of(caller: &dyn Caller) -> &str {
    let identity = caller.identity();
    identity.map_or(DEFAULT_ACCOUNT, |identity| identity.account().as_str())
}

pub(super) async fn is_allowed(
    caller: &dyn Caller,
    action: &'static str,
    resource: Resource<'_>,
) -> bool {
    caller.identity().is_none() || caller.may(action, resource).await
}
