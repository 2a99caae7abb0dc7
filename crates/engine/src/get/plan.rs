//! Read plans, which map a byte range of a version to the blobs and stripes that store it.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use cairn_client::{QueryError, Uploads};
use cairn_erasure::{CellSlice, FRAME_LEN, Geometry, codec};
use cairn_types::id::{BlobId, UploadId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::PartContent;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::{Content, Extent, ObjectVersion, PartSpan};

use super::holders::Holders;
use crate::engine::SharedEngine;
use crate::error::ReadError;

/// Maximum number of parts that one metadata query returns.
const PARTS_PER_PAGE: u32 = 1000;

/// Geometry of a blob and the disks that hold its shards.
#[derive(Debug)]
pub(crate) struct BlobLocation {
    pub(crate) blob: BlobId,
    pub(crate) geometry: Geometry,
    pub(crate) holders: Holders,
}

/// Contiguous part of the requested bytes that is stored in one place.
#[derive(Debug)]
pub(crate) enum Section {
    /// Bytes from the metadata record.
    Inline(Bytes),
    Blob {
        location: Arc<BlobLocation>,
        /// Byte range within the blob.
        range: Range<u64>,
    },
}

/// Single read from one stripe. It covers all the requested bytes in that stripe, or only one cell or frame
/// (see `ReadSize`).
#[derive(Debug, Clone)]
pub(crate) struct StripeRead {
    pub(crate) location: Arc<BlobLocation>,
    /// Number of the stripe in the blob, from 0.
    pub(crate) stripe: u32,
    /// Byte ranges to read, in order. There is at most one per data cell.
    pub(crate) slices: Vec<CellSlice>,
}

/// Maximum extent of a single read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReadSize {
    /// The rest of the current stripe.
    Stripe,
    /// The rest of the current cell.
    Cell,
    /// The rest of the current frame.
    Frame,
}

/// Next step of a `ReadPlan`: either inline bytes or a read from a stripe.
#[derive(Debug, Clone)]
pub(super) enum ReadStep {
    Inline(Bytes),
    Stripe(StripeRead),
}

/// Requested bytes of a version as a sequence of sections, and the current position in them.
#[derive(Debug)]
pub(crate) struct ReadPlan {
    sections: Arc<[Section]>,
    /// Index of the current section.
    section: usize,
    /// Position within the blob or the inline bytes of the current section.
    offset: u64,
    /// Index of the first section that is not delivered completely, shared with the task that pins blobs.
    undelivered_section: Arc<AtomicUsize>,
    /// Number of bytes already delivered from the section at `undelivered_section`.
    delivered_len: u64,
}

impl StripeRead {
    /// Returns the number of bytes to read from disks, which is rounded up to whole frames.
    pub(crate) fn len(&self) -> usize {
        self.slices.iter().map(|slice| slice.frames_len).sum()
    }

    /// Returns the number of requested bytes, without the rounding to whole frames.
    fn requested_len(&self) -> u64 {
        let requested: usize = self.slices.iter().map(|slice| slice.take).sum();
        u64::try_from(requested).expect("at most a stripe")
    }
}

impl ReadPlan {
    /// Creates the plan for `range` of a version.
    ///
    /// All requested parts of a multipart object are looked up before the first byte is read. If the version
    /// is replaced later, the rows of its parts are removed at once, but their blobs stay readable for a
    /// while. There are at most 10,000 rows of about 200 bytes.
    pub(crate) async fn for_version(
        shared: &SharedEngine,
        uploads: &Uploads,
        bucket: &Arc<BucketEntry>,
        version: &ObjectVersion,
        range: Range<u64>,
    ) -> Result<Self, ReadError> {
        if range.start > range.end || range.end > version.len {
            return Err(ReadError::Range {
                start: range.start,
                end: range.end,
                len: version.len,
            });
        }
        let mut builder = PlanBuilder::new(shared, range);
        match &version.content {
            Content::Inline(bytes) => builder.push_inline(bytes)?,
            Content::Extents(extents) => builder.push_extents(extents).await?,
            Content::Parts { upload, parts } => {
                let rows = PartRows {
                    // The request was authorized when the version's record was read. A later change of the
                    // bucket's settings must not abort it, so no settings guard is used.
                    uploads: uploads.unguarded(),
                    bucket,
                    key: &version.key,
                    upload: *upload,
                };
                // Boxed because this future is large, and most objects have no parts.
                Box::pin(builder.push_parts(&rows, parts)).await?;
            }
        }
        builder.finish(version.len)
    }

