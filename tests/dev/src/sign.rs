//! AWS Signature Version 4. It is implemented from the specification and shares no code with the product, so
//! that the two check each other.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use sha1::Sha1;
use sha2::Sha256;

use crate::checksum::sha256_hex;

/// `x-amz-content-sha256` of a body that is not signed.
pub const UNSIGNED: &str = "UNSIGNED-PAYLOAD";
/// `x-amz-content-sha256` of an aws-chunked body with a signature per chunk.
pub const STREAMING: &str = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD";
/// Like [`STREAMING`], with signed trailing headers.
pub const STREAMING_TRAILER: &str = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER";
/// `x-amz-content-sha256` of an aws-chunked body without chunk signatures, with trailing headers.
pub const STREAMING_UNSIGNED_TRAILER: &str = "STREAMING-UNSIGNED-PAYLOAD-TRAILER";

/// Service in the credential scope of S3 requests.
pub const S3: &str = "s3";

/// Credentials and region that sign requests.
#[derive(Clone, Debug)]
pub struct Signer {
    /// Access key id.
    pub access_key: String,
    /// Secret access key.
    pub secret_key: String,
    /// Region of the credential scope.
    pub region: String,
}

/// Time in the formats of signatures and HTTP headers.
#[derive(Clone, Copy, Debug)]
pub struct SigningTime(Timestamp);

/// Parts of a request that a signature covers.
#[derive(Clone, Copy, Debug)]
pub struct CanonicalRequest<'a> {
    /// Service of the credential scope: `s3`, `iam` or `sts`.
    pub service: &'a str,
    /// Method in upper case.
    pub method: &'a str,
    /// Path as sent, encoded once.
    pub path: &'a str,
    /// Decoded query names and values, in any order.
    pub query: &'a [(String, String)],
    /// Headers to sign, in any order and case.
    pub headers: &'a [(String, String)],
    /// Value of `x-amz-content-sha256`.
    pub payload: &'a str,
}

impl SigningTime {
    /// Returns the current system time.
    pub fn now() -> Self {
        Self(Timestamp::now())
    }

    /// Parses an RFC 3339 timestamp such as `2013-05-24T00:00:00Z`.
    ///
    /// # Panics
    /// If `text` is not an RFC 3339 timestamp.
    pub fn parse(text: &str) -> Self {
        Self(text.parse().expect("an RFC 3339 timestamp"))
    }

    /// Returns this time moved by `seconds`; negative values move it into the past.
    ///
    /// # Panics
    /// If the result is not within the years 1 to 9999.
    #[must_use]
    pub fn shifted(self, seconds: i64) -> Self {
        let span = jiff::SignedDuration::from_secs(seconds);
        Self(self.0.checked_add(span).expect("a year between 1 and 9999"))
    }

    /// Date of the credential scope, such as `20130524`.
    pub fn date(self) -> String {
        self.0.strftime("%Y%m%d").to_string()
    }

    /// Value of `x-amz-date`, such as `20130524T000000Z`.
    pub fn stamp(self) -> String {
        self.0.strftime("%Y%m%dT%H%M%SZ").to_string()
    }

    /// HTTP date, such as `Fri, 24 May 2013 00:00:00 GMT`.
    pub fn http_date(self) -> String {
        let zoned = self.0.to_zoned_datetime(TimeZone::UTC);
        zoned.strftime("%a, %d %b %Y %H:%M:%S GMT").to_string()
    }
}

impl Signer {
    /// Returns the value of the `Authorization` header, and the signature by itself. The signature is needed
    /// to sign the first chunk of an aws-chunked body.
    pub fn authorization(
        &self,
        time: SigningTime,
        request: CanonicalRequest<'_>,
    ) -> (String, String) {
        let signature = self.signature(time, request);
        let value = format!(
            "AWS4-HMAC-SHA256 Credential={}/{}, SignedHeaders={}, Signature={signature}",
            self.access_key,
            self.scope(time, request.service),
            signed_headers(request.headers),
        );
        (value, signature)
    }

    /// Returns the query of a presigned request: the query of `request` and the six signature parameters.
    pub fn presigned_query(
        &self,
        time: SigningTime,
        expires_seconds: &str,
        request: CanonicalRequest<'_>,
    ) -> Vec<(String, String)> {
        let mut query = request.query.to_vec();
        let credential = format!("{}/{}", self.access_key, self.scope(time, request.service));
        for (name, value) in [
            ("X-Amz-Algorithm", "AWS4-HMAC-SHA256".to_owned()),
            ("X-Amz-Credential", credential),
            ("X-Amz-Date", time.stamp()),
            ("X-Amz-Expires", expires_seconds.to_owned()),
            ("X-Amz-SignedHeaders", signed_headers(request.headers)),
        ] {
            query.push((name.to_owned(), value));
        }
        let signature = self.signature(
            time,
            CanonicalRequest {
                query: &query,
                ..request
            },
        );
        query.push(("X-Amz-Signature".to_owned(), signature));
        query
    }

