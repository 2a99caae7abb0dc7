//! `GetObject` and `HeadObject`.

use cairn_types::etag::ETag;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::RequestedBytes;
use cairn_types::object::ObjectVersion;
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;
use http::HeaderValue;

use super::conditions::{ReadConditions, Verdict, evaluate_read, unquoted};
use super::number::part_number;
use super::range::{ByteRange, RangeSpec, unsatisfiable};
use super::request::Request;
use crate::auth::Caller;
use crate::code::Code;
use crate::date::parse_http_date;
use crate::dialect::HeaderEncoding;
use crate::encryption::{CustomerKey, refuse_algorithm};
use crate::error::S3Error;

/// Input of `GetObject` and `HeadObject`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadObjectInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// Key that the request addresses.
    pub key: ObjectKey,
    /// Requested version, or `None` for the newest version.
    pub version: Option<NamedVersion>,
    /// Conditions on the object.
    pub conditions: ReadConditions,
    /// Requested range with the original text of the `Range` header, or `None` for the whole object.
    pub range: Option<(RangeSpec, String)>,
    /// Position of the requested part, from 1, or `None` for the whole object.
    pub part_number: Option<u16>,
    /// Whether the response contains the checksum.
    pub includes_checksum: bool,
    /// Response headers that replace those of the object.
    pub overrides: ResponseOverrides,
    /// Encoding of non-ASCII metadata in the response.
    pub metadata_encoding: HeaderEncoding,
    /// SSE-C key of the object.
    pub customer_key: Option<CustomerKey>,
    if_range: Option<String>,
    part_out_of_range: Code,
}

/// Response headers whose values are set by the request (`response-*` parameters).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ResponseOverrides {
    /// `response-content-type`.
    pub content_type: Option<HeaderValue>,
    /// `response-content-language`.
    pub content_language: Option<HeaderValue>,
    /// `response-expires`.
    pub expires: Option<HeaderValue>,
    /// `response-cache-control`.
    pub cache_control: Option<HeaderValue>,
    /// `response-content-disposition`.
    pub content_disposition: Option<HeaderValue>,
    /// `response-content-encoding`.
    pub content_encoding: Option<HeaderValue>,
}

/// Part of an object that a read returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadPlan {
    /// No content: the client already has the object.
    NotModified,
    /// Whole object.
    Whole,
    /// Only these bytes of the object.
    Range(ByteRange),
    /// Part of a multipart object.
    Part {
        /// Bytes of the part; `None` for an empty part.
        range: Option<ByteRange>,
        /// Number of parts of the object.
        part_count: usize,
    },
}

impl ReadObjectInput {
    /// Parses the input.
    ///
    /// # Errors
    /// - `InvalidArgument` for a malformed part number or version id
    /// - `InvalidRequest` for a range combined with a part number
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        let (bucket, key) = request.object()?;
        refuse_algorithm(request.headers())?;
        let range = request.header("range")?;
        let part = request.query().get("partNumber").map(part_number);
        let part_number = part.transpose()?;
        if range.is_some() && part_number.is_some() {
            return Err(S3Error::invalid_request(
                "Cannot specify both Range header and partNumber query parameter",
            ));
        }
        let mode = request.header("x-amz-checksum-mode")?;
        Ok(Self {
            bucket,
            key,
            version: request.version()?,
            conditions: ReadConditions::parse(request.headers())?,
            range: range.and_then(|text| Some((RangeSpec::parse(&text)?, text))),
            part_number,
            includes_checksum: mode.is_some_and(|mode| mode.eq_ignore_ascii_case("ENABLED")),
            overrides: ResponseOverrides::parse(request)?,
            metadata_encoding: request.dialect().metadata_encoding(),
            customer_key: CustomerKey::parse_for_read(request.headers(), request.dialect())?,
            if_range: request.header("if-range")?,
            part_out_of_range: request.dialect().part_out_of_range(),
        })
    }

    /// Returns the bytes that a GET will probably return; `None` if it checks whether the client's copy is current.
    pub fn requested_bytes(&self) -> Option<RequestedBytes> {
        if self.conditions.is_revalidation() {
            return None;
        }
        Some(match (self.part_number, &self.range) {
            (Some(number), _) => RequestedBytes::Part(number),
            (None, Some((RangeSpec::From(first, last), _))) => {
                RequestedBytes::Range(*first, last.unwrap_or(u64::MAX))
            }
            (None, Some((RangeSpec::Last(len), _))) => RequestedBytes::Suffix(*len),
            (None, None) => RequestedBytes::ALL,
        })
    }

    /// Determines which bytes of an object to return. `object.content` is used only for its list of parts.
    ///
    /// # Errors
    /// `PreconditionFailed`, `InvalidRange`, `Dialect::part_out_of_range`.
    pub fn plan(&self, object: &ObjectVersion, now: Timestamp) -> Result<ReadPlan, S3Error> {
        match evaluate_read(&self.conditions, &object.etag, object.last_modified, now) {
            Verdict::Proceed => {}
            Verdict::NotModified => return Ok(ReadPlan::NotModified),
            Verdict::PreconditionFailed(name) => {
                return Err(S3Error::new(Code::PreconditionFailed).detail("Condition", name));
            }
        }
        if let Some(number) = self.part_number {
            return plan_part(number, object, self.part_out_of_range);
        }
        match &self.range {
            // A suffix range (`bytes=-N`) of an empty object selects zero bytes, which `Content-Range` cannot
            // describe. Respond as if there were no range.
            Some((RangeSpec::Last(1..), _)) if object.len == 0 => Ok(ReadPlan::Whole),
            Some((range, text)) if self.range_applies(&object.etag, object.last_modified) => range
                .resolve(object.len)
                .map(ReadPlan::Range)
                .ok_or_else(|| unsatisfiable(text, object.len)),
            Some(_) | None => Ok(ReadPlan::Whole),
        }
    }

    /// Returns whether the range may be used: `If-Range` is missing or matches the current object.
    fn range_applies(&self, etag: &ETag, last_modified: Timestamp) -> bool {
        match &self.if_range {
            None => true,
            Some(text) => match parse_http_date(text) {
                Some(date) => date.as_secs() == last_modified.as_secs(),
                None => unquoted(text) == etag.to_string(),
            },
        }
    }
}

