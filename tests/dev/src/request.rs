//! S3 request that tests build, sign and, if needed, change after signing.

use bytes::Bytes;

use crate::checksum::sha256_hex;
use crate::sign::{CanonicalRequest, S3, Signer, SigningTime, UNSIGNED, encode, encode_query};

/// Parts of a request. The signature does not cover headers that are added after signing.
#[derive(Clone, Debug)]
pub struct Request {
    /// Method in upper case.
    pub method: &'static str,
    /// Percent-encoded path, as sent.
    pub path: String,
    /// Decoded query names and values, in any order: they are sorted when the request is sent.
    pub query: Vec<(String, String)>,
    /// Headers in the order in which they are sent.
    pub headers: Vec<(String, String)>,
    /// Body as sent.
    pub body: Bytes,
    /// Value of `x-amz-content-sha256`; `None` for the hash of the body.
    pub payload: Option<String>,
    /// Service that the request is signed for.
    pub service: &'static str,
}

impl Request {
    /// Creates a request for an encoded path, such as `/bucket/a%20key`.
    pub fn new(method: &'static str, path: impl Into<String>) -> Self {
        Self {
            method,
            path: path.into(),
            query: Vec::new(),
            headers: Vec::new(),
            body: Bytes::new(),
            payload: None,
            service: S3,
        }
    }

    /// Creates a request for a key, and encodes the key.
    pub fn key(method: &'static str, bucket: &str, key: &str) -> Self {
        Self::key_bytes(method, bucket, key.as_bytes())
    }

    /// Creates a request for a key of arbitrary bytes, and encodes them.
    pub fn key_bytes(method: &'static str, bucket: &str, key: &[u8]) -> Self {
        Self::new(method, format!("/{bucket}/{}", encode(key, true)))
    }

    /// Creates an S3 Control request for the tags of a bucket.
    pub fn resource_tags(method: &'static str, bucket: &str) -> Self {
        let path = format!("/v20180820/tags/arn%3Aaws%3As3%3A%3A%3A{bucket}");
        Self::new(method, path).header("x-amz-account-id", "123456789012")
    }

    /// Adds a query parameter. Subresources such as `uploads` have an empty value.
    #[must_use]
    pub fn query(mut self, name: &str, value: impl Into<String>) -> Self {
        self.query.push((name.to_owned(), value.into()));
        self
    }

    /// Adds a header, even if the request already has a header of this name.
    #[must_use]
    pub fn header(mut self, name: &str, value: impl Into<String>) -> Self {
        self.headers.push((name.to_owned(), value.into()));
        self
    }

    /// Replaces or adds a header, including headers of the signature.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl Into<String>) -> Self {
        self = self.without(name);
        self.header(name, value)
    }

    /// Removes a header.
    #[must_use]
    pub fn without(mut self, name: &str) -> Self {
        self.headers
            .retain(|(known, _)| !known.eq_ignore_ascii_case(name));
        self
    }

    /// Sets the body. Signing adds `Content-Length` if it is needed.
    #[must_use]
    pub fn body(mut self, body: impl Into<Bytes>) -> Self {
        self.body = body.into();
        self
    }

    /// Sets `x-amz-content-sha256` to a constant of [`crate::sign`] or to any other value.
    #[must_use]
    pub fn payload(mut self, payload: &str) -> Self {
        self.payload = Some(payload.to_owned());
        self
    }

    /// Sets the service that the request is signed for. The default is `s3`.
    #[must_use]
    pub fn service(mut self, service: &'static str) -> Self {
        self.service = service;
        self
    }

    /// Excludes the body from the signature.
    #[must_use]
    pub fn unsigned(self) -> Self {
        self.payload(UNSIGNED)
    }

    /// Returns the value of a header.
    pub fn value(&self, name: &str) -> Option<&str> {
        self.headers
            .iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(name))
            .map(|(_, value)| value.as_str())
    }

    /// Signs the request for a host with the current time. See [`Request::signed_at`].
    #[must_use]
    pub fn signed(self, signer: &Signer, host: &str) -> Self {
        self.signed_at(signer, host, SigningTime::now()).0
    }

    /// Adds `Host`, `x-amz-date`, `x-amz-content-sha256`, `Authorization` and, if it is needed,
    /// `Content-Length`. Also returns the bare signature.
    ///
    /// Existing `Host` and `Content-Length` headers are kept. The length is never signed.
    #[must_use]
    pub fn signed_at(self, signer: &Signer, host: &str, time: SigningTime) -> (Self, String) {
        let declares_length = self.value("content-length").is_some()
            || self.value("transfer-encoding").is_some()
            || (self.body.is_empty() && matches!(self.method, "GET" | "HEAD" | "DELETE"));
        let payload = match &self.payload {
            Some(payload) => payload.clone(),
            None => sha256_hex(&self.body),
        };
        let mut request = self.host(host);
        request = request.with("x-amz-date", time.stamp());
        // Clients of IAM and STS sign the hash without sending it.
        if request.service == S3 || request.payload.is_some() {
            request = request.with("x-amz-content-sha256", payload.clone());
        }
        let headers: Vec<(String, String)> = request
            .headers
            .iter()
            .filter(|(name, _)| !is_unsigned_header(name))
            .cloned()
            .collect();
        let (authorization, signature) = signer.authorization(
            time,
            CanonicalRequest {
                service: request.service,
                method: request.method,
                path: &request.path,
                query: &request.query,
                headers: &headers,
                payload: &payload,
            },
        );
        request = request.with("authorization", authorization);
        if !declares_length {
            let len = request.body.len().to_string();
            request = request.header("content-length", len);
        }
        (request, signature)
    }

    /// Adds a signature to the query, valid for `expires_seconds` from `time` on.
    #[must_use]
    pub fn presigned(
        self,
        signer: &Signer,
        host: &str,
        time: SigningTime,
        expires_seconds: &str,
    ) -> Self {
        let mut request = self.host(host);
        let payload = match request.service {
            S3 => UNSIGNED.to_owned(),
            _ => sha256_hex(&request.body),
        };
        request.query = signer.presigned_query(
            time,
            expires_seconds,
            CanonicalRequest {
                service: request.service,
                method: request.method,
                path: &request.path,
                query: &request.query,
                headers: &request.headers,
                payload: &payload,
            },
        );
        if !request.body.is_empty() {
            let len = request.body.len().to_string();
            request = request.header("content-length", len);
        }
        request
    }

    /// Inserts `Host` as the first header if it is missing.
    #[must_use]
    pub fn host(mut self, host: &str) -> Self {
        if self.value("host").is_none() {
            self.headers.insert(0, ("host".to_owned(), host.to_owned()));
        }
        self
    }

    /// Path and query, as sent.
    pub fn target(&self) -> String {
        if self.query.is_empty() {
            return self.path.clone();
        }
        format!("{}?{}", self.path, encode_query(&self.query))
    }

    /// Formats the request line and the headers for HTTP/1.1, with the final empty line.
    pub fn head(&self) -> Vec<u8> {
        let mut head = format!("{} {} HTTP/1.1\r\n", self.method, self.target());
        for (name, value) in &self.headers {
            head.extend([name, ": ", value, "\r\n"]);
        }
        head.push_str("\r\n");
        head.into_bytes()
    }
}

/// Whether clients leave this header unsigned, because proxies or clients add it after signing.
fn is_unsigned_header(name: &str) -> bool {
    [
        "content-length",
        "transfer-encoding",
        "expect",
        "authorization",
    ]
    .iter()
    .any(|known| name.eq_ignore_ascii_case(known))
}
