//! Error cases of multipart uploads.

use cairn_conformance::{Bucket, unique_name};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

use super::{ErrorCase, ErrorsOf, NO_SUCH_UPLOAD, key_request};

const PART_NUMBER: &str = "Part number must be an integer between 1 and 10000, inclusive";
const INVALID_PART: &str = "One or more of the specified parts could not be found.  The part may not have been uploaded, or the \
                            specified entity tag may not match the part's entity tag.";

pub(super) fn cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let mut cases = missing_upload_cases(bucket);
    cases.extend(invalid_argument_cases(bucket));
    cases.extend(completion_cases(bucket));
    cases
}

fn missing_upload_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let list = "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>a</ETag></Part></CompleteMultipartUpload>";
    let source = format!("/{}/absent", bucket.name());
    let mut cases = Vec::new();
    for (operation, method, is_part, body) in [
        ("UploadPart", "PUT", true, "x"),
        ("CompleteMultipartUpload", "POST", false, list),
        ("AbortMultipartUpload", "DELETE", false, ""),
        ("ListParts", "GET", false, ""),
    ] {
        let base_request = |name: &str| {
            let request = Request::key(method, name, "key").query("uploadId", "nonsense");
            let request = if is_part {
                request.query("partNumber", "1")
            } else {
                request
            };
            if body.is_empty() {
                request
            } else {
                request.body(body)
            }
        };
        let errors = ErrorsOf(operation);
        cases.push(errors.no_such_bucket(base_request(&unique_name())));
        cases.push(errors.error(
            base_request(bucket.name()),
            404,
            "NoSuchUpload",
            NO_SUCH_UPLOAD,
        ));
    }
    let copy = key_request("PUT", bucket, "key", "")
        .query("uploadId", "nonsense")
        .query("partNumber", "1");
    cases.push(ErrorsOf("UploadPartCopy").error(
        copy.header("x-amz-copy-source", source),
        404,
        "NoSuchUpload",
        NO_SUCH_UPLOAD,
    ));
    let create = Request::key("POST", &unique_name(), "key").query("uploads", "");
    cases.push(ErrorsOf("CreateMultipartUpload").no_such_bucket(create));
    cases
}

fn invalid_argument_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let part = ErrorsOf("UploadPart");
    let copy = ErrorsOf("UploadPartCopy");
    let create = ErrorsOf("CreateMultipartUpload");
    let mut cases = Vec::new();
    for number in ["0", "10001", "nonsense"] {
        let request = key_request("PUT", bucket, "key", "")
            .query("uploadId", "a")
            .query("partNumber", number);
        cases.push(part.invalid(request.clone().body("x"), PART_NUMBER));
        let request = request.header("x-amz-copy-source", format!("/{}/a", bucket.name()));
        cases.push(copy.invalid(request, PART_NUMBER));
    }
    let long_key = "k".repeat(1_025);
    cases.push(create.error(
        key_request("POST", bucket, &long_key, "uploads"),
        400,
        "KeyTooLongError",
        "Your key is too long",
    ));
    cases.push(create.error(
        key_request("POST", bucket, "key", "uploads").header("x-amz-checksum-type", "FULL_OBJECT"),
        400,
        "InvalidRequest",
        "The x-amz-checksum-type header can only be used with the x-amz-checksum-algorithm header.",
    ));
    cases.push(
        create.error(
            key_request("POST", bucket, "key", "uploads")
                .header("x-amz-checksum-algorithm", "SHA256")
                .header("x-amz-checksum-type", "FULL_OBJECT"),
            400,
            "InvalidRequest",
            "The FULL_OBJECT checksum type cannot be used with the sha256 checksum algorithm.",
        ),
    );
    cases
}

fn completion_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let complete = ErrorsOf("CompleteMultipartUpload");
    let started = bucket
        .endpoint()
        .exchange(key_request("POST", bucket, "key", "uploads"));
    let upload = xml::text(&started.body, "UploadId").expect("an upload id");
    let etags = [1, 2].map(|number: u16| {
        let put = key_request("PUT", bucket, "key", "").query("uploadId", upload.clone());
        let put = put.query("partNumber", number.to_string()).body("x");
        let response = bucket.endpoint().exchange(put);
        response.header("etag").expect("an etag").to_owned()
    });
    let [first, second] = etags;
    let list = |parts: &[(u16, &str)]| {
        let part = |(number, etag): &(u16, &str)| {
            format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>")
        };
        let parts: String = parts.iter().map(part).collect();
        let request = key_request("POST", bucket, "key", "").query("uploadId", upload.clone());
        request.body(format!(
            "<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"
        ))
    };
    vec![
        complete.malformed(list(&[])),
        complete.error(list(&[(3, &first)]), 400, "InvalidPart", INVALID_PART),
        complete.error(
            list(&[(1, "\"00000000000000000000000000000000\"")]),
            400,
            "InvalidPart",
            INVALID_PART,
        ),
        complete.error(
            list(&[(2, &second), (1, &first)]),
            400,
            "InvalidPartOrder",
            "The list of parts was not in ascending order. Parts must be ordered by part number.",
        ),
        complete.error(
            list(&[(1, &first), (2, &second)]),
            400,
            "EntityTooSmall",
            "Your proposed upload is smaller than the minimum allowed size",
        ),
    ]
}
