//! MinIO's actions, and the actions that the same requests need on Cairn.

use std::collections::BTreeSet;

use cairn_policy::policy::matches_wildcards;

use super::source::{Changes, Statement, TranslateError};

/// MinIO's actions on buckets and on the server.
pub(super) const ON_BUCKETS: &str = "\
    s3:CreateBucket s3:DeleteBucket s3:DeleteBucketCors s3:DeleteBucketPolicy s3:ForceDeleteBucket \
    s3:GetBucketCors s3:GetBucketLocation s3:GetBucketNotification s3:GetBucketObjectLockConfiguration \
    s3:GetBucketPolicy s3:GetBucketPolicyStatus s3:GetBucketTagging s3:GetBucketVersioning \
    s3:GetEncryptionConfiguration s3:GetLifecycleConfiguration s3:GetReplicationConfiguration \
    s3:HeadBucket s3:ListAllMyBuckets s3:ListBucket s3:ListBucketMultipartUploads s3:ListBucketVersions \
    s3:ListenBucketNotification s3:ListenNotification s3:PutBucketCors s3:PutBucketNotification \
    s3:PutBucketObjectLockConfiguration s3:PutBucketPolicy s3:PutBucketTagging s3:PutBucketVersioning \
    s3:PutEncryptionConfiguration s3:PutLifecycleConfiguration s3:PutReplicationConfiguration \
    s3:ResetBucketReplicationState";

/// MinIO's actions on objects.
pub(super) const ON_OBJECTS: &str = "\
    s3:AbortMultipartUpload s3:BypassGovernanceRetention s3:DeleteObject s3:DeleteObjectTagging \
    s3:DeleteObjectVersion s3:DeleteObjectVersionTagging s3:GetObject s3:GetObjectAttributes \
    s3:GetObjectLegalHold s3:GetObjectRetention s3:GetObjectTagging s3:GetObjectVersion \
    s3:GetObjectVersionAttributes s3:GetObjectVersionForReplication s3:GetObjectVersionTagging \
    s3:ListMultipartUploadParts s3:PutObject s3:PutObjectFanOut s3:PutObjectLegalHold \
    s3:PutObjectRetention s3:PutObjectTagging s3:PutObjectVersionTagging s3:ReplicateDelete \
    s3:ReplicateObject s3:ReplicateTags s3:RestoreObject";

/// Actions that allow no request on MinIO, but would on Cairn.
const WITHOUT_EFFECT: &str = "\
    s3:DeleteObjectVersion s3:DeleteObjectVersionTagging s3:GetObjectVersion s3:GetObjectVersionTagging \
    s3:PutObjectVersionTagging";

/// Settings of buckets that MinIO lacks. Whoever may not read the policy may not read these.
const READ_SETTINGS: &str = "\
    s3:GetAnalyticsConfiguration s3:GetBucketAbac s3:GetBucketDefaultStorageClass \
    s3:GetBucketMetadataTableConfiguration s3:GetBucketOwnershipControls s3:GetBucketPublicAccessBlock \
    s3:GetIntelligentTieringConfiguration s3:GetInventoryConfiguration s3:GetMetricsConfiguration";

/// Settings of buckets that MinIO lacks, some of which open a bucket as its policy can.
const CHANGE_SETTINGS: &str = "\
    s3:PutAccelerateConfiguration s3:PutBucketLogging s3:PutBucketOwnershipControls \
    s3:PutBucketPublicAccessBlock s3:PutBucketRequestPayment s3:PutBucketWebsite s3:DeleteBucketWebsite \
    s3:PutMetricsConfiguration";

