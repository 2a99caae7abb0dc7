//! Re-encoding of a version to the pool of another storage class, blob by blob.

use cairn_cluster_client::QueryError;
use cairn_cluster_client::topology::Layout;
use cairn_engine::Recoded;
use cairn_types::cluster::DiskHealth;
use cairn_types::id::{DiskId, PoolId};
use cairn_types::namespace::data::{UploadKey, extents};
use cairn_types::namespace::{DataQuery, DataView};
use cairn_types::object::{Content, ObjectVersion};
use cairn_types::storage_class::StorageClass;

use super::{TransferError, Transfers, VersionRef};

/// Maximum number of parts per query.
const PAGE_LEN: u32 = 100;

impl Transfers {
    /// Re-encodes the blobs that are outside the pool of `class`. So a repeated call continues the work.
    pub(super) async fn recode(
        &self,
        target: &VersionRef,
        version: &ObjectVersion,
        class: StorageClass,
    ) -> Result<(), TransferError> {
        let Content::Parts { upload, parts, .. } = &version.content else {
            return self.recode_body(target, &version.content, class).await;
        };
        let mut from = 0;
        while parts.last().is_some_and(|last| from <= last.number) {
            let query = DataQuery::PartContents {
                upload: UploadKey {
                    bucket: target.bucket,
                    key: target.key.clone(),
                    upload: *upload,
                },
                from,
                limit: PAGE_LEN,
            };
            let view = self.meta.query_data(target.group, query).await?;
            let DataView::PartContents(page) = view.value else {
                return Err(QueryError::unexpected_view().into());
            };
            from = page.last().ok_or(TransferError::Superseded)?.number + 1;
            for part in &page {
                self.recode_body(target, &part.content, class).await?;
            }
        }
        Ok(())
    }

    async fn recode_body(
        &self,
        target: &VersionRef,
        content: &Content,
        class: StorageClass,
    ) -> Result<(), TransferError> {
        for extent in extents(content) {
            let layout = self.topology.current();
            if layout.is_home(class, extent.blob.placement_group()) {
                continue;
            }
            if !has_whole_group(&layout, layout.pool_of(class))
                || !self.backup.has_room(&self.meta).await
            {
                return Err(TransferError::Postponed);
            }
            // Other versions keep their class, and with it the old blob. So does this object after a rename.
            let only = Some(target.version);
            if self.recoder.recode(extent, class, only).await? == Recoded::Superseded {
                return Err(TransferError::Superseded);
            }
            let moved = self.metrics.counter("cairn_transitioned_bytes_total", &[]);
            moved.inc_by(extent.plain_len);
        }
        Ok(())
    }
}

/// Whether all members of some group of a pool take shards. Otherwise a copy would be written only to be
/// rejected for its missing shards.
fn has_whole_group(layout: &Layout, pool: PoolId) -> bool {
    let takes_shards = |disk: &DiskId| {
        matches!(
            layout.condition(*disk).health,
            DiskHealth::In | DiskHealth::Slow
        )
    };
    let mut groups = layout.groups(layout.active_groups(pool));
    groups.any(|group| group.members.iter().all(takes_shards))
}
