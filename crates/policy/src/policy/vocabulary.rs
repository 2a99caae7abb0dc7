//! S3 actions and condition keys that bucket policies may name.
//!
//! Source: AWS, "Service Authorization Reference", "Actions, resources, and condition keys for Amazon S3".
//! Actions on jobs, access points, access grants and accounts are left out, because statements about buckets
//! and objects cannot name them.

use std::sync::LazyLock;

use crate::context::{Context, normalize_key};
use crate::resource::{Resource, ResourceKind};

use super::pattern::{Case, Pattern};

const SERVICE_ACTIONS: &[&str] = &["ListAllMyBuckets"];

/// Actions that only MinIO accepts in a bucket policy. A grant of one of them allows nothing.
pub(super) const MINIO_ACTIONS: &[&str] = &[
    "s3:DeleteBucketCors",
    "s3:ForceDeleteBucket",
    "s3:HeadBucket",
    "s3:ListAllMyBuckets",
    "s3:ListenBucketNotification",
    "s3:ListenNotification",
    "s3:PutObjectFanOut",
    "s3:ResetBucketReplicationState",
];

const BUCKET_ACTIONS: &[&str] = &[
    "CreateBucket",
    "CreateBucketMetadataTableConfiguration",
    "DeleteBucket",
    "DeleteBucketMetadataTableConfiguration",
    "DeleteBucketPolicy",
    "DeleteBucketWebsite",
    "GetAccelerateConfiguration",
    "GetAnalyticsConfiguration",
    "GetBucketAbac",
    "GetBucketAcl",
    "GetBucketCORS",
    "GetBucketDefaultStorageClass",
    "GetBucketLocation",
    "GetBucketLogging",
    "GetBucketMetadataTableConfiguration",
    "GetBucketNotification",
    "GetBucketObjectLockConfiguration",
    "GetBucketOwnershipControls",
    "GetBucketPolicy",
    "GetBucketPolicyStatus",
    "GetBucketPublicAccessBlock",
    "GetBucketRequestPayment",
    "GetBucketTagging",
    "GetBucketVersioning",
    "GetBucketWebsite",
    "GetEncryptionConfiguration",
    "GetIntelligentTieringConfiguration",
    "GetInventoryConfiguration",
    "GetLifecycleConfiguration",
    "GetMetricsConfiguration",
    "GetReplicationConfiguration",
    "ListBucket",
    "ListBucketMultipartUploads",
    "ListBucketVersions",
    "ListTagsForResource",
    "PauseReplication",
    "PutAccelerateConfiguration",
    "PutAnalyticsConfiguration",
    "PutBucketAbac",
    "PutBucketAcl",
    "PutBucketCORS",
    "PutBucketDefaultStorageClass",
    "PutBucketLogging",
    "PutBucketNotification",
    "PutBucketObjectLockConfiguration",
    "PutBucketOwnershipControls",
    "PutBucketPolicy",
    "PutBucketPublicAccessBlock",
    "PutBucketRequestPayment",
    "PutBucketTagging",
    "PutBucketVersioning",
    "PutBucketWebsite",
    "PutEncryptionConfiguration",
    "PutIntelligentTieringConfiguration",
    "PutInventoryConfiguration",
    "PutLifecycleConfiguration",
    "PutMetricsConfiguration",
    "PutReplicationConfiguration",
    "TagResource",
    "UntagResource",
    "UpdateBucketMetadataAnnotationTableConfiguration",
    "UpdateBucketMetadataInventoryTableConfiguration",
    "UpdateBucketMetadataJournalTableConfiguration",
];

const OBJECT_ACTIONS: &[&str] = &[
    "AbortMultipartUpload",
    "BypassGovernanceRetention",
    "DeleteObject",
    "DeleteObjectAnnotation",
    "DeleteObjectTagging",
    "DeleteObjectVersion",
    "DeleteObjectVersionTagging",
    "GetObject",
    "GetObjectAcl",
    "GetObjectAnnotation",
    "GetObjectAttributes",
    "GetObjectLegalHold",
    "GetObjectRetention",
    "GetObjectTagging",
    "GetObjectTorrent",
    "GetObjectVersion",
    "GetObjectVersionAcl",
    "GetObjectVersionAttributes",
    "GetObjectVersionForReplication",
    "GetObjectVersionTagging",
    "GetObjectVersionTorrent",
    "InitiateReplication",
    "ListMultipartUploadParts",
    "ListObjectAnnotations",
    "ObjectOwnerOverrideToBucketOwner",
    "PutObject",
    "PutObjectAcl",
    "PutObjectAnnotation",
    "PutObjectLegalHold",
    "PutObjectRetention",
    "PutObjectTagging",
    "PutObjectVersionAcl",
    "PutObjectVersionTagging",
    "ReplicateDelete",
    "ReplicateObject",
    "ReplicateTags",
    "RestoreObject",
    "UpdateObjectEncryption",
];

