//! Unsigned requests in path style.

use std::fmt::Display;
use std::ops::Range;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use cairn_s3::uri::{encode, encode_path};
use http::{Extensions, HeaderMap, HeaderName, HeaderValue, Method, header};
use md5::{Digest, Md5};

use crate::Cause;

/// Unsigned request in path style. Building never fails: a value that does not fit into HTTP fails the sending.
#[derive(Clone)]
#[must_use]
pub struct Request {
    method: Method,
    /// Not encoded, and without the first slash.
    path: String,
    /// Encoded parameters, in the order in which they were added.
    query: Vec<String>,
    headers: HeaderMap,
    /// Reason why a header was left out.
    invalid_header: Option<String>,
    extensions: Extensions,
    body: Bytes,
    signing_service: &'static str,
    completes_upload: bool,
}

impl Request {
    /// Creates a request for any path, which is not encoded and lacks the first slash.
    pub fn new(method: Method, path: String) -> Self {
        Self {
            method,
            path,
            query: Vec::new(),
            headers: HeaderMap::new(),
            invalid_header: None,
            extensions: Extensions::new(),
            body: Bytes::new(),
            signing_service: "s3",
            completes_upload: false,
        }
    }

    /// Creates the request that lists buckets.
    pub fn service() -> Self {
        Self::new(Method::GET, String::new())
    }

    /// Creates a request for a bucket itself. [`Self::flag`] selects one of its settings.
    pub fn bucket(method: Method, bucket: &str) -> Self {
        Self::new(method, bucket.to_owned())
    }

    /// Creates a request for the current version of a key. An empty key fails the sending.
    pub fn object(method: Method, bucket: &str, key: &str) -> Self {
        Self::new(method, format!("{bucket}/{key}"))
    }

    /// Adds a parameter without a value, such as `versioning`.
    pub fn flag(mut self, name: &str) -> Self {
        self.query.push(encode(name));
        self
    }

    /// Adds a parameter, even if its value is empty. Name and value are not yet encoded.
    pub fn query(mut self, name: &str, value: impl Display) -> Self {
        let value = encode(&value.to_string());
        self.query.push(format!("{}={value}", encode(name)));
        self
    }

    /// Addresses a version; `None` leaves the request with the current one.
    pub fn version(self, version: Option<&str>) -> Self {
        match version {
            Some(version) => self.query("versionId", version),
            None => self,
        }
    }

    /// Sets a header, without the whitespace around its value. Replaces an earlier value.
    pub fn header(mut self, name: &str, value: impl Display) -> Self {
        if let Err(error) = self.insert_header(name, value.to_string().trim_ascii()) {
            self.invalid_header.get_or_insert(error.to_string());
        }
        self
    }

    /// Like [`Self::header`], but does nothing for `None`.
    pub fn optional_header(self, name: &str, value: Option<impl Display>) -> Self {
        match value {
            Some(value) => self.header(name, value),
            None => self,
        }
    }

    /// Lets a function that writes a group of headers change the request.
    pub fn edit_headers(mut self, edit: impl FnOnce(&mut HeaderMap)) -> Self {
        edit(&mut self.headers);
        self
    }

    /// Restricts a read to a range of bytes, which must not be empty.
    pub fn range(self, range: Range<u64>) -> Self {
        self.header("range", format!("bytes={}-{}", range.start, range.end - 1))
    }

    /// Passes a value to the gateway of this process that no request from the network can have.
    pub fn extension(mut self, value: impl Clone + Send + Sync + 'static) -> Self {
        self.extensions.insert(value);
        self
    }

    /// Sets a short body, and the `Content-MD5` that many operations require. Hashes on the calling thread.
    pub fn body(self, body: impl Into<Bytes>) -> Self {
        let body = body.into();
        self.content_md5(Md5::digest(&body).into()).plain_body(body)
    }

