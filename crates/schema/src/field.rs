//! Strict decoding of message fields.
//!
//! Used by the conversions of this crate, and by crates that convert records or service messages.

use std::fmt;

use bytes::Bytes;
use cairn_types::account::{CanonicalId, CanonicalIdError};
use cairn_types::name::{BucketName, BucketNameError, ObjectKey, ObjectKeyError};

/// Length of 128-bit ids and hashes in bytes.
const LEN_128: usize = 16;

/// Names a message and one of its fields, for use in decoding errors.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Field {
    message: &'static str,
    name: &'static str,
}

/// Error for input that is not a valid encoding.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The input is not a protobuf message, or a field has the wrong wire type.
    #[error("not a valid protobuf message of the expected type")]
    Wire(#[from] prost::DecodeError),
    /// A required message is missing, or no field of a oneof is set.
    #[error("{at} is not set")]
    Missing {
        /// Missing field.
        at: Field,
    },
    /// A fixed-length field has the wrong length.
    #[error("{at} has {len} bytes instead of {expected}")]
    Length {
        /// Invalid field.
        at: Field,
        /// Actual length in bytes.
        len: usize,
        /// Required length in bytes.
        expected: usize,
    },
    /// A number does not fit into the type that it is decoded to.
    #[error("{at} is out of range: {number}")]
    OutOfRange {
        /// Invalid field.
        at: Field,
        /// Value of the field.
        number: u32,
    },
    /// The number is not a value of the enum. A newer release may define it.
    #[error("{at} has the unknown value {number}")]
    UnknownValue {
        /// Invalid field.
        at: Field,
        /// Value of the field.
        number: i32,
    },
    /// A string is not a valid bucket name.
    #[error("{at} is not a bucket name")]
    BucketName {
        /// Invalid field.
        at: Field,
        /// Violated rule for bucket names.
        #[source]
        source: BucketNameError,
    },
    /// A string is not a valid object key.
    #[error("{at} is not an object key")]
    ObjectKey {
        /// Invalid field.
        at: Field,
        /// Violated rule for object keys.
        #[source]
        source: ObjectKeyError,
    },
    /// A string is not a valid canonical id.
    #[error("{at} is not a canonical id")]
    CanonicalId {
        /// Invalid field.
        at: Field,
        /// Error whose text lists the rules for canonical ids.
        #[source]
        source: CanonicalIdError,
    },
    /// A value violates a rule of its type.
    #[error("{at} is invalid: {rule}")]
    Rule {
        /// Invalid field.
        at: Field,
        /// Violated rule, such as `must be an access key id`.
        rule: &'static str,
    },
    /// A newer release wrote the input in a format that this release does not support.
    #[error(
        "{what} has format version {version}, but this release only supports versions up to {known}: use a newer release"
    )]
    NewerFormat {
        /// Type of the input.
        what: &'static str,
        /// Format version of the input.
        version: u8,
        /// Latest supported format version.
        known: u8,
    },
}

impl Field {
    /// Creates a `Field` from the message name and field name used in the schema.
    pub const fn new(message: &'static str, name: &'static str) -> Self {
        Self { message, name }
    }

    /// Returns the value of a field that must be set.
    ///
    /// # Errors
    /// `Missing`.
    pub fn required<T>(self, value: Option<T>) -> Result<T, DecodeError> {
        value.ok_or(DecodeError::Missing { at: self })
    }

    /// Decodes a message that must be set.
    ///
    /// # Errors
    /// `Missing`, or an invalid field of the message.
    pub fn decode<P, T>(self, message: Option<P>) -> Result<T, DecodeError>
    where
        T: TryFrom<P, Error = DecodeError>,
    {
        T::try_from(self.required(message)?)
    }

    /// Decodes a field of exactly 16 bytes.
    ///
    /// # Errors
    /// `Length`.
    pub fn bytes_16(self, bytes: &[u8]) -> Result<[u8; LEN_128], DecodeError> {
        self.array(bytes)
    }

