//! Conditional requests.

use cairn_types::etag::ETag;
use cairn_types::namespace::data::{DeleteCondition, ETagCondition, WriteCondition};
use cairn_types::object::ObjectVersion;
use cairn_types::time::Timestamp;
use http::HeaderMap;

use super::request::{Request, header_text};
use crate::code::Code;
use crate::date::{parse_http_date, parse_iso8601};
use crate::error::S3Error;

/// Placeholder for a malformed ETag in a request. It matches no object, because it is the ETag of an upload
/// with 65,535 parts, which cannot exist.
pub const IMPOSSIBLE_ETAG: ETag = ETag::from_parts([0; 16], u16::MAX);

/// Conditions that an object must meet to be read.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ReadConditions {
    if_match: Option<ETagList>,
    if_none_match: Option<ETagList>,
    modified_since: Option<Timestamp>,
    unmodified_since: Option<Timestamp>,
}

/// Result of evaluating the conditions of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// All conditions hold.
    Proceed,
    /// The client already has the object. The response is 304 for a read, and 412 for a copy.
    NotModified,
    /// A condition failed, so the response is 412. Contains the name of the condition's header, without any
    /// `x-amz-copy-source-` prefix.
    PreconditionFailed(&'static str),
}

/// Value of `If-Match` or `If-None-Match`.
#[derive(Debug, Clone, PartialEq, Eq)]
enum ETagList {
    Any,
    /// ETags without quotes, and whether each is weak.
    Listed(Vec<(String, bool)>),
}

impl ReadConditions {
    /// Parses the conditions of a read. Malformed dates are ignored, as HTTP requires.
    ///
    /// # Errors
    /// `InvalidArgument` for a header that is not UTF-8.
    pub fn parse(headers: &HeaderMap) -> Result<Self, S3Error> {
        Ok(Self {
            if_match: etag_list(headers, "if-match")?,
            if_none_match: etag_list(headers, "if-none-match")?,
            modified_since: time(headers, "if-modified-since")?,
            unmodified_since: time(headers, "if-unmodified-since")?,
        })
    }

    /// Parses the conditions on the source of a copy.
    ///
    /// # Errors
    /// `InvalidArgument` for a header that is not UTF-8.
    pub fn parse_copy(headers: &HeaderMap) -> Result<Self, S3Error> {
        Ok(Self {
            if_match: etag_list(headers, "x-amz-copy-source-if-match")?,
            if_none_match: etag_list(headers, "x-amz-copy-source-if-none-match")?,
            modified_since: time(headers, "x-amz-copy-source-if-modified-since")?,
            unmodified_since: time(headers, "x-amz-copy-source-if-unmodified-since")?,
        })
    }

    /// Whether the conditions can result in `NotModified`.
    pub(super) fn is_revalidation(&self) -> bool {
        self.if_none_match.is_some() || self.modified_since.is_some()
    }

    /// Checks the conditions on the source of a copy.
    ///
    /// # Errors
    /// `PreconditionFailed` if a condition fails. This includes the cases in which a read would return 304.
    pub fn check_copy_source(&self, source: &ObjectVersion, now: Timestamp) -> Result<(), S3Error> {
        self.require(
            "x-amz-copy-source-",
            evaluate_read(self, &source.etag, source.last_modified, now),
        )
    }

    /// Parses the conditions on one key of a rename from the headers with these names. A malformed date is
    /// rejected, because the rename could otherwise replace an object that the condition should protect.
    pub(super) fn parse_rename(
        headers: &HeaderMap,
        [if_match, if_none_match, modified, unmodified]: [&'static str; 4],
    ) -> Result<Self, S3Error> {
        let date = |name: &'static str| -> Result<Option<Timestamp>, S3Error> {
            let parsed = header_text(headers, name)?.map(|text| {
                condition_time(&text).ok_or_else(|| {
                    S3Error::invalid_argument(name, &text, "The time must be an HTTP date")
                })
            });
            parsed.transpose()
        };
        Ok(Self {
            if_match: etag_list(headers, if_match)?,
            if_none_match: etag_list(headers, if_none_match)?,
            modified_since: date(modified)?,
            unmodified_since: date(unmodified)?,
        })
    }

