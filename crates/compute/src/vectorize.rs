//! Choice of vector instructions at run time.

/// Runs `work`, compiled for AVX2 if the processor has it.
///
/// Only code that is inlined into `work` is affected, so `work` itself needs `#[inline(always)]`. On other
/// architectures the compiler's baseline applies, which includes NEON on 64-bit ARM.
#[inline]
pub(crate) fn vectorized<T>(work: impl FnOnce() -> T) -> T {
    #[cfg(target_arch = "x86_64")]
    if let Some(avx2) = fearless_simd::Level::new().as_avx2() {
        return fearless_simd::Simd::vectorize(avx2, work);
    }
    work()
}