    /// Decodes a field of exactly 32 bytes.
    ///
    /// # Errors
    /// `Length`.
    pub fn bytes_32(self, bytes: &[u8]) -> Result<[u8; 32], DecodeError> {
        self.array(bytes)
    }

    fn array<const LEN: usize>(self, bytes: &[u8]) -> Result<[u8; LEN], DecodeError> {
        bytes.try_into().map_err(|_| DecodeError::Length {
            at: self,
            len: bytes.len(),
            expected: LEN,
        })
    }

    /// Decodes a 128-bit number, as encoded by [`bits_128`].
    ///
    /// # Errors
    /// `Length`.
    pub fn bits_128(self, bytes: &[u8]) -> Result<u128, DecodeError> {
        self.bytes_16(bytes).map(u128::from_be_bytes)
    }

    /// Converts a number to a narrower type.
    ///
    /// # Errors
    /// `OutOfRange`.
    pub fn narrow<T: TryFrom<u32>>(self, number: u32) -> Result<T, DecodeError> {
        T::try_from(number).map_err(|_| DecodeError::OutOfRange { at: self, number })
    }

    /// Converts a number to a generated enum. The value 0 (`Unspecified`) is accepted, so the caller must
    /// check for it.
    ///
    /// # Errors
    /// `UnknownValue`.
    pub fn value<E: TryFrom<i32>>(self, number: i32) -> Result<E, DecodeError> {
        E::try_from(number).map_err(|_| self.unknown_value(number))
    }

    /// Creates an error for a number that the enum does not define.
    pub const fn unknown_value(self, number: i32) -> DecodeError {
        DecodeError::UnknownValue { at: self, number }
    }

    /// Creates an error for a value that violates a rule of its type.
    pub const fn invalid(self, rule: &'static str) -> DecodeError {
        DecodeError::Rule { at: self, rule }
    }

    /// Decodes an object key.
    ///
    /// # Errors
    /// `ObjectKey`.
    pub fn object_key(self, text: &str) -> Result<ObjectKey, DecodeError> {
        ObjectKey::parse(text).map_err(|source| DecodeError::ObjectKey { at: self, source })
    }

    /// Decodes a canonical id.
    ///
    /// # Errors
    /// `CanonicalId`.
    pub fn canonical_id(self, text: &str) -> Result<CanonicalId, DecodeError> {
        CanonicalId::parse(text).map_err(|source| DecodeError::CanonicalId { at: self, source })
    }

    /// Decodes a bucket name.
    ///
    /// # Errors
    /// `BucketName`.
    pub fn bucket_name(self, text: &str) -> Result<BucketName, DecodeError> {
        BucketName::parse(text).map_err(|source| DecodeError::BucketName { at: self, source })
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.message, self.name)
    }
}

/// Encodes a 128-bit id or hash as 16 bytes in big-endian order. Allocates.
pub fn bits_128(bits: u128) -> Bytes {
    Bytes::copy_from_slice(&bits.to_be_bytes())
}

/// Converts values to messages, in order.
pub fn encode_all<'a, T, P: From<&'a T>>(values: &'a [T]) -> Vec<P> {
    values.iter().map(P::from).collect()
}

/// Converts messages to values, in order.
///
/// # Errors
/// The first invalid message.
pub fn decode_all<P, T>(messages: Vec<P>) -> Result<Vec<T>, DecodeError>
where
    T: TryFrom<P, Error = DecodeError>,
{
    messages.into_iter().map(T::try_from).collect()
}

/// Converts an optional value to a boxed message.
pub(crate) fn encode_boxed<'a, T, P: From<&'a T>>(value: Option<&'a T>) -> Option<Box<P>> {
    value.map(|value| Box::new(value.into()))
}

/// Converts an optional boxed message to a boxed value.
pub(crate) fn decode_boxed<P, T>(message: Option<Box<P>>) -> Result<Option<Box<T>>, DecodeError>
where
    T: TryFrom<P, Error = DecodeError>,
{
    let value = message.map(|message| T::try_from(*message).map(Box::new));
    value.transpose()
}
