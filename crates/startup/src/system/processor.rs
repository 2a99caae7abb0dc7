//! Log of the facts that decide the speed of a server: its build, and the kernels for its processor.

/// Logs whether this is a quick build, and the kernels that are selected for this processor.
pub fn log_build_and_kernels() {
    if env!("BUILT_PROFILE") != "release" {
        tracing::info!("this is a quick build, which runs slower; `make build` makes the fast one");
    }
    let features = Features::detect();
    let kind = |is_present| if is_present { "hardware" } else { "software" };
    tracing::info!(
        erasure = %cairn_erasure::instruction_set(),
        md5 = %cairn_hashes::instruction_set(),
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
    /// Instructions for SHA-1 and SHA-256.
    has_sha: bool,
    /// Instructions for AES, and the carry-less multiplication for GCM.
    has_aes: bool,
}

impl Features {
    #[cfg(target_arch = "x86_64")]
    fn detect() -> Self {
        Self {
            has_sha: is_x86_feature_detected!("sha"),
            has_aes: is_x86_feature_detected!("aes") && is_x86_feature_detected!("pclmulqdq"),
        }
    }

    #[cfg(target_arch = "aarch64")]
    fn detect() -> Self {
        Self {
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
