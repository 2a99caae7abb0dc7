//! Rebuilds the metadata of a cluster that has lost its majority, from a backup or from one replica.
//!
//! The result is a node with a new id that is the only voter of all groups. The cluster keeps its id, because
//! disks are labelled with it. Replicas from before the restore are kept out in three ways: their ids are
//! retired, nodes report the time of their last restore, and storage nodes refuse metadata nodes that are not in
//! a restored topology.

mod new_machines;
mod reader;
mod rows;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use cairn_catalog::{Overlay, RestoredRoot, StoredBucket};
use cairn_runtime::{error_chain, random};
use cairn_types::cluster::{MetaNode, Topology};
use cairn_types::id::{BucketId, ClusterId, Epoch, GroupId, NodeId, RequestId};
use cairn_types::name::BucketName;
use cairn_types::namespace::{
    Command, Control, DataMutation, DataReply, MAINTENANCE_VERSION, MaintenanceMutation, Mutation,
    MutationRequest, Query, Reply, RootMutation, RootQuery, RootView, View,
};
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;
use openraft::BasicNode;
use rocksdb::WriteBatch;

use crate::backup::files::Folder;
use crate::backup::replay::{Replay, open_tables};
use crate::backup::{BackupError, BackupStore};
use crate::consensus::{Membership, StoredMembership, Vote};
use crate::database::{GroupRow, Resources, row_key};
use crate::label::{ClusterIdentity, Label};
use crate::salvage::Salvage;
use crate::service::messages::Stored;
use crate::state::Tables;
use crate::watermark::{self, Position};
pub use reader::DraftReader;
pub use rows::{SavedGroup, SavedRows};

/// Name of the work record with the time of the last restore, in milliseconds as decimal digits.
const RESTORE_RECORD: &str = "restore";

/// Name of the work record that begins with the name of the present history: see `cairn_census::history`.
///
/// A history can also begin through the log. It is apart from `RESTORE_RECORD`, because a replica that lacks such a
/// change is merely behind, and must not be kept out.
const HISTORY_RECORD: &str = "history";

/// Work records that describe the disks as they were before the restore.
const OUTDATED_RECORDS: [&str; 3] = ["census", "unfinished-census", "repair"];

/// Lowest topology epoch of a restored cluster, which continues at the time in milliseconds.
const RESTORED_EPOCH_MIN: u64 = 1_000_000_000_000;

/// Metadata node that a restore creates.
#[derive(Debug, Clone)]
pub struct RestoreTarget {
    /// Directory of the node, which must exist. It may hold a stopped node.
    pub dir: PathBuf,
    /// Name that operators give the node.
    pub name: String,
    /// Address at which other nodes reach the node; empty if all roles run in one process.
    pub address: String,
    /// Function that returns the canonical id of a cluster's root user.
    pub root_user: fn(ClusterId) -> String,
    /// Time of the restore.
    pub now: Timestamp,
}

/// History of a cluster in a backup. Times are in milliseconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SavedHistory {
    /// Time at which the history began, which is also its name; 0 for the first one.
    pub began_ms: u64,
    /// Time of its newest state in the backup.
    pub until_ms: u64,
}

/// Restored node that is not in use yet. Dropping this value before `install` removes the draft.
#[derive(Debug)]
pub struct Restore {
    draft: Salvage,
    report: RestoreReport,
}

/// Contents of a restored node.
#[derive(Debug, Clone)]
pub struct RestoreReport {
    /// Cluster that the metadata belongs to.
    pub cluster: ClusterId,
    /// New id of the node.
    pub node: NodeId,
    /// Time of the snapshot; `None` for a replica.
    pub snapshot: Option<Timestamp>,
    /// For a backup, the time before which all acknowledged changes are included. For a replica, the time of
    /// its newest change.
    pub until: Timestamp,
    /// Index of the last restored entry, by group.
    pub last_indexes: Vec<u64>,
    /// Metadata nodes that the restored metadata listed. Their ids are retired.
    pub former_nodes: Vec<MetaNode>,
    /// Disks and placement groups that the restored metadata refers to.
    pub topology: Topology,
    /// Damage by which changes are missing that the source once had, one line each.
    pub losses: Vec<String>,
    /// Damage that was worked around, one line each.
    pub warnings: Vec<String>,
    /// Buckets that were removed, because their data group lacks them.
    pub dropped_buckets: Vec<BucketName>,
    /// Buckets that only their data group had. They now belong to the root user.
    pub adopted_buckets: Vec<BucketName>,
}

