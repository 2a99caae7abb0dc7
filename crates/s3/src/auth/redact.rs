//! Hides SSE-C keys and session tokens in the texts that signature errors repeat, because clients log errors.

use super::TOKEN_NAME;

/// Text that takes the place of a secret in error responses.
pub(crate) const HIDDEN: &str = "***";

/// Ends of the names of the headers, parameters and form fields that contain secrets.
const NAME_ENDS: [&str; 2] = ["server-side-encryption-customer-key", TOKEN_NAME];

/// Whether a text, such as the policy of a form, contains the name of a header for a secret.
pub(crate) fn names_secret(text: &[u8]) -> bool {
    split_after_name(text).is_some()
}

/// Replaces the secrets in the headers (`name:value`) and parameters (`name=value`) of a canonical request or a
/// string to sign.
pub(crate) fn hide_secrets(mut text: &[u8]) -> Vec<u8> {
    let mut hidden = Vec::with_capacity(text.len());
    while let Some((head, rest)) = split_after_name(text) {
        hidden.extend_from_slice(head);
        text = rest;
        if let Some((&separator @ (b':' | b'='), value)) = rest.split_first() {
            let is_end = |byte: &u8| *byte == b'\n' || (separator == b'=' && *byte == b'&');
            let len = value.iter().position(is_end).unwrap_or(value.len());
            hidden.push(separator);
            hidden.extend_from_slice(HIDDEN.as_bytes());
            text = value.split_at(len).1;
        }
    }
    hidden.extend_from_slice(text);
    hidden
}

fn split_after_name(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let has_name_at = |start: usize, name: &str| {
        let found = text.get(start..start + name.len());
        found.is_some_and(|found| found.eq_ignore_ascii_case(name.as_bytes()))
    };
    (0..text.len()).find_map(|start| {
        let name = NAME_ENDS.iter().find(|name| has_name_at(start, name))?;
        Some(text.split_at(start + name.len()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_values_of_secrets_are_hidden() {
        let key = "x-amz-server-side-encryption-customer-key";
        let source = "x-amz-copy-source-server-side-encryption-customer-key";
        let md5 = format!("{key}-md5");
        let parameter = key.to_ascii_uppercase();
        let text = |value: &str| {
            format!(
                "{parameter}={value}&X-Amz-Security-Token={value}&a=b\n{source}:{value}\n{md5}:m\n{key};{md5}\n{key}:{value}"
            )
        };
        let hidden = hide_secrets(text("c2VjcmV0=").as_bytes());
        assert_eq!(String::from_utf8(hidden).unwrap(), text("***"));
    }
}
