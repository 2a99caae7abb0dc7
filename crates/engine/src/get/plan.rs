//! Read plans, which map a byte range of a version to the blobs and stripes that store it.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use cairn_crypto::DataKey;
use cairn_crypto::body::{BodyKey, Decryptor, PackageId, PackageRun};
use cairn_erasure::{FRAME_LEN, Geometry, codec};
use cairn_types::encryption::{AES_256_GCM, decrypted_len, encrypted_len};
use cairn_types::id::UploadId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{PartContent, UploadKey};
use cairn_types::object::{Content, Extent, ObjectVersion, PartSpan};

use super::blob::{BlobLocation, BlobRead, ReadSize};
use super::holders::Holders;
use super::parts::PartRows;
use crate::engine::SharedEngine;
use crate::error::ReadError;

/// Maximum number of parts that one metadata query returns.
pub(crate) const PARTS_PER_PAGE: u32 = 1000;

/// Form in which the bytes of a version are read. Ranges and lengths count the bytes of that form.
#[derive(Debug)]
pub(crate) enum ReadForm {
    /// Bytes as they are stored.
    Stored { is_encrypted: bool },
    /// Clear text of an encrypted version.
    Decrypted(BodyKey),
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

/// Next step of a `ReadPlan`: either inline bytes or a read from a stripe.
#[derive(Debug, Clone)]
pub(super) enum ReadStep {
    Inline(Bytes),
    Stripe(BlobRead),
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

impl ReadForm {
    /// Returns the form that yields the bytes as the client has written them.
    pub(crate) fn clear(version: &ObjectVersion, key: Option<&DataKey>) -> Result<Self, ReadError> {
        match (&version.headers.encryption, key) {
            (None, _) => Ok(Self::Stored {
                is_encrypted: false,
            }),
            (Some(_), Some(key)) => Ok(Self::Decrypted(BodyKey::new(key))),
            (Some(_), None) => Err(ReadError::KeyRequired),
        }
    }

    fn key(&self) -> Option<&BodyKey> {
        match self {
            Self::Stored { .. } => None,
            Self::Decrypted(key) => Some(key),
        }
    }

    /// Returns the length of a body or blob with `plain_len` bytes of clear text.
    fn len_of(&self, plain_len: u64) -> u64 {
        match self {
            Self::Stored { is_encrypted: true } => encrypted_len(plain_len),
            Self::Stored {
                is_encrypted: false,
            }
            | Self::Decrypted(_) => plain_len,
        }
    }

    fn len_of_version(&self, version: &ObjectVersion) -> u64 {
        match (self, &version.content) {
            (Self::Stored { is_encrypted: true }, Content::Parts { parts, .. }) => {
                parts.iter().map(|span| self.len_of(span.len)).sum()
            }
            _ => self.len_of(version.len),
        }
    }

    /// Checks that a blob is encrypted if and only if its version is.
    fn check(&self, extent: &Extent) -> Result<(), ReadError> {
        let expected = match self {
            Self::Stored {
                is_encrypted: false,
            } => (0, extent.plain_len),
            Self::Stored { is_encrypted: true } | Self::Decrypted(_) => {
                (AES_256_GCM, encrypted_len(extent.plain_len))
            }
        };
        if extent.codec != 0 || (extent.cipher, extent.stored_len) != expected {
            return Err(invalid_record("unexpected compression or encryption"));
        }
        Ok(())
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
        rows: PartRows<'_>,
        version: &ObjectVersion,
        range: Range<u64>,
        form: ReadForm,
    ) -> Result<Self, ReadError> {
        // The bodies of an ongoing restore are not verified yet.
        if version
            .archive
            .as_ref()
            .is_some_and(|archive| !archive.is_restored())
        {
            return Err(ReadError::Archived);
        }
        let Range { start, end } = range.clone();
        let len = form.len_of_version(version);
        if start > end || end > len {
            return Err(ReadError::Range { start, end, len });
        }
        let mut builder = PlanBuilder::new(shared, range, form);
        match &version.content {
            Content::Inline(bytes) => builder.push_inline(bytes, 0)?,
            Content::Extents(extents) => builder.push_extents(extents, 0).await?,
            Content::Archived => return Err(ReadError::Archived),
            Content::Parts { upload, parts, .. } => {
                let known = &version.first_parts;
                // Boxed because this future is large, and most objects have no parts.
                Box::pin(builder.push_parts(rows, &version.key, *upload, parts, known)).await?;
            }
        }
        builder.finish(len)
    }

