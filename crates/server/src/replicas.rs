//! Metadata replicas of `cairn dev`: as many as the directories allow, which call each other within the process.
//!
//! This module decides which replicas should vote. The keeper of `cairn_meta` then changes the groups.
//!
//! If a directory was lost and is empty again, it gets a new replica with a new node id. The old id is not
//! used again, because a replica that lost acknowledged log entries must never vote under its old id.
//!
//! Replicas are not registered in the root group, because the directories themselves show which replicas
//! exist. Registrations could be wrong: directories may be moved, or used by another release for a while.

mod opener;
mod unusable;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use cairn_config::{Config, values};
use cairn_crypto::KeyRing;
use cairn_meta::{ClusterIdentity, Frontiers, GroupStatus, Meta};
use cairn_rpc::channel::Channel;
use cairn_rpc::in_process::InProcess;
use cairn_runtime::{Tasks, random};
use cairn_types::id::{ClusterId, NodeId};
use futures::StreamExt;
use futures::future::join_all;

use crate::backup::Backup;
use crate::clients::{Clients, ProcessContext};
use crate::directories::{Directories, Inventory};

pub(crate) use opener::move_aside;
use opener::{Connectors, Opener};
use unusable::Unusable;

/// Timeout for an election when at most half of the voters are present. Such an election can still succeed if
/// the last run ended during a membership change: the list of voters then contains both old and new ones, so
/// it overstates the size of a majority.
const MINORITY_TIMEOUT: Duration = Duration::from_secs(5);

/// Time to wait after a failed election. If a failing replica was the cause, this gives it time to report its
/// own error.
const FAILURE_GRACE: Duration = Duration::from_millis(200);

/// Interval at which the progress of new voters is checked.
const REPLACEMENT_INTERVAL: Duration = Duration::from_secs(1);

/// Number of progress checks between two warnings that new replicas are not voters yet.
const CHECKS_BETWEEN_WARNINGS: u32 = 60;

/// Time for which a stop waits for the backup.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// Number of data groups: one suffices on one machine.
const DATA_GROUPS: u16 = 1;

/// Running metadata replicas of this process.
#[derive(Clone)]
pub(crate) struct Replicas {
    cluster: ClusterId,
    running: Vec<Replica>,
    /// Number of running replicas or number of voters, whichever is higher.
    voter_count: usize,
    backup: Arc<Backup>,
}

#[derive(Clone)]
struct Replica {
    node: NodeId,
    dir: PathBuf,
    meta: Arc<Meta>,
    connector: InProcess,
}

impl Replicas {
    /// Opens all replicas, and creates the cluster if there is none yet. Returns when all groups have
    /// leaders.
    ///
    /// A damaged replica may have lost log entries, so it must not vote. It is moved aside and replaced. A
    /// replica that cannot be accessed is left out until the next start. For other errors, or if the
    /// remaining replicas are not a majority, the start fails.
    pub(crate) async fn start(
        config: &Config,
        directories: &Directories,
        context: &ProcessContext,
        tasks: &Tasks,
    ) -> Result<Self> {
        let cluster = directories
            .cluster
            .unwrap_or_else(|| ClusterId::new(random::u128()));
        let backup = Arc::new(Backup::new(&config.backup, directories.memory.is_none())?);
        let opener = Opener {
            backup: backup.config.clone(),
            config,
            directories,
            connectors: Connectors::default(),
            frontiers: Frontiers::default(),
            context,
            tasks,
        };
        let locations = locations(directories);
        // Waits for all replicas even if one fails, because opening must not be interrupted.
        let opening = locations.iter().map(|(node, dir)| opener.open(*node, dir));
        let results = join_all(opening).await;
        let mut replicas = Self {
            cluster,
            running: Vec::new(),
            voter_count: 0,
            backup,
        };
        let mut unusable: Vec<Unusable> = Vec::new();
        for ((_, dir), result) in locations.into_iter().zip(results) {
            match result {
                Ok(replica) => replicas.running.push(replica),
                Err(error) => unusable.push(Unusable::unopened(dir, error)?),
            }
        }
        let unlabelled = directories.damaged.iter();
        unusable.extend(
            unlabelled.map(|dir| Unusable::damaged(dir, "the label NODE is invalid or missing")),
        );
        unusable.extend(replicas.close_superseded().await);
        let present = replicas.nodes();
        unusable.extend(replicas.known_as_damaged());
        let inventory = Inventory::read(&directories.paths);
        let missing = inventory.missing(&directories.paths, &present);
        replicas.continue_without(&opener, unusable).await?;
        // Some damage is found only when a new leader reads its log.
        while let Some(failed) = replicas
            .elect_or_find_failure(&opener, missing.as_deref())
            .await?
        {
            replicas.continue_without(&opener, vec![failed]).await?;
        }
        if let Some(missing) = missing {
            tracing::warn!(
                missing,
                "directories of the last start are missing, empty or unusable"
            );
        }
        inventory.update(
            &directories.paths,
            &(&replicas.voters() - &replicas.nodes()),
        );
        replicas.replace_lost(directories.replica_count, tasks);
        Ok(replicas)
    }

