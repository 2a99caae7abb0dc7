//! Request headers that are stored with an object.

use cairn_types::object::ObjectHeaders;
use cairn_types::storage_class::StorageClass;
use http::HeaderMap;

use super::request::header_text;
use crate::code::Code;
use crate::error::S3Error;

const USER_PREFIX: &str = "x-amz-meta-";
/// Maximum length of user metadata in bytes, names and values together.
const USER_LIMIT: usize = 2048;
/// Maximum length of a redirect location in bytes.
const REDIRECT_LIMIT: usize = 2048;
/// Maximum total length in bytes of the stored standard headers, such as `Content-Type`. Only their values
/// are counted.
///
/// Source: AWS limits all headers of a PUT request to 8 KB.
const SYSTEM_LIMIT: usize = 8192;

/// Extracts the request headers that are stored with the object.
///
/// # Errors
/// `MetadataTooLarge`, `RequestHeaderSectionTooLarge`, `InvalidRedirectLocation`, `InvalidStorageClass`,
/// `InvalidArgument` for a value that is not UTF-8.
pub fn object_headers(headers: &HeaderMap) -> Result<ObjectHeaders, S3Error> {
    let parsed = ObjectHeaders {
        content_type: header_text(headers, "content-type")?.filter(|text| !text.is_empty()),
        content_encoding: header_text(headers, "content-encoding")?.and_then(stored_encoding),
        content_language: header_text(headers, "content-language")?,
        content_disposition: header_text(headers, "content-disposition")?,
        cache_control: header_text(headers, "cache-control")?,
        expires: header_text(headers, "expires")?,
        website_redirect: website_redirect(headers)?,
        user: user_metadata(headers)?,
        storage_class: storage_class(headers)?.unwrap_or_default(),
        encryption: None,
    };
    let system = [
        &parsed.content_type,
        &parsed.content_encoding,
        &parsed.content_language,
        &parsed.content_disposition,
        &parsed.cache_control,
        &parsed.expires,
    ];
    let len: usize = system.into_iter().flatten().map(String::len).sum();
    if len > SYSTEM_LIMIT {
        return Err(S3Error::new(Code::RequestHeaderSectionTooLarge)
            .detail("MaxSizeAllowed", SYSTEM_LIMIT.to_string()));
    }
    Ok(parsed)
}

/// Parses the storage class; `None` if the request names none.
pub(super) fn storage_class(headers: &HeaderMap) -> Result<Option<StorageClass>, S3Error> {
    let name = header_text(headers, "x-amz-storage-class")?;
    let Some(name) = name.filter(|name| !name.is_empty()) else {
        return Ok(None);
    };
    StorageClass::parse(&name).map(Some).ok_or_else(|| {
        S3Error::new(Code::InvalidStorageClass).detail("StorageClassRequested", name)
    })
}

/// Parses the website redirect location: the URL or path to which a website endpoint redirects requests for
/// the object.
pub(super) fn website_redirect(headers: &HeaderMap) -> Result<Option<String>, S3Error> {
    let text = header_text(headers, "x-amz-website-redirect-location")?;
    let Some(text) = text.filter(|text| !text.is_empty()) else {
        return Ok(None);
    };
    let begins = ["/", "http://", "https://"];
    let is_location = begins.iter().any(|begin| text.starts_with(begin));
    if !is_location || text.len() > REDIRECT_LIMIT {
        return Err(Code::InvalidRedirectLocation.into());
    }
    Ok(Some(text))
}

/// Removes `aws-chunked` from `Content-Encoding`, because it describes the request body and not the stored
/// object.
fn stored_encoding(text: String) -> Option<String> {
    if !text.to_ascii_lowercase().contains("aws-chunked") {
        return Some(text).filter(|text| !text.is_empty());
    }
    let parsed: Vec<&str> = text
        .split(',')
        .map(str::trim)
        .filter(|coding| !coding.is_empty() && !coding.eq_ignore_ascii_case("aws-chunked"))
        .collect();
    Some(parsed.join(",")).filter(|text| !text.is_empty())
}

