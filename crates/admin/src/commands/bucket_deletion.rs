//! `cairn admin bucket delete`: a review, and then steps that empty the bucket and delete it.
//!
//! As in the console, all changes are S3 requests, here of the root user, so that Object Lock, policies, events
//! and logs apply. No request bypasses a governance retention. A step may be repeated. Each change names the
//! bucket's id, so that it cannot reach a later bucket of the same name.

mod pass;

use std::time::Duration;

use cairn_access_admin::buckets::bucket_name;
use cairn_access_admin::grants::{AccessSource, BucketFolder, Grant, Operator, Right, Scope};
use cairn_admin_api::ChangeError;
use cairn_admin_api::steps::{self, TimeLimit};
use cairn_import::{Job, Phase};
use cairn_s3::xml::replication::parse_replication;
use cairn_s3_client::{Client, Request, Retries};
use cairn_types::id::BucketId;
use cairn_types::name::BucketName;
use cairn_types::settings::{BucketSettings, DocumentKind};
use serde::{Deserialize, Serialize};

use self::pass::Pass;
use super::Admin;
use super::explain::{Explanation, Question};

/// Path of the endpoint that takes a [`ReviewRequest`] and returns a [`Review`]. It changes nothing.
pub const REVIEW_PATH: &str = "/admin/v1/review-bucket-deletion";

/// Path of the endpoint that takes a [`Position`] and returns a [`Step`].
pub const STEP_PATH: &str = "/admin/v1/delete-bucket";

/// Time after which a step begins no further batch.
const STEP_INTERVAL: Duration = Duration::from_secs(2);

/// Request for the consequences of a deletion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReviewRequest {
    /// Name of the bucket.
    pub bucket: String,
}

/// All that a deletion removes, in the format of `--json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Review {
    /// Name of the bucket.
    pub bucket: String,
    /// Id of the bucket, which a later bucket of this name does not have.
    pub bucket_id: u64,
    /// Number of current objects.
    pub objects: u64,
    /// Number of all versions and delete markers, including the current objects.
    pub versions: u64,
    /// Number of unfinished uploads.
    pub uploads: u64,
    /// Total size of all versions and parts.
    pub bytes: u64,
    /// Whether the bucket has Object Lock.
    pub has_lock: bool,
    /// Whether the bucket has a website.
    pub has_website: bool,
    /// Grants that end with the bucket.
    pub grants: Vec<Grant>,
    /// Users and roles with policies that stay, and may apply to a later bucket of this name.
    pub policy_holders: Vec<String>,
    /// Reason why a policy is expected to refuse the deletion. Only the attempt itself is certain.
    pub refusal: Option<String>,
    /// Some of the places at which a policy would stop the deletion, if they have objects.
    pub protected_places: Vec<String>,
}

/// Work that a deletion does next.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// Search for a denial or a locked version, so that a deletion which cannot succeed removes nothing.
    Check,
    /// Deletion of all versions.
    Empty,
    /// Deletion of the empty bucket.
    Delete,
}

/// State of a deletion, which the client holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Position {
    /// Name of the bucket.
    pub bucket: String,
    /// See [`Review::bucket_id`].
    pub bucket_id: u64,
    /// Current stage.
    pub stage: Stage,
    /// Number of versions that this stage has passed.
    pub passed: u64,
    /// Key and version id after which this stage continues.
    after: (String, String),
}

/// Result of a step.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// Request of the next step; `None` if the bucket is gone.
    pub next: Option<Position>,
    /// Grants that could not be removed.
    pub warnings: Vec<String>,
}

impl Review {
    /// Returns the first step. If the bucket was empty, no step deletes an object that has arrived since.
    pub fn start(&self) -> Position {
        let stage = match self.versions {
            0 => Stage::Delete,
            _ => Stage::Check,
        };
        Position {
            bucket: self.bucket.clone(),
            bucket_id: self.bucket_id,
            stage,
            passed: 0,
            after: Default::default(),
        }
    }
}

pub(crate) async fn review(admin: &Admin, request: ReviewRequest) -> Result<Review, ChangeError> {
    let name = bucket_name(&request.bucket)?;
    let current = admin.access.buckets.require(&name).await?;
    let import = Job::of(&current.settings).ok().flatten();
    if import.is_some_and(|job| !matches!(job.phase, Phase::Finished | Phase::Cancelled)) {
        return Err(ChangeError::Refused(format!(
            "bucket {name} is being imported: end that first; see `cairn admin import status {name}`"
        )));
    }
    let counters = admin
        .access
        .buckets
        .client()
        .counters(&current.bucket)
        .await?;
    if counters.versions > 0 && replicates_deletions(&current.settings) {
        return Err(ChangeError::Refused(format!(
            "a rule of bucket {name} has DeleteReplication, so emptying it would delete its copies at the destination too: first run `aws s3api delete-bucket-replication --bucket {name}`"
        )));
    }
    let access = admin
        .access
        .grants
        .of_bucket(&Operator, &name, "", None)
        .await?;
    let by_policy = access.others.iter().filter(|other| {
        matches!(
            other.source,
            AccessSource::InlinePolicy { .. } | AccessSource::ManagedPolicy { .. }
        )
    });
    let mut policy_holders: Vec<_> = by_policy.map(|other| other.who.to_string()).collect();
    policy_holders.sort_unstable();
    policy_holders.dedup();
    let mut refusal = denial(admin, "s3:DeleteBucket", &name).await?;
    let mut protected_places = Vec::new();
    if counters.versions > 0 {
        refusal = refusal.or(denial(admin, "s3:ListBucketVersions", &name).await?);
        protected_places = admin
            .access
            .grants
            .root_obstacles(&current, Right::DeleteVersions)
            .await?;
    }
    let settings = &current.settings;
    Ok(Review {
        bucket: request.bucket,
        bucket_id: current.bucket.bucket.get(),
        objects: counters.objects,
        versions: counters.versions,
        uploads: counters.uploads,
        bytes: counters.stored_bytes(),
        has_lock: settings.lock.is_some(),
        has_website: settings.documents.contains_key(&DocumentKind::Website),
        grants: access.grants,
        policy_holders,
        refusal,
        protected_places,
    })
}

