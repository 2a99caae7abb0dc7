//! Tables and units in the text output of `cairn admin`.

use std::fmt;

use cairn_types::cluster::DiskCondition;

use super::{
    ClusterStatus, DiskStatus, Finding, GroupStatus, MasterKeyState, MasterKeyStatus,
    MetaDiskStatus, NodeRole, NodeState, NodeStatus, PoolStatus, ReplicaStatus,
};

impl ClusterStatus {
    /// Returns a table with a header line and one line per node and gateway.
    pub fn processes_table(&self) -> String {
        nodes_table(&[self.nodes.as_slice(), &self.gateways].concat())
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        match self.since_ms {
            Some(since) => write!(f, " (since {})", Time(since)),
            None => Ok(()),
        }
    }
}

impl fmt::Display for PoolStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pool {}", self.name)?;
        if !self.name.contains(&self.profile) {
            write!(f, " {}", self.profile)?;
        }
        if !self.storage_classes.is_empty() {
            write!(f, " ({})", self.storage_classes.join(", "))?;
        }
        write!(
            f,
            ": {} of {} placement groups have all disks in service",
            self.whole_placement_groups, self.placement_groups
        )
    }
}

impl fmt::Display for NodeRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Meta => "meta",
            Self::Storage => "storage",
            Self::Gateway => "gateway",
        })
    }
}

impl fmt::Display for NodeState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Up => "up",
            Self::Down => "down",
        })
    }
}

/// Returns a table with a header line and one line per node.
pub fn nodes_table(nodes: &[NodeStatus]) -> String {
    let head = [
        "NODE", "ROLE", "STATE", "ADDRESS", "ADMIN", "ZONE", "ID", "RELEASE", "FORMAT",
    ];
    table(head, nodes, |node| {
        [
            node.name.clone(),
            node.role.to_string(),
            if node.replaced {
                "replaced".to_owned()
            } else {
                node.state.to_string()
            },
            node.address.clone(),
            node.admin.clone(),
            node.zone.clone(),
            node.id.to_string(),
            node.release.clone().unwrap_or_default(),
            node.format.as_ref().map(u32::to_string).unwrap_or_default(),
        ]
    })
}

/// Returns a table with a header line and one line per disk.
pub fn disks_table(disks: &[DiskStatus]) -> String {
    let head = ["DISK", "NODE", "STATE", "USED", "FREE", "SIZE", "PATH"];
    table(head, disks, |disk| {
        [
            disk.disk.clone(),
            disk.node.clone(),
            disk_state(disk),
            Size(disk.live_bytes).to_string(),
            Size(disk.available_bytes).to_string(),
            Size(disk.capacity_bytes).to_string(),
            disk.path.clone(),
        ]
    })
}

/// Describes the state of a disk with its condition, its damage, its weight and its class.
fn disk_state(disk: &DiskStatus) -> String {
    let with_reason = |state: &str, reason: &str| match reason {
        "" => state.to_owned(),
        reason => format!("{state} ({reason})"),
    };
    let mut parts = vec![with_reason(&disk.state, &disk.reason)];
    if !matches!(disk.condition.as_str(), "in" | "") {
        let reason = if disk.reason.is_empty() {
            disk.condition_reason.as_str()
        } else {
            ""
        };
        let since = disk
            .condition_since_ms
            .map(|since| format!(" since {}", Time(since)));
        parts.push(with_reason(&disk.condition, reason) + &since.unwrap_or_default());
    }
    if disk.damaged_cells > 0 {
        parts.push(counted(disk.damaged_cells, "damaged cell"));
    }
    let weight = disk
        .weight_percent
        .filter(|weight| *weight != DiskCondition::DEFAULT_WEIGHT_PERCENT);
    parts.extend(weight.map(|weight| format!("weight {weight} %")));
    parts.extend((!disk.class.is_empty()).then(|| format!("class {}", disk.class)));
    parts.join(", ")
}

pub(super) fn master_keys_table(keys: &[MasterKeyStatus]) -> String {
    table(["MASTER-KEY", "SECRETS", "STATE", "NOTE"], keys, |key| {
        let state = match key.state {
            MasterKeyState::Current => "current",
            MasterKeyState::Needed => "needed",
            MasterKeyState::Unused => "unused",
            MasterKeyState::Missing => "missing",
        };
        [
            key.id.clone(),
            key.secrets.to_string(),
            state.to_owned(),
            key.note.clone(),
        ]
    })
}

pub(super) fn meta_disks_table(disks: &[MetaDiskStatus]) -> String {
    let head = ["METADATA", "FREE", "RESERVE", "SIZE", "PATH"];
    table(head, disks, |disk| {
        [
            disk.node.clone(),
            Size(disk.available_bytes).to_string(),
            Size(disk.reserve_bytes).to_string(),
            Size(disk.capacity_bytes).to_string(),
            disk.path.clone(),
        ]
    })
}

