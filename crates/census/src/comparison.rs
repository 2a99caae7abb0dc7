//! Comparison of a placement group by digests, which finds the rows that need not be read.
//!
//! A data group returns the digest of the blobs that are referenced at one instant. Then each member returns the digest
//! of a selection of its live shards. If these add up to the first one, every shard is in place, whatever was selected.
//! The selection only makes a match likely while clients work. It leaves out freed blobs, known strays, and recent
//! blobs that were not committed at that instant.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use cairn_cluster_client::QueryError;
use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::PlacementGroup;
use cairn_types::digest::{BlobDigest, Digest, MAX_LISTED_BLOBS, Selection, ShardDigest};
use cairn_types::id::{BlobId, GroupId, PlacementGroupId};
use cairn_types::time::Timestamp;
use futures::future::{BoxFuture, try_join_all};

use crate::given_up::GivenUp;
use crate::presence::BlobSurvey;
use crate::reports::GroupCensus;
use crate::survey::Surveyor;
use crate::tally::Tally;

/// Age in seconds up to which a blob counts as recent, for each attempt. The later attempts succeed after a removal
/// between the two instants, during slow writes, and if failed writes have left orphans.
const RECENT_SECS: [u64; 5] = [2, 10, 60, 30 * 60, 48 * 60 * 60];

/// Maximum number of blobs in a request to a disk: 720 KB.
const MAX_SELECTED_BLOBS: usize = 4 * MAX_LISTED_BLOBS;

/// Maximum number of requests, of a second each, in which the members build their digests.
const MAX_BUILD_REQUESTS: usize = 3600;

/// Result of comparing a placement group. Each referenced blob is in one of `whole`, `degraded`, `given_up` and
/// `rows`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Comparison {
    /// Blobs that have all their shards on their members.
    pub whole: Digest,
    /// Blobs that were committed without some shards.
    pub degraded: Vec<BlobSurvey>,
    /// Like `degraded`, but unreadable and given up.
    pub given_up: Vec<BlobSurvey>,
    /// Blobs outside `rows` that have a live shard, but had no reference. Their write may still be committed.
    pub strays: BTreeSet<BlobId>,
    /// Ids that must be scanned.
    pub rows: Option<RangeInclusive<BlobId>>,
    /// Whether `rows` is due to a move or to a member that did not reply, so that their digests may well agree.
    pub is_blocked: bool,
}

/// Digest of a data group that the members have confirmed.
struct Confirmation {
    expected: BlobDigest,
    strays: BTreeSet<BlobId>,
    has_other_shards: bool,
}

/// Comparison in progress.
struct Attempts<'a> {
    surveyor: &'a Surveyor,
    group: &'a PlacementGroup,
    /// Data groups that get another attempt, with their known strays.
    open: BTreeMap<GroupId, Vec<BlobId>>,
    confirmed: BTreeMap<GroupId, Confirmation>,
    is_blocked: bool,
}

impl Comparison {
    /// Returns the result that leaves all blobs of a placement group to a scan.
    pub fn by_rows(group: PlacementGroupId) -> Self {
        Self {
            rows: Some(BlobId::first_in(group)..=BlobId::last_in(group)),
            is_blocked: true,
            ..Self::default()
        }
    }

    /// Counts the blobs of `group` outside `rows`.
    pub fn add_to(&self, tally: &mut Tally, group: &PlacementGroup) {
        if self.whole.blobs > 0 {
            tally.add_group(GroupCensus {
                group: group.id.get(),
                blobs: self.whole.blobs,
                member_bytes: self.whole.shard_bytes / group.members.len().max(1) as u64,
                ..GroupCensus::default()
            });
        }
        for blob in &self.degraded {
            tally.add_blob(blob);
        }
        tally.add_given_up(&self.given_up);
    }
}

