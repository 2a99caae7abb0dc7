//! Leaders and backlogs of the Raft groups. Does no I/O.

use cairn_admin_api::status::{Finding, FindingKind, GroupBacklog, GroupStatus};
use cairn_cluster_client::MetaClient;
use cairn_cluster_client::topology::Layout;
use cairn_types::id::GroupId;
use cairn_types::namespace::data;

use super::clock::ClockReport;
use super::report::MetadataReport;

/// Returns the state and the problems of all Raft groups. `pending` holds each data group's response, or `None` for
/// a group that did not respond.
pub(crate) fn check(
    meta: &MetaClient,
    layout: &Layout,
    metadata: &MetadataReport,
    is_root_led: bool,
    pending: Vec<Option<data::GroupStatus>>,
) -> (Vec<GroupStatus>, Vec<Finding>) {
    let mut groups = Vec::new();
    let mut findings = Vec::from_iter(ClockReport::of(pending.iter().flatten()).into_finding());
    let root = (GroupId::ROOT, is_root_led, None);
    let data = layout.topology().data_groups.iter().zip(pending);
    let data = data.map(|(group, pending)| (*group, pending.is_some(), pending));
    for (group, is_led, pending) in std::iter::once(root).chain(data) {
        let leader = if is_led && !metadata.is_stalled(group) {
            // If no node claims to lead, the leader is the node that last answered this process's requests.
            let claimed = metadata.group(group).and_then(|view| view.leader);
            claimed.or_else(|| meta.leader(group))
        } else {
            findings.push(no_leader(group, layout));
            None
        };
        if let Some(blobs @ 1..) = pending.map(|pending| pending.degraded_blobs) {
            let cause = if layout.is_one_server() {
                "some objects were written with less redundancy".to_owned()
            } else {
                format!("group {group}: {blobs} blobs have missing shards")
            };
            findings.push(FindingKind::DegradedBlobs.about(group.to_string(), cause).cure_with(
                "repair completes them when their disks are back or replaced, so wait for it",
                "cairn admin repair --wait",
            ));
        }
        groups.push(GroupStatus {
            backlog: pending.as_ref().map(group_backlog),
            ..metadata.status(group, leader)
        });
    }
    (groups, findings)
}

fn no_leader(group: GroupId, layout: &Layout) -> Finding {
    let about = |cause: String| FindingKind::NoLeader.about(group.to_string(), cause);
    if layout.is_one_server() {
        let cause = "too few copies of the metadata respond";
        return about(cause.to_owned())
            .cure("bring back the missing and failed disks, and check the log");
    }
    let cause = if group == GroupId::ROOT {
        let epoch = layout.topology().epoch;
        format!(
            "group 0 has no reachable leader (the nodes, disks and pools shown here are from epoch {epoch} and may be \
             outdated)"
        )
    } else {
        format!("group {group} has no reachable leader, so its buckets are unavailable")
    };
    about(cause).cure(
        "start the metadata nodes that are down, and mend those that are ill; if most have lost their files, see the manual's page on emergencies",
    )
}

fn group_backlog(pending: &data::GroupStatus) -> GroupBacklog {
    GroupBacklog {
        clock_ms: pending.clock.as_millis(),
        freed_blobs: pending.freed_blobs,
        condemned_blobs: pending.condemned_blobs,
        degraded_blobs: pending.degraded_blobs,
        state_hash: format!("{:032x}", pending.state_hash),
    }
}
