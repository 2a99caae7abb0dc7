//! The Rust types behind the data types.

use crate::spec::Number;

/// Number that is stored in `N` bytes.
pub(crate) trait Element<const N: usize>: Copy + PartialOrd + Send + Sync + 'static {
    /// Lowest value; for floats, negative infinity.
    const LOWEST: Self;
    /// Highest value; for floats, infinity.
    const HIGHEST: Self;

    /// Converts a number of a request. Integer types take integers in their range; float types take all
    /// numbers that stay finite, and round them through `f64`.
    fn from_number(number: Number) -> Option<Self>;

    /// Reads little-endian bytes.
    fn read(bytes: [u8; N]) -> Self;

    /// Returns the little-endian bytes of all values that equal this one: two for a float's zero.
    fn encodings(self) -> Vec<[u8; N]>;
}

macro_rules! integer_element {
    ($type:ty, $size:literal) => {
        impl Element<$size> for $type {
            const LOWEST: Self = Self::MIN;
            const HIGHEST: Self = Self::MAX;

            fn from_number(number: Number) -> Option<Self> {
                match number {
                    Number::Signed(value) => i128::from(value).try_into().ok(),
                    Number::Unsigned(value) => i128::from(value).try_into().ok(),
                    Number::Float(_) => None,
                }
            }

            #[inline]
            fn read(bytes: [u8; $size]) -> Self {
                Self::from_le_bytes(bytes)
            }

            fn encodings(self) -> Vec<[u8; $size]> {
                vec![self.to_le_bytes()]
            }
        }
    };
}

integer_element!(i32, 4);
integer_element!(i64, 8);
integer_element!(u32, 4);
integer_element!(u64, 8);

macro_rules! float_element {
    ($type:ty, $size:literal, $round:expr) => {
        impl Element<$size> for $type {
            const LOWEST: Self = Self::NEG_INFINITY;
            const HIGHEST: Self = Self::INFINITY;

            fn from_number(number: Number) -> Option<Self> {
                Some($round(to_f64(number))).filter(|value| value.is_finite())
            }

            #[inline]
            fn read(bytes: [u8; $size]) -> Self {
                Self::from_le_bytes(bytes)
            }

            fn encodings(self) -> Vec<[u8; $size]> {
                let opposite = (self == 0.0).then_some(-self);
                opposite
                    .into_iter()
                    .chain([self])
                    .map(Self::to_le_bytes)
                    .collect()
            }
        }
    };
}

float_element!(f32, 4, round_to_f32);
float_element!(f64, 8, std::convert::identity);

#[expect(
    clippy::cast_possible_truncation,
    reason = "rounding to the nearest value is the purpose"
)]
pub(crate) fn round_to_f32(value: f64) -> f32 {
    value as f32
}

#[expect(
    clippy::cast_precision_loss,
    reason = "the API converts integers to the nearest float"
)]
fn to_f64(number: Number) -> f64 {
    match number {
        Number::Signed(value) => value as f64,
        Number::Unsigned(value) => value as f64,
        Number::Float(value) => value,
    }
}