impl Surveyor {
    /// Compares the digests of the data groups in `layout` with those of the members.
    /// `known_strays` are those of an earlier comparison or scan. Unless `needs_all_strays`, the result may lack
    /// strays that a member has from an earlier place in the group.
    ///
    /// # Errors
    /// When a data group does not reply. An unreachable disk is no error.
    pub fn compare<'a>(
        &'a self,
        layout: &'a Layout,
        group: &'a PlacementGroup,
        known_strays: &'a BTreeSet<BlobId>,
        needs_all_strays: bool,
        now: Timestamp,
    ) -> BoxFuture<'a, Result<Comparison, QueryError>> {
        Box::pin(async move {
            let expects_reply = |disk: &_| self.lister.expects_reply(layout, *disk);
            if !layout.moves_of(group.id).is_empty() || !group.members.iter().all(expects_reply) {
                return Ok(Comparison::by_rows(group.id));
            }
            let mut attempts = Attempts {
                surveyor: self,
                group,
                open: BTreeMap::new(),
                confirmed: BTreeMap::new(),
                is_blocked: false,
            };
            let data_groups = &layout.topology().data_groups;
            for &data in data_groups {
                let known = known_strays.iter().filter(|blob| blob.group() == data);
                let known: Vec<BlobId> = known.copied().collect();
                let strays = self.blobs.unreferenced(data, &known).await?;
                attempts.open.insert(data, strays);
            }
            for secs in RECENT_SECS {
                attempts
                    .run(now.as_millis().saturating_sub(secs * 1000))
                    .await?;
            }
            let mut confirmed = attempts.confirmed;
            confirmed.retain(|_, one| !(needs_all_strays && one.has_other_shards));

            let mut result = Comparison::default();
            let mut degraded = Vec::new();
            let differing = data_groups
                .iter()
                .filter(|data| !confirmed.contains_key(data));
            if let Some((&first, &last)) = differing.clone().min().zip(differing.max()) {
                let bounds = |data| BlobId::new(group.id, data, 0, 0).group_bounds();
                result.rows = Some(bounds(first).0..=bounds(last).1);
                result.is_blocked = attempts.is_blocked;
                confirmed.retain(|data, _| !(first..=last).contains(data));
            }
            for (data, mut one) in confirmed {
                result.whole.add(one.expected.digest);
                result.strays.append(&mut one.strays);
                degraded.extend(self.blobs.entries(data, &one.expected.degraded).await?);
            }
            result.degraded = self.survey(layout, degraded).await?;
            result.given_up = GivenUp::take_from(&mut result.degraded, self.blobs.meta()).await?;
            Ok(result)
        })
    }
}

impl Attempts<'_> {
    /// Makes an attempt for the open data groups. Only those stay open whose digests are available, but differ.
    async fn run(&mut self, recent_from_ms: u64) -> Result<(), QueryError> {
        let open = std::mem::take(&mut self.open);
        let from = |data: &GroupId| BlobId::new(self.group.id, *data, recent_from_ms, 0);
        let queries = open
            .keys()
            .map(|data| self.surveyor.blobs.digest(from(data)));
        let views = try_join_all(queries).await?;
        let mut candidates = Vec::new();
        let mut selections = Vec::new();
        let mut len = 0;
        for ((data, known), view) in open.into_iter().zip(views) {
            let Some(mut view) = view else { continue };
            let selection = Selection {
                recent_from: from(&data),
                recent: std::mem::take(&mut view.recent),
                ignored: [known.as_slice(), &view.freed, &view.degraded].concat(),
            };
            len += selection.recent.len() + selection.ignored.len();
            if len <= MAX_SELECTED_BLOBS {
                selections.push(selection);
                candidates.push((data, known, view));
            }
        }
        let Some(replies) = self.query_members(&selections).await else {
            self.is_blocked |= !selections.is_empty();
            return Ok(());
        };
        for (index, (data, known, expected)) in candidates.into_iter().enumerate() {
            let digests = replies.iter().map(|reply| reply.get(index)?.as_ref());
            let Some(digests) = digests.collect::<Option<Vec<_>>>() else {
                continue;
            };
            if let Some(confirmation) = confirm(expected, &digests) {
                self.confirmed.insert(data, confirmation);
            } else {
                self.open.insert(data, known);
            }
        }
        Ok(())
    }

    /// Returns the reply of each member; `None` if nothing is selected, or one of them has no digests.
    async fn query_members(
        &self,
        selections: &[Selection],
    ) -> Option<Vec<Vec<Option<ShardDigest>>>> {
        selections.first()?;
        let shards = &self.surveyor.lister.shards;
        for _ in 0..MAX_BUILD_REQUESTS {
            let members = self.group.members.iter().zip(0..=u8::MAX);
            let calls = members.map(|(disk, shard)| shards.digests(*disk, shard, selections));
            match try_join_all(calls).await {
                Ok(replies) if replies.iter().any(Vec::is_empty) => {}
                Ok(replies) => return Some(replies),
                Err(error) => {
                    tracing::debug!(%error, "failed to read the digests of a disk");
                    break;
                }
            }
        }
        None
    }
}

fn confirm(expected: BlobDigest, members: &[&ShardDigest]) -> Option<Confirmation> {
    let sums = members.iter().map(|member| member.sum);
    if sums.fold(0, u128::wrapping_add) != expected.digest.sum {
        return None;
    }
    let surplus = members.iter().flat_map(|member| &member.surplus);
    let mut strays: BTreeSet<BlobId> = surplus.copied().collect();
    for blob in expected.freed.iter().chain(&expected.degraded) {
        strays.remove(blob);
    }
    Some(Confirmation {
        expected,
        strays,
        has_other_shards: members.iter().any(|member| member.has_other_shards),
    })
}