/// Actions of MinIO, each with the actions of Cairn that it includes, and those that only its denial includes.
const INCLUDED: [(&str, &str, &str); 12] = [
    ("s3:DeleteBucketCors", "", "s3:PutBucketCors"),
    ("s3:DeleteObject", "s3:DeleteObjectVersion", ""),
    (
        "s3:DeleteObjectTagging",
        "s3:DeleteObjectVersionTagging",
        "",
    ),
    (
        "s3:GetBucketPolicy",
        "s3:GetAccelerateConfiguration s3:GetBucketAcl s3:GetBucketLogging s3:GetBucketRequestPayment \
         s3:GetBucketWebsite s3:GetObjectAcl s3:GetObjectVersionAcl",
        READ_SETTINGS,
    ),
    ("s3:GetBucketTagging", "", "s3:ListTagsForResource"),
    (
        "s3:GetObject",
        "s3:GetObjectVersion",
        "s3:GetObjectVersionForReplication",
    ),
    ("s3:GetObjectTagging", "s3:GetObjectVersionTagging", ""),
    ("s3:ListBucket", "s3:ListBucketVersions", ""),
    ("s3:PutBucketPolicy", "s3:PutBucketAcl", CHANGE_SETTINGS),
    ("s3:PutBucketTagging", "", "s3:TagResource s3:UntagResource"),
    ("s3:PutObject", "", "s3:PutObjectAcl s3:PutObjectVersionAcl"),
    ("s3:PutObjectTagging", "s3:PutObjectVersionTagging", ""),
];

/// Prefixes of actions that belong to other APIs on MinIO than on Cairn.
const OTHER_SERVICES: [&str; 4] = ["kms:", "sts:", "s3express:", "s3tables:"];

const BUCKET_LIST: &str = "the list of buckets is denied with s3:ListAllMyBuckets; MinIO still lists the accessible buckets";
pub(super) const MISSING_OBJECT: &str =
    "404 for a missing object needs s3:ListBucket; on MinIO, it needs s3:GetObject";

/// Actions whose denial has a further effect on Cairn.
const WIDER_DENIALS: [(&str, &str); 7] = [
    (
        "s3:DeleteObjectVersion",
        "lifecycle rules cannot be set if they would make a denied deletion",
    ),
    (
        "s3:GetObject",
        "notifications and replication may be refused for objects whose reading is denied",
    ),
    (
        "s3:GetObjectTagging",
        "copies with tags are denied where s3:GetObjectTagging is",
    ),
    ("s3:ListAllMyBuckets", BUCKET_LIST),
    ("s3:ListBucket", MISSING_OBJECT),
    (
        "s3:ListBucketVersions",
        "the list of versions is denied if s3:ListBucket or s3:ListBucketVersions is",
    ),
    (
        "s3:PutObjectTagging",
        "uploads and copies with tags are denied where s3:PutObjectTagging is",
    ),
];

/// Whether a statement covers all of MinIO's actions of S3.
pub(super) fn covers_s3(source: &Statement) -> bool {
    known().all(|action| source.covers(action))
}

/// Whether an action that `of_s3` has returned concerns objects.
pub(super) fn is_on_objects(action: &str) -> bool {
    contains(ON_OBJECTS, action) || (action.contains("Object") && action.ends_with("Acl"))
}

/// Whether a translation adds `action` to a grant of one of `granted`.
pub(super) fn is_added(action: &str, granted: &[String]) -> bool {
    INCLUDED
        .iter()
        .any(|(base, added, _)| contains(added, action) && granted.iter().any(|name| name == base))
}

/// Returns the actions of S3 that the statement must have on Cairn.
pub(super) fn of_s3(source: &Statement, changes: &mut Changes) -> BTreeSet<&'static str> {
    let mut actions: BTreeSet<_> = known().filter(|action| is_kept(source, action)).collect();
    let is_partial = !covers_s3(source);
    for (action, always, in_denials) in INCLUDED {
        if !source.covers(action) {
            continue;
        }
        let further = [always, if source.is_denial { in_denials } else { "" }];
        let further = further.into_iter().flat_map(str::split_whitespace);
        let added: Vec<_> = further
            .filter(|name| actions.insert(name) && !source.covers(name))
            .collect();
        if is_partial && !added.is_empty() {
            changes.rewritten(format!("{action} includes {}", added.join(", ")));
        }
    }
    if !source.actions.is_negated {
        let written = &source.actions.patterns;
        if written.contains("s3:GetObjectVersion") && !written.contains("s3:GetObject") {
            changes.rewritten("s3:GetObjectVersion includes s3:GetObject");
        }
        for action in WITHOUT_EFFECT
            .split(' ')
            .filter(|action| source.covers(action))
        {
            if !actions.contains(action) {
                changes.rewritten(format!("removed {action}, which allows nothing on MinIO"));
            } else if action != "s3:DeleteObjectVersion"
                && !source.covers(&action.replace("Version", ""))
            {
                changes.differs(format!("the denial of {action} has no effect on MinIO"));
            }
        }
    }
    actions
}

