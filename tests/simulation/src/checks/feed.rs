//! The feed has each change once and as it was requested, and the consumer has received all of them in order.
//!
//! `acknowledged` finds a change that is missing, and `linearizable` one that is out of order.

use anyhow::{Result, ensure};
use cairn_types::namespace::feed::ChangeKind;

use crate::history::{Action, Bucket, EXPIRING, Request};
use crate::timeline::{Commit, Timeline};
use crate::workload::ConsumedChange;

pub(crate) fn check(timeline: &Timeline<'_>, consumed: &[ConsumedChange]) -> Result<()> {
    for commit in &timeline.commits {
        let changes = &commit.changes;
        let Some(operation) = commit.operation else {
            let expires = changes.iter().all(|one| {
                matches!(one.kind, ChangeKind::Expire | ChangeKind::ExpireMarker)
                    && one.key.starts_with(EXPIRING)
            });
            ensure!(expires, "feed: nobody has requested {changes:?}");
            continue;
        };
        let count = timeline
            .commits
            .iter()
            .filter(|other| other.is_of(operation))
            .count();
        ensure!(count == 1, "feed: {operation} was committed {count} times");
        ensure!(
            is_as_requested(commit, &operation.request),
            "feed: {operation} has made {changes:?}"
        );
    }
    let mut consumed = consumed.iter();
    for change in timeline.commits.iter().flat_map(|commit| &commit.changes) {
        let expected = ConsumedChange {
            sequence: change.sequence,
            key: change.key.clone(),
            version_id: change.version.id.clone(),
        };
        let received = consumed.next();
        ensure!(
            received == Some(&expected),
            "feed: the consumer has received {received:?} instead of {change:?}"
        );
    }
    ensure!(
        consumed.len() == 0,
        "feed: the consumer has also received {consumed:?}"
    );
    Ok(())
}

fn is_as_requested(commit: &Commit<'_>, request: &Request) -> bool {
    let Some((change, rest)) = commit.changes.split_first() else {
        return false;
    };
    let existing = |id| commit.before.version(&request.key, id) == Some(&change.version);
    change.key == request.key
        && match (&request.action, change.kind, rest) {
            (Action::Put { len, .. }, ChangeKind::Put, [])
            | (Action::Complete { len }, ChangeKind::CompleteUpload, []) => {
                change.version.len == *len
            }
            (Action::Copy { .. }, ChangeKind::Copy, []) => true,
            (Action::Rename { from }, ChangeKind::Copy, [removal]) => {
                (removal.kind, &removal.key) == (ChangeKind::Delete, from)
                    && commit.before.object(from, None) == Some(&change.version)
            }
            (Action::Delete { version: None }, ChangeKind::DeleteMarker, []) => {
                request.bucket == Bucket::Versioned
            }
            (Action::Delete { version: None }, ChangeKind::Delete, []) => {
                request.bucket == Bucket::Plain && existing(None)
            }
            (
                Action::Delete {
                    version: Some(version),
                },
                ChangeKind::Delete,
                [],
            )
            | (Action::SetLegalHold { version, .. }, ChangeKind::PutLegalHold, []) => {
                existing(Some(version))
            }
            _ => false,
        }
}