impl Restore {
    /// Builds a draft from the newest intact snapshot in `store` and the segments after it. `cluster` is needed
    /// if the store has backups of several clusters. Blocks, so it needs a runtime of its own.
    ///
    /// # Errors
    /// When the node runs, the store has no usable backup, or a file cannot be accessed.
    pub fn from_backup<'a>(
        store: &'a Arc<dyn BackupStore>,
        cluster: Option<ClusterId>,
        target: &'a RestoreTarget,
    ) -> BoxFuture<'a, Result<Self, BackupError>> {
        Self::from_history(store, cluster, None, target)
    }

    /// Returns the histories in `store` that can be restored, oldest first.
    ///
    /// # Errors
    /// When the store has no usable backup, or a file cannot be accessed.
    pub fn histories(
        store: &Arc<dyn BackupStore>,
        cluster: Option<ClusterId>,
    ) -> BoxFuture<'_, Result<Vec<SavedHistory>, BackupError>> {
        Box::pin(async move {
            let newest = Folder::find(store, cluster).await?;
            let mut histories = Vec::new();
            for folder in newest.others().await?.into_iter().chain([newest]) {
                let began_ms = folder.history_ms();
                if let Some(until_ms) = folder.until_ms().await? {
                    histories.push(SavedHistory { began_ms, until_ms });
                }
            }
            Ok(histories)
        })
    }

    /// Like `from_backup`, which takes the history that began last, for one of `histories`.
    ///
    /// # Errors
    /// Like `from_backup`.
    pub fn from_history<'a>(
        store: &'a Arc<dyn BackupStore>,
        cluster: Option<ClusterId>,
        began_ms: Option<u64>,
        target: &'a RestoreTarget,
    ) -> BoxFuture<'a, Result<Self, BackupError>> {
        Box::pin(async move {
            let newest = Folder::find(store, cluster).await?;
            let folder = newest.of_history(began_ms.unwrap_or(newest.history_ms()));
            let mut snapshots = folder.snapshots().await?;
            let mut warnings = Vec::new();
            while let Some((_, snapshot)) = snapshots.pop() {
                let draft = Salvage::empty(&target.dir)?;
                let dir = draft.draft_dir();
                let resources = Resources::default();
                match Replay::run(&folder, &snapshot, dir, resources, &|_| Ok(())).await {
                    Ok(replay) => {
                        let mut report =
                            adapt(&replay.groups, draft.draft_dir(), folder.cluster(), target)?;
                        report.snapshot = Some(Timestamp::from_millis(replay.snapshot_ms));
                        report.until = Timestamp::from_millis(replay.complete_ms);
                        report
                            .losses
                            .extend(replay.loss.map(|loss| error_chain(&loss)));
                        report.warnings = warnings;
                        return Ok(Self { draft, report });
                    }
                    Err(error @ BackupError::Damaged { .. }) if !snapshots.is_empty() => {
                        warnings.push(format!("used an older snapshot, because {error}"));
                    }
                    Err(error) => return Err(error),
                }
            }
            let reason = "the snapshots were deleted during the restore";
            Err(BackupError::NotFound(reason.to_owned()))
        })
    }

    /// Builds a draft from the stopped node in the target's directory. Blocks while it reads all of its data.
    ///
    /// # Errors
    /// When the node runs, or its files cannot be salvaged.
    pub fn from_replica(target: &RestoreTarget) -> io::Result<Self> {
        let draft = Salvage::prepare(&target.dir)?;
        let label = Label::read(draft.draft_dir()).map_err(io::Error::other)?;
        let cluster = label.and_then(|label| label.cluster);
        let cluster = cluster.ok_or_else(|| io::Error::other("the node has no cluster"))?;
        let groups = open_tables(draft.draft_dir(), cluster.data_groups, Resources::default())?;
        let mut report = adapt(&groups, draft.draft_dir(), cluster.id, target)?;
        let salvaged = draft.report();
        if salvaged.has_lost_changes() {
            let loss = "the replica is damaged, so that its newest changes cannot be read";
            report.losses.push(loss.to_owned());
        }
        report.losses.extend(salvaged.remaining_damage.clone());
        if report.topology.disks.is_empty() {
            let warning = "no storage disk has joined this cluster. If empty metadata nodes have created it, use \
                           another source";
            report.warnings.push(warning.to_owned());
        }
        Ok(Self { draft, report })
    }

    /// Returns the contents of the draft.
    pub fn report(&self) -> &RestoreReport {
        &self.report
    }

    /// Puts the restored node into use. Returns the subdirectory with the former files, if there were any.
    /// Blocks.
    ///
    /// # Errors
    /// When a file cannot be moved.
    pub fn install(self) -> io::Result<Option<PathBuf>> {
        let aside = self.draft.install()?;
        // Only an empty directory can be removed this way.
        Ok(std::fs::remove_dir(&aside).is_err().then_some(aside))
    }
}