impl ReadPlan {
    /// Returns the byte range to return from an object of `len` bytes, or `None` if the response has no
    /// content.
    pub const fn range(&self, len: u64) -> Option<ByteRange> {
        match self {
            Self::NotModified => None,
            Self::Whole if len == 0 => None,
            Self::Whole => Some(ByteRange { start: 0, len }),
            Self::Range(range) => Some(*range),
            Self::Part { range, .. } => *range,
        }
    }
}

impl ResponseOverrides {
    /// Checks that the values have only characters of ISO 8859-1, unless the request's `Compatibility` accepts others.
    ///
    /// # Errors
    /// `InvalidArgument`.
    pub fn check_characters(request: &Request<'_>) -> Result<(), S3Error> {
        let mut overrides = request
            .query()
            .iter()
            .filter(|(name, _)| name.starts_with("response-"));
        match overrides.find(|(_, text)| text.chars().any(|letter| letter > '\u{ff}')) {
            Some((name, text))
                if !request
                    .compatibility
                    .accepts_any_text_in_response_overrides() =>
            {
                let message = "Header value cannot be represented using ISO-8859-1.";
                Err(S3Error::with_message(Code::InvalidArgument, message)
                    .detail("ArgumentName", name)
                    .detail("ArgumentValue", text))
            }
            _ => Ok(()),
        }
    }

    fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        Ok(Self {
            content_type: value(request, "response-content-type")?,
            content_language: value(request, "response-content-language")?,
            expires: value(request, "response-expires")?,
            cache_control: value(request, "response-cache-control")?,
            content_disposition: value(request, "response-content-disposition")?,
            content_encoding: value(request, "response-content-encoding")?,
        })
    }

    /// Checks that a request with overrides has a signature, unless its `Compatibility` needs none. Otherwise anybody
    /// could have a public object served as a web page.
    ///
    /// # Errors
    /// `InvalidRequest`.
    pub fn check_signed(&self, request: &Request<'_>) -> Result<(), S3Error> {
        let is_anonymous = matches!(request.verified.caller(), Caller::Anonymous);
        let compatibility = request.compatibility;
        let is_accepted = if self.content_type.is_some() {
            compatibility.accepts_anonymous_content_type_override()
        } else {
            compatibility.accepts_anonymous_response_overrides()
        };
        if is_anonymous && !is_accepted && *self != Self::default() {
            return Err(S3Error::invalid_request(
                "Request specific response headers cannot be used for anonymous GET requests.",
            ));
        }
        Ok(())
    }
}

fn value(request: &Request<'_>, name: &'static str) -> Result<Option<HeaderValue>, S3Error> {
    let Some(text) = request.query().get(name) else {
        return Ok(None);
    };
    HeaderValue::from_bytes(text.as_bytes())
        .map(Some)
        .map_err(|_| {
            S3Error::invalid_argument(name, text, "The value must be a valid HTTP header value")
        })
}

/// Returns the plan for a part. An object that was not uploaded in parts counts as a single part with the
/// number 1.
///
/// `number` is the position of the part, because clients request 1 to `x-amz-mp-parts-count` also if the upload skipped
/// numbers.
fn plan_part(number: u16, object: &ObjectVersion, out_of_range: Code) -> Result<ReadPlan, S3Error> {
    let not_satisfiable =
        || S3Error::new(out_of_range).detail("PartNumberRequested", number.to_string());
    let Some(parts) = object.content.shown_parts() else {
        if number != 1 {
            return Err(not_satisfiable().detail("ActualPartCount", "1"));
        }
        let whole = RangeSpec::From(0, None).resolve(object.len);
        return Ok(whole.map_or(ReadPlan::Whole, ReadPlan::Range));
    };
    if let Some(range) = object.content.shown_range(number) {
        return Ok(ReadPlan::Part {
            range: RangeSpec::From(range.start, None).resolve(range.end),
            part_count: parts.len(),
        });
    }
    Err(not_satisfiable().detail("ActualPartCount", parts.len().to_string()))
}
