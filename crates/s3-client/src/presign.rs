//! URLs with a signature in the query, with which a browser sends a request in the name of the keys' holder.

use std::time::Duration;

use cairn_s3::auth::{Purpose, presign_request};
use cairn_s3::uri::encode;
use cairn_types::time::Timestamp;
use http::HeaderValue;

use crate::{Cause, Keys, Request};

/// Inputs of a presigned URL besides the request.
#[derive(Debug, Clone, Copy)]
pub struct Presigner<'a> {
    /// Keys whose rights the URL has, at most until they end.
    pub keys: &'a Keys,
    /// Scheme and authority at which the browser reaches the server, such as `https://s3.example.com`.
    pub origin: &'a str,
    /// Region that the server expects in signatures.
    pub region: &'a str,
    /// Start of the URL's lifetime.
    pub now: Timestamp,
}

/// Reason why a request has no URL.
#[derive(Debug, thiserror::Error)]
pub enum PresignError {
    /// The key is `.` or `..`, which a browser would remove from the path.
    #[error("the key consists of dots")]
    DotKey,
    /// The request could not be sent with a signature in its headers either.
    #[error(transparent)]
    Invalid(#[from] Cause),
}

impl Presigner<'_> {
    /// Returns the URL of a request. The signature covers the request's headers, which the browser has to send.
    ///
    /// # Errors
    /// See [`PresignError`].
    pub fn url(&self, mut request: Request, lifetime: Duration) -> Result<String, PresignError> {
        let keys = self.keys;
        if let Some(token) = &keys.session_token {
            let token = String::from_utf8_lossy(token.as_bytes());
            request = request.query("X-Amz-Security-Token", token);
        }
        // Browsers remove the segments `.` and `..`, even encoded ones, unless the slashes are encoded too.
        let path = match request.path().split_once('/') {
            Some((_, "." | "..")) => return Err(PresignError::DotKey),
            Some((bucket, key)) if key.split('/').any(|part| matches!(part, "." | "..")) => {
                format!("/{bucket}/{}", encode(key))
            }
            _ => request.encoded_path()?,
        };
        let (_, authority) = self.origin.split_once("://").unwrap_or_default();
        let host = HeaderValue::from_str(authority);
        let host = host.map_err(|error| Cause::NotHttp(error.to_string()))?;
        let (head, _) = request.into_http(host)?.into_parts();
        let purpose = Purpose {
            service: "s3",
            region: self.region,
        };
        let secret = &keys.secret_key;
        let query = presign_request(&head, &keys.access_key, secret, purpose, self.now, lifetime);
        Ok(format!("{}{path}?{query}", self.origin))
    }
}

impl Request {
    /// Replaces a header in the response to `GetObject`, such as `content-disposition`.
    pub fn response_header(self, name: &str, value: &str) -> Self {
        self.query(&format!("response-{name}"), value)
    }

    /// Like [`Condition::Absent`](crate::Condition::Absent), as a parameter of a presigned URL. To a conditional
    /// header, browsers add `Cache-Control`, which S3 would store with the object.
    pub fn only_if_absent_by_query(self) -> Self {
        self.query("if-none-match", "*")
    }
}

#[cfg(test)]
mod tests {
    use cairn_policy::SecretKey;

    use super::*;

    fn presign(path: &str) -> Result<String, PresignError> {
        let secret = SecretKey::new("wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY");
        let presigner = Presigner {
            keys: &Keys::new("AKIAIOSFODNN7EXAMPLE", secret, None).unwrap(),
            origin: "https://examplebucket.s3.amazonaws.com",
            region: "us-east-1",
            now: Timestamp::from_millis(1_369_353_600_000),
        };
        let request = Request::new(http::Method::GET, path.to_owned());
        presigner.url(request, Duration::from_hours(24))
    }

    #[test]
    fn signature_is_that_of_the_example_of_aws() {
        let signature = "=aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404";
        assert!(presign("test.txt").unwrap().ends_with(signature));
    }

    #[test]
    fn url_never_leads_to_another_resource() {
        assert!(presign("b/a/../c").unwrap().contains("/b/a%2F..%2Fc?"));
        assert!(presign("b/..").is_err() && presign("b/").is_err());
    }
}