    /// Signs a text with Signature Version 2: the string to sign of a request, or the policy of a form.
    ///
    /// # Panics
    /// Never: HMAC accepts keys of any length.
    pub fn sign_v2(&self, text: &str) -> String {
        let mut mac = Hmac::<Sha1>::new_from_slice(self.secret_key.as_bytes())
            .expect("HMAC accepts keys of any length");
        mac.update(text.as_bytes());
        STANDARD.encode(mac.finalize().into_bytes())
    }

    /// Signs the Base64 policy of a form with Signature Version 4. Returns the signature and its credential.
    pub fn form_signature(&self, time: SigningTime, policy: &str) -> (String, String) {
        let credential = format!("{}/{}", self.access_key, self.scope(time, S3));
        (self.mac(time, S3, policy), credential)
    }

    /// Signs one chunk of an aws-chunked body; `previous` is the signature of the previous chunk.
    pub fn chunk_signature(&self, time: SigningTime, previous: &str, chunk: &[u8]) -> String {
        let text = format!(
            "AWS4-HMAC-SHA256-PAYLOAD\n{}\n{}\n{previous}\n{}\n{}",
            time.stamp(),
            self.scope(time, S3),
            sha256_hex(b""),
            sha256_hex(chunk)
        );
        self.mac(time, S3, &text)
    }

    /// Signs the trailing headers, each formatted as `name:value\n`; `previous` is the signature of the last
    /// chunk.
    pub fn trailer_signature(&self, time: SigningTime, previous: &str, trailer: &str) -> String {
        let text = format!(
            "AWS4-HMAC-SHA256-TRAILER\n{}\n{}\n{previous}\n{}",
            time.stamp(),
            self.scope(time, S3),
            sha256_hex(trailer.as_bytes())
        );
        self.mac(time, S3, &text)
    }

    fn scope(&self, time: SigningTime, service: &str) -> String {
        format!("{}/{}/{service}/aws4_request", time.date(), self.region)
    }

    fn signature(&self, time: SigningTime, request: CanonicalRequest<'_>) -> String {
        let canonical = canonical_text(request);
        let text = format!(
            "AWS4-HMAC-SHA256\n{}\n{}\n{}",
            time.stamp(),
            self.scope(time, request.service),
            sha256_hex(canonical.as_bytes())
        );
        self.mac(time, request.service, &text)
    }

    fn mac(&self, time: SigningTime, service: &str, text: &str) -> String {
        let seed = format!("AWS4{}", self.secret_key);
        let mut key = hmac(seed.as_bytes(), time.date().as_bytes());
        for step in [self.region.as_str(), service, "aws4_request"] {
            key = hmac(&key, step.as_bytes());
        }
        hex::encode(hmac(&key, text.as_bytes()))
    }
}

/// Percent-encodes all bytes except `A-Z a-z 0-9 - . _ ~`, as S3 signatures require. With `keep_slash`, `/`
/// is not encoded either.
pub fn encode(bytes: &[u8], keep_slash: bool) -> String {
    let mut out = String::with_capacity(bytes.len());
    for &byte in bytes {
        let plain = byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
        if plain || (keep_slash && byte == b'/') {
            out.push(char::from(byte));
        } else {
            out.push('%');
            out.push_str(&hex::encode_upper([byte]));
        }
    }
    out
}

/// Returns the query as sent and signed: encoded and sorted.
pub fn encode_query(query: &[(String, String)]) -> String {
    let mut pairs: Vec<(String, String)> = query
        .iter()
        .map(|(name, value)| {
            let name = name.as_bytes();
            let value = value.as_bytes();
            (encode(name, false), encode(value, false))
        })
        .collect();
    // Sorted by name, then value: sorting the joined texts would put `a-b=` before `a=`.
    pairs.sort();
    let pairs: Vec<String> = pairs
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    pairs.join("&")
}

fn canonical_text(request: CanonicalRequest<'_>) -> String {
    let mut lines = String::new();
    for (name, value) in canonical_headers(request.headers) {
        lines.extend([&name, ":", &value, "\n"]);
    }
    format!(
        "{}\n{}\n{}\n{lines}\n{}\n{}",
        request.method,
        request.path,
        encode_query(request.query),
        signed_headers(request.headers),
        request.payload,
    )
}

fn signed_headers(headers: &[(String, String)]) -> String {
    let names: Vec<String> = canonical_headers(headers)
        .into_iter()
        .map(|(name, _)| name)
        .collect();
    names.join(";")
}

