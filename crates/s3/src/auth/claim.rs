//! Parsing of signatures, before they are verified.

use cairn_types::time::Timestamp;
use http::header;
use http::request::Parts;

use super::version_two::ClaimV2;
use super::{Options, SKEW_LIMIT_MS};
use crate::code::Code;
use crate::date;
use crate::error::S3Error;
use crate::query::Query;

/// Header with the hash of the body, or with a constant such as `UNSIGNED-PAYLOAD`.
pub(super) const PAYLOAD_HEADER: &str = "x-amz-content-sha256";

/// Signature algorithm of Version 4.
pub(super) const ALGORITHM: &str = "AWS4-HMAC-SHA256";
/// Longest validity of a presigned URL: a week.
const EXPIRES_LIMIT_SECS: u64 = 604_800;
/// Query parameters that must each occur exactly once in a Version 4 presigned URL.
const PRESIGNED_PARAMETERS: [&str; 6] = [
    "X-Amz-Algorithm",
    "X-Amz-Credential",
    "X-Amz-Signature",
    "X-Amz-Date",
    "X-Amz-SignedHeaders",
    "X-Amz-Expires",
];

/// Unverified signature of either version.
#[derive(Debug)]
pub(super) enum Claim {
    V4(Box<ClaimV4>),
    V2(ClaimV2),
}

/// Unverified signature of Version 4.
#[derive(Debug)]
pub(super) struct ClaimV4 {
    pub(super) access_key: String,
    pub(super) scope: Scope,
    pub(super) time: Timestamp,
    /// Lowercase names of the signed headers, in the order in which the request lists them.
    pub(super) signed_headers: Vec<String>,
    pub(super) signature: [u8; 32],
    /// Payload hash in the canonical request (`x-amz-content-sha256`).
    pub(super) payload: String,
    pub(super) location: ClaimLocation,
}

/// Part of a request that carries a signature of Version 4.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ClaimLocation {
    Header,
    Query { expires_secs: u64 },
}

/// Credential scope: the day, region and service for which a signing key is valid.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Scope {
    /// Day in the format `YYYYMMDD`.
    pub(super) date: String,
    pub(super) region: String,
    pub(super) service: String,
}

impl Scope {
    /// Formats the scope as it appears in the string to sign.
    pub(super) fn text(&self) -> String {
        format!(
            "{}/{}/{}/aws4_request",
            self.date, self.region, self.service
        )
    }
}

impl Claim {
    /// Parses the signature of a request; `None` if it has none. Signatures in two places are an error.
    pub(super) fn parse(
        parts: &Parts,
        query: &Query,
        options: &Options,
        body_sha256: Option<[u8; 32]>,
    ) -> Result<Option<Self>, S3Error> {
        let headers: Vec<_> = parts
            .headers
            .get_all(header::AUTHORIZATION)
            .iter()
            .collect();
        let in_query = ["X-Amz-Algorithm", "X-Amz-Credential", "X-Amz-Signature"]
            .iter()
            .any(|name| query.contains(name));
        let v2_in_query = query.contains("AWSAccessKeyId") || query.contains("Signature");
        let places = headers.len() + usize::from(in_query) + usize::from(v2_in_query);
        if places > 1 {
            return Err(several_signatures());
        }
        let v2 = |claim| Some(Self::V2(claim));
        let v4 = |claim| Some(Self::V4(Box::new(claim)));
        match headers.first() {
            Some(value) => {
                let value = value.to_str().unwrap_or_default().trim();
                match value.split_once(' ').unwrap_or((value, "")) {
                    ("AWS", _) if !options.accepts_version_two() => Err(version_two_disabled()),
                    ("AWS", fields) => ClaimV2::from_header(fields, parts).map(v2),
                    (algorithm, fields) => {
                        ClaimV4::from_header(algorithm, fields, parts, body_sha256).map(v4)
                    }
                }
            }
            None if in_query => {
                ClaimV4::from_query(parts, query, options.expires_code, body_sha256).map(v4)
            }
            None if v2_in_query && !options.accepts_version_two() => Err(version_two_disabled()),
            None if v2_in_query => ClaimV2::from_query(query).map(v2),
            None => Ok(None),
        }
    }

