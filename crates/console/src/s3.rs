//! Requests and responses of the S3 API.

mod signing;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use cairn_gateway::LOCAL_HOST;
use cairn_s3::xml::{Element, Reply};
use cairn_types::name::BucketName;
use http::{Extensions, HeaderMap, Method, Request, StatusCode, header};
use md5::{Digest, Md5};

use crate::link::{encode_path, encode_query};
use crate::{Document, PageError, response, text};
pub(crate) use signing::Signing;

/// Lifetime of the presigned URLs that pages use themselves.
pub(crate) const URL_LIFETIME: Duration = Duration::from_mins(5);

/// Unsigned request in path style.
#[derive(Clone)]
pub(crate) struct S3Request {
    method: Method,
    /// Not encoded, and without the first slash.
    path: String,
    query: Vec<(String, String)>,
    /// Values by their names in lower case.
    headers: BTreeMap<String, String>,
    extensions: Extensions,
    body: Bytes,
}

impl S3Request {
    pub(crate) fn new(method: Method, path: String) -> Self {
        Self {
            method,
            path,
            query: Vec::new(),
            headers: BTreeMap::new(),
            extensions: Extensions::new(),
            body: Bytes::new(),
        }
    }

    /// Creates the request that lists buckets.
    pub(crate) fn service() -> Self {
        Self::new(Method::GET, String::new())
    }

    pub(crate) fn bucket(method: Method, bucket: &BucketName) -> Self {
        Self::new(method, bucket.to_string())
    }

    pub(crate) fn object(method: Method, bucket: &BucketName, key: &str) -> Self {
        Self::new(method, format!("{bucket}/{key}"))
    }

    /// Adds a parameter without a value, such as `versioning`.
    pub(crate) fn flag(self, name: &str) -> Self {
        self.query(name, "")
    }

    pub(crate) fn query(mut self, name: &str, value: impl Display) -> Self {
        self.query.push((name.to_owned(), value.to_string()));
        self
    }

    pub(crate) fn version(self, version: Option<&str>) -> Self {
        match version {
            Some(version) => self.query("versionId", version),
            None => self,
        }
    }

    pub(crate) fn header(mut self, name: &str, value: impl Display) -> Self {
        self.headers.insert(
            name.to_ascii_lowercase(),
            value.to_string().trim_ascii().to_owned(),
        );
        self
    }

    /// Passes a value to the gateway that no request from the network can have.
    pub(crate) fn extension(mut self, value: impl Clone + Send + Sync + 'static) -> Self {
        self.extensions.insert(value);
        self
    }

    /// Sets the body, and the `Content-MD5` that many operations require.
    pub(crate) fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        let digest = BASE64_STANDARD.encode(Md5::digest(&self.body));
        self.header("content-md5", digest)
    }

    /// Returns the request for the gateway of this process. Fails if a typed text does not fit into HTTP.
    pub(crate) fn into_http(self) -> Result<Request<Bytes>, PageError> {
        let target = format!("{}?{}", self.encoded_path()?, encode_query(self.query));
        let mut builder = Request::builder()
            .method(self.method)
            .uri(target.trim_end_matches('?'))
            .header(header::HOST, LOCAL_HOST);
        for (name, value) in self.headers {
            builder = builder.header(name, value);
        }
        let request = builder.body(self.body);
        let mut request =
            request.map_err(|error| PageError::invalid(text::error::not_http(error)))?;
        *request.extensions_mut() = self.extensions;
        Ok(request)
    }

    fn encoded_path(&self) -> Result<String, PageError> {
        match self.path.split_once('/') {
            // The request would apply to the bucket.
            Some((_, "")) => Err(PageError::invalid(text::error::empty_key())),
            _ => Ok(format!("/{}", encode_path(&self.path))),
        }
    }
}

/// Complete response of the gateway.
pub(crate) struct S3Response {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl S3Response {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        response::header_text(&self.headers, name)
    }

    pub(crate) fn read<T: Document>(&self) -> Result<T, PageError> {
        Ok(T::read_xml(&self.xml()?))
    }

    pub(crate) fn xml(&self) -> Result<Element, PageError> {
        let document = Reply::parse(&self.body).into_root();
        document.ok_or_else(|| PageError::new(StatusCode::BAD_GATEWAY, text::error::not_xml()))
    }
}
