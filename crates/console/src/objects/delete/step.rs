//! One step of a deletion, with a bounded amount of work.

use cairn_s3_client::{Request, Undeleted};

use super::Deletion;
use crate::objects::listing::{Cursor, ENTRIES_MAX, Entry};
use crate::objects::selection::Walk;
use crate::{Context, Link, PageError, text};

/// State of a deletion, which travels in the query of the next step.
pub(super) struct Progress {
    /// Keys that were refused are not tried again.
    pub(super) walk: Walk,
    pub(super) deleted: usize,
    pub(super) refused: usize,
}

impl Progress {
    pub(super) fn of(context: &Context) -> Result<Self, PageError> {
        let number = |name| {
            let number = context.optional(name).map_or(Ok(0), str::parse);
            number.map_err(|_| PageError::invalid(text::deletion::invalid_progress()))
        };
        Ok(Self {
            walk: Walk {
                position: number("position")?,
                cursor: Cursor::of(context),
            },
            deleted: number("deleted")?,
            refused: number("refused")?,
        })
    }

    pub(super) fn add_to(&self, link: Link) -> Link {
        self.walk
            .cursor
            .add_to(link)
            .with("position", self.walk.position)
            .with("deleted", self.deleted)
            .with("refused", self.refused)
    }

    /// Deletes up to `ENTRIES_MAX` further objects or versions.
    pub(super) async fn advance(
        &mut self,
        deletion: &Deletion<'_>,
    ) -> Result<Vec<Undeleted>, PageError> {
        let batch = self
            .walk
            .next_batch(
                deletion.context,
                &deletion.folder,
                &deletion.items,
                ENTRIES_MAX,
            )
            .await?;
        if batch.is_empty() {
            return Ok(Vec::new());
        }
        let refusals = delete(deletion, &batch).await?;
        self.deleted = self.deleted.saturating_add(batch.len() - refusals.len());
        self.refused = self.refused.saturating_add(refusals.len());
        Ok(refusals)
    }
}

async fn delete(deletion: &Deletion<'_>, entries: &[Entry]) -> Result<Vec<Undeleted>, PageError> {
    let objects = entries
        .iter()
        .map(|entry| (entry.key.as_str(), entry.version.as_deref()));
    let request = Request::delete_objects(deletion.folder.bucket.as_str(), objects)
        .bypassing_governance(deletion.bypasses_governance());
    Ok(deletion.context.client()?.delete_objects(request).await?)
}
