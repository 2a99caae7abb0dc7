//! Headers that a request carries in its query. SDKs move headers there when they presign a URL.

use cairn_types::checksum::ChecksumAlgorithm;
use http::{HeaderMap, HeaderName, HeaderValue, header};

use crate::auth::{SignatureLocation, SignatureMethod, SignatureVersion};
use crate::checksum;
use crate::error::S3Error;
use crate::query::Query;

/// Headers of S3 operations whose names do not start with `x-amz-`.
const STANDARD_HEADERS: [&str; 13] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-length",
    "content-md5",
    "content-type",
    "expires",
    "if-match",
    "if-modified-since",
    "if-none-match",
    "if-unmodified-since",
    "range",
];

/// `x-amz-` query parameters that are not treated as headers. They are the signature parameters, and the
/// checksum algorithm that SDKs declare for the body.
const PARAMETERS: [&str; 9] = [
    "x-amz-algorithm",
    "x-amz-content-sha256",
    "x-amz-credential",
    "x-amz-date",
    "x-amz-expires",
    "x-amz-sdk-checksum-algorithm",
    "x-amz-security-token",
    "x-amz-signature",
    "x-amz-signedheaders",
];

/// Copies headers that the query carries into `headers`. Their names are matched case-insensitively.
///
/// `x-amz-` parameters are copied for every request, and standard headers only for presigned requests.
/// Checksum values are skipped, as on AWS, because SDKs presign the checksum of an empty body.
///
/// A parameter overrides an unsigned header of the same name. Otherwise the holder of a URL could add such a
/// header to bypass a signed condition. Call this after `signature` is verified.
///
/// # Errors
/// - `InvalidArgument` if a parameter is not a valid header, or conflicts with a header that it may not
///   override
/// - `NotImplemented` for `x-amz-copy-source`: this header would select another operation, but the request is
///   already routed
pub fn hoist(
    headers: &mut HeaderMap,
    query: &Query,
    signature: Option<SignatureMethod>,
) -> Result<(), S3Error> {
    let presigned = signature.filter(|method| method.location == SignatureLocation::Query);
    let presigned = presigned.map(|method| method.version);
    let carried = headers_in(query, presigned)?;
    for name in carried.keys() {
        if name == "x-amz-copy-source" && !headers.contains_key(name) {
            return Err(S3Error::unsupported_parameter(name.as_str()));
        }
        let value = joined(&carried, name);
        if binding_value(headers, name, presigned).is_some_and(|binding| binding != value) {
            return Err(conflict(name));
        }
        let value = HeaderValue::from_bytes(&value).map_err(|_| invalid(name.as_str()))?;
        headers.insert(name, value);
    }
    Ok(())
}

/// Returns the headers that a query carries. `presigned` is the signature version if the request is
/// presigned.
fn headers_in(query: &Query, presigned: Option<SignatureVersion>) -> Result<HeaderMap, S3Error> {
    let mut headers = HeaderMap::new();
    for (parameter, value) in query.iter() {
        let name = parameter.to_ascii_lowercase();
        if !is_header(&name, presigned) {
            continue;
        }
        let name = HeaderName::try_from(name).map_err(|_| invalid(parameter))?;
        let value = HeaderValue::from_bytes(value.as_bytes()).map_err(|_| invalid(parameter))?;
        if headers.get(&name) == Some(&value) {
            continue;
        }
        // Reject conflicting values of a standard header, because Version 2 signs only the first value. It
        // signs all values only for `x-amz-` parameters.
        if headers.append(&name, value) && STANDARD_HEADERS.contains(&name.as_str()) {
            return Err(conflict(&name));
        }
    }
    Ok(headers)
}

/// Whether the parameter with this lower-case name stands for a header.
fn is_header(name: &str, presigned: Option<SignatureVersion>) -> bool {
    if name.starts_with("x-amz-") {
        let is_checksum = |algorithm| checksum::header_name(algorithm) == name;
        return !PARAMETERS.contains(&name) && !ChecksumAlgorithm::ALL.into_iter().any(is_checksum);
    }
    match presigned {
        None => false,
        // In Version 2, `Expires` is the end of the URL's validity.
        Some(SignatureVersion::Two) if name == "expires" => false,
        Some(_) => STANDARD_HEADERS.contains(&name),
    }
}

/// Returns the value that a query parameter must match because it may not override the header `name`. This
/// applies to the body length and to headers that the signature always covers. Returns `None` for other
/// headers.
fn binding_value(
    headers: &HeaderMap,
    name: &HeaderName,
    presigned: Option<SignatureVersion>,
) -> Option<Vec<u8>> {
    let value = joined(headers, name);
    let is_binding = match name.as_str() {
        "content-length"
            if value.is_empty() && !headers.contains_key(header::TRANSFER_ENCODING) =>
        {
            return Some(b"0".to_vec());
        }
        "content-length" => true,
        "content-md5" | "content-type" => {
            presigned == Some(SignatureVersion::Two) && !value.is_empty()
        }
        other => other.starts_with("x-amz-") && headers.contains_key(name),
    };
    is_binding.then_some(value)
}

/// Returns all values of a header, joined with commas; empty if the header is missing.
fn joined(headers: &HeaderMap, name: &HeaderName) -> Vec<u8> {
    let values = headers.get_all(name).iter();
    let values: Vec<&[u8]> = values.map(|value| value.as_bytes().trim_ascii()).collect();
    values.join(&b',')
}

fn invalid(parameter: &str) -> S3Error {
    let message = "A header sent as a query parameter must be a valid HTTP header";
    S3Error::invalid_argument("Query", parameter, message)
}

fn conflict(name: &HeaderName) -> S3Error {
    let message = "A header sent as a query parameter has conflicting values";
    S3Error::invalid_argument("Query", name.as_str(), message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hoisted(query: &str, version: Option<SignatureVersion>) -> HeaderMap {
        let location = SignatureLocation::Query;
        let signature = version.map(|version| SignatureMethod { version, location });
        let mut headers = HeaderMap::new();
        hoist(&mut headers, &Query::parse(Some(query)).unwrap(), signature).unwrap();
        headers
    }

    #[test]
    fn signature_parameters_and_checksum_values_do_not_become_headers() {
        let query = "X-Amz-Algorithm=a&X-Amz-Credential=c&X-Amz-Date=d&X-Amz-Expires=1&X-Amz-Signature=s\
                     &X-Amz-SignedHeaders=host&X-Amz-Content-Sha256=u&X-Amz-Checksum-Crc32=c&other=1";
        assert!(hoisted(query, Some(SignatureVersion::Four)).is_empty());
        assert!(hoisted("Expires=1", Some(SignatureVersion::Two)).is_empty());
    }

    #[test]
    fn request_that_is_not_presigned_carries_only_amz_headers() {
        let headers = hoisted("range=all&X-Amz-Checksum-Type=FULL_OBJECT", None);
        assert_eq!(headers.keys().collect::<Vec<_>>(), ["x-amz-checksum-type"]);
    }

    #[test]
    fn repeated_parameter_becomes_a_list() {
        let headers = hoisted("x-amz-meta-a=1&X-Amz-Meta-A=1&x-amz-meta-a=2", None);
        assert_eq!(headers["x-amz-meta-a"], "1,2");
    }
}