    /// Access key id in the signature.
    pub(super) fn access_key(&self) -> &str {
        match self {
            Self::V4(claim) => &claim.access_key,
            Self::V2(claim) => &claim.access_key,
        }
    }
}

impl ClaimV4 {
    /// Parses `AWS4-HMAC-SHA256 Credential=…, SignedHeaders=…, Signature=…`.
    fn from_header(
        algorithm: &str,
        fields: &str,
        parts: &Parts,
        body_sha256: Option<[u8; 32]>,
    ) -> Result<Self, S3Error> {
        check_algorithm(algorithm)?;
        let mut credential = None;
        let mut signed_headers = None;
        let mut signature = None;
        for field in fields.split(',') {
            let field = field.trim();
            let (name, value) = field.split_once('=').unwrap_or((field, ""));
            let slot = match name {
                "Credential" => &mut credential,
                "SignedHeaders" => &mut signed_headers,
                "Signature" => &mut signature,
                _ => return Err(malformed_header("an unknown component was found")),
            };
            if slot.replace(value).is_some() {
                return Err(malformed_header("a component was found twice"));
            }
        }
        let credential = credential.ok_or_else(|| malformed_header("missing Credential"))?;
        let (access_key, scope) =
            parse_credential(credential).map_err(|message| malformed_header(&message))?;
        let signed_headers =
            signed_headers.ok_or_else(|| malformed_header("missing SignedHeaders"))?;
        let signature = signature.and_then(parse_signature);
        let payload = payload_header(parts).or_else(|| body_sha256.map(hex::encode));
        let claim = Self {
            access_key,
            scope,
            time: time_of_header(parts)?,
            signed_headers: signed_headers.split(';').map(str::to_owned).collect(),
            signature: signature.ok_or_else(|| malformed_header("missing Signature"))?,
            payload: payload.ok_or_else(|| {
                S3Error::invalid_request(
                    "Missing required header for this request: x-amz-content-sha256",
                )
            })?,
            location: ClaimLocation::Header,
        };
        claim.check_signed_headers(parts)?;
        Ok(claim)
    }

    fn from_query(
        parts: &Parts,
        query: &Query,
        expires_code: Code,
        body_sha256: Option<[u8; 32]>,
    ) -> Result<Self, S3Error> {
        if PRESIGNED_PARAMETERS
            .iter()
            .any(|name| query.count(name) != 1)
        {
            return Err(malformed_query(
                "Query-string authentication version 4 requires the X-Amz-Algorithm, X-Amz-Credential, \
                 X-Amz-Signature, X-Amz-Date, X-Amz-SignedHeaders, and X-Amz-Expires parameters.",
            ));
        }
        let value = |name| query.get(name).unwrap_or_default();
        match value("X-Amz-Algorithm") {
            ALGORITHM => {}
            asymmetric if is_asymmetric(asymmetric) => return Err(asymmetric_algorithm()),
            _ => {
                return Err(malformed_query(
                    "X-Amz-Algorithm only supports \"AWS4-HMAC-SHA256\"",
                ));
            }
        }
        let (access_key, scope) =
            parse_credential(value("X-Amz-Credential")).map_err(|message| {
                malformed_query(&format!(
                    "Error parsing the X-Amz-Credential parameter; {message}"
                ))
            })?;
        let time = date::parse_amz_date(value("X-Amz-Date")).ok_or_else(|| {
            malformed_query(
                "X-Amz-Date must be in the ISO8601 Long Format \"yyyyMMdd'T'HHmmss'Z'\"",
            )
        })?;
        let signature = parse_signature(value("X-Amz-Signature"));
        let payload = payload_header(parts)
            .or_else(|| query.get("X-Amz-Content-Sha256").map(str::to_owned))
            .or_else(|| body_sha256.map(hex::encode))
            .unwrap_or_else(|| "UNSIGNED-PAYLOAD".to_owned());
        let signed_headers = value("X-Amz-SignedHeaders").split(';');
        let claim = Self {
            access_key,
            scope,
            time,
            signed_headers: signed_headers.map(str::to_owned).collect(),
            // As on AWS, a malformed signature is reported as a mismatch, not as a malformed request.
            signature: signature.unwrap_or_default(),
            payload,
            location: ClaimLocation::Query {
                expires_secs: parse_expires(value("X-Amz-Expires"), expires_code)?,
            },
        };
        claim.check_signed_headers(parts)?;
        Ok(claim)
    }

