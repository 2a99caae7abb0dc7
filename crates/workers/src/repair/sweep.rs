//! Gives the new members of placement groups their small shards, in the order in which these were written.
//!
//! That is their order on the disks, where the shards of all placement groups and data groups lie interleaved. So
//! groups that share their sources are swept together, and each source is read once from start to end.
//!
//! A sweep lists no disk and proves nothing. The `pass` that follows it finds whatever is still missing.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use cairn_census::{BlobSurvey, Presence, ShardSurvey};
use cairn_cluster_client::QueryError;
use cairn_cluster_client::shards::{BATCH_LEN_MAX, BATCH_SHARDS_MAX, batch_len};
use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::{DiskHealth, PlacementGroup};
use cairn_types::id::{BlobId, DiskId, PlacementGroupId};
use cairn_types::namespace::data::BlobEntry;
use futures::stream::FuturesUnordered;
use futures::{StreamExt, TryStreamExt, stream};

use super::restore::{is_restorable, restore};
use super::transfer::yield_to_rebuilds;
use crate::coordinator::Term;

/// Number of steps in flight: one is read while the other is written.
const STEPS_IN_FLIGHT: usize = 2;

/// Number of blobs of a placement group that are held in memory, and the shortest page of one data group.
const BLOBS_PER_GROUP: usize = 1000;
const PAGE_LEN_MIN: usize = 16;

/// Number of queries at the same time.
const CONCURRENCY: usize = 4;

/// Pause after a failed query, and while repair is paused.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

struct Sweep<'a> {
    term: &'a Term<'a>,
    layout: &'a Layout,
    groups: Vec<&'a PlacementGroup>,
    cursors: Vec<Cursor>,
    /// Start in milliseconds since 1970. Later blobs are written to the new members.
    started_ms: u64,
}

/// Position among the blobs that one data group has in one placement group. Their ids ascend with time.
struct Cursor {
    group: PlacementGroupId,
    entries: VecDeque<BlobEntry>,
    /// Start of the next page; `None` after the last one.
    next: Option<BlobId>,
}

/// Sweeps groups as they are in `layout`, and returns each of them to the queue.
pub(super) async fn run(term: &Term<'_>, layout: Arc<Layout>, ids: Vec<PlacementGroupId>) {
    let layout = &*layout;
    let mut sweep = Sweep {
        term,
        layout,
        groups: Vec::new(),
        cursors: Vec::new(),
        started_ms: term.clock.now().as_millis(),
    };
    for group in ids {
        sweep.groups.extend(layout.placement_group(group));
        for data_group in &layout.topology().data_groups {
            sweep.cursors.push(Cursor {
                group,
                entries: VecDeque::new(),
                next: Some(BlobId::new(group, *data_group, 0, 0)),
            });
        }
    }
    let (sender, mut steps) = tokio::sync::mpsc::channel::<Vec<BlobSurvey>>(1);
    let planning = async {
        while let Ok(room) = sender.reserve().await
            && !sweep.cursors.is_empty()
        {
            yield_to_rebuilds(term, &sweep.groups).await;
            room.send(sweep.next_step().await);
        }
        drop(sender);
    };
    let restoring = async {
        let mut running = FuturesUnordered::new();
        loop {
            tokio::select! {
                Some(blobs) = steps.recv(), if running.len() < STEPS_IN_FLIGHT => {
                    running.push(restore_step(term, layout, blobs));
                }
                Some(()) = running.next() => {}
                else => break,
            }
        }
    };
    tokio::join!(planning, restoring);
    for group in sweep.groups {
        term.queue.finish_sweep(group.id, true, term.now());
    }
}

/// Returns whether a disk takes new shards.
pub(super) fn takes_shards(term: &Term<'_>, disk: DiskId) -> bool {
    matches!(
        term.disks.health(disk),
        Some(DiskHealth::In | DiskHealth::Slow)
    )
}

