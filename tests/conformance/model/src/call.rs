//! Interface of all S3 calls: a request, and the check of its response against the model.

use std::fmt;

use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use crate::document::Element;
use crate::draw::Draw;
use crate::model::{Model, NULL, Versioning};

/// One S3 call with all its randomly chosen parameters.
pub(crate) trait Call: fmt::Debug + Send + Sync {
    /// Keys that the call reads or changes. Calls that access different keys may run concurrently.
    fn access(&self) -> Access;

    fn request(&self) -> Request;

    /// Compares a response with the model's expectation and applies the call's change to the model.
    ///
    /// # Errors
    /// Returns the first difference.
    fn check(&self, model: &mut Model, response: &Response) -> CheckResult;
}

pub(crate) type CheckResult = Result<FollowUp, Difference>;

/// The call that fetches the next page of an earlier call's response, if there is one.
#[derive(Debug)]
pub(crate) enum FollowUp {
    None,
    /// Next page of a listing, requested before any other call.
    Immediate(Box<dyn Call>),
    /// Next page of a listing, requested between later calls.
    Deferred(Box<dyn Call>),
}

/// Schedule for requesting the next page of a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NextPage {
    Never,
    /// Before any other call.
    Immediately,
    /// Between later calls.
    Later,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    Everything,
    /// Pairs of bucket and key.
    Keys(Vec<(String, String)>),
}

/// Difference between the server's response and the model.
#[derive(Debug, thiserror::Error)]
#[error("{what}: expected {expected}; the server returned {actual}")]
pub(crate) struct Difference {
    pub(crate) what: String,
    pub(crate) expected: String,
    pub(crate) actual: String,
}

/// Status and error code of an error response.
pub(crate) type Refusal = (u16, &'static str);

pub(crate) const NO_SUCH_BUCKET: Refusal = (404, "NoSuchBucket");
pub(crate) const NO_SUCH_KEY: Refusal = (404, "NoSuchKey");
pub(crate) const NO_SUCH_VERSION: Refusal = (404, "NoSuchVersion");
pub(crate) const NO_SUCH_UPLOAD: Refusal = (404, "NoSuchUpload");
pub(crate) const METHOD_NOT_ALLOWED: Refusal = (405, "MethodNotAllowed");
pub(crate) const PRECONDITION_FAILED: Refusal = (412, "PreconditionFailed");
pub(crate) const INVALID_ARGUMENT: Refusal = (400, "InvalidArgument");
pub(crate) const INVALID_REQUEST: Refusal = (400, "InvalidRequest");
pub(crate) const ACCESS_DENIED: Refusal = (403, "AccessDenied");

/// All errors that the server may return for a call. AWS does not document which error wins when several
/// apply, so any one of them is accepted. When the list is empty, the call must succeed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Refusals(Vec<Refusal>);

/// Format of an error response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ErrorForm {
    Document,
    /// Status without a body, therefore without an error code.
    StatusOnly,
    /// Error document that may arrive with status 200, because S3 sends the status of a slow call before its
    /// outcome is known.
    MayFollow200,
}

impl NextPage {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        if !draw.chance(50) {
            return Self::Never;
        }
        if draw.chance(50) {
            Self::Later
        } else {
            Self::Immediately
        }
    }
}

impl Access {
    pub(crate) fn key(bucket: &str, key: &str) -> Self {
        Self::Keys(vec![(bucket.to_owned(), key.to_owned())])
    }

    /// Whether two calls with these accesses conflict, so that they must not run concurrently.
    pub(crate) fn conflicts(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Keys(mine), Self::Keys(others)) => mine.iter().any(|key| others.contains(key)),
            _ => true,
        }
    }
}

impl Difference {
    pub(crate) fn new(what: &str, expected: &impl fmt::Debug, actual: &impl fmt::Debug) -> Self {
        Self {
            what: what.to_owned(),
            expected: format!("{expected:?}"),
            actual: format!("{actual:?}"),
        }
    }
}

impl Refusals {
    /// Returns `NoSuchBucket` as the expected error if the bucket does not exist, and no errors otherwise.
    pub(crate) fn of_bucket(model: &Model, bucket: &str) -> Self {
        let mut refusals = Self::default();
        refusals.add_if(!model.buckets.contains_key(bucket), NO_SUCH_BUCKET);
        refusals
    }

    pub(crate) fn add(&mut self, refusal: Refusal) {
        self.0.push(refusal);
    }

