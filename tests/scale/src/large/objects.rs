//! Keys and contents of numbered objects.

use cairn_dev_tests::rng::Rng;

pub(crate) const BUCKET: &str = "large";

/// Number of prefixes that receive objects in turn. Within a prefix, the keys ascend.
pub(crate) const PREFIXES: u64 = 1_000;

/// Number of different contents. A prime, so that neighbors in a prefix differ.
pub(crate) const CONTENTS: u64 = 251;

/// Returns a key of 61 bytes.
pub(crate) fn key(number: u64) -> String {
    let prefix = number % PREFIXES;
    let sequence = number / PREFIXES;
    let batch = sequence / 500;
    let hash = scatter(number);
    format!("tenant-{prefix:03}/events/batch-{batch:05}/{sequence:09}-{hash:016x}.json")
}

/// Returns 64 bytes, or 17 KiB, just above the inline limit, for `blob_percent` of the objects.
pub(crate) fn content(number: u64, blob_percent: u64) -> Vec<u8> {
    let is_blob = scatter(number) % 100 < blob_percent;
    let len = if is_blob { 17 * 1024 } else { 64 };
    scatter(number % CONTENTS).to_be_bytes().repeat(len / 8)
}

/// Returns bits that look random.
pub(crate) fn scatter(number: u64) -> u64 {
    Rng::from_seed(number).below(u64::MAX)
}