    /// Formats the time of the request as it appears in the string to sign.
    pub(super) fn amz_date(&self) -> String {
        date::format_amz_date(self.time)
    }

    /// Returns the error for a malformed credential. The error code depends on whether the signature is in a
    /// header or in the query.
    pub(super) fn malformed(&self, message: &str) -> S3Error {
        match self.location {
            ClaimLocation::Header => malformed_header(message),
            ClaimLocation::Query { .. } => malformed_query(&format!(
                "Error parsing the X-Amz-Credential parameter; {message}"
            )),
        }
    }

    pub(super) fn check_time(&self, now: Timestamp) -> Result<(), S3Error> {
        let ahead = self.time.millis_since(now);
        match self.location {
            ClaimLocation::Header if ahead.max(now.millis_since(self.time)) > SKEW_LIMIT_MS => {
                Err(skewed(&self.amz_date(), now))
            }
            ClaimLocation::Query { .. } if ahead > SKEW_LIMIT_MS => Err(S3Error::with_message(
                Code::AccessDenied,
                "Request is not valid yet",
            )
            .detail("ServerTime", date::format_iso8601(now))),
            ClaimLocation::Query { expires_secs } => {
                let end = self.time.plus_millis(expires_secs * 1000);
                if now <= end {
                    return Ok(());
                }
                Err(
                    S3Error::with_message(Code::AccessDenied, "Request has expired")
                        .detail("X-Amz-Expires", expires_secs.to_string())
                        .detail("Expires", date::format_iso8601(end))
                        .detail("ServerTime", date::format_iso8601(now)),
                )
            }
            ClaimLocation::Header => Ok(()),
        }
    }

    /// Checks that `host` and all `x-amz-` headers are signed. Otherwise anybody who has a signed request
    /// could add a header that changes its effect. The payload hash is exempt, because the canonical request
    /// contains it anyway; a second value would not be covered.
    fn check_signed_headers(&self, parts: &Parts) -> Result<(), S3Error> {
        let is_signed = |name: &str| self.signed_headers.iter().any(|signed| signed == name);
        let mut unsigned: Vec<&str> = parts
            .headers
            .keys()
            .map(http::HeaderName::as_str)
            .filter(|name| name.starts_with("x-amz-") && !is_signed(name))
            .filter(|name| {
                *name != PAYLOAD_HEADER || parts.headers.get_all(PAYLOAD_HEADER).iter().count() > 1
            })
            .collect();
        if !is_signed("host") {
            unsigned.push("host");
        }
        if unsigned.is_empty() {
            return Ok(());
        }
        unsigned.sort_unstable();
        Err(S3Error::with_message(
            Code::AccessDenied,
            "There were headers present in the request which were not signed",
        )
        .detail("HeadersNotSigned", unsigned.join(", ")))
    }
}

fn check_algorithm(algorithm: &str) -> Result<(), S3Error> {
    match algorithm {
        ALGORITHM => Ok(()),
        "" => Err(S3Error::new(Code::AccessDenied)),
        asymmetric if is_asymmetric(asymmetric) => Err(asymmetric_algorithm()),
        other => Err(S3Error::invalid_argument(
            "Authorization",
            other,
            "Unsupported Authorization Type",
        )),
    }
}

fn is_asymmetric(algorithm: &str) -> bool {
    algorithm.starts_with("AWS4-ECDSA-")
}

fn asymmetric_algorithm() -> S3Error {
    S3Error::with_message(
        Code::NotImplemented,
        "The signature algorithm AWS4-ECDSA-P256-SHA256 is not implemented",
    )
}

/// Returns the error for a signature of Version 2 if Version 2 is disabled.
pub(super) fn version_two_disabled() -> S3Error {
    S3Error::invalid_request(
        "The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256. \
         The request is signed with Signature Version 2, which is turned off on this server. Sign with \
         Version 4 (boto3: Config(signature_version=\"s3v4\")), or set s3.signature_v2 = \"on\".",
    )
}