/// Reports the further effects of denying these actions.
pub(super) fn report_denial(
    source: &Statement,
    is_denied: impl Fn(&str) -> bool,
    changes: &mut Changes,
) {
    for (action, effect) in WIDER_DENIALS {
        let is_new = match action {
            "s3:ListAllMyBuckets" => source.covers_server(),
            "s3:GetObjectTagging" | "s3:ListBucket" => !source.covers("s3:GetObject"),
            "s3:ListBucketVersions" => !(source.covers(action) && source.covers("s3:ListBucket")),
            "s3:PutObjectTagging" => !source.covers("s3:PutObject"),
            // These effects concern whoever configures a bucket, not unsigned requests.
            _ => source.principals.is_none(),
        };
        if is_new && is_denied(action) {
            changes.differs(effect);
        }
    }
}

/// Returns the actions outside S3 that the statement must have on Cairn. They apply to all resources.
pub(super) fn outside_s3<'a>(
    source: &'a Statement,
    changes: &mut Changes,
) -> Result<BTreeSet<&'a str>, TranslateError> {
    let mut actions = BTreeSet::new();
    for pattern in &source.actions.patterns {
        let is_admin = pattern.starts_with("admin:");
        if !is_admin
            && !OTHER_SERVICES
                .iter()
                .any(|prefix| pattern.starts_with(prefix))
        {
            let has_service = pattern == "*" || pattern.starts_with("s3:");
            if !has_service || !known().any(|action| matches_wildcards(pattern, action)) {
                return Err(TranslateError::Unsupported("action", pattern.clone()));
            }
        } else if is_admin {
            actions.insert(pattern.as_str());
        } else if !source.actions.is_negated && source.is_denial {
            changes.differs(format!(
                "the denial of {pattern} applies to Cairn's own actions of that name"
            ));
            actions.insert(pattern);
        } else {
            changes.rewritten(format!(
                "removed {pattern}, which means something else on Cairn"
            ));
        }
    }
    let mut has_admin = source.covers("admin:*") && source.covers_server();
    if source.actions.is_negated {
        if has_admin && !actions.is_empty() {
            changes.differs("NotAction with some admin actions allows none, or denies all of them");
            has_admin = source.is_denial;
        }
        actions.clear();
    }
    actions.extend(has_admin.then_some("admin:*"));
    Ok(actions)
}

/// Whether the translation has one of MinIO's actions for its own sake.
fn is_kept(source: &Statement, action: &str) -> bool {
    let is_listed = !source.actions.is_negated;
    let is_effective = match action {
        "s3:DeleteObjectVersion" => source.is_denial,
        "s3:ListBucketVersions" => is_listed || !source.is_denial,
        _ if contains(WITHOUT_EFFECT, action) => is_listed && source.is_denial,
        // On Cairn, only a grant by name lets a client choose the ids and times of versions.
        _ if action.starts_with("s3:Replicate") => source.is_denial || names_replication(source),
        _ => true,
    };
    is_effective && source.covers(action)
}

fn names_replication(source: &Statement) -> bool {
    let mut patterns = source.actions.patterns.iter();
    !source.actions.is_negated && patterns.any(|pattern| pattern.starts_with("s3:Replicate"))
}

fn known() -> impl Iterator<Item = &'static str> {
    ON_BUCKETS.split(' ').chain(ON_OBJECTS.split(' '))
}

fn contains(names: &str, action: &str) -> bool {
    names.split(' ').any(|name| name == action)
}