    /// Elects the leaders. If a replica fails meanwhile, returns that replica instead.
    async fn elect_or_find_failure(
        &self,
        opener: &Opener<'_>,
        missing: Option<&str>,
    ) -> Result<Option<Unusable>> {
        let electing = async {
            let (config, has_disks) = (opener.config, opener.directories.has_disks);
            let region = self.region(config);
            let mut elected = self.elect_leaders(region.clone(), has_disks, missing).await;
            // After a crash, the recorded region may become readable only once a leader has applied the log.
            if elected.is_err() && self.region(config) != region {
                elected = self
                    .elect_leaders(self.region(config), has_disks, missing)
                    .await;
            }
            if elected.is_err() {
                tokio::time::sleep(FAILURE_GRACE).await;
            }
            elected
        };
        let mut failures = self.failures();
        tokio::select! {
            biased;
            Some(failed) = failures.next() => Ok(Some(failed)),
            elected = electing => elected.map(|()| None),
        }
    }

    pub(crate) fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// Returns the region of the store. This is `s3.region`, with one exception: in drop-in mode, an existing
    /// store keeps the region that it was created with, unless `s3.region` is set explicitly.
    pub(crate) fn region(&self, config: &Config) -> String {
        let keeps_region = config.is_drop_in && !config.is_set("s3.region");
        let replicas = self.running.iter().filter(|_| keeps_region);
        let mut recorded = replicas.filter_map(|replica| replica.meta.region());
        recorded
            .find(|region| values::is_plain_name(region))
            .unwrap_or_else(|| config.s3.region.clone())
    }

    /// Returns a channel to each replica.
    pub(crate) fn channels(&self) -> Vec<(NodeId, Channel)> {
        let channels = self.running.iter();
        channels
            .map(|replica| (replica.node, replica.connector.channel()))
            .collect()
    }

    /// Whether at least one replica is ready, which requires that every group has a leader.
    pub(crate) fn is_ready(&self) -> bool {
        self.running.iter().any(|replica| replica.meta.is_ready())
    }

    /// Starts the backup of the metadata.
    pub(crate) fn keep_backup(&self, clients: &Clients, keys: Option<&KeyRing>, tasks: &Tasks) {
        self.backup.connect(clients, keys, tasks);
        for replica in &self.running {
            replica.meta.keep_backup();
        }
    }

    /// Tries for a moment to add the newest changes to the backup, so that a restore after a stop loses nothing.
    pub(crate) async fn flush_backup(&self) {
        let ready = self
            .running
            .iter()
            .filter(|replica| replica.meta.is_ready());
        let flushing = join_all(ready.map(|replica| replica.meta.flush_backup()));
        if tokio::time::timeout(FLUSH_TIMEOUT, flushing).await.is_err() {
            tracing::info!(
                "the backup of the metadata lacks the last changes until the next start"
            );
        }
    }

    pub(crate) async fn close(&self) {
        join_all(self.running.iter().map(|replica| replica.meta.close())).await;
    }

    /// Returns the union of the voters of all groups. Each group's voters are taken from the replica with the
    /// longest log, because other replicas may be outdated, for example one that comes back after it was
    /// replaced. Replicas that cannot be read are skipped.
    fn voters(&self) -> BTreeSet<NodeId> {
        let mut newest: BTreeMap<u32, GroupStatus> = BTreeMap::new();
        for replica in &self.running {
            for group in replica.meta.status().unwrap_or_default() {
                let known = newest.get(&group.group);
                let is_newer =
                    known.is_none_or(|known| known.last_log_index < group.last_log_index);
                if is_newer && !group.voters.is_empty() {
                    newest.insert(group.group, group);
                }
            }
        }
        let voters = newest.into_values().flat_map(|group| group.voters);
        voters.map(NodeId::new).collect()
    }

    /// Returns the replica with the longest logs among `members`, or any replica if none of `members` runs.
    fn most_advanced(&self, members: &BTreeSet<NodeId>) -> Result<&Replica> {
        let mut most = self.running.first().context("no metadata replica runs")?;
        let mut most_entries = None;
        for replica in &self.running {
            let groups = replica.meta.status().unwrap_or_default();
            let entries: u64 = groups.iter().map(|group| group.last_log_index).sum();
            if members.contains(&replica.node) && most_entries < Some(entries) {
                (most, most_entries) = (replica, Some(entries));
            }
        }
        Ok(most)
    }

