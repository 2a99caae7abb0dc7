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

/// Removes expired and redundant marks, and replaces those of each overfull scope by one.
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
        let mut groups = BTreeMap::<Vec<u32>, Vec<Mark>>::new();
        for mark in kept.drain(..) {
            groups
                .entry(mark.scope.iter().copied().take(len).collect())
                .or_default()
                .push(mark);
        }
        for (scope, group) in groups {
            if group.len() <= limit {
                kept.extend(group);
            } else {
                let started_ms = group.iter().map(|mark| mark.started_ms).fold(0, u64::max);
                let expires_ms = group.iter().map(|mark| mark.expires_ms).fold(0, u64::max);
                kept.push(Mark {
                    scope,
                    started_ms,
                    expires_ms,
                });
            }
        }
    }
    kept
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
