//! Conversion of reductions and their results to and from their messages.

use cairn_compute::{
    ByteOrder, Compression, DataType, DecodeError, Encoding, Filter, Fragment, LengthError,
    Missing, Number, Operation, Order, Output, Partial, Reduction, ReductionSpec, Slice,
};
use tonic::Status;

use crate::proto::storage as proto;
use crate::proto::storage::invalid_data::Kind;
use crate::proto::storage::missing::Rule;
use crate::proto::storage::number::Value;

/// Maximum number of pieces in one request.
pub const PIECES_MAX: usize = 4096;

impl From<&Reduction> for proto::Reduction {
    fn from(reduction: &Reduction) -> Self {
        let spec = reduction.spec();
        let selection = spec.selection.iter().flatten().map(|slice| proto::Slice {
            start: slice.start,
            end: slice.end,
            stride: slice.stride,
        });
        Self {
            operation: spec.operation.name().to_owned(),
            data_type: spec.data_type.name().to_owned(),
            is_big_endian: spec.byte_order == ByteOrder::Big,
            is_column_major: spec.order == Order::F,
            shape: spec.shape.clone().unwrap_or_default(),
            selection: selection.collect(),
            axes: spec.axes.clone().map(|axes| proto::Axes { axes }),
            missing: spec.missing.as_ref().map(Into::into),
        }
    }
}

impl TryFrom<proto::Reduction> for Reduction {
    type Error = Status;

    fn try_from(message: proto::Reduction) -> Result<Self, Status> {
        let selection = message.selection.iter().map(|slice| Slice {
            start: slice.start,
            end: slice.end,
            stride: slice.stride,
        });
        let spec = ReductionSpec {
            operation: Operation::parse(&message.operation).ok_or_else(|| invalid("operation"))?,
            data_type: data_type(&message.data_type)?,
            byte_order: if message.is_big_endian {
                ByteOrder::Big
            } else {
                ByteOrder::Little
            },
            order: if message.is_column_major {
                Order::F
            } else {
                Order::C
            },
            selection: (!message.selection.is_empty()).then(|| selection.collect()),
            shape: (!message.shape.is_empty()).then_some(message.shape),
            axes: message.axes.map(|axes| axes.axes),
            missing: message.missing.map(TryInto::try_into).transpose()?,
        };
        Self::new(spec).map_err(|error| Status::invalid_argument(error.to_string()))
    }
}

impl From<&Missing> for proto::Missing {
    fn from(missing: &Missing) -> Self {
        let (rule, numbers) = match missing {
            Missing::Value(value) => (Rule::Value, vec![*value]),
            Missing::Values(values) => (Rule::Values, values.clone()),
            Missing::ValidMin(min) => (Rule::ValidMin, vec![*min]),
            Missing::ValidMax(max) => (Rule::ValidMax, vec![*max]),
            Missing::ValidRange(min, max) => (Rule::ValidRange, vec![*min, *max]),
        };
        let numbers = numbers.into_iter().map(|number| proto::Number {
            value: Some(match number {
                Number::Signed(value) => Value::Signed(value),
                Number::Unsigned(value) => Value::Unsigned(value),
                Number::Float(value) => Value::Float(value),
            }),
        });
        Self {
            rule: rule.into(),
            numbers: numbers.collect(),
        }
    }
}

impl TryFrom<proto::Missing> for Missing {
    type Error = Status;

    fn try_from(message: proto::Missing) -> Result<Self, Status> {
        let numbers = message.numbers.iter().map(|number| match number.value {
            Some(Value::Signed(value)) => Ok(Number::Signed(value)),
            Some(Value::Unsigned(value)) => Ok(Number::Unsigned(value)),
            Some(Value::Float(value)) => Ok(Number::Float(value)),
            None => Err(invalid("number")),
        });
        let numbers: Vec<Number> = numbers.collect::<Result<_, _>>()?;
        match (message.rule(), numbers.as_slice()) {
            (Rule::Value, [value]) => Ok(Self::Value(*value)),
            (Rule::Values, _) => Ok(Self::Values(numbers)),
            (Rule::ValidMin, [min]) => Ok(Self::ValidMin(*min)),
            (Rule::ValidMax, [max]) => Ok(Self::ValidMax(*max)),
            (Rule::ValidRange, [min, max]) => Ok(Self::ValidRange(*min, *max)),
            _ => Err(invalid("rule for missing data")),
        }
    }
}

impl From<&Encoding> for proto::Encoding {
    fn from(encoding: &Encoding) -> Self {
        let compression = match encoding.compression {
            None => proto::encoding::Compression::None,
            Some(Compression::Gzip) => proto::encoding::Compression::Gzip,
            Some(Compression::Zlib) => proto::encoding::Compression::Zlib,
            Some(Compression::Blosc2) => proto::encoding::Compression::Blosc2,
        };
        let filters = encoding.filters.iter();
        let shuffles = filters.map(|Filter::Shuffle { element_size }| *element_size);
        Self {
            compression: compression.into(),
            shuffles: shuffles.collect(),
        }
    }
}

