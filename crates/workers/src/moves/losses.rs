//! Decides when a placement group that has lost more disks than it has parity gets new members.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cairn_cluster_client::QueryError;
use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::PlacementGroup;
use cairn_types::id::{BlobId, DiskId, PlacementGroupId};

use super::is_given_up;
use crate::coordinator::Term;

/// Number of blobs per query. A group that stays blocked costs one page per round.
const PAGE_LEN: u32 = 100;

/// Positions of the searches for unreadable blobs, by group and lost holders; `None` if no such blob is left.
#[derive(Debug, Default)]
pub(super) struct Losses(BTreeMap<(PlacementGroupId, BTreeSet<DiskId>), Option<BlobId>>);

impl Losses {
    /// Forgets the searches of all other groups.
    pub(super) fn keep_only(&mut self, groups: &[&PlacementGroup]) {
        self.0
            .retain(|(id, _), _| groups.iter().any(|group| group.id == *id));
    }

    /// Returns whether a group has nothing that only the return of its unavailable holders could save.
    pub(super) async fn is_beyond_loss(
        &mut self,
        term: &Term<'_>,
        layout: &Arc<Layout>,
        group: PlacementGroupId,
    ) -> Result<bool, QueryError> {
        let mut lost: BTreeSet<DiskId> = layout.holders(group).into_iter().collect();
        lost.retain(|disk| !term.disks.is_readable(*disk));
        if !lost.iter().all(|disk| is_given_up(term, layout, *disk)) {
            return Ok(false);
        }
        let start = Some(BlobId::first_in(group));
        let position = self.0.entry((group, lost)).or_insert(start);
        let Some(from) = *position else {
            return Ok(true);
        };
        let scan = term.surveyor.scan_from(Arc::clone(layout), from);
        let mut scan = scan.with_page_len(PAGE_LEN);
        while let Some(page) = scan.next_page().await? {
            if let Some(blob) = page.blobs.iter().find(|blob| !blob.is_readable()) {
                *position = Some(blob.entry.extent.blob);
                return Ok(false);
            }
            *position = scan.position();
        }
        Ok(true)
    }
}
