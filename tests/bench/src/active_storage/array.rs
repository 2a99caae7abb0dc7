//! The measured array, and the exact results of its reductions.

use std::path::PathBuf;

use bytes::Bytes;
use cairn_compute::Operation;
use cairn_dev_tests::scratch::Scratch;

use crate::Failure;
use crate::workload::pseudo_random;

pub(super) const ARRAY_LEN: u64 = 64 << 20;
const ELEMENTS: u64 = ARRAY_LEN / 4;

/// Marker of a missing element.
const MISSING_VALUE: f32 = -999.0;

/// Number of adjacent elements that are missing together, like the land in a map of sea temperatures. `NumPy`
/// is faster with such runs than with scattered elements.
const RUN_ELEMENTS: u64 = 1_000;

/// Largest relative error of a sum by `NumPy`, which adds in float32.
const NUMPY_TOLERANCE: f64 = 1e-5;

/// Little-endian float32 values between 250 and 350. They are multiples of 1/64, so that their sum is exact
/// in float64. Clones share the bytes.
#[derive(Clone, Debug)]
pub(super) struct Array {
    pub(super) bytes: Bytes,
    pub(super) missing_value: Option<f32>,
    /// Number of elements that are not missing.
    count: u64,
    sum: f64,
    min: f32,
    max: f32,
}

impl Array {
    pub(super) fn complete() -> Self {
        Self::generate(None)
    }

    /// Creates an array in which a quarter of the elements is missing.
    pub(super) fn with_missing_values() -> Self {
        Self::generate(Some(MISSING_VALUE))
    }

    fn generate(missing_value: Option<f32>) -> Self {
        let mut bytes = Vec::new();
        let mut count = 0;
        let mut sum = 0.0;
        let mut min = f32::MAX;
        let mut max = f32::MIN;
        for index in 0..ELEMENTS {
            let missing =
                missing_value.filter(|_| pseudo_random(index / RUN_ELEMENTS).is_multiple_of(4));
            let value = missing.unwrap_or_else(|| {
                let steps = u16::try_from(pseudo_random(index) % 6_400).expect("below 6,400");
                let value = 250.0 + f32::from(steps) / 64.0;
                count += 1;
                sum += f64::from(value);
                min = min.min(value);
                max = max.max(value);
                value
            });
            bytes.extend_from_slice(&value.to_le_bytes());
        }
        Self {
            bytes: bytes.into(),
            missing_value,
            count,
            sum,
            min,
            max,
        }
    }

    /// Writes the array to a file for a Python script.
    pub(super) fn write(&self, scratch: &Scratch) -> Result<PathBuf, Failure> {
        let path = scratch.path().join("array");
        std::fs::write(&path, &self.bytes).map_err(|error| Failure::Preparation {
            what: "write the array to a file",
            reason: error.to_string(),
        })?;
        Ok(path)
    }

    /// Checks a result of Cairn, which must be the exact result rounded once.
    pub(super) fn verify(
        &self,
        operation: Operation,
        value: &[u8],
        count: u64,
    ) -> Result<(), String> {
        #[expect(
            clippy::cast_possible_truncation,
            reason = "the result is rounded to float32"
        )]
        let expected = self.exact(operation) as f32;
        if value == expected.to_le_bytes() && count == self.count {
            return Ok(());
        }
        Err(format!(
            "wrong {}: bytes {value:?} of {count} elements, instead of {expected} of {}",
            operation.name(),
            self.count
        ))
    }

    /// Returns whether `value` is as close to the exact result as that of `NumPy` should be.
    pub(super) fn is_close(&self, operation: Operation, value: f64) -> bool {
        (value / self.exact(operation) - 1.0).abs() <= NUMPY_TOLERANCE
    }

    fn exact(&self, operation: Operation) -> f64 {
        match operation {
            Operation::Sum => self.sum,
            Operation::Min => self.min.into(),
            Operation::Max => self.max.into(),
            Operation::Count | Operation::Select => unreachable!("{operation:?} is not measured"),
        }
    }
}
