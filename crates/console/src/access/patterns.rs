//! Keys that the resources of a policy mention. A pattern serves as a key, because it matches itself.

use std::collections::BTreeSet;
use std::time::Duration;

use cairn_policy::Identity;
use cairn_policy::grants::unescape;
use cairn_runtime::timer_now;
use cairn_types::name::BucketName;
use serde_json::Value;
use tokio::time::Instant;

use super::policy::{Statement, statements};
use crate::Document;

/// Time for trying keys or names. Whoever writes a policy can make each decision slow.
pub(crate) struct Budget(Instant);

impl Budget {
    pub(super) fn new(timeout: Duration) -> Self {
        Self(timer_now() + timeout)
    }

    /// Lets other requests run, and returns whether there is time for another decision.
    pub(crate) async fn remains(&self) -> bool {
        if timer_now() > self.0 {
            return false;
        }
        tokio::task::yield_now().await;
        true
    }
}

/// Returns keys that a pattern can match. The variables of a standalone user depend on the kind of the policy, so
/// both values are tried.
pub(super) fn keys_for(pattern: &str, identity: &Identity) -> BTreeSet<String> {
    let name = identity.subject_arn().name.as_str();
    let values = [
        (name, identity.user_id()),
        (&identity.display_name, identity.id.as_str()),
    ];
    let key = |(name, id)| {
        unescape(
            &pattern
                .replace("${aws:username}", name)
                .replace("${aws:userid}", id),
        )
    };
    values.map(key).into()
}

/// Returns the keys in those resources of a policy that can be in the bucket.
pub(super) fn key_patterns(policy: &Value, bucket: &BucketName) -> BTreeSet<String> {
    let statements = statements(policy).iter().map(Statement::read);
    let resources = statements.flat_map(|read| [read.Resource, read.NotResource].concat());
    let key_of = |arn: String| {
        let path = arn.splitn(6, ':').last()?;
        let (name, key) = path
            .split_once('/')
            .or_else(|| Some((path, path.get(path.find('*')?..)?)))?;
        // The page shows the keys, so those of other buckets would reveal parts of identity policies.
        let can_match = name
            .split_once(['*', '?', '$'])
            .is_some_and(|(start, _)| bucket.as_str().starts_with(start));
        (name == bucket.as_str() || can_match).then(|| key.to_owned())
    };
    resources.filter_map(key_of).collect()
}
