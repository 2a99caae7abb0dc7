//! The result of some pieces of an array, on its way between processes.

/// Result of the pieces that one [`Reducer`](crate::Reducer) received, for another one of the same reduction.
///
/// This is a sent format. Outputs are numbered in the order in which the array stores their first elements,
/// whatever the order of the result. Outputs whose state and missing count are all zeros are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Partial {
    /// Number of whole selected elements that were reduced, including the missing ones.
    pub elements: u64,
    /// Numbers of the outputs that the next two fields describe, strictly ascending.
    pub outputs: Vec<u64>,
    /// One little-endian state per output; empty for `count`.
    ///
    /// | operation | state |
    /// |---|---|
    /// | `sum` of integers | the wrapped sum, in the type |
    /// | `sum` of `float32` | the sum as `float64` |
    /// | `sum` of `float64` | the sum, then its compensation |
    /// | `min`, `max` | unsigned, as wide as the type: the number of values that the extreme beats |
    pub states: Vec<u8>,
    /// Number of missing elements per output; empty if no element can be missing.
    pub missing_counts: Vec<u64>,
    /// Parts of the selected elements that the pieces did not contain completely.
    pub fragments: Vec<Fragment>,
}

impl Partial {
    /// Returns the bytes of all fields, with 8 for each number.
    pub fn payload_len(&self) -> u64 {
        let numbers = 1 + self.outputs.len() + self.missing_counts.len() + self.fragments.len();
        let fragments_len: usize = self
            .fragments
            .iter()
            .map(|fragment| fragment.bytes.len())
            .sum();
        (8 * numbers + self.states.len() + fragments_len) as u64
    }
}

/// Some consecutive bytes of one element.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fragment {
    /// Offset of the first byte in the array.
    pub offset: u64,
    /// Bytes as stored; at least one, and fewer than an element has.
    pub bytes: Vec<u8>,
}
