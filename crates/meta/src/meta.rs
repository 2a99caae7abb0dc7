//! Public interface of a metadata node.

mod membership;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cairn_runtime::threads::{self, JoinHandle};
use cairn_runtime::{Metrics, Mutex, SharedClock, Tasks, error_chain};
use cairn_types::cluster::MetaNode;
use cairn_types::id::{ClusterId, GroupId, NodeId, RequestId};
use cairn_types::namespace::root::ClusterInfo;
use cairn_types::namespace::{
    Mutation, MutationRequest, Query, Refusal, RootMutation, RootQuery, RootView, View,
};
use futures::future::BoxFuture;
use futures::future::join_all;

use crate::backup::{self, Backup, BackupError, FrozenMetadata};
use crate::config::MetaConfig;
use crate::database::Database;
use crate::failure::Failure;
use crate::group::{Group, ProposeError};
use crate::housekeeping;
use crate::keeper::{self, MemberSource};
use crate::label::{ClusterIdentity, LabelError};
use crate::node::Node;
use crate::open::{OpenError, Opened, open};
use crate::service::members::Members;
use crate::service::processes;
use crate::service::{
    self, GroupStatus, MetadataServer, MetadataService, RaftService, ReplicationServer,
    ReportServer,
};
use crate::{damage, growth, monitor, scrub, space, upgrade};
pub use membership::GroupMembers;

/// Timeout for the groups of a new cluster to elect leaders. It is long because the other members may not
/// have started yet.
const GENESIS_TIMEOUT: Duration = Duration::from_mins(1);

/// Total time allowed for handing over the leadership of all groups.
pub(crate) const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(2);

/// Timeout for tasks and threads to end.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Running metadata node: Raft groups with their logs and tables.
///
/// The node has its own runtime and threads. Call `shutdown` to stop it. If the node is dropped instead, it
/// does not hand over leadership, and the drop blocks until all its tasks and threads have ended.
pub struct Meta {
    dir: PathBuf,
    data_groups: u16,
    pub(crate) node: Arc<Node>,
    tasks: Tasks,
    /// Target of the keeper that `keep_voters` has started.
    chosen: OnceLock<Arc<Mutex<Members>>>,
    /// Locked while the node closes.
    running: tokio::sync::Mutex<Option<Opened>>,
}

