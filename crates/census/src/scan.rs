//! Scan of one placement group: a merge of its blobs in the metadata with the lists of its disks.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use cairn_cluster_client::shards::ShardSummary;
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{QueryError, TopologyCache};
use cairn_types::cluster::PlacementGroup;
use cairn_types::id::{BlobId, DiskId, GroupId, PlacementGroupId};
use cairn_types::namespace::data::BlobEntry;
use futures::future::BoxFuture;
use futures::future::try_join_all;

use crate::given_up::GivenUp;
use crate::listing::Window;
use crate::presence::BlobSurvey;
use crate::survey::{Surveyor, survey_of};

/// Maximum number of blobs per query.
const PAGE_LEN: u32 = 1000;

/// Number of shards per window of a disk: about 1 MiB of memory.
const WINDOW_LEN: usize = 8000;

/// Result of a scan for one range of blob ids. All lists may be empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Page {
    /// Referenced blobs in the order of their ids, except for `given_up`; fewer than 2,000.
    pub blobs: Vec<BlobSurvey>,
    /// Unreadable blobs that an operator has given up.
    pub given_up: Vec<BlobSurvey>,
    /// Live shards on members and sources whose blob had no reference when the metadata was read. Their
    /// write may still be committed.
    pub unreferenced: Vec<(DiskId, ShardSummary)>,
    /// Members with *misplaced* shards: live ones from an earlier place in the group.
    pub misplaced_on: BTreeSet<DiskId>,
}

/// Scan of one placement group, in the order of blob ids. It holds one page per data group and one window per
/// disk, whatever the number of blobs.
///
/// The scan returns every blob that is referenced for its whole duration. A blob that is not in place is
/// always looked up again, on lists that are newer than its commit, and is left out if it was deleted.
#[derive(Debug)]
pub struct GroupScan {
    surveyor: Surveyor,
    layout: Arc<Layout>,
    /// Source of newer layouts, if the scan follows moves.
    topology: Option<TopologyCache>,
    group: PlacementGroupId,
    /// First blob id of the next page; `None` at the end.
    position: Option<BlobId>,
    /// Last blob id of the scan.
    last: BlobId,
    page_len: u32,
    window_len: usize,
    /// Data groups that have blobs left, ascending; `None` before the first page.
    references: Option<VecDeque<References>>,
    windows: Vec<Window>,
    unreachable: BTreeSet<DiskId>,
}

/// Blobs of one data group that were read, but not returned yet.
#[derive(Debug)]
struct References {
    entries: VecDeque<BlobEntry>,
    /// Start of the data group's next page; `None` if `entries` has all remaining blobs.
    next: Option<BlobId>,
}

impl GroupScan {
    pub(crate) fn new(surveyor: Surveyor, layout: Arc<Layout>, from: BlobId) -> Self {
        Self {
            surveyor,
            layout,
            topology: None,
            group: from.placement_group(),
            position: Some(from),
            last: BlobId::last_in(from.placement_group()),
            page_len: PAGE_LEN,
            window_len: WINDOW_LEN,
            references: None,
            windows: Vec::new(),
            unreachable: BTreeSet::new(),
        }
    }

    /// Makes the scan follow moves: before it reports a lost shard, it refreshes `topology`, and looks again
    /// if the group has other holders by then. Callers that do not make the moves themselves need this.
    #[must_use]
    pub fn following(mut self, topology: TopologyCache) -> Self {
        self.topology = Some(topology);
        self
    }

    /// Makes the scan use less memory: queries of `len` blobs, and windows of about twice as many shards.
    #[must_use]
    pub fn with_page_len(mut self, len: u32) -> Self {
        self.page_len = len.clamp(1, PAGE_LEN);
        self.window_len = 2 * self.page_len as usize;
        self
    }

    /// Ends the scan at the blob id `last`, which must not lie before its position.
    #[must_use]
    pub fn through(mut self, last: BlobId) -> Self {
        self.last = self.last.min(last);
        self
    }

    /// Returns the blob id at which the next page starts; `None` after the last page.
    pub fn position(&self) -> Option<BlobId> {
        self.position
    }

    /// Returns the holders whose list has failed so far. [`Page::unreferenced`] may lack shards of these disks.
    pub fn unreachable_disks(&self) -> &BTreeSet<DiskId> {
        &self.unreachable
    }

