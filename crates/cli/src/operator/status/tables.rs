//! Tables and units in the text output of `cairn admin`.

use cairn_admin_api::status::{
    ClusterStatus, DiskStatus, GroupBacklog, GroupStatus, MasterKeyState, MasterKeyStatus,
    NodeStatus, ReplicaStatus,
};
use cairn_admin_api::units::{Size, Time, counted};
use cairn_types::cluster::DiskCondition;

use crate::text::Table;

/// Returns a table with a header line and one line per node.
pub(crate) fn nodes_table(nodes: &[NodeStatus]) -> String {
    Table::of(nodes)
        .column("NODE", |node| &node.name)
        .column("ROLE", |node| node.role)
        .column("STATE", |node| match node.state {
            _ if node.replaced => "replaced".to_owned(),
            state => state.to_string(),
        })
        .column("ADDRESS", |node| &node.address)
        .column("ADMIN", |node| &node.admin)
        .column("ZONE", |node| &node.zone)
        .column("ID", |node| node.id)
        .optional("RELEASE", |node| node.release.as_ref())
        .optional("FORMAT", |node| node.format)
        .finish()
}

/// Returns a table with a header line and one line for each of these disks of `status`.
pub(crate) fn disks_table(status: &ClusterStatus, disks: &[DiskStatus]) -> String {
    let has_devices = disks.iter().any(|disk| !disk.devices.is_empty());
    let size = |disk: &DiskStatus, bytes| disk.is_in_service().then_some(Size(bytes));
    Table::of(disks)
        .column("DISK", |disk| disk.disk)
        .column_if(status.server.is_none(), "NODE", |disk| &disk.node)
        .column("STATE", |disk| disk_state(status, disk))
        .optional("USED", |disk| size(disk, disk.live_bytes))
        .optional("FREE", |disk| size(disk, disk.available_bytes))
        .column("SIZE", |disk| Size(disk.capacity_bytes))
        .column("PATH", |disk| {
            if disk.directory.is_empty() {
                disk.known_path()
            } else {
                disk.directory.as_str()
            }
        })
        .column_if(has_devices, "DEVICE", |disk| {
            disk.device().unwrap_or_default()
        })
        .finish()
}

/// Describes the state of a disk with its reason, its damage, its weight and its class.
pub(super) fn disk_state(status: &ClusterStatus, disk: &DiskStatus) -> String {
    let mut words = vec![status.state_of(disk).to_string()];
    let reason = status
        .reason_of(disk)
        .map(cairn_admin_api::printable::in_words);
    words.extend(reason.map(|reason| format!("({reason})")));
    let since = disk.unusual_condition().and(disk.condition_since_ms);
    words.extend(since.map(|since| format!("since {}", Time(since))));
    let mut parts = vec![words.join(" ")];
    if disk.damaged_cells > 0 {
        parts.push(counted(disk.damaged_cells, "damaged cell"));
    }
    if disk.weight_percent != DiskCondition::DEFAULT_WEIGHT_PERCENT {
        parts.push(format!("weight {} %", disk.weight_percent));
    }
    parts.extend((!disk.class.is_empty()).then(|| format!("class {}", disk.class)));
    parts.join(", ")
}

/// Returns the table of the master keys. While processes have several, adds the command that ends their rotation.
pub(super) fn master_keys_table(keys: &[MasterKeyStatus]) -> String {
    let held = keys
        .iter()
        .filter(|key| key.state != MasterKeyState::Missing);
    let advice = if held.count() > 1 {
        "Several master keys are loaded. `cairn admin rotate master-key --finish` resumes an interrupted rotation, and \
         removes the old keys that no backup needs.\n"
    } else {
        ""
    };
    let table = Table::of(keys)
        .column("MASTER-KEY", |key| key.id)
        .column("SECRETS", |key| key.secrets)
        .column("STATE", |key| match key.state {
            MasterKeyState::Current => "current",
            MasterKeyState::Needed => "needed",
            MasterKeyState::Unused => "unused",
            MasterKeyState::Missing => "missing",
        })
        .column("NOTE", |key| &key.note)
        .finish();
    format!("{table}{advice}")
}

pub(super) fn meta_disks_table(status: &ClusterStatus) -> String {
    let is_cluster = status.server.is_none();
    Table::of(&status.meta_disks)
        .column_if(is_cluster, "METADATA", |disk| &disk.node)
        .optional("USED", |disk| disk.rows.map(|rows| Size(rows.used_bytes)))
        .column("FREE", |disk| Size(disk.available_bytes))
        .column("RESERVE", |disk| Size(disk.reserve_bytes))
        .column("SIZE", |disk| Size(disk.capacity_bytes))
        .column(if is_cluster { "PATH" } else { "METADATA" }, |disk| {
            &disk.path
        })
        .finish()
}

/// Returns a table with a header line and one line per Raft group.
pub(super) fn groups_table(groups: &[GroupStatus]) -> String {
    let blobs = |backlog: &GroupBacklog| {
        format!(
            "{} to remove, {} condemned, {} degraded",
            backlog.freed_blobs, backlog.condemned_blobs, backlog.degraded_blobs
        )
    };
    Table::of(groups)
        .column("GROUP", |group| group.group)
        .column("LEADER", |group| group.leader.as_deref().unwrap_or("none"))
        .column("TERM", |group| group.term)
        .column("VOTERS", |group| group.voters.join(","))
        .column("LEARNERS", |group| group.learners.join(","))
        .column("APPLIED", |group| applied(&group.replicas))
        .optional("BLOBS", |group| group.backlog.as_ref().map(blobs))
        .finish()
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
pub(super) fn processes_table(status: &ClusterStatus) -> String {
    nodes_table(&[status.nodes.as_slice(), &status.gateways].concat())
}

/// Returns the text of `cairn admin node list`.
pub(crate) fn nodes_text(status: &ClusterStatus) -> String {
    if status.server.is_none() {
        return processes_table(status);
    }
    format!(
        "one server, with release {}; `cairn admin disk list` lists its disks",
        status.version
    )
}

/// Returns the text of `cairn admin metadata-group list`. For a single server, it lists the copies of the metadata.
pub(crate) fn groups_text(status: &ClusterStatus) -> String {
    if status.server.is_none() {
        groups_table(&status.groups)
    } else {
        meta_disks_table(status)
    }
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
        let state = "failed (a sync failed) since 1970-01-01T00:00:01Z  -";
        assert!(disks_table(&status, &status.disks).contains(state));
        assert_eq!(nodes_table(&[]).lines().count(), 1, "the header");
    }

    #[test]
    fn status_begins_with_the_problems_or_ends_with_healthy() {
        let mut status = example();
        let finding =
            cairn_admin_api::status::FindingKind::NoLeader.about_store("group 0 has no leader");
        status.findings.push(finding);
        let text = status.text();
        assert!(
            text.starts_with("problems:\n  Group 0 has no leader\n"),
            "{text}"
        );
        status.findings.clear();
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
