//! Metadata nodes at which a process looks for its cluster: those in `cluster.members`, and those that it has last
//! seen. So a process still starts after all the configured ones have been replaced.
//!
//! The configuration wins. Remembered nodes are not used after `cluster.members` has changed, unless its new value
//! is outdated too, nor when a configured node belongs to another cluster. They count only while they belong to the
//! remembered cluster, with metadata that is no older than its last known restore.

mod files;
mod obstacle;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use cairn_cluster_client::TopologyCache;
use cairn_config::Member;
use cairn_rpc::socket::Dialer;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::{Mutex, polling};
use cairn_status::inspect::SelfChecks;
use cairn_types::cluster::{MetaNode, Topology};
use cairn_types::id::ClusterId;

use super::discovery::{self, MemberResponse};
use super::registration::TOPOLOGY_CHECK_INTERVAL;
pub(super) use files::MemberFiles;
use files::SeenMembers;

/// Interval at which the files and the configured members are checked while the metadata nodes stay the same.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);

/// Pause before an obstacle is confirmed, because a single late response proves nothing.
const CONFIRM_INTERVAL: Duration = Duration::from_secs(2);

/// Configured and remembered metadata nodes. Clones share the remembered ones.
#[derive(Clone)]
pub(super) struct KnownMembers {
    configured: Vec<Member>,
    seen: Arc<Mutex<Option<SeenMembers>>>,
}

/// Task that remembers the present metadata nodes, and reports if the process could not find them at a start.
pub(super) struct MemberKeeper {
    pub(super) members: KnownMembers,
    pub(super) files: MemberFiles,
    pub(super) topology: TopologyCache,
    pub(super) dialer: Dialer,
    pub(super) checks: SelfChecks,
}

impl KnownMembers {
    /// Creates a list without remembered nodes.
    pub(super) fn new(configured: Vec<Member>) -> Self {
        Self {
            configured,
            seen: Arc::default(),
        }
    }

    /// Adds the nodes in the newest of `files` that fits the configuration, and `cluster` if that is given.
    pub(super) async fn recall(&self, files: &MemberFiles, cluster: Option<ClusterId>) {
        let configured = files::entries(&self.configured);
        let remembered = files.read().await.into_iter();
        let fitting = remembered
            .filter(|seen| seen.fits(&configured) && cluster.is_none_or(|own| seen.is_of(own)));
        *self.seen.lock() = fitting.max_by_key(|seen| (seen.restored_ms, seen.topology_epoch));
    }

    /// Returns the configured members, and then the remembered ones that differ from them.
    pub(super) fn all(&self) -> Vec<Member> {
        let seen = self.seen.lock().clone();
        let remembered = seen.iter().flat_map(SeenMembers::members);
        let further = remembered.filter(|member| !self.configured.contains(member));
        self.configured.iter().cloned().chain(further).collect()
    }

    /// Requests the identities of all members but those named `except`.
    pub(super) async fn identify(
        &self,
        dialer: &Dialer,
        except: Option<&str>,
    ) -> Result<Vec<MemberResponse>> {
        let members = self.all().into_iter();
        let members: Vec<_> = members
            .filter(|member| Some(member.name.as_str()) != except)
            .collect();
        let responses = discovery::identify_members(members.into_iter(), dialer).await?;
        let seen = self.seen.lock().clone();
        Ok(match seen {
            Some(seen) => select(responses, &self.configured, &seen),
            None => responses,
        })
    }
}

