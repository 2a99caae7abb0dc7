//! Destinations of replication, for which lifecycle actions wait.
//!
//! Source: AWS, "How S3 Lifecycle interacts with other bucket configurations".

use cairn_types::replication::ReplicationState;

/// Progress of the replication to one destination.
///
/// It stands in for the replication rules: a version that replication has passed without recording a copy is
/// one that no rule selects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Destination {
    /// Name of the destination's consumer.
    pub name: String,
    /// Sequence number up to which the change feed is handled.
    pub cursor: u64,
    /// Whether a walk over all versions is under way, which may copy any of them.
    pub is_walking: bool,
}

impl Destination {
    /// Whether a version may still have to be copied, or its copy has failed.
    pub(crate) fn awaits(&self, state: Option<&ReplicationState>) -> bool {
        let Some(state) = state else {
            return self.is_walking;
        };
        match state.current_copy(&self.name) {
            Some(copy) => copy.failure.is_some(),
            None if state.origin.is_replicated() && state.change == 0 => false,
            None => self.is_walking || state.change > self.cursor,
        }
    }
}
