//! `metadata-group move`: chooses the metadata nodes that vote in a data group, and so commit its writes and serve it.
//!
//! The other nodes keep a copy as learners, because a backup and a restore read all groups from one node.

use std::collections::BTreeSet;

use cairn_admin_api::ChangeError;
use cairn_status::inspect::metadata::query::query_meta_nodes;
use cairn_status::inspect::metadata::report::{GroupView, MetadataReport};
use cairn_types::cluster::{ChosenVoters, MetaNode};
use cairn_types::id::{GroupId, NodeId};
use cairn_types::namespace::{MaintenanceMutation, WorkRecord};
use serde::{Deserialize, Serialize};

use super::Admin;
use crate::manage::find::{find_group, find_meta};
use crate::manage::nodes::loss_of_voters;
use crate::manage::timed_out;

/// Path of the endpoint that takes a [`MoveGroup`].
pub const PATH: &str = "/admin/v1/move-group";

/// Fewest voters with which a group survives the loss of one.
const VOTERS_MIN: usize = 3;

/// Request to move a data group.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MoveGroup {
    /// Number of the data group.
    pub group: u16,
    /// Names or ids of its new voters. Without any, all voters of the cluster vote in it, also future ones.
    pub nodes: Vec<String>,
    /// Whether the request is only checked.
    #[serde(default)]
    pub is_dry_run: bool,
    /// Whether the operator has agreed to the losses that [`ChangeError::Unconfirmed`] lists.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub yes: bool,
}

/// Result of a move, in the format of `--json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MovedGroup {
    /// Number of the group.
    pub group: u16,
    /// Names of its voters after the move.
    pub voters: Vec<String>,
    /// Ways in which the group survives fewer failures after the move. They need the operator's consent.
    #[serde(default)]
    pub losses: Vec<String>,
    /// Whether nothing was changed.
    pub is_dry_run: bool,
    /// One line that describes the result for humans.
    pub done: String,
}

/// Records the choice, and waits up to a minute until the group has these voters and one of them leads it.
pub(crate) async fn run(admin: &Admin, request: MoveGroup) -> Result<MovedGroup, ChangeError> {
    let manager = &admin.manager;
    let layout = manager.layout().await?;
    let group = find_group(&layout, request.group)?;
    let metadata = query_meta_nodes(&manager.meta, &layout).await;
    let voters = check(&metadata, group, &request.nodes)?;
    let mut names: Vec<String> = voters.iter().map(|node| metadata.name(*node)).collect();
    names.sort();
    let all = ChosenVoters::default().of(group, &layout.topology().meta_nodes);
    let present = metadata.group(group);
    let before = present.map_or(all.len(), |view| view.voters.len());
    let losses = Vec::from_iter(loss_of_voters(before, names.len()));
    if !request.is_dry_run {
        ChangeError::require_consent(request.yes, &losses)?;
        let chosen: &[String] = if request.nodes.is_empty() {
            &[]
        } else {
            &names
        };
        let WorkRecord { name, value } = ChosenVoters::record(group, chosen);
        manager
            .maintain(MaintenanceMutation::PutWorkRecord { name, value })
            .await?;
        let has_moved = |other, view: &GroupView<'_>| {
            let is_led = view.leader.is_some_and(|leader| voters.contains(&leader));
            other != group || (is_led && view.possible_voters() == voters)
        };
        let waited = manager.wait_for_all_groups(has_moved).await;
        waited.map_err(|_| timed_out(&format!("group {group} is still moving")))?;
    }
    let verb = if request.is_dry_run {
        "would have"
    } else {
        "has"
    };
    Ok(MovedGroup {
        group: request.group,
        done: format!(
            "group {group} {verb} the voters {}, and needs {} of them",
            names.join(", "),
            names.len() / 2 + 1
        ),
        losses,
        voters: names,
        is_dry_run: request.is_dry_run,
    })
}

/// Returns the voters that `nodes` names, unless the move would put the group at risk.
fn check(
    metadata: &MetadataReport,
    group: GroupId,
    nodes: &[String],
) -> Result<BTreeSet<NodeId>, ChangeError> {
    let refuse = |reason: String| Err(ChangeError::Refused(reason));
    let reports = metadata.nodes().iter();
    let rows: Vec<&MetaNode> = reports.filter_map(|report| report.row.as_ref()).collect();
    if rows.is_empty() {
        return refuse(
            "`cairn dev` keeps its metadata in one process, so there is nothing to move".to_owned(),
        );
    }
    if group == GroupId::ROOT {
        return refuse(
            "all metadata nodes vote in group 0: change them with `cairn admin node add` and `node remove`".to_owned(),
        );
    }
    let all = ChosenVoters::default().of(group, rows);
    if nodes.is_empty() {
        return Ok(all);
    }
    let mut voters = BTreeSet::new();
    for text in nodes {
        let node = find_meta(metadata, text)?;
        let name = metadata.name(node);
        if !all.contains(&node) {
            return refuse(format!(
                "{name} is not a voter of the cluster: run `cairn admin node add {name}` first"
            ));
        }
        if !metadata.is_well(node) {
            return refuse(format!(
                "{name} is unreachable or ill: start or mend it, or name another node"
            ));
        }
        voters.insert(node);
    }
    if voters.len() < VOTERS_MIN {
        return refuse(format!(
            "group {group} would not survive the loss of a node: name at least {VOTERS_MIN} different metadata nodes"
        ));
    }
    Ok(voters)
}
