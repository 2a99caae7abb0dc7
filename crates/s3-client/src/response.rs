//! Responses with their whole bodies.

use bytes::Bytes;
use cairn_s3::xml::{Element, Reply};
use http::{HeaderMap, StatusCode};

/// Response with its whole body. The default is an empty success.
#[derive(Debug, Clone, Default)]
pub struct Response {
    /// A success, unless the response comes from a transport or is part of a rejection.
    pub status: StatusCode,
    /// Headers as the server has sent them.
    pub headers: HeaderMap,
    /// Empty in the response to HEAD.
    pub body: Bytes,
}

impl Response {
    /// Returns the value of a header; `None` if it is missing or not ASCII.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Returns the `Content-Length` in bytes. In the response to HEAD, that is the length of the object or part.
    pub fn content_len(&self) -> Option<u64> {
        self.header("content-length")?.parse().ok()
    }

    /// Parses the body, and returns its root element; `None` if the body is not complete XML.
    pub fn root(&self) -> Option<Element> {
        Reply::parse(&self.body).into_root()
    }

    /// Parses the body, and returns the text of the first element at any depth that has this name and is not empty.
    pub fn field(&self, name: &str) -> Option<String> {
        let document = Reply::parse(&self.body).document;
        document.find(name).map(str::to_owned)
    }

    /// Whether the request has addressed or created a delete marker.
    pub(crate) fn is_delete_marker(&self) -> bool {
        self.header("x-amz-delete-marker") == Some("true")
    }
}

impl From<http::Response<Bytes>> for Response {
    fn from(response: http::Response<Bytes>) -> Self {
        let (head, body) = response.into_parts();
        Self {
            status: head.status,
            headers: head.headers,
            body,
        }
    }
}
