//! Computes parity cells from data cells, and restores lost cells from any `k` cells of a stripe.

use std::sync::LazyLock;

use bytes::{Bytes, BytesMut};
use cairn_types::cluster::Profile;
use reed_solomon_erasure::{Field, ReedSolomon};

use crate::field::VectorField;
use crate::frame::FRAME_LEN;

/// Id under which stored extents record this erasure code: systematic Reed–Solomon over GF(2⁸) with a
/// Vandermonde-derived matrix.
pub const REED_SOLOMON: u8 = 1;

/// Invalid input for encoding or reconstruction.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// The number of cells is wrong. Encoding needs `k` cells. Reconstruction needs `k + m`, with `None` for
    /// each lost cell.
    #[error("expected {expected} cells, got {got}")]
    CellCount {
        /// Number of cells that the profile requires.
        expected: usize,
        /// Number of cells that were passed.
        got: usize,
    },
    /// The cells have different lengths, or are empty.
    #[error("all cells of a stripe must have the same length, at least 1 byte")]
    CellLen,
    /// Fewer than `k` cells are present.
    #[error("restoring lost cells needs {needed} cells, only {present} are present")]
    TooFew {
        /// Number of cells that are needed: `k`.
        needed: usize,
        /// Number of cells that are present.
        present: usize,
    },
}

/// Choice of which missing cells to restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restore {
    /// Restore only data cells, which is enough for reads.
    Data,
    /// Restore both data and parity cells, as a repair requires.
    All,
}

/// Receiver of the number of a frame, and of that frame of each of the `k + m` cells, data first.
pub type FrameVisitor<'a> = dyn FnMut(u32, &[&[u8]]) + 'a;

/// Encoder and decoder for one erasure profile.
///
/// Encoding and restoring are CPU-bound, at 1 to 6 GB/s per core. Use the CPU pool for large cells.
pub trait ErasureCodec: Send + Sync + std::fmt::Debug {
    /// Profile that this codec encodes and decodes.
    fn profile(&self) -> Profile;

    /// Computes the `m` parity cells of one stripe.
    ///
    /// `data` holds the `k` data cells in order. All must have the same length, and the `m` returned cells
    /// have this length too.
    ///
    /// Cost: one pass over the data. Only the parity cells are allocated; with `k = 1`, they share the buffer
    /// of the data cell.
    ///
    /// # Errors
    /// The number of cells is not `k`, or the cells are empty or of different lengths.
    fn encode(&self, data: &[Bytes]) -> Result<Vec<Bytes>, CodecError> {
        self.encode_frames(data, &mut |_, _| {})
    }

    /// Like `encode`, one frame at a time. Passes each row of frames to `visit` in order, while the row is
    /// still in the processor's cache.
    ///
    /// # Errors
    /// See [`Self::encode`].
    fn encode_frames(
        &self,
        data: &[Bytes],
        visit: &mut FrameVisitor<'_>,
    ) -> Result<Vec<Bytes>, CodecError>;

    /// Restores missing cells (`None`) in place.
    ///
    /// `cells` holds the `k + m` cells of a stripe, data first. All present cells must have the same length.
    /// To restore only some frames, pass just these frames of every cell. `cells` is unchanged if nothing is
    /// missing or an error is returned.
    ///
    /// Cost: one pass over `k` present cells for each missing cell. Present cells with a shared buffer are
    /// copied.
    ///
    /// # Errors
    /// The number of cells is not `k + m`, fewer than `k` are present, or their lengths differ.
    fn reconstruct(&self, cells: &mut [Option<Bytes>], restore: Restore) -> Result<(), CodecError>;
}

/// Returns the codec of a profile. All codecs are created at the first call.
pub fn codec(profile: Profile) -> &'static dyn ErasureCodec {
    static CODECS: LazyLock<Vec<Box<dyn ErasureCodec>>> = LazyLock::new(|| {
        let make = |profile: Profile| -> Box<dyn ErasureCodec> {
            if profile.k() == 1 {
                Box::new(Mirror { profile })
            } else {
                Box::new(ReedSolomonCodec::new(profile))
            }
        };
        let narrow = Profile::ALL.map(Profile::narrow).into_iter();
        let narrow = narrow.filter(|profile| !Profile::ALL.contains(profile));
        Profile::ALL.into_iter().chain(narrow).map(make).collect()
    });
    CODECS
        .iter()
        .find(|codec| codec.profile() == profile)
        .map(AsRef::as_ref)
        .expect("every profile is in ALL or is the narrow form of one")
}

