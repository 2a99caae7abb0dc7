//! Names and types of the fields in the JSON body of a request.

use std::fmt;

use cairn_compute::{ByteOrder, Compression, DataType, Filter, Missing, Number, Order, Slice};
use serde::de::value::SeqAccessDeserializer;
use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

/// Fields of a request. In all optional ones, `null` means absent.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Fields {
    pub(super) interface_type: String,
    pub(super) url: String,
    #[serde(deserialize_with = "DataTypeName::deserialize")]
    pub(super) dtype: DataType,
    pub(super) byte_order: Option<ByteOrderName>,
    pub(super) offset: Option<u64>,
    pub(super) size: Option<u64>,
    pub(super) shape: Option<Vec<u64>>,
    pub(super) axis: Option<Axes>,
    pub(super) order: Option<OrderName>,
    pub(super) selection: Option<Vec<SliceFields>>,
    pub(super) compression: Option<CompressionFields>,
    pub(super) filters: Option<Vec<FilterFields>>,
    pub(super) missing: Option<MissingFields>,
    /// Accepted without effect, because there is no such cache.
    #[serde(rename = "option_disable_chunk_cache")]
    _disables_chunk_cache: Option<bool>,
    pub(super) option_shape_as_bytes: Option<bool>,
    pub(super) option_count_as_bytes: Option<bool>,
}

#[derive(Deserialize)]
#[serde(remote = "DataType", rename_all = "lowercase")]
enum DataTypeName {
    Int32,
    Int64,
    Uint32,
    Uint64,
    Float32,
    Float64,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum ByteOrderName {
    Little,
    Big,
}

#[derive(Deserialize)]
pub(super) enum OrderName {
    C,
    F,
}

/// One axis, or a list of them.
pub(super) struct Axes(pub(super) Vec<u64>);

/// Slice, as an object or as a list of its three numbers.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "[start, end, stride]")]
pub(super) struct SliceFields {
    start: i64,
    end: i64,
    stride: i64,
}

/// Codec. Other fields, such as a level, are ignored.
#[derive(Deserialize)]
#[serde(expecting = "an object with an id")]
pub(super) struct CompressionFields {
    id: CompressionName,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum CompressionName {
    Gzip,
    Zlib,
    Blosc2,
}

#[derive(Deserialize)]
#[serde(expecting = "an object with an id and an element_size")]
pub(super) struct FilterFields {
    id: FilterName,
    element_size: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum FilterName {
    Shuffle,
    ShuffleSimd,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum MissingFields {
    MissingValue(Literal),
    MissingValues(Vec<Literal>),
    ValidMin(Literal),
    ValidMax(Literal),
    ValidRange([Literal; 2]),
}

/// Number that keeps the difference between `1` and `1.0`.
pub(super) struct Literal(Number);

struct AxesVisitor;

struct LiteralVisitor;

impl Fields {
    /// Parses a JSON object. The error begins with the path of the field, if the problem is in one.
    pub(super) fn parse(json: &[u8]) -> Result<Self, String> {
        // Serde would also accept a list of the fields' values.
        if !json.trim_ascii_start().starts_with(b"{") {
            return Err("the body must be a JSON object".to_owned());
        }
        let mut parser = serde_json::Deserializer::from_slice(json);
        let fields = serde_path_to_error::deserialize(&mut parser).map_err(|error| {
            if error.inner().is_data() {
                error.to_string()
            } else {
                format!("{error} (the body is not JSON of the expected form)")
            }
        })?;
        parser
            .end()
            .map_err(|error| format!("{error}, after the JSON object"))?;
        Ok(fields)
    }
}

impl<'de> Deserialize<'de> for Axes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(AxesVisitor).map(Self)
    }
}

impl<'de> Visitor<'de> for AxesVisitor {
    type Value = Vec<u64>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an integer from 0, or a list of them")
    }

    fn visit_u64<E>(self, axis: u64) -> Result<Vec<u64>, E> {
        Ok(vec![axis])
    }

    fn visit_seq<A: SeqAccess<'de>>(self, axes: A) -> Result<Vec<u64>, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(axes))
    }
}

impl<'de> Deserialize<'de> for Literal {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(LiteralVisitor).map(Self)
    }
}

impl Visitor<'_> for LiteralVisitor {
    type Value = Number;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a number")
    }

    fn visit_i64<E>(self, number: i64) -> Result<Number, E> {
        Ok(Number::Signed(number))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Number, E> {
        Ok(Number::Unsigned(number))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Number, E> {
        Ok(Number::Float(number))
    }
}

impl From<ByteOrderName> for ByteOrder {
    fn from(name: ByteOrderName) -> Self {
        match name {
            ByteOrderName::Little => Self::Little,
            ByteOrderName::Big => Self::Big,
        }
    }
}

impl From<OrderName> for Order {
    fn from(name: OrderName) -> Self {
        match name {
            OrderName::C => Self::C,
            OrderName::F => Self::F,
        }
    }
}

impl From<SliceFields> for Slice {
    fn from(SliceFields { start, end, stride }: SliceFields) -> Self {
        Self { start, end, stride }
    }
}

impl From<CompressionFields> for Compression {
    fn from(fields: CompressionFields) -> Self {
        match fields.id {
            CompressionName::Gzip => Self::Gzip,
            CompressionName::Zlib => Self::Zlib,
            CompressionName::Blosc2 => Self::Blosc2,
        }
    }
}

impl From<FilterFields> for Filter {
    fn from(FilterFields { id, element_size }: FilterFields) -> Self {
        match id {
            FilterName::Shuffle | FilterName::ShuffleSimd => Self::Shuffle { element_size },
        }
    }
}

impl From<MissingFields> for Missing {
    fn from(fields: MissingFields) -> Self {
        match fields {
            MissingFields::MissingValue(value) => Self::Value(value.0),
            MissingFields::MissingValues(values) => {
                Self::Values(values.into_iter().map(|value| value.0).collect())
            }
            MissingFields::ValidMin(min) => Self::ValidMin(min.0),
            MissingFields::ValidMax(max) => Self::ValidMax(max.0),
            MissingFields::ValidRange([min, max]) => Self::ValidRange(min.0, max.0),
        }
    }
}
