//! The history of each bucket is linearizable, and so is that of each key.
//!
//! Every operation gets a *place*: the number of commits that it has seen or made. It must not be before the place of
//! an operation that ended before this one started. The earliest possible place is always the best choice.

use anyhow::{Context, Result, ensure};

use super::listings;
use crate::history::{Action, Bucket, Condition, Operation, Outcome, Request};
use crate::timeline::{Contents, Timeline};

pub(crate) fn check(timeline: &Timeline<'_>) -> Result<()> {
    let mut placed: Vec<(&Operation, usize)> = Vec::new();
    for &operation in &timeline.operations {
        let earlier = placed
            .iter()
            .filter(|(other, _)| other.end < operation.start);
        let latest = earlier.max_by_key(|(_, place)| place);
        let place = find_place(timeline, operation, latest.map_or(0, |(_, place)| *place))
            .with_context(|| match latest {
                Some((other, _)) => format!("linearizable: {operation}, which began after {other}"),
                None => format!("linearizable: {operation}"),
            })?;
        // Such a write may take effect after its end.
        if !matches!(operation.outcome, Outcome::Unknown(_)) {
            placed.push((operation, place));
        }
    }
    Ok(())
}

fn find_place(timeline: &Timeline<'_>, operation: &Operation, earliest: usize) -> Result<usize> {
    let request = &operation.request;
    let mut states = timeline.states().skip(earliest);
    let Some((place, commit)) = timeline.commit_of(operation) else {
        let found = states.position(|contents| explains(contents, request, &operation.outcome));
        return Ok(earliest
            + found.with_context(|| {
                format!(
                    "no state of {} since then explains the outcome",
                    timeline.bucket.name()
                )
            })?);
    };
    ensure!(place >= earliest, "the write was committed earlier");
    ensure!(
        commit.before.meets(&request.key, &request.condition),
        "the condition was false at the commit"
    );
    // A copy reads its source at some moment before its commit.
    if let Action::Copy { from } = &request.action {
        let mut sources = states
            .take(place - earliest + 1)
            .filter_map(|contents| contents.object(from, None));
        ensure!(
            sources.any(|source| commit
                .changes
                .iter()
                .all(|change| change.version.len == source.len)),
            "the source had other contents"
        );
    }
    Ok(place + 1)
}

/// Whether a request that has changed nothing has this outcome in a bucket with these contents.
fn explains(contents: &Contents, request: &Request, outcome: &Outcome) -> bool {
    let Request { key, condition, .. } = request;
    match (&request.action, outcome) {
        (_, Outcome::Refused(_) | Outcome::Unknown(_)) => true,
        (Action::List { limit }, _) => listings::objects(contents, key, *limit) == *outcome,
        (Action::ListVersions, _) => listings::versions(contents, key) == *outcome,
        (Action::Get { version, .. }, Outcome::Read(read)) => {
            contents.object(key, version.as_deref()) == Some(read)
        }
        (Action::Get { version, .. }, Outcome::NotFound) => {
            contents.object(key, version.as_deref()).is_none()
        }
        (Action::SetLegalHold { version, .. }, Outcome::NotFound) => {
            contents.object(key, Some(version)).is_none()
        }
        (
            Action::Delete {
                version: Some(version),
            },
            Outcome::Locked,
        ) => contents.is_locked(key, version),
        (Action::Delete { version }, Outcome::Written) => {
            (version.is_some() || request.bucket == Bucket::Plain)
                && contents.version(key, version.as_deref()).is_none()
        }
        (Action::Copy { from } | Action::Rename { from }, Outcome::NotFound)
            if contents.object(from, None).is_none() =>
        {
            true
        }
        (_, Outcome::NotFound) => {
            matches!(condition, Condition::IfMatch(_)) && contents.object(key, None).is_none()
        }
        (_, Outcome::ConditionFailed) => !contents.meets(key, condition),
        _ => false,
    }
}
