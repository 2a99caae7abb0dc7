//! URLs of issuers, and the names of providers that follow from them.

use http::Uri;

/// Maximum length of an issuer's URL, as on AWS.
const URL_LEN_MAX: usize = 255;

/// Prefixes of other condition keys. The claims of a provider with such a host could pose as those keys.
const RESERVED_HOSTS: [&str; 7] = [
    "aws",
    "cairn",
    "iam",
    "kms",
    crate::LDAP_PROVIDER,
    "s3",
    "sts",
];

/// Reason why a URL cannot be an issuer.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidIssuer {
    /// Text that is not a plain HTTP or HTTPS URL.
    #[error(
        "the URL must be like https://host/path, with at most 255 characters and without user, query or fragment"
    )]
    Form,
    /// Host such as `aws` or `sts`.
    #[error("the host's name is a reserved prefix of condition keys; use its full name")]
    Reserved,
}

/// Returns an issuer's URL without scheme and trailing slash. That name ends the provider's ARN, and begins its
/// condition keys.
///
/// # Errors
/// When the URL is not that of an issuer.
pub fn provider_name(url: &str) -> Result<&str, InvalidIssuer> {
    let parsed = parse_url(url, &["https", "http"]).ok_or(InvalidIssuer::Form)?;
    let host = parsed.host().unwrap_or_default().to_ascii_lowercase();
    if RESERVED_HOSTS.contains(&host.as_str()) {
        return Err(InvalidIssuer::Reserved);
    }
    let (_, name) = url.split_once("://").ok_or(InvalidIssuer::Form)?;
    Ok(name.trim_end_matches('/'))
}

/// Parses a URL that has one of `schemes` and a host, and at most a port and a path besides.
pub(crate) fn parse_url(url: &str, schemes: &[&str]) -> Option<Uri> {
    let parsed: Uri = url.parse().ok()?;
    let authority = parsed.authority()?;
    let host = parsed.host()?;
    let is_valid = url.len() <= URL_LEN_MAX
        && url.is_ascii()
        && !url.contains(['?', '#', '@', '*'])
        && schemes.contains(&url.split_once("://")?.0)
        && !host.is_empty()
        && (authority == host || authority.port().is_some());
    is_valid.then_some(parsed)
}

/// Compares two issuers. A trailing slash, which Entra's version 1 has, does not count.
pub(super) fn is_same(left: &str, right: &str) -> bool {
    left.trim_end_matches('/') == right.trim_end_matches('/')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_the_url_without_scheme_and_trailing_slash() {
        assert_eq!(provider_name("https://sts.test/id/"), Ok("sts.test/id"));
        assert_eq!(provider_name("http://[::1]:80/a"), Ok("[::1]:80/a"));
    }

    #[test]
    fn other_urls_are_refused() {
        let urls = "a.test ftp://a.test https:// https://:1 https://a.test:x https://a.test:99999 https://u@a.test
            https://a.test?q https://a.test#f https://a.test/* https://AWS https://ldap:1/";
        let long = format!("https://a.test/{}", "a".repeat(241));
        for url in urls.split_whitespace().chain(["", &long]) {
            assert!(provider_name(url).is_err(), "{url}");
        }
    }
}
