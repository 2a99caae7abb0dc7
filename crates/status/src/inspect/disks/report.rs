//! State and problems of storage nodes, disks and pools. Does no I/O.

use std::time::Duration;

use cairn_admin_api::printable::quote;
use cairn_admin_api::status::{
    DirectoryStatus, DiskStateName, DiskStatus, Finding, FindingKind, NodeRole, NodeState,
    NodeStatus, PoolStatus, ServerStatus, ServiceState, Sharing, Subject,
};
use cairn_admin_api::units::counted;
use cairn_cluster_client::shards::{DiskSummary, LATE_GRACE};
use cairn_types::cluster::{Disk, DiskCondition, PlacementGroup, StorageNode};
use cairn_types::id::DiskId;

use super::blob_counts::BlobCounts;
use super::inventory::{GroupSummary, Inventory, Presence};
use super::{condition, directories, pools, space};

/// Last resort for a disk whose directory the server does not keep track of.
const IN_PLACE: &str = "otherwise mount an empty disk in its place, and replace the disk";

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
            let what = match server {
                Some(_) => "some objects".to_owned(),
                None => format!("up to {}", counted(blobs, "blob")),
            };
            let cause = format!("{what} cannot be read, because too many disks are unavailable");
            let finding = FindingKind::UnreadableBlobs.about_store(cause);
            let cure = "bring back the missing and failed disks, and wipe none";
            storage.findings.push(finding.cure(cure));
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
                let cause = format!(
                    "{} is unreachable ({error}){}",
                    self.title_of(name),
                    self.loss(blobs)
                );
                let finding = FindingKind::StorageNodeUnreachable.about(name, cause);
                self.findings.push(self.cure_node(finding, node));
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

    fn title_of(&self, node: &str) -> String {
        match self.server {
            Some(_) => "the storage of the server".to_owned(),
            None => format!("storage node {node}"),
        }
    }

    fn cure_node(&self, finding: Finding, node: &StorageNode) -> Finding {
        if self.server.is_some() {
            return finding.cure("check the log and the disks; if this lasts, restart the server");
        }
        let topology = self.inventory.layout.topology();
        let names = topology.meta_nodes.iter().map(|other| &other.name);
        let names = names.chain(topology.nodes.iter().map(|other| &other.name));
        // Nodes with different roles often have the name of their common machine.
        let target = if names.filter(|name| **name == node.name).count() == 1 {
            quote(&node.name)
        } else {
            node.id.to_string()
        };
        finding.cure(format!(
            "start it, or check its log and the network; only if it is lost for good, remove it with \
             `cairn admin node remove {target} --wait`"
        ))
    }

    /// Reports the directories without a label of the node `name`, whose registered disks are `disks`.
    fn check_unlabelled(&mut self, name: &str, unlabelled: &[(String, String)], disks: &[&Disk]) {
        let has_unplaced = disks
            .iter()
            .any(|disk| self.unlabelled_place(disk).is_some());
        let is_missing = |disk: &&Disk| self.inventory.presence(disk.id) == Presence::Missing;
        let lacks_disk = disks.iter().any(is_missing);
        for (path, reason) in unlabelled {
            // A single server reports such a directory with its disk.
            let directory = self.server.and_then(|server| server.find(path));
            if directory.is_some_and(|one| one.disk.is_some() || has_unplaced) {
                continue;
            }
            let (user, command) = match directory {
                Some(one) => ("the server", format!("disk add {}", quote(&one.path))),
                None if self.server.is_some() => {
                    ("the server", format!("disk add {}", quote(path)))
                }
                None if lacks_disk => (
                    name,
                    format!("disk replace {}", quote(&format!("{name}:{path}"))),
                ),
                None => (name, format!("disk add {} {}", quote(name), quote(path))),
            };
            let subject = Subject::Directory {
                node: name.to_owned(),
                path: path.clone(),
            };
            let cause = format!("{user} cannot use {path} ({reason})");
            self.findings.push(FindingKind::DiskOutOfService.about(subject, cause).cure_with(
                format!("mount the disk and restart {user}; if the disk is new and empty, bring it into service"),
                format!("cairn admin {command}"),
            ));
        }
    }

    fn add_disk(&mut self, node: &str, disk: &Disk) {
        let id = disk.id;
        let blobs = if self.inventory.is_in_service(id) {
            Some(0)
        } else {
            self.blobs_in(|group| self.inventory.layout.holders(group.id).contains(&id))
        };
        let loss = self.loss(blobs);
        let condition = condition::of(self.inventory, id);
        let directory = self.directory_of(id);
        let (state, reason, summary) = match self.inventory.presence(id) {
            Presence::Replaced if blobs == Some(0) => return,
            Presence::Replaced => {
                self.findings.push(self.replaced(node, id, &loss));
                (ServiceState::Missing, DiskCondition::REPLACED, None)
            }
            Presence::Missing => {
                self.findings.push(self.missing(node, disk, &loss));
                (ServiceState::Missing, "", None)
            }
            Presence::NodeUnreachable => (ServiceState::Missing, "its node is unreachable", None),
            Presence::Reported(summary) => match &summary.out_of_service {
                None => {
                    self.check_in_service(node, summary, &condition);
                    (ServiceState::InService, "", Some(summary))
                }
                Some(reason) => (ServiceState::OutOfService, reason.as_str(), Some(summary)),
            },
        };
        let site = disk.site.as_ref();
        let devices = site.iter().flat_map(|site| &site.devices);
        let status = DiskStatus {
            disk: id,
            node: node.to_owned(),
            path: summary.map_or_else(String::new, |summary| summary.path.clone()),
            directory: directory.map_or_default(|one| one.path.clone()),
            state: state.into(),
            reason: reason.to_owned(),
            capacity_bytes: summary.map_or(disk.capacity_bytes, |summary| summary.capacity_bytes),
            available_bytes: summary.map_or(0, |summary| summary.available_bytes),
            live_bytes: summary.map_or(0, |summary| summary.live_bytes),
            removed_bytes: summary.map_or(0, |summary| summary.removed_bytes),
            damaged_cells: summary.map_or(0, |summary| summary.damaged_cells),
            affected_blobs: blobs,
            condition: condition.state().into(),
            condition_since_ms: condition::since_ms(&condition),
            weight_percent: condition.weight_percent,
            condition_reason: condition.reason,
            class: disk.class.clone(),
            sharing: summary.and_then(|summary| self.sharing(disk, &summary.path)),
            recorded_path: site.map_or_default(|site| site.path.clone()),
            devices: devices.map(Into::into).collect(),
        };
        if let Some(summary) = summary.filter(|summary| summary.is_hung) {
            self.findings.push(self.hung(&status, summary.delay, &loss));
        } else if state == ServiceState::OutOfService {
            self.findings.push(self.out_of_service(&status, &loss));
        }
        self.disks.push(status);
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

    fn replaced(&self, node: &str, id: DiskId, loss: &str) -> Finding {
        let (name, way_back) = match self.server {
            Some(_) => (
                "a disk".to_owned(),
                "if the old disk still works, do not wipe it, because `cairn admin disk add` can bring it back; ",
            ),
            None => (format!("disk {id} of {node}"), ""),
        };
        let cause =
            format!("{name} was replaced or taken out, and its data is not rebuilt yet{loss}");
        FindingKind::DiskReplaced.about(id, cause).cure_with(
            format!("{way_back}repair rebuilds the data if enough disks are left, so wait for it"),
            "cairn admin repair --wait",
        )
    }

    fn missing(&self, node: &str, disk: &Disk, loss: &str) -> Finding {
        let id = disk.id;
        let directory = self.directory_of(id);
        if let Some((path, reason)) = self.unlabelled_place(disk) {
            let cause = format!("the disk in {path} is missing ({reason}){loss}");
            let path = quote(path);
            let arguments = match directory {
                Some(_) => path.clone(),
                None => format!("{id} --path {path}"),
            };
            return FindingKind::DiskMissing.about(id, cause).cure_with(
                format!(
                    "if its disk still works, mount it again, or put a lost disk/label back from a copy, and restart the server; {}",
                    directories::replacement(&path)
                ),
                format!("cairn admin disk replace {arguments}"),
            );
        }
        let site = disk.site.as_ref().filter(|_| directory.is_none());
        let place = site.map_or_else(String::new, |site| format!(" in {}", site.path));
        let cause = format!("{}{place} is missing{loss}", self.name_of(id, node));
        let finding = FindingKind::DiskMissing.about(id, cause);
        if let Some(directory) = directory {
            return directories::cure(finding, directory);
        }
        let node = self.server.map_or(node, |_| "the server");
        let site = disk.site.as_ref().filter(|_| self.server.is_none());
        let place = site.map_or_else(String::new, |site| format!(" at {}", site.path));
        finding.cure_with(
            format!("check that it is mounted{place}, then restart {node}; {IN_PLACE}"),
            format!("cairn admin disk replace {id}"),
        )
    }

    fn out_of_service(&self, disk: &DiskStatus, loss: &str) -> Finding {
        let id = disk.disk;
        let directory = self.directory_of(id);
        let name = self.name_of(id, &disk.node);
        let (cause, remedy) = match disk.state_name(directory) {
            DiskStateName::Missing => (format!("{name} is missing{loss}"), "mount"),
            _ => (
                format!("{name} has failed ({}){loss}", disk.reason),
                "repair",
            ),
        };
        let finding = FindingKind::DiskOutOfService.about(id, cause);
        if let Some(directory) = directory {
            return directories::cure(finding, directory);
        }
        let node = self.server.map_or(disk.node.as_str(), |_| "the server");
        finding.cure_with(
            format!(
                "if you can, {remedy} {} and restart {node}; {IN_PLACE}",
                disk.path
            ),
            format!("cairn admin disk replace {}", self.target_of(id)),
        )
    }

    fn hung(&self, disk: &DiskStatus, delay: Duration, loss: &str) -> Finding {
        let id = disk.disk;
        let name = self.name_of(id, &disk.node);
        let path = self.directory_of(id).map_or(&disk.path, |one| &one.path);
        let machine = match self.server {
            Some(_) => String::new(),
            None => format!(" on the machine of {}", disk.node),
        };
        if delay < LATE_GRACE {
            let cause = format!("{name} has hung, and responds again{loss}");
            return FindingKind::DiskOutOfService.about(id, cause).cure(format!(
                "wait: it returns by itself within three minutes; look for the cause in `dmesg`{machine}"
            ));
        }
        let cause = format!("{name} hangs ({}){loss}", disk.reason);
        // A hung disk cannot be closed, so no other disk can take its path.
        FindingKind::DiskOutOfService.about(id, cause).cure(format!(
            "check `dmesg` and the device, cable and mount of {path}{machine}; the disk returns by itself once it \
             responds; if it has hung for two minutes, you can mount an empty disk at another path, and run \
             `cairn admin disk replace {} --path DIRECTORY`",
            self.target_of(id)
        ))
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
            Some((directory.path.as_str(), reason.as_str()))
        })
    }

    fn directory_of(&self, disk: DiskId) -> Option<&'a DirectoryStatus> {
        self.server?.directory_of(disk)
    }

    fn name_of(&self, disk: DiskId, node: &str) -> String {
        match (self.directory_of(disk), self.server) {
            (Some(directory), _) => directory.path.clone(),
            (None, Some(_)) => format!("disk {disk}"),
            (None, None) => format!("disk {disk} of {node}"),
        }
    }

    /// Returns the argument that stands for a disk in a command.
    fn target_of(&self, disk: DiskId) -> String {
        self.directory_of(disk)
            .map_or_else(|| disk.to_string(), |one| quote(&one.path))
    }

    fn check_in_service(&mut self, node: &str, summary: &DiskSummary, condition: &DiskCondition) {
        let id = summary.disk;
        let name = self.name_of(id, node);
        self.findings.extend(space::check_disk(&name, summary));
        self.findings
            .extend(condition::check(&name, &self.target_of(id), condition));
        self.findings
            .extend(condition::check_damage(&name, summary));
    }

    /// Describes how many blobs are affected by an unavailable node or disk, as the end of a sentence. `blobs` counts
    /// whole placement groups, whose narrow blobs need not have a shard there.
    fn loss(&self, blobs: Option<u64>) -> String {
        match blobs {
            // The disk of a single server may also hold metadata, and with it small objects.
            _ if self.server.is_some() => String::new(),
            Some(0) => "; no data depends on it".to_owned(),
            None => "; its blobs are not counted yet".to_owned(),
            Some(1) => "; 1 blob may lack shards without it".to_owned(),
            Some(blobs) => format!("; up to {blobs} blobs lack shards without it"),
        }
    }
}
