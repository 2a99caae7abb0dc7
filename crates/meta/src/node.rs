//! State that the services of a metadata node share.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, MutexGuard, OnceLock};
use std::time::Duration;

use cairn_catalog::{APPLY_VERSION, GroupFounding, adapt_to_version};
use cairn_runtime::{CpuPool, Mutex, RwLock, SharedClock, Tasks, error_chain, millis, threads};
use cairn_types::id::{ClusterId, GroupId, NodeId, RequestId};
use cairn_types::namespace::{
    CLOCK_VERSION, Command, DataMutation, Mutation, MutationRequest, Refusal, Reply, RootMutation,
    Uptime,
};
use cairn_types::time::Timestamp;
use openraft::async_runtime::WatchReceiver;

use crate::backup::Backup;
use crate::failure::FailureCell;
use crate::group::{Group, ProposeError};
use crate::health::Health;
use crate::hold::ProposalHold;
use crate::label::{ClusterIdentity, Label};
use crate::leases::IdentityLeases;
use crate::meta::GenesisError;
use crate::open::OpenError;
use crate::read_threads::ReadThreads;
use crate::service::peers::Peers;
use crate::service::processes::ProcessTable;
use crate::service::{HostedServices, RecodeHandler, ScrubStatus};
use crate::skew::ClockSkew;
use crate::space::Space;
use crate::starter::GroupStarter;
use crate::upgrade::Gate;
use crate::{damage, growth};

/// Shared state of a metadata node. It outlives the node's groups. After they have stopped, the services
/// reply that the group does not run on this node.
pub(crate) struct Node {
    parts: NodeParts,
    /// System time at which the node was opened, and `running_time` then.
    started: (Timestamp, Duration),
    cluster: RwLock<Option<ClusterIdentity>>,
    groups: RwLock<Vec<Arc<Group>>>,
    /// `None` once the node is closing.
    starter: Mutex<Option<Arc<GroupStarter>>>,
    /// Held while the node joins a cluster or adds groups.
    joining: tokio::sync::Mutex<()>,
    processes: Mutex<ProcessTable>,
    gate: Mutex<Gate>,
    hold: ProposalHold,
    read_threads: ReadThreads,
    backup: OnceLock<Arc<Backup>>,
    /// Unset until the workers of the process run.
    pub(crate) recoding: OnceLock<(RecodeHandler, Tasks)>,
    pub(crate) hosted_services: HostedServices,
    /// `None` if the node does not scrub.
    scrub: Mutex<Option<ScrubStatus>>,
}

/// Returns a time that advances as real time does, whatever happens to the system clock.
fn running_time(clock: &SharedClock) -> Duration {
    clock.monotonic() + clock.suspended()
}

/// Components of a node.
pub(crate) struct NodeParts {
    pub(crate) id: NodeId,
    /// Name that operators gave the node.
    pub(crate) name: String,
    /// Whether the node proposes `PurgeBucket` mutations instead of refusing them.
    pub(crate) allows_purge: bool,
    /// Whether the node belonged to no cluster when it was opened.
    pub(crate) started_without_cluster: bool,
    /// Directory of the node's label.
    pub(crate) dir: PathBuf,
    /// Connections to other nodes.
    pub(crate) peers: Peers,
    pub(crate) clock: SharedClock,
    pub(crate) skew: Arc<ClockSkew>,
    /// Threads for the long reads of background work, and for snapshots.
    pub(crate) pool: CpuPool,
    pub(crate) space: Arc<Space>,
    pub(crate) leases: IdentityLeases,
    /// Newest version of the apply rules that the cluster has activated (see `APPLY_VERSION`).
    pub(crate) activated: Arc<AtomicU32>,
    pub(crate) failure: FailureCell,
}

impl Node {
    /// Creates a node without a cluster and without groups.
    pub(crate) fn new(parts: NodeParts, starter: GroupStarter) -> Self {
        Self {
            started: (parts.clock.now(), running_time(&parts.clock)),
            parts,
            cluster: RwLock::default(),
            groups: RwLock::default(),
            starter: Mutex::new(Some(Arc::new(starter))),
            joining: tokio::sync::Mutex::default(),
            processes: Mutex::default(),
            gate: Mutex::default(),
            hold: ProposalHold::default(),
            read_threads: ReadThreads::new(cairn_runtime::process::cores()),
            backup: OnceLock::new(),
            recoding: OnceLock::new(),
            hosted_services: HostedServices::default(),
            scrub: Mutex::default(),
        }
    }

    pub(crate) fn id(&self) -> NodeId {
        self.parts.id
    }

    /// Returns the name that operators gave the node.
    pub(crate) fn name(&self) -> &str {
        &self.parts.name
    }

