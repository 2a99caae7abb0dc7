//! Conditional headers of writes and reads.

use cairn_dev_tests::request::Request;

use crate::call::{NO_SUCH_KEY, PRECONDITION_FAILED, Refusals, quoted};
use crate::draw::{Draw, OTHER_ETAG};
use crate::model::{Lookup, Model};
use crate::observed_time::ObservedTime;

/// Date before all writes.
const PAST: &str = "Mon, 01 Jan 2001 00:00:00 GMT";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum WriteCondition {
    Always,
    /// `If-None-Match: *`.
    IfAbsent,
    /// `If-Match` with an ETag.
    IfMatch(String),
}

/// Conditional headers of a read, or the conditions that a copy places on its source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReadConditions {
    matches: Option<String>,
    none_match: Option<String>,
    modified_since: Option<String>,
    unmodified_since: Option<String>,
}

/// Result of evaluating the conditions against an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Proceed,
    NotModified,
    Failed,
}

impl WriteCondition {
    pub(crate) fn draw(draw: &mut Draw<'_>, bucket: &str, key: &str) -> Self {
        match draw.below(20) {
            0..2 => Self::IfAbsent,
            2..4 => Self::IfMatch(draw.etag(bucket, key)),
            _ => Self::Always,
        }
    }

    pub(crate) fn apply_to(&self, request: Request) -> Request {
        match self {
            Self::Always => request,
            Self::IfAbsent => request.header("if-none-match", "*"),
            Self::IfMatch(etag) => request.header("if-match", quoted(etag)),
        }
    }

    /// Adds the errors that the condition causes. A key whose newest version is a delete marker has no
    /// object.
    pub(crate) fn add_refusals(
        &self,
        refusals: &mut Refusals,
        model: &Model,
        bucket: &str,
        key: &str,
    ) {
        match (self, model.find(bucket, key, None)) {
            (Self::IfAbsent, Lookup::Object(..)) => refusals.add(PRECONDITION_FAILED),
            (Self::IfMatch(etag), Lookup::Object(_, object)) => {
                refusals.add_if(object.etag != *etag, PRECONDITION_FAILED);
            }
            (Self::IfMatch(_), _) => refusals.add(NO_SUCH_KEY),
            (Self::Always | Self::IfAbsent, _) => {}
        }
    }
}

impl ReadConditions {
    /// Draws random conditions for reading a version. Most calls get no conditions.
    pub(crate) fn draw(
        draw: &mut Draw<'_>,
        bucket: &str,
        key: &str,
        version: Option<&str>,
    ) -> Self {
        let mut conditions = Self::default();
        if !draw.chance(20) {
            return conditions;
        }
        let (etag, modified) = match draw.model.find(bucket, key, version) {
            Lookup::Object(version, object) => (
                object.etag.clone(),
                version.modified.header().map(str::to_owned),
            ),
            _ => (OTHER_ETAG.to_owned(), None),
        };
        let tag = |draw: &mut Draw<'_>| match draw.below(5) {
            0 => "*".to_owned(),
            1 => quoted(OTHER_ETAG),
            2 => etag.clone(),
            3 => format!("\"{OTHER_ETAG}\", \"{etag}\""),
            _ => quoted(&etag),
        };
        let date = |draw: &mut Draw<'_>| match &modified {
            Some(modified) if draw.chance(60) => modified.clone(),
            _ => PAST.to_owned(),
        };
        if draw.chance(40) {
            conditions.matches = Some(tag(draw));
        }
        if draw.chance(40) {
            conditions.none_match = Some(tag(draw));
        }
        if draw.chance(30) {
            conditions.modified_since = Some(date(draw));
        }
        if draw.chance(30) {
            conditions.unmodified_since = Some(date(draw));
        }
        conditions
    }

    /// Adds the conditions to a request; `prefix` precedes each header name.
    pub(crate) fn apply_to(&self, prefix: &str, mut request: Request) -> Request {
        for (name, value) in [
            ("if-match", &self.matches),
            ("if-none-match", &self.none_match),
            ("if-modified-since", &self.modified_since),
            ("if-unmodified-since", &self.unmodified_since),
        ] {
            if let Some(value) = value {
                request = request.header(&format!("{prefix}{name}"), value.clone());
            }
        }
        request
    }

    /// Adds the errors of a rename whose conditions refer to a key without an object.
    pub(crate) fn add_refusals_without_object(&self, refusals: &mut Refusals) {
        refusals.add_if(self.matches.is_some(), NO_SUCH_KEY);
        let needs_change = self.none_match.is_none() && self.modified_since.is_some();
        refusals.add_if(needs_change, PRECONDITION_FAILED);
    }

    /// Evaluates the conditions. Source for combined conditions: RFC 9110, 13.2.2, and AWS, "`GetObject`".
    pub(crate) fn evaluate(&self, etag: &str, modified: &ObservedTime) -> Verdict {
        let names = |tags: &str| {
            let mut tags = tags.split(',').map(|tag| tag.trim().trim_matches('"'));
            tags.any(|tag| tag == etag || tag == "*")
        };
        // Every date in a condition is either the version's own date or [`PAST`].
        let is_since = |date: &str| modified.header() != Some(date);
        let fails = match (&self.matches, &self.unmodified_since) {
            (Some(tags), _) => !names(tags),
            (None, Some(date)) => is_since(date),
            (None, None) => false,
        };
        let is_known = match (&self.none_match, &self.modified_since) {
            (Some(tags), _) => names(tags),
            (None, Some(date)) => !is_since(date),
            (None, None) => false,
        };
        match (fails, is_known) {
            (true, _) => Verdict::Failed,
            (false, true) => Verdict::NotModified,
            (false, false) => Verdict::Proceed,
        }
    }
}
