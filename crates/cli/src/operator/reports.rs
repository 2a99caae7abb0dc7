//! `cairn admin capacity` and `placement-group`.

use anyhow::Result;
use cairn_admin::placement::{self, Member, Placement, PlacementPage};
use cairn_admin::usage::CAPACITY_PATH;
use cairn_admin_api::peer::CommandError;
use cairn_admin_api::units::{Roughly, Size, Time, counted, span};
use cairn_status::monitor::history::{Capacity, MetaCapacity};
use cairn_status::monitor::trend::Trend;
use cairn_types::storage_class::disk_class_name;
use clap::Subcommand;

use super::{Cli, request};
use crate::text::Table;

#[derive(Debug, Subcommand)]
pub(crate) enum PlacementGroupCommand {
    /// Show each placement group with its disks (the default).
    List,
}

pub(super) fn capacity(cli: &Cli) -> Result<()> {
    let classes: Vec<Capacity> = request(cli.api.get(CAPACITY_PATH))?;
    let metadata = classes.iter().filter_map(|class| class.metadata.as_ref());
    let texts: Vec<String> = classes
        .iter()
        .map(|class| capacity_text(class, classes.len() > 1))
        .chain(metadata.map(metadata_text))
        .collect();
    cli.print(&classes, || texts.join("\n"))
}

pub(super) fn placement_groups(cli: &Cli) -> Result<()> {
    let groups = request(read_placement(cli))?;
    cli.print(&groups, || placement_table(&groups))
}

async fn read_placement(cli: &Cli) -> Result<Vec<Placement>, CommandError> {
    let mut groups = Vec::new();
    let mut next = Some(0_u32);
    while let Some(from) = next {
        let page: PlacementPage = cli.api.post(placement::PAGE_PATH, &from).await?;
        groups.extend(page.groups);
        next = page.next;
    }
    Ok(groups)
}

fn capacity_text(capacity: &Capacity, has_classes: bool) -> String {
    let used = Size(capacity.used_bytes);
    let free = Size(capacity.available_bytes);
    let disks = if has_classes {
        format!("disks of class {}", disk_class_name(&capacity.class))
    } else {
        "disks".to_owned()
    };
    let mut line = format!("{disks}: {used} used, {free} free");
    if capacity.is_incomplete {
        line.push_str(", without the disks that are not in service");
    }
    format!("{line}\n{}", describe_bytes(capacity.trend.as_ref()))
}

fn metadata_text(metadata: &MetaCapacity) -> String {
    let rows = metadata.rows;
    let mut lines = vec![
        format!(
            "metadata: {} used, {} free on its fullest disk, {}",
            Size(rows.used_bytes),
            Size(rows.room_bytes),
            metadata.disk
        ),
        format!(
            "has room for about {} more objects",
            Roughly(rows.room_objects)
        ),
    ];
    if rows.is_crowded {
        lines.push("new small objects go to the storage disks".to_owned());
    } else if rows.inline_room_bytes < rows.room_bytes {
        lines.push(format!(
            "takes {} more of small objects, and then they go to the storage disks",
            Size(rows.inline_room_bytes)
        ));
    }
    lines.extend(rows.seconds_left.map(|seconds| {
        let left = span(seconds.saturating_mul(1000));
        format!("full in about {left} at the rate of the last half hour")
    }));
    lines.push(describe_bytes(metadata.trend.as_ref()));
    lines.join("\n")
}

/// Describes a trend of bytes for the command line.
pub(crate) fn describe_bytes(trend: Option<&Trend>) -> String {
    let Some(trend) = trend else {
        return "the history cannot be read now\n".to_owned();
    };
    let forecast = match trend
        .forecast
        .map(|one| (one.growth_per_day, one.days_left))
    {
        None => "no forecast yet: it needs a day of history".to_owned(),
        Some((0, _)) => "not growing".to_owned(),
        Some((bytes, None)) => format!("grows by {} a day", Size(bytes)),
        Some((bytes, Some(days))) => {
            let days = counted(days, "day");
            format!("grows by {} a day: full in about {days}", Size(bytes))
        }
    };
    let history = Table::of(&trend.points)
        .column("TIME", |point| Time(point.time_ms))
        .column("SIZE", |point| Size(point.value))
        .finish();
    format!("{forecast}\n\n{history}")
}

/// Returns a table with a header line and one line per placement group.
pub(crate) fn placement_table(groups: &[Placement]) -> String {
    let member = |one: &Member| format!("{}:{:.8}", one.node, one.disk.to_string());
    Table::of(groups)
        .column("GROUP", |group| group.group)
        .column("POOL", |group| &group.pool)
        .column("UNAVAILABLE", Placement::unavailable)
        .column("MOVING", Placement::moving)
        .column(
            "RETIRING",
            |group| if group.is_retiring { "yes" } else { "no" },
        )
        .column("MEMBERS", |group| {
            group
                .members
                .iter()
                .map(member)
                .collect::<Vec<_>>()
                .join(",")
        })
        .finish()
}