    /// Checks the conditions on one key of a rename. Unlike in a read, a date in the future is not ignored.
    pub(super) fn check_rename(
        &self,
        prefix: &str,
        object: Option<&ObjectVersion>,
    ) -> Result<(), S3Error> {
        let now = self.modified_since.unwrap_or_default();
        let verdict = match object {
            Some(object) => evaluate_read(self, &object.etag, object.last_modified, now),
            None if self.if_match.is_some() => return Err(S3Error::new(Code::NoSuchKey)),
            None if self.if_none_match.is_none() && self.modified_since.is_some() => {
                Verdict::NotModified
            }
            None => Verdict::Proceed,
        };
        self.require(prefix, verdict)
    }

    /// Converts a verdict to an error that names the failed condition's header, which starts with `prefix`.
    fn require(&self, prefix: &str, verdict: Verdict) -> Result<(), S3Error> {
        let name = match verdict {
            Verdict::Proceed => return Ok(()),
            Verdict::NotModified if self.if_none_match.is_some() => "If-None-Match",
            Verdict::NotModified => "If-Modified-Since",
            Verdict::PreconditionFailed(name) => name,
        };
        let condition = format!("{prefix}{name}");
        Err(S3Error::new(Code::PreconditionFailed).detail("Condition", condition))
    }
}

/// Evaluates the conditions in this order:
/// 1. `If-Match` or, if it is missing, `If-Unmodified-Since`
/// 2. `If-None-Match` or, if it is missing, `If-Modified-Since`
///
/// As in S3, an `If-Modified-Since` in the future is ignored.
///
/// Source: RFC 9110, 13.2.2, which S3 follows.
pub(super) fn evaluate_read(
    conditions: &ReadConditions,
    etag: &ETag,
    last_modified: Timestamp,
    now: Timestamp,
) -> Verdict {
    let is_modified_after = |date: Timestamp| last_modified.as_secs() > date.as_secs();
    if let Some(tags) = &conditions.if_match {
        if !tags.match_strongly(etag) {
            return Verdict::PreconditionFailed("If-Match");
        }
    } else if conditions.unmodified_since.is_some_and(is_modified_after) {
        return Verdict::PreconditionFailed("If-Unmodified-Since");
    }
    let is_known = match (&conditions.if_none_match, conditions.modified_since) {
        (Some(tags), _) => tags.match_weakly(etag),
        // Ignore a date in the future. `last_modified` does not count as the future: it comes from the clock
        // of a metadata node, which may be ahead of `now`.
        (None, Some(date)) => !is_modified_after(date) && date <= now.max(last_modified),
        (None, None) => false,
    };
    if is_known {
        Verdict::NotModified
    } else {
        Verdict::Proceed
    }
}

/// Parses the condition of a write. AWS supports `If-None-Match: *` or `If-Match` with one ETag. Ceph also
/// supports `If-Match: *` and `If-None-Match` with one ETag.
///
/// # Errors
/// `NotImplemented` for all other conditions.
pub(super) fn write_condition(request: &Request<'_>) -> Result<WriteCondition, S3Error> {
    let headers = request.headers();
    for name in ["if-modified-since", "if-unmodified-since"] {
        if headers.contains_key(name) {
            return Err(S3Error::unsupported_header(name));
        }
    }
    let supports_all = request.dialect().evaluates_every_write_condition();
    match (
        etag_list(headers, "if-match")?,
        etag_list(headers, "if-none-match")?,
    ) {
        (None, None) => Ok(WriteCondition::Always),
        (None, Some(ETagList::Any)) => Ok(WriteCondition::IfAbsent),
        (Some(ETagList::Any), None) if supports_all => Ok(WriteCondition::IfPresent),
        (Some(tags), None) => {
            let tag = tags.single().ok_or_else(|| unsupported_value("If-Match"))?;
            Ok(WriteCondition::IfMatch(tag))
        }
        (None, Some(tags)) => {
            let tag = tags.single().filter(|_| supports_all);
            let tag = tag.ok_or_else(|| unsupported_value("If-None-Match"))?;
            Ok(WriteCondition::IfNoneMatch(tag))
        }
        (Some(_), Some(_)) => {
            let message = "Multiple conditional request headers present in the request";
            let error = S3Error::unsupported_header("If-Match,If-None-Match");
            Err(error.detail("additionalMessage", message))
        }
    }
}