impl MemberKeeper {
    /// Runs forever.
    pub(super) async fn run(self) {
        let last_nodes = Vec::new();
        let waited = Duration::ZERO;
        let job = Job::new(
            "remember metadata nodes",
            Interval::Beat(TOPOLOGY_CHECK_INTERVAL),
            NoGroups,
            DiskNeed::None,
        )
        .at_once()
        .with_warning("failed to check the addresses of the metadata nodes");
        job.repeat(
            (self, last_nodes, waited),
            |(keeper, last_nodes, waited), _| {
                Box::pin(async move {
                    let layout = keeper.topology.current();
                    let topology = layout.topology();
                    let nodes = topology.meta_nodes.iter();
                    let nodes: Vec<_> =
                        nodes.map(|node| (member_of(node), node.is_voter)).collect();
                    let is_due =
                        nodes != *last_nodes || *waited >= polling::scaled(RECHECK_INTERVAL);
                    if !(is_due && keeper.files.may_follow(&layout)) {
                        *waited += TOPOLOGY_CHECK_INTERVAL;
                        return Ok(if is_due {
                            Outcome::StandBy
                        } else {
                            Outcome::NotDue
                        });
                    }
                    *last_nodes = nodes;
                    *waited = TOPOLOGY_CHECK_INTERVAL;
                    keeper.check(topology).await?;
                    Ok(Outcome::Done)
                })
            },
        )
        .await;
    }

    async fn check(&mut self, topology: &Topology) -> Result<()> {
        let seen = self.look(topology).await?;
        *self.members.seen.lock() = Some(seen.clone());
        let mut found = None;
        if !self.files.write(&seen).await {
            let configured = &self.members.configured;
            let nodes = &topology.meta_nodes;
            let find = || obstacle::find(configured, nodes, &self.dialer);
            if find().await?.is_some() {
                tokio::time::sleep(polling::scaled(CONFIRM_INTERVAL)).await;
                found = find().await?;
            }
        }
        self.checks.set_obstacle("cluster.members", found);
        Ok(())
    }

    /// Returns the present metadata nodes, with the time of the last restore, which only they can report.
    async fn look(&self, topology: &Topology) -> Result<SeenMembers> {
        let present: Vec<_> = topology.meta_nodes.iter().map(member_of).collect();
        let responses = discovery::identify_members(present.iter().cloned(), &self.dialer).await?;
        let before = self.members.seen.lock().clone();
        let before = before.filter(|seen| seen.is_of(topology.cluster));
        let reported_ms = discovery::last_restore_ms(&responses, topology.cluster);
        let members = files::entries(&present);
        let unchanged = before.as_ref().filter(|seen| seen.members == members);
        Ok(SeenMembers {
            cluster: topology.cluster.to_string(),
            restored_ms: reported_ms.max(before.as_ref().map_or(0, |seen| seen.restored_ms)),
            topology_epoch: unchanged.map_or(topology.epoch.get(), |seen| seen.topology_epoch),
            configured: files::entries(&self.members.configured),
            former: before.map_or_else(Vec::new, |seen| seen.former_beside(&members)),
            members,
        })
    }
}

fn member_of(node: &MetaNode) -> Member {
    Member {
        name: node.name.clone(),
        address: node.address.clone(),
    }
}

/// Keeps the responses of the configured members, and those of the remembered ones that may be trusted.
fn select(
    responses: Vec<MemberResponse>,
    configured: &[Member],
    seen: &SeenMembers,
) -> Vec<MemberResponse> {
    let (mut selected, remembered): (Vec<_>, Vec<_>) = responses
        .into_iter()
        .partition(|response| configured.contains(&response.member));
    let identities = selected.iter().filter_map(|one| one.identity.as_ref());
    let mut clusters = identities.clone().filter_map(|identity| identity.cluster);
    if clusters.any(|cluster| !seen.is_of(cluster.id)) {
        return selected;
    }
    let reached: Vec<_> = identities.map(|identity| identity.node).collect();
    for mut response in remembered {
        match &response.identity {
            Some(identity) if reached.contains(&identity.node) => continue,
            Some(identity) if !identity.cluster.is_some_and(|own| seen.is_of(own.id)) => {
                response.disregard("it does not belong to the cluster any more");
            }
            Some(identity) if identity.restored_ms < seen.restored_ms => {
                response.disregard(discovery::BEFORE_RESTORE);
            }
            _ => {}
        }
        selected.push(response);
    }
    selected
}

#[cfg(test)]
mod tests;