/// Whether a topology is that of a restored cluster and does not list `node` as a metadata node. Such a node
/// may work from metadata of the time before the restore, and would remove newer blobs as orphans.
pub fn is_superseded(topology: &Topology, node: NodeId) -> bool {
    topology.epoch.get() >= RESTORED_EPOCH_MIN
        && topology.meta_nodes.iter().all(|known| known.id != node)
}

/// Returns the time of the last restore according to the root group's tables; 0 if there was none.
pub(crate) fn restored_ms(root: &Tables) -> io::Result<u64> {
    recorded_time(root, RESTORE_RECORD)
}

/// Returns the time at which the present history began, according to the root group's tables; 0 for the first.
pub(crate) fn history_ms(root: &Tables) -> io::Result<u64> {
    Ok(recorded_time(root, HISTORY_RECORD)?.max(restored_ms(root)?))
}

/// Returns the number with which a work record begins; 0 if there is no such record.
fn recorded_time(root: &Tables, name: &str) -> io::Result<u64> {
    let records = crate::keeper::work_records(root, name).map_err(io::Error::other)?;
    let record = records.iter().find(|record| record.name == name);
    let text = record.and_then(|record| str::from_utf8(&record.value).ok());
    let time = text.and_then(|text| text.split(' ').next()?.parse().ok());
    Ok(time.unwrap_or(0))
}

/// Turns the tables in `dir` into those of a new node that can lead the cluster alone.
fn adapt(
    groups: &[Arc<Tables>],
    dir: &Path,
    cluster: ClusterId,
    target: &RestoreTarget,
) -> io::Result<RestoreReport> {
    let (root, data) = groups.split_first().expect("every node has the root group");
    let until = newest_change(groups)?;
    let former = Timestamp::from_millis(history_ms(root)?);
    let now = target.now.max(until).max(former).plus_millis(1);
    let node = MetaNode {
        id: crate::open::new_node(),
        name: target.name.clone(),
        address: target.address.clone(),
        admin_address: String::new(),
        incarnation: 0,
        is_voter: true,
    };
    let former_nodes = crate::keeper::registered_in(root).map_err(io::Error::other)?;
    let restored = edit_rows(groups, node.clone(), &(target.root_user)(cluster), now)?;
    let mut durable = BTreeMap::new();
    for tables in groups {
        durable.insert(tables.group(), make_only_voter(tables, &node)?);
    }
    root.database().sync()?;
    watermark::create(dir, &durable)?;
    let data_groups = u16::try_from(data.len()).map_err(io::Error::other)?;
    let label = Label {
        node: node.id,
        cluster: Some(ClusterIdentity {
            id: cluster,
            data_groups,
        }),
    };
    label.write(dir).map_err(io::Error::other)?;
    Ok(RestoreReport {
        cluster,
        node: node.id,
        snapshot: None,
        until,
        last_indexes: groups.iter().map(|tables| tables.applied_index()).collect(),
        former_nodes,
        topology: read_topology(root)?,
        losses: Vec::new(),
        warnings: Vec::new(),
        dropped_buckets: restored.dropped,
        adopted_buckets: restored.adopted,
    })
}

/// Returns the time of the newest change in any group.
pub(crate) fn newest_change(groups: &[Arc<Tables>]) -> io::Result<Timestamp> {
    let mut until = Timestamp::default();
    for tables in groups {
        until = until.max(cairn_catalog::group_clock(&tables.latest()).map_err(io::Error::other)?);
    }
    Ok(until)
}

pub(crate) fn read_topology(root: &Tables) -> io::Result<Topology> {
    let query = Query::Root(RootQuery::Topology {
        known: Epoch::new(0),
    });
    match cairn_catalog::query(&root.latest(), GroupId::ROOT, &query).map_err(io::Error::other)? {
        Ok(View::Root(RootView::Topology(Some(topology)))) => Ok(topology),
        Ok(_) | Err(_) => Err(io::Error::other("the metadata has no topology")),
    }
}

