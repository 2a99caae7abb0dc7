//! Shows what `forget` and `prune` would delete, and accepts the order to delete it.

use std::collections::BTreeSet;

use cairn_admin_api::ChangeError;
use cairn_admin_api::backup::{PruneOrder, PruneRequest, PruneReview, PrunedPoint};
use cairn_admin_api::units::Time;

use crate::retention::{Fate, Plan, Protection};
use crate::schedule::Schedule;

/// Maximum number of points in one order, which has to fit into a work record.
const POINTS_MAX: usize = 5_000;

/// Returns the consequences of a request. Cost: a listing of all files, and a read of each point.
pub(super) async fn review(
    schedule: &Schedule,
    request: PruneRequest,
) -> Result<PruneReview, ChangeError> {
    require_writer(schedule)?;
    let location = schedule.site.store.location();
    let surveyed = async { schedule.survey(&schedule.open_archive().await?).await };
    let (survey, plan) = surveyed
        .await
        .map_err(|error| unreadable(&location, &error))?;
    if let Some(reason) = schedule.deletion_obstacle(&survey, &plan).await {
        return Err(refusal(reason));
    }
    let listed: Vec<Fate> = plan
        .fates
        .iter()
        .copied()
        .filter(|fate| fate.is_listed)
        .collect();
    let listed_numbers: BTreeSet<u64> = listed.iter().map(|fate| fate.number).collect();
    let mut vanished = schedule.site.vanished_points(&listed_numbers);
    vanished.retain(|number| request.forget.iter().any(|name| is_name_of(name, *number)));
    let mut numbers = match (request.forget.as_slice(), request.shortens) {
        ([], false) => plan.expired(),
        ([], true) => plan.expired_if_shortened(),
        (names, _) => {
            let names = names
                .iter()
                .filter(|name| !vanished.iter().any(|number| is_name_of(name, *number)));
            let mut numbers = Vec::new();
            for name in names.map(|name| name.trim()).collect::<Vec<_>>() {
                match forgettable(&plan, name)? {
                    Some(number) => numbers.push(number),
                    None => return Err(Box::pin(unknown_point(schedule, name)).await),
                }
            }
            numbers
        }
    };
    numbers.sort_unstable();
    numbers.retain(|number| listed_numbers.contains(number));
    numbers.truncate(POINTS_MAX);
    let (deleted, kept): (Vec<_>, Vec<_>) = listed
        .iter()
        .partition(|fate: &&Fate| numbers.binary_search(&fate.number).is_ok());
    let describe = |fate: &&Fate| PrunedPoint {
        number: fate.number,
        time_ms: fate.time_ms,
    };
    let mut points: Vec<PrunedPoint> = deleted.iter().map(describe).collect();
    points.extend(vanished.into_iter().map(|number| PrunedPoint {
        number,
        time_ms: number,
    }));
    points.sort_by_key(|point| point.number);
    Ok(PruneReview {
        location,
        points,
        kept_points: kept.len() as u64,
        newest_point: kept.last().map(|fate| fate.number),
        longer_kept_points: plan.longer_kept_count(),
        freed_bytes: survey.unneeded_bytes(&numbers),
    })
}

/// Stores an order. The schedule carries it out when no backup runs.
pub(super) async fn order(schedule: &Schedule, order: PruneOrder) -> Result<(), ChangeError> {
    require_writer(schedule)?;
    if order.points.len() > POINTS_MAX {
        let reason = format!("one request can delete at most {POINTS_MAX} points");
        return Err(ChangeError::Refused(reason));
    }
    let stored = schedule.order_pruning(order).await;
    stored.map_err(|error| ChangeError::Incomplete(format!("{error:#}")))
}

fn require_writer(schedule: &Schedule) -> Result<(), ChangeError> {
    if schedule.site.store.is_paused() {
        return Err(refusal(
            "the store is quiet, so the backups may be those of its original",
        ));
    }
    let obstacle = schedule.site.state().obstacle;
    obstacle.map_or(Ok(()), |obstacle| Err(refusal(&obstacle)))
}

fn refusal(reason: &str) -> ChangeError {
    ChangeError::Refused(format!("no backup can be deleted now: {reason}"))
}

/// Whether `name` is the number of a point, or the time that the status shows for it.
fn is_name_of(name: &str, number: u64) -> bool {
    [number.to_string(), Time(number).to_string()].contains(&name.trim().to_owned())
}

/// Returns the error for a name that no point of the present history has.
async fn unknown_point(schedule: &Schedule, name: &str) -> ChangeError {
    let location = schedule.site.store.location();
    let typed = name.escape_debug().to_string();
    match folder_in_other_history(schedule, name).await {
        Ok(Some(folder)) => ChangeError::Refused(format!(
            "nothing was deleted: point {typed} is of another history, which a copy of the store may still use. To \
             free all points of that history, delete the folder {location}/{folder}"
        )),
        Ok(None) => ChangeError::NoSuch(format!(
            "the backup has no point {typed}: give a number or a time from `cairn admin backup list`"
        )),
        Err(error) => unreadable(&location, &error),
    }
}

/// Returns the folder of the history that has a point with this name; `None` if no other than the present one does.
async fn folder_in_other_history(
    schedule: &Schedule,
    name: &str,
) -> anyhow::Result<Option<String>> {
    let present_ms = schedule.site.archive()?.history_ms;
    for archive in schedule.site.archives().await? {
        if archive.history_ms == present_ms {
            continue;
        }
        let numbers = archive.numbers().await?;
        if numbers.iter().any(|number| is_name_of(name, *number)) {
            return Ok(Some(archive.folder()));
        }
    }
    Ok(None)
}

fn unreadable(location: &str, error: &anyhow::Error) -> ChangeError {
    ChangeError::Refused(format!("cannot read the backup at {location}: {error:#}"))
}

/// Returns the number of the point that `name` names by its number or its time, if that point may be deleted; `None`
/// if the present history has no such point.
fn forgettable(plan: &Plan, name: &str) -> Result<Option<u64>, ChangeError> {
    let is_named = |fate: &&Fate| {
        fate.is_listed
            && (name == fate.number.to_string() || name == Time(fate.time_ms).to_string())
    };
    // Of several points within one second, the last one is meant.
    let Some(fate) = plan.fates.iter().rfind(is_named) else {
        return Ok(None);
    };
    let reason = match (fate.locked_until_ms, fate.protection) {
        (Some(until_ms), _) => format!("is locked until {}", Time(until_ms)),
        (None, Protection::LastGood) => {
            "is the last good one: make a complete backup first".to_owned()
        }
        (None, Protection::Newest) => "is the newest one: make another backup first".to_owned(),
        (None, Protection::Previous | Protection::None) => return Ok(Some(fate.number)),
    };
    Err(ChangeError::Refused(format!(
        "nothing was deleted: point {} {reason}",
        fate.number
    )))
}
