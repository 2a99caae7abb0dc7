//! Sealing of all data keys of a key with its newest version, in steps of a few seconds.
//!
//! The client carries the state from step to step, so any process can serve a step, and a step can be repeated.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use cairn_admin_api::ChangeError;
use cairn_admin_api::steps::{self, TimeLimit, Work};
use cairn_cluster_client::MutateError;
use cairn_keys::{KeyError, Keys, ResealedPage};
use cairn_types::id::{BucketId, GroupId};
use cairn_types::key_names::{IDENTITY_KEY, key_name};
use cairn_types::namespace::Refusal;
use serde::{Deserialize, Serialize};

use crate::commands::Admin;

/// Path of the endpoint that takes a [`Resealing`], and returns it after one more step.
pub const STEP_PATH: &str = "/admin/v1/reseal-step";

/// Time after which a step begins no further page.
const STEP_INTERVAL: Duration = Duration::from_secs(3);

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
    // No object has its data key sealed by this key.
    if state.name == IDENTITY_KEY {
        return Ok(state);
    }
    let name = key_name(&state.name)
        .ok_or(KeyError::InvalidName)?
        .to_owned();
    admin.keys.check(&name).await?;
    let mut ranges = BTreeSet::new();
    for entry in admin.access.buckets.entries().await? {
        ranges.extend(entry.ranges.iter().map(|range| (entry.bucket, range.group)));
    }
    let mut pass = Pass {
        keys: &admin.keys,
        name: &name,
        cursor: Cursor::resume(ranges, state.next.unwrap_or_default()),
        tally: state.tally,
    };
    let time_limit = TimeLimit::start(&**admin.manager.meta.clock(), STEP_INTERVAL);
    steps::run(&mut pass, time_limit).await?;
    Ok(Resealing {
        name: state.name,
        tally: pass.tally,
        buckets_left: pass.cursor.buckets_left(),
        next: pass.cursor.position(),
    })
}

/// Part of a pass over all buckets that one step makes. A batch is a page of data keys.
struct Pass<'a> {
    keys: &'a Keys,
    name: &'a str,
    cursor: Cursor,
    tally: Tally,
}

impl Work for Pass<'_> {
    type Error = KeyError;

    async fn advance(&mut self) -> Result<(), KeyError> {
        if let Some(&(bucket, group)) = self.cursor.ranges.first() {
            let from = self.cursor.from.clone();
            let result = self.keys.reseal_page(self.name, group, bucket, from).await;
            self.tally.add(&self.cursor.move_past(result)?);
        }
        Ok(())
    }

    fn is_finished(&self) -> bool {
        self.cursor.ranges.is_empty()
    }

    /// The response has only sums, so its length is fixed.
    fn is_full(&self) -> bool {
        false
    }
}

/// Pages that a pass has yet to reseal.
struct Cursor {
    /// Unfinished buckets, with each of their data groups.
    ranges: BTreeSet<(BucketId, GroupId)>,
    /// Start of the next page in the first range; empty at its beginning.
    from: Bytes,
}

impl Cursor {
    /// Leaves out the ranges and pages before `position`.
    fn resume(mut all: BTreeSet<(BucketId, GroupId)>, position: Position) -> Self {
        let start = (BucketId::new(position.bucket), GroupId::new(position.group));
        let ranges = all.split_off(&start);
        // The bucket of the position may have been deleted since the last step.
        let from = if ranges.contains(&start) {
            Bytes::from(position.from)
        } else {
            Bytes::new()
        };
        Self { ranges, from }
    }

    /// Moves behind the page that was resealed, and returns it. A deleted bucket counts as one empty page.
    fn move_past(
        &mut self,
        result: Result<ResealedPage, KeyError>,
    ) -> Result<ResealedPage, KeyError> {
        let page = match result {
            Err(KeyError::Metadata(MutateError::Refused(Refusal::NoSuchBucket))) => {
                ResealedPage::default()
            }
            page => page?,
        };
        self.from = page.next.clone().unwrap_or_default();
        if page.next.is_none() {
            self.ranges.pop_first();
        }
        Ok(page)
    }

    fn buckets_left(&self) -> u64 {
        let buckets: BTreeSet<BucketId> = self.ranges.iter().map(|(bucket, _)| *bucket).collect();
        buckets.len() as u64
    }

    fn position(&self) -> Option<Position> {
        self.ranges.first().map(|(bucket, group)| Position {
            bucket: bucket.get(),
            group: group.get(),
            from: self.from.to_vec(),
        })
    }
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
    use super::*;

    /// Each bucket has two pages, except for bucket 4, which is listed but gone.
    fn reseal_page(at: &Position) -> Result<ResealedPage, KeyError> {
        match at.bucket {
            4 => Err(MutateError::Refused(Refusal::NoSuchBucket).into()),
            _ => Ok(ResealedPage {
                resealed: 10,
                next: at.from.is_empty().then(|| Bytes::from_static(b"x")),
                ..ResealedPage::default()
            }),
        }
    }

    #[test]
    fn steps_visit_each_page_once_while_buckets_are_deleted() {
        let mut visited = Vec::new();
        let mut tally = Tally::default();
        let mut next = None;
        for step in 0..6 {
            let ids = (1..=4).filter(|id| *id != 2 || step < 3);
            let ranges = ids.map(|id| (BucketId::new(id), GroupId::new(1))).collect();
            let mut cursor = Cursor::resume(ranges, next.unwrap_or_default());
            let at = cursor.position().unwrap();
            visited.push((at.bucket, at.from.len()));
            tally.add(&cursor.move_past(reseal_page(&at)).unwrap());
            next = cursor.position();
            assert_eq!(next.is_none(), step == 5);
        }
        assert_eq!(visited, [(1, 0), (1, 1), (2, 0), (3, 0), (3, 1), (4, 0)]);
        assert_eq!(tally.resealed, 50);
    }
}