    /// Sets the body without a `Content-MD5`.
    pub fn plain_body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }

    /// Declares the MD5 of a body that is streamed, or too long for [`Self::body`].
    pub fn content_md5(self, md5: [u8; 16]) -> Self {
        self.header("content-md5", BASE64_STANDARD.encode(md5))
    }

    /// Names another service than `s3` in the signature, such as `iam`.
    pub const fn signed_for(mut self, service: &'static str) -> Self {
        self.signing_service = service;
        self
    }

    /// Marks the completion of an upload, which may take longer than other requests.
    pub(crate) const fn completing_upload(mut self) -> Self {
        self.completes_upload = true;
        self
    }

    /// Returns the method, which shows whether the request can change anything.
    pub const fn method(&self) -> &Method {
        &self.method
    }

    /// Returns `BUCKET` or `BUCKET/KEY`, not encoded; empty for the service.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns the service that the signature has to name.
    pub const fn signing_service(&self) -> &'static str {
        self.signing_service
    }

    pub(crate) const fn completes_upload(&self) -> bool {
        self.completes_upload
    }

    /// Returns the percent-encoded path with its first slash.
    ///
    /// # Errors
    /// `EmptyKey` for an object without a key, because the request would apply to its bucket.
    pub(crate) fn encoded_path(&self) -> Result<String, Cause> {
        match self.path.split_once('/') {
            Some((_, "")) => Err(Cause::EmptyKey),
            _ => Ok(format!("/{}", encode_path(&self.path))),
        }
    }

    /// Converts to an unsigned HTTP request with this `Host`.
    ///
    /// # Errors
    /// `EmptyKey`, or `NotHttp` for a header or a length that HTTP does not allow.
    pub fn into_http(self, host: HeaderValue) -> Result<http::Request<Bytes>, Cause> {
        let mut target = self.encoded_path()?;
        if !self.query.is_empty() {
            target.extend(["?", &self.query.join("&")]);
        }
        let builder = http::Request::builder().method(self.method).uri(target);
        let request = builder.body(self.body);
        let mut request = request.map_err(|error| Cause::NotHttp(error.to_string()))?;
        if let Some(reason) = self.invalid_header {
            return Err(Cause::NotHttp(reason));
        }
        *request.headers_mut() = self.headers;
        *request.extensions_mut() = self.extensions;
        request.headers_mut().insert(header::HOST, host);
        Ok(request)
    }

    fn insert_header(&mut self, name: &str, value: &str) -> Result<(), http::Error> {
        let name = HeaderName::try_from(name)?;
        // The conversions from a string accept only ASCII.
        let value = HeaderValue::from_bytes(value.as_bytes())?;
        self.headers.try_insert(name, value)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn http(request: Request) -> Result<http::Request<Bytes>, Cause> {
        request.into_http(HeaderValue::from_static("host"))
    }

    #[test]
    fn path_and_parameters_are_encoded() {
        let request = Request::object(Method::GET, "b", "a b/?")
            .flag("tagging")
            .version(Some("1&2"))
            .query("prefix", "");
        let expected = "/b/a%20b/%3F?tagging&versionId=1%262&prefix=";
        assert_eq!(http(request).unwrap().uri(), expected);
        assert_eq!(http(Request::service()).unwrap().uri(), "/");
    }

    #[test]
    fn header_value_is_sent_as_utf_8() {
        let request = Request::service().header("x-amz-meta-city", "Zürich");
        let sent = http(request).unwrap();
        assert_eq!(
            sent.headers()["x-amz-meta-city"].as_bytes(),
            "Zürich".as_bytes()
        );
    }

    #[test]
    fn empty_key_and_invalid_header_fail_the_sending() {
        let nameless = Request::object(Method::DELETE, "b", "");
        assert!(matches!(http(nameless), Err(Cause::EmptyKey)));
        for (name, value) in [("a", "b\nc"), ("a b", "c")] {
            let request = Request::service().header(name, value);
            assert!(matches!(http(request), Err(Cause::NotHttp(_))), "{name}");
        }
    }
}