/// Failure to create or to join a cluster.
#[derive(Debug, thiserror::Error)]
pub enum GenesisError {
    /// This node belongs to another cluster, or the cluster has another region or number of data groups.
    #[error("cannot use the metadata in {}: {reason}", dir.display())]
    Conflict {
        /// The node's directory.
        dir: PathBuf,
        /// Description of the mismatch.
        reason: String,
    },
    /// This node is not one of the given members.
    #[error("node {node} is not one of the members")]
    NotMember {
        /// Node on which genesis was called.
        node: NodeId,
    },
    /// Writing the label failed, so the node may not have joined the cluster.
    #[error(transparent)]
    Label(#[from] LabelError),
    /// The groups could not be started.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// Not all groups elected a leader in time. Another attempt resumes where this one stopped.
    #[error("groups have no leaders after {0:?}: are the other members reachable?")]
    Timeout(Duration),
    /// The node is closing, or a group has failed.
    #[error("{0}")]
    Stopped(String),
}

impl Meta {
    /// Opens the node's directory and starts its groups, which elect their leaders in the background. `tasks`
    /// runs the node's housekeeping. Does not block the calling thread.
    ///
    /// # Errors
    /// See `OpenError`. Each message is one line and suggests no remedy for damage, because the remedy
    /// depends on the state of the other nodes.
    pub fn open<'a>(
        config: MetaConfig,
        clock: SharedClock,
        tasks: &'a Tasks,
        metrics: &'a Metrics,
    ) -> BoxFuture<'a, Result<Self, OpenError>> {
        Box::pin(async move {
            let dir = config.dir.clone();
            let data_groups = config.data_groups;
            let tasks = tasks.child();
            let log_bytes = config.log_bytes;
            let scrub_period = config.scrub_period;
            let backup = config.backup.clone();
            let opened = open(config, clock, tasks.clone(), metrics).await?;
            if let Some(backup) = backup {
                opened.node.set_backup(Backup::new(backup, metrics));
            }
            space::start(&opened.node, &tasks, metrics);
            housekeeping::start(&opened.node, &tasks, log_bytes);
            scrub::start(&opened.node, scrub_period, &tasks, metrics);
            tasks.spawn("meta upgrade", upgrade::run(Arc::clone(&opened.node)));
            tasks.spawn("meta processes", processes::run(Arc::clone(&opened.node)));
            Ok(Self {
                dir,
                data_groups,
                node: Arc::clone(&opened.node),
                tasks,
                chosen: OnceLock::new(),
                running: tokio::sync::Mutex::new(Some(opened)),
            })
        })
    }

    /// Creates the cluster. Returns when all groups have leaders and the root group has stored the cluster.
    /// Repeating a completed call does nothing.
    ///
    /// Either call this on one member after the others have joined or been invited, or call it on every
    /// member with the same arguments.
    ///
    /// `members` are the first metadata nodes with their addresses. If there is only one, it becomes the
    /// leader at once. This function does not register the members in the root group, so follow it with
    /// `keep_voters`, not `keep_members`.
    ///
    /// # Errors
    /// See `GenesisError`.
    pub fn genesis(
        &self,
        cluster: ClusterId,
        region: String,
        members: BTreeMap<NodeId, String>,
    ) -> BoxFuture<'_, Result<(), GenesisError>> {
        Box::pin(self.create(cluster, region, members, Vec::new()))
    }

    /// Creates the cluster like `genesis`, and also registers its members in the root group, which
    /// `keep_members` requires.
    ///
    /// # Errors
    /// See `GenesisError`.
    pub fn genesis_with_registration(
        &self,
        cluster: ClusterId,
        region: String,
        members: Vec<MetaNode>,
    ) -> BoxFuture<'_, Result<(), GenesisError>> {
        Box::pin(async move {
            let addresses = members
                .iter()
                .map(|member| (member.id, member.address.clone()))
                .collect();
            self.create(cluster, region, addresses, members).await
        })
    }

    async fn create(
        &self,
        cluster: ClusterId,
        region: String,
        members: BTreeMap<NodeId, String>,
        registered: Vec<MetaNode>,
    ) -> Result<(), GenesisError> {
        tokio::select! {
            created = self.create_or_continue(cluster, region, members, registered) => created,
            () = self.tasks.stopped() => Err(GenesisError::Stopped("the node is closing".to_owned())),
        }
    }

    async fn create_or_continue(
        &self,
        cluster: ClusterId,
        region: String,
        members: BTreeMap<NodeId, String>,
        registered: Vec<MetaNode>,
    ) -> Result<(), GenesisError> {
        if !members.contains_key(&self.node.id()) {
            let node = self.node.id();
            return Err(GenesisError::NotMember { node });
        }
        let joined = self.node.cluster_identity();
        let identity = ClusterIdentity {
            id: cluster,
            data_groups: joined.map_or(self.data_groups, |joined| joined.data_groups),
        };
        self.node.join(identity).await?;
        let groups = self.node.groups();
        let initialized = join_all(groups.iter().map(|group| group.initialize(&members))).await;
        for result in initialized {
            result.map_err(|error| GenesisError::Stopped(error.to_string()))?;
        }
        let leaders = groups
            .iter()
            .map(|group| group.wait_for_leader(GENESIS_TIMEOUT));
        if join_all(leaders).await.contains(&false) {
            return Err(GenesisError::Timeout(GENESIS_TIMEOUT));
        }
        let genesis = RootMutation::Genesis {
            cluster,
            data_group_count: identity.data_groups,
            region: region.clone(),
            members: registered,
        };
        let recording = async {
            self.record(genesis, identity, &region).await?;
            // Activates the newest apply version now, so that even the first request can use all features.
            // After a failure, `upgrade::run` retries.
            let _ = upgrade::activate(&self.node).await;
            Ok(())
        };
        let recorded = tokio::time::timeout(GENESIS_TIMEOUT, recording).await;
        recorded.unwrap_or(Err(GenesisError::Timeout(GENESIS_TIMEOUT)))
    }

    /// Makes this node part of an existing cluster, durably. From then on, the node accepts log entries from
    /// that cluster's leaders. Repeating a completed call does nothing. The number of data groups comes from
    /// `cluster`, not from the node's configuration.
    ///
    /// # Errors
    /// `Conflict` if the node belongs to another cluster, or to one with another number of data groups.
    pub fn join(&self, cluster: ClusterIdentity) -> BoxFuture<'_, Result<(), GenesisError>> {
        Box::pin(async move { self.node.join(cluster).await })
    }

    /// Proposes genesis to the root group. If a genesis is already committed, checks that it is the same one.
    async fn record(
        &self,
        genesis: RootMutation,
        identity: ClusterIdentity,
        region: &str,
    ) -> Result<(), GenesisError> {
        let request = MutationRequest {
            request: RequestId::new(cairn_runtime::random::u128()),
            id_created_at: self.node.clock().now(),
            guard: None,
            origin: None,
            mutation: Mutation::Root(genesis),
        };
        loop {
            let root = self.node.root();
            let root =
                root.ok_or_else(|| GenesisError::Stopped("the node is closed".to_owned()))?;
            if let Some(info) = cluster_info(&root)? {
                return self.check_recorded(identity, region, &info);
            }
            match self.node.propose(&root, request.clone()).await {
                Ok((_, Ok(_))) => return Ok(()),
                Ok((_, Err(Refusal::GenesisConflict))) => {}
                Ok((_, Err(refusal))) => return Err(GenesisError::Stopped(refusal.to_string())),
                Err(ProposeError::NotLeader(_) | ProposeError::Discarded) => {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                Err(error @ (ProposeError::Stopped(_) | ProposeError::TooLong(_))) => {
                    return Err(GenesisError::Stopped(error.to_string()));
                }
            }
        }
    }

    fn check_recorded(
        &self,
        identity: ClusterIdentity,
        region: &str,
        info: &ClusterInfo,
    ) -> Result<(), GenesisError> {
        let reason = if info.cluster != identity.id {
            format!(
                "it belongs to cluster {}, not {}",
                info.cluster, identity.id
            )
        } else if !is_same_region(&info.region, region) {
            let created = &info.region;
            format!(
                "it was created with the region {created}, not {region}, and a region cannot change: \
                 set s3.region to {created}"
            )
        } else if info.data_group_count != identity.data_groups {
            let created = info.data_group_count;
            let expected = identity.data_groups;
            format!("it was created with {created} data groups, not {expected}")
        } else {
            return Ok(());
        };
        Err(GenesisError::Conflict {
            dir: self.dir.clone(),
            reason,
        })
    }

    /// Starts the keeper, the background task that manages group membership. While this node leads the root
    /// group, the keeper adds all registered metadata nodes (`Topology::meta_nodes`) to every group, removes
    /// other members, and spreads the leaders evenly.
    ///
    /// Call this on every node of a cluster, as soon as the node is registered. From then on, the node also
    /// logs outages of the other registered nodes, and starts the data groups that are added.
    pub fn keep_members(&self) {
        self.start_keeper(MemberSource::Registered);
        let monitoring = monitor::run(Arc::clone(&self.node));
        self.tasks.spawn_essential("meta monitor", monitoring);
        self.tasks
            .spawn("meta growth", growth::run(Arc::clone(&self.node)));
    }

    /// Starts the keeper with these voters instead of the registered metadata nodes. This is for clusters
    /// that run all metadata nodes in one process and do not register them. New voters must have joined the
    /// cluster; they vote once they are up to date. A later call replaces the voters; with none, nothing is changed.
    pub fn keep_voters(&self, voters: BTreeMap<NodeId, String>) {
        let chosen = self.chosen.get_or_init(|| {
            let chosen = Arc::default();
            self.start_keeper(MemberSource::Chosen(Arc::clone(&chosen)));
            chosen
        });
        chosen.lock().voters = voters;
    }

    /// Starts the configured backup, which the node writes while it leads the root group. Call this once on every
    /// node of a cluster, as soon as the node is registered.
    pub fn keep_backup(&self) {
        if let Some(backup) = self.node.backup() {
            backup.start(&self.node, &self.tasks);
        }
    }

    /// Makes one attempt to add all acknowledged changes to the backup, if this node writes it. Has no timeout.
    pub async fn flush_backup(&self) {
        if let Some(backup) = self.node.backup() {
            backup.flush().await;
        }
    }

    /// Returns the state of all groups at one instant during the call. The node need not lead any group. New
    /// mutations wait meanwhile: usually for a fraction of a second, and never for more than one. Cancel safe.
    ///
    /// # Errors
    /// `Behind` if a group has no leader for ten seconds, or does not stand still in several attempts. `Local` if
    /// the tables cannot be read, or the node closes.
    pub fn freeze(&self) -> BoxFuture<'_, Result<FrozenMetadata, BackupError>> {
        Box::pin(backup::freeze(&self.node, &self.tasks))
    }

    fn start_keeper(&self, source: MemberSource) {
        let running = keeper::run(Arc::clone(&self.node), source);
        self.tasks.spawn_essential("meta members", running);
    }

    /// Returns the gRPC services, to be added to a server. Until the node has joined a cluster, they only
    /// respond to `identify` and `invite`. After that, they check their callers.
    pub fn services(&self) -> (MetadataServer, ReplicationServer) {
        service::servers(&self.node)
    }

    /// Returns the same services without servers around them, for callers in this process.
    pub fn direct_services(&self) -> (MetadataService, RaftService) {
        (
            MetadataService::new(Arc::clone(&self.node)),
            RaftService::new(Arc::clone(&self.node)),
        )
    }

    /// Returns the service for the reports of processes. Nodes that are registered in the root group must
    /// serve it, or no newer apply version becomes active.
    pub fn reports_service(&self) -> ReportServer {
        service::report_server(&self.node)
    }

    /// Returns the node's id.
    pub fn node(&self) -> NodeId {
        self.node.id()
    }

    /// Returns the node's cluster; `None` before genesis or joining.
    pub fn cluster(&self) -> Option<ClusterId> {
        self.node.cluster()
    }

    /// Returns the region that was recorded at genesis. Returns `None` if this node has not applied genesis
    /// yet, or cannot read its tables. Blocks for one read.
    pub fn region(&self) -> Option<String> {
        let root = self.node.root()?;
        let info = cluster_info(&root).ok()??;
        Some(info.region)
    }

    /// Whether the node can serve requests: it has joined a cluster, nothing failed, and every group in use
    /// has a leader that was active within about a second.
    pub fn is_ready(&self) -> bool {
        let groups = self.node.groups();
        let in_use = growth::latest(&self.node).map(|(in_use, _)| usize::from(in_use) + 1);
        let needed = groups
            .get(..in_use.unwrap_or(groups.len()))
            .unwrap_or_default();
        let are_led = !needed.is_empty() && needed.iter().all(|group| group.has_live_leader());
        are_led && self.node.cluster().is_some() && self.node.failure().get().is_none()
    }

    /// Whether the node's disk hangs or its calls work in one direction only, or did so lately. Does not block.
    pub fn is_ill(&self) -> bool {
        self.node.health().is_ill()
    }

    /// Returns the status of each group. Blocks for a few reads.
    ///
    /// # Errors
    /// When the tables cannot be read.
    pub fn status(&self) -> std::io::Result<Vec<GroupStatus>> {
        let groups = self.node.groups();
        let statuses = groups.iter().map(|group| {
            group.status().inspect_err(|error| {
                let cause = error_chain(error);
                if damage::is_corruption(&cause) {
                    self.node.report_unreadable(group, &cause);
                }
            })
        });
        statuses.collect()
    }

    /// Stands for election in every group without an active leader, instead of waiting for the election
    /// timeout. A node cannot win if it lacks entries that a majority has.
    pub fn stand_for_election(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            for group in self.node.groups() {
                if !group.has_live_leader()
                    && let Err(error) = group.raft().trigger().elect(true).await
                {
                    tracing::debug!(%error, group = %group.id(), "failed to stand for election");
                }
            }
        })
    }

    /// Waits for a failure after which the process must stop, and returns its reason. Cancel safe.
    pub fn failed(&self) -> impl Future<Output = Failure> + use<> {
        let failure = self.node.failure().clone();
        async move { failure.wait().await }
    }

    /// Hands over the leadership of its groups to other voters, waiting at most two seconds, and then closes
    /// the node.
    pub fn shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let groups = self.node.groups();
            let transfers = join_all(
                groups
                    .iter()
                    .map(|group| group.hand_over(HAND_OVER_TIMEOUT)),
            );
            if tokio::time::timeout(HAND_OVER_TIMEOUT, transfers)
                .await
                .is_err()
            {
                tracing::warn!("timed out handing over the leadership of some groups");
            }
            drop(groups);
            self.close().await;
        })
    }

    /// Stops all groups, writes pending data, and closes the database, without handing over leadership. Use
    /// this when all nodes of the cluster stop together.
    pub fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut running = self.running.lock().await;
            let Some(opened) = running.take() else { return };
            if let Some(failure) = self.node.failure().get().filter(Failure::is_damage) {
                damage::record(&self.dir, &failure.reason);
            }
            self.tasks.stop();
            let groups = self.node.stop_groups();
            let ends = join_all(groups.iter().map(|group| group.raft().shutdown())).await;
            for error in ends.into_iter().filter_map(Result::err) {
                tracing::warn!(error = %error, "failed to stop a Raft group cleanly");
            }
            drop(groups);
            self.tasks.stop_and_join(CLOSE_TIMEOUT).await;
            close_and_wait(opened).await;
        })
    }
}

