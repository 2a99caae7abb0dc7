//! Names of encryption keys, and the ids by which clients refer to them.

use crate::encryption::ClusterKey;

/// Name of the built-in cluster key, which is created at its first use. SSE-S3 uses it, and so does SSE-KMS
/// if neither the request nor the configuration names a key.
pub const DEFAULT_KEY: &str = "default";

/// Name of the cluster key that seals the secrets of IAM users and session tokens. It is not a valid name, so
/// no other key has it, and no S3 request can refer to it.
pub const IDENTITY_KEY: &str = "cairn/identity";

/// Whether `text` is a valid name of a key. A valid name needs no escaping in the path of a URL.
pub fn is_key_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.len() <= ClusterKey::NAME_LEN_MAX
        && text.bytes().all(is_allowed)
}

/// Returns the name in a key id: `NAME`, `alias/NAME`, an ARN of a key or alias with any region and account,
/// or the short ARN of MinIO's clients. Returns `None` if no key can have this id.
pub fn key_name(key_id: &str) -> Option<&str> {
    let fields: Vec<&str> = key_id.splitn(6, ':').collect();
    let resource = match *fields.as_slice() {
        ["arn", _, "kms", _, _, resource] => resource.strip_prefix("key/").unwrap_or(resource),
        ["arn", _, "kms", name] | [name] => name,
        _ => return None,
    };
    match resource.strip_prefix("alias/").unwrap_or(resource) {
        "aws/s3" => Some(DEFAULT_KEY),
        name => is_key_name(name).then_some(name),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_aliases_and_arns_refer_to_the_same_key() {
        for id in [
            "pay",
            "alias/pay",
            "arn:aws:kms:pay",
            "arn:aws:kms:eu-west-1:123456789012:key/pay",
            "arn:aws-cn:kms:::alias/pay",
        ] {
            assert_eq!(key_name(id), Some("pay"), "{id}");
        }
        assert_eq!(key_name("alias/aws/s3"), Some(DEFAULT_KEY));
    }

    #[test]
    fn ids_that_could_change_the_url_of_a_provider_name_no_key() {
        let long = "a".repeat(129);
        for id in [
            "",
            "..",
            "a/../b",
            "a?b",
            "a%2f",
            "a b",
            "ä",
            "alias/",
            IDENTITY_KEY,
            "arn:aws:s3:::key/a",
            &long,
        ] {
            assert_eq!(key_name(id), None, "{id}");
        }
    }
}
