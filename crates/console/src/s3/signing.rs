//! Signature Version 4 with the credentials of a person.

use std::time::Duration;

use bytes::Bytes;
use cairn_policy::SecretKey;
use cairn_s3::auth::{Purpose, sign_request};
use cairn_s3::date::format_iso8601_seconds;
use cairn_types::time::Timestamp;
use http::Request;
use sha2::{Digest, Sha256};

use crate::link::{encode, encode_query};
use crate::seal::mac;
use crate::session::SessionKey;
use crate::{BaseUrl, PageError, S3Request, text};

const ALGORITHM: &str = "AWS4-HMAC-SHA256";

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
        let purpose = Purpose {
            service,
            region: self.region,
        };
        sign_request(&mut head, &self.key.id, self.secret, purpose, self.now);
        Ok(Request::from_parts(head, body))
    }

    /// Returns the URL of the request at `s3`, with the signature in the query.
    pub(crate) fn presign(
        &self,
        request: S3Request,
        s3: &BaseUrl,
        lifetime: Duration,
    ) -> Result<String, PageError> {
        let time = format_iso8601_seconds(self.now).replace(['-', ':'], "");
        let time = format!("{time:.15}Z");
        let steps = [&format!("{time:.8}"), self.region, "s3", "aws4_request"];
        let scope = steps.join("/");
        let mut request = request.header("host", s3.authority());
        let (mut names, mut lines) = (Vec::new(), String::new());
        for (name, value) in &request.headers {
            let words: Vec<_> = value.split_ascii_whitespace().collect();
            lines.extend([name, ":", &words.join(" "), "\n"]);
            names.push(name.as_str());
        }
        let names = names.join(";");
        request = request
            .query("X-Amz-Algorithm", ALGORITHM)
            .query("X-Amz-Credential", format!("{}/{scope}", self.key.id))
            .query("X-Amz-Date", &time)
            .query("X-Amz-Expires", lifetime.as_secs())
            .query("X-Amz-SignedHeaders", &names);
        if let Some(token) = &self.key.token {
            request = request.query("X-Amz-Security-Token", token);
        }
        let (path, query) = (request.encoded_path()?, encode_query(&request.query));
        let canonical = [
            request.method.as_str(),
            &path,
            &query,
            &lines,
            &names,
            "UNSIGNED-PAYLOAD",
        ];
        let hash = hex::encode(Sha256::digest(canonical.join("\n")));
        let secret = format!("AWS4{}", self.secret.expose()).into_bytes();
        let key = steps.iter().fold(secret, mac);
        let signature = hex::encode(mac(key, [ALGORITHM, &time, &scope, &hash].join("\n")));
        // Browsers remove the segments `.` and `..`, even encoded ones, unless the slashes are encoded too.
        let path = match request.path.split_once('/') {
            Some((_, "." | "..")) => return Err(PageError::invalid(text::error::dot_key())),
            Some((bucket, key)) if key.split('/').any(|part| matches!(part, "." | "..")) => {
                format!("/{bucket}/{}", encode(key))
            }
            _ => path,
        };
        Ok(format!(
            "{}{path}?{query}&X-Amz-Signature={signature}",
            s3.origin()
        ))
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
