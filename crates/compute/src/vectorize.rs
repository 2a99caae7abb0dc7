//! Choice of vector instructions at run time.
//!
//! Results do not depend on the choice, so a cluster may mix processors: the source code fixes the order of
//! float additions, and the compiler does not change it.

/// Returns the name of the instruction set that reductions use on this processor.
pub fn instruction_set() -> &'static str {
    #[cfg(target_arch = "x86_64")]
    if avx2().is_some() {
        return "avx2";
    }
    if cfg!(target_feature = "sse2") {
        "sse2"
    } else if cfg!(target_feature = "neon") {
        "neon"
    } else {
        "plain"
    }
}

/// Runs `work`, compiled for AVX2 if the processor has it.
///
/// Only code that is inlined into `work` is affected, so `work` itself needs `#[inline(always)]`. On other
/// architectures the compiler's baseline applies, which includes NEON on 64-bit ARM.
#[inline]
pub(crate) fn vectorized<T>(work: impl FnOnce() -> T) -> T {
    #[cfg(target_arch = "x86_64")]
    if let Some(avx2) = avx2() {
        return fearless_simd::Simd::vectorize(avx2, work);
    }
    work()
}

#[cfg(target_arch = "x86_64")]
#[inline]
fn avx2() -> Option<fearless_simd::Avx2> {
    fearless_simd::Level::new().as_avx2()
}
