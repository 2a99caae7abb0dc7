//! Detection of missing elements.
//!
//! A mask replaces missing elements with one that does not change the result, so that the kernels need no
//! variants for missing data.

use std::sync::Arc;

use crate::element::Element;
use crate::spec::{DataType, Missing, Number};
use crate::vectorize::vectorized;

pub(crate) trait Mask: Send + Sync {
    /// Copies little-endian `elements` to `cleaned`, with the first bytes of `neutral` in place of the
    /// missing ones. Sets a byte of `flags` per element: 1 if it is missing, else 0. Reports whether any is.
    fn apply(
        &self,
        elements: &[u8],
        neutral: [u8; 8],
        cleaned: &mut [u8],
        flags: &mut [u8],
    ) -> bool;
}

/// Returns the mask for a validated rule, or `None` for an empty list of values.
pub(crate) fn new(missing: &Missing, data_type: DataType) -> Option<Arc<dyn Mask>> {
    match data_type {
        DataType::Int32 => for_type::<i32, 4>(missing),
        DataType::Int64 => for_type::<i64, 8>(missing),
        DataType::Uint32 => for_type::<u32, 4>(missing),
        DataType::Uint64 => for_type::<u64, 8>(missing),
        DataType::Float32 => for_type::<f32, 4>(missing),
        DataType::Float64 => for_type::<f64, 8>(missing),
    }
}

fn for_type<T: Element<N>, const N: usize>(missing: &Missing) -> Option<Arc<dyn Mask>> {
    let convert =
        |number: &Number| T::from_number(*number).expect("validated: the type has this number");
    let (min, max) = match missing {
        Missing::Value(number) => return one_of(convert(number).encodings()),
        Missing::Values(numbers) => {
            return one_of(numbers.iter().map(convert).flat_map(T::encodings).collect());
        }
        Missing::ValidMin(min) => (convert(min), T::HIGHEST),
        Missing::ValidMax(max) => (T::LOWEST, convert(max)),
        Missing::ValidRange(min, max) => (convert(min), convert(max)),
    };
    // Both comparisons are false for NaN.
    Some(Arc::new(Predicate(move |element| {
        (T::read(element) < min) | (T::read(element) > max)
    })))
}

/// Returns the mask for elements with exactly these bytes.
fn one_of<const N: usize>(values: Vec<[u8; N]>) -> Option<Arc<dyn Mask>> {
    let first = *values.first()?;
    Some(match values.len() {
        ..=2 => one_of_few::<N, 2>(first, &values),
        3..=8 => one_of_few::<N, 8>(first, &values),
        _ => {
            let set = ValueSet::new(values.into_iter().map(widen).collect());
            Arc::new(Predicate(move |element: [u8; N]| {
                set.contains(widen(element))
            }))
        }
    })
}

/// Compares each element with all values, which are padded to a fixed number so that the loop is vectorized.
#[expect(
    clippy::needless_bitwise_bool,
    reason = "a branch would prevent vectorization"
)]
fn one_of_few<const N: usize, const COUNT: usize>(
    padding: [u8; N],
    values: &[[u8; N]],
) -> Arc<dyn Mask> {
    let values: [_; COUNT] =
        std::array::from_fn(|index| values.get(index).copied().unwrap_or(padding));
    Arc::new(Predicate(move |element: [u8; N]| {
        values
            .iter()
            .fold(false, |found, &value| found | (value == element))
    }))
}

#[inline]
fn widen<const N: usize>(element: [u8; N]) -> u64 {
    let mut bytes = [0; 8];
    *bytes
        .first_chunk_mut()
        .expect("elements have at most 8 bytes") = element;
    u64::from_le_bytes(bytes)
}

/// Mask for the elements on which a function returns true.
struct Predicate<F, const N: usize>(F)
where
    F: Fn([u8; N]) -> bool;

impl<F: Fn([u8; N]) -> bool + Send + Sync, const N: usize> Mask for Predicate<F, N> {
    fn apply(
        &self,
        elements: &[u8],
        neutral: [u8; 8],
        cleaned: &mut [u8],
        flags: &mut [u8],
    ) -> bool {
        let neutral = *neutral
            .first_chunk()
            .expect("elements have at most 8 bytes");
        vectorized(
            #[inline(always)]
            || {
                replace(
                    &self.0,
                    elements.as_chunks().0,
                    neutral,
                    cleaned.as_chunks_mut().0,
                    flags,
                )
            },
        )
    }
}

#[expect(
    clippy::inline_always,
    reason = "must be compiled with the caller's CPU features"
)]
#[inline(always)]
fn replace<const N: usize>(
    is_missing: &impl Fn([u8; N]) -> bool,
    elements: &[[u8; N]],
    neutral: [u8; N],
    cleaned: &mut [[u8; N]],
    flags: &mut [u8],
) -> bool {
    for ((&element, cleaned), flag) in elements.iter().zip(cleaned).zip(&mut *flags) {
        let is_missing = is_missing(element);
        *cleaned = if is_missing { neutral } else { element };
        *flag = u8::from(is_missing);
    }
    flags.iter().fold(0, |any, flag| any | flag) != 0
}

/// Set with a logarithmic worst case for any values. A table of hashes rejects most others in one step.
struct ValueSet {
    sorted: Vec<u64>,
    hashes: Vec<bool>,
}

impl ValueSet {
    fn new(mut sorted: Vec<u64>) -> Self {
        sorted.sort_unstable();
        sorted.dedup();
        let mut hashes = vec![false; 1 << u16::BITS];
        for &value in &sorted {
            *hashes
                .get_mut(Self::hash(value))
                .expect("hashes have 16 bits") = true;
        }
        Self { sorted, hashes }
    }

    #[inline]
    fn contains(&self, value: u64) -> bool {
        self.hashes.get(Self::hash(value)) == Some(&true)
            && self.sorted.binary_search(&value).is_ok()
    }

    /// Multiplicative hash with 2⁶⁴ divided by the golden ratio.
    #[inline]
    fn hash(value: u64) -> usize {
        (value.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 48) as usize
    }
}
