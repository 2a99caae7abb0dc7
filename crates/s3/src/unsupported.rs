//! Rejects requests that use unsupported S3 features, before the operation starts.
//!
//! The headers in `HEADERS` are rejected, not ignored: a client that requests a feature and receives 200
//! relies on its effect.

use http::request::Parts;
use http::{HeaderMap, Method};

use crate::encryption::{self, AWS_KMS_DSSE};
use crate::error::S3Error;
use crate::input::RENAME_SOURCE_HEADERS;
use crate::query::Query;

/// Rule for an unsupported header.
#[derive(Debug, Clone, Copy)]
enum HeaderRule {
    /// Reject the header whatever its value.
    Reject,
    /// Reject the header unless it has one of these values. Each of them only requests the default behaviour.
    AllowOnly(&'static [&'static str]),
}

/// Supported `x-amz-object-lock-*` headers. Others with this prefix are rejected, because the client would
/// otherwise rely on a protection that the object does not have.
const LOCK_HEADERS: [&str; 3] = [
    "x-amz-object-lock-legal-hold",
    "x-amz-object-lock-mode",
    "x-amz-object-lock-retain-until-date",
];

/// Unsupported headers. A `*` at the end matches all headers with this prefix, except the supported
/// headers of object lock, encryption and `RenameObject`.
const HEADERS: &[(&str, HeaderRule)] = &[
    // All buckets share one namespace, so a name is as unique as in a namespace of the account.
    (
        "x-amz-bucket-namespace",
        HeaderRule::AllowOnly(&["global", "account-regional"]),
    ),
    (
        "x-amz-copy-source-server-side-encryption-*",
        HeaderRule::Reject,
    ),
    ("x-amz-if-match-initiated-time", HeaderRule::Reject),
    ("x-amz-mfa", HeaderRule::Reject),
    // No object has annotations, so both directives hold.
    (
        "x-amz-object-annotation-directive",
        HeaderRule::AllowOnly(&["COPY", "EXCLUDE"]),
    ),
    ("x-amz-object-lock-*", HeaderRule::Reject),
    ("x-amz-rename-source*", HeaderRule::Reject),
    ("x-amz-server-side-encryption*", HeaderRule::Reject),
    ("x-amz-write-offset-bytes", HeaderRule::Reject),
];

/// Rejects a request with an unsupported header.
///
/// # Errors
/// `NotImplemented` naming the header.
pub fn refuse(parts: &Parts, query: &Query) -> Result<(), S3Error> {
    for (name, value) in &parts.headers {
        let name = name.as_str();
        if name == "x-amz-server-side-encryption" && value == AWS_KMS_DSSE {
            return Err(missing_feature(name, AWS_KMS_DSSE));
        }
        if !name.starts_with("x-amz-")
            || LOCK_HEADERS.contains(&name)
            || encryption::is_request_header(name)
            || (RENAME_SOURCE_HEADERS.contains(&name) && query.contains("renameObject"))
        {
            continue;
        }
        for (pattern, rule) in HEADERS {
            if matches(pattern, name) {
                check(name, value.to_str().unwrap_or("?").trim(), *rule)?;
            }
        }
    }
    // As an ordinary upload, an append of Ceph would replace the object.
    if parts.method == Method::PUT && query.get("append").is_some_and(|value| value != "false") {
        return Err(S3Error::unsupported_parameter("append"));
    }
    refuse_delete_conditions(parts)?;
    refuse_upload_conditions(&parts.headers, query)
}

/// Rejects conditions on an object's size or modification time, unless the request is a deletion.
fn refuse_delete_conditions(parts: &Parts) -> Result<(), S3Error> {
    for name in ["x-amz-if-match-last-modified-time", "x-amz-if-match-size"] {
        if parts.method != Method::DELETE && parts.headers.contains_key(name) {
            return Err(S3Error::unsupported_header(name));
        }
    }
    Ok(())
}

