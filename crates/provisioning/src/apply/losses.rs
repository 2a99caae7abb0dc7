//! Changes of an entry that destroy data or lower a protection, and so need an operator's consent.
//!
//! Nothing may stand in the way of a revocation. So an entry with `absent`, which deletes no object, needs no consent,
//! and the other changes of an entry can be applied without its losses. An empty bucket has nothing to lose.

mod policy;

use std::borrow::Cow;

use cairn_access_admin::AccessAdmin;
use cairn_access_admin::buckets::BucketAdmin;
use cairn_access_admin::buckets::due::Expiry;
use cairn_access_admin::users::{NewKey, Subject, UserSpec};
use cairn_admin_api::ChangeError;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_policy::CannedPolicy;
use cairn_types::lock::{BucketLock, RetentionMode};
use cairn_types::settings::{BucketSettings, DocumentKind, SettingChange};
use cairn_types::time::Timestamp;
use cairn_types::version::Versioning;
use futures::future::BoxFuture;
use tokio::time::Instant;

use super::apply;
use super::bucket::{apply_adjusted, needed_changes};
use super::principals::Principals;
use crate::conflict::ProvisionError;
use crate::declaration::Declaration;
use crate::declaration::bucket::{BucketSpec, ExpiryRule, PolicySpec};

/// Entry, divided into the changes that need consent and the others.
pub(crate) struct Review {
    /// One line for each change that needs consent.
    pub(crate) losses: Vec<String>,
    /// Entry without these changes, except those of a bucket's policy; `None` if nothing is left.
    rest: Option<Declaration>,
}

/// Finds each loss that applying an entry would cause. Objects that are due are counted until `deadline`, and an
/// unfinished count is a loss.
pub(crate) fn review<'a>(
    admin: &'a AccessAdmin,
    entry: &'a Declaration,
    deadline: Instant,
) -> BoxFuture<'a, Result<Review, ChangeError>> {
    Box::pin(async move {
        let mut rest = entry.clone();
        let losses = match &mut rest {
            Declaration::Bucket(spec) => take_from_bucket(&admin.buckets, spec, deadline).await?,
            Declaration::Key(new) => take_from_key(admin, new).await?,
            Declaration::User(spec) => of_user(admin, Subject::User, spec).await?,
            Declaration::Account(spec) => of_user(admin, Subject::Account, spec).await?,
            Declaration::AbsentBucket(_)
            | Declaration::AbsentUser(_)
            | Declaration::AbsentAccount(_)
            | Declaration::AbsentKey(..)
            | Declaration::AbsentGrant(_)
            | Declaration::Grant(_) => Vec::new(),
        };
        let is_owner = matches!(rest, Declaration::User(_) | Declaration::Account(_));
        Ok(Review {
            rest: (losses.is_empty() || !is_owner).then_some(rest),
            losses,
        })
    })
}

impl Review {
    /// Whether the whole entry needs consent, as the creation of an owner can.
    pub(crate) const fn is_left_out(&self) -> bool {
        self.rest.is_none()
    }

    /// Applies a bucket whose policy names a user who was left out, with only the present and the new denials as its
    /// policy. The present grants end, because the new policy may be meant to revoke them. Does nothing for other entries.
    pub(crate) async fn apply_closed(&self, admin: &AccessAdmin) -> Result<(), ChangeError> {
        let Some(Declaration::Bucket(spec)) = &self.rest else {
            return Ok(());
        };
        let Some(PolicySpec::Json(text)) = &spec.policy else {
            return Ok(());
        };
        let principals = Principals::new(&admin.users.directory().await?);
        // A denial that names the user is refused too, so each is added by itself. The earlier ones stay.
        let mut steps = vec![PolicySpec::Canned(CannedPolicy::None)];
        steps.extend(policy::single_denials(text).map(PolicySpec::Json));
        for step in steps {
            let closed = BucketSpec {
                policy: Some(step),
                ..BucketSpec::clone(spec)
            };
            match apply_adjusted(&admin.buckets, &closed, &principals, policy::without_losses).await
            {
                Ok(_) | Err(ProvisionError::Conflict(_)) => {}
                Err(ProvisionError::Change(error)) => return Err(error),
            }
        }
        Ok(())
    }