/// Returns the cell at `index` of a stripe, and computes no other. `cells` is as for
/// [`ErasureCodec::reconstruct`].
///
/// Cost: one pass over `k` present cells. Only the result is allocated.
///
/// # Errors
/// See [`ErasureCodec::reconstruct`]; `CellCount` also if there is no cell at `index`.
pub fn restore_cell(
    profile: Profile,
    cells: &[Option<Bytes>],
    index: usize,
) -> Result<Bytes, CodecError> {
    missing_cells(profile, cells, Restore::All)?;
    let no_such_cell = CodecError::CellCount {
        expected: index.saturating_add(1),
        got: cells.len(),
    };
    if let Some(present) = cells.get(index).ok_or(no_such_cell)? {
        return Ok(present.clone());
    }
    // The code is linear. So if each present cell is a unit vector, the restored cell consists of their factors.
    let unit = |at| {
        (0..cells.len())
            .map(|other| u8::from(other == at))
            .collect()
    };
    let units = cells.iter().enumerate();
    let units = units.map(|(at, cell)| cell.is_some().then(|| unit(at)));
    let mut units: Vec<Option<Bytes>> = units.collect();
    codec(profile).reconstruct(&mut units, Restore::All)?;
    let factors = units.swap_remove(index).expect("all cells are restored");
    let cell_len = cells.iter().flatten().map(Bytes::len).next().unwrap_or(0);
    let mut restored = BytesMut::zeroed(cell_len);
    for (factor, cell) in factors.into_iter().zip(cells) {
        if let Some(cell) = cell.as_ref().filter(|_| factor != 0) {
            VectorField::mul_slice_add(factor, cell, &mut restored);
        }
    }
    Ok(restored.freeze())
}

/// Codec of the profiles 1+0 and 1+1. All cells hold the same bytes, so nothing is computed.
#[derive(Debug)]
struct Mirror {
    profile: Profile,
}

impl ErasureCodec for Mirror {
    fn profile(&self) -> Profile {
        self.profile
    }

    fn encode_frames(
        &self,
        data: &[Bytes],
        visit: &mut FrameVisitor<'_>,
    ) -> Result<Vec<Bytes>, CodecError> {
        match data {
            [cell] if cell.is_empty() => Err(CodecError::CellLen),
            [cell] => {
                for (number, frame) in (0..).zip(cell.chunks(FRAME_LEN)) {
                    let row = vec![frame; self.profile.width()];
                    visit(number, &row);
                }
                Ok(vec![cell.clone(); self.profile.m()])
            }
            _ => Err(CodecError::CellCount {
                expected: 1,
                got: data.len(),
            }),
        }
    }

    fn reconstruct(&self, cells: &mut [Option<Bytes>], restore: Restore) -> Result<(), CodecError> {
        let Some(missing) = missing_cells(self.profile, cells, restore)? else {
            return Ok(());
        };
        let present = cells.iter().flatten().next().cloned();
        for index in missing {
            if let Some(place) = cells.get_mut(index) {
                place.clone_from(&present);
            }
        }
        Ok(())
    }
}

/// Reed–Solomon codec based on the crate `reed-solomon-erasure`, which caches decoding matrices.
///
/// Source: Plank 1997, "A Tutorial on Reed-Solomon Coding"; matrix of Backblaze's `JavaReedSolomon`.
struct ReedSolomonCodec {
    profile: Profile,
    code: ReedSolomon<VectorField>,
}

impl ReedSolomonCodec {
    fn new(profile: Profile) -> Self {
        let code = ReedSolomon::new(profile.k(), profile.m())
            .expect("profiles with k > 1 have m > 0 and at most 12 cells");
        Self { profile, code }
    }
}

impl std::fmt::Debug for ReedSolomonCodec {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Reed–Solomon {}", self.profile)
    }
}