impl Sweep<'_> {
    /// Returns the oldest blobs that need work, with as many shards as one storage node takes in one batch.
    async fn next_step(&mut self) -> Vec<BlobSurvey> {
        let mut blobs = Vec::new();
        let mut count = 0;
        let mut len = 0;
        self.read_on().await;
        while let Some(cursor) = oldest(&mut self.cursors)
            && let Some(entry) = cursor.entries.pop_front()
        {
            let blob = presume(self.term, self.layout, entry);
            let shards = blob.shards.iter();
            let shards = shards
                .filter(|shard| is_restorable(self.term, &blob, shard))
                .count();
            count += shards;
            len += shards * batch_len(&blob.entry.extent).unwrap_or(0);
            if !blobs.is_empty() && (count > BATCH_SHARDS_MAX || len > BATCH_LEN_MAX) {
                cursor.entries.push_front(blob.entry);
                break;
            }
            blobs.extend((shards > 0).then_some(blob));
            if cursor.entries.is_empty() {
                self.read_on().await;
            }
        }
        blobs
    }

    /// Reads until each cursor has a blob or has ended. Waits while repair is paused or a query fails.
    async fn read_on(&mut self) {
        loop {
            self.release_changed_groups();
            self.cursors
                .retain(|cursor| cursor.next.is_some() || !cursor.entries.is_empty());
            let Some(page_len) =
                (BLOBS_PER_GROUP * self.groups.len()).checked_div(self.cursors.len())
            else {
                return;
            };
            if !self.term.is_paused() {
                let mut queries = Vec::new();
                for cursor in &mut self.cursors {
                    if cursor.entries.is_empty() {
                        queries.push(cursor.read_page(self.term, page_len, self.started_ms));
                    }
                }
                if queries.is_empty() {
                    return;
                }
                let queries = stream::iter(queries).buffer_unordered(CONCURRENCY);
                match queries.try_collect::<()>().await {
                    Ok(()) => continue,
                    Err(error) => tracing::debug!(%error, "failed to read the blobs of a move"),
                }
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Returns the groups to the queue that have changed, or whose new members take no shards.
    fn release_changed_groups(&mut self) {
        let term = self.term;
        let newest = self.term.topology.current();
        self.groups.retain(|group| {
            let moves = self.layout.moves_of(group.id).iter();
            let mut targets = moves.filter_map(|open| group.members.get(usize::from(open.shard)));
            let stays = newest
                .placement_group(group.id)
                .is_some_and(|new| new.epoch == group.epoch)
                && targets.any(|disk| takes_shards(term, *disk));
            if !stays {
                self.cursors.retain(|cursor| cursor.group != group.id);
                term.queue.finish_sweep(group.id, false, term.now());
            }
            stays
        });
    }
}

impl Cursor {
    /// Reads the next page, and keeps its small blobs. Cancel safe.
    async fn read_page(
        &mut self,
        term: &Term<'_>,
        len: usize,
        until_ms: u64,
    ) -> Result<(), QueryError> {
        if let Some(from) = self.next {
            let len = u32::try_from(len.clamp(PAGE_LEN_MIN, BLOBS_PER_GROUP)).expect("clamped");
            let (mut entries, next) = term.blobs.page(from.group(), from, len).await?;
            entries.retain(|entry| batch_len(&entry.extent).is_some());
            self.entries = entries.into();
            self.next = next.filter(|next| next.time_ms() <= until_ms);
        }
        Ok(())
    }
}

async fn restore_step(term: &Term<'_>, layout: &Layout, blobs: Vec<BlobSurvey>) {
    if let Err(error) = restore(term, layout, &blobs, &|_| true).await {
        tracing::debug!(%error, "failed to look for deleted blobs after a rebuild");
    }
}

fn oldest(cursors: &mut [Cursor]) -> Option<&mut Cursor> {
    let cursors = cursors.iter_mut();
    cursors.min_by_key(|cursor| {
        cursor
            .entries
            .front()
            .map(|entry| entry.extent.blob.time_ms())
    })
}

/// Returns the likely state of a blob: new members lack their shards, and all other readable disks have theirs.
fn presume(term: &Term<'_>, layout: &Layout, entry: BlobEntry) -> BlobSurvey {
    let holder = |disk: &DiskId| {
        if term.disks.is_readable(*disk) {
            (*disk, Presence::Intact)
        } else {
            (*disk, Presence::Unreachable)
        }
    };
    let group = layout.placement_group(entry.extent.blob.placement_group());
    let shards = entry.extent.shards().map_while(|shard| {
        let member = group?.members.get(usize::from(shard))?;
        let sources = layout.sources(group?.id, shard);
        Some(ShardSurvey {
            member: match sources {
                [] => holder(member),
                _ => (*member, Presence::Absent),
            },
            sources: sources.iter().map(holder).collect(),
        })
    });
    let shards = shards.collect();
    BlobSurvey { entry, shards }
}
