//! Layout of a blob in stripes and cells.

use std::ops::Range;

use cairn_types::cluster::Profile;

use crate::frame::FRAME_LEN;

/// Maximum length of a blob: 1 GiB. Longer objects consist of several blobs.
pub const BLOB_LEN_MAX: u64 = 1 << 30;

/// Maximum length of a cell: 1 MiB, which fits one message on the wire.
pub const CELL_LEN_MAX: u32 = 1 << 20;

/// Default length of a cell in bytes. With 1 MiB cells, reading a small range of a large object touches only
/// a few disks.
pub const DEFAULT_CELL_LEN: u32 = 1024 * 1024;

/// Maximum number of stripes in a blob, and so of cells in a shard. The limit bounds the memory for a shard's
/// row in the index. It shortens blobs only if cells have less than 64 KiB.
pub const STRIPES_MAX: u32 = 16_384;

/// Alignment of cell lengths in bytes: a cache line, which suits SIMD kernels and disk records.
pub const CELL_ALIGN: u32 = 64;

/// Layout of one blob.
///
/// - Stripe `s` starts at byte `s·k·cell_len_max` of the blob.
/// - In every stripe but the last, each cell has `cell_len_max` bytes.
/// - In the last stripe, each cell has `ceil(rest / k)` bytes, rounded up to a multiple of [`CELL_ALIGN`].
///   The space after the end of the blob is filled with zeros.
/// - Data cell `c` starts at byte `c·cell_len` of its stripe. So each data cell is a contiguous part of the
///   blob, and a range of the blob touches few cells.
/// - Shard `j` consists of cell `j` of every stripe. All shards have the same length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Geometry {
    profile: Profile,
    cell_len_max: u32,
    blob_len: u64,
}

/// Invalid blob or cell length.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum GeometryError {
    /// The blob is longer than [`BLOB_LEN_MAX`], or empty. Empty objects are inline and have no blob.
    #[error("blob length must be 1 to {BLOB_LEN_MAX} bytes, got {0}")]
    BlobLen(u64),
    /// The cell length is 0, above [`CELL_LEN_MAX`], or not a multiple of [`CELL_ALIGN`].
    #[error(
        "cell length must be a multiple of {CELL_ALIGN} from {CELL_ALIGN} to {CELL_LEN_MAX}, got {0}"
    )]
    CellLen(u32),
}

/// Requested byte range within one data cell, together with the whole frames that must be read to get it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CellSlice {
    /// Index of the stripe in the blob.
    pub stripe: u32,
    /// Index of the data cell in the stripe, from 0 to k-1.
    pub cell: u8,
    /// Index of the first frame in the cell.
    pub first_frame: u32,
    /// Number of frames, at least 1.
    pub frame_count: u32,
    /// Total length of these frames in bytes.
    pub frames_len: usize,
    /// Offset of the requested bytes from the start of the first frame.
    pub skip: usize,
    /// Number of requested bytes, at least 1.
    pub take: usize,
}

impl Geometry {
    /// Computes the layout of a blob of `blob_len` bytes in cells of at most `cell_len_max` bytes.
    ///
    /// # Errors
    /// The blob is empty or too long, or the cell length is invalid.
    pub fn new(profile: Profile, cell_len_max: u32, blob_len: u64) -> Result<Self, GeometryError> {
        if blob_len == 0 || blob_len > BLOB_LEN_MAX {
            return Err(GeometryError::BlobLen(blob_len));
        }
        let is_cell_len = (CELL_ALIGN..=CELL_LEN_MAX).contains(&cell_len_max)
            && cell_len_max.is_multiple_of(CELL_ALIGN);
        if !is_cell_len {
            return Err(GeometryError::CellLen(cell_len_max));
        }
        Ok(Self {
            profile,
            cell_len_max,
            blob_len,
        })
    }

    /// Returns the layout of the same blob with the [narrow](Profile::narrow) form of its profile.
    #[must_use]
    pub const fn narrow(mut self) -> Self {
        self.profile = self.profile.narrow();
        self
    }

    /// Erasure profile of the blob.
    pub const fn profile(&self) -> Profile {
        self.profile
    }

    /// Length of the blob in bytes.
    pub const fn blob_len(&self) -> u64 {
        self.blob_len
    }

    /// Number of stripes, at least 1.
    pub fn stripe_count(&self) -> u32 {
        u32::try_from(self.blob_len.div_ceil(self.stripe_len_max()))
            .expect("a blob of 1 GiB has at most 2^24 stripes of 64 bytes")
    }