/// Returns a table with a header line and one line per Raft group.
pub fn groups_table(groups: &[GroupStatus]) -> String {
    let head = [
        "GROUP", "LEADER", "TERM", "VOTERS", "LEARNERS", "APPLIED", "BLOBS",
    ];
    table(head, groups, |group| {
        let backlog = group.backlog.as_ref();
        [
            group.group.to_string(),
            group.leader.clone().unwrap_or_else(|| "none".to_owned()),
            group.term.to_string(),
            group.voters.join(","),
            group.learners.join(","),
            applied(&group.replicas),
            backlog.map_or_else(String::new, |backlog| {
                format!(
                    "{} to remove, {} condemned, {} degraded",
                    backlog.freed_blobs, backlog.condemned_blobs, backlog.degraded_blobs
                )
            }),
        ]
    })
}

/// Returns the applied index of the replicas, or the lowest and the highest index if they differ.
fn applied(replicas: &[ReplicaStatus]) -> String {
    let applied = || replicas.iter().map(|replica| replica.applied_index);
    match (applied().min(), applied().max()) {
        (Some(least), Some(most)) if least == most => most.to_string(),
        (Some(least), Some(most)) => format!("{least}-{most}"),
        _ => String::new(),
    }
}

/// Formats a table with aligned columns. Empty cells are shown as dashes, so that scripts can split each line
/// at white space.
pub(crate) fn table<T, const N: usize>(
    head: [&str; N],
    rows: &[T],
    cells: impl Fn(&T) -> [String; N],
) -> String {
    let dashed = |cell: String| {
        if cell.is_empty() {
            "-".to_owned()
        } else {
            cell
        }
    };
    let mut lines = vec![head.map(str::to_owned)];
    lines.extend(rows.iter().map(|row| cells(row).map(dashed)));
    let mut widths = [0; N];
    for line in &lines {
        for (width, cell) in widths.iter_mut().zip(line) {
            *width = (*width).max(cell.chars().count());
        }
    }
    let mut text = String::new();
    for line in lines {
        let padded = line.iter().zip(widths);
        let padded: Vec<String> = padded
            .map(|(cell, width)| format!("{cell:width$}"))
            .collect();
        text.push_str(padded.join("  ").trim_end());
        text.push('\n');
    }
    text
}

/// Returns a number with its noun: `1 blob`, `2 blobs`.
pub(crate) fn counted(count: u64, noun: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{count} {noun}{plural}")
}

/// Formats milliseconds since 1970 as a time in UTC, to the second.
#[derive(Debug, Clone, Copy)]
pub struct Time(pub u64);

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = i64::try_from(self.0 / 1000).unwrap_or(i64::MAX);
        let time = jiff::Timestamp::from_second(seconds).unwrap_or(jiff::Timestamp::MAX);
        write!(f, "{time}")
    }
}

/// Formats a duration in seconds with the largest unit of which it has at least two.
pub struct Seconds(pub u64);

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            0..120 => write!(f, "{} s", self.0),
            120..7200 => write!(f, "{} min", self.0 / 60),
            7200..172_800 => write!(f, "{} h", self.0 / 3600),
            _ => write!(f, "{} days", self.0 / 86_400),
        }
    }
}

/// Formats bytes with one decimal and a binary unit.
pub struct Size(pub u64);

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const UNITS: [&str; 6] = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
        if self.0 < 1024 {
            return write!(f, "{} B", self.0);
        }
        // Counts tenths of the unit, so that no floating point is needed.
        let mut tenths = u128::from(self.0) * 10;
        let mut unit = "B";
        for name in UNITS {
            if tenths < 10_240 {
                break;
            }
            tenths /= 1024;
            unit = name;
        }
        write!(f, "{}.{} {unit}", tenths / 10, tenths % 10)
    }
}

