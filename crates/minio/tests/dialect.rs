//! Decisions of translated policies. The comparison with a real MinIO is in `tests/interop/minio`.
#![cfg(test)]

use cairn_minio::dialect::{
    BUILT_IN, Translation, is_failed_withdrawal, normalize, policy_for_mc, translate,
    translate_bucket_policy,
};
use cairn_policy::context::Context;
use cairn_policy::policy::{Attachment, Evaluation, Policy, PolicyRequest};
use cairn_policy::requester::Requester;
use cairn_policy::{Action, Resource};
use cairn_s3::operations::{Operation, TargetKind};
use cairn_types::name::{BucketName, ObjectKey};
use serde_json::{Value, json};

/// Each paragraph has a statement, `EFFECT ACTIONS RESOURCES [OPERATOR KEY VALUE]` with `!` for negation. Below
/// are requests to which the translation applies (`+`) or does not (`-`), and words of its changes (`>`).
const CASES: &str = "\
Allow s3:ListBucket,s3:GetObject data/*
+ s3:ListBucket data
+ s3:ListBucketVersions data
+ s3:GetObjectVersion data/a
+ kms:Decrypt * cairn:PolicyAllowsObject=true
- kms:Decrypt * cairn:PolicyAllowsObject=false
+ s3:GetObjectTagging data/a s3:ObjectCreationOperation=true
- s3:GetObjectTagging data/a s3:ObjectCreationOperation=false
- s3:ListBucket data2
> added the bucket data