impl ErasureCodec for ReedSolomonCodec {
    fn profile(&self) -> Profile {
        self.profile
    }

    fn encode_frames(
        &self,
        data: &[Bytes],
        visit: &mut FrameVisitor<'_>,
    ) -> Result<Vec<Bytes>, CodecError> {
        let Some(first) = data.first().filter(|_| data.len() == self.profile.k()) else {
            return Err(CodecError::CellCount {
                expected: self.profile.k(),
                got: data.len(),
            });
        };
        let cell_len = first.len();
        if cell_len == 0 || data.iter().any(|cell| cell.len() != cell_len) {
            return Err(CodecError::CellLen);
        }
        let mut parity: Vec<BytesMut> = (0..self.profile.m())
            .map(|_| BytesMut::with_capacity(cell_len))
            .collect();
        for (number, start) in (0..).zip((0..cell_len).step_by(FRAME_LEN)) {
            let end = cell_len.min(start + FRAME_LEN);
            let mut computed: Vec<&mut [u8]> = Vec::new();
            for cell in &mut parity {
                cell.resize(end, 0);
                computed.push(cell.split_at_mut(start).1);
            }
            let mut row: Vec<&[u8]> = data
                .iter()
                .filter_map(|cell| cell.get(start..end))
                .collect();
            self.code
                .encode_sep(&row, &mut computed)
                .expect("k data and m parity buffers of equal length, as checked above");
            row.extend(computed.iter().map(|frame| &**frame));
            visit(number, &row);
        }
        Ok(parity.into_iter().map(BytesMut::freeze).collect())
    }

    fn reconstruct(&self, cells: &mut [Option<Bytes>], restore: Restore) -> Result<(), CodecError> {
        let Some(missing) = missing_cells(self.profile, cells, restore)? else {
            return Ok(());
        };
        let cell_len = cells.iter().flatten().map(Bytes::len).next().unwrap_or(0);
        // The library needs a mutable buffer for every cell. A cell is copied only if its buffer is shared.
        let mut places: Vec<(BytesMut, bool)> = cells
            .iter_mut()
            .map(|cell| match cell.take() {
                Some(cell) => (
                    cell.try_into_mut().unwrap_or_else(|cell| cell[..].into()),
                    true,
                ),
                None => (BytesMut::zeroed(cell_len), false),
            })
            .collect();
        match restore {
            Restore::Data => self.code.reconstruct_data(&mut places),
            Restore::All => self.code.reconstruct(&mut places),
        }
        .expect("k cells of one length are present, as checked above");
        for (index, (place, (bytes, was_present))) in cells.iter_mut().zip(places).enumerate() {
            *place = (was_present || missing.contains(&index)).then(|| bytes.freeze());
        }
        Ok(())
    }
}