    /// Returns the id and the data group count of the cluster that the node has joined.
    pub(crate) fn cluster_identity(&self) -> Option<ClusterIdentity> {
        *self.cluster.read()
    }

    /// Returns the id of the cluster that the node has joined.
    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        self.cluster_identity().map(|cluster| cluster.id)
    }

    /// Joins `cluster` durably and starts its groups. Does nothing if the node has joined it already. If the
    /// caller is dropped, joining continues.
    ///
    /// # Errors
    /// `Conflict` if the node belongs to another cluster, or to one with another number of data groups.
    pub(crate) async fn join(
        self: &Arc<Self>,
        cluster: ClusterIdentity,
    ) -> Result<(), GenesisError> {
        let starter = self.starter().ok_or_else(closed)?;
        let node = Arc::clone(self);
        let task = Arc::clone(&starter);
        let joining = async move { node.join_and_start(&task, cluster).await };
        match starter.runtime().spawn(joining).await {
            Ok(joined) => joined,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Err(_) => Err(closed()),
        }
    }

    async fn join_and_start(
        self: Arc<Self>,
        starter: &Arc<GroupStarter>,
        cluster: ClusterIdentity,
    ) -> Result<(), GenesisError> {
        let _joining = self.joining.lock().await;
        if let Some(joined) = self.cluster_identity()
            && joined != cluster
        {
            return Err(self.conflict(format!(
                "it belongs to cluster {} with {} data groups",
                joined.id, joined.data_groups
            )));
        }
        if self.cluster_identity().is_none() {
            if !(1..=1_000).contains(&cluster.data_groups) {
                return Err(self.conflict("a cluster has 1 to 1,000 data groups".to_owned()));
            }
            // The label is written before any log entry, because it is the only record of which cluster the
            // logs belong to.
            let label = Label {
                node: self.id(),
                cluster: Some(cluster),
            };
            let dir = self.parts.dir.clone();
            let written = self.pool().run(move || label.write(&dir)).await;
            if let Err(error) = written {
                // After a failed write the label's contents are unknown, so the node must stop. The next
                // start reads the label again.
                self.failure().report(error_chain(&error));
                return Err(error.into());
            }
            *self.cluster.write() = Some(cluster);
        }
        if self.groups().is_empty() {
            self.start_groups(starter, cluster).await?;
        }
        Ok(())
    }

    /// Starts the added groups that this node lacks. Founds those after the first `in_use`.
    pub(crate) async fn add_groups(
        self: &Arc<Self>,
        in_use: u16,
        founding: GroupFounding,
    ) -> io::Result<()> {
        let _joining = self.joining.lock().await;
        let (Some(old), Some(root), Some(starter)) =
            (self.cluster_identity(), self.root(), self.starter())
        else {
            return Ok(());
        };
        if old.data_groups >= founding.total {
            return Ok(());
        }
        let cluster = ClusterIdentity {
            data_groups: founding.total,
            ..old
        };
        let label = Label {
            node: self.id(),
            cluster: Some(cluster),
        };
        let dir = self.parts.dir.clone();
        let storing = threads::spawn_blocking_on(starter.runtime(), move || {
            // The label is last: a group that it does not count has never voted, and can be founded again.
            growth::found(
                root.tables().database(),
                in_use.max(old.data_groups),
                &founding,
            )?;
            label.write(&dir).map_err(io::Error::other)
        });
        storing.await.map_err(io::Error::other)??;
        self.start_groups(&starter, cluster)
            .await
            .map_err(io::Error::other)
    }

    /// Starts those groups of the node's cluster that do not run yet.
    pub(crate) async fn start_groups(
        self: &Arc<Self>,
        starter: &Arc<GroupStarter>,
        cluster: ClusterIdentity,
    ) -> Result<(), OpenError> {
        *self.cluster.write() = Some(cluster);
        self.peers().caller(cluster.id, self.id());
        let first = {
            let starter = self.starter.lock();
            if starter.is_none() {
                return Ok(());
            }
            self.groups().last().map_or(0, |last| last.id().get() + 1)
        };
        let groups = starter.start(self, first, cluster.data_groups).await?;
        let is_open = {
            let starter = self.starter.lock();
            if starter.is_some() {
                self.groups.write().extend_from_slice(&groups);
            }
            starter.is_some()
        };
        if is_open {
            for group in &groups {
                starter.watch(self, group);
            }
            if first == 0 {
                starter.start_heartbeats(self);
            }
        }
        Ok(())
    }

    fn conflict(&self, reason: String) -> GenesisError {
        GenesisError::Conflict {
            dir: self.parts.dir.clone(),
            reason,
        }
    }

    /// Returns the starter of groups; `None` once the node is closing.
    pub(crate) fn starter(&self) -> Option<Arc<GroupStarter>> {
        self.starter.lock().clone()
    }

    /// Removes all groups and prevents new ones. Returns the removed groups, which still have to be shut
    /// down.
    pub(crate) fn stop_groups(&self) -> Vec<Arc<Group>> {
        let mut starter = self.starter.lock();
        *starter = None;
        std::mem::take(&mut *self.groups.write())
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.parts.dir
    }

    /// Returns the backup, if one is configured.
    pub(crate) fn backup(&self) -> Option<&Arc<Backup>> {
        self.backup.get()
    }

    pub(crate) fn set_backup(&self, backup: Arc<Backup>) {
        self.backup.get_or_init(|| backup);
    }

    /// Returns the progress of the scrub, with the damage that the node runs with. Blocks if there is damage.
    pub(crate) fn scrub_status(&self) -> Option<ScrubStatus> {
        let status = self.scrub.lock();
        let mut status = status.clone()?;
        if self
            .root()
            .is_some_and(|root| root.tables().database().is_damaged())
        {
            status.damage = damage::recorded_damage(self.dir()).unwrap_or_default();
        }
        Some(status)
    }

    pub(crate) fn update_scrub(&self, change: impl FnOnce(&mut ScrubStatus)) {
        let mut status = self.scrub.lock();
        change(status.get_or_insert_default());
    }

    pub(crate) fn peers(&self) -> &Peers {
        &self.parts.peers
    }

    pub(crate) fn health(&self) -> &Arc<Health> {
        self.parts.peers.health()
    }

    /// Returns the running groups.
    pub(crate) fn groups(&self) -> Vec<Arc<Group>> {
        self.groups.read().clone()
    }

    /// Whether the node has groups, and all of them are dormant.
    pub(crate) fn is_idle(&self) -> bool {
        let groups = self.groups();
        !groups.is_empty() && groups.iter().all(|group| group.is_dormant())
    }

    /// Returns a group, if it runs on this node.
    pub(crate) fn group(&self, group: u16) -> Option<Arc<Group>> {
        let groups = self.groups.read();
        groups.get(usize::from(group)).cloned()
    }

    /// Returns the members of the root group with their addresses, according to this node's log.
    pub(crate) fn members(&self) -> Vec<(NodeId, String)> {
        let Some(root) = self.root() else {
            return Vec::new();
        };
        let membership = root.membership();
        let members = membership.nodes();
        members
            .map(|(id, member)| (NodeId::new(*id), member.addr.clone()))
            .collect()
    }

    /// Returns the root group, if it runs.
    pub(crate) fn root(&self) -> Option<Arc<Group>> {
        self.group(GroupId::ROOT.get())
    }

    /// Returns the thread pool for long-running work.
    pub(crate) fn pool(&self) -> CpuPool {
        self.parts.pool.clone()
    }

    /// Returns the threads that background work never occupies.
    pub(crate) fn read_threads(&self) -> &ReadThreads {
        &self.read_threads
    }

    pub(crate) fn clock(&self) -> &SharedClock {
        &self.parts.clock
    }

    pub(crate) fn space(&self) -> &Space {
        &self.parts.space
    }

    /// Handles a failed read of a group's tables. Normally the node must stop, so that another node becomes
    /// the leader. The exception is corrupt data on a leader that the other voters cannot replace: that node
    /// keeps running and serves the intact rows.
    pub(crate) fn report_unreadable(&self, group: &Group, cause: &str) {
        let reason = format!("group {}: {cause}", group.id());
        let is_other = |voter: &&u64| {
            **voter != self.id().get() && group.responded_recently(NodeId::new(**voter))
        };
        let is_needed = group.is_leader()
            && group
                .voter_sets()
                .iter()
                .any(|voters| voters.iter().filter(is_other).count() * 2 <= voters.len());
        if !(is_needed && damage::is_corruption(cause)) {
            self.failure().report(reason);
        } else if !group.tables().database().set_damaged() {
            damage::record(&self.parts.dir, &reason);
            let dir = self.parts.dir.display();
            tracing::error!(%dir, reason, "the metadata is damaged and no other copy can take over: requests for the damaged rows fail; keep the directory and see `cairn recover --help`");
        }
    }

    pub(crate) fn hold(&self) -> &ProposalHold {
        &self.hold
    }

    pub(crate) fn leases(&self) -> &IdentityLeases {
        &self.parts.leases
    }

    pub(crate) fn skew(&self) -> &ClockSkew {
        &self.parts.skew
    }

    pub(crate) fn failure(&self) -> &FailureCell {
        &self.parts.failure
    }

    /// Proposes a request to a group. Wraps it in a command with a timestamp, random bits, and an apply
    /// version that all nodes support. Returns the command's log index and its result. If the future is
    /// dropped, the command may still be committed.
    ///
    /// # Errors
    /// See `ProposeError`. `NotLeader` is also returned while too few voters agree with this node's clock.
    pub(crate) async fn propose(
        &self,
        group: &Group,
        mut request: MutationRequest,
    ) -> Result<(u64, Result<Reply, Refusal>), ProposeError> {
        self.hold.pass().await;
        if !group.is_leader() {
            return Err(ProposeError::NotLeader(group.leader()));
        }
        // Read before the check, so that no step can come between the check and the reading.
        let proposed = self.clock().now();
        if !self.clock_has_quorum(group) {
            return Err(ProposeError::NotLeader(None));
        }
        let apply_version = self.apply_version();
        let prepared = self
            .check_allowed(&request.mutation)
            .and_then(|()| adapt_to_version(&mut request.mutation, apply_version));
        if let Err(refusal) = prepared {
            // The request does not reach the log, so it has no index.
            return Ok((0, Err(refusal)));
        }
        if let Mutation::Root(RootMutation::ReserveBucket { candidates, .. }) =
            &mut request.mutation
        {
            *candidates = growth::candidates(self);
        }
        let command = Command {
            apply_version,
            request,
            proposed,
            uptime: self.uptime().filter(|_| apply_version >= CLOCK_VERSION),
            random: cairn_runtime::random::u128(),
        };
        group.propose(&command).await
    }

    /// Proposes a mutation of this node itself. Errors are those of `propose`.
    pub(crate) async fn propose_own(
        &self,
        group: &Group,
        mutation: Mutation,
    ) -> Result<Result<Reply, Refusal>, ProposeError> {
        let request = |id_created_at| MutationRequest {
            request: RequestId::new(cairn_runtime::random::u128()),
            id_created_at,
            guard: None,
            origin: None,
            mutation: mutation.clone(),
        };
        match self.propose(group, request(self.clock().now())).await?.1 {
            Err(Refusal::RequestTooOld { clock } | Refusal::RequestTooNew { clock }) => {
                Ok(self.propose(group, request(clock)).await?.1)
            }
            result => Ok(result),
        }
    }

    /// Returns the uptime for commands; `None` while the active apply rules have none.
    pub(crate) fn uptime(&self) -> Option<Uptime> {
        let (started, running_then) = self.started;
        (self.apply_version() >= CLOCK_VERSION).then(|| Uptime {
            started,
            elapsed_ms: millis(running_time(self.clock()).saturating_sub(running_then)),
        })
    }

    /// Refuses the purge of a bucket, unless the node's configuration allows it.
    fn check_allowed(&self, mutation: &Mutation) -> Result<(), Refusal> {
        match mutation {
            Mutation::Data(DataMutation::PurgeBucket { .. }) if !self.parts.allows_purge => {
                let reason = "only `cairn dev` can purge a bucket".to_owned();
                Err(Refusal::Malformed { reason })
            }
            _ => Ok(()),
        }
    }

    /// Returns the newest version of the apply rules that is active in the cluster and that this node
    /// supports.
    pub(crate) fn apply_version(&self) -> u32 {
        APPLY_VERSION.min(self.activated_version())
    }

    /// Returns the newest version of the apply rules that is active in the cluster, according to this node's
    /// tables or to the leader of the root group.
    pub(crate) fn activated_version(&self) -> u32 {
        self.parts.activated.load(Ordering::SeqCst)
    }

    /// Records an activation that is committed, but may not be in this node's tables yet.
    pub(crate) fn record_activation(&self, version: u32) {
        self.parts.activated.fetch_max(version, Ordering::SeqCst);
    }

    /// Simulates a replica of the root group that has not applied any activation yet.
    #[cfg(test)]
    pub(crate) fn forget_activations(&self) {
        self.parts.activated.store(1, Ordering::SeqCst);
    }

    /// Whether the node belonged to no cluster when it was opened.
    pub(crate) fn started_without_cluster(&self) -> bool {
        self.parts.started_without_cluster
    }

    /// Returns the current term of the root group if this node believes that it leads the group.
    pub(crate) fn term_as_root_leader(&self) -> Option<u64> {
        let root = self.root().filter(|root| root.is_leader())?;
        Some(root.raft().metrics().borrow_watched().current_term)
    }

    /// Locks the table of processes. Every call to the node waits for this lock, so hold it briefly.
    pub(crate) fn processes(&self) -> MutexGuard<'_, ProcessTable> {
        self.processes.lock()
    }

    /// Locks the state of the feature gate.
    pub(crate) fn gate(&self) -> MutexGuard<'_, Gate> {
        self.gate.lock()
    }

    /// Whether the clocks of a majority of the group's voters agree with this node's clock.
    pub(crate) fn clock_has_quorum(&self, group: &Group) -> bool {
        self.skew().has_quorum(self.id().get(), &group.voter_sets())
    }
}

fn closed() -> GenesisError {
    GenesisError::Stopped("the node is closed".to_owned())
}
