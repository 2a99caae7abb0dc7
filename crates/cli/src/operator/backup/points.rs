//! `cairn admin backup list`: the points of the running store.

use std::process::ExitCode;

use anyhow::Result;
use cairn_admin_api::backup::{POINTS_PATH, PointList, PointSummary, PointsRequest};
use cairn_admin_api::units::{Size, Time};

use crate::operator::Cli;
use crate::operator::wait::request;
use crate::text::Table;

pub(super) fn run(cli: &Cli) -> Result<ExitCode> {
    let page = |before| -> Result<PointList> {
        let body = PointsRequest {
            before,
            limit: None,
        };
        request(async || cli.api.post(POINTS_PATH, &body).await)
    };
    let mut list = page(None)?;
    while let Some(before) = list.next {
        let more = page(Some(before))?;
        list.points.extend(more.points);
        list.next = more.next.filter(|next| *next < before);
    }
    cli.print(&list, || text(&list))?;
    Ok(ExitCode::SUCCESS)
}

/// Returns a table with the newest point last, as in `cairn restore --list`.
fn text(list: &PointList) -> String {
    let place = &list.location;
    if list.points.is_empty() {
        return format!("There is no backup at {place} yet: see `cairn admin backup`.\n");
    }
    let points: Vec<&PointSummary> = list.points.iter().rev().collect();
    let table = Table::of(&points)
        .column("POINT", |point| point.number)
        .column("TIME", |point| Time(point.time_ms))
        .optional("SIZE", |point| {
            point.is_readable().then_some(Size(point.len_bytes))
        })
        .optional("OBJECTS", |point| point.objects)
        .optional("SENT", |point| {
            point.is_readable().then_some(Size(point.sent_bytes))
        })
        .optional("KEPT UNTIL", |point| point.kept_until_ms.map(Time))
        .optional("VERIFIED", |point| point.verified_ms.map(Time))
        .optional("LOCKED UNTIL", |point| point.locked_until_ms.map(Time))
        .optional("NOTES", |point| notes(point))
        .finish();
    format!("Backups at {place}. --point takes a number or a time, which is in UTC.\n\n{table}")
}

fn notes(point: &PointSummary) -> Option<String> {
    let mut notes = point.defects.clone();
    if !point.can_browse && notes.is_empty() {
        notes.push("of an earlier release: restores only as a whole".to_owned());
    }
    let keys = point.old_master_keys.iter();
    notes.extend(keys.map(|id| format!("needs the old master key {id}")));
    if !point.is_of_present_history {
        notes.push("of another history of the store".to_owned());
    }
    (!notes.is_empty()).then(|| notes.join("; "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn point_names_the_old_key_that_it_needs() {
        let point = PointSummary {
            old_master_keys: vec!["0f".to_owned()],
            ..PointSummary::default()
        };
        assert!(notes(&point).unwrap().contains("old master key 0f"));
    }

    #[test]
    fn unreadable_point_has_no_size() {
        let point = PointSummary {
            defects: vec!["its key is gone".to_owned()],
            ..PointSummary::default()
        };
        let list = PointList {
            points: vec![point],
            ..PointList::default()
        };
        let text = text(&list);
        assert!(
            text.contains("its key is gone") && !text.contains("0 B"),
            "{text}"
        );
    }
}