fn several_signatures() -> S3Error {
    S3Error::invalid_argument(
        "Authorization",
        "",
        "Only one auth mechanism allowed; only the X-Amz-Algorithm query parameter, Signature query string parameter \
         or the Authorization header should be specified",
    )
}

fn malformed_header(message: &str) -> S3Error {
    S3Error::with_message(
        Code::AuthorizationHeaderMalformed,
        format!("The authorization header is malformed; {message}"),
    )
}

pub(super) fn malformed_query(message: &str) -> S3Error {
    S3Error::with_message(Code::AuthorizationQueryParametersError, message.to_owned())
}

/// Parses `<access key>/<date>/<region>/<service>/aws4_request`. The region may be empty, because some SDKs
/// sign an empty region.
pub(super) fn parse_credential(text: &str) -> Result<(String, Scope), String> {
    let fields: Vec<&str> = text.split('/').collect();
    let [access_key, date, region, service, "aws4_request"] = fields.as_slice() else {
        return Err(
            "the Credential is mal-formed; expecting \"<YOUR-AKID>/YYYYMMDD/REGION/SERVICE/aws4_request\"."
                .to_owned(),
        );
    };
    if date.len() != 8 || !date.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(format!(
            "incorrect date format \"{date}\". This date in the credential must be in the format \"yyyyMMdd\"."
        ));
    }
    let scope = Scope {
        date: (*date).to_owned(),
        region: (*region).to_owned(),
        service: (*service).to_owned(),
    };
    Ok(((*access_key).to_owned(), scope))
}

pub(super) fn parse_signature(text: &str) -> Option<[u8; 32]> {
    let mut signature = [0; 32];
    hex::decode_to_slice(text, &mut signature).ok()?;
    Some(signature)
}

fn parse_expires(text: &str, out_of_range: Code) -> Result<u64, S3Error> {
    let refused = |message: &'static str| S3Error::with_message(out_of_range, message);
    let number: i64 = text
        .parse()
        .map_err(|_| malformed_query("X-Amz-Expires should be a number"))?;
    match u64::try_from(number) {
        Err(_) => Err(refused("X-Amz-Expires must be non-negative")),
        // With a validity of 0 seconds, the URL has expired from the start.
        Ok(0) => Err(
            S3Error::with_message(Code::AccessDenied, "Request has expired")
                .detail("X-Amz-Expires", text),
        ),
        Ok(secs) if secs > EXPIRES_LIMIT_SECS => Err(refused(
            "X-Amz-Expires must be less than a week (in seconds); that is, the given X-Amz-Expires must be less than \
             604800 seconds",
        )),
        Ok(secs) => Ok(secs),
    }
}

fn payload_header(parts: &Parts) -> Option<String> {
    let value = parts.headers.get(PAYLOAD_HEADER)?;
    Some(value.to_str().unwrap_or_default().to_owned())
}

/// Returns the time in the `x-amz-date` or `Date` header.
pub(super) fn time_of_header(parts: &Parts) -> Result<Timestamp, S3Error> {
    let header = parts.headers.get("x-amz-date");
    let header = header.or_else(|| parts.headers.get(header::DATE));
    let text = header.and_then(|value| value.to_str().ok()).unwrap_or("");
    date::parse_amz_date(text)
        .or_else(|| date::parse_http_date(text))
        .ok_or_else(|| {
            S3Error::with_message(
                Code::AccessDenied,
                "AWS authentication requires a valid Date or x-amz-date header",
            )
        })
}

/// Returns `RequestTimeTooSkewed`.
pub(super) fn skewed(request_time: &str, now: Timestamp) -> S3Error {
    S3Error::new(Code::RequestTimeTooSkewed)
        .detail("RequestTime", request_time)
        .detail("ServerTime", date::format_iso8601(now))
        .detail("MaxAllowedSkewMilliseconds", SKEW_LIMIT_MS.to_string())
}

/// Formats bytes as S3 does in the details of `SignatureDoesNotMatch`.
pub(super) fn spaced_hex(bytes: &[u8]) -> String {
    let pairs: Vec<String> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    pairs.join(" ")
}
