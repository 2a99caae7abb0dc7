//! Sealing of all data keys of a key with its newest version, in steps of a few seconds.
//!
//! The client carries the state from step to step, so any process can serve a step, and a step can be repeated.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use cairn_client::MutateError;
use cairn_keys::{KeyError, ResealedPage};
use cairn_types::id::{BucketId, GroupId};
use cairn_types::key_names::{IDENTITY_KEY, key_name};
use cairn_types::namespace::{ENCRYPTION_VERSION, Refusal};
use serde::{Deserialize, Serialize};

use crate::commands::Admin;
use crate::model::error::ChangeError;

/// Path of the endpoint that takes a [`Resealing`], and returns it after one more step.
pub const STEP_PATH: &str = "/admin/v1/reseal-step";

/// Time after which a step begins no further page.
const STEP_TIMEOUT: Duration = Duration::from_secs(3);

/// State of a pass over all buckets. The first request needs only the name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Resealing {
    /// Name, alias or ARN of a key of the cluster or of Vault.
    pub name: String,
    /// Data keys of that key which the pass has visited.
    pub tally: Tally,
    /// Number of buckets that are not done.
    pub buckets_left: u64,
    /// Start of the next step; `None` before the first step and after the last.
    pub next: Option<Position>,
}

/// Numbers of data keys by their outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// Data keys that were sealed again.
    pub resealed: u64,
    /// Data keys that were under the newest version already.
    pub current: u64,
    /// Data keys that stay as they are, because the version that seals them is lost or retired.
    pub unreadable: u64,
}

/// Page of a bucket's data keys in one data group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    bucket: u64,
    group: u16,
    from: Vec<u8>,
}

pub(crate) async fn step(admin: &Admin, state: Resealing) -> Result<Resealing, ChangeError> {
    admin.manager.require_format(ENCRYPTION_VERSION).await?;
    // No object has its data key sealed by this key.
    if state.name == IDENTITY_KEY {
        return Ok(state);
    }
    let name = key_name(&state.name)
        .ok_or(KeyError::InvalidName)?
        .to_owned();
    admin.keys.check(&name).await?;
    let mut ranges = BTreeSet::new();
    for entry in admin.buckets.entries().await? {
        ranges.extend(entry.ranges.iter().map(|range| (entry.bucket, range.group)));
    }
    let clock = admin.manager.meta.clock();
    let deadline = clock.monotonic() + STEP_TIMEOUT;
    let reseal = |bucket, group, from| admin.keys.reseal_page(&name, group, bucket, from);
    Ok(advance(state, ranges, reseal, || clock.monotonic() < deadline).await?)
}

/// Reseals pages from the position of `state` on: at least one, and more while `has_time` returns true.
async fn advance<F: Future<Output = Result<ResealedPage, KeyError>>>(
    mut state: Resealing,
    mut ranges: BTreeSet<(BucketId, GroupId)>,
    reseal: impl Fn(BucketId, GroupId, Bytes) -> F,
    has_time: impl Fn() -> bool,
) -> Result<Resealing, KeyError> {
    let position = state.next.take().unwrap_or_default();
    let start = (BucketId::new(position.bucket), GroupId::new(position.group));
    let mut left = ranges.split_off(&start);
    // The bucket of the position may have been deleted since the last step.
    let mut from = left.contains(&start).then(|| Bytes::from(position.from));
    while let Some(&(bucket, group)) = left.first() {
        let page = match reseal(bucket, group, from.unwrap_or_default()).await {
            Err(KeyError::Metadata(MutateError::Refused(Refusal::NoSuchBucket))) => {
                ResealedPage::default()
            }
            page => page?,
        };
        state.tally.add(&page);
        from = page.next;
        if from.is_none() {
            left.pop_first();
        }
        if !has_time() {
            break;
        }
    }
    let buckets: BTreeSet<BucketId> = left.iter().map(|(bucket, _)| *bucket).collect();
    state.buckets_left = buckets.len() as u64;
    state.next = left.first().map(|(bucket, group)| Position {
        bucket: bucket.get(),
        group: group.get(),
        from: from.unwrap_or_default().into(),
    });
    Ok(state)
}

impl Tally {
    fn add(&mut self, page: &ResealedPage) {
        self.resealed = self.resealed.saturating_add(page.resealed);
        self.current = self.current.saturating_add(page.current);
        self.unreadable = self.unreadable.saturating_add(page.unreadable);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    #[tokio::test]
    async fn steps_visit_each_page_once_while_buckets_are_deleted() {
        let visited = RefCell::new(Vec::new());
        // Each bucket has two pages, except for bucket 4, which is listed but gone.
        let reseal = |bucket: BucketId, _, from: Bytes| {
            visited.borrow_mut().push((bucket.get(), from.len()));
            std::future::ready(match bucket.get() {
                4 => Err(MutateError::Refused(Refusal::NoSuchBucket).into()),
                _ => Ok(ResealedPage {
                    resealed: 10,
                    next: from.is_empty().then(|| Bytes::from_static(b"x")),
                    ..ResealedPage::default()
                }),
            })
        };
        let mut state = Resealing::default();
        for step in 0..6 {
            let ids = (1..=4).filter(|id| *id != 2 || step < 3);
            let ranges = ids.map(|id| (BucketId::new(id), GroupId::new(1))).collect();
            state = advance(state, ranges, reseal, || false).await.unwrap();
            assert_eq!(state.next.is_none(), step == 5);
        }
        assert_eq!(
            visited.take(),
            [(1, 0), (1, 1), (2, 0), (3, 0), (3, 1), (4, 0)]
        );
        assert_eq!(state.tally.resealed, 50);
    }
}
