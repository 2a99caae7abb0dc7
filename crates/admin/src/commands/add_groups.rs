//! `metadata-group add`: raises the number of data groups. The metadata nodes do the work, also if this process stops.

use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_status::inspect::metadata::query::query_meta_nodes;
use cairn_types::id::GroupId;
use cairn_types::namespace::{MAX_DATA_GROUPS, MaintenanceMutation};
use serde::{Deserialize, Serialize};

use super::{Admin, clock};

/// Path of the endpoint that takes an [`AddGroups`].
pub const PATH: &str = "/admin/v1/add-groups";

/// Timeout for the new groups to come into use.
const OPEN_TIMEOUT: Duration = Duration::from_mins(1);

/// Interval between two queries while waiting for the new groups.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Request to add data groups.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AddGroups {
    /// Number of data groups that the cluster is to have.
    pub total: u16,
    /// Whether the request is only checked.
    #[serde(default)]
    pub is_dry_run: bool,
}

/// Result of an addition, in the format of `--json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddedGroups {
    /// Number of data groups afterwards.
    pub total: u16,
    /// Number of groups that were not in use before.
    pub added: u16,
    /// Whether nothing was changed.
    pub is_dry_run: bool,
    /// One line that describes the result for humans.
    pub done: String,
}

/// Requests the groups, and waits up to a minute until they are in use.
pub(crate) async fn run(admin: &Admin, request: AddGroups) -> Result<AddedGroups, ChangeError> {
    let manager = &admin.manager;
    let AddGroups { total, is_dry_run } = request;
    let layout = manager.layout().await?;
    if layout.topology().meta_nodes.is_empty() {
        return Err(ChangeError::refused(
            "a single server has one data group: only a cluster can add groups",
        ));
    }
    let present = layout
        .topology()
        .data_groups
        .last()
        .map_or(0, |last| last.get());
    if !(present..=MAX_DATA_GROUPS).contains(&total) {
        let reason = if total < present {
            "data groups cannot be removed"
        } else {
            "a cluster cannot have more data groups"
        };
        return Err(ChangeError::Refused(format!(
            "the total must be {present} to {MAX_DATA_GROUPS}, not {total}: {reason}"
        )));
    }
    let added = total - present;
    // The new groups wait for the clock anyway, so a group that does not reply is no obstacle.
    if added > 0 && clock::show(admin).await.is_ok_and(|clock| clock.is_held) {
        return Err(ChangeError::refused(
            "the system clock has made a step: see `cairn admin clock` first",
        ));
    }
    if added > 0 && !is_dry_run {
        let metadata = query_meta_nodes(&manager.meta, &layout).await;
        let root = metadata.group(GroupId::ROOT);
        let voters = root.map_or_else(Vec::new, |root| root.voters.to_vec());
        manager
            .maintain(MaintenanceMutation::AddDataGroups { total, voters })
            .await?;
        wait_until_open(admin, GroupId::new(total)).await?;
    }
    let verb = if is_dry_run { "would have" } else { "has" };
    Ok(AddedGroups {
        total,
        added,
        is_dry_run,
        done: format!("the cluster {verb} {total} data groups, {added} of them new"),
    })
}

async fn wait_until_open(admin: &Admin, group: GroupId) -> Result<(), ChangeError> {
    let clock = admin.manager.meta.clock();
    let deadline = clock.monotonic() + OPEN_TIMEOUT;
    while clock.monotonic() < deadline {
        if let Ok(layout) = admin.manager.layout().await
            && layout.topology().data_groups.contains(&group)
        {
            return Ok(());
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let reason = "the new groups are not in use yet: they need leaders and a working backup. The change \
        continues in the background: see `cairn admin status`, and repeat the command to wait";
    Err(ChangeError::Incomplete(reason.to_owned()))
}
