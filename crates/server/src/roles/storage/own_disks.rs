//! Identity of a storage node, from the labels of its disks.
//!
//! The disks list each other, so one configured disk usually leads to those that were added later. Once all configured
//! disks have been removed or replaced, only the metadata has the directories of the others.

use std::path::PathBuf;

use anyhow::Result;
use cairn_admin_api::status::{NotReadyReason, Readiness};
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_runtime::random;
use cairn_startup::nodes::registration::load_topology;
use cairn_storage::identify_all;
use cairn_types::id::{ClusterId, NodeId};

use super::{LABEL_TIMEOUT, Process, blocking, directories, find_cluster};

/// Disks of a node, as far as they determine its identity.
pub(super) struct OwnDisks {
    /// Ids on the labels; `None` if no directory has a label.
    pub(super) labelled: Option<(ClusterId, NodeId)>,
    /// Directories that the node uses in addition to `storage.directories`, because none of those has a label.
    pub(super) added: Vec<PathBuf>,
}

/// Reads the labels. If no configured directory has one, waits for the cluster.
pub(super) async fn find(process: &Process) -> Result<OwnDisks> {
    let section = &process.config.storage;
    let configured = section.directories.clone();
    let labelled = blocking(move || identify_all(&configured, LABEL_TIMEOUT)).await??;
    process
        .readiness
        .set(|| Readiness::NotReady(NotReadyReason::NoCluster));
    if labelled.is_some() || section.replace_lost {
        let added = Vec::new();
        return Ok(OwnDisks { labelled, added });
    }
    let added = recorded_directories(process).await?;
    let paths = added.clone();
    let labelled = blocking(move || identify_all(&paths, LABEL_TIMEOUT)).await??;
    Ok(OwnDisks { labelled, added })
}

/// Returns the directories outside of the configuration that hold the disks which the metadata records for them.
async fn recorded_directories(process: &Process) -> Result<Vec<PathBuf>> {
    let dialer = process.transport.dialer();
    let discovered = find_cluster(process, &dialer).await?;
    let unknown = NodeId::new(random::u64());
    let cluster = discovered.identity.id;
    let caller = CallerIdentity::new(cluster, unknown, Role::Storage);
    let client = process.meta_client(caller, &dialer, &discovered)?;
    // In a new cluster, the member that has responded may be a follower that cannot name the others yet.
    let rediscovery = process.rediscovery(&client, cluster, &dialer).run(|_| {});
    let layout = tokio::select! {
        topology = load_topology(&client) => topology.current(),
        never = Box::pin(rediscovery) => match never {},
    };
    let config = &process.config;
    let known = &config.storage.directories;
    Ok(directories::recorded(&layout, &config.node.name, known, LABEL_TIMEOUT).await)
}