    /// Creates the plan for all bytes of blobs that no version refers to yet.
    pub(super) async fn for_extents(
        shared: &SharedEngine,
        extents: &[Extent],
        len: u64,
    ) -> Result<Self, ReadError> {
        let mut builder = PlanBuilder::new(shared, 0..len);
        builder.push_extents(extents).await?;
        builder.finish(len)
    }

    /// Returns the next step without advancing, or `None` at the end.
    pub(super) fn peek(&self, size: ReadSize) -> Option<ReadStep> {
        Some(match self.sections.get(self.section)? {
            Section::Inline(bytes) => {
                let offset = usize::try_from(self.offset).expect("within the bytes");
                ReadStep::Inline(bytes.slice(offset..))
            }
            Section::Blob { location, range } => {
                let (stripe, end) = self.next_read(location, range, size);
                let slices = location.geometry.slices(self.offset..end);
                ReadStep::Stripe(StripeRead {
                    location: Arc::clone(location),
                    stripe,
                    slices: slices.collect(),
                })
            }
        })
    }

    /// Moves the position to the end of `step`, which `peek` returned.
    pub(super) fn advance(&mut self, step: &ReadStep) {
        let index = self.section;
        if let (Some(Section::Blob { range, .. }), ReadStep::Stripe(read)) =
            (self.sections.get(index), step)
        {
            let end = self.offset + read.requested_len();
            if end < range.end {
                self.offset = end;
                return;
            }
        }
        self.offset = first_offset(&self.sections, index + 1);
        self.section = index + 1;
    }

    /// Records that the next `len` bytes were delivered, so that `rewind` does not go back to them. The bytes
    /// must all be in one section.
    pub(super) fn record_delivery(&mut self, len: usize) {
        let index = self.undelivered_section.load(Ordering::Relaxed);
        let section_len = match self.sections.get(index) {
            Some(Section::Blob { range, .. }) => range.end - range.start,
            Some(Section::Inline(bytes)) => bytes.len() as u64,
            None => return,
        };
        self.delivered_len += len as u64;
        if self.delivered_len == section_len {
            self.delivered_len = 0;
            self.undelivered_section.store(index + 1, Ordering::Relaxed);
        }
    }

    /// Moves the position back to the first byte that was not delivered.
    pub(super) fn rewind(&mut self) {
        self.section = self.undelivered_section.load(Ordering::Relaxed);
        self.offset = first_offset(&self.sections, self.section) + self.delivered_len;
    }

    /// Returns whether any of the bytes are stored on disks.
    pub(crate) fn has_blobs(&self) -> bool {
        let mut sections = self.sections.iter();
        sections.any(|section| matches!(section, Section::Blob { .. }))
    }

    /// Returns all sections, and the shared index of the first one that is not delivered completely.
    pub(crate) fn progress(&self) -> (Arc<[Section]>, Arc<AtomicUsize>) {
        (
            Arc::clone(&self.sections),
            Arc::clone(&self.undelivered_section),
        )
    }

    /// Returns the number of the stripe at the current position, and the blob offset at which the next read
    /// ends if it is limited to `size`.
    fn next_read(&self, location: &BlobLocation, range: &Range<u64>, size: ReadSize) -> (u32, u64) {
        let Some(first) = location.geometry.slices(self.offset..range.end).next() else {
            return (0, range.end);
        };
        let after = |len: usize| self.offset + u64::try_from(len).expect("at most a cell");
        let end = match size {
            ReadSize::Stripe => location.geometry.stripe_range(first.stripe).end,
            ReadSize::Cell => after(first.take),
            ReadSize::Frame => after(first.take.min(FRAME_LEN - first.skip)),
        };
        (first.stripe, end.min(range.end))
    }
}

fn first_offset(sections: &[Section], index: usize) -> u64 {
    match sections.get(index) {
        Some(Section::Blob { range, .. }) => range.start,
        Some(Section::Inline(_)) | None => 0,
    }
}

/// Builder for a `ReadPlan`. The caller pushes the contents of a version in order, and the builder keeps the
/// sections that overlap `range`.
struct PlanBuilder<'a> {
    shared: &'a SharedEngine,
    range: Range<u64>,
    /// Number of bytes of the version that were pushed, including those outside the range.
    pushed_len: u64,
    sections: Vec<Section>,
}

impl<'a> PlanBuilder<'a> {
    fn new(shared: &'a SharedEngine, range: Range<u64>) -> Self {
        Self {
            shared,
            range,
            pushed_len: 0,
            sections: Vec::new(),
        }
    }