Allow s3:ListBucket data StringLike s3:prefix home/*
> differs: the list of buckets also has

Deny s3:ListAllMyBuckets *
> differs: the list of buckets is denied

Deny s3:ListBucket,s3:DeleteObject data/*
+ s3:ListBucketVersions data
+ s3:DeleteObjectVersion data/a

Allow s3:* *-logs/*,*ta
+ s3:ListBucket web-logs
- s3:GetObject other/web-logs
- s3:ListBucket data

Allow s3:* !data/*
+ s3:ListBucket other
- s3:DeleteBucket data

Deny s3:ListBucket !*ta
+ s3:ListBucket data

Allow s3:DeleteObjectVersion,s3:GetObjectVersion *
+ s3:GetObject data/a
- s3:DeleteObjectVersion data/a
> removed s3:DeleteObjectVersion

Deny s3:GetObjectVersionTagging *
+ s3:GetObjectVersionTagging data/a
> no effect on MinIO

Allow * *
+ admin:CreateUser *
+ s3:PutObject data/a
- iam:CreateUser *
- sts:AssumeRole *
- sns:CreateTopic *

Allow * data/*
- admin:CreateUser *
- s3:GetObject other/a
> differs: the action *

Deny * data/*
+ s3:GetObject other/a
+ admin:CreateUser *

Allow !s3:DeleteObject *
+ admin:CreateUser *
- s3:DeleteObjectVersion data/a
- s3:ReplicateObject data/a
- iam:CreateUser *

Allow !admin:CreateUser *
- admin:CreateUser *
> differs: NotAction

Deny !admin:ServerInfo *
+ admin:CreateUser *

Deny !s3:GetObject *
- s3:GetObjectVersion data/a
- kms:Decrypt *

Allow admin:SetBucketQuota data
+ admin:SetBucketQuota *

Allow sts:* *
- sts:AssumeRole *
> removed sts:*

Allow s3:* data/${aws:userid}/*
+ s3:PutObject data/ann/a aws:username=ann
- s3:PutObjectAcl data/ann/a aws:username=ann s3:x-amz-acl=public-read
> aws:userid is aws:username

Allow s3:PutObject *
+ s3:PutObjectAcl data/a s3:x-amz-acl=private
+ s3:PutObjectTagging data/a s3:ObjectCreationOperation=true
- s3:PutObjectTagging data/a s3:ObjectCreationOperation=false

Deny s3:PutBucketPolicy data
+ s3:PutBucketAcl data
+ s3:PutObjectAcl data/a
- s3:PutObjectAcl data/a s3:x-amz-acl=private

Deny s3:GetObject * StringEquals aws:groups guests
+ s3:GetObject data/a
> without its condition on aws:groups

Allow s3:GetObject * StringNotEquals aws:groups guests
- s3:GetObject data/a
> removed a grant

Deny s3:GetObject * StringLike aws:Referer *
+ s3:GetObject data/a

Deny s3:PutObject * StringLike s3:x-amz-copy-source /data/*
+ s3:PutObject other/a s3:x-amz-copy-source=data/a

Deny s3:* * StringEquals s3:ExistingObjectTag/class secret
+ s3:PutObject data/a s3:RequestObjectTag/class=secret
+ s3:GetObject data/a s3:ExistingObjectTag/class=secret";

/// Like `CASES`, for unsigned requests and the policy of the bucket `data`. A statement starts with its principal.
const BUCKET_CASES: &str = "\
* Allow s3:* data/*
+ s3:GetObject data/a
- s3:ListBucket data
- s3:PutObjectAcl data/a

* Allow s3:GetObject,s3:ListBucket data,data/*
+ s3:GetObjectVersion data/a
+ s3:ListBucket data
- s3:PutObject data/a

* Deny * data/secret/*
+ s3:GetObject data/secret/a
- s3:GetObject data/a

* Deny s3:Delete* *
+ s3:DeleteObjectVersion data/a

* Deny s3:GetObject data/* StringLike aws:username *
+ s3:GetObject data/a

* Deny s3:GetObject data/* StringNotLike aws:Referer a*
+ s3:GetObject data/a
- s3:GetObject data/a aws:Referer=ab

alice Allow s3:GetObject data/*
- s3:GetObject data/a";

fn statement(line: &str) -> Value {
    let words: Vec<_> = line.split(' ').collect();
    let mut statement = json!({"Sid": "same", "Effect": words[0]});
    for (name, list, prefix) in [
        ("Action", words[1], ""),
        ("Resource", words[2], "arn:aws:s3:::"),
    ] {
        let negation = if list.starts_with('!') { "Not" } else { "" };
        let list = list.trim_start_matches('!').split(',');
        statement[format!("{negation}{name}")] =
            list.map(|item| format!("{prefix}{item}")).collect();
    }
    if let [operator, key, value] = words[3..] {
        statement["Condition"] = json!({operator: {key: value}});
    }
    statement
}

fn document(line: &str) -> String {
    json!({"Version": "2012-10-17", "Statement": [statement(line), statement(line)]}).to_string()
}

fn evaluate(translation: &Translation, action: Action, path: &str, keys: &[&str]) -> Evaluation {
    let (bucket, key) = path.split_once('/').unwrap_or((path, ""));
    let bucket = BucketName::parse(bucket);
    let key = ObjectKey::parse(key);
    let mut context = Context::new();
    for (key, value) in keys.iter().filter_map(|pair| pair.split_once('=')) {
        context.add_text(key, value);
    }
    let attachment = match &bucket {
        Ok(name) if translation.document.contains("\"Principal\"") => {
            Attachment::Bucket { name, is_lax: true }
        }
        _ => Attachment::Identity,
    };
    let policy = Policy::parse(translation.document.as_bytes(), attachment).unwrap();
    policy.evaluate(&PolicyRequest {
        requester: &Requester::Anonymous,
        action,
        resource: match (&bucket, &key) {
            (Ok(bucket), Ok(key)) => Resource::Object(bucket, key),
            (Ok(bucket), _) => Resource::Bucket(bucket),
            _ => Resource::Arn(path),
        },
        tenant: "",
        context: &context,
    })
}

#[test]
fn translations_apply_to_the_expected_requests_and_name_their_changes() {
    for case in CASES.split("\n\n") {
        let (source, expectations) = case.split_once('\n').unwrap();
        let translation = translate(&document(source)).unwrap();
        for line in expectations.lines() {
            let words: Vec<_> = line.split(' ').collect();
            let holds = match line.strip_prefix("> ") {
                Some(words) => translation.changes.join("\n").contains(words),
                None => {
                    match evaluate(&translation, Action::new(words[1]), words[2], &words[3..]) {
                        Evaluation::Implicit => words[0] == "-",
                        Evaluation::ExplicitDeny(_) => {
                            words[0] == "+" && source.starts_with("Deny")
                        }
                        _ => words[0] == "+" && source.starts_with("Allow"),
                    }
                }
            };
            assert!(holds, "{source}: {line}: {translation:#?}");
        }
    }
}

#[test]
fn bucket_policies_apply_only_to_the_expected_unsigned_requests() {
    for case in BUCKET_CASES.split("\n\n") {
        let (source, expectations) = case.split_once('\n').unwrap();
        let (principal, source) = source.split_once(' ').unwrap();
        let mut statement = statement(source);
        statement["Principal"] = json!({"AWS": [principal]});
        let text = json!({"Statement": [statement]}).to_string();
        let translation =
            translate_bucket_policy(&text, &BucketName::parse("data").unwrap()).unwrap();
        for line in expectations.lines() {
            let words: Vec<_> = line.split(' ').collect();
            let applies = ["aws:PrincipalType=Anonymous", "aws:PrincipalType=User"].map(|caller| {
                let keys = [&[caller], &words[3..]].concat();
                evaluate(&translation, Action::new(words[1]), words[2], &keys)
                    != Evaluation::Implicit
            });
            assert_eq!(
                applies,
                [words[0] == "+", false],
                "{source}: {line}: {translation:#?}"
            );
        }
    }
}

#[test]
fn mc_gets_the_original_of_a_grant_unless_that_would_allow_more() {
    let bucket = BucketName::parse("data").unwrap();
    let shown = |principal: &str, lines: &[&str]| {
        let mut statements: Vec<_> = lines.iter().map(|line| statement(line)).collect();
        for statement in &mut statements {
            statement["Principal"] = json!({"AWS": [principal]});
        }
        let mut original = json!({"Version": "2012-10-17", "Statement": statements});
        normalize(&mut original);
        let stored = translate_bucket_policy(&original.to_string(), &bucket).unwrap();
        let shown = policy_for_mc(&stored.document)?;
        Some(serde_json::from_str::<Value>(&shown).unwrap() == original)
    };
    let grant = "Allow s3:DeleteObject,s3:GetObject data/*";
    let listing = "Allow s3:ListBucket data StringEquals s3:prefix in";
    assert_eq!(shown("*", &[grant, listing]), Some(true));
    assert_eq!(
        shown("*", &[grant, "Deny s3:GetObject data/private/*"]),
        None
    );
    assert_eq!(
        shown(
            "*",
            &["Allow s3:GetObject data/* StringEquals s3:authType POST"]
        ),
        None
    );
    assert_eq!(shown("alice", &[grant]), None);
}

#[test]
fn withdrawal_has_failed_if_it_leaves_the_translated_grants() {
    let mut public = statement("Allow s3:GetObject data/*");
    public["Principal"] = json!({"AWS": ["*"]});
    let original = json!({"Statement": [&public]}).to_string();
    let bucket = BucketName::parse("data").unwrap();
    let stored = translate_bucket_policy(&original, &bucket)
        .unwrap()
        .document;
    let mut extended: Value = serde_json::from_str(&stored).unwrap();
    assert!(is_failed_withdrawal(&stored, &format!("{extended:#}")));

    extended["Statement"].as_array_mut().unwrap().push(public);
    let extended = extended.to_string();
    for (before, after, has_failed) in [
        (&extended, &extended, true),
        (&extended, &stored, true),
        (&stored, &extended, false),
        (&extended, &original, false),
        (&original, &original, false),
    ] {
        let found = is_failed_withdrawal(before, after);
        assert_eq!(found, has_failed, "{before} {after}");
    }
}

#[test]
fn denial_with_an_exception_covers_every_other_operation_of_cairn() {
    let translation = translate(&document("Deny !s3:HeadBucket *")).unwrap();
    for row in Operation::rows().iter().filter(|row| row.is_implemented) {
        let path = if row.kind == TargetKind::Object {
            "data/a"
        } else {
            "data"
        };
        let evaluation = evaluate(&translation, row.action, path, &[]);
        assert!(
            matches!(evaluation, Evaluation::ExplicitDeny(_)),
            "{}",
            row.name
        );
    }
}

#[test]
fn order_of_lists_does_not_matter() {
    let [one, other] = [
        "Allow s3:GetObject,s3:ListBucket a/*,b/*",
        "Allow s3:ListBucket,s3:GetObject b/*,a/*",
    ];
    assert_eq!(
        translate(&document(one)).unwrap(),
        translate(&document(other)).unwrap()
    );
}

#[test]
fn forms_that_minio_accepts_are_translated() {
    let lax = r#"{"statement": [{"effect": "Allow", "action": "*", "Principal": "*"}]}"#;
    let empty = r#"{"Version": "2012-10-17", "Statement": []}"#;
    for text in BUILT_IN
        .map(|(_, text)| text)
        .into_iter()
        .chain([lax, empty])
    {
        translate(text).unwrap();
    }
}

#[test]
fn comparison_beyond_the_budget_is_skipped_and_leaves_a_grant_narrower() {
    let keeps_wildcard = |len: usize| {
        let line = format!(
            "Allow s3:* *{}*,{}/x",
            "?a".repeat(len),
            "a".repeat(3 * len)
        );
        let text = json!({"Statement": [statement(&line)]}).to_string();
        translate(&text).unwrap().document.contains("s3:*")
    };
    assert!(keeps_wildcard(4));
    assert!(!keeps_wildcard(1000));
}

#[test]
fn other_texts_are_refused_with_the_reason() {
    let with = |elements| format!(r#"{{"Statement": [{{"Effect": "Deny", {elements}}}]}}"#);
    for (text, reason) in [
        ("{".to_owned(), "not JSON"),
        ("[".repeat(1000), "not JSON"),
        ("{}".to_owned(), "Statement"),
        (
            document(&format!("Deny s3:* {}", "a".repeat(20_000))),
            "more than",
        ),
        (
            document(&format!("Deny admin:{} *", "?".repeat(3000))),
            "actions with * or ?",
        ),
        (
            json!({"Statement": vec![statement("Deny !s3:GetObject a/*"); 150]}).to_string(),
            "translated policy is too long",
        ),
        (document("deny s3:* *"), "Effect"),
        (document("Allow iam:* *"), "action 'iam:*'"),
        (document("Deny s3:getobject *"), "action 's3:getobject'"),
        (document("Deny s3:* /data"), "resource"),
        (
            document("Deny s3:* ${aws:groups}/*"),
            "variable 'aws:groups'",
        ),
        (
            document("Deny s3:* * StringEquals aws:SourceVpc a"),
            "key 'aws:SourceVpc'",
        ),
        (
            document("Deny s3:* * IpAddress aws:SourceIp a"),
            "not valid",
        ),
        (with(r#""Action": "s3:*""#), "Resource"),
        (with(r#""Action": "*", "NotAction": "*""#), "Action"),
        (with(r#""Action": "*", "effect": "Allow""#), "Effect"),
    ] {
        let error = translate(&text).unwrap_err().to_string();
        assert!(error.contains(reason), "{text:.200}: {error}");
    }
}