/// Creates the status of a small cluster with one metadata node down.
#[cfg(test)]
pub(crate) fn example() -> ClusterStatus {
    let node = |name: &str, role, id, state| NodeStatus {
        name: name.to_owned(),
        role,
        id,
        address: format!("127.0.0.1:{id}"),
        admin: String::new(),
        zone: String::new(),
        state,
        replaced: false,
        release: (state == NodeState::Up).then(|| "0.1.0".to_owned()),
        format: (state == NodeState::Up).then_some(4),
    };
    let group = |group, leader: Option<&str>, backlog| GroupStatus {
        group,
        leader: leader.map(str::to_owned),
        term: 3,
        voters: vec!["meta-1".to_owned(), "meta-2".to_owned()],
        learners: Vec::new(),
        replicas: vec![ReplicaStatus {
            node: "meta-1".to_owned(),
            state: "follower".to_owned(),
            term: 3,
            last_log_index: 8,
            applied_index: 7,
            snapshot_index: 0,
            purged_index: 0,
            state_hash: "0".repeat(32),
        }],
        backlog,
    };
    let backlog = super::GroupBacklog {
        clock_ms: 1,
        freed_blobs: 2,
        condemned_blobs: 0,
        degraded_blobs: 4,
        state_hash: "0".repeat(32),
    };
    let data_group = group(1, Some("meta-1"), Some(backlog));
    ClusterStatus {
        version: "0.1.0".to_owned(),
        cluster: "0".repeat(32),
        topology_epoch: 3,
        groups: vec![group(0, None, None), data_group],
        nodes: vec![
            node("meta-1", NodeRole::Meta, 1, NodeState::Up),
            node("meta-2", NodeRole::Meta, 22, NodeState::Down),
            node("storage-1", NodeRole::Storage, u64::MAX, NodeState::Up),
        ],
        gateways: Vec::new(),
        format: None,
        master_keys: Vec::new(),
        encryption: None,
        disks: vec![example_disk()],
        pools: vec![example_pool()],
        problems: vec!["group 0 has no leader".to_owned()],
        findings: Vec::new(),
        meta_disks: Vec::new(),
        blobs_on_unavailable_disks: None,
        unreadable_blobs: None,
        census: None,
        repair: None,
        conversions: Vec::new(),
        hints: Vec::new(),
        feeds: None,
    }
}

#[cfg(test)]
fn example_pool() -> PoolStatus {
    PoolStatus {
        pool: 1,
        name: "default".to_owned(),
        profile: "4+2".to_owned(),
        placement_groups: 64,
        whole_placement_groups: 63,
        disk_class: String::new(),
        storage_classes: Vec::new(),
    }
}

#[cfg(test)]
fn example_disk() -> DiskStatus {
    DiskStatus {
        disk: "f".repeat(32),
        node: "storage-1".to_owned(),
        path: "/d".to_owned(),
        state: "out of service".to_owned(),
        reason: "a sync failed".to_owned(),
        capacity_bytes: 1 << 30,
        available_bytes: 1536,
        live_bytes: 0,
        removed_bytes: 0,
        damaged_cells: 0,
        affected_blobs: None,
        condition: "failed".to_owned(),
        condition_reason: "a sync failed".to_owned(),
        condition_since_ms: Some(1000),
        weight_percent: Some(100),
        class: String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_binary_units() {
        for (bytes, text) in [
            (0, "0 B"),
            (1023, "1023 B"),
            (1024, "1.0 KiB"),
            (1536, "1.5 KiB"),
            (1 << 30, "1.0 GiB"),
            (u64::MAX, "15.9 EiB"),
        ] {
            assert_eq!(Size(bytes).to_string(), text);
        }
    }

    #[test]
    fn tables_have_a_line_per_row_and_no_empty_cells() {
        let status = example();
        assert_eq!(
            nodes_table(&status.nodes),
            "NODE       ROLE     STATE  ADDRESS                         ADMIN  ZONE  ID                    RELEASE  FORMAT\n\
             meta-1     meta     up     127.0.0.1:1                     -      -     1                     0.1.0    4\n\
             meta-2     meta     down   127.0.0.1:22                    -      -     22                    -        -\n\
             storage-1  storage  up     127.0.0.1:18446744073709551615  -      -     18446744073709551615  0.1.0    4\n"
        );
        let groups = groups_table(&status.groups);
        assert!(groups.contains("0      none    3     meta-1,meta-2  -         7        -\n"));
        assert!(groups.contains("meta-1  3  "), "{groups}");
        assert!(groups.contains("2 to remove, 0 condemned, 4 degraded\n"));
        let state = "out of service (a sync failed), failed since 1970-01-01T00:00:01Z  0 B";
        assert!(disks_table(&status.disks).contains(state));
        assert_eq!(nodes_table(&[]).lines().count(), 1, "the header");
    }

    #[test]
    fn status_ends_with_the_problems_or_healthy() {
        let mut status = example();
        assert!(
            status
                .to_string()
                .ends_with("\nproblems:\n  group 0 has no leader")
        );
        status.problems.clear();
        let text = status.to_string();
        assert!(text.ends_with("\n\nhealthy"), "{text}");
        assert!(
            text.contains(
                "pool default 4+2: 63 of 64 placement groups have all disks in service\n"
            )
        );
    }

    #[test]
    fn different_applied_indexes_are_shown_as_a_range() {
        let mut replicas = vec![];
        assert_eq!(applied(&replicas), "");
        replicas.extend(example().groups.remove(0).replicas);
        replicas.extend(replicas.clone());
        assert_eq!(applied(&replicas), "7");
        for replica in replicas.iter_mut().take(1) {
            replica.applied_index = 14;
        }
        assert_eq!(applied(&replicas), "7-14");
    }
}
