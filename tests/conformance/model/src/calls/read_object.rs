//! `GetObject` and `HeadObject`.

use std::ops::Range;

use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use super::conditions::{ReadConditions, Verdict};
use super::encryption::CustomerKey;
use crate::call::{
    ACCESS_DENIED, Access, Call, CheckResult, Difference, ErrorForm, FollowUp, INVALID_ARGUMENT,
    INVALID_REQUEST, METHOD_NOT_ALLOWED, NO_SUCH_KEY, NO_SUCH_VERSION, PRECONDITION_FAILED,
    Refusals, expect_equal, expect_header, expect_version, quoted,
};
use crate::draw::{Draw, INVALID_ID};
use crate::model::{Checksum, ChecksumForm, Lookup, Model, Object, Version};

const INVALID_RANGE: (u16, &str) = (416, "InvalidRange");
const INVALID_PART_NUMBER: (u16, &str) = (416, "InvalidPartNumber");

#[derive(Clone, Debug)]
pub(crate) struct ReadObject {
    pub(crate) bucket: String,
    pub(crate) key: String,
    pub(crate) version: Option<String>,
    is_head: bool,
    range: Option<String>,
    part: Option<u16>,
    conditions: ReadConditions,
    requests_checksum: bool,
    customer_key: CustomerKey,
}

/// Bytes of an object that a request selects.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Selection {
    Whole,
    /// Byte range, which the response repeats in `Content-Range`.
    Bytes(Range<usize>),
    Refused((u16, &'static str)),
    /// Several ranges, or an invalid one: RFC 9110 lets the server either reject or ignore the header.
    WholeOrRefused,
}

impl ReadObject {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        let bucket = draw.bucket();
        let key = draw.known_key(&bucket);
        let version = draw.version(&bucket, &key);
        let (range, part) = match draw.model.find(&bucket, &key, version.as_deref()) {
            Lookup::Object(_, object) => draw_selection(draw, object),
            _ => (None, None),
        };
        Self {
            is_head: draw.chance(30),
            customer_key: CustomerKey::of(draw.model.find(&bucket, &key, version.as_deref()))
                .or_mistake(draw),
            conditions: ReadConditions::draw(draw, &bucket, &key, version.as_deref()),
            requests_checksum: draw.chance(30),
            range,
            part,
            bucket,
            key,
            version,
        }
    }

    /// Creates a call that reads a version without conditions and ranges.
    pub(crate) fn of(
        model: &Model,
        bucket: &str,
        key: &str,
        version: Option<&str>,
        is_head: bool,
    ) -> Self {
        Self {
            bucket: bucket.to_owned(),
            key: key.to_owned(),
            version: version.map(str::to_owned),
            is_head,
            range: None,
            part: None,
            conditions: ReadConditions::default(),
            requests_checksum: true,
            customer_key: CustomerKey::of(model.find(bucket, key, version)),
        }
    }

    fn refusals(&self, model: &Model) -> Refusals {
        let mut refusals = Refusals::of_bucket(model, &self.bucket);
        refusals.add_if(
            self.version.as_deref() == Some(INVALID_ID),
            INVALID_ARGUMENT,
        );
        refusals.add_if(self.range.is_some() && self.part.is_some(), INVALID_REQUEST);
        if !refusals.is_empty() {
            return refusals;
        }
        match model.find(&self.bucket, &self.key, self.version.as_deref()) {
            Lookup::NoVersion => refusals.add(NO_SUCH_VERSION),
            Lookup::Marker(_) if self.version.is_some() => refusals.add(METHOD_NOT_ALLOWED),
            Lookup::Marker(_) | Lookup::NoKey => refusals.add(NO_SUCH_KEY),
            Lookup::Object(version, object) => {
                let stored = object.settings.encryption;
                self.customer_key
                    .add_refusals(&mut refusals, stored, ACCESS_DENIED);
                let verdict = self.conditions.evaluate(&object.etag, &version.modified);
                // RFC 9110, 13.2.2: a range is evaluated only after all conditions passed.
                match (verdict, self.selection(object)) {
                    (Verdict::Failed, _) => refusals.add(PRECONDITION_FAILED),
                    (Verdict::Proceed, Selection::Refused(refusal)) => refusals.add(refusal),
                    (Verdict::Proceed | Verdict::NotModified, _) => {}
                }
            }
        }
        refusals
    }

    fn selection(&self, object: &Object) -> Selection {
        if let Some(number) = self.part {
            return select_part(number, object);
        }
        match &self.range {
            None => Selection::Whole,
            Some(range) => select_range(range, object.body.len()),
        }
    }

    fn error_form(&self) -> ErrorForm {
        if self.is_head {
            ErrorForm::StatusOnly
        } else {
            ErrorForm::Document
        }
    }

    fn check_object(
        &self,
        response: &Response,
        version: &Version,
        object: &Object,
    ) -> Result<(), Difference> {
        let len = object.body.len();
        let (range, is_partial) = match self.selection(object) {
            // An empty part is not returned as partial content, because `Content-Range` cannot express an
            // empty range.
            Selection::Bytes(range) => (range.clone(), !range.is_empty()),
            _ => (0..len, false),
        };
        let status = if is_partial { 206 } else { 200 };
        Refusals::default().check(response, status, self.error_form())?;
        if !self.is_head {
            let expected = object.body.slice(range.clone());
            if response.body != expected {
                let actual = format!("{} other bytes", response.body.len());
                return Err(Difference::new("body", &expected.len(), &actual));
            }
        }
        let range_len = range.len().to_string();
        expect_header(response, "content-length", Some(&range_len))?;
        let content_range = is_partial.then(|| {
            format!(
                "bytes {}-{}/{len}",
                range.start,
                range.end.saturating_sub(1)
            )
        });
        expect_header(response, "content-range", content_range.as_deref())?;
        expect_header(response, "etag", Some(&quoted(&object.etag)))?;
        expect_header(response, "accept-ranges", Some("bytes"))?;
        expect_version(response, "x-amz-version-id", &version.id)?;
        let parts = self.part.filter(|_| !object.parts.is_empty());
        let parts = parts.map(|_| object.parts.len().to_string());
        expect_header(response, "x-amz-mp-parts-count", parts.as_deref())?;
        object.settings.check(response)?;
        self.check_checksum(response, object, &range)
    }

    /// Checks the checksum headers, which must be present only if they were requested. They describe the whole
    /// object, or exactly one part of an object with a composite checksum.
    fn check_checksum(
        &self,
        response: &Response,
        object: &Object,
        range: &Range<usize>,
    ) -> Result<(), Difference> {
        let is_part = matches!(self.selection(object), Selection::Bytes(_))
            && object.parts.iter().any(|part| part.bytes == *range);
        let checksum = match object.checksum.clone().filter(|_| self.requests_checksum) {
            Some(whole) if is_part && whole.form == ChecksumForm::Composite => Some(Checksum {
                value: whole.algorithm.value(&object.body.slice(range.clone())),
                ..whole
            }),
            Some(_) if self.part.is_some() && object.parts.len() > 1 => None,
            whole => whole.filter(|_| range.len() == object.body.len()),
        };
        let checksum = checksum.as_ref();
        let actual = response
            .headers
            .iter()
            .filter(|(name, _)| name.starts_with("x-amz-checksum-") && name != TYPE)
            .map(|(name, value)| (name.as_str(), value.as_str()));
        let expected =
            checksum.map(|checksum| (checksum.algorithm.header(), checksum.value.as_str()));
        let expected: Vec<(&str, &str)> = expected.into_iter().collect();
        expect_equal("checksums", &expected, &actual.collect())?;
        expect_header(
            response,
            TYPE,
            checksum.map(|checksum| checksum.form.name()),
        )
    }
}

