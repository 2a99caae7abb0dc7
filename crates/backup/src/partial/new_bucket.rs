//! Owner and settings of a bucket that a restore creates.
//!
//! A setting is left out if it could delete or lock the restored objects, send them elsewhere, or open them to
//! somebody who should not have them by now. A bucket under another name is a copy, and gets no access for others.

use std::sync::Arc;

use cairn_admin_api::ChangeError;
use cairn_admin_api::partial_restore::Plan;
use cairn_cluster_client::MutateError;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_identity::{Directory, Record, Role, User};
use cairn_policy::policy::{Attachment, Policy};
use cairn_types::account::{Account, CanonicalId};
use cairn_types::acl::{Acl, Grantee};
use cairn_types::id::BucketId;
use cairn_types::lock::BucketLock;
use cairn_types::name::BucketName;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::settings::{
    BucketPolicy, BucketSettings, DocumentKind, InitialSettings, Quota, SettingChange,
};
use cairn_types::time::Timestamp;
use cairn_types::version::Versioning;

use super::saved::SavedBucket;
use super::store::{RunningStore, bucket_name};

/// Bucket to be created.
pub(super) struct NewBucket {
    name: BucketName,
    pub(super) owner: String,
    pub(super) settings: BucketSettings,
    /// Description of the owner.
    owner_text: String,
    /// Names of the settings that come back.
    kept: Vec<&'static str>,
    /// Names of the other settings.
    left_out: Vec<&'static str>,
}

/// Users and roles that existed at the time of a point, and still do. A later one of the same name is somebody else.
struct Survivors<'a> {
    directory: &'a Directory,
    root: &'a CanonicalId,
    time: Timestamp,
}

impl NewBucket {
    /// Decides which settings of `saved` the bucket of the plan gets.
    pub(super) async fn plan(
        store: &RunningStore,
        saved: &SavedBucket<'_>,
        plan: &Plan,
    ) -> Result<Self, ChangeError> {
        let directory = store.identities.latest().await?;
        let survivors = Survivors {
            directory: &directory,
            root: &store.identities.config().root.identity.id,
            time: Timestamp::from_millis(plan.time_ms),
        };
        let former = &saved.entry.owner;
        let has_owner = survivors.has(former);
        let owner_text = match former.as_str() {
            id if id == survivors.root.as_str() => "the root user".to_owned(),
            id if has_owner => id.to_owned(),
            id => format!("the root user, because its owner {id} has been deleted"),
        };
        let owner = if has_owner {
            former.as_str()
        } else {
            survivors.root.as_str()
        };
        let mut new = Self {
            name: bucket_name(&plan.to_bucket)?,
            owner: owner.to_owned(),
            settings: InitialSettings::default().into(),
            owner_text,
            kept: Vec::new(),
            left_out: Vec::new(),
        };
        let old = saved.settings().await?;
        let is_own_name = new.name == saved.entry.name;
        new.choose_settings(&old, is_own_name, plan.has_all_versions);
        if let Some(policy) = old.policy {
            let is_safe = is_own_name && has_owner && survivors.allow_policy(&new.name, &policy);
            new.settings.policy = new.record("policy", is_safe).then_some(policy);
        }
        let is_shared =
            |acl: &Acl| CanonicalId::parse(former).is_ok_and(|id| acl.grants_to_others(&id));
        if let Some(acl) = old.acl.filter(is_shared) {
            let is_safe = is_own_name && has_owner && survivors.allow_acl(&acl);
            new.settings.acl = new.record("ACL", is_safe).then_some(acl);
        }
        Ok(new)
    }

    /// Describes the bucket for the operator.
    pub(super) fn notes(&self) -> Vec<String> {
        let Self {
            name, owner_text, ..
        } = self;
        let mut notes = vec![format!("The bucket {name} is created for {owner_text}.")];
        if !self.kept.is_empty() {
            notes.push(format!(
                "Settings that come back: {}.",
                self.kept.join(", ")
            ));
        }
        if !self.left_out.is_empty() {
            notes.push(format!(
                "Settings that are left out, for safety: {}. Set them again if you need them.",
                self.left_out.join(", ")
            ));
        }
        notes
    }

    /// Describes the bucket as it will be, for decisions about access. Its id is one that no grant is tied to.
    pub(super) fn preview(self, saved: &BucketEntry) -> BucketWithSettings {
        BucketWithSettings {
            bucket: Arc::new(BucketEntry {
                bucket: BucketId::new(u64::MAX),
                name: self.name,
                owner: self.owner,
                ..saved.clone()
            }),
            settings: self.settings,
        }
    }