    /// Length in bytes of each data and parity cell of a stripe: a multiple of 64, at most 1 MiB.
    ///
    /// # Panics
    /// The blob has no such stripe.
    pub fn cell_len(&self, stripe: u32) -> usize {
        self.cell_len_for(self.stripe_plain_len(stripe))
    }

    /// Returns the cell length in bytes for a stripe that holds `plain_len` bytes of the blob.
    pub fn cell_len_for(&self, plain_len: usize) -> usize {
        let even = plain_len.div_ceil(self.profile.k());
        even.next_multiple_of(length(u64::from(CELL_ALIGN)))
    }

    /// Number of blob bytes in a stripe, without padding: at least 1, at most `k` times the cell length.
    ///
    /// # Panics
    /// The blob has no such stripe.
    pub fn stripe_plain_len(&self, stripe: u32) -> usize {
        length(self.plain_len(stripe))
    }

    /// Range of the blob that a stripe holds.
    ///
    /// # Panics
    /// The blob has no such stripe.
    pub fn stripe_range(&self, stripe: u32) -> Range<u64> {
        let start = u64::from(stripe) * self.stripe_len_max();
        start..start + self.plain_len(stripe)
    }

    /// Length of one shard in bytes: the sum of its cells.
    pub fn shard_len(&self) -> u64 {
        let last = self.stripe_count() - 1;
        u64::from(last) * u64::from(self.cell_len_max)
            + u64::try_from(self.cell_len(last)).expect("a cell is at most 1 MiB")
    }

    /// Returns the parts of data cells that make up `range` of the blob, in order. If the range extends past
    /// the end of the blob, only the part before the end counts. An empty range yields nothing.
    pub fn slices(&self, range: Range<u64>) -> impl Iterator<Item = CellSlice> + use<> {
        let geometry = *self;
        let end = range.end.min(self.blob_len);
        let mut at = range.start;
        std::iter::from_fn(move || {
            (at < end).then(|| {
                let slice = geometry.slice_at(at, end);
                at += u64::try_from(slice.take).expect("at most one cell");
                slice
            })
        })
    }

    /// Returns the longest part of `[at, end)` that lies in one cell; requires `at < end <= blob_len`.
    fn slice_at(&self, at: u64, end: u64) -> CellSlice {
        let stripe = u32::try_from(at / self.stripe_len_max()).expect("within the stripes");
        let cell_len = self.cell_len(stripe);
        let in_stripe = length(at % self.stripe_len_max());
        let cell = in_stripe / cell_len;
        let start = in_stripe % cell_len;
        let take = length((end - at).min(BLOB_LEN_MAX)).min(cell_len - start);
        let first_frame = start / FRAME_LEN;
        let frames_end = (start + take).next_multiple_of(FRAME_LEN).min(cell_len);
        let frames_len = frames_end - first_frame * FRAME_LEN;
        CellSlice {
            stripe,
            cell: u8::try_from(cell).expect("k is at most 8"),
            first_frame: u32::try_from(first_frame).expect("a cell has at most 16 frames"),
            frame_count: u32::try_from(frames_len.div_ceil(FRAME_LEN))
                .expect("a cell has at most 16 frames"),
            frames_len,
            skip: start - first_frame * FRAME_LEN,
            take,
        }
    }

    fn stripe_len_max(&self) -> u64 {
        u64::from(self.cell_len_max) * u64::try_from(self.profile.k()).expect("k is at most 8")
    }

    fn plain_len(&self, stripe: u32) -> u64 {
        let start = u64::from(stripe) * self.stripe_len_max();
        assert!(start < self.blob_len, "the blob has no stripe {stripe}");
        (self.blob_len - start).min(self.stripe_len_max())
    }
}

