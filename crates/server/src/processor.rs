//! The processor: the instructions that a server needs, and the kernels that it selects.

use anyhow::{Result, bail};

/// Rejects a processor on which RocksDB would end the process with an illegal instruction.
pub(crate) fn check() -> Result<()> {
    if let Some(missing) = Features::detect().missing {
        bail!(
            "this processor lacks {missing}: cairn needs x86-64-v2 (Intel Nehalem 2008, AMD Bulldozer 2011, or \
             later); in a virtual machine, select the CPU type `host`"
        );
    }
    Ok(())
}

/// Logs the kernels that are selected for this processor.
pub(crate) fn log_kernels() {
    let features = Features::detect();
    let kind = |is_present| if is_present { "hardware" } else { "software" };
    tracing::info!(
        erasure = %cairn_erasure::instruction_set(),
        md5 = %cairn_md5::instruction_set(),
        reductions = %cairn_compute::instruction_set(),
        crc = %crc_fast::get_calculator_target(crc_fast::CrcAlgorithm::Crc32IsoHdlc),
        sha = %kind(features.has_sha),
        aes = %kind(features.has_aes),
        "selected kernels"
    );
}

/// Instruction sets of this processor. `ring`, `sha1` and `sha2` do not report their kernels, so their conditions
/// are repeated here.
#[derive(Default)]
struct Features {
    /// First instruction set of x86-64-v2 that an x86 processor lacks.
    missing: Option<&'static str>,
    /// Instructions for SHA-1 and SHA-256.
    has_sha: bool,
    /// Instructions for AES, and the carry-less multiplication for GCM.
    has_aes: bool,
}

impl Features {
    #[cfg(target_arch = "x86_64")]
    fn detect() -> Self {
        let required = [
            ("SSE3", is_x86_feature_detected!("sse3")),
            ("SSSE3", is_x86_feature_detected!("ssse3")),
            ("SSE4.1", is_x86_feature_detected!("sse4.1")),
            ("SSE4.2", is_x86_feature_detected!("sse4.2")),
            ("POPCNT", is_x86_feature_detected!("popcnt")),
            ("CMPXCHG16B", is_x86_feature_detected!("cmpxchg16b")),
        ];
        Self {
            missing: required
                .into_iter()
                .find_map(|(name, is_present)| (!is_present).then_some(name)),
            has_sha: is_x86_feature_detected!("sha"),
            has_aes: is_x86_feature_detected!("aes") && is_x86_feature_detected!("pclmulqdq"),
        }
    }

    #[cfg(target_arch = "aarch64")]
    fn detect() -> Self {
        Self {
            missing: None,
            has_sha: std::arch::is_aarch64_feature_detected!("sha2"),
            // This feature includes PMULL.
            has_aes: std::arch::is_aarch64_feature_detected!("aes"),
        }
    }

    #[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
    fn detect() -> Self {
        Self::default()
    }
}
