//! The statements of a policy as sentences.
//!
//! No part of a statement is left out: a name for which there are no words appears as it is written.

mod conditions;

use askama::Template;
use cairn_identity::DEFAULT_ACCOUNT;
use serde_json::Value;

use super::policy::{Statement, statements};
use crate::Document;
use crate::settings::sections::{Sentence, all_of};
use crate::text::meaning as words;

const ACTIONS: &[(&str, &str)] = &[
    ("*", words::anything()),
    ("cairn:*", words::operate_cluster()),
    ("cairn:ChangeCluster", words::change_cluster()),
    ("cairn:ViewCluster", words::view_cluster()),
    ("iam:*", words::anything_in_iam()),
    ("s3:*", words::anything_in_s3()),
    ("s3:AbortMultipartUpload", words::abort_uploads()),
    ("s3:CreateBucket", words::create_buckets()),
    ("s3:DeleteBucket", words::delete_buckets()),
    ("s3:DeleteObject", words::delete_objects()),
    ("s3:DeleteObjectVersion", words::delete_versions()),
    ("s3:Get*", words::read_everything()),
    ("s3:GetBucketLocation", words::read_region()),
    ("s3:GetBucketPolicy", words::read_policy()),
    ("s3:GetObject", words::read_objects()),
    ("s3:GetObjectTagging", words::read_tags()),
    ("s3:GetObjectVersion", words::read_versions()),
    ("s3:List*", words::list_everything()),
    ("s3:ListAllMyBuckets", words::list_buckets()),
    ("s3:ListBucket", words::list_objects()),
    ("s3:ListBucketMultipartUploads", words::list_uploads()),
    ("s3:ListBucketVersions", words::list_versions()),
    ("s3:ListMultipartUploadParts", words::list_parts()),
    ("s3:PutBucketPolicy", words::change_policy()),
    ("s3:PutObject", words::write_objects()),
    ("s3:PutObjectTagging", words::change_tags()),
    ("sts:AssumeRole", words::assume_role()),
];

/// List with a sentence for each statement of a bucket, identity or trust policy.
#[derive(Template)]
#[template(path = "access/meaning.html")]
pub(crate) struct Meaning {
    sentences: Vec<Sentence>,
}

impl Meaning {
    /// Describes a policy that the gateway accepts. Text that is not JSON has no sentences.
    pub(crate) fn of(policy: &str) -> Self {
        let policy = policy.parse().unwrap_or_default();
        Self {
            sentences: statements(&policy).iter().map(describe).collect(),
        }
    }
}

pub(super) fn describe(statement: &Value) -> Sentence {
    let statement = Statement::read(statement);
    let subject = match (&statement.Principal, &statement.NotPrincipal) {
        (Some(named), _) => principals(named),
        (_, Some(named)) => words::everybody_except(principals(named)),
        _ => words::holder().to_owned(),
    };
    let list = |names: &[String], phrase: fn(&str) -> String| {
        (!names.is_empty()).then(|| all_of(names.iter().map(|name| phrase(name))))
    };
    let parts = [
        list(&statement.Action, action),
        list(&statement.NotAction, action).map(words::anything_except),
        list(&statement.Resource, resource),
        list(&statement.NotResource, resource).map(words::anywhere_except),
        conditions::describe(&statement.Condition),
    ];
    let predicate = parts.into_iter().flatten().collect::<Vec<_>>().join(" ");
    let sentence = if statement.Effect == "Deny" {
        Sentence::new(words::denies(subject, predicate)).marked(words::deny(), "bad")
    } else {
        Sentence::new(words::allows(subject, predicate)).marked(words::allow(), "ok")
    };
    sentence.named(statement.Sid)
}

fn principals(element: &Value) -> String {
    let phrases = |kind: &str, names: &Value| -> Vec<String> {
        let names = Vec::<String>::read(names);
        names.iter().map(|name| principal(kind, name)).collect()
    };
    match element.as_object() {
        Some(kinds) => all_of(kinds.iter().flat_map(|(kind, names)| phrases(kind, names))),
        None => all_of(phrases("AWS", element)),
    }
}

fn principal(kind: &str, name: &str) -> String {
    let fields: Vec<_> = name.splitn(6, ':').collect();
    match (kind, fields.as_slice()) {
        ("AWS", ["*"]) => words::everybody().to_owned(),
        ("AWS", [account] | [_, _, _, _, account, "root"]) => {
            words::account(if account.is_empty() {
                DEFAULT_ACCOUNT
            } else {
                account
            })
        }
        ("AWS", [_, _, _, _, account, path]) => {
            let entity = match path.split_once('/') {
                Some(("user", user)) => words::user(user),
                Some(("role", role)) => words::role(role),
                _ => return name.to_owned(),
            };
            if ["", DEFAULT_ACCOUNT].contains(account) {
                entity
            } else {
                words::of_account(entity, account)
            }
        }
        ("CanonicalUser", _) => words::user(name),
        ("Service", _) => words::service(name),
        ("Federated", _) => words::federated(name),
        _ => name.to_owned(),
    }
}

fn action(name: &str) -> String {
    phrase_for(ACTIONS, name).map_or_else(|| words::use_action(name), str::to_owned)
}

fn resource(arn: &str) -> String {
    let is_literal = |text: &str| !text.contains(['*', '?']);
    let Some(path) = arn.strip_prefix("arn:aws:s3:::") else {
        return if arn == "*" {
            words::anywhere().to_owned()
        } else {
            words::on_resource(arn)
        };
    };
    match path.strip_suffix("/*") {
        _ if path == "*" => words::in_all_buckets().to_owned(),
        Some(folder) if is_literal(folder) => words::under(folder),
        _ if !is_literal(path) => words::matching(path),
        _ if path.contains('/') => words::at_key(path),
        _ => words::in_bucket(path),
    }
}

/// Looks up a name whose case does not matter.
fn phrase_for(table: &[(&str, &'static str)], name: &str) -> Option<&'static str> {
    table
        .iter()
        .find(|row| row.0.eq_ignore_ascii_case(name))
        .map(|row| row.1)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn exceptions_and_unknown_names_are_in_the_sentence() {
        let statement = json!({
            "Effect": "Deny",
            "NotPrincipal": {"AWS": "arn:aws:iam::111122223333:role/ci"},
            "NotAction": ["S3:getobject", "s3:Restore*"],
            "NotResource": "arn:aws:s3:::b/*/tmp/*",
        });
        assert_eq!(
            describe(&statement).text,
            "Forbids everybody except the role ci of account 111122223333 to do anything (except read objects and \
             use s3:Restore*) anywhere except at paths like s3://b/*/tmp/*."
        );
    }
}
