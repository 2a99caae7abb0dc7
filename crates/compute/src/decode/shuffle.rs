//! Inverses of the byte shuffle and the bit shuffle.
//!
//! A shuffled array consists of planes: plane `j` has byte `j` of every element.

/// Elements that are assembled together, few enough for the L1 cache.
const TILE_ELEMENTS: usize = 512;

/// Writes the bytes of the original array that begin at `offset` to `target`.
///
/// Shapes: `element_size` is not 0 and divides `shuffled.len()`; `target` ends within the array.
/// Cost: one pass. Vectorized for element sizes 2, 4 and 8, if `target` holds whole elements.
pub(super) fn unshuffle(shuffled: &[u8], element_size: usize, offset: usize, target: &mut [u8]) {
    if target.is_empty() {
        return;
    }
    let is_aligned =
        offset.is_multiple_of(element_size) && target.len().is_multiple_of(element_size);
    let first = offset / element_size;
    match element_size {
        1 => target.copy_from_slice(shuffled.split_at(offset).1.split_at(target.len()).0),
        2 if is_aligned => interleave::<2>(planes(shuffled, first), target),
        4 if is_aligned => interleave::<4>(planes(shuffled, first), target),
        8 if is_aligned => interleave_halves(planes(shuffled, first), target),
        _ => scatter(shuffled, element_size, offset, target),
    }
}

/// Undoes the bit shuffle of `bytes` in place. In each plane, row `k` has bit `k` of every byte.
///
/// Shapes: `bytes` has a multiple of 8 elements; `scratch` has the same length.
pub(super) fn unshuffle_bits(bytes: &mut [u8], element_size: usize, scratch: &mut [u8]) {
    if bytes.is_empty() {
        return;
    }
    let plane_len = bytes.len() / element_size;
    let planes = scratch.chunks_exact_mut(plane_len);
    for (rows, plane) in bytes.chunks_exact(plane_len).zip(planes) {
        unshuffle(rows, 8, 0, plane);
        for word in plane.as_chunks_mut().0 {
            *word = transpose_bits(u64::from_le_bytes(*word)).to_le_bytes();
        }
    }
    unshuffle(scratch, element_size, 0, bytes);
}

/// Assembles elements of 8 bytes from two halves. The compiler vectorizes 2 and 4 planes well, but not 8.
fn interleave_halves(planes: [&[u8]; 8], target: &mut [u8]) {
    let mut low = [[0; 4]; TILE_ELEMENTS];
    let mut high = [[0; 4]; TILE_ELEMENTS];
    for (tile, elements) in target
        .as_chunks_mut::<8>()
        .0
        .chunks_mut(TILE_ELEMENTS)
        .enumerate()
    {
        let planes = planes.map(|plane| plane.split_at(tile * TILE_ELEMENTS).1);
        let [low_planes @ .., _, _, _, _] = planes;
        let [_, _, _, _, high_planes @ ..] = planes;
        interleave(
            low_planes,
            low.split_at_mut(elements.len()).0.as_flattened_mut(),
        );
        interleave(
            high_planes,
            high.split_at_mut(elements.len()).0.as_flattened_mut(),
        );
        for (element, (low, high)) in elements.iter_mut().zip(low.iter().zip(&high)) {
            let low = u32::from_le_bytes(*low);
            let high = u32::from_le_bytes(*high);
            *element = (u64::from(low) | (u64::from(high) << 32)).to_le_bytes();
        }
    }
}

/// Fills `target` with elements that have one byte from each plane.
#[expect(
    clippy::indexing_slicing,
    reason = "all planes are cut to the number of elements, which also lets the compiler vectorize the loop"
)]
fn interleave<const N: usize>(planes: [&[u8]; N], target: &mut [u8]) {
    let elements = target.as_chunks_mut::<N>().0;
    let planes = planes.map(|plane| &plane[..elements.len()]);
    for index in 0..elements.len() {
        elements[index] = std::array::from_fn(|byte| planes[byte][index]);
    }
}

/// Returns the planes of `shuffled`, each from the element with index `first` on.
fn planes<const N: usize>(shuffled: &[u8], first: usize) -> [&[u8]; N] {
    std::array::from_fn(|byte| shuffled.split_at(shuffled.len() / N * byte + first).1)
}

/// Unshuffles any range for any element size, in time proportional to the range.
fn scatter(shuffled: &[u8], element_size: usize, offset: usize, target: &mut [u8]) {
    let plane_len = shuffled.len() / element_size;
    for start in 0..element_size.min(target.len()) {
        let element = (offset + start) / element_size;
        let plane = (offset + start) % element_size;
        let sources = shuffled.split_at(plane * plane_len + element).1;
        let places = target.split_at_mut(start).1.iter_mut();
        for (place, source) in places.step_by(element_size).zip(sources) {
            *place = *source;
        }
    }
}

/// Transposes a matrix of 8 × 8 bits by swapping squares of 1, 2 and 4 bits across the diagonal.
fn transpose_bits(mut matrix: u64) -> u64 {
    for (distance, mask) in [
        (7, 0x00aa_00aa_00aa_00aa),
        (14, 0x0000_cccc_0000_cccc),
        (28, 0x0000_0000_f0f0_f0f0),
    ] {
        let difference = (matrix ^ (matrix >> distance)) & mask;
        matrix ^= difference ^ (difference << distance);
    }
    matrix
}
