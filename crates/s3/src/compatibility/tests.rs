use http::{HeaderValue, header};

use super::*;

const MC: &str = "MinIO (linux; amd64) minio-go/v7.0.83 mc/RELEASE.2025-01-17T23-25-50Z";

/// Clients by their labels in `TABLE`, each with its `User-Agent`.
const CLIENTS: [(&str, &str); 10] = [
    ("other", "aws-cli/2.22.0 md/MinIO ua/2.0"),
    ("minio-sdk", "MinIO (Linux; x86_64) minio-py/7.2.15"),
    ("minio-sdk mc mc-version", MC),
    (
        "minio-sdk mc mc-version",
        "MinIO (linux) minio-go/v7 mcli/DEVELOPMENT",
    ),
    (
        "minio-sdk mc mc-version",
        "MinIO (windows) minio-go/v7 mc.exe/RELEASE",
    ),
    ("minio-sdk mc", "MinIO (linux) minio-go/v7 m\u{e9} c/1"),
    ("minio-sdk", "MinIO (linux; amd64) minio-go/v7.0.83"),
    ("mountpoint", "mountpoint-s3/1.19.0 mountpoint-s3-client"),
    ("import", "cairn-import"),
    ("other", "cairn-import/2"),
];

const MODES: [(&str, Mode); 5] = [
    ("cluster", Mode::Cluster),
    ("serve", Mode::Serve),
    ("dev", Mode::Dev),
    ("drop-in", Mode::DropIn),
    ("restore", Mode::Restore),
];

const ORIGINS: [(&str, BucketOrigin); 5] = [
    ("created", BucketOrigin::Created),
    ("imported", imported(false, false)),
    ("imported with-acls", imported(false, true)),
    ("imported from-minio", imported(true, false)),
    ("imported from-minio with-acls", imported(true, true)),
];

type Decision = fn(Compatibility) -> bool;

/// Decisions, each with the cases in which it is true. Spaces separate the cases, and `+` joins the
/// labels that a case needs together. In all other combinations, the decision is false.
#[rustfmt::skip]
const TABLE: &[(Decision, &str)] = &[
    (Compatibility::serves_foreign_health_paths, "serve dev drop-in"),
    (Compatibility::accepts_reserved_bucket_names, "cluster serve dev restore"),
    (Compatibility::rejects_minio_metrics_paths, "drop-in"),
    (Compatibility::tolerates_canned_acls, "drop-in"),
    (Compatibility::trims_bucket_policies, "drop-in"),
    (|value| value.accepts_lax_bucket_policy(|| true), "drop-in ceph"),
    (|value| value.accepts_lax_bucket_policy(|| false), "ceph"),
    (Compatibility::requires_existing_principals, "aws"),
    (|value| value.recreate_owned_bucket("us-east-1") == ALREADY_OWNED, "drop-in"),
    (|value| value.recreate_owned_bucket("eu-west-1") == ALREADY_OWNED, "drop-in aws"),
    (|value| value.recreate_owned_bucket("us-east-1") == BucketRecreation::Succeeds,
        "cluster+aws serve+aws dev+aws restore+aws"),
    (|value| value.recreate_owned_bucket("eu-west-1") == BucketRecreation::NeedsSameAcl,
        "cluster+ceph serve+ceph dev+ceph restore+ceph"),

    (Compatibility::recognizes_minio_extensions, "drop-in minio-sdk"),
    (Compatibility::accepts_empty_checksum_and_ownership, "drop-in ceph minio-sdk"),
    (Compatibility::accepts_empty_values_as_minio, "drop-in minio-sdk"),
    (|value| value.bucket_tagging_status() == StatusCode::OK, "drop-in ceph minio-sdk"),
    (Compatibility::takes_rename_source_as_key, "mountpoint"),
    (Compatibility::refuses_during_import, "import"),

    (Compatibility::allows_anonymous_multipart_uploads, "drop-in ceph from-minio"),
    (Compatibility::reports_missing_objects_without_listing, "drop-in from-minio"),
    (Compatibility::accepts_anonymous_response_overrides, "drop-in from-minio"),
    (Compatibility::accepts_anonymous_content_type_override, "drop-in"),
    (Compatibility::accepts_any_text_in_response_overrides, "drop-in ceph from-minio"),
    (Compatibility::drops_acls_of_uploads, "with-acls"),
    (Compatibility::accepts_private_acl, "drop-in with-acls"),
    (Compatibility::adapts_policy_to_mc, "mc+from-minio"),
    (Compatibility::reports_failed_withdrawals, "mc"),
    (Compatibility::reports_remaining_public_grants, "mc-version"),
    (Compatibility::accepts_missing_foreign_versions, "imported"),
];

