//! Requests for an object, or for one of its versions.

use http::Method;

use crate::Request;

/// Address of an object, or of one of its versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use]
pub struct Object<'a> {
    /// Name of the bucket.
    pub bucket: &'a str,
    /// Full key, not encoded.
    pub key: &'a str,
    /// Version id in the server's format; `None` for the current version.
    pub version: Option<&'a str>,
}

impl<'a> Object<'a> {
    /// Addresses the current version of a key.
    pub const fn new(bucket: &'a str, key: &'a str) -> Self {
        Self {
            bucket,
            key,
            version: None,
        }
    }

    /// Addresses another version of the same key; `None` is the current one.
    pub const fn version(self, version: Option<&'a str>) -> Self {
        Self { version, ..self }
    }

    /// Creates a request with any method and no further parameter.
    pub fn request(self, method: Method) -> Request {
        Request::object(method, self.bucket, self.key).version(self.version)
    }

    /// Creates `HeadObject`.
    pub fn head(self) -> Request {
        self.request(Method::HEAD)
    }

    /// Creates `GetObject`.
    pub fn get(self) -> Request {
        self.request(Method::GET)
    }

    /// Creates `PutObject`, still without a body.
    pub fn put(self) -> Request {
        self.request(Method::PUT)
    }

    /// Creates `DeleteObject`. Without a version, that adds a delete marker in a versioned bucket.
    pub fn delete(self) -> Request {
        self.request(Method::DELETE)
    }

    /// Creates a request for a subresource, such as `tagging`, `acl`, `retention` or `legal-hold`.
    pub fn setting(self, method: Method, name: &str) -> Request {
        Request::object(method, self.bucket, self.key)
            .flag(name)
            .version(self.version)
    }

    /// Creates `CreateMultipartUpload` for the key, to be sent with
    /// [`Client::create_upload`](crate::Client::create_upload).
    pub fn create_upload(self) -> Request {
        Request::object(Method::POST, self.bucket, self.key).flag("uploads")
    }
}
