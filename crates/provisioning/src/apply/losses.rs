//! Changes of an entry that destroy data or lower a protection, and so need an operator's consent.
//!
//! An empty bucket has nothing to lose. An entry with `absent` needs no consent, because it deletes no object, and
//! nothing may stand in the way of a revocation.

use cairn_access_admin::AccessAdmin;
use cairn_access_admin::buckets::BucketAdmin;
use cairn_access_admin::buckets::due::Expiry;
use cairn_access_admin::users::{NewKey, Subject, UserSpec};
use cairn_admin_api::ChangeError;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_types::lock::{BucketLock, RetentionMode};
use cairn_types::settings::{BucketPolicy, BucketSettings, DocumentKind, SettingChange};
use cairn_types::time::Timestamp;
use cairn_types::version::Versioning;
use futures::future::BoxFuture;
use serde_json::Value;
use tokio::time::Instant;

use super::bucket::needed_changes;
use crate::conflict::ProvisionError;
use crate::declaration::Declaration;
use crate::declaration::bucket::validate::DesiredPolicy;
use crate::declaration::bucket::{BucketSpec, ExpiryRule};

/// Describes each loss that applying an entry would cause. Objects that are due are counted until `deadline`, and an
/// unfinished count is a loss.
pub(crate) fn losses<'a>(
    admin: &'a AccessAdmin,
    entry: &'a Declaration,
    deadline: Instant,
) -> BoxFuture<'a, Result<Vec<String>, ChangeError>> {
    Box::pin(async move {
        match entry {
            Declaration::Bucket(spec) => Ok(of_bucket(&admin.buckets, spec, deadline).await?),
            Declaration::Key(new) => of_key(admin, new).await,
            Declaration::User(spec) => of_user(admin, Subject::User, spec).await,
            Declaration::Account(spec) => of_user(admin, Subject::Account, spec).await,
            Declaration::AbsentBucket(_)
            | Declaration::AbsentUser(_)
            | Declaration::AbsentAccount(_)
            | Declaration::AbsentKey(..)
            | Declaration::AbsentGrant(_)
            | Declaration::Grant(_) => Ok(Vec::new()),
        }
    })
}

/// Describes what a new user or account would inherit from a deleted one with its id.
async fn of_user(
    admin: &AccessAdmin,
    subject: Subject,
    spec: &UserSpec,
) -> Result<Vec<String>, ChangeError> {
    let users = admin.users.of(subject);
    let directory = users.directory().await?;
    let id = spec.account(subject)?.id;
    Ok(Vec::from_iter(users.inheritance(&directory, &id).await))
}

async fn of_key(admin: &AccessAdmin, new: &NewKey) -> Result<Vec<String>, ChangeError> {
    if admin
        .users
        .service()
        .is_expired(Some(&new.terms.to_stored()))
    {
        return Ok(Vec::new());
    }
    let directory = admin.users.directory().await?;
    let key = new.access_key.as_deref().unwrap_or_default();
    let stored = directory.key(key);
    let mut losses = Vec::new();
    if let Some(terms) = stored.and_then(|(user, _)| user.key_terms.get(key)) {
        if terms.expires_ms.is_some() && new.terms.expires_ms.is_none() {
            losses.push(format!("access key {key} no longer expires"));
        }
        if terms.policy.is_some() && new.terms.policy.is_none() {
            losses.push(format!("no policy limits access key {key} any longer"));
        }
    }
    Ok(losses)
}

async fn of_bucket(
    buckets: &BucketAdmin,
    spec: &BucketSpec,
    deadline: Instant,
) -> Result<Vec<String>, ProvisionError> {
    let desired = spec.validate(buckets.options().dialect)?;
    let Some(current) = buckets.find(&desired.name).await? else {
        return Ok(Vec::new());
    };
    let changes = needed_changes(buckets, &desired, None, Some(&current))?;
    if changes.is_empty() || buckets.is_empty(&current.bucket).await? {
        return Ok(Vec::new());
    }
    let settings = &current.settings;
    let is_public =
        matches!(&desired.policy, Some(DesiredPolicy::Some { parsed, .. }) if parsed.is_public());
    let mut losses = Vec::new();
    for change in changes {
        match change {
            SettingChange::Versioning(Versioning::Suspended)
                if settings.versioning == Some(Versioning::Enabled) =>
            {
                losses.push("new writes and deletions keep no earlier version".to_owned());
            }
            SettingChange::Lock(lock) if is_weaker(lock, settings) => {
                losses.push("new objects get a weaker default retention".to_owned());
            }
            SettingChange::Policy(policy) => {
                if is_public {
                    losses.push("the new policy opens the bucket to everybody".to_owned());
                }
                if drops_denial(settings.policy.as_ref(), policy.as_ref()) {
                    losses.push("a Deny of the present policy is removed or changed".to_owned());
                }
            }
            SettingChange::Document {
                kind: DocumentKind::Lifecycle,
                ..
            } => {
                for rule in spec.expiry.iter().flatten() {
                    losses.extend(of_rule(buckets, rule, &current, deadline).await);
                }
            }
            _ => {}
        }
    }
    Ok(losses)
}

/// Describes the versions that a rule would delete at once, unless the bucket has such a rule already.
async fn of_rule(
    buckets: &BucketAdmin,
    rule: &ExpiryRule,
    current: &BucketWithSettings,
    deadline: Instant,
) -> Option<String> {
    let expiry = Expiry::from(rule).beyond(&current.settings)?;
    let due = buckets.count_due(&current.bucket, expiry, deadline).await;
    let prefix = &rule.prefix;
    (due.objects > 0 || due.old_versions > 0 || !due.is_complete)
        .then(|| format!("the expiry with the prefix {prefix:?} deletes what is due: {due}"))
}

/// Whether the default retention of `lock` is missing, shorter or easier to lift than that of the bucket.
fn is_weaker(lock: BucketLock, settings: &BucketSettings) -> bool {
    let Some(present) = settings.lock.and_then(|lock| lock.default) else {
        return false;
    };
    lock.default.is_none_or(|new| {
        let start = Timestamp::default();
        new.period.after(start) < present.period.after(start)
            || (present.mode, new.mode) == (RetentionMode::Compliance, RetentionMode::Governance)
    })
}

fn drops_denial(present: Option<&BucketPolicy>, new: Option<&BucketPolicy>) -> bool {
    let kept = denials(new);
    denials(present).iter().any(|denial| !kept.contains(denial))
}

fn denials(policy: Option<&BucketPolicy>) -> Vec<Value> {
    let document: Option<Value> =
        policy.and_then(|policy| serde_json::from_slice(policy.text.text()).ok());
    let mut statements = match document.as_ref().and_then(|json| json.get("Statement")) {
        Some(Value::Array(statements)) => statements.clone(),
        single => Vec::from_iter(single.cloned()),
    };
    statements.retain(|statement| {
        statement
            .get("Effect")
            .is_some_and(|effect| effect == "Deny")
    });
    statements
}
