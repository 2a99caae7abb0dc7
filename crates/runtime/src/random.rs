//! Random numbers from the operating system. Cairn needs them only for identifiers, keys, nonces and random
//! choices, so there is no seeded generator.

/// Returns 128 random bits.
///
/// Panics: when the system provides no randomness, because identifiers could collide then.
pub fn u128() -> u128 {
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).expect("the system provides random bytes");
    u128::from_ne_bytes(bytes)
}

/// Returns `N` random bytes, suitable for keys and nonces. Panics if the system provides no randomness.
pub fn bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).expect("the system provides random bytes");
    bytes
}

/// Returns 64 random bits. Panics if the system provides no randomness.
pub fn u64() -> u64 {
    getrandom::u64().expect("the system provides random bytes")
}

/// Returns 32 random bits. Panics if the system provides no randomness.
pub fn u32() -> u32 {
    getrandom::u32().expect("the system provides random bytes")
}

/// Returns a random number below `bound`, or 0 if `bound` is 0. The bias is below 2⁻³² for bounds below 2³².
pub fn below(bound: usize) -> usize {
    let bound = u64::try_from(bound).unwrap_or(u64::MAX).max(1);
    usize::try_from(u64() % bound).expect("smaller than a usize")
}
