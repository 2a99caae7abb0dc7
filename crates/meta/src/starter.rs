//! Starts the Raft groups of a node: when the node opens, joins its cluster, or adds groups.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cairn_runtime::{Metrics, SharedClock, Tasks, error_chain, threads};
use cairn_types::id::{GroupId, NodeId};
use openraft::Config;
use openraft::async_runtime::WatchReceiver;
use openraft::error::Fatal;
use tokio::runtime::Handle;

use crate::consensus::GroupRaft;
use crate::database::{AccessError, Database};
use crate::frontier::Frontiers;
use crate::group::{Group, GroupParts, Proposals};
use crate::log::{GroupLog, Writer};
use crate::node::Node;
use crate::node_heartbeats::NodeHeartbeats;
use crate::open::OpenError;
use crate::recovery::check_log;
use crate::service::peers::{GroupAppends, GroupNetwork, Pacing, Peers};
use crate::state::{ApplyThreads, ReadCounters, StateMachine, Tables};
use crate::watermark::Position;

/// Longest delay until the watch of a follower notices new members, a won election or a failure.
const FOLLOWER_WATCH_INTERVAL: Duration = Duration::from_millis(100);

/// Starts Raft groups, their heartbeats and their supervision.
pub(crate) struct GroupStarter {
    parts: StarterParts,
    apply_threads: Option<ApplyThreads>,
}

/// Dependencies of a `GroupStarter`.
pub(crate) struct StarterParts {
    /// Open storage of the node.
    pub(crate) storage: NodeStorage,
    /// openraft's configuration.
    pub(crate) raft_config: Arc<Config>,
    /// See `MetaConfig::frontiers`.
    pub(crate) frontiers: Option<Frontiers>,
    /// Time between two heartbeats of a leader.
    pub(crate) heartbeat: Duration,
    /// Upper limit of the random election timeout.
    pub(crate) election_max: Duration,
    pub(crate) clock: SharedClock,
    /// Highest `Command::apply_version` that the cluster permits.
    pub(crate) activated: Arc<AtomicU32>,
    pub(crate) metrics: Metrics,
    /// Dedicated runtime for Raft.
    pub(crate) runtime: Handle,
    /// Background tasks of the node.
    pub(crate) tasks: Tasks,
}

/// Open storage of a node.
pub(crate) struct NodeStorage {
    pub(crate) dir: PathBuf,
    pub(crate) database: Arc<Database>,
    /// Writer of all Raft logs.
    pub(crate) writer: Writer,
    /// Durable log position of each group, as read from the watermark at startup.
    pub(crate) durable: BTreeMap<u16, Position>,
}

type RecoveredGroup = (GroupLog, Arc<Tables>);

impl GroupStarter {
    /// Creates a starter without starting any group.
    pub(crate) fn new(parts: StarterParts) -> Self {
        let count = parts.storage.database.space().resources().apply_threads();
        let apply_threads = ApplyThreads::new(parts.runtime.clone(), count);
        Self {
            parts,
            apply_threads,
        }
    }

    /// Returns Raft's dedicated runtime.
    pub(crate) fn runtime(&self) -> &Handle {
        &self.parts.runtime
    }

    /// Starts the groups `first_group` to `last_group` from the database, on Raft's runtime.
    ///
    /// # Errors
    /// When the stored data of a group cannot be read, or lacks entries or a vote that were durable.
    pub(crate) async fn start(
        self: &Arc<Self>,
        node: &Arc<Node>,
        first_group: u16,
        last_group: u16,
    ) -> Result<Vec<Arc<Group>>, OpenError> {
        let starter = Arc::clone(self);
        let recovery = move || starter.recover(first_group, last_group);
        let stored = match threads::spawn_blocking_on(self.runtime(), recovery).await {
            Ok(stored) => stored?,
            Err(error) => std::panic::resume_unwind(error.into_panic()),
        };
        let starter = Arc::clone(self);
        let id = node.id();
        let peers = node.peers().clone();
        let starting = async move {
            let starts = stored
                .into_iter()
                .map(|(log, tables)| starter.start_group(id, &peers, log, tables));
            futures::future::try_join_all(starts).await
        };
        match self.runtime().spawn(starting).await {
            Ok(groups) => groups,
            Err(error) => std::panic::resume_unwind(error.into_panic()),
        }
    }

    /// Reads the stored data of the groups `first_group` to `last_group`. Blocks.
    fn recover(&self, first_group: u16, last_group: u16) -> Result<Vec<RecoveredGroup>, OpenError> {
        let NodeStorage {
            dir,
            database,
            writer,
            durable,
        } = &self.parts.storage;
        let metrics = &self.parts.metrics;
        let reads = ReadCounters {
            gets: metrics.counter("cairn_meta_gets_total", &[]),
            seeks: metrics.counter("cairn_meta_seeks_total", &[]),
            nexts: metrics.counter("cairn_meta_nexts_total", &[]),
            deleted_rows: metrics.counter("cairn_meta_deleted_rows_total", &[]),
        };
        let broken = |group: u16, error: AccessError| OpenError::group(dir, group, &error);
        database
            .make_groups(last_group)
            .map_err(|error| broken(last_group, error))?;
        let mut groups = Vec::new();
        for group in first_group..=last_group {
            let log = GroupLog::recover(group, Arc::clone(database), writer.clone());
            let log = log.map_err(|error| broken(group, error))?;
            check_log(
                dir,
                group,
                log.ends(),
                durable.get(&group),
                "data is missing",
            )?;
            let tables = Tables::recover(group, Arc::clone(database), reads.clone());
            let tables = tables.map_err(|error| broken(group, error))?;
            let frontier = self.parts.frontiers.as_ref().map(|all| all.of(group));
            groups.push((log, Arc::new(tables.with_frontier(frontier))));
        }
        Ok(groups)
    }