/// Set of actions whose requests can have a given condition key.
enum KeyScope {
    AllActions,
    /// Only the listed actions.
    Actions(&'static [&'static str]),
    /// No action that a bucket policy can name.
    Never,
}

const WITH_ACL: &[&str] = &[
    "BypassGovernanceRetention",
    "CreateBucket",
    "PutBucketAcl",
    "PutObject",
    "PutObjectAcl",
    "PutObjectVersionAcl",
];
const WITH_COPY: &[&str] = &["BypassGovernanceRetention", "PutObject"];
const WITH_ENCRYPTION: &[&str] = &[
    "BypassGovernanceRetention",
    "PutObject",
    "ReplicateObject",
    "UpdateObjectEncryption",
];
const WITH_LISTING: &[&str] = &["ListBucket", "ListBucketVersions"];
const WITH_NEW_TAGS: &[&str] = &[
    "BypassGovernanceRetention",
    "PutObject",
    "PutObjectTagging",
    "PutObjectVersionTagging",
];
const WITH_RETENTION: &[&str] = &["PutObject", "PutObjectRetention"];
const WITH_TAGS: &[&str] = &[
    "DeleteObjectTagging",
    "DeleteObjectVersionTagging",
    "GetObject",
    "GetObjectAcl",
    "GetObjectAttributes",
    "GetObjectTagging",
    "GetObjectVersion",
    "GetObjectVersionAcl",
    "GetObjectVersionAttributes",
    "GetObjectVersionTagging",
    "PutObjectAcl",
    "PutObjectTagging",
    "PutObjectVersionAcl",
    "PutObjectVersionTagging",
];
const WITH_VERSION: &[&str] = &[
    "DeleteObjectVersion",
    "DeleteObjectVersionTagging",
    "GetObjectVersion",
    "GetObjectVersionAcl",
    "GetObjectVersionAttributes",
    "GetObjectVersionTagging",
    "GetObjectVersionTorrent",
    "PutObjectVersionAcl",
    "PutObjectVersionTagging",
];

