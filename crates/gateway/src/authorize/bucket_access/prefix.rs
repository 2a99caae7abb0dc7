//! Permissions on all objects below a prefix, including future ones.

use std::collections::BTreeSet;

use cairn_policy::Action;
use cairn_policy::authorization::Decision;
use cairn_types::name::ObjectKey;

use super::BucketAccess;
use crate::api_error::ApiError;
use crate::authorize::PermissionCheck;

impl BucketAccess {
    /// Authorizes actions on the key `PREFIX*`, and on each key pattern below it that a policy withholds, taken
    /// literally. Conditions see an object without tags.
    ///
    /// # Errors
    /// `AccessDenied`, or the metadata is unavailable.
    pub(crate) async fn authorize_prefix(
        &self,
        actions: &[Action],
        prefix: &str,
    ) -> Result<(), ApiError> {
        self.fresh_rules().await?;
        // The values of policy variables do not depend on the action.
        let any_check = PermissionCheck::on_bucket(Action::new("s3:ListBucket"));
        let withheld = self.with_request(&any_check, |request, _| {
            let identity = self.caller.identity.iter();
            request.withheld_keys(identity.flat_map(|identity| identity.all_policies()))
        });
        let keys: BTreeSet<ObjectKey> = withheld
            .iter()
            .map(String::as_str)
            .chain(["*"])
            .filter_map(|pattern| key_below(prefix, pattern))
            .collect();
        for key in &keys {
            for action in actions {
                let check = PermissionCheck::on_object(*action, key);
                if let Decision::Deny(reason) = self.decide(&check).0 {
                    return Err(self.denied(&check, &reason));
                }
            }
            tokio::task::yield_now().await;
        }
        Ok(())
    }
}

/// Returns a key that has the prefix and matches the pattern, if there can be one.
fn key_below(prefix: &str, pattern: &str) -> Option<ObjectKey> {
    let (mut key, mut rest) = (prefix.to_owned(), pattern);
    for letter in prefix.chars() {
        if !rest.starts_with('*') {
            rest = rest.strip_prefix([letter, '?'])?;
        }
    }
    key.push_str(rest);
    while key.len() > ObjectKey::MAX_LEN {
        key.pop();
    }
    ObjectKey::parse(&key).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_combines_prefix_and_pattern() {
        let longest = "p".repeat(ObjectKey::MAX_LEN);
        for (prefix, pattern, expected) in [
            ("", "*", Some("*")),
            ("a/", "a/secret/*", Some("a/secret/*")),
            ("a/b", "?/*.pem", Some("a/b*.pem")),
            ("a/", "b/*", None),
            (&longest, "*", Some(longest.as_str())),
        ] {
            assert_eq!(
                key_below(prefix, pattern).as_ref().map(ObjectKey::as_str),
                expected
            );
        }
    }
}