fn length(bytes: u64) -> usize {
    usize::try_from(bytes).expect("at most 1 GiB, which every machine that runs this can address")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn geometry(profile: &str, cell_len_max: u32, blob_len: u64) -> Geometry {
        Geometry::new(Profile::parse(profile).unwrap(), cell_len_max, blob_len).unwrap()
    }

    #[test]
    fn small_blob_has_one_stripe_of_small_cells() {
        for (len, cell_len) in [
            (1, 64),
            (63, 64),
            (64, 64),
            (256, 64),
            (257, 128),
            (20_000, 5056),
        ] {
            let cut = geometry("4+2", 1 << 20, len);
            assert_eq!(cut.stripe_count(), 1);
            assert_eq!(cut.cell_len(0), cell_len, "{len}");
            assert_eq!(cut.shard_len(), u64::try_from(cell_len).unwrap());
            assert_eq!(cut.stripe_plain_len(0), usize::try_from(len).unwrap());
        }
    }

    #[test]
    fn last_stripe_has_shorter_cells() {
        let cut = geometry("4+2", 1 << 20, (4 << 20) + 1);
        assert_eq!(cut.stripe_count(), 2);
        assert_eq!((cut.cell_len(0), cut.cell_len(1)), (1 << 20, 64));
        assert_eq!(cut.shard_len(), (1 << 20) + 64);
        assert_eq!(cut.stripe_range(1), (4 << 20)..(4 << 20) + 1);
        assert_eq!(geometry("4+2", 1 << 20, 4 << 20).stripe_count(), 1);
        assert_eq!(geometry("8+4", 1 << 20, BLOB_LEN_MAX).stripe_count(), 128);
    }

    #[test]
    fn invalid_lengths_are_rejected() {
        let profile = Profile::parse("2+1").unwrap();
        for len in [0, BLOB_LEN_MAX + 1] {
            assert_eq!(
                Geometry::new(profile, 64, len),
                Err(GeometryError::BlobLen(len))
            );
        }
        for cell in [0, 63, 65, CELL_LEN_MAX + 64, u32::MAX] {
            assert_eq!(
                Geometry::new(profile, cell, 1),
                Err(GeometryError::CellLen(cell))
            );
        }
    }

    proptest! {
        #[test]
        fn concatenated_slices_equal_the_range(
            profile in prop::sample::select(Profile::ALL.to_vec()),
            cell_blocks in 1_u32..3000,
            blob_len in 1_u64..3_000_000,
            bounds in (0_u64..3_100_000, 0_u64..3_100_000),
        ) {
            let cut = Geometry::new(profile, cell_blocks * 64, blob_len).unwrap();
            let start = bounds.0.min(bounds.1);
            let end = bounds.0.max(bounds.1);
            let mut at = start;
            for slice in cut.slices(start..end) {
                let cell_len = cut.cell_len(slice.stripe);
                let frame_start = usize::try_from(slice.first_frame).unwrap() * FRAME_LEN;
                prop_assert!(usize::from(slice.cell) < profile.k());
                prop_assert!(frame_start + slice.frames_len <= cell_len);
                let whole = slice.frames_len.is_multiple_of(FRAME_LEN);
                prop_assert!(whole || frame_start + slice.frames_len == cell_len);
                prop_assert_eq!(slice.frames_len.div_ceil(FRAME_LEN), usize::try_from(slice.frame_count).unwrap());
                prop_assert!(slice.skip < FRAME_LEN && slice.take > 0);
                prop_assert!(slice.skip + slice.take <= slice.frames_len);
                prop_assert!(slice.skip + slice.take + FRAME_LEN > slice.frames_len);
                let in_stripe = usize::from(slice.cell) * cell_len + frame_start + slice.skip;
                prop_assert_eq!(cut.stripe_range(slice.stripe).start + u64::try_from(in_stripe).unwrap(), at);
                at += u64::try_from(slice.take).unwrap();
                prop_assert!(at <= cut.stripe_range(slice.stripe).end);
            }
            prop_assert_eq!(at, end.min(blob_len).max(start));
        }

        #[test]
        fn stripes_cover_the_blob_with_little_padding(
            profile in prop::sample::select(Profile::ALL.to_vec()),
            cell_blocks in 1_u32..3000,
            blob_len in 1_u64..30_000_000,
        ) {
            let cut = Geometry::new(profile, cell_blocks * 64, blob_len).unwrap();
            let mut at = 0;
            let mut shard_len = 0;
            for stripe in 0..cut.stripe_count() {
                prop_assert_eq!(cut.stripe_range(stripe).start, at);
                at = cut.stripe_range(stripe).end;
                let cell_len = cut.cell_len(stripe);
                prop_assert!(cell_len * profile.k() >= cut.stripe_plain_len(stripe));
                prop_assert!(cell_len * profile.k() < cut.stripe_plain_len(stripe) + 65 * profile.k());
                prop_assert!(cell_len.is_multiple_of(64));
                shard_len += u64::try_from(cell_len).unwrap();
            }
            prop_assert_eq!(at, blob_len);
            prop_assert_eq!(shard_len, cut.shard_len());
        }
    }
}
