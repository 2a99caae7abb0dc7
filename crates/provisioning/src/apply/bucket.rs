//! Checks and applies the declaration of a bucket.

mod changes;

use cairn_access_admin::buckets::{
    ATTEMPTS, BucketAdmin, BucketOptions, ROOT_NAME, keeps_changing,
};
use cairn_admin_api::ChangeError;
use cairn_cluster_client::MutateError;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_types::name::BucketName;
use cairn_types::namespace::Refusal;
use cairn_types::settings::{BucketSettings, SettingChange};
use serde::{Deserialize, Serialize};

use super::principals::Principals;
use crate::conflict::{Conflict, ProvisionError};
use crate::declaration::bucket::BucketSpec;
use crate::declaration::bucket::validate::{DesiredBucket, DesiredPolicy, bucket_name};

/// Function that replaces or drops a change, given the bucket to which the change applies.
type Adjustment = fn(SettingChange, &BucketWithSettings) -> Result<Option<SettingChange>, Conflict>;

/// Result of provisioning a bucket, in the format of `cairn admin provision --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketChangeResult {
    /// Name of the bucket. This field distinguishes the result from that of a user.
    pub bucket: String,
    /// Whether anything was changed.
    pub changed: bool,
    /// One line that describes the result for humans.
    pub done: String,
}

/// Checks that `apply` would succeed if exactly these `users` existed. Changes nothing.
pub(super) async fn check(
    buckets: &BucketAdmin,
    spec: &BucketSpec,
    users: &Principals,
) -> Result<(), ProvisionError> {
    let (desired, owner) = resolve(buckets.options(), spec, users)?;
    let current = buckets.find(&desired.name).await?;
    needed_changes(buckets, &desired, owner, current.as_ref())?;
    Ok(())
}

/// Creates a bucket, or changes the settings that differ from `spec`. Writes nothing if all match.
pub(super) async fn apply(
    buckets: &BucketAdmin,
    spec: &BucketSpec,
    users: &Principals,
) -> Result<BucketChangeResult, ProvisionError> {
    apply_adjusted(buckets, spec, users, |change, _| Ok(Some(change))).await
}

/// Like [`apply`], but stores each change as `adjust` returns it.
pub(crate) async fn apply_adjusted(
    buckets: &BucketAdmin,
    spec: &BucketSpec,
    users: &Principals,
    adjust: Adjustment,
) -> Result<BucketChangeResult, ProvisionError> {
    let (mut desired, owner) = resolve(buckets.options(), spec, users)?;
    let name = desired.name.clone();
    let mut is_created = false;
    for _ in 0..ATTEMPTS {
        let current = buckets.find(&name).await?;
        let needed = needed_changes(buckets, &desired, owner, current.as_ref())?;
        let Some(current) = current else {
            if buckets.create(&name, owner).await? {
                is_created = true;
                desired.adopt_initial_policy();
            }
            continue;
        };
        let mut changes = Vec::new();
        for change in needed {
            changes.extend(adjust(change, &current)?);
        }
        if buckets.store(&current, &changes).await? {
            return Ok(match (is_created, changes.is_empty()) {
                (true, _) => done(&name, true, format!("created bucket {name}")),
                (false, false) => done(&name, true, format!("updated bucket {name}")),
                (false, true) => done(&name, false, format!("bucket {name} is up to date")),
            });
        }
    }
    Err(keeps_changing(&name).into())
}

/// Checks that `remove` would succeed. Changes nothing.
pub(super) async fn check_removal(buckets: &BucketAdmin, name: &str) -> Result<(), ProvisionError> {
    if let Some(current) = buckets.find(&bucket_name(name)?).await?
        && !buckets.is_empty(&current.bucket).await?
    {
        return Err(not_empty().into());
    }
    Ok(())
}

/// Deletes a bucket if it is empty. Succeeds if the bucket does not exist.
pub(super) async fn remove(
    buckets: &BucketAdmin,
    name: &str,
) -> Result<BucketChangeResult, ProvisionError> {
    let name = bucket_name(name)?;
    match buckets.client().delete(&name).await {
        Ok(()) => Ok(done(&name, true, format!("deleted bucket {name}"))),
        Err(MutateError::Refused(Refusal::NoSuchBucket)) => {
            Ok(done(&name, false, format!("bucket {name} does not exist")))
        }
        Err(MutateError::Refused(Refusal::BucketNotEmpty)) => Err(not_empty().into()),
        Err(error) => Err(ChangeError::from(error).into()),
    }
}

/// Validates `spec`, and checks that the users that it names exist. Also returns the id of the owner, if
/// `spec` has one.
fn resolve<'a>(
    options: &'a BucketOptions,
    spec: &'a BucketSpec,
    users: &Principals,
) -> Result<(DesiredBucket, Option<&'a str>), Conflict> {
    let BucketOptions {
        root_id, dialect, ..
    } = options;
    let desired = spec.validate(*dialect)?;
    if let Some(DesiredPolicy::Some { parsed, .. }) = &desired.policy
        && !dialect.accepts_lax_policies()
    {
        users.check(parsed, root_id)?;
    }
    let owner = match spec.owner.as_deref() {
        None => None,
        Some(id) if users.get(id).is_some() || id == root_id.as_str() => Some(id),
        Some(ROOT_NAME) => Some(root_id.as_str()),
        Some(id) => {
            let reason = format!("user {id} does not exist: add the user to the file");
            return Err(Conflict::of("owner", reason));
        }
    };
    Ok((desired, owner))
}

/// Returns the settings that must change. If the bucket does not exist (`current` is `None`), they are
/// the changes that a new bucket would need.
pub(super) fn needed_changes(
    buckets: &BucketAdmin,
    desired: &DesiredBucket,
    owner: Option<&str>,
    current: Option<&BucketWithSettings>,
) -> Result<Vec<SettingChange>, Conflict> {
    let options = buckets.options();
    let Some(BucketWithSettings { bucket, settings }) = current else {
        check_new_name(options, &desired.name)?;
        let mut desired = desired.clone();
        desired.adopt_initial_policy();
        return desired.changes(&BucketSettings::from(buckets.initial_settings()));
    };
    if owner.is_some_and(|owner| owner != bucket.owner) {
        let is_root = bucket.owner == options.root_id.as_str();
        let actual = if is_root { ROOT_NAME } else { &bucket.owner };
        let reason = format!("the bucket belongs to {actual}, and its owner cannot be changed");
        return Err(Conflict::of("owner", reason));
    }
    desired.changes(settings)
}

fn check_new_name(options: &BucketOptions, name: &BucketName) -> Result<(), Conflict> {
    if (options.is_reserved_name)(name.as_str()) {
        let reason = "the name is reserved for a health check: choose another name";
        return Err(Conflict::of("name", reason));
    }
    name.check_unreserved()
        .map_err(|error| Conflict::of("name", error))
}

fn not_empty() -> Conflict {
    let reason = "the bucket is not empty: delete its objects and their versions first, or remove this entry";
    Conflict::of("absent", reason)
}

fn done(name: &BucketName, changed: bool, text: String) -> BucketChangeResult {
    BucketChangeResult {
        bucket: name.to_string(),
        changed,
        done: text,
    }
}