/// Makes the groups agree on the buckets, and begins a new history.
fn edit_rows(
    groups: &[Arc<Tables>],
    node: MetaNode,
    root_user: &str,
    now: Timestamp,
) -> io::Result<RestoredRoot> {
    let (root, data) = groups.split_first().expect("every node has the root group");
    let mut stored = Vec::new();
    for tables in data {
        let buckets = cairn_catalog::stored_buckets(&tables.latest(), GroupId::new(tables.group()));
        stored.extend(buckets.map_err(io::Error::other)?);
    }
    let view = root.latest();
    let mut overlay = Overlay::new(&view);
    let restored = cairn_catalog::restore_root(&mut overlay, node, stored, root_user, now);
    let restored = restored.map_err(io::Error::other)?;
    root.write(overlay.into_writes(), root.applied())?;

    let step = |stored: &StoredBucket, mutation| {
        let tables = groups.get(usize::from(stored.group.get()));
        let tables = tables.expect("the bucket was read from this group");
        execute(tables, Mutation::Data(mutation))
    };
    for stored @ &StoredBucket { bucket, epoch, .. } in &restored.reopened {
        step(stored, DataMutation::UnfenceBucket { bucket, epoch })?;
    }
    for stored @ &StoredBucket { bucket, epoch, .. } in &restored.deleted {
        step(stored, DataMutation::PurgeBucket { bucket, epoch })?;
        let drain = DataMutation::DrainBucket {
            bucket,
            epoch,
            opened_below: BucketId::new(0),
            limit: 1_000,
        };
        while step(stored, drain.clone())? == Reply::Data(DataReply::Drained { more: true }) {}
    }
    for tables in data {
        let view = tables.latest();
        let group = GroupId::new(tables.group());
        let mut overlay = Overlay::new(&view);
        cairn_catalog::restore_shares(&mut overlay, group, &root.latest())
            .map_err(io::Error::other)?;
        cairn_catalog::restore_feeds(&mut overlay, now).map_err(io::Error::other)?;
        tables.write(overlay.into_writes(), tables.applied())?;
    }
    // Shards that the restored metadata does not refer to may be the only trace of lost objects.
    maintain(
        root,
        MaintenanceMutation::SetControl(Control::CollectorOff(true)),
    )?;
    begin_history(root, "restored-metadata", now)?;
    Ok(restored)
}

/// Begins a new history at `now`, which must be after the present one began, and keeps earlier replicas out. Makes the
/// store quiet, because its original may still run. `cause` is a name from `cairn_census::history::Cause`.
pub(crate) fn begin_history(root: &Tables, cause: &str, now: Timestamp) -> io::Result<()> {
    let history = format!("{} {} {cause}", now.as_millis(), history_ms(root)?);
    let record = |name: &str, value: String| MaintenanceMutation::PutWorkRecord {
        name: name.to_owned(),
        value: Bytes::from(value),
    };
    let changes = [
        MaintenanceMutation::SetControl(Control::Quiet(true)),
        record(RESTORE_RECORD, now.as_millis().to_string()),
        record(HISTORY_RECORD, history),
    ];
    let deletions = OUTDATED_RECORDS.map(|name| record(name, String::new()));
    for change in deletions.into_iter().chain(changes) {
        maintain(root, change)?;
    }
    Ok(())
}

fn maintain(root: &Tables, change: MaintenanceMutation) -> io::Result<()> {
    execute(root, Mutation::Root(RootMutation::Maintenance(change))).map(drop)
}

/// Applies a mutation without a log entry. Other nodes get its effects with their first snapshot.
///
/// The group's clock stays as it is, because the clock of this machine may be wrong.
fn execute(tables: &Tables, mutation: Mutation) -> io::Result<Reply> {
    let view = tables.latest();
    let now = cairn_catalog::group_clock(&view).map_err(io::Error::other)?;
    let command = Command {
        apply_version: mutation.min_apply_version().max(MAINTENANCE_VERSION),
        request: MutationRequest {
            request: RequestId::new(random::u128()),
            id_created_at: now,
            guard: None,
            origin: None,
            mutation,
        },
        proposed: now,
        uptime: None,
        random: random::u128(),
    };
    let mut overlay = Overlay::new(&view);
    let applied = cairn_catalog::apply(&mut overlay, GroupId::new(tables.group()), &command);
    let result = applied.map_err(io::Error::other)?.result;
    tables.write(overlay.into_writes(), tables.applied())?;
    result.map_err(io::Error::other)
}

/// Stores the Raft state of a group whose whole log is purged, and returns its position for the watermark.
fn make_only_voter(tables: &Tables, node: &MetaNode) -> io::Result<Position> {
    let group = tables.group();
    let id = node.id.get();
    let last = tables.applied().log_id;
    let last = last.ok_or_else(|| io::Error::other(format!("group {group} has no data")))?;
    let members = BTreeMap::from([(id, BasicNode::new(&node.address))]);
    let alone = Membership::new(vec![BTreeSet::from([id])], members).map_err(io::Error::other)?;
    let term = last.leader_id.term + 1;
    let mut batch = WriteBatch::default();
    let database = tables.database();
    for (row, value) in [
        (
            GroupRow::Membership,
            StoredMembership::new(Some(last), alone).to_stored(),
        ),
        (GroupRow::Purged, last.to_stored()),
        (GroupRow::Vote, Vote::new(term, id).to_stored()),
    ] {
        batch.put_cf(&database.default_family(), row_key(group, row), value);
    }
    database.write(batch)?;
    Ok(Position {
        log_len: last.index + 1,
        vote: (term, id, false),
    })
}