const TYPE: &str = "x-amz-checksum-type";

impl Call for ReadObject {
    fn access(&self) -> Access {
        Access::key(&self.bucket, &self.key)
    }

    fn request(&self) -> Request {
        let method = if self.is_head { "HEAD" } else { "GET" };
        let mut request = Request::key(method, &self.bucket, &self.key);
        if let Some(version) = &self.version {
            request = request.query("versionId", version);
        }
        if let Some(part) = self.part {
            request = request.query("partNumber", part.to_string());
        }
        if let Some(range) = &self.range {
            request = request.header("range", range.clone());
        }
        if self.requests_checksum {
            request = request.header("x-amz-checksum-mode", "ENABLED");
        }
        let request = self.customer_key.apply_to("x-amz-", request);
        self.conditions.apply_to("", request)
    }

    fn check(&self, model: &mut Model, response: &Response) -> CheckResult {
        let refusals = self.refusals(model);
        let found = model.find(&self.bucket, &self.key, self.version.as_deref());
        let is_refused = !refusals.is_empty();
        match found {
            Lookup::Object(version, object) if !is_refused => {
                let verdict = self.conditions.evaluate(&object.etag, &version.modified);
                let may_refuse = self.selection(object) == Selection::WholeOrRefused;
                if verdict == Verdict::NotModified {
                    expect_equal("status", &304, &response.status)?;
                    expect_header(response, "etag", Some(&quoted(&object.etag)))?;
                } else if may_refuse && response.status == INVALID_RANGE.0 {
                    return Ok(FollowUp::None);
                } else {
                    self.check_object(response, version, object)?;
                }
            }
            _ => {
                refusals.check(response, 200, self.error_form())?;
            }
        }
        if let Lookup::Marker(version) = found
            && [404, 405].contains(&response.status)
        {
            expect_header(response, "x-amz-delete-marker", Some("true"))?;
            expect_version(response, "x-amz-version-id", &version.id)?;
        } else {
            expect_header(response, "x-amz-delete-marker", None)?;
        }
        let is_read = [200, 206, 304, 405].contains(&response.status);
        if let Some(returned) = response.header("last-modified").filter(|_| is_read) {
            let version = model.find_mut(&self.bucket, &self.key, self.version.as_deref());
            if let Some(Err(known)) =
                version.map(|version| version.modified.observe_header(returned))
            {
                return Err(Difference::new("last-modified", &known, &returned));
            }
        } else if [200, 206].contains(&response.status) {
            return Err(Difference::new(
                "last-modified",
                &"a date",
                &response.headers,
            ));
        }
        Ok(FollowUp::None)
    }
}