fn unsupported_value(header: &str) -> S3Error {
    let message = format!("We don't accept the provided value of {header} header for this API");
    S3Error::unsupported_header(header).detail("additionalMessage", message)
}

/// Returns the name of the conditional header in a write or delete request. Returns `None` if the request has
/// no such header, or several.
pub fn write_condition_name(headers: &HeaderMap) -> Option<&'static str> {
    let names = [
        "If-Match",
        "If-None-Match",
        "x-amz-if-match-last-modified-time",
        "x-amz-if-match-size",
    ];
    let mut present = names.into_iter().filter(|name| headers.contains_key(*name));
    present.next().filter(|_| present.next().is_none())
}

/// Parses the conditions of a deletion.
///
/// # Errors
/// `NotImplemented` for conditions that the dialect does not support, `InvalidArgument` for a malformed size
/// or time.
pub(super) fn delete_condition(request: &Request<'_>) -> Result<DeleteCondition, S3Error> {
    const TIME: &str = "x-amz-if-match-last-modified-time";
    const LEN: &str = "x-amz-if-match-size";
    let headers = request.headers();
    for name in ["if-none-match", "if-modified-since", "if-unmodified-since"] {
        if headers.contains_key(name) {
            return Err(S3Error::unsupported_header(name));
        }
    }
    let supports_all = request
        .dialect()
        .evaluates_delete_conditions_on_size_and_time();
    for name in [TIME, LEN] {
        if !supports_all && headers.contains_key(name) {
            return Err(S3Error::unsupported_header(name));
        }
    }
    let etag = match etag_list(headers, "if-match")? {
        None => None,
        Some(ETagList::Any) => Some(ETagCondition::Any),
        Some(tags) => {
            let tag = tags
                .single()
                .ok_or(S3Error::unsupported_header("If-Match"))?;
            Some(ETagCondition::Is(tag))
        }
    };
    let last_modified = header_text(headers, TIME)?.map(|text| {
        condition_time(&text).ok_or_else(|| {
            S3Error::invalid_argument(
                TIME,
                &text,
                "The time must be an HTTP date or an ISO 8601 date",
            )
        })
    });
    let len = header_text(headers, LEN)?.map(|text| {
        text.parse().map_err(|_| {
            S3Error::invalid_argument(LEN, &text, "The size must be a number of bytes")
        })
    });
    Ok(DeleteCondition {
        must_exist: etag.is_some() && request.dialect().conditional_delete_requires_object(),
        etag,
        last_modified: last_modified.transpose()?,
        len: len.transpose()?,
    })
}

/// Parses a condition from `*` or one ETag with or without quotes.
pub(crate) fn etag_condition(text: &str) -> ETagCondition {
    match text {
        "*" => ETagCondition::Any,
        text => ETagCondition::Is(ETag::parse(text).unwrap_or(IMPOSSIBLE_ETAG)),
    }
}

/// Parses a time as an HTTP date or in ISO 8601.
pub(crate) fn condition_time(text: &str) -> Option<Timestamp> {
    parse_http_date(text).or_else(|| parse_iso8601(text))
}

impl ETagList {
    /// Returns the ETag if the list contains exactly one and it is strong, otherwise `None`. A malformed ETag
    /// becomes `IMPOSSIBLE_ETAG`.
    fn single(&self) -> Option<ETag> {
        match self {
            Self::Listed(tags) => match tags.as_slice() {
                [(tag, false)] => Some(ETag::parse(tag).unwrap_or(IMPOSSIBLE_ETAG)),
                _ => None,
            },
            Self::Any => None,
        }
    }

    fn match_strongly(&self, etag: &ETag) -> bool {
        self.contain(etag, |is_weak| !is_weak)
    }

    fn match_weakly(&self, etag: &ETag) -> bool {
        self.contain(etag, |_| true)
    }

    fn contain(&self, etag: &ETag, may_match: impl Fn(bool) -> bool) -> bool {
        match self {
            Self::Any => true,
            Self::Listed(tags) => {
                let own = etag.to_string();
                tags.iter()
                    .any(|(tag, is_weak)| may_match(*is_weak) && *tag == own)
            }
        }
    }
}