    /// Elects the leaders of an existing cluster. If there is no cluster yet, creates it, or continues an
    /// interrupted creation. `missing` lists the directories to name if there are too few replicas.
    async fn elect_leaders(
        &self,
        region: String,
        has_disks: bool,
        missing: Option<&str>,
    ) -> Result<()> {
        let missing = missing
            .map(|missing| format!(" {missing}"))
            .unwrap_or_default();
        let identity = ClusterIdentity {
            id: self.cluster,
            data_groups: DATA_GROUPS,
        };
        for replica in &self.running {
            replica.meta.join(identity).await?;
        }
        let mut members = self.voters();
        if members.is_empty() {
            if has_disks {
                // A new, empty cluster would remove everything on the disks as orphaned data.
                bail!(
                    "the directories hold disks of a cluster, but none of its metadata: add the missing directories{missing}"
                );
            }
            members = self.nodes();
        }
        let (present, count) = (members.intersection(&self.nodes()).count(), members.len());
        let first = self.most_advanced(&members)?;
        if members.len() > 1 {
            first.meta.stand_for_election().await;
        }
        // Safe to repeat, so an interrupted creation continues here.
        let members = with_addresses(&members);
        let starting = first.meta.genesis(self.cluster, region, members);
        if present * 2 > count {
            return Ok(starting.await?);
        }
        let Ok(started) = tokio::time::timeout(MINORITY_TIMEOUT, starting).await else {
            bail!(
                "found {present} of the {count} copies of the metadata, but {} are needed: add the missing directories{missing}. \
                 If their metadata is lost, run `cairn admin restore-metadata --from-disks` with all directories",
                count / 2 + 1
            );
        };
        Ok(started?)
    }

    /// Starts to replace lost voters by new replicas, and to add voters until there are `count` of them. A
    /// task in `tasks` logs the result.
    fn replace_lost(&self, count: usize, tasks: &Tasks) {
        let voters = self.voters();
        let Some(target) = replacement(&voters, &self.nodes(), count) else {
            return;
        };
        tracing::info!(?voters, ?target, "adding metadata replicas as voters");
        for replica in &self.running {
            replica.meta.keep_voters(with_addresses(&target));
        }
        let replicas = self.clone();
        tasks.spawn("replace lost replicas", async move {
            let mut checks = 0_u32;
            while !replicas.all_have_voters(&target) {
                tokio::time::sleep(REPLACEMENT_INTERVAL).await;
                checks = checks.wrapping_add(1);
                if checks.is_multiple_of(CHECKS_BETWEEN_WARNINGS) {
                    tracing::warn!(?target, "new metadata replicas are not voters yet");
                }
            }
            tracing::info!(voters = ?target, "added the new metadata replicas as voters");
        });
    }

    /// Whether every running replica in `target` reports `target` as the voters of every group.
    fn all_have_voters(&self, target: &BTreeSet<NodeId>) -> bool {
        let mut members = self
            .running
            .iter()
            .filter(|replica| target.contains(&replica.node));
        members.all(|replica| {
            let groups = replica.meta.status();
            groups.is_ok_and(|groups| {
                let target = target.iter().map(|node| node.get());
                groups
                    .iter()
                    .all(|group| group.voters.iter().copied().eq(target.clone()))
            })
        })
    }

    fn nodes(&self) -> BTreeSet<NodeId> {
        self.running.iter().map(|replica| replica.node).collect()
    }
}

/// Returns the node id and directory of each replica to open. These are the existing replicas that have an
/// intact label, and the new ones.
fn locations(directories: &Directories) -> Vec<(NodeId, PathBuf)> {
    let mut locations = directories.replicas.clone();
    let is_new = locations.is_empty();
    for (number, dir) in (1..).zip(&directories.vacant) {
        let node = if is_new {
            NodeId::new(number)
        } else {
            new_node()
        };
        locations.push((node, dir.clone()));
    }
    locations
}

/// Generates a node id that no replica has used. It has 32 random bits: enough to be unique, but short enough
/// for people to compare.
fn new_node() -> NodeId {
    NodeId::new(u64::from(random::u32()) | 1 << 32)
}

/// Selects up to `count` of the `present` replicas as voters. Returns `None` if all of those selected are
/// voters already. Current voters are preferred, so that a replica that comes back after it was replaced does
/// not displace one.
fn replacement(
    voters: &BTreeSet<NodeId>,
    present: &BTreeSet<NodeId>,
    count: usize,
) -> Option<BTreeSet<NodeId>> {
    let kept = voters.intersection(present);
    let target: BTreeSet<NodeId> = kept
        .chain(present.difference(voters))
        .take(count)
        .copied()
        .collect();
    (!target.is_subset(voters)).then_some(target)
}

/// Gives each node an empty address: nodes in the same process need no address.
fn with_addresses(nodes: &BTreeSet<NodeId>) -> BTreeMap<NodeId, String> {
    nodes.iter().map(|node| (*node, String::new())).collect()
}

#[cfg(test)]
mod tests;