/// Rejects ETag conditions on a part upload. They are only valid when an upload is created or completed.
fn refuse_upload_conditions(headers: &HeaderMap, query: &Query) -> Result<(), S3Error> {
    let is_part = query.contains("partNumber") && query.contains("uploadId");
    for name in ["if-match", "if-none-match"] {
        if is_part && headers.contains_key(name) {
            return Err(S3Error::unsupported_header(name));
        }
    }
    Ok(())
}

fn matches(pattern: &str, name: &str) -> bool {
    match pattern.strip_suffix('*') {
        Some(beginning) => name.starts_with(beginning),
        None => name == pattern,
    }
}

fn check(name: &str, value: &str, rule: HeaderRule) -> Result<(), S3Error> {
    match rule {
        HeaderRule::AllowOnly(allowed) if allowed.contains(&value) => Ok(()),
        HeaderRule::Reject | HeaderRule::AllowOnly(_) => Err(missing_feature(name, value)),
    }
}

/// Returns the error for a header that AWS supports but Cairn does not. The message names the header, because
/// most clients show only the message. The value is included only for headers that never contain a secret.
fn missing_feature(name: &str, value: &str) -> S3Error {
    let error = S3Error::unsupported_header(name);
    let message = match name {
        "x-amz-bucket-namespace" | "x-amz-server-side-encryption" => {
            format!("{}: {name}: {value:.64}", error.message())
        }
        _ => format!("{}: {name}", error.message()),
    };
    error.replace_message(message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::code::Code;

    fn parts(headers: &[(&str, &str)], target: &str) -> (Parts, Query) {
        let mut request = http::Request::put(target);
        for (name, value) in headers {
            request = request.header(*name, value.as_bytes());
        }
        let parts = request.body(()).unwrap().into_parts().0;
        let query = Query::parse(parts.uri.query()).unwrap();
        (parts, query)
    }

    fn check_request(headers: &[(&str, &str)], target: &str) -> Result<(), Code> {
        let (parts, query) = parts(headers, target);
        refuse(&parts, &query).map_err(|error| error.code())
    }

    #[test]
    fn unsupported_headers_are_rejected_by_name() {
        for (name, value) in [
            ("x-amz-server-side-encryption", "aws:kms:dsse"),
            ("x-amz-server-side-encryption-unknown", "k"),
            ("x-amz-copy-source-server-side-encryption-unknown", "k"),
            ("x-amz-write-offset-bytes", "5"),
            ("x-amz-if-match-size", "5"),
            ("x-amz-if-match-initiated-time", "x"),
        ] {
            let (parts, query) = parts(&[(name, value)], "/b/k");
            let error = refuse(&parts, &query).unwrap_err();
            assert_eq!(error.code(), Code::NotImplemented, "{name}");
            assert_eq!(error.details(), [("Header", name.to_owned())]);
        }
    }

    #[test]
    fn headers_that_request_the_default_are_accepted() {
        let harmless = [
            ("x-amz-storage-class", "STANDARD"),
            ("x-amz-bypass-governance-retention", "true"),
            ("x-amz-request-payer", "requester"),
            ("x-amz-meta-acl", "x"),
            ("x-amz-checksum-crc32", "x"),
            ("x-amz-checksum-mode", "ENABLED"),
        ];
        assert_eq!(check_request(&harmless, "/b/k?x-id=PutObject"), Ok(()));
    }

    #[test]
    fn condition_on_part_is_rejected() {
        let condition = [("if-match", "x")];
        assert_eq!(check_request(&condition, "/b/k"), Ok(()));
        let part = "/b/k?partNumber=1&uploadId=u";
        assert_eq!(check_request(&condition, part), Err(Code::NotImplemented));
    }

    #[test]
    fn append_is_rejected() {
        assert_eq!(
            check_request(&[], "/b/k?append=true&position=5"),
            Err(Code::NotImplemented)
        );
    }
}
