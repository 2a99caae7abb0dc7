//! Names of actions and condition keys that exist, and the name that a misspelt one probably means.

use std::collections::HashMap;
use std::sync::LazyLock;

use super::usable::{self, GLOBAL_KEYS, IDENTITY_KEYS, SOURCE_KEYS};
use super::vocabulary::s3_action_names;

/// Operations of S3 that people take for actions, after the action that decides them.
const OPERATIONS: [(&str, &str); 14] = [
    ("s3:GetObject", "HeadObject SelectObjectContent"),
    (
        "s3:PutObject",
        "CompleteMultipartUpload CopyObject CreateMultipartUpload PostObject UploadPart UploadPartCopy",
    ),
    ("s3:ListAllMyBuckets", "ListBuckets"),
    ("s3:ListBucket", "ListObject ListObjects ListObjectsV2"),
    ("s3:ListBucketMultipartUploads", "ListMultipartUploads"),
    ("s3:ListBucketVersions", "ListObjectVersions"),
    ("s3:ListMultipartUploadParts", "ListParts"),
    (
        "s3:PutBucketOwnershipControls",
        "DeleteBucketOwnershipControls",
    ),
    (
        "s3:PutBucketPublicAccessBlock",
        "DeletePublicAccessBlock PutPublicAccessBlock",
    ),
    ("s3:PutBucketTagging", "DeleteBucketTagging"),
    ("s3:GetEncryptionConfiguration", "GetBucketEncryption"),
    (
        "s3:PutEncryptionConfiguration",
        "DeleteBucketEncryption PutBucketEncryption",
    ),
    (
        "s3:GetLifecycleConfiguration",
        "GetBucketLifecycle GetBucketLifecycleConfiguration",
    ),
    (
        "s3:PutLifecycleConfiguration",
        "DeleteBucketLifecycle PutBucketLifecycle PutBucketLifecycleConfiguration",
    ),
];

/// Services of which all actions are listed. MinIO keeps adding to `admin`.
const COMPLETE_SERVICES: [&str; 6] = ["cairn", "iam", "kms", "s3", "sns", "sts"];

/// Prefixes that no other service of AWS with the same actions or keys resembles.
const DISTINCT_PREFIXES: [&str; 5] = ["admin", "aws", "cairn", "iam", "s3"];

/// Key of AWS that Cairn lacks, and that is spelt almost like `aws:SourceIp`.
const VPC_KEY: &str = "aws:SourceVpc";

/// Full names of all actions, those of buckets and objects first.
static ACTIONS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let own = s3_action_names().map(str::to_owned);
    own.chain(read(include_str!("names/actions.txt"))).collect()
});

/// Entries of [`ACTIONS`] by their lowercase form.
static ACTIONS_BY_NAME: LazyLock<HashMap<String, &'static str>> = LazyLock::new(|| {
    let names = ACTIONS.iter().map(String::as_str);
    names
        .map(|name| (name.to_ascii_lowercase(), name))
        .collect()
});

/// Condition keys that some requests have.
static KEYS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let global = GLOBAL_KEYS.iter().chain(&IDENTITY_KEYS).chain(&SOURCE_KEYS);
    let global = global.map(ToString::to_string);
    global.chain(read(include_str!("names/keys.txt"))).collect()
});

/// Name that no request has.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct UnknownName {
    /// Name that was probably intended.
    pub(super) meant: Option<String>,
}

/// Returns the full names of the actions of AWS, MinIO and Cairn.
pub(super) fn actions() -> impl Iterator<Item = &'static str> {
    ACTIONS.iter().map(String::as_str)
}

/// Returns the action with this name in any case.
pub(super) fn action(name: &str) -> Option<&'static str> {
    ACTIONS_BY_NAME.get(&name.to_ascii_lowercase()).copied()
}

/// Whether actions with the prefix of this one are listed, so that [`unknown_action`] searches them.
pub(super) fn has_listed_service(action: &str) -> bool {
    let mut services = COMPLETE_SERVICES.iter().chain(&["admin"]);
    services.any(|service| service.eq_ignore_ascii_case(prefix(action)))
}