/// Returns sorted headers: names in lower case, equal names joined by commas, white space trimmed and folded.
fn canonical_headers(headers: &[(String, String)]) -> Vec<(String, String)> {
    let mut folded: Vec<(String, String)> = Vec::with_capacity(headers.len());
    for (name, value) in headers {
        let name = name.to_ascii_lowercase();
        let value = value.split_whitespace().collect::<Vec<_>>().join(" ");
        match folded.iter_mut().find(|(known, _)| *known == name) {
            Some((_, values)) => {
                values.push(',');
                values.push_str(&value);
            }
            None => folded.push((name, value)),
        }
    }
    folded.sort();
    folded
}

fn hmac(key: &[u8], text: &[u8]) -> Vec<u8> {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC accepts keys of any length");
    mac.update(text);
    mac.finalize().into_bytes().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    // Examples of the S3 API reference, "Authenticating Requests (AWS Signature Version 4)".
    fn example() -> (Signer, SigningTime) {
        let signer = Signer {
            access_key: "AKIAIOSFODNN7EXAMPLE".to_owned(),
            secret_key: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY".to_owned(),
            region: "us-east-1".to_owned(),
        };
        (signer, SigningTime::parse("2013-05-24T00:00:00Z"))
    }

    fn pairs(list: &[(&str, &str)]) -> Vec<(String, String)> {
        list.iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect()
    }

    #[test]
    fn get_with_range_matches_published_signature() {
        let (signer, time) = example();
        let empty = sha256_hex(b"");
        let headers = pairs(&[
            ("Host", "examplebucket.s3.amazonaws.com"),
            ("Range", "bytes=0-9"),
            ("x-amz-content-sha256", &empty),
            ("x-amz-date", &time.stamp()),
        ]);
        let (_, signature) = signer.authorization(
            time,
            CanonicalRequest {
                service: S3,
                method: "GET",
                path: "/test.txt",
                query: &[],
                headers: &headers,
                payload: &empty,
            },
        );
        assert_eq!(
            signature,
            "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41"
        );
    }

    #[test]
    fn listing_matches_published_signature() {
        let (signer, time) = example();
        let empty = sha256_hex(b"");
        let headers = pairs(&[
            ("Host", "examplebucket.s3.amazonaws.com"),
            ("x-amz-content-sha256", &empty),
            ("x-amz-date", &time.stamp()),
        ]);
        let (_, signature) = signer.authorization(
            time,
            CanonicalRequest {
                service: S3,
                method: "GET",
                path: "/",
                query: &pairs(&[("prefix", "J"), ("max-keys", "2")]),
                headers: &headers,
                payload: &empty,
            },
        );
        assert_eq!(
            signature,
            "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7"
        );
    }

    #[test]
    fn presigned_url_matches_published_signature() {
        let (signer, time) = example();
        let headers = pairs(&[("Host", "examplebucket.s3.amazonaws.com")]);
        let query = signer.presigned_query(
            time,
            "86400",
            CanonicalRequest {
                service: S3,
                method: "GET",
                path: "/test.txt",
                query: &[],
                headers: &headers,
                payload: UNSIGNED,
            },
        );
        assert_eq!(
            query.last().unwrap().1,
            "aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404"
        );
    }

    #[test]
    fn chunks_match_published_signatures() {
        let (signer, time) = example();
        let headers = pairs(&[
            ("Host", "s3.amazonaws.com"),
            ("Content-Encoding", "aws-chunked"),
            ("Content-Length", "66824"),
            ("x-amz-content-sha256", STREAMING),
            ("x-amz-date", &time.stamp()),
            ("x-amz-decoded-content-length", "66560"),
            ("x-amz-storage-class", "REDUCED_REDUNDANCY"),
        ]);
        let (_, seed) = signer.authorization(
            time,
            CanonicalRequest {
                service: S3,
                method: "PUT",
                path: "/examplebucket/chunkObject.txt",
                query: &[],
                headers: &headers,
                payload: STREAMING,
            },
        );
        assert_eq!(
            seed,
            "4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9"
        );
        let first = signer.chunk_signature(time, &seed, &vec![b'a'; 65_536]);
        assert_eq!(
            first,
            "ad80c730a21e5b8d04586a2213dd63b9a0e99e0e2307b0ade35a65485a288648"
        );
        let second = signer.chunk_signature(time, &first, &vec![b'a'; 1_024]);
        assert_eq!(
            second,
            "0055627c9e194cb4542bae2aa5492e3c1575bbb81b612b7d234b86a503ef5497"
        );
        let last = signer.chunk_signature(time, &second, b"");
        assert_eq!(
            last,
            "b6c6ea8a5354eaf15b3cb7646744f4275b71ea724fed81ceb9323e279d449df9"
        );
    }
}
