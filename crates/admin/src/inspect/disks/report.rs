//! State and problems of storage nodes, disks and pools. Does no I/O.

use cairn_client::shards::DiskSummary;
use cairn_types::cluster::{Disk, DiskCondition, DiskHealth, PlacementGroup, StorageNode};
use cairn_types::id::DiskId;

use super::blob_counts::BlobCounts;
use super::inventory::{GroupSummary, Inventory, Presence};
use super::{condition, directories, pools, space};
use crate::model::status::{
    DirectoryStatus, DiskStatus, Finding, FindingKind, NodeRole, NodeState, NodeStatus, PoolStatus,
    ServerStatus, ServiceState, Sharing, Subject,
};
use crate::model::units::counted;

/// State of storage nodes, disks and pools.
pub(crate) struct StorageReport<'a> {
    inventory: &'a Inventory<'a>,
    counts: &'a BlobCounts,
    server: Option<&'a ServerStatus>,
    pub(crate) nodes: Vec<NodeStatus>,
    pub(crate) disks: Vec<DiskStatus>,
    pub(crate) pools: Vec<PoolStatus>,
    pub(crate) findings: Vec<Finding>,
}

impl<'a> StorageReport<'a> {
    /// Creates the report. `counts` holds the number of blobs in each placement group that has an unavailable
    /// disk.
    pub(crate) fn new(
        inventory: &'a Inventory<'a>,
        groups: &GroupSummary,
        counts: &'a BlobCounts,
        server: Option<&'a ServerStatus>,
    ) -> Self {
        let mut storage = Self {
            inventory,
            counts,
            server,
            nodes: Vec::new(),
            disks: Vec::new(),
            pools: pools::statuses(inventory.layout, groups),
            findings: Vec::new(),
        };
        for node in &inventory.layout.topology().nodes {
            storage.add_node(node);
        }
        let of_pools = pools::check(inventory.layout, &storage.pools);
        storage.findings.extend(of_pools);
        if let Some(blobs @ 1..) = storage.unreadable_blobs() {
            let message = format!(
                "up to {} cannot be read, because too many disks are unavailable: bring back those listed above",
                counted(blobs, "blob")
            );
            storage
                .findings
                .push(FindingKind::UnreadableBlobs.about_store(message));
        }
        storage
    }

    /// Returns the number of blobs in groups that have lost more members than parity can replace. Narrow blobs among
    /// them may still be readable, which only a census shows.
    pub(crate) fn unreadable_blobs(&self) -> Option<u64> {
        self.blobs_in(|group| {
            let pool = self.inventory.layout.pool(group.pool);
            pool.is_some_and(|pool| self.inventory.unavailable_shards(group) > pool.profile.m())
        })
    }

    /// Returns the number of blobs in the selected placement groups; `None` until all of them are counted.
    fn blobs_in(&self, is_selected: impl Fn(&PlacementGroup) -> bool) -> Option<u64> {
        let layout = self.inventory.layout;
        let counts = self.counts.iter();
        counts
            .filter(|(id, _)| layout.placement_group(**id).is_some_and(&is_selected))
            .map(|(_, count)| *count)
            .sum()
    }

    fn add_node(&mut self, node: &StorageNode) {
        let inventory = self.inventory;
        let name = &node.name;
        let disks = inventory.layout.topology().disks.iter();
        let disks: Vec<&Disk> = disks.filter(|disk| disk.node == node.id).collect();
        let replaced = inventory.is_replaced(node);
        let report = inventory.report(node);
        let blobs = if report.is_ok() {
            Some(0)
        } else {
            self.blobs_in(|group| {
                let holders = inventory.layout.holders(group.id);
                disks.iter().any(|disk| holders.contains(&disk.id))
            })
        };
        match report {
            Err(_) if replaced && blobs == Some(0) => return,
            // A replaced node needs no finding of its own, because its disks are reported separately.
            Err(_) if replaced => {}
            Err(error) => {
                let message = format!(
                    "storage node {name} is unreachable ({error}); {}: start it, or check its log and the network; {}",
                    lost_shards(blobs),
                    if blobs == Some(0) {
                        "if it is gone for good, run `cairn admin remove-node`"
                    } else {
                        "after cluster.away_grace, its shards are rebuilt on other disks"
                    }
                );
                self.findings
                    .push(FindingKind::StorageNodeUnreachable.about(name, message));
            }
            Ok(description) => self.check_unlabelled(name, &description.unlabelled, &disks),
        }
        for disk in disks {
            self.add_disk(name, disk);
        }
        self.nodes.push(NodeStatus {
            name: name.clone(),
            role: NodeRole::Storage,
            id: node.id,
            address: node.address.clone(),
            release: None,
            format: None,
            admin: node.admin_address.clone(),
            zone: node.location.zone.clone(),
            state: if report.is_ok() {
                NodeState::Up
            } else {
                NodeState::Down
            },
            replaced,
        });
    }

