//! Activates newer apply rules once every metadata node supports them.
//!
//! A node stops if it receives a command with an apply version that it does not implement. During a rolling
//! upgrade, leaders therefore keep using the old version until all members of all groups have been upgraded.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_catalog::APPLY_VERSION;
use cairn_types::id::{GroupId, NodeId, RequestId};
use cairn_types::namespace::{Mutation, MutationRequest, Refusal, RootMutation};
use futures::future::try_join_all;

use crate::group::ProposeError;
use crate::node::Node;

/// Time between two attempts to activate newer rules.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(500);

/// Reason why newer rules are not active yet.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ActivationError {
    #[error("metadata node {0} is unreachable")]
    Unreachable(NodeId),
    #[error("metadata node {0} runs an older release")]
    Outdated(String),
    #[error(transparent)]
    Propose(#[from] ProposeError),
    #[error(transparent)]
    Refused(#[from] Refusal),
}

/// Retries `activate` until the rules of this release are active. Logs which node is holding up the upgrade.
pub(crate) async fn run(node: Arc<Node>) {
    let mut logged = String::new();
    while node.apply_version() < APPLY_VERSION {
        tokio::time::sleep(ATTEMPT_INTERVAL).await;
        if let Err(error @ (ActivationError::Unreachable(_) | ActivationError::Outdated(_))) =
            activate(&node).await
            && error.to_string() != logged
        {
            logged = error.to_string();
            tracing::info!(
                reason = logged,
                "new features of this release are not active yet"
            );
        }
    }
}

/// Activates the rules of this release. Does nothing unless this node leads the root group.
///
/// # Errors
/// See `ActivationError`. The call can be repeated.
pub(crate) async fn activate(node: &Node) -> Result<(), ActivationError> {
    let Some(root) = node.root().filter(|root| root.is_leader()) else {
        return Ok(());
    };
    for version in node.apply_version() + 1..=APPLY_VERSION {
        check_members(node, version).await?;
        let request = MutationRequest {
            request: RequestId::new(cairn_runtime::random::u128()),
            id_created_at: node.clock().now(),
            guard: None,
            mutation: Mutation::Root(RootMutation::ActivateApplyVersion { version }),
        };
        let (_, result) = node.propose(&root, request).await?;
        result?;
        tracing::info!(version, "activated metadata format");
    }
    Ok(())
}

/// Checks that all voters and learners of all groups support an apply version.
async fn check_members(node: &Node, version: u32) -> Result<(), ActivationError> {
    // Maps each member to one group that it belongs to. The member's address is looked up in that group.
    let mut members: BTreeMap<NodeId, GroupId> = BTreeMap::new();
    for group in node.groups() {
        for (member, _) in group.membership().nodes() {
            members.entry(NodeId::new(*member)).or_insert(group.id());
        }
    }
    members.remove(&node.id());
    let checks = members.into_iter().map(|(member, group)| async move {
        match node.peers().identify(group, member).await {
            Some(identity) if identity.apply_version >= version => Ok(()),
            Some(identity) => Err(ActivationError::Outdated(identity.name)),
            None => Err(ActivationError::Unreachable(member)),
        }
    });
    try_join_all(checks).await.map(drop)
}
