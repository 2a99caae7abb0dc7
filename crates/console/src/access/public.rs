//! Statement of a bucket policy that opens a prefix to everybody.

use cairn_policy::grants::escape;
use cairn_types::name::BucketName;
use serde_json::{Value, json};

use super::policy::{PolicyDocument, STATEMENTS, Statement, statements};
use crate::settings::json::{at, set};
use crate::{PageError, pointer, text};

/// Version of the policy language that has variables, and so can escape wildcards.
const VERSION: &str = "2012-10-17";

pub(super) struct PublicRead(Value);

impl PublicRead {
    /// Lets everybody read the objects under a prefix, but not list them.
    pub(super) fn new(bucket: &BucketName, prefix: &str) -> Self {
        let objects = format!("arn:aws:s3:::{bucket}/{}*", escape(prefix));
        Self(
            json!({"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": objects}),
        )
    }

    pub(super) fn named(mut self, sid: &str) -> Self {
        set(&mut self.0, pointer!(Statement: Sid), sid.into());
        self
    }

    /// Returns the policy with this statement. Fails if that would change the meaning of others.
    pub(super) fn added_to(&self, policy: &Value) -> Result<Value, PageError> {
        let version = pointer!(PolicyDocument: Version);
        if at(policy, version) != VERSION && policy.to_string().contains("${") {
            return Err(PageError::conflict(text::give::old_version(VERSION)));
        }
        let present = statements(policy);
        let missing = Some(&self.0).filter(|statement| !present.contains(statement));
        let mut extended = policy.clone();
        set(&mut extended, version, json!(VERSION));
        let all = present.iter().chain(missing).cloned();
        set(&mut extended, STATEMENTS, all.collect());
        Ok(extended)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn statement() -> PublicRead {
        PublicRead::new(&BucketName::parse("photos").unwrap(), "a/")
    }

    #[test]
    fn statement_is_added_once_and_keeps_the_rest() {
        let once = statement()
            .added_to(&json!({"Id": "mine", "Statement": {"Sid": "old"}}))
            .unwrap();
        assert_eq!(once["Id"], "mine");
        assert_eq!(once["Statement"][0]["Sid"], "old");
        assert_eq!(once["Statement"][1], statement().0);
        assert_eq!(statement().added_to(&once).unwrap(), once);
    }

    #[test]
    fn plain_text_of_an_old_policy_does_not_become_a_variable() {
        let policy = json!({"Statement": {"Resource": "arn:aws:s3:::photos/${aws:username}"}});
        assert!(statement().added_to(&policy).is_err());
    }
}