/// S3 condition keys in lowercase, each with the actions that it applies to. An entry that ends in a slash is
/// a prefix, which a policy completes with a tag key.
const KEYS: &[(&str, KeyScope)] = &[
    ("s3:accessgrantsinstancearn", KeyScope::AllActions),
    ("s3:accesspointnetworkorigin", KeyScope::AllActions),
    ("s3:accesspointtag/", KeyScope::AllActions),
    ("s3:authtype", KeyScope::AllActions),
    ("s3:buckettag/", KeyScope::AllActions),
    ("s3:dataaccesspointaccount", KeyScope::AllActions),
    ("s3:dataaccesspointarn", KeyScope::AllActions),
    ("s3:delimiter", KeyScope::Actions(WITH_LISTING)),
    (
        "s3:destinationregion",
        KeyScope::Actions(&["PauseReplication"]),
    ),
    ("s3:existingjoboperation", KeyScope::Never),
    ("s3:existingjobpriority", KeyScope::Never),
    ("s3:existingobjecttag/", KeyScope::Actions(WITH_TAGS)),
    (
        "s3:if-match",
        KeyScope::Actions(&["DeleteObject", "PutObject"]),
    ),
    ("s3:if-none-match", KeyScope::Actions(&["PutObject"])),
    (
        "s3:inventoryaccessibleoptionalfields",
        KeyScope::Actions(&["PutInventoryConfiguration"]),
    ),
    (
        "s3:isreplicationpauserequest",
        KeyScope::Actions(&["PutReplicationConfiguration"]),
    ),
    ("s3:jobsuspendedcause", KeyScope::Never),
    (
        "s3:locationconstraint",
        KeyScope::Actions(&["CreateBucket"]),
    ),
    ("s3:max-keys", KeyScope::Actions(WITH_LISTING)),
    (
        "s3:object-lock-legal-hold",
        KeyScope::Actions(&["PutObject", "PutObjectLegalHold"]),
    ),
    ("s3:object-lock-mode", KeyScope::Actions(WITH_RETENTION)),
    (
        "s3:object-lock-remaining-retention-days",
        KeyScope::Actions(WITH_RETENTION),
    ),
    (
        "s3:object-lock-retain-until-date",
        KeyScope::Actions(WITH_RETENTION),
    ),
    (
        "s3:objectcreationoperation",
        KeyScope::Actions(&["PutObject"]),
    ),
    ("s3:prefix", KeyScope::Actions(WITH_LISTING)),
    ("s3:requestjoboperation", KeyScope::Never),
    ("s3:requestjobpriority", KeyScope::Never),
    ("s3:requestobjecttag/", KeyScope::Actions(WITH_NEW_TAGS)),
    ("s3:requestobjecttagkeys", KeyScope::Actions(WITH_NEW_TAGS)),
    ("s3:resourceaccount", KeyScope::AllActions),
    // Ceph's name for the tags of the bucket.
    ("s3:resourcetag/", KeyScope::AllActions),
    ("s3:signatureage", KeyScope::AllActions),
    ("s3:signatureversion", KeyScope::AllActions),
    ("s3:tlsversion", KeyScope::AllActions),
    ("s3:versionid", KeyScope::Actions(WITH_VERSION)),
    ("s3:x-amz-acl", KeyScope::Actions(WITH_ACL)),
    (
        "s3:x-amz-bucket-namespace",
        KeyScope::Actions(&["CreateBucket"]),
    ),
    ("s3:x-amz-content-sha256", KeyScope::AllActions),
    ("s3:x-amz-copy-source", KeyScope::Actions(WITH_COPY)),
    ("s3:x-amz-grant-full-control", KeyScope::Actions(WITH_ACL)),
    ("s3:x-amz-grant-read", KeyScope::Actions(WITH_ACL)),
    ("s3:x-amz-grant-read-acp", KeyScope::Actions(WITH_ACL)),
    ("s3:x-amz-grant-write", KeyScope::Actions(WITH_ACL)),
    ("s3:x-amz-grant-write-acp", KeyScope::Actions(WITH_ACL)),
    ("s3:x-amz-metadata-directive", KeyScope::Actions(WITH_COPY)),
    (
        "s3:x-amz-object-ownership",
        KeyScope::Actions(&["CreateBucket"]),
    ),
    (
        "s3:x-amz-server-side-encryption",
        KeyScope::Actions(WITH_ENCRYPTION),
    ),
    (
        "s3:x-amz-server-side-encryption-aws-kms-key-id",
        KeyScope::Actions(WITH_ENCRYPTION),
    ),
    (
        "s3:x-amz-server-side-encryption-customer-algorithm",
        KeyScope::Actions(WITH_ENCRYPTION),
    ),
    (
        "s3:x-amz-storage-class",
        KeyScope::Actions(&[
            "BypassGovernanceRetention",
            "PutObject",
            "PutObjectAcl",
            "PutObjectVersionAcl",
        ]),
    ),
    (
        "s3:x-amz-website-redirect-location",
        KeyScope::Actions(WITH_COPY),
    ),
];

/// Returns the full names of all actions of S3, including the one that concerns no bucket.
pub(crate) fn s3_action_names() -> impl Iterator<Item = &'static str> {
    static NAMES: LazyLock<Vec<String>> = LazyLock::new(|| {
        let names = [BUCKET_ACTIONS, OBJECT_ACTIONS, SERVICE_ACTIONS].concat();
        names.iter().map(|name| format!("s3:{name}")).collect()
    });
    NAMES.iter().map(String::as_str)
}

/// Whether the action with this name, without `s3:`, is for this kind of resource.
pub(crate) fn s3_action_applies_to(name: &str, resource: Resource<'_>) -> bool {
    let names = match resource {
        Resource::Service => SERVICE_ACTIONS,
        Resource::Bucket(_) => BUCKET_ACTIONS,
        Resource::Object(..) => OBJECT_ACTIONS,
        Resource::Arn(_) => &[],
    };
    names.contains(&name)
}

/// Kind of resource on which an action is decided.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Target {
    Bucket,
    Object,
    AllBuckets,
    /// Resource of another service than S3.
    OtherService,
    /// Any resource: the action is not Cairn's, or its resource varies.
    Unknown,
}

impl Target {
    pub(super) const ALL: [Self; 5] = [
        Self::Bucket,
        Self::Object,
        Self::AllBuckets,
        Self::OtherService,
        Self::Unknown,
    ];

    /// Returns the resource that an action needs, as a part of a message.
    pub(super) const fn advice(self) -> &'static str {
        match self {
            Self::Bucket => "it needs a bucket, such as arn:aws:s3:::BUCKET",
            Self::Object => "it needs objects, such as arn:aws:s3:::BUCKET/*",
            Self::AllBuckets | Self::Unknown => "it needs \"*\"",
            Self::OtherService => "it needs \"*\" or an ARN of its own service",
        }
    }
}

