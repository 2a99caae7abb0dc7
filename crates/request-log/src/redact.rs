//! Removes credentials from URLs, and limits the length of texts that clients choose.

use percent_encoding::percent_decode_str;

/// Maximum length of a logged text. The longest key has 3,072 bytes in a path.
const TEXT_LEN_MAX: usize = 4096;

/// Lowercase parts of the names of parameters whose values are hidden.
const SECRET_NAMES: [&str; 9] = [
    "accesskey",
    "authorization",
    "credential",
    "customer-key",
    "encryption-context",
    "password",
    "secret",
    "signature",
    "token",
];

/// Lowercase texts that show a presigned query inside another part of a URL.
const EMBEDDED_NAMES: [&str; 6] = [
    "awsaccesskeyid",
    "encryption-customer-key",
    "signature%3d",
    "signature=",
    "x-amz-credential",
    "x-amz-security-token",
];

/// Cuts a text to the maximum length.
pub(crate) fn shortened(text: &str) -> &str {
    text.split_at(text.floor_char_boundary(TEXT_LEN_MAX)).0
}

/// Cuts a text before the first parameter of a presigned URL.
pub(crate) fn before_credentials(text: &str) -> &str {
    let lowercase = text.to_ascii_lowercase();
    let starts = EMBEDDED_NAMES
        .iter()
        .filter_map(|name| lowercase.find(name));
    text.split_at(starts.min().unwrap_or(text.len())).0
}

/// Replaces the values of signatures, tokens and keys in a query, which need not be valid.
pub(crate) fn query(query: &str) -> String {
    let pairs = query.split('&').map(|pair| {
        let Some((name, value)) = pair.split_once('=') else {
            return before_credentials(pair).to_owned();
        };
        let decoded = percent_decode_str(name)
            .decode_utf8_lossy()
            .to_ascii_lowercase();
        if decoded.contains('=') {
            before_credentials(name).to_owned()
        } else if SECRET_NAMES.iter().any(|secret| decoded.contains(secret)) {
            format!("{name}=XXXX")
        } else {
            format!("{name}={}", before_credentials(value))
        }
    });
    shortened(&pairs.collect::<Vec<_>>().join("&")).to_owned()
}

/// Returns the URL of another page without its user, password, query and fragment.
pub(crate) fn referer(url: &str) -> String {
    let url = before_credentials(url.split(['?', '#']).next().unwrap_or_default());
    let (scheme, rest) = url.split_at(url.find("://").map_or(0, |at| at + 3));
    let (authority, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    [
        scheme,
        authority.rsplit('@').next().unwrap_or_default(),
        path,
    ]
    .concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_hidden_also_in_damaged_queries() {
        for secret in [
            "X-Amz-Signature=s3cr3t",
            "amp;X-Amz-Signature=s3cr3t",
            "X-Amz-%53ignature=s3cr3t",
            "X-Amz-Signature%3Ds3cr3t",
            "X-Amz-Security-Token%3Ds3cr3t==",
            "Expires=1%26Signature%3Ds3cr3t",
            "Expires=1;Signature=s3cr3t",
            "x-amz-server-side-encryption-customer-key=s3cr3t=",
        ] {
            let shown = query(&format!("acl&{secret}&prefix=a%20b"));
            assert!(!shown.contains("s3cr3t"), "{shown}");
            assert!(
                shown.starts_with("acl&") && shown.ends_with("&prefix=a%20b"),
                "{shown}"
            );
        }
    }

    #[test]
    fn referer_keeps_only_host_and_path() {
        assert_eq!(
            referer("https://ann:pw@example.com/a@b?code=1#x"),
            "https://example.com/a@b"
        );
    }
}