    /// Creates the plan for `range` of the source that an upload holds. `spans` are the parts of that source.
    pub(super) async fn for_slice(
        shared: &SharedEngine,
        rows: PartRows<'_>,
        upload: &UploadKey,
        spans: &[PartSpan],
        range: Range<u64>,
        form: ReadForm,
    ) -> Result<Self, ReadError> {
        let mut builder = PlanBuilder::new(shared, range, form);
        builder
            .push_parts(rows, &upload.key, upload.upload, spans, &[])
            .await?;
        builder.finish(spans.iter().map(|span| span.len).sum())
    }

    /// Creates the plan for all `len` stored bytes of some blobs of one body.
    pub(super) async fn for_extents(
        shared: &SharedEngine,
        extents: &[Extent],
        len: u64,
    ) -> Result<Self, ReadError> {
        let is_encrypted = extents.iter().any(|extent| extent.cipher != 0);
        let mut builder = PlanBuilder::new(shared, 0..len, ReadForm::Stored { is_encrypted });
        builder.push_extents(extents, 0).await?;
        builder.finish(len)
    }

    /// Creates the plan for all `len` bytes of clear text of an encrypted body that is staged as `part`.
    pub(super) async fn for_staged_part(
        shared: &SharedEngine,
        content: &Content,
        len: u64,
        key: &DataKey,
        part: u16,
    ) -> Result<Self, ReadError> {
        let mut builder = PlanBuilder::new(shared, 0..len, ReadForm::Decrypted(BodyKey::new(key)));
        builder.push_body(content, part).await?;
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
                ReadStep::Stripe(location.first_read(self.offset..range.end, size))
            }
        })
    }

    /// Returns the blob at the position, or `None` for inline bytes and at the end.
    pub(super) fn blob(&self) -> Option<&BlobLocation> {
        match self.sections.get(self.section)? {
            Section::Inline(_) => None,
            Section::Blob { location, .. } => Some(location),
        }
    }

    /// Returns the next reads of the blob at the position, without advancing: as many stripes as fit into `len` bytes,
    /// or else as many frames of a cell, but at least one frame. Returns none for inline bytes and at the end.
    pub(super) fn peek_within(&self, len: usize) -> Vec<BlobRead> {
        let Some(Section::Blob { location, range }) = self.sections.get(self.section) else {
            return Vec::new();
        };
        let mut reads = Vec::new();
        let mut offset = self.offset;
        let mut rest_len = len;
        while offset < range.end && rest_len > 0 {
            let read = location.first_read(offset..range.end, ReadSize::Stripe);
            if read.len() > rest_len {
                break;
            }
            rest_len -= read.len();
            offset += read.requested_len();
            reads.push(read);
        }
        if reads.is_empty() {
            let frames = |count| location.first_read(offset..range.end, ReadSize::Frames(count));
            let mut candidates = (2..=len / FRAME_LEN).rev().map(frames);
            let fitting = candidates.find(|read| read.len() <= len);
            reads.push(fitting.unwrap_or_else(|| frames(1)));
        }
        reads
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

    /// Returns whether the position is at the start of a section, or at the end.
    pub(super) fn is_between_sections(&self) -> bool {
        self.offset == first_offset(&self.sections, self.section)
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
    form: ReadForm,
    /// Number of bytes of the version that were pushed, including those outside the range.
    pushed_len: u64,
    sections: Vec<Section>,
}

impl<'a> PlanBuilder<'a> {
    fn new(shared: &'a SharedEngine, range: Range<u64>, form: ReadForm) -> Self {
        Self {
            shared,
            range,
            form,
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

    fn push_inline(&mut self, bytes: &Bytes, part: u16) -> Result<(), ReadError> {
        let len = bytes.len() as u64;
        if let Some(key) = self.form.key().cloned() {
            let plain_len =
                decrypted_len(len).ok_or_else(|| invalid_record("its inline bytes are cut"))?;
            if let Some(wanted) = self.push_len(plain_len) {
                let run = PackageRun {
                    first: PackageId::first_of(part),
                    stored_len: len,
                    wanted,
                };
                let plain = Decryptor::new(&key, [run]).finish([bytes.clone()])?;
                self.sections.extend(plain.into_iter().map(Section::Inline));
            }
        } else if let Some(range) = self.push_len(len) {
            let within = |at: u64| usize::try_from(at).expect("at most the length of the bytes");
            let requested = bytes.slice(within(range.start)..within(range.end));
            self.sections.push(Section::Inline(requested));
        }
        Ok(())
    }

    /// Pushes all blobs of one body.
    async fn push_extents(&mut self, extents: &[Extent], part: u16) -> Result<(), ReadError> {
        let mut first = PackageId::first_of(part);
        for extent in extents {
            if let Some(range) = self.push_len(self.form.len_of(extent.plain_len)) {
                self.form.check(extent)?;
                let decryption = self.form.key().map(|key| (key.clone(), first));
                let location = Arc::new(locate(self.shared, extent, decryption).await?);
                self.sections.push(Section::Blob { location, range });
            }
            first = first.at_offset(extent.plain_len);
        }
        Ok(())
    }

    /// Pushes the parts `spans`, and looks up the requested ones whose rows are not in `known`.
    async fn push_parts(
        &mut self,
        rows: PartRows<'_>,
        key: &ObjectKey,
        upload: UploadId,
        spans: &[PartSpan],
        known: &[PartContent],
    ) -> Result<(), ReadError> {
        let mut page = VecDeque::new();
        for (index, span) in spans.iter().enumerate() {
            let len = self.form.len_of(span.len);
            let is_requested = self.pushed_len < self.range.end
                && self.pushed_len.saturating_add(len) > self.range.start;
            if !is_requested {
                self.push_len(len);
                continue;
            }
            if page.is_empty() {
                let from_here = known.iter().skip_while(|part| part.number != span.number);
                page.extend(from_here.cloned());
            }
            if page.is_empty() {
                let limit = self.page_len(spans.iter().skip(index));
                page.extend(rows.page(key, upload, span.number, limit).await?);
            }
            // Completing an upload removes all parts that are not in the object, so there is one row for each
            // span. A missing row shows that the version was replaced or removed.
            let part = page
                .pop_front()
                .filter(|part| part.number == span.number && part.len == span.len)
                .ok_or(ReadError::Superseded)?;
            self.push_body(&part.content, part.number).await?;
        }
        Ok(())
    }

    /// Returns how many of the next parts reach into the requested range, up to `PARTS_PER_PAGE`.
    fn page_len<'s>(&self, next: impl Iterator<Item = &'s PartSpan>) -> u32 {
        let mut end = self.pushed_len;
        let mut count = 0;
        for span in next {
            if end >= self.range.end || count == PARTS_PER_PAGE {
                break;
            }
            end = end.saturating_add(self.form.len_of(span.len));
            count += 1;
        }
        count
    }

    async fn push_body(&mut self, content: &Content, part: u16) -> Result<(), ReadError> {
        match content {
            Content::Inline(bytes) => self.push_inline(bytes, part),
            Content::Extents(extents) => self.push_extents(extents, part).await,
            Content::Archived => Err(ReadError::Archived),
            Content::Parts { .. } => Err(invalid_record("a part has nested parts")),
        }
    }
}

/// Looks up the disks of an extent's blob, and checks that this version of the software supports its format.
async fn locate(
    shared: &SharedEngine,
    extent: &Extent,
    decryption: Option<(BodyKey, PackageId)>,
) -> Result<BlobLocation, ReadError> {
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
    if extent
        .pool_profile()
        .is_none_or(|pool| pool.width() != group.members.len())
    {
        return Err(invalid_record(
            "its placement group has the wrong number of disks",
        ));
    }
    Ok(BlobLocation {
        blob: extent.blob,
        geometry,
        holders: Holders::new(&layout, extent),
        decryption,
    })
}

pub(crate) fn invalid_record(reason: &str) -> ReadError {
    ReadError::Record {
        reason: reason.to_owned(),
    }
}