/// Parses a list of ETags. Clients send them with and without quotes. ETags contain no commas, so every comma
/// is a separator.
fn etag_list(headers: &HeaderMap, name: &'static str) -> Result<Option<ETagList>, S3Error> {
    let Some(text) = header_text(headers, name)? else {
        return Ok(None);
    };
    if text == "*" {
        return Ok(Some(ETagList::Any));
    }
    let tags = text.split(',').map(|tag| {
        let tag = tag.trim();
        let (tag, is_weak) = match tag.strip_prefix("W/") {
            Some(tag) => (tag, true),
            None => (tag, false),
        };
        (unquoted(tag).to_owned(), is_weak)
    });
    Ok(Some(ETagList::Listed(tags.collect())))
}

pub(super) fn unquoted(tag: &str) -> &str {
    tag.strip_prefix('"')
        .and_then(|tag| tag.strip_suffix('"'))
        .unwrap_or(tag)
}

fn time(headers: &HeaderMap, name: &'static str) -> Result<Option<Timestamp>, S3Error> {
    let text = header_text(headers, name)?;
    Ok(text.as_deref().and_then(parse_http_date))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::date::format_http_date;

    const MODIFIED: Timestamp = Timestamp::from_millis(1_000_000_500);

    fn etag() -> ETag {
        ETag::from_md5([0xab; 16])
    }

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.append(*name, value.as_bytes().try_into().unwrap());
        }
        headers
    }

    fn verdict(pairs: &[(&'static str, &str)]) -> Verdict {
        let conditions = ReadConditions::parse(&headers(pairs)).unwrap();
        evaluate_read(&conditions, &etag(), MODIFIED, MODIFIED)
    }

    #[test]
    fn read_conditions_are_evaluated_as_in_rfc_9110() {
        let own = format!("\"{}\"", etag());
        let bare = etag().to_string();
        let weak = format!("W/{own}");
        let list = format!("\"x\", {own}");
        let before = format_http_date(Timestamp::from_millis(999_999_000));
        let same = format_http_date(MODIFIED);
        let match_failed = Verdict::PreconditionFailed("If-Match");
        let unmodified_failed = Verdict::PreconditionFailed("If-Unmodified-Since");
        let cases: &[(&[(&'static str, &str)], Verdict)] = &[
            (&[], Verdict::Proceed),
            (&[("if-match", &own)], Verdict::Proceed),
            (&[("if-match", &bare)], Verdict::Proceed),
            (&[("if-match", &list)], Verdict::Proceed),
            (
                &[("if-match", "\"x\""), ("if-match", &own)],
                Verdict::Proceed,
            ),
            (&[("if-match", "*")], Verdict::Proceed),
            (&[("if-match", &weak)], match_failed),
            (&[("if-match", "\"x\"")], match_failed),
            (&[("if-none-match", &own)], Verdict::NotModified),
            (&[("if-none-match", &weak)], Verdict::NotModified),
            (&[("if-none-match", "*")], Verdict::NotModified),
            (&[("if-none-match", "\"x\"")], Verdict::Proceed),
            (&[("if-modified-since", &before)], Verdict::Proceed),
            (&[("if-modified-since", &same)], Verdict::NotModified),
            (&[("if-modified-since", "garbage")], Verdict::Proceed),
            (&[("if-unmodified-since", &before)], unmodified_failed),
            (&[("if-unmodified-since", &same)], Verdict::Proceed),
            (
                &[("if-match", &own), ("if-unmodified-since", &before)],
                Verdict::Proceed,
            ),
            (
                &[("if-none-match", "\"x\""), ("if-modified-since", &same)],
                Verdict::Proceed,
            ),
            (
                &[("if-none-match", &own), ("if-modified-since", &before)],
                Verdict::NotModified,
            ),
            (
                &[("if-match", "\"x\""), ("if-none-match", &own)],
                match_failed,
            ),
        ];
        for (pairs, expected) in cases {
            assert_eq!(verdict(pairs), *expected, "{pairs:?}");
        }
    }
}