    /// Creates the bucket, or completes the settings of an empty one that an earlier attempt has created.
    pub(super) async fn create(&self, store: &RunningStore) -> Result<(), ChangeError> {
        let buckets = store.engine.buckets();
        let settings = &self.settings;
        let document = |kind| settings.documents.get(&kind).cloned();
        let initial = InitialSettings {
            acl: settings.acl.clone(),
            ownership_controls: document(DocumentKind::OwnershipControls),
            is_lock_enabled: settings.lock.is_some(),
            tags: document(DocumentKind::Tagging),
            public_access_block: document(DocumentKind::PublicAccessBlock),
            quota_owner: None,
        };
        let bucket = match buckets.create_with(&self.name, &self.owner, &initial).await {
            Err(MutateError::Refused(Refusal::BucketExists)) => {
                let bucket = buckets.fetch(&self.name).await?.value;
                if bucket.owner != self.owner || buckets.counters(&bucket).await?.versions > 0 {
                    let name = &self.name;
                    let reason = format!("somebody else has just created bucket {name}");
                    return Err(ChangeError::Refused(reason));
                }
                bucket
            }
            created => created?,
        };
        let documents = settings.documents.iter();
        let changes = documents.map(|(kind, document)| SettingChange::Document {
            kind: *kind,
            document: Some(document.clone()),
        });
        let mut changes: Vec<_> = changes.collect();
        changes.extend(settings.versioning.map(SettingChange::Versioning));
        changes.push(SettingChange::Quota(settings.quota));
        changes.push(SettingChange::Policy(settings.policy.clone()));
        for change in &changes {
            buckets.change_settings(&bucket, change).await?;
        }
        Ok(())
    }

    /// Chooses among the settings that give no access.
    fn choose_settings(&mut self, old: &BucketSettings, is_own_name: bool, has_all_versions: bool) {
        if old.versioning.is_some() && self.record("versioning", true) {
            let enabled = has_all_versions.then_some(Versioning::Enabled);
            self.settings.versioning = enabled.or(old.versioning);
        }
        // With locks, a trial copy could not be deleted for years.
        if old.lock.is_some() && self.record("Object Lock", is_own_name) {
            self.settings.lock = Some(BucketLock::default());
        }
        // It would lock objects again whose retention has ended.
        if old.lock.is_some_and(|lock| lock.default.is_some()) {
            self.record("default retention", false);
        }
        if old.quota != Quota::default() && self.record("quota", true) {
            self.settings.quota = old.quota;
        }
        if old.feed.is_some() {
            self.record("change feed", false);
        }
        for (&kind, document) in &old.documents {
            let is_safe = match kind {
                DocumentKind::OwnershipControls
                | DocumentKind::PublicAccessBlock
                | DocumentKind::Cors
                | DocumentKind::Tagging
                | DocumentKind::RequestPayment
                | DocumentKind::Accelerate
                | DocumentKind::Metrics
                | DocumentKind::Encryption => true,
                DocumentKind::Website | DocumentKind::MfaDelete => is_own_name,
                DocumentKind::Lifecycle
                | DocumentKind::Logging
                | DocumentKind::Notification
                | DocumentKind::Replication
                | DocumentKind::Import => false,
            };
            if document_name(kind).is_some_and(|name| self.record(name, is_safe)) {
                self.settings.documents.insert(kind, document.clone());
            }
        }
    }

    /// Records whether a setting comes back, and returns that.
    fn record(&mut self, name: &'static str, comes_back: bool) -> bool {
        let list = if comes_back {
            &mut self.kept
        } else {
            &mut self.left_out
        };
        list.push(name);
        comes_back
    }
}

impl Survivors<'_> {
    fn accounts(&self) -> impl Iterator<Item = &Account> {
        let entries = self.directory.accounts().entries().iter();
        let accounts = entries.map(|entry| &entry.account);
        accounts.filter(|account| account.created <= self.time)
    }

    fn has(&self, id: &str) -> bool {
        id == self.root.as_str() || self.accounts().any(|account| account.id.as_str() == id)
    }

    fn allow_acl(&self, acl: &Acl) -> bool {
        let is_known = |grantee: &Grantee| match grantee {
            Grantee::Account(id) => self.has(id.as_str()),
            Grantee::Group(group) => !group.is_public(),
        };
        acl.grants().iter().all(|grant| is_known(&grant.grantee))
    }

    fn allow_policy(&self, name: &BucketName, policy: &BucketPolicy) -> bool {
        let attachment = Attachment::Bucket { name, is_lax: true };
        let Ok(policy) = Policy::parse(policy.text.text(), attachment) else {
            return false;
        };
        let users = self.accounts();
        let users = users.map(|account| (&account.id, account.tenant.as_str()));
        let checked = policy.check_principals_with(users.chain([(self.root, "")]), |arn| {
            let text = arn.to_string();
            let user = self.directory.by_arn::<User>(&text).map(Record::entity);
            let role = self.directory.by_arn::<Role>(&text).map(Record::entity);
            let is_new = user
                .or(role)
                .is_some_and(|one| one.created_ms > self.time.as_millis());
            self.directory.has_principal(arn) && !is_new
        });
        checked.is_ok() && !policy.is_public()
    }
}

/// Returns the name of a setting for operators; `None` for the record of an import, which holds a secret.
pub(super) const fn document_name(kind: DocumentKind) -> Option<&'static str> {
    Some(match kind {
        DocumentKind::OwnershipControls => "object ownership",
        DocumentKind::PublicAccessBlock => "public access block",
        DocumentKind::Cors => "CORS",
        DocumentKind::Tagging => "tags",
        DocumentKind::RequestPayment => "request payment",
        DocumentKind::Accelerate => "acceleration",
        DocumentKind::Encryption => "default encryption",
        DocumentKind::Lifecycle => "lifecycle rules",
        DocumentKind::Website => "website",
        DocumentKind::Logging => "access log",
        DocumentKind::Notification => "notifications",
        DocumentKind::Replication => "replication",
        DocumentKind::MfaDelete => "MFA delete",
        DocumentKind::Metrics => "metrics",
        DocumentKind::Import => return None,
    })
}
