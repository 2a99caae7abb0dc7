//! Opens the replicas at the start of a server, creates the cluster if it is new, and elects the leaders.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use cairn_config::Config;
use cairn_runtime::{Tasks, random};
use cairn_startup::context::ProcessContext;
use cairn_startup::refusal::RefusalCause;
use cairn_startup::settings::backup;
use cairn_types::id::{ClusterId, NodeId};
use futures::StreamExt;
use futures::future::join_all;

use super::opener::Opener;
use super::unusable::Unusable;
use super::{Replica, Replicas, new_node, with_addresses};
use crate::directories::Directories;

/// Timeout for an election when less than half of the voters are present. Such an election can still succeed if
/// the last run ended during a membership change that was not committed.
const MINORITY_TIMEOUT: Duration = Duration::from_secs(5);

/// Time to wait after a failed election. If a failing replica was the cause, this gives it time to report its
/// own error.
const FAILURE_GRACE: Duration = Duration::from_millis(200);

impl Replicas {
    /// Opens all replicas, and creates the cluster if there is none yet. Returns when all groups have
    /// leaders.
    ///
    /// A damaged replica may have lost log entries, so it must not vote. It is moved aside and replaced. A
    /// replica that cannot be accessed is left out until the next start. For other errors, or if the
    /// remaining replicas may lack changes, the start fails.
    pub(crate) async fn start(
        config: &Config,
        directories: &mut Directories,
        context: &ProcessContext,
        tasks: &Tasks,
    ) -> Result<Self> {
        let cluster = directories
            .cluster
            .unwrap_or_else(|| ClusterId::new(random::u128()));
        let backup = Arc::new(backup::of_metadata(
            &config.backup,
            directories.memory.is_none(),
        ));
        let opener = Arc::new(Opener::new(config, backup.config(), context, tasks));
        directories.roster.cluster = cluster.to_string();
        let locations = locations(directories);
        // Waits for all replicas even if one fails, because opening must not be interrupted.
        let opening = locations
            .iter()
            .map(|(node, dir)| opener.open(*node, dir, directories));
        let results = join_all(opening).await;
        let mut replicas = Self {
            cluster,
            running: Vec::new(),
            opener,
            backup,
        };
        let mut unusable: Vec<Unusable> = Vec::new();
        for ((_, dir), result) in locations.into_iter().zip(results) {
            match result {
                Ok(replica) => replicas.running.push(replica),
                Err(error) => unusable.push(Unusable::unopened(dir, error)?),
            }
        }
        replicas.refuse_node_of_cluster()?;
        let unlabelled = directories.damaged.iter();
        unusable.extend(
            unlabelled.map(|dir| Unusable::damaged(dir, "the label NODE is invalid or missing")),
        );
        unusable.extend(replicas.close_superseded().await);
        let present = replicas.nodes();
        unusable.extend(replicas.known_as_damaged());
        let missing = directories.missing(&present);
        replicas.continue_without(directories, unusable).await?;
        // Some damage is found only when a new leader reads its log.
        while let Some(failed) = replicas
            .elect_or_find_failure(directories.has_disks, missing.as_deref())
            .await?
        {
            replicas.continue_without(directories, vec![failed]).await?;
        }
        if let Some(missing) = missing {
            tracing::warn!(
                missing,
                "directories of the last start are missing, empty or unusable"
            );
        }
        Ok(replicas)
    }

    /// Fails if a replica has peers on other machines, which may have gone on without it.
    fn refuse_node_of_cluster(&self) -> Result<()> {
        for replica in &self.running {
            let mut members = replica.meta.members().into_iter();
            if members.any(|(node, address)| node != replica.node && !address.is_empty()) {
                bail!(
                    "{} belongs to a cluster of several metadata nodes: start it with `cairn meta`",
                    replica.dir.display()
                );
            }
        }
        Ok(())
    }

    /// Elects the leaders. If a replica fails meanwhile, returns that replica instead.
    async fn elect_or_find_failure(
        &self,
        has_disks: bool,
        missing: Option<&str>,
    ) -> Result<Option<Unusable>> {
        let electing = async {
            let config = &self.opener.config;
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

    /// Returns the replica with the longest logs among `members`, or any replica if none of `members` runs.
    fn most_advanced(&self, members: &BTreeSet<NodeId>) -> Result<&Replica> {
        let mut most = self
            .running
            .first()
            .context("no copy of the metadata is open")?;
        let mut most_entries = None;
        for replica in &self.running {
            let groups = replica.meta.status().unwrap_or_default();
            let entries: u64 = groups.iter().map(|group| group.last_log_index).sum();
            if members.contains(&replica.node) && most_entries < Some(entries) {
                most = replica;
                most_entries = Some(entries);
            }
        }
        Ok(most)
    }

    /// Elects the leaders of an existing cluster. If there is no cluster yet, creates it, or continues an
    /// interrupted creation. `missing` lists the directories to name if there are too few replicas.
    pub(super) async fn elect_leaders(
        &self,
        region: String,
        has_disks: bool,
        missing: Option<&str>,
    ) -> Result<()> {
        let missing = missing.map_or_default(|missing| format!(" {missing}"));
        for replica in &self.running {
            replica.meta.join(self.identity()).await?;
        }
        let mut members = self.voters();
        let is_new = members.is_empty();
        if is_new {
            if has_disks {
                // A new, empty cluster would remove everything on the disks as orphaned data.
                bail!(
                    "the directories hold disks of a store, but none of its metadata: add the missing directories{missing}"
                );
            }
            members = self.nodes();
        }
        let present = members.intersection(&self.nodes()).count();
        let count = members.len();
        let first = self.most_advanced(&members)?;
        if members.len() > 1 {
            first.meta.stand_for_election().await;
        }
        // Safe to repeat, so an interrupted creation continues here.
        let members = with_addresses(&members);
        let starting = first.meta.genesis(self.cluster, region, members);
        if is_new || self.has_half(&self.nodes()) {
            return Ok(starting.await?);
        }
        let Ok(started) = tokio::time::timeout(MINORITY_TIMEOUT, starting).await else {
            let message = format!(
                "found {present} of the {count} copies of the metadata, but {} are needed: add the missing directories{missing}. \
                 If they or their metadata are lost, run `cairn recover`",
                count.div_ceil(2)
            );
            return Err(RefusalCause::Metadata.error(message));
        };
        Ok(started?)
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
