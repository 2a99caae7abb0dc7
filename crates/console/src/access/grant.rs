//! Statements that open a prefix to a principal.

use cairn_types::name::BucketName;
use serde_json::{Value, json};

use super::policy::{PolicyDocument, STATEMENTS, Statement, escape, statements};
use crate::settings::json::{at, set};
use crate::{PageError, pointer, text};

/// Version of the policy language that has variables, and so can escape wildcards.
const VERSION: &str = "2012-10-17";

/// Actions of a person who may write. A rename is a copy, which reads and writes the tags.
const WRITE_ACTIONS: [&str; 7] = [
    "s3:GetObject",
    "s3:PutObject",
    "s3:DeleteObject",
    "s3:AbortMultipartUpload",
    "s3:ListMultipartUploadParts",
    "s3:GetObjectTagging",
    "s3:PutObjectTagging",
];

pub(super) struct Grant {
    statements: Vec<Value>,
}

impl Grant {
    /// Lets a user or role list and read the objects under a prefix, and change them if `may_write`.
    pub(super) fn personal(bucket: &BucketName, prefix: &str, arn: &str, may_write: bool) -> Self {
        let principal = json!({"AWS": arn});
        let mut listing = allow(&principal, &json!("s3:ListBucket"), bucket.as_str());
        let pattern = escape(prefix) + "*";
        if !prefix.is_empty() {
            let condition = json!({"StringLike": {"s3:prefix": pattern}});
            set(&mut listing, pointer!(Statement: Condition), condition);
        }
        let actions = if may_write {
            json!(WRITE_ACTIONS)
        } else {
            json!("s3:GetObject")
        };
        Self {
            statements: vec![
                listing,
                allow(&principal, &actions, &format!("{bucket}/{pattern}")),
            ],
        }
    }

    /// Sets the `Sid` of the first statement.
    pub(super) fn named(mut self, sid: &str) -> Self {
        if let Some(statement) = self.statements.first_mut() {
            set(statement, pointer!(Statement: Sid), sid.into());
        }
        self
    }

    /// Lets everybody read the objects under a prefix, but not list them.
    pub(super) fn public(bucket: &BucketName, prefix: &str) -> Self {
        let path = format!("{bucket}/{}*", escape(prefix));
        Self {
            statements: vec![allow(&json!("*"), &json!("s3:GetObject"), &path)],
        }
    }

    pub(super) fn is_in(&self, policy: &Value) -> bool {
        self.statements
            .iter()
            .all(|statement| statements(policy).contains(statement))
    }

    /// Returns the policy with the statements that it lacks. Fails if that would change the meaning of others.
    pub(super) fn added_to(&self, policy: &Value) -> Result<Value, PageError> {
        let version = pointer!(PolicyDocument: Version);
        if at(policy, version) != VERSION && policy.to_string().contains("${") {
            return Err(PageError::conflict(text::give::old_version(VERSION)));
        }
        let present = statements(policy);
        let missing = self
            .statements
            .iter()
            .filter(|statement| !present.contains(statement));
        let mut extended = policy.clone();
        set(&mut extended, version, json!(VERSION));
        let all = present.iter().chain(missing).cloned();
        set(&mut extended, STATEMENTS, all.collect());
        Ok(extended)
    }
}

/// Returns an identity policy with the rights of `Grant::personal`, and those that common clients need besides.
pub(crate) fn identity_policy(bucket: &BucketName, prefix: &str, may_write: bool) -> Value {
    let mut statements = Grant::personal(bucket, prefix, "", may_write).statements;
    statements.push(allow(
        &Value::Null,
        &json!("s3:GetBucketLocation"),
        bucket.as_str(),
    ));
    if may_write {
        // Some releases of rclone send this ACL with each upload.
        let path = format!("{bucket}/{}*", escape(prefix));
        let mut private = allow(&Value::Null, &json!("s3:PutObjectAcl"), &path);
        let condition = json!({"StringEquals": {"s3:x-amz-acl": "private"}});
        set(&mut private, pointer!(Statement: Condition), condition);
        statements.push(private);
    }
    for members in statements.iter_mut().filter_map(Value::as_object_mut) {
        members.retain(|name, _| name != "Principal");
    }
    json!({"Version": VERSION, "Statement": statements})
}

fn allow(principal: &Value, actions: &Value, path: &str) -> Value {
    json!({"Effect": "Allow", "Principal": principal, "Action": actions, "Resource": format!("arn:aws:s3:::{path}")})
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grant() -> Grant {
        Grant::public(&BucketName::parse("photos").unwrap(), "a/")
    }

    #[test]
    fn grant_is_added_once_and_keeps_the_rest() {
        let once = grant()
            .added_to(&json!({"Id": "mine", "Statement": {"Sid": "old"}}))
            .unwrap();
        assert_eq!(once["Id"], "mine");
        assert_eq!(once["Statement"][0]["Sid"], "old");
        assert!(grant().is_in(&once));
        assert_eq!(grant().added_to(&once).unwrap(), once);
    }

    #[test]
    fn plain_text_of_an_old_policy_does_not_become_a_variable() {
        let policy = json!({"Statement": {"Resource": "arn:aws:s3:::photos/${aws:username}"}});
        assert!(grant().added_to(&policy).is_err());
    }
}
