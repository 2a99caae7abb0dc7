//! Arithmetic of `min` and `max`.
//!
//! Each element is mapped, reversibly, to a signed integer *key*, and the greatest key wins. Integer maxima
//! do not depend on the order of the elements, and need no special cases for zeros and NaN:
//!
//! 1. In a negative float, all bits but the sign are inverted. Keys then ascend from the negative NaNs over
//!    -∞, -0.0, +0.0 and +∞ to the positive NaNs.
//! 2. In an unsigned integer, the highest bit is inverted. For `min`, all bits are inverted.
//! 3. From a float's key, the number of NaNs per sign is subtracted. The NaNs at the bottom wrap around to
//!    the top, so that every NaN wins, and the losing infinity gets the lowest key.
//!
//! A state is the key's distance from the lowest key.

use super::Fold;

macro_rules! extreme {
    ($name:ident, $key:ty, $float:ty, $size:literal) => {
        #[derive(Clone, Copy)]
        pub(super) struct $name<const IS_FLOAT: bool> {
            /// Bits to invert in step 2.
            inverted: $key,
        }

        impl $name<false> {
            pub(super) fn signed(is_min: bool) -> Self {
                Self {
                    inverted: -<$key>::from(is_min),
                }
            }

            pub(super) fn unsigned(is_min: bool) -> Self {
                Self {
                    inverted: -<$key>::from(is_min) ^ <$key>::MIN,
                }
            }
        }

        impl $name<true> {
            pub(super) fn float(is_min: bool) -> Self {
                Self {
                    inverted: -<$key>::from(is_min),
                }
            }
        }

        impl<const IS_FLOAT: bool> $name<IS_FLOAT> {
            const NAN_COUNT: $key = if IS_FLOAT {
                (1 << (<$float>::MANTISSA_DIGITS - 1)) - 1
            } else {
                0
            };

            /// Performs step 1, which is its own inverse.
            #[inline(always)]
            fn order_negatives(bits: $key) -> $key {
                if IS_FLOAT {
                    bits ^ ((bits >> (<$key>::BITS - 1)) & <$key>::MAX)
                } else {
                    bits
                }
            }

            #[inline(always)]
            fn key(self, element: [u8; $size]) -> $key {
                (Self::order_negatives(<$key>::from_le_bytes(element)) ^ self.inverted)
                    .wrapping_sub(Self::NAN_COUNT)
            }

            /// Returns the element that has this state.
            fn element(self, state: [u8; $size]) -> [u8; $size] {
                let key = <$key>::from_le_bytes(state) ^ <$key>::MIN;
                Self::order_negatives(key.wrapping_add(Self::NAN_COUNT) ^ self.inverted)
                    .to_le_bytes()
            }
        }

        impl<const IS_FLOAT: bool> Fold<$size, $size> for $name<IS_FLOAT> {
            fn neutral(self) -> [u8; $size] {
                self.element([0; $size])
            }

            #[inline(always)]
            fn add_few(self, state: [u8; $size], elements: &[[u8; $size]]) -> [u8; $size] {
                let mut greatest = <$key>::from_le_bytes(state) ^ <$key>::MIN;
                for &element in elements {
                    greatest = greatest.max(self.key(element));
                }
                (greatest ^ <$key>::MIN).to_le_bytes()
            }

            fn merge(self, state: [u8; $size], other: [u8; $size]) -> [u8; $size] {
                self.add_few(state, &[self.element(other)])
            }

            fn result(self, state: [u8; $size], is_empty: bool) -> [u8; $size] {
                let element = self.element(state);
                let float = <$float>::from_le_bytes(element);
                if IS_FLOAT && is_empty {
                    <$float>::MAX.copysign(float).to_le_bytes()
                } else if IS_FLOAT && float.is_nan() {
                    <$float>::NAN.to_le_bytes()
                } else {
                    element
                }
            }
        }
    };
}

extreme!(Extreme32, i32, f32, 4);
extreme!(Extreme64, i64, f64, 8);
