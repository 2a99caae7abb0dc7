//! Signature Version 4 with the credentials of a person.

use std::time::Duration;

use bytes::Bytes;
use cairn_policy::SecretKey;
use cairn_s3::auth::{Purpose, presign_request, sign_request};
use cairn_types::time::Timestamp;
use http::{Request, header};
use sha2::{Digest, Sha256};

use crate::link::encode;
use crate::session::SessionKey;
use crate::{BaseUrl, PageError, S3Request, text};

/// Inputs of a signature besides the request.
pub(crate) struct Signing<'a> {
    pub(crate) key: &'a SessionKey,
    pub(crate) secret: &'a SecretKey,
    pub(crate) region: &'a str,
    pub(crate) now: Timestamp,
}

impl Signing<'_> {
    /// Returns the request for the gateway of this process, with the signature in a header.
    pub(crate) fn sign(
        &self,
        mut request: S3Request,
        service: &str,
    ) -> Result<Request<Bytes>, PageError> {
        if let Some(token) = &self.key.token {
            request = request.header("x-amz-security-token", token);
        }
        let hash = hex::encode(Sha256::digest(&request.body));
        let request = request.header("x-amz-content-sha256", hash).into_http()?;
        let (mut head, body) = request.into_parts();
        let purpose = self.purpose(service);
        sign_request(&mut head, &self.key.id, self.secret, purpose, self.now);
        Ok(Request::from_parts(head, body))
    }

    /// Returns the URL of the request at `s3`, with the signature in the query.
    pub(crate) fn presign(
        &self,
        mut request: S3Request,
        s3: &BaseUrl,
        lifetime: Duration,
    ) -> Result<String, PageError> {
        if let Some(token) = &self.key.token {
            request = request.query("X-Amz-Security-Token", token);
        }
        // Browsers remove the segments `.` and `..`, even encoded ones, unless the slashes are encoded too.
        let path = match request.path.split_once('/') {
            Some((_, "." | "..")) => return Err(PageError::invalid(text::error::dot_key())),
            Some((bucket, key)) if key.split('/').any(|part| matches!(part, "." | "..")) => {
                format!("/{bucket}/{}", encode(key))
            }
            _ => request.encoded_path()?,
        };
        let (mut head, _) = request.into_http()?.into_parts();
        let host = s3.authority().parse().map_err(PageError::internal)?;
        head.headers.insert(header::HOST, host);
        let id = &self.key.id;
        let purpose = self.purpose("s3");
        let query = presign_request(&head, id, self.secret, purpose, self.now, lifetime);
        Ok(format!("{}{path}?{query}", s3.origin()))
    }

    const fn purpose<'a>(&'a self, service: &'a str) -> Purpose<'a> {
        Purpose {
            service,
            region: self.region,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn presign(path: &str) -> Result<String, PageError> {
        let signing = Signing {
            key: &SessionKey::permanent("AKIAIOSFODNN7EXAMPLE"),
            secret: &SecretKey::new("wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"),
            region: "us-east-1",
            now: Timestamp::from_millis(1_369_353_600_000),
        };
        let s3 = BaseUrl::parse("https://examplebucket.s3.amazonaws.com").unwrap();
        let request = S3Request::new(http::Method::GET, path.to_owned());
        signing.presign(request, &s3, Duration::from_hours(24))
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
