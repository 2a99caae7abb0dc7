//! Set of ended sessions in bounded space. If it gets too large, it ends more sessions, never fewer.

use std::collections::BTreeMap;

use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::seal::mac;

/// Lengths of scopes with their maximum numbers of marks: for a person, an account and the cluster. So somebody
/// who signs out in a loop ends only their own sessions.
const LIMITS: [(usize, usize); 3] = [(2, 32), (1, 200), (0, 400)];

/// End of the sessions in a scope that started up to a certain time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Mark {
    /// Hashes of account, person and session, or only the first of them.
    scope: Vec<u32>,
    started_ms: u64,
    /// Time by which all cookies of these sessions have been idle for too long.
    expires_ms: u64,
}

impl Mark {
    pub(super) fn new(scope: [&str; 3], started_ms: u64, expires: Timestamp) -> Self {
        let hash = |name| {
            u32::from_be_bytes(
                *mac("scope", name)
                    .first_chunk()
                    .expect("an HMAC has 32 bytes"),
            )
        };
        Self {
            scope: scope.map(hash).to_vec(),
            started_ms,
            expires_ms: expires.as_millis(),
        }
    }

    pub(super) fn covers(&self, other: &Self) -> bool {
        other.scope.starts_with(&self.scope) && other.started_ms <= self.started_ms
    }
}

/// Removes expired and redundant marks, and merges those of each overfull scope.
pub(super) fn compact(mut marks: Vec<Mark>, now: Timestamp) -> Vec<Mark> {
    marks.retain(|mark| mark.expires_ms > now.as_millis());
    marks.sort_by_key(|mark| {
        (
            mark.scope.len(),
            std::cmp::Reverse((mark.started_ms, mark.expires_ms)),
        )
    });
    let mut kept: Vec<Mark> = Vec::new();
    for mark in marks {
        match kept.iter_mut().find(|wider| wider.covers(&mark)) {
            Some(wider) => wider.expires_ms = wider.expires_ms.max(mark.expires_ms),
            None => kept.push(mark),
        }
    }
    for (len, limit) in LIMITS {
        let groups = by_scope(kept, len).into_iter();
        kept = groups.flat_map(|group| shrink(group, len, limit)).collect();
    }
    kept
}

/// Groups marks by the first `len` parts of their scopes.
fn by_scope(marks: Vec<Mark>, len: usize) -> Vec<Vec<Mark>> {
    let mut groups = BTreeMap::<Vec<u32>, Vec<Mark>>::new();
    for mark in marks {
        let scope = mark.scope.iter().copied().take(len).collect();
        groups.entry(scope).or_default().push(mark);
    }
    groups.into_values().collect()
}

/// Reduces the marks of one scope of length `len` to at most `limit`. Merges the fullest inner scopes first, and
/// the whole scope only if it has more than `limit` inner ones.
fn shrink(marks: Vec<Mark>, len: usize, limit: usize) -> Vec<Mark> {
    let mut count = marks.len();
    let mut inner = by_scope(marks, len + 1);
    if inner.len() > limit {
        return merge(inner.concat(), len);
    }
    inner.sort_by_key(|group| std::cmp::Reverse(group.len()));
    let shrunk = inner.into_iter().flat_map(|group| {
        if count <= limit {
            return group;
        }
        count -= group.len() - 1;
        merge(group, len + 1)
    });
    shrunk.collect()
}

/// Replaces marks by one for their common scope of length `len`.
fn merge(marks: Vec<Mark>, len: usize) -> Vec<Mark> {
    let merged = marks.into_iter().reduce(|mut merged, mark| {
        merged.scope.truncate(len);
        merged.started_ms = merged.started_ms.max(mark.started_ms);
        merged.expires_ms = merged.expires_ms.max(mark.expires_ms);
        merged
    });
    merged.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp::from_millis(1_000);

    fn mark(account: u64, person: u64, session: u64) -> Mark {
        let [account, person, id] = [account, person, session].map(|number| number.to_string());
        Mark::new([&account, &person, &id], session, NOW.plus_millis(1))
    }

    #[test]
    fn flood_of_sign_outs_revives_no_session_and_stays_in_its_scope() {
        for (accounts, people, bystander) in [
            (1, 1, mark(0, 1, 0)),
            (1, 500, mark(1, 0, 0)),
            (1, 20, mark(0, 20, 0)),
            (3, 500, mark(3, 0, 0)),
            (500, 1, mark(0, 0, 500)),
        ] {
            let ended: Vec<_> = (0..500)
                .map(|index| mark(index % accounts, index % people, index))
                .collect();
            let marks = ended.chunks(10).fold(Vec::new(), |marks, new| {
                compact([&marks, new].concat(), NOW)
            });
            let is_ended = |session| marks.iter().any(|mark| mark.covers(session));
            assert!(marks.len() <= 400);
            assert!(ended.iter().all(is_ended));
            assert!(!is_ended(&bystander));
        }
    }

    #[test]
    fn repeated_marks_count_once_and_expire() {
        let marks = compact(vec![mark(0, 0, 5); 100], NOW);
        assert_eq!(marks, [mark(0, 0, 5)]);
        assert!(!marks[0].covers(&mark(0, 0, 4)));
        assert_eq!(compact(marks, NOW.plus_millis(1)), []);
    }
}