    /// Applies all that needs no consent. Returns whether the change holds on all gateways only after the barrier.
    pub(crate) async fn apply_rest(&self, admin: &AccessAdmin) -> Result<bool, ChangeError> {
        match &self.rest {
            None => Ok(false),
            Some(Declaration::Bucket(spec)) if !self.losses.is_empty() => {
                let principals = Principals::new(&admin.users.directory().await?);
                apply_adjusted(&admin.buckets, spec, &principals, policy::without_losses).await?;
                Ok(false)
            }
            Some(entry) => Ok(apply(admin, entry).await?.needs_barrier()),
        }
    }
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

/// Describes the limits that a key would lose, and puts them back into its entry.
async fn take_from_key(admin: &AccessAdmin, new: &mut NewKey) -> Result<Vec<String>, ChangeError> {
    let service = admin.users.service();
    if service.is_expired(Some(&new.terms.to_stored())) {
        return Ok(Vec::new());
    }
    let directory = admin.users.directory().await?;
    let key = new.access_key.as_deref().unwrap_or_default();
    let stored = directory.key(key);
    let mut losses = Vec::new();
    if let Some(terms) = stored.and_then(|(user, _)| user.key_terms.get(key)) {
        if terms.expires_ms.is_some() && new.terms.expires_ms.is_none() {
            losses.push(format!("access key {key} no longer expires"));
            new.terms.expires_ms = terms.expires_ms;
        }
        if terms.policy.is_some() && new.terms.policy.is_none() {
            losses.push(format!("no policy limits access key {key} any longer"));
            new.terms.policy = terms.effective_policy().map(Cow::into_owned);
        }
    }
    Ok(losses)
}

/// Describes the losses of a bucket, and takes all but those of the policy out of its entry.
async fn take_from_bucket(
    buckets: &BucketAdmin,
    spec: &mut BucketSpec,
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
    let mut losses = Vec::new();
    for change in changes {
        match change {
            SettingChange::Versioning(Versioning::Suspended)
                if settings.versioning == Some(Versioning::Enabled) =>
            {
                losses.push("new writes and deletions keep no earlier version".to_owned());
                spec.versioning = None;
            }
            SettingChange::Lock(lock) if is_weaker(lock, settings) => {
                losses.push("new objects get a weaker default retention".to_owned());
                spec.lock = None;
            }
            SettingChange::Policy(new) => losses.extend(policy::losses(new.as_ref(), &current)),
            SettingChange::Document {
                kind: DocumentKind::Lifecycle,
                ..
            } => {
                let mut harmless = Vec::new();
                for rule in spec.expiry.take().unwrap_or_default() {
                    match of_rule(buckets, &rule, &current, deadline).await {
                        Some(loss) => {
                            losses.push(loss);
                            harmless.extend(with_present_periods(&rule, settings));
                        }
                        None => harmless.push(rule),
                    }
                }
                spec.expiry = Some(harmless);
            }
            _ => {}
        }
    }
    Ok(losses)
}

/// Describes the existing versions that a rule would delete, now or later, unless the bucket has such a rule already.
async fn of_rule(
    buckets: &BucketAdmin,
    rule: &ExpiryRule,
    current: &BucketWithSettings,
    deadline: Instant,
) -> Option<String> {
    let expiry = Expiry::from(rule).beyond(&current.settings)?;
    let due = buckets.count_due(&current.bucket, expiry, deadline).await;
    let prefix = &rule.prefix;
    (due.examined > 0 || !due.is_complete)
        .then(|| format!("the expiry with the prefix {prefix:?} deletes existing objects: {due}"))
}

/// Returns a rule that deletes only what both `rule` and the bucket's present rule do, for the wait for consent.
fn with_present_periods(rule: &ExpiryRule, settings: &BucketSettings) -> Option<ExpiryRule> {
    let present = Expiry::from(rule)
        .with_periods_of(settings)
        .unwrap_or_default();
    let longer = |old: Option<u32>, new: Option<u32>| Some(old?.max(new?));
    let noncurrent_days = longer(present.noncurrent_days, rule.noncurrent_days);
    let keep_versions = present.keep_versions.max(rule.keep_versions.unwrap_or(0));
    let kept = ExpiryRule {
        days: longer(present.days, rule.days),
        noncurrent_days,
        keep_versions: (keep_versions > 0 && noncurrent_days.is_some()).then_some(keep_versions),
        ..rule.clone()
    };
    kept.check().is_ok().then_some(kept)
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