    fn finish(self, len: u64) -> Result<ReadPlan, ReadError> {
        if self.pushed_len != len {
            return Err(invalid_record("its length does not match its contents"));
        }
        let sections: Arc<[Section]> = self.sections.into();
        let offset = first_offset(&sections, 0);
        Ok(ReadPlan {
            sections,
            section: 0,
            offset,
            undelivered_section: Arc::default(),
            delivered_len: 0,
        })
    }

    /// Advances over the next `len` bytes of the version. Returns the part of them that is in the requested
    /// range, relative to their start, or `None` if there is no overlap.
    fn push_len(&mut self, len: u64) -> Option<Range<u64>> {
        let begin = self.pushed_len;
        self.pushed_len = begin.saturating_add(len);
        let start = self.range.start.max(begin);
        let end = self.range.end.min(self.pushed_len);
        (start < end).then(|| start - begin..end - begin)
    }

    fn push_inline(&mut self, bytes: &Bytes) -> Result<(), ReadError> {
        let len =
            u64::try_from(bytes.len()).map_err(|_| invalid_record("inline bytes too long"))?;
        if let Some(range) = self.push_len(len) {
            let within = |at: u64| usize::try_from(at).expect("at most the length of the bytes");
            let requested = bytes.slice(within(range.start)..within(range.end));
            self.sections.push(Section::Inline(requested));
        }
        Ok(())
    }

    async fn push_extents(&mut self, extents: &[Extent]) -> Result<(), ReadError> {
        for extent in extents {
            if let Some(range) = self.push_len(extent.plain_len) {
                let location = Arc::new(locate(self.shared, extent).await?);
                self.sections.push(Section::Blob { location, range });
            }
        }
        Ok(())
    }

    async fn push_parts(
        &mut self,
        rows: &PartRows<'_>,
        spans: &[PartSpan],
    ) -> Result<(), ReadError> {
        let mut page = VecDeque::new();
        for span in spans {
            let is_requested = self.pushed_len < self.range.end
                && self.pushed_len.saturating_add(span.len) > self.range.start;
            if !is_requested {
                self.push_len(span.len);
                continue;
            }
            if page.is_empty() {
                page.extend(rows.starting_at(span.number).await?);
            }
            // Completing an upload removes all parts that are not in the object, so there is one row for each
            // span. A missing row shows that the version was replaced or removed.
            let part = page
                .pop_front()
                .filter(|part| part.number == span.number && part.len == span.len)
                .ok_or(ReadError::Superseded)?;
            match &part.content {
                Content::Inline(bytes) => self.push_inline(bytes)?,
                Content::Extents(extents) => self.push_extents(extents).await?,
                Content::Parts { .. } => return Err(invalid_record("a part has nested parts")),
            }
        }
        Ok(())
    }
}

/// Metadata rows of the parts of one completed upload.
struct PartRows<'a> {
    uploads: Uploads,
    bucket: &'a Arc<BucketEntry>,
    key: &'a ObjectKey,
    upload: UploadId,
}

impl PartRows<'_> {
    /// Reads a page of rows in ascending order, starting with part `number`.
    async fn starting_at(&self, number: u16) -> Result<Vec<PartContent>, QueryError> {
        let (bucket, key, upload) = (self.bucket, self.key, self.upload);
        self.uploads
            .part_contents(bucket, key, upload, number, PARTS_PER_PAGE)
            .await
    }
}

/// Looks up the disks of an extent's blob, and checks that this version of the software supports its format.
async fn locate(shared: &SharedEngine, extent: &Extent) -> Result<BlobLocation, ReadError> {
    if extent.codec != 0 || extent.cipher != 0 || extent.plain_len != extent.stored_len {
        return Err(invalid_record("unknown compression or encryption"));
    }
    if extent.erasure_code != codec::REED_SOLOMON {
        return Err(invalid_record("unknown erasure code"));
    }
    let geometry = Geometry::new(extent.profile, extent.cell_len, extent.stored_len)
        .map_err(|error| invalid_record(&error.to_string()))?;
    let id = extent.blob.placement_group();
    let mut layout = shared.topology.current();
    if layout.placement_group(id).is_none() {
        layout = shared.topology.refresh().await?;
    }
    // A placement group is removed only when no version refers to it any more.
    let group = layout.placement_group(id).ok_or(ReadError::Superseded)?;
    if group.members.len() != extent.profile.width() {
        return Err(invalid_record(
            "its placement group has the wrong number of disks",
        ));
    }
    Ok(BlobLocation {
        blob: extent.blob,
        geometry,
        holders: Holders::new(&layout, id),
    })
}

fn invalid_record(reason: &str) -> ReadError {
    ReadError::Record {
        reason: reason.to_owned(),
    }
}
