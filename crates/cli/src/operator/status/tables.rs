//! Tables and units in the text output of `cairn admin`.

use cairn_admin::status::{
    ClusterStatus, DiskStatus, GroupStatus, MasterKeyState, MasterKeyStatus, MetaDiskStatus,
    NodeStatus, ReplicaStatus,
};
use cairn_admin::units::{Size, Time, counted};
use cairn_types::cluster::DiskCondition;

use crate::text::table;

/// Returns a table with a header line and one line per node.
pub(crate) fn nodes_table(nodes: &[NodeStatus]) -> String {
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
pub(crate) fn disks_table(disks: &[DiskStatus]) -> String {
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
pub(crate) fn groups_table(groups: &[GroupStatus]) -> String {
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

/// Returns a table with a header line and one line per node and gateway.
pub(crate) fn processes_table(status: &ClusterStatus) -> String {
    nodes_table(&[status.nodes.as_slice(), &status.gateways].concat())
}

#[cfg(test)]
mod tests {
    use super::super::example;
    use super::*;
    use crate::text::Text;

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
                .text()
                .ends_with("\nproblems:\n  group 0 has no leader")
        );
        status.problems.clear();
        let text = status.text();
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