/// Judges an action, or a pattern, that matches none of [`actions`]. `None` if it may be real all the same.
pub(super) fn unknown_action(typed: &str) -> Option<UnknownName> {
    let lowercase = typed.to_ascii_lowercase();
    let plain = lowercase.replace(['*', '?'], "");
    let (service, name) = plain.split_once(':').unwrap_or(("s3", &plain));
    let is_complete = COMPLETE_SERVICES.contains(&service);
    let meant = if has_listed_service(service) {
        let is_named = |operation: &str| service == "s3" && operation.eq_ignore_ascii_case(name);
        let mut operations = OPERATIONS.iter();
        let operation = operations.find(|(_, names)| names.split(' ').any(is_named));
        let of_service = actions().filter(|action| prefix(action) == service);
        let similar = || closest(&format!("{service}:{name}"), of_service);
        operation.map(|(action, _)| *action).or_else(similar)
    } else {
        similar_prefixes(service).find_map(|service| action(&format!("{service}:{name}")))
    };
    (is_complete || meant.is_some()).then(|| UnknownName {
        meant: meant.map(str::to_owned),
    })
}

/// Judges a condition key. `None` if requests can have it, or if it may belong to an identity provider or to
/// another service.
pub(super) fn unknown_key(typed: &str) -> Option<UnknownName> {
    let keys = || KEYS.iter().map(String::as_str);
    if usable::is_supported(typed) || keys().any(|key| usable::is_among(typed, &[key])) {
        return None;
    }
    if typed.eq_ignore_ascii_case(VPC_KEY) {
        return Some(UnknownName { meant: None });
    }
    let (general, tag) = match typed.split_once('/') {
        Some((name, tag)) => (format!("{name}/KEY"), Some(tag)),
        None => (typed.to_owned(), None),
    };
    let lowercase = general.to_ascii_lowercase();
    let (service, name) = lowercase.split_once(':').unwrap_or(("", &lowercase));
    let is_complete = matches!(service, "aws" | "s3") || !typed.contains(':');
    let has_name = |key: &&str| {
        let own = key.split([':', '/']).nth(1).unwrap_or_default();
        own.eq_ignore_ascii_case(name.trim_end_matches("/key"))
    };
    let meant = if is_complete {
        keys().find(has_name).or_else(|| closest(&general, keys()))
    } else if matches!(service, "iam" | "kms" | "sts") && !name.contains(':') {
        closest(&general, keys().filter(|key| prefix(key) == service))
    } else {
        let mut named = keys().filter(has_name);
        named.find(|key| similar_prefixes(service).any(|similar| similar == prefix(key)))
    };
    (is_complete || meant.is_some()).then(|| UnknownName {
        meant: meant.map(|key| match (key.strip_suffix("/KEY"), tag) {
            (Some(name), Some(tag)) if !tag.is_empty() => format!("{name}/{tag:.128}"),
            _ => key.to_owned(),
        }),
    })
}

/// Returns the name that differs least from `typed`, if only in a few letters. Case is ignored.
pub(super) fn closest<'a>(typed: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let typos_max = if typed.len() < 20 { 2 } else { 3 };
    let typed = typed.to_ascii_lowercase();
    names
        .filter(|name| name.len().abs_diff(typed.len()) <= typos_max)
        .map(|name| {
            (
                strsim::osa_distance(&typed, &name.to_ascii_lowercase()),
                name,
            )
        })
        .filter(|(typos, _)| *typos <= typos_max)
        .min_by_key(|(typos, _)| *typos)
        .map(|(_, name)| name)
}

/// Returns the end of a sentence that proposes a name; empty if there is none.
pub(super) fn proposal(meant: Option<&str>) -> String {
    meant.map_or_else(String::new, |name| format!("; did you mean {name}?"))
}

/// Returns the part of an action or a key before its colon.
fn prefix(name: &str) -> &str {
    name.split(':').next().unwrap_or_default()
}

fn similar_prefixes(typed: &str) -> impl Iterator<Item = &'static str> {
    let is_similar = move |known: &&str| {
        known.len().abs_diff(typed.len()) <= 1 && strsim::osa_distance(typed, known) == 1
    };
    DISTINCT_PREFIXES.into_iter().filter(is_similar)
}

/// Returns the full names in a list whose lines have a prefix and names.
fn read(list: &str) -> impl Iterator<Item = String> {
    let lines = list.lines().filter(|line| !line.starts_with('#'));
    lines
        .filter_map(|line| line.split_once(' '))
        .flat_map(|(prefix, names)| names.split(' ').map(move |name| format!("{prefix}:{name}")))
}
