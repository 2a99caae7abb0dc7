//! Condition of a write that replaces a policy.

use serde_json::Value;

use crate::ManagedPolicy;

/// Document that a write of a policy is meant to replace; `null` for a new policy. The write fails if the policy has
/// another one by then. As the extension of a request, it exists only within the process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplacedPolicy(pub Value);

impl ReplacedPolicy {
    /// Message of a write whose condition does not hold.
    pub const MESSAGE: &str =
        "Somebody else has changed the policy in the meantime, so nothing was saved. Try again.";

    /// Whether this is the `present` document, which is empty if the policy does not exist.
    pub fn matches(&self, present: &str) -> bool {
        present.parse::<Value>().unwrap_or_default() == self.0
    }

    /// Whether this is the default version of `policy`, as IAM or as MinIO's admin API returns it.
    pub fn matches_default_of(&self, policy: &ManagedPolicy) -> bool {
        policy
            .version(policy.default_version)
            .is_some_and(|version| {
                let written = version.original.as_ref().unwrap_or(&version.document);
                self.matches(written) || self.matches(&version.effective_document())
            })
    }
}