    /// Reports the directories without a label of the node `name`, whose registered disks are `disks`.
    fn check_unlabelled(&mut self, name: &str, unlabelled: &[(String, String)], disks: &[&Disk]) {
        let has_unplaced = disks
            .iter()
            .any(|disk| self.unlabelled_place(disk).is_some());
        for (path, reason) in unlabelled {
            // A single server reports such a directory with its disk.
            let directory = self.server.and_then(|server| server.find(path));
            if directory.is_some_and(|one| one.disk.is_some() || has_unplaced) {
                continue;
            }
            let reason = reason.trim_start_matches(&format!("{path}: "));
            let message = format!(
                "{name} cannot use {path} ({reason}): mount the disk and restart {name}; for a new, empty disk run \
                 `cairn admin replace-disk`, or restart with storage.replace_lost"
            );
            let subject = Subject::Directory {
                node: name.to_owned(),
                path: path.clone(),
            };
            self.findings
                .push(FindingKind::DiskOutOfService.about(subject, message));
        }
    }

    fn add_disk(&mut self, node: &str, disk: &Disk) {
        let id = disk.id;
        let blobs = if self.inventory.is_in_service(id) {
            Some(0)
        } else {
            self.blobs_in(|group| self.inventory.layout.holders(group.id).contains(&id))
        };
        let loss = lost_shards(blobs);
        let condition = condition::of(self.inventory, id);
        let directory = self.directory_of(id);
        let (state, reason, summary) = match self.inventory.presence(id) {
            Presence::Replaced if blobs == Some(0) => return,
            Presence::Replaced => {
                let node = self.server.map_or(node, |_| "the server");
                let return_advice = self.server.map_or("", |_| {
                    "; if the disk still works, do not wipe it: `cairn admin add-disk DIRECTORY` brings it back"
                });
                let message = format!(
                    "disk {id} of {node} was replaced or taken out; {loss}: repair rebuilds them if enough shards and \
                     disks are left{return_advice}"
                );
                self.findings
                    .push(FindingKind::DiskReplaced.about(id, message));
                (ServiceState::Missing, DiskCondition::REPLACED, None)
            }
            Presence::Missing => {
                let message = self.describe_missing(node, disk, &loss);
                self.findings
                    .push(FindingKind::DiskMissing.about(id, message));
                (ServiceState::Missing, "", None)
            }
            Presence::NodeUnreachable => (ServiceState::Missing, "its node is unreachable", None),
            Presence::Reported(summary) => {
                self.check_reported(node, summary, &condition, &loss);
                match &summary.out_of_service {
                    None => (ServiceState::InService, "", Some(summary)),
                    Some(reason) => (ServiceState::OutOfService, reason.as_str(), Some(summary)),
                }
            }
        };
        self.disks.push(DiskStatus {
            disk: id,
            node: node.to_owned(),
            path: summary.map_or_else(String::new, |summary| summary.path.clone()),
            directory: directory.map(|one| one.path.clone()).unwrap_or_default(),
            state: state.into(),
            reason: reason.to_owned(),
            capacity_bytes: summary.map_or(disk.capacity_bytes, |summary| summary.capacity_bytes),
            available_bytes: summary.map_or(0, |summary| summary.available_bytes),
            live_bytes: summary.map_or(0, |summary| summary.live_bytes),
            removed_bytes: summary.map_or(0, |summary| summary.removed_bytes),
            damaged_cells: summary.map_or(0, |summary| summary.damaged_cells),
            affected_blobs: blobs,
            condition: Some(condition.state().into()),
            condition_since_ms: condition::since_ms(&condition),
            weight_percent: Some(condition.weight_percent),
            condition_reason: condition.reason,
            class: disk.class.clone(),
            sharing: summary.and_then(|summary| self.sharing(disk, &summary.path)),
        });
    }

    fn sharing(&self, disk: &Disk, path: &str) -> Option<Sharing> {
        let node = self.inventory.layout.node(disk.node)?;
        let description = self.inventory.report(node).as_ref().ok()?;
        let shared = description
            .shared_disks
            .iter()
            .find(|one| one.path == path)?;
        Some(Sharing {
            physical_disk: shared.physical_disk,
            space_sharers: shared.space_sharers,
        })
    }