impl TryFrom<proto::Encoding> for Encoding {
    type Error = Status;

    fn try_from(message: proto::Encoding) -> Result<Self, Status> {
        let compression = match proto::encoding::Compression::try_from(message.compression) {
            Ok(proto::encoding::Compression::None) => None,
            Ok(proto::encoding::Compression::Gzip) => Some(Compression::Gzip),
            Ok(proto::encoding::Compression::Zlib) => Some(Compression::Zlib),
            Ok(proto::encoding::Compression::Blosc2) => Some(Compression::Blosc2),
            Err(_) => return Err(invalid("compression")),
        };
        let shuffles = message.shuffles.into_iter();
        let filters = shuffles.map(|element_size| Filter::Shuffle { element_size });
        Ok(Self {
            compression,
            filters: filters.collect(),
        })
    }
}

impl From<Partial> for proto::Partial {
    fn from(partial: Partial) -> Self {
        let fragments = partial.fragments.into_iter();
        let fragments = fragments.map(|fragment| proto::Fragment {
            offset: fragment.offset,
            data: fragment.bytes.into(),
        });
        Self {
            elements: partial.elements,
            outputs: partial.outputs,
            states: partial.states.into(),
            missing_counts: partial.missing_counts,
            fragments: fragments.collect(),
        }
    }
}

impl From<proto::Partial> for Partial {
    fn from(message: proto::Partial) -> Self {
        let fragments = message.fragments.into_iter().map(|fragment| Fragment {
            offset: fragment.offset,
            bytes: fragment.data.to_vec(),
        });
        Self {
            elements: message.elements,
            outputs: message.outputs,
            states: message.states.to_vec(),
            missing_counts: message.missing_counts,
            fragments: fragments.collect(),
        }
    }
}

impl From<Output> for proto::Output {
    fn from(output: Output) -> Self {
        Self {
            data_type: output.data_type.name().to_owned(),
            shape: output.shape,
            data: output.bytes.into(),
            counts: output.counts,
        }
    }
}

impl TryFrom<proto::Output> for Output {
    type Error = Status;

    fn try_from(message: proto::Output) -> Result<Self, Status> {
        let data_type = data_type(&message.data_type)?;
        let mut shape = message.shape.iter().copied();
        if shape.try_fold(data_type.size(), u64::checked_mul) != Some(message.data.len() as u64) {
            return Err(invalid("length of the output"));
        }
        Ok(Self {
            data_type,
            shape: message.shape,
            bytes: message.data.to_vec(),
            counts: message.counts,
        })
    }
}

impl TryFrom<DecodeError> for proto::InvalidData {
    type Error = Status;

    /// Fails with `ABORTED` if the stored bytes are not the cause of the error.
    fn try_from(error: DecodeError) -> Result<Self, Status> {
        let (kind, expected, actual) = match error {
            DecodeError::Damaged(_) | DecodeError::Unsupported(_) | DecodeError::Reported(_) => {
                (Kind::Undecodable, 0, 0)
            }
            DecodeError::Length(LengthError::Shape { expected, actual }) => {
                (Kind::Shape, expected, actual)
            }
            DecodeError::Length(LengthError::PartialElement {
                element_size,
                actual,
            }) => (Kind::PartialElement, element_size, actual),
            DecodeError::LongerThanShape { expected } => (Kind::LongerThanShape, expected, 0),
            DecodeError::TooLarge { limit } => (Kind::TooLarge, limit, 0),
            DecodeError::ElementSize { len, element_size } => {
                (Kind::ShuffleElement, element_size, len)
            }
            DecodeError::OutOfMemory { .. }
            | DecodeError::TooManyFilters
            | DecodeError::ZeroElementSize
            | DecodeError::Reduce(_) => return Err(Status::aborted(error.to_string())),
        };
        Ok(Self {
            kind: kind.into(),
            expected,
            actual,
            text: error.to_string(),
        })
    }
}

impl TryFrom<proto::InvalidData> for DecodeError {
    type Error = Status;

    fn try_from(message: proto::InvalidData) -> Result<Self, Status> {
        let expected = message.expected;
        let actual = message.actual;
        Ok(match message.kind() {
            Kind::Unspecified => return Err(invalid("kind of invalid data")),
            Kind::Undecodable => Self::Reported(message.text),
            Kind::Shape => Self::Length(LengthError::Shape { expected, actual }),
            Kind::PartialElement => Self::Length(LengthError::PartialElement {
                element_size: expected,
                actual,
            }),
            Kind::LongerThanShape => Self::LongerThanShape { expected },
            Kind::TooLarge => Self::TooLarge { limit: expected },
            Kind::ShuffleElement => Self::ElementSize {
                len: actual,
                element_size: expected,
            },
        })
    }
}

fn data_type(name: &str) -> Result<DataType, Status> {
    DataType::parse(name).ok_or_else(|| invalid("data type"))
}

fn invalid(what: &str) -> Status {
    Status::invalid_argument(format!("invalid {what}"))
}
