//! The field GF(2⁸) of `reed-solomon-erasure`, with vector instructions that are selected at run time.
//!
//! Multiplication distributes over XOR, so the product of a byte is the XOR of the products of its two halves.
//! Each half has 16 values, and one shuffle instruction looks up a whole vector in a table of 16 bytes.
//!
//! Source: Plank, Greenan and Miller 2013, "Screaming Fast Galois Field Arithmetic Using Intel SIMD Instructions".

use fearless_simd::{Level, Simd, SimdBase, kernel, u8x16, u8x64};
use reed_solomon_erasure::{Field, galois_8};

/// Values of half a byte.
const HALVES: [u8; 16] = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15];

/// GF(2⁸) with the same results as [`galois_8::Field`], and faster multiplication of slices.
pub(crate) struct VectorField;

impl Field for VectorField {
    const ORDER: usize = galois_8::Field::ORDER;
    type Elem = u8;

    fn add(a: u8, b: u8) -> u8 {
        galois_8::add(a, b)
    }

    fn mul(a: u8, b: u8) -> u8 {
        galois_8::mul(a, b)
    }

    fn div(a: u8, b: u8) -> u8 {
        galois_8::div(a, b)
    }

    fn exp(a: u8, n: usize) -> u8 {
        galois_8::exp(a, n)
    }

    fn zero() -> u8 {
        0
    }

    fn one() -> u8 {
        1
    }

    fn nth_internal(n: usize) -> u8 {
        galois_8::Field::nth_internal(n)
    }

    fn mul_slice(factor: u8, input: &[u8], output: &mut [u8]) {
        Kernel::fastest().multiply::<false>(factor, input, output);
    }

    fn mul_slice_add(factor: u8, input: &[u8], output: &mut [u8]) {
        Kernel::fastest().multiply::<true>(factor, input, output);
    }
}

/// Returns the name of the instruction set that erasure coding uses on this processor.
pub fn instruction_set() -> &'static str {
    match Kernel::fastest() {
        #[cfg(target_arch = "x86_64")]
        Kernel::Avx2(_) => "avx2",
        #[cfg(target_arch = "x86_64")]
        Kernel::Ssse3(_) => "ssse3",
        #[cfg(target_arch = "aarch64")]
        Kernel::Neon(_) => "neon",
        Kernel::Plain => "plain",
    }
}

/// Instruction set for multiplying slices, with the proof that the processor has it.
#[derive(Debug, Clone, Copy)]
enum Kernel {
    #[cfg(target_arch = "x86_64")]
    Avx2(fearless_simd::Avx2),
    /// SSE4.2 is the lowest level of `fearless_simd` that includes the shuffle of SSSE3.
    #[cfg(target_arch = "x86_64")]
    Ssse3(fearless_simd::Sse4_2),
    #[cfg(target_arch = "aarch64")]
    Neon(fearless_simd::Neon),
    Plain,
}

impl Kernel {
    /// Returns the kernels that this processor can run, the fastest first.
    fn supported() -> impl Iterator<Item = Self> {
        let kernels = [
            #[cfg(target_arch = "x86_64")]
            Level::new().as_avx2().map(Self::Avx2),
            #[cfg(target_arch = "x86_64")]
            Level::new().as_sse4_2().map(Self::Ssse3),
            #[cfg(target_arch = "aarch64")]
            Level::new().as_neon().map(Self::Neon),
            Some(Self::Plain),
        ];
        kernels.into_iter().flatten()
    }

    fn fastest() -> Self {
        Self::supported().next().unwrap_or(Self::Plain)
    }

    /// Multiplies each byte of `input` by `factor`. Adds the products to `output` if `ADD` is set, and otherwise
    /// stores them there. Panics if the lengths differ.
    fn multiply<const ADD: bool>(self, factor: u8, input: &[u8], output: &mut [u8]) {
        assert_eq!(input.len(), output.len());
        match self {
            #[cfg(target_arch = "x86_64")]
            Self::Avx2(simd) => multiply_avx2::<ADD>(simd, factor, input, output),
            #[cfg(target_arch = "x86_64")]
            Self::Ssse3(simd) => multiply_ssse3::<ADD>(simd, factor, input, output),
            #[cfg(target_arch = "aarch64")]
            Self::Neon(simd) => multiply_neon::<ADD>(simd, factor, input, output),
            Self::Plain if ADD => galois_8::mul_slice_xor(factor, input, output),
            Self::Plain => galois_8::mul_slice(factor, input, output),
        }
    }
}

// Unlike `Simd::vectorize`, these functions have names of their own in a CPU profile.
kernel!(
    fn multiply_avx2<const ADD: bool>(simd: Avx2, factor: u8, input: &[u8], output: &mut [u8]) {
        multiply_vectors::<_, ADD>(simd, factor, input, output);
    }
);
kernel!(
    fn multiply_ssse3<const ADD: bool>(simd: Sse4_2, factor: u8, input: &[u8], output: &mut [u8]) {
        multiply_vectors::<_, ADD>(simd, factor, input, output);
    }
);
kernel!(
    fn multiply_neon<const ADD: bool>(simd: Neon, factor: u8, input: &[u8], output: &mut [u8]) {
        multiply_vectors::<_, ADD>(simd, factor, input, output);
    }
);

/// Like [`Kernel::multiply`], 64 bytes at a time.
#[inline(always)]
#[expect(
    clippy::inline_always,
    reason = "only inlined code is compiled for the instruction set of the caller"
)]
fn multiply_vectors<S: Simd, const ADD: bool>(
    simd: S,
    factor: u8,
    input: &[u8],
    output: &mut [u8],
) {
    let low = HALVES.map(|half| galois_8::mul(factor, half));
    let high = HALVES.map(|half| galois_8::mul(factor, half << 4));
    let (inputs, input_rest) = input.as_chunks::<64>();
    let (outputs, output_rest) = output.as_chunks_mut::<64>();
    let low = u8x64::block_splat(u8x16::from_slice(simd, &low));
    let high = u8x64::block_splat(u8x16::from_slice(simd, &high));
    for (input, output) in inputs.iter().zip(outputs) {
        let bytes = u8x64::from_slice(simd, input);
        let mut products = low.swizzle_dyn_within_blocks(bytes & 0x0f)
            ^ high.swizzle_dyn_within_blocks(bytes >> 4_u32);
        if ADD {
            products ^= u8x64::from_slice(simd, output);
        }
        products.store_slice(output);
    }
    if !input_rest.is_empty() {
        Kernel::Plain.multiply::<ADD>(factor, input_rest, output_rest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(factor: u8, input: &[u8]) {
        let products = |kernel: Kernel| {
            let mut stored: Vec<u8> = (1..=251).cycle().take(input.len()).collect();
            let mut added = stored.clone();
            kernel.multiply::<false>(factor, input, &mut stored);
            kernel.multiply::<true>(factor, input, &mut added);
            (stored, added)
        };
        let expected = products(Kernel::Plain);
        for kernel in Kernel::supported() {
            assert_eq!(products(kernel), expected, "{kernel:?}, factor {factor}");
        }
    }

    #[test]
    fn every_kernel_gives_the_plain_product_of_any_two_bytes() {
        let bytes: Vec<u8> = (0..=255).collect();
        for factor in 0..=255 {
            check(factor, &bytes);
        }
    }

    #[test]
    fn every_kernel_handles_any_length_and_alignment() {
        let bytes: Vec<u8> = (0..=255).cycle().step_by(7).take(600).collect();
        for start in 0..=bytes.len() {
            check(0xb7, &bytes[start..]);
        }
    }
}