/// Returns the kind of resource of an action, by its full name in the usual case.
pub(super) fn target(action: &str) -> Target {
    match action.split_once(':') {
        Some(("s3", name)) if OBJECT_ACTIONS.contains(&name) => Target::Object,
        Some(("s3", name)) if BUCKET_ACTIONS.contains(&name) => Target::Bucket,
        Some(("s3", name)) if SERVICE_ACTIONS.contains(&name) => Target::AllBuckets,
        Some(("s3" | "admin", _)) | None => Target::Unknown,
        Some(_) => Target::OtherService,
    }
}

/// Returns the actions that a pattern such as `s3:Get*` or `*` matches, with the kind of their resource.
pub(super) fn actions(pattern: &Pattern) -> Vec<(&'static str, ResourceKind)> {
    let context = Context::new();
    let matches =
        |name: &str| pattern.matches(&format!("s3:{name}"), &context, Case::Ignored) == Some(true);
    let of = |names: &'static [&'static str], kind| names.iter().map(move |name| (*name, kind));
    of(BUCKET_ACTIONS, ResourceKind::Bucket)
        .chain(of(OBJECT_ACTIONS, ResourceKind::Object))
        .filter(|(name, _)| matches(name))
        .collect()
}

/// Whether the parser accepts a condition key: any global key (`aws:…`), or a key of S3 that applies to
/// buckets or objects.
pub(super) fn is_key(key: &str) -> bool {
    let key = normalize_key(key);
    if let Some(name) = key.strip_prefix("aws:") {
        return !name.is_empty();
    }
    scope_of(&key).is_some_and(|scope| !matches!(scope, KeyScope::Never))
}

/// Whether requests for an action can have a condition key. Always true for global keys.
pub(super) fn has_key(action: &str, key: &str) -> bool {
    match scope_of(&normalize_key(key)) {
        Some(KeyScope::Actions(actions)) => actions.contains(&action),
        Some(KeyScope::Never) => false,
        Some(KeyScope::AllActions) | None => true,
    }
}

fn scope_of(key: &str) -> Option<&'static KeyScope> {
    let matches = |name: &str| match name.strip_suffix('/') {
        Some(name) => key
            .split_once('/')
            .is_some_and(|(prefix, tag)| prefix == name && !tag.is_empty()),
        None => key == name,
    };
    KEYS.iter()
        .find(|(name, _)| matches(name))
        .map(|(_, scope)| scope)
}

#[cfg(test)]
mod tests {
    use super::super::pattern::PatternSyntax;
    use super::*;

    fn named(pattern: &str) -> Vec<(&'static str, ResourceKind)> {
        let syntax = PatternSyntax {
            has_wildcards: true,
            has_variables: false,
        };
        actions(&Pattern::parse(pattern, syntax))
    }

    #[test]
    fn action_patterns_are_case_insensitive() {
        assert_eq!(named("s3:getobject"), [("GetObject", ResourceKind::Object)]);
        assert_eq!(
            named("s3:ListBucketVers*"),
            [("ListBucketVersions", ResourceKind::Bucket)]
        );
        assert_eq!(
            named("*").len(),
            BUCKET_ACTIONS.len() + OBJECT_ACTIONS.len()
        );
        assert_eq!(named("s3:*").len(), named("*").len());
        assert_eq!(named("s3:HeadObject"), []);
    }

    #[test]
    fn actions_are_unique_and_condition_keys_name_existing_actions() {
        let mut all: Vec<&str> = BUCKET_ACTIONS
            .iter()
            .chain(OBJECT_ACTIONS)
            .copied()
            .collect();
        let count = all.len();
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), count);
        for (key, scope) in KEYS {
            assert_eq!(*key, key.to_ascii_lowercase());
            if let KeyScope::Actions(actions) = scope {
                for action in *actions {
                    assert!(all.contains(action), "{key}: {action}");
                }
            }
        }
    }

    #[test]
    fn global_and_s3_condition_keys_are_accepted() {
        for good in [
            "aws:SourceIp",
            "S3:Prefix",
            "s3:ExistingObjectTag/a/b",
            "AWS:x",
            "s3:VersionId",
        ] {
            assert!(is_key(good), "{good}");
        }
        for bad in [
            "",
            "aws:",
            "prefix",
            "s3:pre",
            "ec2:Vpc",
            "s3:ExistingObjectTag",
            "s3:ExistingObjectTag/",
            "s3:RequestJobPriority",
        ] {
            assert!(!is_key(bad), "{bad}");
        }
        assert!(has_key("ListBucket", "s3:prefix"));
        assert!(!has_key("GetObject", "s3:prefix"));
        assert!(has_key("GetObject", "aws:SourceIp"));
        assert!(has_key("GetObject", "s3:ExistingObjectTag/x"));
    }
}
