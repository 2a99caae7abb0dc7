//! Guards around a restore: no metadata node of a cluster may run during it, none from before it may reach a disk
//! afterwards, and the original's disks stay out of a restore onto new ones.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use cairn_backup::places::disks::{FoundDisks, collect_offers};
use cairn_backup::restore::last_restore;
use cairn_cluster_client::{MetaClient, TopologyCache};
use cairn_config::{Config, Member, Role};
use cairn_crypto::KeyRing;
use cairn_rpc::identity::{self, CallerCheck, claimed_node, claimed_role};
use cairn_rpc::status::refused;
use cairn_runtime::{Metrics, Tasks};
use cairn_status::inspect::SelfChecks;
use cairn_types::id::NodeId;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tonic::service::Interceptor;
use tonic::{Request, Status};

use super::discovery;
use super::members::MemberFiles;
use super::transport::Transport;

/// Timeout for finding out whether a process listens at an address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Shortest time between two refreshes of the topology that refused callers cause.
const RECHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Fails if one of `members` responds with the metadata of a cluster. A process that accepts connections but
/// does not identify itself counts too: it may be paused, or have another certificate authority.
pub(crate) async fn check_nobody_runs(config: &Config, members: Vec<Member>) -> Result<()> {
    let tasks = Tasks::new();
    let transport = load_transport(config, &tasks).await;
    tasks.stop();
    for response in discovery::identify_members(members.into_iter(), &transport?.dialer()).await? {
        let Member { name, address } = &response.member;
        let connecting = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address));
        let state = match response.identity.map(|identity| identity.cluster) {
            Some(Some(cluster)) => format!("runs as a metadata node of cluster {}", cluster.id),
            None if matches!(connecting.await, Ok(Ok(_))) => "accepts connections".to_owned(),
            Some(None) | None => continue,
        };
        bail!(
            "nothing was changed: {name} at {address} {state}. A cluster whose majority can still be started \
             needs no restore. If the majority is lost for good, stop all processes first"
        );
    }
    Ok(())
}

/// Fails if the configured node runs, or another member responds with the metadata of a cluster.
pub(crate) async fn check_members_are_new(config: &Config) -> Result<()> {
    let tasks = Tasks::new();
    let transport = load_transport(config, &tasks).await;
    tasks.stop();
    let name = &config.node.name;
    let mut members = config.members()?;
    // The setting need not list a node that has joined later.
    if members.iter().all(|member| member.name != *name) {
        members.push(Member {
            name: name.clone(),
            address: config.node.advertised(),
        });
    }
    let responses = discovery::identify_members(members.into_iter(), &transport?.dialer()).await?;
    for response in &responses {
        let Member { name, address } = &response.member;
        if let Some(cluster) = response.identity.as_ref().and_then(|one| one.cluster) {
            bail!(
                "nothing was changed: {name} at {address} runs as a metadata node of cluster {}. If that is the original, \
                 name the configuration of a new node. If it is the restored cluster, `cairn admin restore` shows its \
                 progress. If it is an empty one, stop all its processes, move the contents of its metadata directories \
                 and its disks aside, and repeat the restore",
                cluster.id
            );
        }
    }
    let mut running = responses.iter().filter(|one| one.identity.is_some());
    ensure!(
        running.all(|one| one.member.name != *name),
        "nothing was changed: stop the metadata node {name} first"
    );
    Ok(())
}

/// Fails for a storage node whose disks have served the original of a store that was restored onto new ones. The
/// collector would remove their shards, which may be newer than the backup. Waits indefinitely for the root group.
///
/// If `files` are lost, `has_shards` decides: a new node gets no shards before the cluster lists it.
pub(super) async fn refuse_disks_of_original(
    client: &MetaClient,
    topology: &TopologyCache,
    files: &MemberFiles,
    node: NodeId,
    has_shards: impl Future<Output = Result<bool>>,
) -> Result<()> {
    let layout = topology.current();
    let cluster = layout.topology().cluster;
    // No storage node is a metadata node, so the second test only shows whether the cluster was ever restored.
    if layout.node(node).is_some() || !cairn_meta::is_superseded(layout.topology(), node) {
        return Ok(());
    }
    let remembered_ms = files.restored_ms(cluster).await;
    let Some(restored_ms) = restore_seen_by_disks(remembered_ms, has_shards).await? else {
        return Ok(());
    };
    let restore = last_restore(client).await;
    ensure!(
        restore.is_none_or(|restore| restore.plan.began_ms <= restored_ms),
        "the disks are from before the cluster was restored from its backup, and nothing on them was changed: give \
         this node empty directories. If the original still runs, correct cluster.members"
    );
    Ok(())
}

/// Returns the time of the last restore that a node's disks have seen, or 0; `None` if the disks are new.
async fn restore_seen_by_disks(
    remembered_ms: Option<u64>,
    has_shards: impl Future<Output = Result<bool>>,
) -> Result<Option<u64>> {
    match remembered_ms {
        Some(_) => Ok(remembered_ms),
        None => Ok(has_shards.await?.then_some(0)),
    }
}

/// Listens in place of the stopped metadata node, and returns the disks that the waiting storage nodes offer.
pub(crate) async fn offered_disks(
    config: &Config,
    keys: KeyRing,
    tasks: &Tasks,
) -> Result<FoundDisks> {
    let transport = load_transport(config, tasks).await?;
    let (_, incoming) = transport.listen(config).await?;
    Ok(collect_offers(incoming, keys, tasks).await)
}

/// Loads the certificate of the stopped metadata node.
async fn load_transport(config: &Config, tasks: &Tasks) -> Result<Transport> {
    let metrics = Metrics::new();
    let checks = SelfChecks::default();
    Transport::load(config, Role::Meta, &metrics, &checks, tasks).await
}

/// Starts a task that refreshes the topology at each notification. A refused caller may have joined since the last
/// refresh, and would otherwise report this node as unreachable until the next periodic one.
pub(super) fn recheck_refusals(topology: TopologyCache, tasks: &Tasks) -> Arc<Notify> {
    let refusals = Arc::new(Notify::new());
    let receiver = Arc::clone(&refusals);
    tasks.spawn_essential("recheck refused callers", async move {
        loop {
            receiver.notified().await;
            if let Err(error) = topology.refresh().await {
                tracing::debug!(%error, "failed to refresh the topology");
            }
            tokio::time::sleep(RECHECK_INTERVAL).await;
        }
    });
    refusals
}

/// Extends the check of a storage node's callers: in a restored cluster, metadata nodes must be registered.
pub(super) fn refusing_superseded(
    mut check: CallerCheck,
    topology: TopologyCache,
    refusals: Arc<Notify>,
) -> impl Interceptor + Clone {
    move |request: Request<()>| {
        let metadata = request.metadata();
        if claimed_role(metadata) == Some(identity::Role::Meta)
            && let Some(node) = claimed_node(metadata)
            && cairn_meta::is_superseded(topology.current().topology(), node)
        {
            refusals.notify_one();
            let reason = "the caller is not a metadata node of the restored cluster";
            return Err(refused(Status::unavailable(reason)));
        }
        check.call(request)
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;

    #[tokio::test]
    async fn disks_with_shards_but_no_members_file_count_as_older_than_any_restore() {
        for (remembered_ms, has_shards, expected) in [
            (None, true, Some(0)),
            (None, false, None),
            (Some(7), true, Some(7)),
            (Some(0), false, Some(0)),
        ] {
            let seen = restore_seen_by_disks(remembered_ms, ready(Ok(has_shards)));
            assert_eq!(seen.await.unwrap(), expected);
        }
    }
}
