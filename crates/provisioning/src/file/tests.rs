use std::path::Path;

use cairn_access_admin::buckets::QuotaLimits;
use cairn_config::toml_file::Mistake;
use cairn_s3::dialect::Dialect;

use super::PlanBuilder;
use crate::declaration::Declaration;
use crate::declaration::bucket::{BucketSpec, VersioningSpec};

const TOML: &str = r#"[[user]]
id = 1001
access_key = "0555"
secret_key = "00123456"
email = "a@example.com"

[[bucket]]
name = "photos"
owner = 1001
versioning = true
lock = { mode = "governance", days = 30 }
tags = { release = 1.10, public = "no" }
quota = { bytes = "1GiB", objects = 10_000 }
cors = [{ allowed_origins = ["*"], allowed_methods = ["GET", "PUT"], max_age_seconds = 60 }]
policy.Version = 2012-10-17
policy.Statement = [{ Effect = "Deny", Principal = "*", Action = "s3:*", Resource = "arn:aws:s3:::photos/*" }]
expiry = [{ prefix = "tmp/", days = 7 }, { noncurrent_days = 9, keep_versions = 3, upload_days = 2 }]
[[bucket]]
name = "logs"

[[bucket]]
name = "old"
absent = true
"#;

const YAML: &str = r#"users:
  - id: 1001
    accessKey: 0555
    secret-key: 00123456
    email: a@example.com
buckets:
  - name: photos
    owner: 1001
    versioning: Yes
    lock: {mode: governance, days: 30}
    tags: {release: 1.10, public: no}
    quota: {bytes: 1 GiB, objects: 10000}
    cors:
      - AllowedOrigins: "*"
        AllowedMethods: GET, PUT
        MaxAgeSeconds: 60
    policy:
      Version: 2012-10-17
      Statement:
        - {Effect: Deny, Principal: "*", Action: "s3:*", Resource: "arn:aws:s3:::photos/*"}
    lifecycle:
      - {prefix: tmp/, days: 7}
      - {noncurrentDays: 9, keepVersions: 3, uploadDays: 2}
  - logs
  - {name: old, absent: True}
"#;

fn parse(text: &str) -> Result<Vec<Declaration>, Mistake> {
    let mut builder = PlanBuilder::default();
    builder.add_file(Path::new("file"), text, Dialect::Aws)?;
    Ok(builder.finish().declarations)
}

#[track_caller]
fn assert_mistakes(text: &str, cases: &[(&str, &str, usize, &str)]) {
    for (from, to, line, expected) in cases {
        let Mistake { position, reason } = parse(&text.replacen(from, to, 1)).unwrap_err();
        assert_eq!(position.line, *line, "{to}: {reason}");
        assert!(reason.contains(expected), "{to}: {reason}");
        assert!(!reason.contains('\n'), "{reason}");
        assert!(!reason.contains("123456"), "{reason}");
    }
}

#[test]
fn both_formats_give_the_same_entries() {
    let entries = parse(YAML).unwrap();
    assert_eq!(entries, parse(TOML).unwrap());
    let [
        Declaration::AbsentBucket(_),
        Declaration::User(user),
        Declaration::Bucket(photos),
        Declaration::Bucket(logs),
    ] = entries.as_slice()
    else {
        panic!("{entries:?}");
    };
    assert_eq!(user.secret_key.as_deref(), Some("00123456"));
    assert_eq!(photos.versioning, Some(VersioningSpec::Enabled));
    let bytes = Some(1 << 30);
    let objects = Some(10_000);
    assert_eq!(
        photos.quota,
        Some(QuotaLimits {
            bytes,
            objects,
            requests_per_second: None,
            bytes_per_second: None,
        })
    );
    let only_name = BucketSpec {
        name: "logs".to_owned(),
        ..BucketSpec::default()
    };
    assert_eq!(**logs, only_name);
}

#[test]
fn files_without_entries_are_valid() {
    for text in ["", "# nothing\n", "---\n", "users:\nbuckets: []\n", "{}"] {
        assert_eq!(parse(text).unwrap(), [], "{text}");
    }
}

#[test]
fn mistakes_in_toml_name_their_line() {
    let second = "[[user]]\nid = 'b'\naccess_key = '0555'\nsecret_key = '12345678'\n[[bucket]]";
    assert_mistakes(
        TOML,
        &[
            ("id = 1001", "id = ", 2, ""),
            ("id = 1001", "name = 1001", 2, "no key \"name\""),
            ("id = 1001\n", "", 1, "id is missing"),
            ("\"00123456\"", "00123456", 4, "in quotes"),
            ("\"00123456\"", "'123456'", 4, "8 to 256"),
            ("a@example.com", "a", 5, "email"),
            (
                "[[bucket]]",
                second,
                7,
                "access_key 0555 is in the file twice",
            ),
            ("[[user]]", "[[people]]", 1, "[[key]] and [[grant]]"),
            ("= true", "= True", 10, "versioning"),
            ("\"1GiB\"", "1GiB", 13, "in quotes"),
            (
                "\"logs\"",
                "\"photos\"",
                18,
                "bucket photos is in the file twice",
            ),
        ],
    );
}

#[test]
fn mistakes_in_yaml_name_their_line() {
    assert_mistakes(
        YAML,
        &[
            ("key: 00123456", "key: #00123456", 4, "has no value"),
            ("key: 00123456", "key:00123456", 4, "a colon and a space"),
            ("  - id", "    id", 1, "begin each user with a dash"),
            ("name: photos", "name: Photos", 7, "only a-z"),
            ("versioning:", "versoning:", 9, "did you mean versioning?"),
            ("Yes", "maybe", 9, "true, false or suspended"),
            ("Yes", "off", 9, "must have versioning enabled"),
            ("days: 30", "days: 36501", 10, "too large"),
            ("days: 30", "days: 1, years: 1", 10, "either days or years"),
            ("release:", "aws:release:", 11, "System tags"),
            ("1 GiB", "1G", 12, "found \"1G\""),
            ("10000", "10.000", 12, "whole number"),
            ("Origins: \"*\"", "Origins: *", 14, "in quotes"),
            ("GET, PUT", "GET, PATCH", 14, "method is PATCH"),
            (":::photos", ":::other", 17, "invalid resource"),
            ("days: 7", "days: 0", 22, "days must be 1 to"),
            (", days: 7", "", 22, "a rule needs days"),
            ("noncurrentDays: 9, ", "", 23, "needs noncurrent_days"),
        ],
    );
}
