//! Finds the state of the shards of given blobs.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{Blobs, QueryError, ShardClient};
use cairn_types::cluster::PlacementGroup;
use cairn_types::id::{BlobId, DiskId, GroupId, PlacementGroupId};
use cairn_types::namespace::data::BlobEntry;
use futures::future::BoxFuture;
use futures::future::{join_all, try_join_all};

use crate::listing::{Lister, Window};
use crate::presence::{BlobSurvey, Presence, ShardSurvey};
use crate::scan::GroupScan;

/// Number of shards per window when single blobs are looked up: one message of a disk's list.
const LOOKUP_WINDOW_LEN: usize = 1000;

/// Compares the lists of disks with the metadata. Clones share the record of disks that have just failed, so
/// that an unreachable disk does not cost a timeout in each scan.
#[derive(Debug, Clone)]
pub struct Surveyor {
    pub(crate) blobs: Blobs,
    pub(crate) lister: Lister,
}

impl Surveyor {
    /// Creates a surveyor that uses these clients.
    pub fn new(blobs: Blobs, shards: ShardClient) -> Self {
        Self {
            blobs,
            lister: Lister::new(shards),
        }
    }

    /// Begins a scan of all blobs of a placement group, with the members and sources that `layout` names.
    pub fn scan(&self, layout: Arc<Layout>, group: PlacementGroupId) -> GroupScan {
        self.scan_from(layout, BlobId::first_in(group))
    }

    /// Continues a scan at its [`GroupScan::position`].
    pub fn scan_from(&self, layout: Arc<Layout>, from: BlobId) -> GroupScan {
        GroupScan::new(self.clone(), layout, from)
    }

    /// Lists the disks now, and returns the state of `entries` in the order of their blob ids. Leaves out the
    /// blobs that lack a shard because they were deleted meanwhile, and the blobs of placement groups that
    /// `layout` does not have.
    ///
    /// # Errors
    /// When a data group does not reply. An unreachable disk is no error.
    pub fn survey<'a>(
        &'a self,
        layout: &'a Layout,
        mut entries: Vec<BlobEntry>,
    ) -> BoxFuture<'a, Result<Vec<BlobSurvey>, QueryError>> {
        Box::pin(async move {
            entries.sort_by_key(|entry| entry.extent.blob);
            let mut surveys = Vec::with_capacity(entries.len());
            let mut windows = Vec::new();
            let mut listed_group = None;
            for entry in entries {
                let blob = entry.extent.blob;
                let Some(group) = layout.placement_group(blob.placement_group()) else {
                    continue;
                };
                if listed_group.replace(group.id) != Some(group.id) {
                    windows.clear();
                }
                self.cover(&mut windows, layout, blob, LOOKUP_WINDOW_LEN)
                    .await;
                surveys.push(survey_of(entry, layout, group, &windows));
            }
            // Shards are removed only after their blob has lost its reference. So the references are read after
            // the disks: a blob that still has one was not being deleted.
            let deleted = self.deleted(&surveys).await?;
            surveys.retain(|survey| !deleted.contains(&survey.entry.extent.blob));
            Ok(surveys)
        })
    }

    /// Lists the holders of `from`'s placement group whose window is missing or ends before `from`.
    pub(crate) async fn cover(
        &self,
        windows: &mut Vec<Window>,
        layout: &Layout,
        from: BlobId,
        len: usize,
    ) {
        windows.retain(|window| window.end >= from);
        let mut missing = layout.holders(from.placement_group());
        missing.retain(|disk| windows.iter().all(|window| window.disk != *disk));
        let listings = missing
            .into_iter()
            .map(|disk| self.lister.window(layout, disk, from, len));
        windows.extend(join_all(listings).await);
    }

    /// Returns the blobs among `surveys` that are not in place and no longer referenced.
    async fn deleted(&self, surveys: &[BlobSurvey]) -> Result<HashSet<BlobId>, QueryError> {
        let mut suspects: BTreeMap<GroupId, Vec<BlobId>> = BTreeMap::new();
        for survey in surveys.iter().filter(|survey| !survey.is_in_place()) {
            let blob = survey.entry.extent.blob;
            suspects.entry(blob.group()).or_default().push(blob);
        }
        let queries = suspects
            .iter()
            .map(|(group, blobs)| self.blobs.unreferenced(*group, blobs));
        Ok(try_join_all(queries).await?.into_iter().flatten().collect())
    }
}

/// Looks a blob up in windows that cover it.
pub(crate) fn survey_of(
    entry: BlobEntry,
    layout: &Layout,
    group: &PlacementGroup,
    windows: &[Window],
) -> BlobSurvey {
    let shards = entry.extent.shards();
    let shards = shards.filter_map(|shard| Some((group.members.get(usize::from(shard))?, shard)));
    let shards = shards.map(|(member, shard)| {
        let look_up = |disk: &DiskId| {
            let window = windows.iter().find(|window| window.disk == *disk);
            let presence = window.map(|window| window.presence(&entry.extent, shard));
            (*disk, presence.unwrap_or(Presence::Unreachable))
        };
        ShardSurvey {
            member: look_up(member),
            sources: layout
                .sources(group.id, shard)
                .iter()
                .map(look_up)
                .collect(),
        }
    });
    let shards = shards.collect();
    BlobSurvey { entry, shards }
}