impl Drop for Meta {
    fn drop(&mut self) {
        if let Some(opened) = self.running.get_mut().take() {
            self.tasks.stop();
            self.node.stop_groups();
            // Waits for the closing thread, so that nothing uses the directory afterwards. If the thread
            // panicked, the panic has already been logged.
            if let Ok(closing) = close_on_thread(opened) {
                let _ = closing.join();
            }
        }
    }
}

impl std::fmt::Debug for Meta {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Meta")
            .field("dir", &self.dir)
            .field("node", &self.node.id())
            .finish_non_exhaustive()
    }
}

/// Returns the cluster as recorded in this node's tables; `None` if this node has not applied genesis yet.
fn cluster_info(root: &Group) -> Result<Option<ClusterInfo>, GenesisError> {
    let query = Query::Root(RootQuery::Cluster);
    let view = cairn_catalog::query(&root.tables().freeze(), GroupId::ROOT, &query)
        .map_err(|error| GenesisError::Stopped(error_chain(&error)))?;
    Ok(match view {
        Ok(View::Root(RootView::Cluster(info))) => info,
        _ => None,
    })
}

/// Closes the resources of a node whose groups have stopped.
pub(crate) async fn close_and_wait(opened: Opened) {
    if let Ok(closing) = close_on_thread(opened) {
        // A panic was logged when it happened.
        let _ = closing.ended().await;
    }
}