    /// Returns the next page, or `None` at the end. Not cancel safe.
    ///
    /// # Errors
    /// When a metadata group does not reply. The scan must then be dropped; a new one can start at its
    /// position. An unreachable disk is no error.
    pub fn next_page(&mut self) -> BoxFuture<'_, Result<Option<Page>, QueryError>> {
        Box::pin(async move {
            let layout = Arc::clone(&self.layout);
            let (Some(from), Some(group)) = (self.position, layout.placement_group(self.group))
            else {
                self.position = None;
                return Ok(None);
            };
            let mut references = match self.references.take() {
                Some(references) => references,
                None => self.read_first_pages(from).await?,
            };
            let read_through = self.read_on(&mut references).await?;
            self.surveyor
                .cover(&mut self.windows, &layout, from, self.window_len)
                .await;
            let failed = self.windows.iter().filter(|window| !window.is_reachable());
            self.unreachable.extend(failed.map(|window| window.disk));
            let ends = self.windows.iter().map(|window| window.end);
            let last = ends.fold(read_through.min(self.last), BlobId::min);

            let mut blobs = Vec::new();
            for pending in &mut references {
                let entries = &mut pending.entries;
                let len = entries.partition_point(|entry| entry.extent.blob <= last);
                let entries = entries.drain(..len);
                blobs.extend(entries.map(|entry| survey_of(entry, &layout, group, &self.windows)));
            }
            self.references = Some(references);
            let mut page = self.take_surplus(group, &blobs, last);
            page.blobs = self.confirm(blobs).await?;
            page.given_up = GivenUp::take_from(&mut page.blobs, self.surveyor.blobs.meta()).await?;
            self.position = (last < self.last).then(|| BlobId::from_bits(last.get() + 1));
            Ok(Some(page))
        })
    }

    /// Reads one page of each data group from `from` on. A small placement group needs no further query.
    async fn read_first_pages(&self, from: BlobId) -> Result<VecDeque<References>, QueryError> {
        let groups = self.layout.topology().data_groups.iter();
        let first_blob = |group: &GroupId| from.max(BlobId::new(self.group, *group, 0, 0));
        let pages = groups
            .filter(|group| (from.group()..=self.last.group()).contains(*group))
            .map(|group| self.read_page(first_blob(group)));
        Ok(try_join_all(pages).await?.into())
    }

    async fn read_page(&self, from: BlobId) -> Result<References, QueryError> {
        let blobs = &self.surveyor.blobs;
        let (entries, next) = blobs.page(from.group(), from, self.page_len).await?;
        Ok(References {
            entries: entries.into(),
            next,
        })
    }

    /// Reads the next page if the current one is used up. Returns the last blob id of the next result: all
    /// references up to that id are in `references`.
    async fn read_on(&self, references: &mut VecDeque<References>) -> Result<BlobId, QueryError> {
        references.retain(|pending| !pending.entries.is_empty() || pending.next.is_some());
        if let Some(first) = references.front_mut()
            && first.entries.is_empty()
            && let Some(next) = first.next
            && self.position >= Some(next)
        {
            *first = self.read_page(next).await?;
        }
        let mut len = 0;
        for pending in references.iter() {
            if let Some(next) = pending.next {
                return Ok(BlobId::from_bits(next.get().saturating_sub(1)));
            }
            len += pending.entries.len();
            if len >= self.page_len as usize
                && let Some(last) = pending.entries.back()
            {
                return Ok(last.extent.blob);
            }
        }
        Ok(BlobId::last_in(self.group))
    }

    /// Advances the windows past `last`. Returns a page with the shards that are misplaced or belong to none of `blobs`.
    fn take_surplus(&mut self, group: &PlacementGroup, blobs: &[BlobSurvey], last: BlobId) -> Page {
        let mut page = Page::default();
        for window in &mut self.windows {
            let place = group.members.iter().position(|disk| *disk == window.disk);
            for shard in window.take_through(last) {
                if place.is_some_and(|place| place != usize::from(shard.shard)) {
                    page.misplaced_on.insert(window.disk);
                }
                let at = blobs.binary_search_by_key(&shard.blob, |blob| blob.entry.extent.blob);
                if at.is_err() {
                    page.unreferenced.push((window.disk, shard));
                }
            }
        }
        page
    }

    /// Looks again at the blobs that are not in place, because a window may be older than their commit, and
    /// a page older than their deletion.
    async fn confirm(&mut self, blobs: Vec<BlobSurvey>) -> Result<Vec<BlobSurvey>, QueryError> {
        let (mut blobs, mut suspects): (Vec<_>, Vec<_>) =
            blobs.into_iter().partition(BlobSurvey::is_in_place);
        while !suspects.is_empty() {
            let entries = suspects.into_iter().map(|blob| blob.entry).collect();
            suspects = self.surveyor.survey(&self.layout, entries).await?;
            let is_short = suspects.iter().any(|blob| blob.lost() > 0);
            // Each further round needs another move of this placement group.
            if !is_short || !self.follow_moves().await? {
                break;
            }
        }
        blobs.append(&mut suspects);
        blobs.sort_by_key(|blob| blob.entry.extent.blob);
        Ok(blobs)
    }

    /// Takes the newest layout if the scan follows moves. Returns whether the group's holders have changed.
    async fn follow_moves(&mut self) -> Result<bool, QueryError> {
        let Some(topology) = &self.topology else {
            return Ok(false);
        };
        let newest = topology.refresh().await?;
        let has_changed = newest.placement_group(self.group)
            != self.layout.placement_group(self.group)
            || newest.moves_of(self.group) != self.layout.moves_of(self.group);
        if has_changed {
            self.windows.clear();
        }
        self.layout = newest;
        Ok(has_changed)
    }
}