/// Describes the rule that denies an action on the bucket to a request of the root user in this process.
async fn denial(
    admin: &Admin,
    action: &str,
    name: &BucketName,
) -> Result<Option<String>, ChangeError> {
    let local = [
        ("aws:SecureTransport", "true"),
        ("aws:SourceIp", "127.0.0.1"),
        ("s3:TlsVersion", "1.3"),
    ];
    let context = local.map(|(key, value)| (key.to_owned(), vec![value.to_owned()]));
    let question = Question {
        user: "root".to_owned(),
        action: action.to_owned(),
        resource: name.to_string(),
        context: context.into(),
    };
    let Explanation {
        allowed, reason, ..
    } = (admin.explainer)(question).await?;
    Ok((!allowed).then(|| {
        format!(
            "a policy denies {action} on bucket {name} ({reason}): change its bucket policy first"
        )
    }))
}

fn replicates_deletions(settings: &BucketSettings) -> bool {
    let document = settings.documents.get(&DocumentKind::Replication);
    let configuration = document.and_then(|document| parse_replication(document.text()).ok());
    configuration.is_some_and(|configuration| {
        let mut rules = configuration.enabled_rules();
        rules.any(|rule| rule.version_deletions == Some(true))
    })
}

pub(crate) async fn step(admin: &Admin, mut position: Position) -> Result<Step, ChangeError> {
    let name = bucket_name(&position.bucket)?;
    let client = admin.outbound()?.s3.clone();
    let client = client.with_retries(Retries::RateLimits);
    let mut step = Step {
        next: None,
        warnings: Vec::new(),
    };
    let id = BucketId::new(position.bucket_id);
    if is_gone(admin, &name, id).await? {
        return Ok(step);
    }
    // The first attempt shows whether a policy protects the bucket, while it still has its contents.
    let is_first = position.stage == Stage::Check && position.passed == 0;
    if (is_first || position.stage == Stage::Delete)
        && let Some(warnings) = delete_if_empty(admin, &client, &name, id).await?
    {
        step.warnings = warnings;
        return Ok(step);
    }
    if position.stage == Stage::Delete {
        return Err(ChangeError::Refused(format!(
            "bucket {name} stays, because objects have arrived meanwhile: stop the program that writes them, and run the command again"
        )));
    }
    if is_first
        && admin
            .access
            .buckets
            .require(&name)
            .await?
            .settings
            .lock
            .is_none()
    {
        position.stage = Stage::Empty;
        step.next = Some(position);
        return Ok(step);
    }
    let clock = admin.access.buckets.client().meta().clock();
    let mut pass = Pass::new(admin, &client, &name, position);
    steps::run(&mut pass, TimeLimit::start(&**clock, STEP_INTERVAL)).await?;
    step.next = Some(pass.position);
    Ok(step)
}

/// Deletes a bucket with its grants, and returns the warnings; `None` if the bucket has versions.
async fn delete_if_empty(
    admin: &Admin,
    client: &Client,
    name: &BucketName,
    id: BucketId,
) -> Result<Option<Vec<String>>, ChangeError> {
    let access = admin
        .access
        .grants
        .of_bucket(&Operator, name, "", None)
        .await?;
    let request = Request::delete_bucket(name.as_str()).extension(id);
    if let Err(error) = client.send(request).await {
        return match error.rejection() {
            // Somebody else was faster, and the grants that were read may be those of a later bucket.
            Some(rejection) if rejection.code == "NoSuchBucket" => Ok(Some(Vec::new())),
            Some(rejection) if rejection.code == "BucketNotEmpty" => Ok(None),
            Some(rejection) if rejection.code == "AccessDenied" => {
                Err(ChangeError::Refused(format!(
                    "a policy denies the deletion of bucket {name}: change its bucket policy first"
                )))
            }
            _ => Err(error.into()),
        };
    }
    tracing::info!(bucket = name.as_str(), "deleted a bucket");
    let warnings = remove_grants(admin, name.clone(), &access.grants).await;
    Ok(Some(warnings))
}

/// Whether the bucket with this id no longer exists. Its name may belong to another one.
async fn is_gone(admin: &Admin, name: &BucketName, id: BucketId) -> Result<bool, ChangeError> {
    let entry = admin.access.grants.find_bucket(name).await?;
    Ok(entry.is_none_or(|entry| entry.bucket != id))
}

/// Removes the grants for a deleted bucket, and describes the failures. Those from the command line and from
/// earlier releases would otherwise apply to a later bucket.
async fn remove_grants(admin: &Admin, bucket: BucketName, grants: &[Grant]) -> Vec<String> {
    let advice = format!("`cairn admin access` shows whether a grant for {bucket} is left");
    let folder = String::new();
    let scope = Scope::Within(BucketFolder { bucket, folder });
    let mut people: Vec<_> = grants.iter().map(|grant| &grant.who).collect();
    people.dedup();
    let mut warnings = Vec::new();
    for who in people {
        if let Err(error) = admin
            .access
            .grants
            .remove(&Operator, &who.arn, &scope)
            .await
        {
            warnings.push(format!("revoke the grants of {who}: {error}; {advice}"));
        }
    }
    warnings
}
