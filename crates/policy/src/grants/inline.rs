//! The inline policy `cairn-grants`, as which IAM shows the grants of a user or a role.
//!
//! Releases up to metadata format 9 stored grants in this document, and scripts read it, so its form must never
//! change.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::{ARN_PREFIX, Level, escape, unescape};

/// Name under which IAM lists the grants. Case does not matter in requests.
pub const POLICY_NAME: &str = "cairn-grants";

/// Version of the policy language that has variables, and so can escape wildcards.
pub const VERSION: &str = "2012-10-17";

const READ: [&str; 3] = ["s3:GetObject", "s3:GetObjectVersion", "s3:GetObjectTagging"];

const WRITE: [&str; 5] = [
    "s3:PutObject",
    "s3:PutObjectTagging",
    "s3:DeleteObject",
    "s3:AbortMultipartUpload",
    "s3:ListMultipartUploadParts",
];

/// Content of the policy.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GrantsPolicy {
    /// Levels by `BUCKET/FOLDER`.
    levels: BTreeMap<String, Level>,
    /// Statements after those of the grants.
    others: Vec<Value>,
}

impl GrantsPolicy {
    /// Splits a policy into the grants whose exact statements it begins with, and its other statements.
    pub fn parse(document: &str) -> Self {
        let policy: Value = serde_json::from_str(document).unwrap_or_default();
        let all = match policy.get("Statement") {
            Some(Value::Array(statements)) => statements.clone(),
            single => single.cloned().into_iter().collect(),
        };
        let grants = Self::named_in(&all).filter(|_| policy == with_version(&all));
        let split = grants.and_then(|grants| {
            let others = all.strip_prefix(grants.statements().as_slice())?.to_vec();
            Some(Self { others, ..grants })
        });
        split.unwrap_or(Self {
            levels: BTreeMap::new(),
            others: all,
        })
    }

    /// Adds a grant. Of two grants for one folder, the higher one counts.
    pub fn insert(&mut self, bucket: &str, folder: &str, level: Level) {
        let held = self.levels.entry(format!("{bucket}/{folder}"));
        let held = held.or_insert(level);
        *held = level.max(*held);
    }

    /// Removes the grant for exactly this folder, and returns its level.
    pub fn remove(&mut self, bucket: &str, folder: &str) -> Option<Level> {
        self.levels.remove(&format!("{bucket}/{folder}"))
    }

    /// Returns the bucket, the folder and the level of each grant.
    pub fn grants(&self) -> impl Iterator<Item = (&str, &str, Level)> {
        self.levels.iter().filter_map(|(place, level)| {
            let (bucket, folder) = place.split_once('/')?;
            Some((bucket, folder, *level))
        })
    }

    /// Whether the policy has statements that belong to no grant.
    pub const fn is_edited(&self) -> bool {
        !self.others.is_empty()
    }

    /// Returns the document without white space; `None` if it would have no statement.
    pub fn document(&self) -> Option<String> {
        let all = [self.statements().as_slice(), self.others.as_slice()].concat();
        (!all.is_empty()).then(|| with_version(&all).to_string())
    }

    /// Returns the grants that these statements would have if `statements` had written them.
    fn named_in(statements: &[Value]) -> Option<Self> {
        let mut policy = Self::default();
        for statement in statements.iter().take(2) {
            let actions = statement.get("Action")?;
            let may_write = *actions == json!(WRITE);
            if may_write || *actions == json!(READ) {
                for resource in statement.get("Resource")?.as_array()? {
                    let (bucket, folder) = place_of(resource)?;
                    policy.insert(bucket, &folder, Level::of(may_write));
                }
            }
        }
        Some(policy)
    }

    /// Returns the statements of the grants.
    fn statements(&self) -> Vec<Value> {
        let allow = |actions: &[&str], resource: fn(&str, &str, Level) -> Option<String>| {
            let resources: BTreeSet<String> = self
                .grants()
                .filter_map(|(bucket, folder, level)| resource(bucket, folder, level))
                .collect();
            (!resources.is_empty())
                .then(|| json!({"Effect": "Allow", "Action": actions, "Resource": resources}))
        };
        let common = [
            allow(&READ, |bucket, folder, _| Some(objects_arn(bucket, folder))),
            allow(&WRITE, |bucket, folder, level| {
                (level == Level::Write).then(|| objects_arn(bucket, folder))
            }),
            allow(&["s3:GetBucketLocation"], |bucket, _, _| {
                Some(bucket_arn(bucket))
            }),
            allow(&["s3:ListBucket*"], |bucket, folder, _| {
                folder.is_empty().then(|| bucket_arn(bucket))
            }),
        ];
        let listings = self
            .grants()
            .filter(|(_, folder, _)| !folder.is_empty())
            .map(|(bucket, folder, _)| listing(bucket, folder));
        common.into_iter().flatten().chain(listings).collect()
    }
}

/// Returns the statement that allows listing a folder, or with an empty one the whole bucket.
pub fn listing(bucket: &str, folder: &str) -> Value {
    let resource = bucket_arn(bucket);
    if folder.is_empty() {
        return json!({"Effect": "Allow", "Action": "s3:ListBucket", "Resource": resource});
    }
    let condition = json!({"StringLike": {"s3:prefix": escape(folder) + "*"}});
    json!({"Effect": "Allow", "Action": "s3:ListBucket", "Resource": resource, "Condition": condition})
}

/// Returns the ARN of a bucket.
pub fn bucket_arn(bucket: &str) -> String {
    format!("{ARN_PREFIX}{bucket}")
}

/// Returns the pattern of the ARNs of the objects in a folder.
pub fn objects_arn(bucket: &str, folder: &str) -> String {
    format!("{ARN_PREFIX}{bucket}/{}*", escape(folder))
}

/// Undoes [`objects_arn`]. Returns the bucket and the folder.
pub fn place_of(resource: &Value) -> Option<(&str, String)> {
    let path = resource.as_str()?.strip_prefix(ARN_PREFIX)?;
    let (bucket, pattern) = path.strip_suffix('*')?.split_once('/')?;
    let is_one_bucket = !bucket.contains(['*', '?', '$']);
    is_one_bucket.then(|| (bucket, unescape(pattern)))
}

fn with_version(statements: &[Value]) -> Value {
    json!({"Version": VERSION, "Statement": statements})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grants_are_read_back_unless_their_own_statements_were_edited() {
        let mut policy = GrantsPolicy::default();
        assert_eq!(policy.document(), None);
        policy.insert("photos", "", Level::Read);
        policy.insert("photos", "a*${?}/", Level::Write);
        policy.insert("photos", "a*${?}/", Level::Read);
        assert!(policy.grants().any(|(.., level)| level == Level::Write));
        assert_eq!(GrantsPolicy::parse(&policy.document().unwrap()), policy);

        let denial = json!({"Effect": "Deny", "NotAction": "s3:GetObject", "Resource": "*"});
        policy.others.push(denial);
        let document = policy.document().unwrap();
        assert_eq!(GrantsPolicy::parse(&document), policy);

        let edited = document.replace("s3:ListBucket*", "s3:ListBucket");
        let parsed = GrantsPolicy::parse(&edited);
        assert_eq!(parsed.grants().count(), 0);
        assert_eq!(parsed.document().unwrap(), edited);
    }
}
