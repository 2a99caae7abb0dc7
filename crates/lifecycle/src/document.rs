//! Stored form of a configuration. It is binary, because 1,000 rules in XML exceed the limit of a document.
//!
//! A document is the number [`FORMAT`] followed by the configuration:
//!
//! | type | encoding |
//! |---|---|
//! | number | LEB128 |
//! | text, list | number of bytes or items, then these |
//! | option | 0, or 1 and the value |
//! | enum | number of the variant, then its value if it has one |
//! | struct | fields in the order in which this file lists them |

use cairn_types::settings::{Document, DocumentTooLong};
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;

use crate::rule::{Configuration, Filter, FilterForm, NoncurrentAge, Rule, Trigger};
use crate::transition::{Direction, MinimumSize, Transition};

/// Version of the encoding. A new one needs a new apply version, so that all processes can read it.
const FORMAT: u64 = 1;

/// Error for a stored lifecycle document that cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the stored lifecycle configuration is damaged or has an unknown format")]
pub struct UnreadableDocument;

impl Configuration {
    /// Returns the stored form. A rule takes about 20 bytes in addition to its id, prefix and tags.
    ///
    /// # Errors
    /// The result exceeds [`Document::MAX_LEN`].
    pub fn to_document(&self) -> Result<Document, DocumentTooLong> {
        let mut bytes = Vec::new();
        FORMAT.write(&mut bytes);
        self.write(&mut bytes);
        Document::new(bytes.into())
    }

    /// Decodes the stored form. Cost: one pass.
    ///
    /// # Errors
    /// The document was not written by [`Self::to_document`].
    pub fn from_document(document: &Document) -> Result<Self, UnreadableDocument> {
        let mut input: &[u8] = document.text();
        if u64::read(&mut input) != Some(FORMAT) {
            return Err(UnreadableDocument);
        }
        let configuration = Self::read(&mut input).filter(|_| input.is_empty());
        configuration.ok_or(UnreadableDocument)
    }
}

/// Value with a stored form of at least one byte.
trait Stored: Sized {
    fn write(&self, output: &mut Vec<u8>);

    /// Takes a value from the start of `input`; `None` if the bytes are invalid.
    fn read(input: &mut &[u8]) -> Option<Self>;
}

macro_rules! stored_struct {
    ($name:ty: $($field:ident),+) => {
        impl Stored for $name {
            fn write(&self, output: &mut Vec<u8>) {
                $(self.$field.write(output);)+
            }

            fn read(input: &mut &[u8]) -> Option<Self> {
                Some(Self { $($field: Stored::read(input)?),+ })
            }
        }
    };
}

macro_rules! stored_enum {
    ($name:ty: $($variant:ident = $number:literal),+) => {
        impl Stored for $name {
            fn write(&self, output: &mut Vec<u8>) {
                output.push(match self { $(Self::$variant => $number),+ });
            }

            fn read(input: &mut &[u8]) -> Option<Self> {
                match input.split_off_first()? {
                    $($number => Some(Self::$variant),)+
                    _ => None,
                }
            }
        }
    };
}

stored_struct!(Configuration: rules, minimum_size, direction);
stored_struct!(Rule: id, is_enabled, filter, expiration, removes_expired_markers, transitions,
    noncurrent_expiration, noncurrent_transitions, abort_upload_days);
stored_struct!(Filter: form, prefix, tags, larger_than, smaller_than);
stored_struct!(NoncurrentAge: days, newer_versions);
stored_struct!(Transition<Trigger>: when, class);
stored_struct!(Transition<NoncurrentAge>: when, class);
stored_enum!(FilterForm: Rule = 0, Filter = 1, And = 2);
stored_enum!(MinimumSize: AllClasses = 0, VariesByClass = 1, Unlimited = 2);
stored_enum!(Direction: Colder = 0, Any = 1);
stored_enum!(StorageClass: Standard = 0, ReducedRedundancy = 1, StandardIa = 2, OnezoneIa = 3,
    IntelligentTiering = 4, GlacierIr = 5, Glacier = 6, DeepArchive = 7);

impl Stored for Trigger {
    fn write(&self, output: &mut Vec<u8>) {
        match self {
            Self::Days(days) => (0_u32, *days).write(output),
            Self::Date(date) => (1_u32, date.as_millis()).write(output),
        }
    }

    fn read(input: &mut &[u8]) -> Option<Self> {
        match u32::read(input)? {
            0 => u32::read(input).map(Self::Days),
            1 => u64::read(input).map(Timestamp::from_millis).map(Self::Date),
            _ => None,
        }
    }
}

impl Stored for u64 {
    fn write(&self, output: &mut Vec<u8>) {
        let mut rest = *self;
        while rest >= 0x80 {
            output.push((rest & 0x7f) as u8 | 0x80);
            rest >>= 7;
        }
        output.push((rest & 0x7f) as u8);
    }

    fn read(input: &mut &[u8]) -> Option<Self> {
        let mut number = 0;
        for shift in (0..Self::BITS).step_by(7) {
            let byte = *input.split_off_first()?;
            number |= Self::from(byte & 0x7f).checked_mul(1 << shift)?;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }
}

impl Stored for u32 {
    fn write(&self, output: &mut Vec<u8>) {
        u64::from(*self).write(output);
    }

    fn read(input: &mut &[u8]) -> Option<Self> {
        u64::read(input)?.try_into().ok()
    }
}

impl Stored for bool {
    fn write(&self, output: &mut Vec<u8>) {
        output.push(u8::from(*self));
    }

    fn read(input: &mut &[u8]) -> Option<Self> {
        let byte = *input.split_off_first()?;
        (byte <= 1).then_some(byte == 1)
    }
}

impl Stored for String {
    fn write(&self, output: &mut Vec<u8>) {
        (self.len() as u64).write(output);
        output.extend_from_slice(self.as_bytes());
    }

    fn read(input: &mut &[u8]) -> Option<Self> {
        let len = usize::try_from(u64::read(input)?).ok()?;
        Self::from_utf8(input.split_off(..len)?.to_vec()).ok()
    }
}

impl<T: Stored> Stored for Option<T> {
    fn write(&self, output: &mut Vec<u8>) {
        self.is_some().write(output);
        if let Some(value) = self {
            value.write(output);
        }
    }

    fn read(input: &mut &[u8]) -> Option<Self> {
        if bool::read(input)? {
            T::read(input).map(Some)
        } else {
            Some(None)
        }
    }
}

impl<T: Stored> Stored for Vec<T> {
    fn write(&self, output: &mut Vec<u8>) {
        (self.len() as u64).write(output);
        for item in self {
            item.write(output);
        }
    }

    fn read(input: &mut &[u8]) -> Option<Self> {
        (0..u64::read(input)?).map(|_| T::read(input)).collect()
    }
}

impl<A: Stored, B: Stored> Stored for (A, B) {
    fn write(&self, output: &mut Vec<u8>) {
        self.0.write(output);
        self.1.write(output);
    }

    fn read(input: &mut &[u8]) -> Option<Self> {
        Some((A::read(input)?, B::read(input)?))
    }
}