/// Returns the indices of the cells to restore, or `None` if none are missing.
fn missing_cells(
    profile: Profile,
    cells: &[Option<Bytes>],
    restore: Restore,
) -> Result<Option<Vec<usize>>, CodecError> {
    if cells.len() != profile.width() {
        return Err(CodecError::CellCount {
            expected: profile.width(),
            got: cells.len(),
        });
    }
    let wanted = match restore {
        Restore::Data => profile.k(),
        Restore::All => profile.width(),
    };
    let missing: Vec<usize> = cells
        .iter()
        .enumerate()
        .take(wanted)
        .filter_map(|(index, cell)| cell.is_none().then_some(index))
        .collect();
    if missing.is_empty() {
        return Ok(None);
    }
    let mut present = cells.iter().flatten();
    let count = present.clone().count();
    if count < profile.k() {
        return Err(CodecError::TooFew {
            needed: profile.k(),
            present: count,
        });
    }
    let cell_len = present.next().map_or(0, Bytes::len);
    if cell_len == 0 || present.any(|cell| cell.len() != cell_len) {
        return Err(CodecError::CellLen);
    }
    Ok(Some(missing))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::geometry::Geometry;

    const CELL_LEN_MAX: u32 = 1024;

    /// Returns pseudo-random bytes in which adjacent bytes differ.
    fn blob(len: usize) -> Vec<u8> {
        (0_u32..)
            .map(|index| index.wrapping_mul(2_654_435_761).to_be_bytes()[0])
            .take(len)
            .collect()
    }

    /// Returns the data cells of each stripe, cut and padded like a writer does.
    fn stripes(geometry: &Geometry, blob: &[u8]) -> Vec<Vec<Bytes>> {
        (0..geometry.stripe_count())
            .map(|stripe| {
                let range = geometry.stripe_range(stripe);
                let start = usize::try_from(range.start).unwrap();
                let end = usize::try_from(range.end).unwrap();
                let cell_len = geometry.cell_len(stripe);
                let mut buffer = blob[start..end].to_vec();
                buffer.resize(cell_len * geometry.profile().k(), 0);
                let buffer = Bytes::from(buffer);
                (0..geometry.profile().k())
                    .map(|cell| buffer.slice(cell * cell_len..(cell + 1) * cell_len))
                    .collect()
            })
            .collect()
    }

    #[test]
    fn encoding_by_frames_visits_every_byte_and_gives_the_parity_of_whole_cells() {
        let cell_len = 2 * FRAME_LEN + 64;
        for profile in Profile::ALL {
            let bytes = blob(profile.k() * cell_len);
            let mut cells: Vec<Bytes> =
                bytes.chunks(cell_len).map(Bytes::copy_from_slice).collect();
            let mut restored: Vec<Option<Bytes>> = cells.iter().cloned().map(Some).collect();
            restored.resize(profile.width(), None);
            codec(profile)
                .reconstruct(&mut restored, Restore::All)
                .unwrap();

            let mut visited = vec![Vec::<u8>::new(); profile.width()];
            let parity = codec(profile).encode_frames(&cells, &mut |number, row| {
                for (cell, frame) in visited.iter_mut().zip(row) {
                    assert_eq!(cell.len(), usize::try_from(number).unwrap() * FRAME_LEN);
                    cell.extend_from_slice(frame);
                }
            });
            cells.extend(parity.unwrap());
            assert!(restored.iter().flatten().eq(&cells), "{profile}");
            assert!(cells.iter().eq(&visited), "{profile}");
        }
    }

    /// Encodes, erases each selected set of up to m cells, reconstructs, and compares.
    fn check_identity(profile: Profile, len: usize, erasures: impl Fn(u32) -> bool) {
        let geometry = Geometry::new(profile, CELL_LEN_MAX, u64::try_from(len).unwrap()).unwrap();
        for data in stripes(&geometry, &blob(len)) {
            let mut whole = data.clone();
            whole.extend(codec(profile).encode(&data).unwrap());
            assert_eq!(whole.len(), profile.width());
            for erased in (0_u32..1 << profile.width()).filter(|set| {
                usize::try_from(set.count_ones()).unwrap() <= profile.m() && erasures(*set)
            }) {
                let partial: Vec<Option<Bytes>> = (0..)
                    .zip(&whole)
                    .map(|(index, cell)| (erased >> index & 1 == 0).then(|| cell.clone()))
                    .collect();
                let mut all = partial.clone();
                codec(profile).reconstruct(&mut all, Restore::All).unwrap();
                assert!(
                    all.iter().flatten().eq(&whole),
                    "{profile} {len} {erased:b}"
                );
                let mut some = partial.clone();
                codec(profile)
                    .reconstruct(&mut some, Restore::Data)
                    .unwrap();
                for (index, cell) in some.iter().enumerate() {
                    let expected = if index < profile.k() {
                        Some(&whole[index])
                    } else {
                        partial[index].as_ref()
                    };
                    assert_eq!(cell.as_ref(), expected);
                }
            }
        }
    }

    #[test]
    fn reconstruct_restores_any_m_erased_cells() {
        for profile in Profile::ALL {
            let cell_border = profile.k() * 1024;
            let sparse = |set: u32| profile.width() < 12 || set.is_multiple_of(13);
            for len in [
                1,
                63,
                64,
                65,
                1023,
                1024,
                1025,
                cell_border - 1,
                cell_border,
                cell_border + 1,
                3 * cell_border + 777,
            ] {
                check_identity(profile, len, sparse);
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn reconstruct_works_for_random_lengths_and_erasures(
            profile in prop::sample::select(Profile::ALL.to_vec()),
            len in 1_usize..40_000,
            pick in 0_u32..97,
        ) {
            check_identity(profile, len, |set| set % 97 == pick);
        }
    }

    #[test]
    fn mirror_parity_shares_the_data_buffer() {
        let codec = codec(Profile::parse("1+1").unwrap());
        let cell = Bytes::from(vec![1; 64]);
        let parity = codec.encode(std::slice::from_ref(&cell)).unwrap();
        assert_eq!(parity.len(), 1);
        assert_eq!(parity[0].as_ptr(), cell.as_ptr());
    }

    #[test]
    fn invalid_cells_are_rejected_and_left_unchanged() {
        let codec = codec(Profile::parse("2+1").unwrap());
        let cell = |len: usize| Bytes::from(vec![1; len]);
        let wrong_count = CodecError::CellCount {
            expected: 2,
            got: 1,
        };
        assert_eq!(codec.encode(&[cell(64)]), Err(wrong_count));
        assert_eq!(
            codec.encode(&[cell(64), cell(63)]),
            Err(CodecError::CellLen)
        );
        assert_eq!(codec.encode(&[cell(0), cell(0)]), Err(CodecError::CellLen));
        let mut cells = [Some(cell(64)), None, None];
        let too_few = CodecError::TooFew {
            needed: 2,
            present: 1,
        };
        assert_eq!(codec.reconstruct(&mut cells, Restore::Data), Err(too_few));
        assert!(cells[0].is_some() && cells[1].is_none());
        let mut uneven = [Some(cell(64)), None, Some(cell(1))];
        assert_eq!(
            codec.reconstruct(&mut uneven, Restore::Data),
            Err(CodecError::CellLen)
        );
        assert!(uneven[2].is_some());
    }

    #[test]
    fn parity_matches_the_stored_format() {
        let codec = codec(Profile::parse("4+2").unwrap());
        let data: Vec<Bytes> = (1_u8..=4).map(|byte| Bytes::from(vec![byte; 64])).collect();
        let parity = codec.encode(&data).unwrap();
        assert_eq!((parity[0][0], parity[1][63]), (69, 94));
    }

    /// The hashes were computed with the C kernel of `reed-solomon-erasure`, which wrote released data.
    #[test]
    fn parity_is_the_same_on_every_processor() {
        for (profile, hash) in [
            ("2+1", 0xe52e_cc05_5382_7330),
            ("2+2", 0x7a8d_1222_7803_2057),
            ("4+2", 0xe47b_41e4_c213_6ca1),
            ("8+4", 0xc798_c74d_8362_c756),
        ] {
            let profile = Profile::parse(profile).unwrap();
            let bytes = blob(profile.k() * 1000);
            let data: Vec<Bytes> = bytes.chunks(1000).map(Bytes::copy_from_slice).collect();
            let parity = codec(profile).encode(&data).unwrap().concat();
            assert_eq!(xxhash_rust::xxh3::xxh3_64(&parity), hash, "{profile}");
        }
    }

    #[test]
    fn single_cell_is_restored_whichever_others_are_lost() {
        for profile in Profile::ALL {
            let cell = |at| {
                (0..=255_u8)
                    .map(|byte| byte.wrapping_mul(31) ^ at)
                    .collect()
            };
            let mut whole: Vec<Bytes> = (1..).take(profile.k()).map(cell).collect();
            whole.extend(codec(profile).encode(&whole).unwrap());
            for lost in 0_u32..1 << profile.width() {
                let kept =
                    |(at, cell): (usize, &Bytes)| (lost >> at & 1 == 0).then(|| cell.clone());
                let cells: Vec<_> = whole.iter().enumerate().map(kept).collect();
                let index = lost.trailing_zeros() as usize % profile.width();
                let is_restorable = lost.count_ones() as usize <= profile.m();
                let restored = restore_cell(profile, &cells, index).ok();
                assert_eq!(restored, is_restorable.then(|| whole[index].clone()));
                assert!(restore_cell(profile, &cells, profile.width()).is_err());
            }
        }
    }
}
