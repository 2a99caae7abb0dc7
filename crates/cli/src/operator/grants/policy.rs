//! Inline policy in which `cairn admin grant` keeps all grants of a user.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

/// Name of the policy.
pub(super) const NAME: &str = "cairn-grants";

const ARN: &str = "arn:aws:s3:::";

/// Characters that are special in a pattern. `$` comes first, because the escapes contain it.
const SPECIAL: [char; 3] = ['$', '*', '?'];

const READ: [&str; 3] = ["s3:GetObject", "s3:GetObjectVersion", "s3:GetObjectTagging"];

const WRITE: [&str; 5] = [
    "s3:PutObject",
    "s3:PutObjectTagging",
    "s3:DeleteObject",
    "s3:AbortMultipartUpload",
    "s3:ListMultipartUploadParts",
];

/// Whether the user may write, by `bucket/` or `bucket/prefix/`.
pub(super) type Grants = BTreeMap<String, bool>;

/// Returns the policy for grants, of which there must be at least one.
pub(super) fn document(grants: &Grants) -> Value {
    let allow = |actions: &[&str], resources: BTreeSet<String>| {
        (!resources.is_empty())
            .then(|| json!({"Effect": "Allow", "Action": actions, "Resource": resources}))
    };
    let objects = |place: &String| format!("{ARN}{}*", escape(place));
    let parts = || grants.keys().filter_map(|place| place.split_once('/'));
    let bucket = |(bucket, _): (&str, &str)| format!("{ARN}{bucket}");
    let writable = grants.iter().filter(|(_, may_write)| **may_write);
    let mut statements = vec![
        allow(&READ, grants.keys().map(objects).collect()),
        allow(&WRITE, writable.map(|(place, _)| objects(place)).collect()),
        allow(&["s3:GetBucketLocation"], parts().map(bucket).collect()),
        allow(
            &["s3:ListBucket*"],
            parts()
                .filter(|part| part.1.is_empty())
                .map(bucket)
                .collect(),
        ),
    ];
    statements.extend(parts().filter(|part| !part.1.is_empty()).map(|part| {
        let condition = json!({"StringLike": {"s3:prefix": escape(part.1) + "*"}});
        Some(json!({"Effect": "Allow", "Action": "s3:ListBucket", "Resource": bucket(part), "Condition": condition}))
    }));
    json!({"Version": "2012-10-17", "Statement": statements.into_iter().flatten().collect::<Vec<_>>()})
}

/// Returns the grants of a policy; `None` unless `document` has written it.
pub(super) fn parse(policy: &Value) -> Option<Grants> {
    let mut grants = Grants::new();
    for statement in policy.get("Statement")?.as_array()? {
        let actions = statement.get("Action")?;
        if *actions == json!(READ) || *actions == json!(WRITE) {
            for resource in statement.get("Resource")?.as_array()? {
                let place = resource.as_str()?.strip_prefix(ARN)?.strip_suffix('*')?;
                grants.insert(unescape(place), *actions == json!(WRITE));
            }
        }
    }
    (document(&grants) == *policy).then_some(grants)
}

fn escape(text: &str) -> String {
    SPECIAL.iter().fold(text.to_owned(), |text, special| {
        text.replace(*special, &format!("${{{special}}}"))
    })
}

fn unescape(pattern: &str) -> String {
    SPECIAL.iter().rfold(pattern.to_owned(), |text, special| {
        text.replace(&format!("${{{special}}}"), &special.to_string())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grants_are_read_back_unless_the_policy_was_edited() {
        let places = [
            ("photos/", false),
            ("photos/a*${?}/", true),
            ("films/", true),
        ];
        let grants = places
            .map(|(place, may_write)| (place.to_owned(), may_write))
            .into();
        let mut policy = document(&grants);
        assert_eq!(parse(&policy), Some(grants));
        policy["Statement"][0]["Effect"] = "Deny".into();
        assert_eq!(parse(&policy), None);
    }
}
