//! Metadata, tags and locks of new objects: in requests that create objects, and in responses of reads.

use cairn_dev_tests::checksum::md5_base64;
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::sign::encode;

use crate::call::{Difference, INVALID_REQUEST, Refusals, expect_equal, expect_header};
use crate::model::{Model, Settings};

const CLASS: &str = "x-amz-storage-class";
const MODE: &str = "x-amz-object-lock-mode";
const UNTIL: &str = "x-amz-object-lock-retain-until-date";
const HOLD: &str = "x-amz-object-lock-legal-hold";

/// Adds all settings to a request that creates an object or an upload.
pub(crate) fn apply(settings: &Settings, mut request: Request) -> Request {
    for (name, value) in &settings.headers {
        request = request.header(name, value.clone());
    }
    if let Some(class) = settings.storage_class {
        request = request.header(CLASS, class);
    }
    if !settings.tags.is_empty() {
        request = request.header("x-amz-tagging", tag_header(&settings.tags));
    }
    apply_locks(settings, settings.encryption.apply_to(request))
}

pub(crate) fn apply_locks(settings: &Settings, mut request: Request) -> Request {
    if let Some(is_held) = settings.hold {
        request = request.header(HOLD, hold_status(is_held));
    }
    if let Some(until) = &settings.retained_until {
        request = request
            .header(MODE, "GOVERNANCE")
            .header(UNTIL, until.clone());
    }
    if settings.is_locking() {
        // S3 requires a checksum of the body in requests with object lock headers.
        let digest = md5_base64(&request.body);
        request = request.header("content-md5", digest);
    }
    request
}

/// Tags in the format of `x-amz-tagging`.
pub(crate) fn tag_header(tags: &[(String, String)]) -> String {
    let tag = |(name, value): &(String, String)| {
        let name = name.as_bytes();
        let value = value.as_bytes();
        format!("{}={}", encode(name, false), encode(value, false))
    };
    tags.iter().map(tag).collect::<Vec<_>>().join("&")
}

pub(crate) const fn hold_status(is_held: bool) -> &'static str {
    if is_held { "ON" } else { "OFF" }
}

/// Adds the expected error for a request that sets a lock in a bucket without object lock.
pub(crate) fn add_refusals(
    refusals: &mut Refusals,
    settings: &Settings,
    model: &Model,
    bucket: &str,
) {
    let has_lock = model
        .buckets
        .get(bucket)
        .is_none_or(|bucket| bucket.has_lock);
    refusals.add_if(settings.is_locking() && !has_lock, INVALID_REQUEST);
}

impl Settings {
    fn is_locking(&self) -> bool {
        self.hold.is_some() || self.retained_until.is_some()
    }

    /// Checks the headers of a read.
    ///
    /// # Errors
    /// Returns the first difference.
    pub(crate) fn check(&self, response: &Response) -> Result<(), Difference> {
        let is_stored =
            |name: &str| name.starts_with("x-amz-meta-") || STORED_HEADERS.contains(&name);
        let mut actual: Vec<(&str, &str)> = response
            .headers
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .filter(|(name, _)| is_stored(name))
            .collect();
        actual.sort_unstable();
        let mut expected: Vec<(&str, &str)> = self
            .headers
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str()))
            .collect();
        if !self.headers.contains_key("content-type") {
            expected.push(("content-type", "binary/octet-stream"));
        }
        expected.sort_unstable();
        expect_equal("headers of the object", &expected, &actual)?;
        let tags = (!self.tags.is_empty()).then(|| self.tags.len().to_string());
        expect_header(response, "x-amz-tagging-count", tags.as_deref())?;
        self.encryption.check(response)?;
        expect_header(response, CLASS, self.storage_class)?;
        expect_header(response, HOLD, self.hold.map(hold_status))?;
        let mode = self.retained_until.as_ref().map(|_| "GOVERNANCE");
        expect_header(response, MODE, mode)?;
        let until = response.header(UNTIL).map(str::to_owned);
        expect_equal(
            UNTIL,
            &self.retained_until,
            &until.map(without_milliseconds),
        )
    }
}

/// Removes the milliseconds from a date; S3 may return them or not.
pub(crate) fn without_milliseconds(date: String) -> String {
    match date.strip_suffix(".000Z") {
        Some(bare) => format!("{bare}Z"),
        None => date,
    }
}

const STORED_HEADERS: [&str; 5] = [
    "content-type",
    "cache-control",
    "content-disposition",
    "content-language",
    "content-encoding",
];
