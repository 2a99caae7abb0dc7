//! `cairn admin activity`, `capacity` and `placement-groups`.

use anyhow::Result;
use cairn_admin::activity::{self, Activity};
use cairn_admin::command::AdminClient;
use cairn_admin::placement::{self, Placement, placement_table};
use cairn_admin::usage::{CAPACITY_PATH, Capacity};

use super::{print, request};

pub(super) fn activity(target: &AdminClient, json: bool) -> Result<()> {
    let activity: Activity = request(async |now| target.get(activity::PATH, now).await)?;
    print(json, &activity, || activity.to_string())
}

pub(super) fn capacity(target: &AdminClient, json: bool) -> Result<()> {
    let classes: Vec<Capacity> = request(async |now| target.get(CAPACITY_PATH, now).await)?;
    let texts: Vec<String> = classes.iter().map(Capacity::to_string).collect();
    print(json, &classes, || texts.join("\n"))
}

pub(super) fn placement_groups(target: &AdminClient, json: bool) -> Result<()> {
    let groups: Vec<Placement> = request(async |now| target.get(placement::PATH, now).await)?;
    print(json, &groups, || placement_table(&groups))
}