/// Draws a range, a part number or both for a read; mostly neither.
fn draw_selection(draw: &mut Draw<'_>, object: &Object) -> (Option<String>, Option<u16>) {
    let len = object.body.len();
    let part = |draw: &mut Draw<'_>| {
        let numbers = object.parts.iter().map(|part| part.number);
        let known = draw.one_of(numbers).unwrap_or(1);
        let number = u16::try_from(draw.below(6)).unwrap_or(0);
        if draw.chance(70) { known } else { number + 1 }
    };
    match draw.below(100) {
        0..64 => (None, None),
        64..84 => (Some(draw_range(draw, len)), None),
        84..90 => {
            let ranges = object.parts.iter().map(|part| part.bytes.clone());
            let range = match draw.one_of(ranges).filter(|bytes| !bytes.is_empty()) {
                Some(bytes) => format!("bytes={}-{}", bytes.start, bytes.end - 1),
                None => draw_range(draw, len),
            };
            (Some(range), None)
        }
        90..98 => (None, Some(part(draw))),
        _ => (Some(draw_range(draw, len)), Some(part(draw))),
    }
}

fn draw_range(draw: &mut Draw<'_>, len: usize) -> String {
    let first = draw.below(len + 2);
    let second = draw.below(len + 2);
    match draw.below(12) {
        0..5 => format!("bytes={}-{}", first.min(second), first.max(second)),
        5..7 => format!("bytes={first}-"),
        7..9 => format!("bytes=-{first}"),
        9 => format!("bytes={first}-{}", usize::MAX),
        10 => "bytes=0-0,2-3".to_owned(),
        _ => "bytes=5-2".to_owned(),
    }
}

fn select_range(range: &str, len: usize) -> Selection {
    let Some((first, last)) = range
        .strip_prefix("bytes=")
        .and_then(|range| range.split_once('-'))
    else {
        return Selection::Whole;
    };
    match (first.parse::<usize>(), last.parse::<usize>()) {
        (Ok(first), Ok(last)) if last < first => Selection::WholeOrRefused,
        (Ok(first), last) if last.is_ok() || range.ends_with('-') => {
            if first >= len {
                return Selection::Refused(INVALID_RANGE);
            }
            let end = last.map_or(len, |last| len.min(last.saturating_add(1)));
            Selection::Bytes(first..end)
        }
        (Err(_), Ok(0)) => Selection::Refused(INVALID_RANGE),
        (Err(_), Ok(_)) if len == 0 => Selection::Whole,
        (Err(_), Ok(count)) => Selection::Bytes(len.saturating_sub(count)..len),
        _ => Selection::WholeOrRefused,
    }
}

/// An object that was not uploaded in parts counts as its own part 1.
fn select_part(number: u16, object: &Object) -> Selection {
    if object.parts.is_empty() {
        return match number {
            1 if object.body.len() == 0 => Selection::Whole,
            1 => Selection::Bytes(0..object.body.len()),
            _ => Selection::Refused(INVALID_PART_NUMBER),
        };
    }
    let part = object.parts.get(usize::from(number) - 1);
    part.map_or(Selection::Refused(INVALID_PART_NUMBER), |part| {
        Selection::Bytes(part.bytes.clone())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_select_their_bytes() {
        for (range, len, selection) in [
            ("bytes=0-0", 3, Selection::Bytes(0..1)),
            ("bytes=1-9", 3, Selection::Bytes(1..3)),
            ("bytes=1-", 3, Selection::Bytes(1..3)),
            ("bytes=-2", 3, Selection::Bytes(1..3)),
            ("bytes=-9", 3, Selection::Bytes(0..3)),
            ("bytes=3-", 3, Selection::Refused(INVALID_RANGE)),
            ("bytes=-0", 3, Selection::Refused(INVALID_RANGE)),
            ("bytes=-1", 0, Selection::Whole),
            ("bytes=5-2", 9, Selection::WholeOrRefused),
            ("bytes=0-0,2-3", 9, Selection::WholeOrRefused),
        ] {
            assert_eq!(select_range(range, len), selection, "{range}");
        }
    }
}