fn user_metadata(headers: &HeaderMap) -> Result<Vec<(String, String)>, S3Error> {
    let mut user: Vec<(String, String)> = Vec::new();
    let mut len = 0;
    for (name, value) in headers {
        let Some(name) = name.as_str().strip_prefix(USER_PREFIX) else {
            continue;
        };
        let value = std::str::from_utf8(value.as_bytes()).map_err(|_| {
            S3Error::invalid_argument("x-amz-meta", name, "Metadata values must be UTF-8")
        })?;
        let value = value.trim();
        len += value.len();
        if let Some((_, known)) = user.iter_mut().find(|(known, _)| known == name) {
            known.push(',');
            known.push_str(value);
            len += 1;
        } else {
            len += name.len();
            user.push((name.to_owned(), value.to_owned()));
        }
        if len > USER_LIMIT {
            return Err(S3Error::new(Code::MetadataTooLarge)
                .detail("Size", len.to_string())
                .detail("MaxSizeAllowed", USER_LIMIT.to_string()));
        }
    }
    Ok(user)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(pairs: &[(&str, &[u8])]) -> Result<ObjectHeaders, S3Error> {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.append(
                http::HeaderName::from_bytes(name.as_bytes()).unwrap(),
                http::HeaderValue::from_bytes(value).unwrap(),
            );
        }
        object_headers(&headers)
    }

    #[test]
    fn headers_are_stored_unchanged_and_repeated_ones_are_joined() {
        let parsed = parse(&[
            ("content-type", b"text/plain; charset=utf-8"),
            ("cache-control", b"no-cache"),
            ("cache-control", b"private"),
            ("expires", b"whenever"),
            ("X-Amz-Meta-Name", "Zoë".as_bytes()),
            ("x-amz-meta-list", b"a"),
            ("x-amz-meta-list", b" b "),
            ("x-amz-date", b"x"),
        ])
        .unwrap();
        assert_eq!(
            parsed.content_type.as_deref(),
            Some("text/plain; charset=utf-8")
        );
        assert_eq!(parsed.cache_control.as_deref(), Some("no-cache,private"));
        assert_eq!(parsed.expires.as_deref(), Some("whenever"));
        assert_eq!(
            parsed.user,
            [
                ("name".to_owned(), "Zoë".to_owned()),
                ("list".to_owned(), "a,b".to_owned())
            ]
        );
    }

    #[test]
    fn redirect_location_must_be_a_path_or_an_http_url() {
        let parse = |value: &str| {
            let parsed = parse(&[("x-amz-website-redirect-location", value.as_bytes())]);
            parsed
                .map(|parsed| parsed.website_redirect)
                .map_err(|error| error.code())
        };
        for location in ["/other", "http://example.com", "https://example.com/x"] {
            assert_eq!(parse(location), Ok(Some(location.to_owned())));
        }
        assert_eq!(parse(""), Ok(None));
        let long = format!("/{}", "a".repeat(REDIRECT_LIMIT));
        for location in ["other", "ftp://example.com", &long] {
            assert_eq!(parse(location), Err(Code::InvalidRedirectLocation));
        }
    }

    #[test]
    fn aws_chunked_is_removed_from_content_encoding() {
        for (sent, parsed) in [
            ("aws-chunked", None),
            ("gzip", Some("gzip")),
            ("aws-chunked,gzip", Some("gzip")),
            ("gzip, AWS-Chunked , br", Some("gzip,br")),
            ("gzip, br", Some("gzip, br")),
            ("", None),
        ] {
            let headers = parse(&[("content-encoding", sent.as_bytes())]).unwrap();
            assert_eq!(headers.content_encoding.as_deref(), parsed, "{sent}");
        }
    }

    #[test]
    fn metadata_and_system_headers_over_the_limit_are_rejected() {
        let fits = vec![b'v'; USER_LIMIT - 1];
        assert!(parse(&[("x-amz-meta-n", &fits)]).is_ok());
        let over = vec![b'v'; USER_LIMIT];
        let error = parse(&[("x-amz-meta-n", &over)]).unwrap_err();
        assert_eq!(error.code(), Code::MetadataTooLarge);
        let long = vec![b'v'; SYSTEM_LIMIT + 1];
        let error = parse(&[("cache-control", &long)]).unwrap_err();
        assert_eq!(error.code(), Code::RequestHeaderSectionTooLarge);
        let error = parse(&[("x-amz-meta-n", b"\xff")]).unwrap_err();
        assert_eq!(error.code(), Code::InvalidArgument);
    }
}
