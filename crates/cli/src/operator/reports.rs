//! `cairn admin capacity` and `placement-groups`.

use std::fmt;

use anyhow::Result;
use cairn_admin::placement::{self, Placement};
use cairn_admin::units::{Size, Time, counted};
use cairn_admin::usage::{CAPACITY_PATH, Capacity, Trend};
use cairn_census::storage_classes::disk_class_name;

use super::{Cli, request};
use crate::text::{Text, table};

pub(super) fn capacity(cli: &Cli) -> Result<()> {
    let classes: Vec<Capacity> = request(cli.api.get(CAPACITY_PATH))?;
    let texts: Vec<String> = classes.iter().map(Text::text).collect();
    cli.print(&classes, || texts.join("\n"))
}

pub(super) fn placement_groups(cli: &Cli) -> Result<()> {
    let groups: Vec<Placement> = request(cli.api.get(placement::PATH))?;
    cli.print(&groups, || placement_table(&groups))
}

impl Text for Capacity {
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (used, free) = (Size(self.used_bytes), Size(self.available_bytes));
        let class = disk_class_name(&self.class);
        write!(f, "disks of class {class}: {used} used, {free} free")?;
        if self.is_incomplete {
            write!(f, ", without the disks that are not in service")?;
        }
        write!(f, "\n{}", describe_bytes(self.trend.as_ref()))
    }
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
    let history = table(["TIME", "SIZE"], &trend.points, |point| {
        [
            Time(point.time_ms).to_string(),
            Size(point.value).to_string(),
        ]
    });
    format!("{forecast}\n\n{history}")
}

/// Returns a table with a header line and one line per placement group.
pub(crate) fn placement_table(groups: &[Placement]) -> String {
    let head = ["GROUP", "POOL", "UNAVAILABLE", "MOVING", "MEMBERS"];
    table(head, groups, |group| {
        let members = group.members.iter();
        let members = members.map(|member| format!("{}:{:.8}", member.node, member.disk));
        [
            group.group.to_string(),
            group.pool.clone(),
            group.unavailable().to_string(),
            group.moving().to_string(),
            members.collect::<Vec<_>>().join(","),
        ]
    })
}