    pub(crate) fn add_if(&mut self, holds: bool, refusal: Refusal) {
        if holds {
            self.add(refusal);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether the call was refused, and checks that the refusal or success was expected.
    ///
    /// # Errors
    /// Returns a difference when the server accepted a call that it must refuse, returned another error, or
    /// did not return the status `success` for a valid call.
    pub(crate) fn check(
        &self,
        response: &Response,
        success: u16,
        error_form: ErrorForm,
    ) -> Result<bool, Difference> {
        let (status, code) = response.status_and_code();
        if self.is_empty() {
            return match (status == success, code.is_empty()) {
                (true, true) => Ok(false),
                _ => Err(Difference::new("verdict", &success, &described(response))),
            };
        }
        let is_expected = self.0.iter().any(|(expected, name)| match error_form {
            ErrorForm::Document => status == *expected && code == *name,
            ErrorForm::StatusOnly => status == *expected,
            ErrorForm::MayFollow200 => (status == *expected || status == 200) && code == *name,
        });
        if is_expected {
            return Ok(true);
        }
        Err(Difference::new("verdict", &self.0, &described(response)))
    }
}

/// Compares an actual value with the expected one.
///
/// # Errors
/// Returns a difference when the values are not equal.
pub(crate) fn expect_equal<Value: PartialEq + fmt::Debug>(
    what: &str,
    expected: &Value,
    actual: &Value,
) -> Result<(), Difference> {
    if expected == actual {
        return Ok(());
    }
    Err(Difference::new(what, expected, actual))
}

/// Checks a response header. If `expected` is `None`, the header must be absent.
///
/// # Errors
/// Returns a difference when the header does not match `expected`.
pub(crate) fn expect_header(
    response: &Response,
    name: &str,
    expected: Option<&str>,
) -> Result<(), Difference> {
    expect_equal(name, &expected, &response.header(name))
}

/// Returns the root element of the response's document.
///
/// # Errors
/// Returns a difference when the body is not XML or its root element has another name.
pub(crate) fn root(response: &Response, name: &str) -> Result<Element, Difference> {
    match Element::parse(&response.body) {
        Some(root) if root.name == name => Ok(root),
        _ => Err(Difference::new("document", &name, &response.text())),
    }
}

/// Returns the text of a required child element.
///
/// # Errors
/// Returns a difference when the element is missing.
pub(crate) fn child<'a>(element: &'a Element, name: &str) -> Result<&'a str, Difference> {
    let child = element.child(name);
    child.ok_or_else(|| Difference::new("element", &name, &element))
}

/// Puts an ETag in double quotes.
pub(crate) fn quoted(etag: &str) -> String {
    format!("\"{etag}\"")
}

/// Returns the id of the version that a write created. If versioning is enabled, this must be a new id.
/// Otherwise it is `null`, and S3 may omit it.
///
/// # Errors
/// Returns a difference for any other id.
pub(crate) fn new_version(
    model: &Model,
    bucket: &str,
    returned: Option<&str>,
) -> Result<String, Difference> {
    let bucket = model.buckets.get(bucket);
    let keeps = bucket.is_some_and(|bucket| bucket.versioning == Versioning::Enabled);
    let is_known = |id: &str| {
        let mut versions = bucket.into_iter().flat_map(|bucket| bucket.keys.values());
        let is_gone = bucket.is_some_and(|bucket| {
            bucket
                .removed_versions
                .iter()
                .any(|removed| removed.id == id)
        });
        is_gone || versions.any(|versions| versions.iter().any(|version| version.id == id))
    };
    match returned {
        Some(id) if keeps && id != NULL && !id.is_empty() && !is_known(id) => Ok(id.to_owned()),
        None | Some(NULL) if !keeps => Ok(NULL.to_owned()),
        _ => {
            let expected = if keeps { "a new id" } else { NULL };
            Err(Difference::new("version", &expected, &returned))
        }
    }
}

/// Checks the version id in a response header, which may be missing for a null version.
///
/// # Errors
/// Returns a difference when the header names another version.
pub(crate) fn expect_version(
    response: &Response,
    header: &str,
    expected: &str,
) -> Result<(), Difference> {
    match response.header(header) {
        Some(actual) if actual == expected => Ok(()),
        None if expected == NULL => Ok(()),
        actual => Err(Difference::new(header, &expected, &actual)),
    }
}

/// Returns a short summary of a response, for the message of a difference.
fn described(response: &Response) -> String {
    let text = response.text();
    let text: String = text.chars().take(600).collect();
    format!("{} {:?} {text}", response.status, response.headers)
}
