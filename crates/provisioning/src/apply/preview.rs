//! Describes what applying each entry would change, without changing anything. No description contains a secret.

mod bucket;

use std::collections::BTreeMap;
use std::time::Duration;

use cairn_access_admin::grants::GrantSpec;
use cairn_access_admin::users::{NewKey, Subject, UserSpec};
use cairn_access_admin::{AccessAdmin, quotas};
use cairn_admin_api::ChangeError;
use cairn_admin_api::units::{Size, counted};
use cairn_identity::Directory;
use cairn_runtime::timer_now;
use cairn_types::account::CanonicalId;
use cairn_types::settings::Quota;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::losses::review;
use super::user::desired_account;
use crate::conflict::ProvisionError;
use crate::declaration::Declaration;
use crate::declaration::bucket::validate::bucket_name;

/// Time that all rules of expiry together may take to count their objects.
pub(crate) const COUNT_TIMEOUT: Duration = Duration::from_secs(10);

/// Effect of an entry on its subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    /// The subject does not exist yet.
    Create,
    /// The subject differs from the entry.
    Update,
    /// The subject exists, but must not.
    Delete,
    /// The store already matches the entry.
    None,
}

/// Changes that one entry would make, in the format of `cairn admin provision --dry-run --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryPreview {
    /// Kind and name of the entry, such as `bucket photos`.
    pub subject: String,
    /// Effect on the subject as a whole.
    pub effect: Effect,
    /// One line for each setting that changes.
    pub changes: Vec<String>,
    /// One line for each change that destroys data or lowers a protection, and so needs consent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<String>,
}

/// Effect of an entry, with one line for each setting that changes.
type Outlook = (Effect, Vec<String>);

/// Users and their quotas as they are before the first entry.
struct Owners<'a> {
    admin: &'a AccessAdmin,
    directory: &'a Directory,
    quotas: BTreeMap<CanonicalId, Quota>,
}

/// Returns one preview for each of the entries, which `check` must have accepted.
pub(crate) fn preview<'a>(
    admin: &'a AccessAdmin,
    entries: &'a [Declaration],
) -> BoxFuture<'a, Result<Vec<EntryPreview>, ChangeError>> {
    Box::pin(async move {
        let directory = admin.users.directory().await?;
        let owners = Owners {
            admin,
            directory: &directory,
            quotas: quotas::all(admin.buckets.client()).await?,
        };
        let deadline = timer_now() + COUNT_TIMEOUT;
        let mut previews = Vec::new();
        for entry in entries {
            let losses = review(admin, entry, deadline).await?.losses;
            let (effect, changes) = match entry {
                Declaration::AbsentBucket(name) => {
                    let name = bucket_name(name).map_err(ProvisionError::from)?;
                    deletion(admin.buckets.find(&name).await?.is_some())
                }
                Declaration::AbsentUser(id) => deletion(Subject::User.find(&directory, id).is_ok()),
                Declaration::AbsentAccount(id) => {
                    deletion(Subject::Account.find(&directory, id).is_ok())
                }
                Declaration::AbsentKey(key, _) => deletion(directory.key(key).is_some()),
                Declaration::User(spec) => owners.user(Subject::User, spec)?,
                Declaration::Account(spec) => owners.user(Subject::Account, spec)?,
                Declaration::Key(new) => owners.key(new).await?,
                Declaration::Bucket(spec) => {
                    bucket::outlook(&admin.buckets, spec, deadline).await?
                }
                Declaration::AbsentGrant(spec) => {
                    deletion(owners.grant(spec).await?.0 != Effect::Create)
                }
                Declaration::Grant(spec) => owners.grant(spec).await?,
            };
            previews.push(EntryPreview {
                subject: entry.subject(),
                effect,
                changes,
                losses,
            });
        }
        Ok(previews)
    })
}

impl Owners<'_> {
    fn user(&self, subject: Subject, spec: &UserSpec) -> Result<Outlook, ChangeError> {
        let users = self.admin.users.of(subject);
        let declared = spec.account(subject)?;
        let entry = self.directory.accounts().account(&declared.id);
        let stored = entry.map(|entry| &entry.account);
        let desired = desired_account(declared, stored);
        let mut changes = Vec::new();
        if let Some(stored) = stored {
            if stored.display_name != desired.display_name {
                changes.push(format!("name: {:?}", desired.display_name));
            }
            if stored.email != desired.email {
                changes.push(format!(
                    "email: {}",
                    spec.email.as_deref().unwrap_or("none")
                ));
            }
            if stored.tenant != desired.tenant {
                changes.push(format!("tenant: {:?}", desired.tenant));
            }
            let pair = users.key_pair(spec.access_key.as_deref(), spec.secret_key.as_deref())?;
            // The key may still belong to a user whom an earlier entry deletes.
            if !matches!(
                users.has_key_pair(self.directory, &desired.id, &pair),
                Ok(true)
            ) {
                let is_held =
                    entry.is_some_and(|entry| entry.keys.iter().any(|key| key.id == pair.id));
                let change = if is_held { "another secret" } else { "new" };
                changes.push(format!("access key {}: {change}", pair.id));
            }
        }
        let present = self.quotas.get(&desired.id).copied().unwrap_or_default();
        let quota = spec
            .quota
            .map(Quota::from)
            .filter(|quota| *quota != present);
        changes.extend(quota.map(describe_quota));
        Ok(outlook(stored.is_some(), changes))
    }

    async fn key(&self, new: &NewKey) -> Result<Outlook, ChangeError> {
        let users = &self.admin.users;
        let pair = users.key_pair(new.access_key.as_deref(), new.secret_key.as_deref())?;
        let key = pair.id.as_str();
        let holder = users.find_holder(self.directory, &new.id).ok();
        let Some(user) = holder.filter(|user| user.key(key).is_some()) else {
            return Ok((Effect::Create, Vec::new()));
        };
        let mut changes = Vec::new();
        if !users.service().has_secret(user, &pair).await? {
            changes.push(format!("access key {key}: another secret"));
        }
        if user.key_terms.get(key) != Some(&new.terms.to_stored()) {
            changes.push(format!("access key {key}: {}", new.terms));
        }
        Ok(outlook(true, changes))
    }

    async fn grant(&self, spec: &GrantSpec) -> Result<Outlook, ChangeError> {
        let location = spec.location()?;
        let grants = &self.admin.grants;
        let present = grants
            .level_of(self.directory, &spec.user, &location)
            .await?;
        let change = (present != Some(spec.level)).then(|| format!("access: {}", spec.level));
        Ok(outlook(present.is_some(), Vec::from_iter(change)))
    }
}

fn outlook(exists: bool, changes: Vec<String>) -> Outlook {
    let effect = match (exists, changes.is_empty()) {
        (false, _) => Effect::Create,
        (true, false) => Effect::Update,
        (true, true) => Effect::None,
    };
    (effect, changes)
}

const fn deletion(exists: bool) -> Outlook {
    (
        if exists { Effect::Delete } else { Effect::None },
        Vec::new(),
    )
}

fn describe_quota(quota: Quota) -> String {
    let limits = [
        quota.bytes.map(|bytes| Size(bytes).to_string()),
        quota.objects.map(|objects| counted(objects, "object")),
        quota
            .requests_per_second
            .map(|rate| format!("{rate} requests per second")),
        quota
            .bytes_per_second
            .map(|rate| format!("{} per second", Size(rate.get()))),
    ];
    let limits: Vec<String> = limits.into_iter().flatten().collect();
    if limits.is_empty() {
        return "quota: none".to_owned();
    }
    format!("quota: {}", limits.join(", "))
}
