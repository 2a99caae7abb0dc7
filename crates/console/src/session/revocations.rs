//! Set of ended sessions in bounded space. If it gets too large, it ends more sessions, never fewer.

use std::collections::BTreeMap;

use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::seal::mac;

/// Lengths of scopes with their maximum numbers of revocations: for a person, an account and the cluster. So somebody
/// who signs out in a loop ends only their own sessions.
const LIMITS: [(usize, usize); 3] = [(2, 32), (1, 200), (0, 400)];

/// End of the sessions in a scope that started up to a certain time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Revocation {
    /// Hashes of account, person and session, or only the first of them.
    scope: Vec<u32>,
    started_ms: u64,
    /// Time by which all cookies of these sessions have been idle for too long.
    expires_ms: u64,
}

impl Revocation {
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

/// Removes expired and redundant revocations, and merges those of each overfull scope.
pub(super) fn compact(mut revocations: Vec<Revocation>, now: Timestamp) -> Vec<Revocation> {
    revocations.retain(|revocation| revocation.expires_ms > now.as_millis());
    revocations.sort_by_key(|revocation| {
        (
            revocation.scope.len(),
            std::cmp::Reverse((revocation.started_ms, revocation.expires_ms)),
        )
    });
    let mut kept: Vec<Revocation> = Vec::new();
    for revocation in revocations {
        match kept.iter_mut().find(|wider| wider.covers(&revocation)) {
            Some(wider) => wider.expires_ms = wider.expires_ms.max(revocation.expires_ms),
            None => kept.push(revocation),
        }
    }
    for (len, limit) in LIMITS {
        let groups = by_scope(kept, len).into_iter();
        kept = groups.flat_map(|group| shrink(group, len, limit)).collect();
    }
    kept
}

/// Groups revocations by the first `len` parts of their scopes.
fn by_scope(revocations: Vec<Revocation>, len: usize) -> Vec<Vec<Revocation>> {
    let mut groups = BTreeMap::<Vec<u32>, Vec<Revocation>>::new();
    for revocation in revocations {
        let scope = revocation.scope.iter().copied().take(len).collect();
        groups.entry(scope).or_default().push(revocation);
    }
    groups.into_values().collect()
}

/// Reduces the revocations of one scope of length `len` to at most `limit`. Merges the fullest inner scopes first, and
/// the whole scope only if it has more than `limit` inner ones.
fn shrink(revocations: Vec<Revocation>, len: usize, limit: usize) -> Vec<Revocation> {
    let mut count = revocations.len();
    let mut inner = by_scope(revocations, len + 1);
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

/// Replaces revocations by one for their common scope of length `len`.
fn merge(revocations: Vec<Revocation>, len: usize) -> Vec<Revocation> {
    let merged = revocations.into_iter().reduce(|mut merged, revocation| {
        merged.scope.truncate(len);
        merged.started_ms = merged.started_ms.max(revocation.started_ms);
        merged.expires_ms = merged.expires_ms.max(revocation.expires_ms);
        merged
    });
    merged.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp::from_millis(1_000);

    fn revocation(account: u64, person: u64, session: u64) -> Revocation {
        let [account, person, id] = [account, person, session].map(|number| number.to_string());
        Revocation::new([&account, &person, &id], session, NOW.plus_millis(1))
    }

    #[test]
    fn flood_of_sign_outs_revives_no_session_and_stays_in_its_scope() {
        for (accounts, people, bystander) in [
            (1, 1, revocation(0, 1, 0)),
            (1, 500, revocation(1, 0, 0)),
            (1, 20, revocation(0, 20, 0)),
            (3, 500, revocation(3, 0, 0)),
            (500, 1, revocation(0, 0, 500)),
        ] {
            let ended: Vec<_> = (0..500)
                .map(|index| revocation(index % accounts, index % people, index))
                .collect();
            let revocations = ended.chunks(10).fold(Vec::new(), |revocations, new| {
                compact([&revocations, new].concat(), NOW)
            });
            let is_ended = |session| {
                revocations
                    .iter()
                    .any(|revocation| revocation.covers(session))
            };
            assert!(revocations.len() <= 400);
            assert!(ended.iter().all(is_ended));
            assert!(!is_ended(&bystander));
        }
    }

    #[test]
    fn repeated_revocations_count_once_and_expire() {
        let revocations = compact(vec![revocation(0, 0, 5); 100], NOW);
        assert_eq!(revocations, [revocation(0, 0, 5)]);
        assert!(!revocations[0].covers(&revocation(0, 0, 4)));
        assert_eq!(compact(revocations, NOW.plus_millis(1)), []);
    }
}