const ALREADY_OWNED: BucketRecreation = BucketRecreation::Fails(Code::BucketAlreadyOwnedByYou);

const fn imported(is_minio: bool, accepts_acls: bool) -> BucketOrigin {
    BucketOrigin::Imported {
        is_minio,
        accepts_acls,
    }
}

fn headers(user_agents: &[&[u8]]) -> HeaderMap {
    let value = |bytes| (header::USER_AGENT, HeaderValue::from_bytes(bytes).unwrap());
    user_agents.iter().copied().map(value).collect()
}

/// Returns every combination of mode, dialect, client and origin, with its labels.
fn combinations() -> Vec<(String, Compatibility)> {
    let mut all = Vec::new();
    for (mode_label, mode) in MODES {
        for dialect in [Dialect::Aws, Dialect::Ceph] {
            for (client_labels, user_agent) in CLIENTS {
                for (origin_labels, origin) in ORIGINS {
                    let labels = [mode_label, dialect.as_str(), client_labels, origin_labels];
                    let value = Compatibility::new(mode, dialect)
                        .for_client(&headers(&[user_agent.as_bytes()]))
                        .for_bucket(origin);
                    all.push((labels.join(" "), value));
                }
            }
        }
    }
    all
}

#[test]
fn each_decision_is_true_exactly_in_the_cases_of_its_row() {
    for (labels, value) in combinations() {
        let has = |wanted| labels.split(' ').any(|label| label == wanted);
        for (row, (decision, cases)) in TABLE.iter().enumerate() {
            let expected = cases.split(' ').any(|case| case.split('+').all(has));
            assert_eq!(decision(value), expected, "row {row} ({cases}): {labels}");
        }
    }
}

#[test]
fn every_decision_has_a_row() {
    let table = include_str!("tests.rs");
    let functions = include_str!("../compatibility.rs")
        .lines()
        .map(|line| line.trim().replace("const ", ""));
    for function in functions {
        if let Some((name, _)) = function
            .strip_prefix("pub fn ")
            .and_then(|rest| rest.split_once('('))
        {
            let is_decision = !["new", "for_client", "for_bucket", "dialect"].contains(&name);
            assert!(!is_decision || table.contains(name), "{name}");
        }
    }
}

#[test]
fn only_mountpoint_is_recognized_in_a_second_header_or_beside_other_scripts() {
    let client = |user_agents: &[&[u8]]| Client::of(&headers(user_agents));
    let mountpoint = client(&[b"mountpoint-s3"]);
    assert_ne!(mountpoint, Client::default());
    assert_eq!(client(&[]), Client::default());
    assert_eq!(client(&[b"proxy", MC.as_bytes()]), Client::default());
    assert_eq!(client(&[b"proxy", b"mountpoint-s3"]), mountpoint);
    assert_eq!(
        client(&["\u{e9} mc/1 mountpoint-s3".as_bytes()]),
        mountpoint
    );
    assert_eq!(client(&[b"mountpoint-s3", b"\xff"]), Client::default());
}

#[test]
fn value_fits_into_a_register() {
    assert!(size_of::<Compatibility>() <= 8);
}
