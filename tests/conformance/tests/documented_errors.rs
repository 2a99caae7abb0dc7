//! Documented errors of every implemented operation. Code, status and message are checked, because clients
//! match on all three.
//!
//! Source: AWS, "Error responses" and the pages of the operations in the "Amazon S3 API Reference".

mod aging;
mod buckets;
mod encryption;
mod feeds;
mod listings;
mod metrics;
mod objects;
mod settings;
mod unconfigured;
mod uploads;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use cairn_conformance::{Bucket, endpoint};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

/// Request and the error that it must cause.
struct ErrorCase {
    operation: &'static str,
    request: Request,
    status: u16,
    code: &'static str,
    message: &'static str,
}

/// Builder of error cases for the operation with this name.
struct ErrorsOf(&'static str);

impl ErrorsOf {
    fn error(
        &self,
        request: Request,
        status: u16,
        code: &'static str,
        message: &'static str,
    ) -> ErrorCase {
        ErrorCase {
            operation: self.0,
            request,
            status,
            code,
            message,
        }
    }

    fn no_such_bucket(&self, request: Request) -> ErrorCase {
        let message = "The specified bucket does not exist";
        self.error(request, 404, "NoSuchBucket", message)
    }

    fn no_such_key(&self, request: Request) -> ErrorCase {
        self.error(request, 404, "NoSuchKey", NO_SUCH_KEY)
    }

    fn malformed(&self, request: Request) -> ErrorCase {
        self.error(request, 400, "MalformedXML", MALFORMED)
    }

    fn invalid(&self, request: Request, message: &'static str) -> ErrorCase {
        self.error(request, 400, "InvalidArgument", message)
    }
}

const NO_SUCH_KEY: &str = "The specified key does not exist.";
const NO_SUCH_VERSION: &str = "The specified version does not exist.";
const NO_SUCH_UPLOAD: &str = "The specified upload does not exist. The upload ID may be invalid, or the upload may have been \
                              aborted or completed.";
const MALFORMED: &str =
    "The XML you provided was not well-formed or did not validate against our published schema";
const INVALID_VERSION: &str = "Invalid version id specified";

/// Returns a valid version id that no version has.
fn absent_version() -> String {
    "0".repeat(32)
}

fn bucket_request(method: &'static str, bucket: &str, parameter: &str) -> Request {
    let request = Request::new(method, format!("/{bucket}"));
    if parameter.is_empty() {
        request
    } else {
        request.query(parameter, "")
    }
}

fn key_request(method: &'static str, bucket: &Bucket, key: &str, parameter: &str) -> Request {
    let request = Request::key(method, bucket.name(), key);
    if parameter.is_empty() {
        request
    } else {
        request.query(parameter, "")
    }
}

/// Sends all requests and compares status, code and message of the responses.
fn check(cases: Vec<ErrorCase>) {
    assert!(!cases.is_empty());
    let mut wrong = Vec::new();
    for case in cases {
        let name = format!(
            "{}: {} {}",
            case.operation,
            case.request.method,
            case.request.target()
        );
        let has_no_body = case.request.method == "HEAD";
        let response = endpoint().exchange(case.request);
        let text = |element| xml::text(&response.body, element).unwrap_or_default();
        let mut message = text("Message");
        // For these documents, Cairn appends the place and the cure to AWS's message.
        if matches!(
            case.operation,
            "PutBucketPolicy" | "PutBucketLifecycleConfiguration"
        ) && message.starts_with(&format!("{}. ", case.message))
        {
            message.truncate(case.message.len());
        }
        let found = (response.status, text("Code"), message);
        let expected = if has_no_body {
            (case.status, String::new(), String::new())
        } else {
            (case.status, case.code.to_owned(), case.message.to_owned())
        };
        if found != expected {
            wrong.push(format!(
                "{name}\n  found    {found:?}\n  expected {expected:?}"
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn every_implemented_operation_has_error_cases() {
    let bucket = Bucket::create_blocking();
    let cases = buckets::cases(&bucket)
        .into_iter()
        .chain(aging::cases(&bucket))
        .chain(encryption::cases(&bucket))
        .chain(listings::cases(&bucket))
        .chain(objects::cases(&bucket))
        .chain(settings::cases(&bucket))
        .chain(uploads::cases(&bucket));
    let tested: BTreeSet<&str> = cases.map(|case| case.operation).collect();
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("OPERATIONS.md");
    let page = fs::read_to_string(page).expect("read OPERATIONS.md");
    let (_, table) = page
        .split_once("<!-- operations:begin -->")
        .expect("the page has a table of operations");
    let (table, _) = table
        .split_once("<!-- operations:end -->")
        .expect("the table of operations ends");
    let implemented: BTreeSet<&str> = table
        .lines()
        .filter_map(|line| line.strip_prefix("| ")?.split_once(" | `"))
        .map(|(operation, _)| operation)
        .collect();
    assert!(implemented.len() > 50, "{implemented:?}");
    assert_eq!(tested, implemented);
}

#[test]
fn bucket_operations_return_documented_errors() {
    let bucket = Bucket::create_blocking();
    check(buckets::cases(&bucket));
}

#[test]
fn listings_return_documented_errors() {
    let bucket = Bucket::create_blocking();
    check(listings::cases(&bucket));
}

#[test]
fn object_operations_return_documented_errors() {
    let bucket = Bucket::create_blocking();
    check(objects::cases(&bucket));
}

#[test]
fn bucket_settings_return_documented_errors() {
    let bucket = Bucket::create_blocking();
    check(settings::cases(&bucket));
}

#[test]
fn multipart_uploads_return_documented_errors() {
    let bucket = Bucket::create_blocking();
    check(uploads::cases(&bucket));
}

#[test]
fn encryption_returns_documented_errors() {
    let bucket = Bucket::create_blocking();
    check(encryption::cases(&bucket));
}

#[test]
fn lifecycle_and_restore_return_documented_errors() {
    let bucket = Bucket::create_blocking();
    check(aging::cases(&bucket));
}

#[test]
fn unsigned_requests_are_rejected_for_each_operation() {
    let bucket = Bucket::create_blocking();
    let mut wrong = Vec::new();
    for case in buckets::cases(&bucket)
        .into_iter()
        .chain(aging::cases(&bucket))
        .chain(encryption::cases(&bucket))
        .chain(listings::cases(&bucket))
        .chain(objects::cases(&bucket))
        .chain(settings::cases(&bucket))
        .chain(uploads::cases(&bucket))
    {
        // Browsers send preflight requests unsigned, and a form contains its signature in its fields.
        if matches!(
            case.operation,
            "OptionsBucket" | "OptionsObject" | "PostObject"
        ) || !case.request.target().contains(bucket.name())
        {
            continue;
        }
        let name = format!("{}: {}", case.operation, case.request.target());
        let len = case.request.body.len().to_string();
        let request = case.request.host(&endpoint().host);
        let request = request.header("content-length", len);
        let response = endpoint().connect().exchange(&request);
        // Invalid requests may be rejected before the missing signature is noticed.
        if response.status != 403 && response.status != case.status {
            wrong.push(format!("{name}: {}", response.status));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
