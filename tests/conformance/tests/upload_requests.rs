//! Multipart uploads as raw requests, for tests that need control over every header and element.

use cairn_conformance::Bucket;
use cairn_dev_tests::checksum::{Algorithm, md5_hex};
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

/// Open upload of the key `key`.
pub(crate) struct Upload<'a> {
    bucket: &'a Bucket,
    pub(crate) id: String,
}

impl<'a> Upload<'a> {
    #[track_caller]
    pub(crate) fn create(bucket: &'a Bucket, headers: &[(&str, &str)]) -> Self {
        let mut create = creation(bucket);
        for (name, value) in headers {
            create = create.header(name, *value);
        }
        let id = element(&succeed(bucket, create), "UploadId");
        Self { bucket, id }
    }

    pub(crate) fn request(&self, method: &'static str) -> Request {
        object(method, self.bucket).query("uploadId", &self.id)
    }

    /// Returns an `UploadPart` request, with a checksum if there is an `algorithm`.
    pub(crate) fn part(&self, number: u16, body: &[u8], algorithm: Option<Algorithm>) -> Request {
        let put = self
            .request("PUT")
            .query("partNumber", number.to_string())
            .body(body.to_vec());
        match algorithm {
            Some(algorithm) => put.header(algorithm.header(), algorithm.value(body)),
            None => put,
        }
    }

    /// Returns a `CompleteMultipartUpload` request for parts with these bodies, numbered from 1.
    pub(crate) fn completion(&self, bodies: &[&[u8]], algorithm: Option<Algorithm>) -> Request {
        let parts = (1..).zip(bodies).map(|(number, body)| {
            let checksum = algorithm.map_or_else(String::new, |algorithm| {
                let name = checksum_element(algorithm);
                format!("<{name}>{}</{name}>", algorithm.value(body))
            });
            let etag = md5_hex(body);
            format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag>{checksum}</Part>")
        });
        let parts = parts.collect::<Vec<_>>().concat();
        self.request("POST").body(format!(
            "<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>"
        ))
    }

    /// Uploads one part and returns the request that completes the upload with it.
    #[track_caller]
    pub(crate) fn fill(&self, body: &[u8], algorithm: Option<Algorithm>) -> Request {
        succeed(self.bucket, self.part(1, body, algorithm));
        self.completion(&[body], algorithm)
    }
}

/// Returns a request for the key `key`.
pub(crate) fn object(method: &'static str, bucket: &Bucket) -> Request {
    Request::key(method, bucket.name(), "key")
}

/// Returns a `CreateMultipartUpload` request.
pub(crate) fn creation(bucket: &Bucket) -> Request {
    object("POST", bucket).query("uploads", "")
}

/// Returns a `ListMultipartUploads` request.
pub(crate) fn upload_listing(bucket: &Bucket) -> Request {
    Request::new("GET", format!("/{}", bucket.name())).query("uploads", "")
}

/// Returns a `GetObjectAttributes` request.
pub(crate) fn attributes(bucket: &Bucket, names: &str) -> Request {
    object("GET", bucket)
        .query("attributes", "")
        .header("x-amz-object-attributes", names)
}

/// Adds a header that makes the object `key` the copy source of a request.
pub(crate) fn copying(bucket: &Bucket, request: Request) -> Request {
    request.header("x-amz-copy-source", format!("{}/key", bucket.name()))
}

pub(crate) fn checksum_element(algorithm: Algorithm) -> String {
    format!("Checksum{}", algorithm.name())
}

/// Sends a request and asserts that it succeeds.
#[track_caller]
pub(crate) fn succeed(bucket: &Bucket, request: Request) -> Response {
    let response = bucket.endpoint().exchange(request);
    assert!(response.status < 300, "{}", response.text());
    response
}

/// Sends a request and asserts that it fails with this status and code.
#[track_caller]
pub(crate) fn fail(bucket: &Bucket, request: Request, status: u16, code: &str) -> Response {
    let response = bucket.endpoint().exchange(request);
    assert_eq!(response.status_and_code(), (status, code.to_owned()));
    response
}

/// Returns the text of an element that the response must contain exactly once.
#[track_caller]
pub(crate) fn element(response: &Response, name: &str) -> String {
    let texts = xml::texts(&response.body, name);
    assert_eq!(texts.len(), 1, "{name} in {}", response.text());
    texts.concat()
}
