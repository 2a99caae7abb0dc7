//! One step of a deletion, with a bounded amount of work.

use cairn_s3::xml::writer::XmlWriter;
use http::Method;

use super::Deletion;
use crate::error::{Failure, Failures};
use crate::objects::item::Item;
use crate::objects::listing::{Cursor, ENTRIES_MAX};
use crate::objects::lock::BYPASS_HEADER;
use crate::{Context, Link, PageError, S3Request, text};

/// Maximum number of listings in a step, which limits the time for many small folders.
const LISTINGS_MAX: usize = 100;

/// State of a deletion, which travels in the query of the next step.
pub(super) struct Progress {
    /// Index of the first unfinished item.
    pub(super) position: usize,
    /// Position within that item, if it is a folder. Keys that were refused are not tried again.
    cursor: Cursor,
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
            position: number("position")?,
            cursor: Cursor::of(context),
            deleted: number("deleted")?,
            refused: number("refused")?,
        })
    }

    pub(super) fn add_to(&self, link: Link) -> Link {
        self.cursor
            .add_to(link)
            .with("position", self.position)
            .with("deleted", self.deleted)
            .with("refused", self.refused)
    }

    /// Deletes up to `ENTRIES_MAX` further objects or versions.
    pub(super) async fn advance(
        &mut self,
        deletion: &Deletion<'_>,
    ) -> Result<Vec<Failure>, PageError> {
        let batch = self.next_batch(deletion).await?;
        if batch.is_empty() {
            return Ok(Vec::new());
        }
        let refusals = delete(deletion, &batch).await?;
        self.deleted = self.deleted.saturating_add(batch.len() - refusals.len());
        self.refused = self.refused.saturating_add(refusals.len());
        Ok(refusals)
    }

    /// Returns the next objects and versions, with the folders replaced by their contents.
    async fn next_batch(&mut self, deletion: &Deletion<'_>) -> Result<Vec<Item>, PageError> {
        let (mut batch, mut listings) = (Vec::new(), 0);
        while batch.len() < ENTRIES_MAX
            && listings < LISTINGS_MAX
            && let Some(item) = deletion.items.get(self.position)
        {
            let next = if let Some(listing) = deletion.contents(item) {
                listings += 1;
                let page = listing
                    .page(deletion.context, &self.cursor, ENTRIES_MAX - batch.len())
                    .await?;
                batch.extend(
                    page.entries
                        .iter()
                        .map(|entry| entry.item(listing.with_versions)),
                );
                page.next
            } else {
                batch.push(item.clone());
                None
            };
            self.position += usize::from(next.is_none());
            self.cursor = next.unwrap_or_default();
        }
        Ok(batch)
    }
}

async fn delete(deletion: &Deletion<'_>, items: &[Item]) -> Result<Vec<Failure>, PageError> {
    let mut document = XmlWriter::with_root("Delete");
    document.text("Quiet", "true");
    for item in items {
        document.open("Object");
        document.text("Key", item.path());
        document.optional_text("VersionId", item.version());
        document.close("Object");
    }
    let mut request = S3Request::bucket(Method::POST, &deletion.folder.bucket)
        .flag("delete")
        .body(document.finish());
    if deletion.bypasses_governance() {
        request = request.header(BYPASS_HEADER, true);
    }
    Ok(deletion
        .context
        .s3(request)
        .await?
        .read::<Failures>()?
        .Error)
}
