//! Registers a node in the root group, with as many attempts as that takes.

use anyhow::{Result, bail};
use cairn_cluster_client::{MetaClient, MutateError, TopologyCache};
use cairn_types::namespace::{Refusal, RootMutation};
use futures::future::BoxFuture;

use crate::clients::attempts::Attempts;

/// Loads the topology. Waits indefinitely for the root group.
pub fn load_topology(client: &MetaClient) -> BoxFuture<'_, TopologyCache> {
    Box::pin(async move {
        let mut attempts = Attempts::default();
        loop {
            match TopologyCache::load(client.clone()).await {
                Ok(topology) => return topology,
                Err(error) => tracing::warn!(%error, "waiting for the metadata nodes to respond"),
            }
            attempts.wait().await;
        }
    })
}

/// Commits the registration of a node. Waits indefinitely for the root group.
///
/// # Errors
/// When the cluster rejects the node, for example because a newer process of the same node has registered.
pub fn register(client: &MetaClient, registration: RootMutation) -> BoxFuture<'_, Result<()>> {
    Box::pin(async move {
        let mut attempts = Attempts::default();
        loop {
            match client.mutate_root(registration.clone()).await {
                Ok(_) => return Ok(()),
                Err(MutateError::Refused(refusal @ Refusal::TopologyConflict { .. })) => bail!(
                    "the cluster rejects this node: {refusal}. If the node was removed, start it with a new directory to add it \
                 as a new node; if another process runs with the same directory, stop that process"
                ),
                // The same registration would be refused again, so there is no further attempt.
                Err(MutateError::Refused(refusal @ Refusal::Malformed { .. })) => {
                    bail!("the cluster rejects this node's name or address: {refusal}")
                }
                Err(error) => tracing::warn!(%error, "failed to register this node; retrying"),
            }
            attempts.wait().await;
        }
    })
}

/// Returns the incarnation for another attempt if the `refused` incarnation is below one of `own`, those that are
/// registered at this process's address. The registration of a killed run may be committed after the next run has
/// read the topology.
pub fn after_late_run(own: impl Iterator<Item = u64>, refused: u64) -> Option<u64> {
    own.max().filter(|own| *own > refused)?.checked_add(1)
}
