//! Comparison of a stream with the root hashes of the blobs that have stored the same bytes.

use std::collections::VecDeque;

use bytes::Bytes;
use cairn_erasure::Geometry;
use cairn_erasure::frame::{ShardRoot, frame_hashes};
use cairn_types::object::Extent;

use crate::source::{DeclaredChecksums, Source};

/// Hashes bytes as the data shards of existing blobs. Parity follows from the data, so it is left out.
pub(super) struct RootCheck<'a> {
    /// Blobs that are not complete yet.
    blobs: VecDeque<&'a Extent>,
    has_differed: bool,
    /// Roots of the first blob so far, by cell index.
    roots: Vec<ShardRoot>,
    /// Number of the first blob's next stripe.
    stripe: u32,
    /// Start of that stripe.
    buffer: Vec<u8>,
}

/// Source whose bytes also go to a check.
pub(super) struct Tapped<'a, 'b, S> {
    pub(super) source: S,
    pub(super) check: Option<&'a mut RootCheck<'b>>,
}

impl<'a> RootCheck<'a> {
    pub(super) fn new(blobs: &'a [Extent]) -> Self {
        Self {
            blobs: blobs.iter().collect(),
            has_differed: false,
            roots: Vec::new(),
            stripe: 0,
            buffer: Vec::new(),
        }
    }

    /// Whether the bytes so far are exactly those of the blobs.
    pub(super) fn is_equal(&self) -> bool {
        self.blobs.is_empty() && !self.has_differed
    }

    fn update(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() && !self.has_differed {
            let layout = self.blobs.front().and_then(|blob| {
                let geometry = Geometry::new(blob.profile, blob.cell_len, blob.stored_len);
                Some((*blob, geometry.ok()?))
            });
            let Some((blob, geometry)) = layout else {
                self.has_differed = true;
                return;
            };
            let room = geometry.stripe_plain_len(self.stripe) - self.buffer.len();
            let (taken, rest) = bytes.split_at(room.min(bytes.len()));
            self.buffer.extend_from_slice(taken);
            bytes = rest;
            if taken.len() == room {
                self.end_stripe(blob, geometry);
            }
        }
    }

    fn end_stripe(&mut self, blob: &Extent, geometry: Geometry) {
        let k = blob.profile.k();
        let cell_len = geometry.cell_len(self.stripe);
        self.buffer.resize(k * cell_len, 0);
        self.roots.resize_with(k, ShardRoot::new);
        let cells = self.buffer.chunks(cell_len).zip(blob.shards());
        for (root, (cell, shard)) in self.roots.iter_mut().zip(cells) {
            root.update(&frame_hashes(blob.blob, self.stripe, shard, cell));
        }
        self.buffer.clear();
        self.stripe += 1;
        if self.stripe == geometry.stripe_count() {
            let computed = self.roots.drain(..).map(|root| root.finish());
            self.has_differed = !computed.eq(blob.roots.iter().copied().take(k));
            self.blobs.pop_front();
            self.stripe = 0;
        }
    }
}

impl<S: Source> Source for Tapped<'_, '_, S> {
    type Error = S::Error;

    async fn next(&mut self) -> Result<Option<Bytes>, S::Error> {
        let piece = self.source.next().await?;
        if let (Some(check), Some(piece)) = (&mut self.check, &piece) {
            check.update(piece);
        }
        Ok(piece)
    }

    fn declared(&self) -> DeclaredChecksums {
        self.source.declared()
    }
}