/// Closes the runtime, threads and database on a separate thread, because a runtime must not be shut down
/// from inside another runtime. If that thread cannot be started, they are released when the process exits.
fn close_on_thread(opened: Opened) -> std::io::Result<JoinHandle<()>> {
    let Opened {
        node,
        database,
        runtime,
        threads,
    } = opened;
    let has_failed = node.failure().get().is_some();
    drop(node);
    threads::spawn("meta-end", move || {
        // Ending the runtime stops the groups' tasks and drops the last handle to the log writer. The writer
        // then exits and closes the watermark.
        runtime.end(CLOSE_TIMEOUT);
        for thread in threads {
            if thread.join().is_err() {
                tracing::error!("a thread of the metadata node panicked");
            }
        }
        if !has_failed && let Err(error) = database.sync() {
            tracing::error!(error = %error_chain(&error), "failed to sync the metadata store");
        }
        database.stop_background_work();
        close_database(database);
    })
}

/// Waits at most `CLOSE_TIMEOUT` for requests and snapshots to release the database. The database then
/// closes, and can be opened again.
fn close_database(mut database: Arc<Database>) {
    let interval = Duration::from_millis(10);
    let mut waited = Duration::ZERO;
    while let Err(shared) = Arc::try_unwrap(database) {
        if waited >= CLOSE_TIMEOUT {
            tracing::warn!("the metadata store is still being read; it closes after the last read");
            return;
        }
        database = shared;
        threads::sleep(interval);
        waited += interval;
    }
}

/// Whether the configured region matches the one recorded at genesis. Spaces and quotes around the recorded
/// region are ignored, and an empty recorded region matches anything. The comparison ignores case, so that an
/// operator can fix the capitalization in the configuration.
fn is_same_region(recorded: &str, configured: &str) -> bool {
    let recorded = cairn_runtime::text::unquote(recorded);
    recorded.is_empty() || recorded.eq_ignore_ascii_case(configured)
}

#[cfg(test)]
mod tests;