    fn describe_missing(&self, node: &str, disk: &Disk, loss: &str) -> String {
        let id = disk.id;
        if let Some((path, reason)) = self.unlabelled_place(disk) {
            let arguments = match self.directory_of(id) {
                Some(_) => path.to_owned(),
                None => format!("{id} --path {path}"),
            };
            return format!(
                "{path} is out of service ({reason}); {loss}: put disk/label back from a copy and restart the server; \
                 otherwise mount an empty disk there, run `mkdir -p {path}` as the server's user, and then \
                 `cairn admin replace-disk {arguments}`"
            );
        }
        let advice = self.directory_of(id).map_or_else(
            || format!("check that it is mounted, then restart {node}"),
            directories::advice,
        );
        format!("{} is missing; {loss}: {advice}", self.name_of(id, node))
    }

    /// For a missing disk of a single server, returns a directory without a readable label that may hold the disk, and
    /// the reason.
    fn unlabelled_place(&self, disk: &Disk) -> Option<(&'a str, &'a str)> {
        let inventory = self.inventory;
        let server = self.server?;
        if inventory.presence(disk.id) != Presence::Missing {
            return None;
        }
        let description = inventory.report(inventory.layout.node(disk.node)?);
        let mut unlabelled = description.as_ref().ok()?.unlabelled.iter();
        unlabelled.find_map(|(path, reason)| {
            let directory = server
                .find(path)
                .filter(|one| match self.directory_of(disk.id) {
                    Some(own) => own.path == one.path && own.is_present,
                    None => one.disk.is_none(),
                })?;
            let reason = reason.strip_prefix(&format!("{path}: ")).unwrap_or(reason);
            Some((directory.path.as_str(), reason))
        })
    }

    fn directory_of(&self, disk: DiskId) -> Option<&'a DirectoryStatus> {
        self.server?.directory_of(disk)
    }

    fn name_of(&self, disk: DiskId, node: &str) -> String {
        self.directory_of(disk)
            .map_or_else(|| format!("disk {disk} of {node}"), |one| one.path.clone())
    }

    fn check_reported(
        &mut self,
        node: &str,
        summary: &DiskSummary,
        condition: &DiskCondition,
        loss: &str,
    ) {
        let id = summary.disk;
        let path = &summary.path;
        let name = self.name_of(id, node);
        if let Some(reason) = &summary.out_of_service {
            let in_cluster = || {
                format!(
                    "if this persists, repair {path} and restart {node}, or replace the disk with `cairn admin replace-disk`"
                )
            };
            let advice = self
                .directory_of(id)
                .map_or_else(in_cluster, directories::advice);
            let is_missing = self.server.is_some() && summary.health == DiskHealth::Gone;
            let message = if is_missing {
                format!("{name} is missing; {loss}: {advice}")
            } else {
                format!("{name} is out of service ({reason}); {loss}: {advice}")
            };
            self.findings
                .push(FindingKind::DiskOutOfService.about(id, message));
            return;
        }
        self.findings.extend(space::check_disk(&name, summary));
        self.findings.extend(condition::check(&name, condition));
        if summary.damaged_cells > 0 {
            let message = format!(
                "{name} has {}, so redundancy is not confirmed: repair rewrites them if parity is left; check the \
                 disk for hardware errors, and the log for lost files",
                counted(summary.damaged_cells, "damaged or lost cell")
            );
            self.findings
                .push(FindingKind::DamagedCells.about(id, message));
        }
        if summary.scrub.is_unconfirmed {
            let message = format!(
                "{name} had damage, so redundancy is not confirmed until its scrub has ended: take no other \
                 disk or node away; `cairn admin scrub` shows the progress"
            );
            self.findings
                .push(FindingKind::RedundancyUnconfirmed.about(id, message));
        }
    }
}

/// Describes how many blobs are affected by an unavailable node or disk. `blobs` counts whole placement groups,
/// whose narrow blobs need not have a shard there.
fn lost_shards(blobs: Option<u64>) -> String {
    match blobs {
        None => "its blobs are not counted yet".to_owned(),
        Some(0) => "no data depends on it".to_owned(),
        Some(1) => "1 blob may lack shards without it".to_owned(),
        Some(blobs) => format!("up to {blobs} blobs lack shards without it"),
    }
}
