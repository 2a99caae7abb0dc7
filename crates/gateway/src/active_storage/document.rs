//! The body of a request: parsed, and checked as far as is possible without the object.

mod fields;

use std::ops::Range;

use cairn_compute::{Encoding, Operation, Reduction, ReductionSpec};

use super::cbor::Layout;
use super::error::ActiveStorageError;
use fields::Fields;

/// Valid body of a request.
#[derive(Debug)]
pub(super) struct Document {
    /// URL of the object, not parsed yet.
    pub(super) url: String,
    offset: u64,
    /// Length of the stored array in bytes; `None` if it reaches to the end of the object.
    size: Option<u64>,
    pub(super) reduction: Reduction,
    pub(super) encoding: Encoding,
    pub(super) layout: Layout,
}

impl Document {
    /// Parses the body of a request for `operation`.
    ///
    /// # Errors
    /// Status 400, with the names of the fields. If the JSON and its types are valid, all other problems are
    /// reported together.
    pub(super) fn parse(json: &[u8], operation: Operation) -> Result<Self, ActiveStorageError> {
        let fields = Fields::parse(json).map_err(ActiveStorageError::invalid)?;
        let offset = fields.offset.unwrap_or(0);
        let size = fields.size;
        let filters = fields.filters.into_iter().flatten();
        let encoding = Encoding {
            compression: fields.compression.map(Into::into),
            filters: filters.map(Into::into).collect(),
        };
        let selection = fields.selection;
        let reduction = Reduction::new(ReductionSpec {
            operation,
            data_type: fields.dtype,
            byte_order: fields.byte_order.map_or_default(Into::into),
            shape: fields.shape,
            order: fields.order.map_or_default(Into::into),
            selection: selection.map(|slices| slices.into_iter().map(Into::into).collect()),
            axes: fields.axis.map(|axes| axes.0),
            missing: fields.missing.map(Into::into),
        });

        let mut problems = Vec::new();
        if fields.interface_type.is_empty() {
            problems.push("interface_type: must not be empty".to_owned());
        }
        problems.extend(size_problem(offset, size).map(str::to_owned));
        problems.extend(encoding.check().err().map(|error| error.to_string()));
        match (&reduction, size) {
            (Err(invalid), _) => problems.extend(invalid.problems.iter().map(ToString::to_string)),
            (Ok(reduction), Some(size @ 1..)) if encoding.compression.is_none() => {
                let checked = reduction.with_array_len(size);
                problems.extend(checked.err().map(|error| error.to_string()));
            }
            (Ok(_), _) => {}
        }
        let Some(reduction) = reduction.ok().filter(|_| problems.is_empty()) else {
            return Err(ActiveStorageError::with_problems(problems));
        };
        if fields.interface_type != "s3" {
            return Err(ActiveStorageError::unsupported_interface(
                &fields.interface_type,
            ));
        }
        Ok(Self {
            url: fields.url,
            offset,
            size,
            reduction,
            encoding,
            layout: Layout {
                has_shape_as_bytes: fields.option_shape_as_bytes.unwrap_or(false),
                has_count_as_bytes: fields.option_count_as_bytes.unwrap_or(false),
            },
        })
    }

    /// Returns the bytes that store the array, in an object of `object_len` bytes. Only an empty object gives
    /// an empty range.
    ///
    /// # Errors
    /// Status 400 if the range is not within the object.
    pub(super) fn range(&self, object_len: u64) -> Result<Range<u64>, ActiveStorageError> {
        let Self { offset, size, .. } = *self;
        if offset > 0 && offset >= object_len {
            return Err(ActiveStorageError::invalid(format!(
                "offset: {offset} is beyond the end of the object, which has {object_len} bytes"
            )));
        }
        match size {
            None => Ok(offset..object_len),
            Some(size) if size <= object_len - offset => Ok(offset..offset + size),
            Some(size) => Err(ActiveStorageError::invalid(format!(
                "size: {size} bytes from offset {offset} reach beyond the end of the object, which has \
                 {object_len} bytes"
            ))),
        }
    }
}

fn size_problem(offset: u64, size: Option<u64>) -> Option<&'static str> {
    match size? {
        0 => Some("size: must be greater than 0"),
        size if offset.checked_add(size).is_none() => {
            Some("size: offset + size must be less than 2^64")
        }
        _ => None,
    }
}
