//! MD5 and SHA-256 of several streams at once.
//!
//! Each step of these hashes depends on the step before, so one stream cannot use the width of a
//! SIMD register. Several streams can, with one in each lane. The instruction set is selected at
//! run time.
//!
//! # Modules
//!
//! - `md5` computes MD5, for up to 16 streams at once.
//! - `sha256` computes SHA-256, in lanes only with AVX2.
//! - `stream` has what both share: blocks, padding, and the assignment of streams to lanes.
//! - `lanes` moves the states and blocks of several streams into vectors.

mod lanes;
mod md5;
mod sha256;
mod stream;

use fearless_simd::Level;

pub use crate::md5::Md5;
pub use crate::sha256::Sha256;

// Vectors are loaded in the byte order of the machine.
const _: () = assert!(cfg!(target_endian = "little"));

/// Returns the name of the instruction set with which this processor computes the MD5 of several streams.
pub fn instruction_set() -> &'static str {
    supported_levels().next().map_or("plain", |(name, _)| name)
}

/// Returns the instruction sets of this processor with their names, the selected one first.
fn supported_levels() -> impl Iterator<Item = (&'static str, Level)> {
    let levels: [(_, Option<Level>); _] = [
        #[cfg(target_arch = "x86_64")]
        ("avx512", Level::new().as_avx512().map(Level::Avx512)),
        #[cfg(target_arch = "x86_64")]
        ("avx2", Level::new().as_avx2().map(Level::Avx2)),
        #[cfg(target_arch = "x86_64")]
        ("sse4.2", Level::new().as_sse4_2().map(Level::Sse4_2)),
        #[cfg(target_arch = "x86_64")]
        ("sse2", Level::new().as_sse2().map(Level::Sse2)),
        #[cfg(target_arch = "aarch64")]
        ("neon", Level::new().as_neon().map(Level::Neon)),
    ];
    levels
        .into_iter()
        .filter_map(|(name, level)| Some((name, level?)))
}