    async fn start_group(
        &self,
        node: NodeId,
        peers: &Peers,
        log: GroupLog,
        tables: Arc<Tables>,
    ) -> Result<Arc<Group>, OpenError> {
        let number = tables.group();
        let id = GroupId::new(number);
        let dir = &self.parts.storage.dir;
        let parts = &self.parts;
        let activated = (id == GroupId::ROOT).then(|| Arc::clone(&parts.activated));
        let label = number.to_string();
        let entries = parts
            .metrics
            .counter("cairn_raft_entries_applied_total", &[("group", &label)]);
        let machine = StateMachine::new(Arc::clone(&tables), activated, entries);
        let machine = machine.map_err(|error| OpenError::group(dir, number, &error))?;
        let machine = machine.timed(parts.metrics.seconds("cairn_raft_apply_seconds", &[]));
        let machine = machine.with_threads(self.apply_threads.clone());
        let window_len = parts.storage.database.space().resources().window_len();
        let appends = Arc::new(GroupAppends {
            pacing: Pacing::of(&tables),
            window_len,
            abstains: Arc::default(),
            log: OnceLock::new(),
            pipelined: parts
                .metrics
                .counter("cairn_raft_pipelined_appends_total", &[]),
        });
        let network = GroupNetwork {
            peers: peers.clone(),
            group: number,
            appends: Arc::clone(&appends),
        };
        let raft_config = Arc::clone(&parts.raft_config);
        let has_network = parts.frontiers.is_none();
        let raft_log = if has_network {
            log.clone()
        } else {
            log.clone().without_former_leader()
        };
        let raft = GroupRaft::new(node.get(), raft_config, network, raft_log, machine)
            .await
            .map_err(|error| OpenError::group(dir, number, &error))?;
        appends.log.get_or_init(|| raft.data_metrics());
        let group = Group::new(GroupParts {
            id,
            proposals: Proposals::start(
                raft.clone(),
                window_len,
                has_network,
                self.runtime(),
                &parts.metrics,
            ),
            raft,
            tables,
            log,
            clock: Arc::clone(&parts.clock),
            election_max: parts.election_max,
            health: Arc::clone(peers.health()),
            abstains: Arc::clone(&appends.abstains),
        });
        group
            .elect_if_alone()
            .await
            .map_err(|error| OpenError::group(dir, number, &error))?;
        Ok(Arc::new(group))
    }

    /// Sends the heartbeats of all groups that the node leads, until the node has no groups.
    pub(crate) fn start_heartbeats(&self, node: &Arc<Node>) {
        let label = node.id().to_string();
        let metrics = &self.parts.metrics;
        let heartbeats = NodeHeartbeats {
            node: Arc::downgrade(node),
            peers: node.peers().clone(),
            interval: self.parts.heartbeat,
            runtime: self.runtime().clone(),
            dormant_groups: metrics.gauge("cairn_raft_dormant_groups", &[("node", &label)]),
            is_ill: metrics.gauge("cairn_meta_ill", &[("node", &label)]),
        };
        self.runtime().spawn(heartbeats.run());
    }

    /// Watches a group: reports a fatal error, tracks the addresses of the members, and exports whether this
    /// node leads.
    pub(crate) fn watch(&self, node: &Arc<Node>, group: &Group) {
        let id = group.id();
        let label = id.to_string();
        let node_label = node.id().to_string();
        let labels = [("group", label.as_str()), ("node", &node_label)];
        let leads = self.parts.metrics.gauge("cairn_raft_is_leader", &labels);
        let metrics = group.raft().metrics();
        let mut changes = group.raft().server_metrics();
        let node = Arc::clone(node);
        let tasks = &self.parts.tasks;
        tasks.spawn_essential("meta group watch", async move {
            let mut members = None;
            let mut was_leader = None;
            loop {
                let (is_leader, current) = {
                    let now = changes.borrow_watched();
                    let is_leader = now.current_leader == Some(now.id);
                    (is_leader, Arc::clone(&now.membership_config))
                };
                leads.set(i64::from(is_leader));
                if members.as_ref() != Some(&current) {
                    for (member, place) in current.membership().nodes() {
                        node.peers().set_address(id.get(), *member, &place.addr);
                    }
                    members = Some(current);
                } else if !is_leader && was_leader == Some(false) {
                    // The metrics of a follower change with each message from its leader.
                    tokio::time::sleep(FOLLOWER_WATCH_INTERVAL).await;
                }
                was_leader = Some(is_leader);
                if changes.changed().await.is_err() {
                    break;
                }
            }
            // Raft publishes the cause of its end before it closes the channels.
            let fatal = metrics.borrow_watched().running_state.clone().err();
            match fatal {
                // Raft also ends in this way after its state machine has failed.
                Some(Fatal::Stopped) if node.group(id.get()).is_some() => {
                    let reason = format!("group {id}: the state machine has stopped");
                    node.failure().report(reason);
                }
                None | Some(Fatal::Stopped) => {}
                Some(fatal) => {
                    let reason = format!("group {id}: {}", error_chain(&fatal));
                    node.failure().report(reason);
                }
            }
        });
    }
}
