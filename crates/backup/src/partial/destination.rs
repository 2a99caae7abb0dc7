//! The bucket that a restore writes to: what it holds, and the attributes that its settings give to a copy.

use std::sync::Arc;

use cairn_admin_api::ChangeError;
use cairn_admin_api::partial_restore::{Plan, Restore};
use cairn_cluster_client::QueryError;
use cairn_engine::{Engine, ObjectMetadata};
use cairn_import::{Job, Phase};
use cairn_policy::ownership::Ownership;
use cairn_policy::public_access::PublicAccessBlock;
use cairn_runtime::command_line_note::CommandLineNote;
use cairn_s3::error::S3Error;
use cairn_s3::xml::encryption::parse_encryption;
use cairn_s3::xml::ownership_controls::parse_ownership_controls;
use cairn_s3::xml::public_access_block::parse_public_access_block;
use cairn_types::account::CanonicalId;
use cairn_types::archive::Archive;
use cairn_types::id::{Order, VersionId};
use cairn_types::lock::{LegalHold, ObjectLock};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::feed::ChangeOrigin;
use cairn_types::namespace::root::BucketEntry;
use cairn_types::namespace::{Refusal, SettingsGuard};
use cairn_types::object::ObjectVersion;
use cairn_types::settings::{BucketSettings, DocumentKind, ObjectSettings};
use cairn_types::storage_class::StorageClass;
use cairn_types::version::{NamedVersion, Versioning};

use super::new_bucket::NewBucket;
use super::saved::SavedBucket;
use super::sealing::Sealer;
use super::store::{RunningStore, bucket_name};

/// Bucket with its settings at the start of a step.
pub(super) struct Destination {
    /// `None` in a dry run, if the bucket would be created.
    pub(super) bucket: Option<Arc<BucketEntry>>,
    /// Engine whose requests are refused once the settings have changed.
    pub(super) engine: Engine,
    pub(super) sealer: Sealer,
    pub(super) store: RunningStore,
    settings: BucketSettings,
    access: RestoredAccess,
}

/// Rule for the owners and ACLs of copies. The guard against new readers applies it too.
pub(super) struct RestoredAccess {
    /// Whether objects get their owners and ACLs back. That takes their own names in a bucket of the same owner,
    /// which has not lost its policy, and in which ACLs were and are in effect.
    pub(super) has_old_access: bool,
    /// Block of the present bucket, which also rejects the public ACLs that the saved bucket ignored.
    public_access: PublicAccessBlock,
}

/// State of a key in the running store.
pub(super) struct PresentKey {
    /// Order of the newest version or delete marker; 0 if there is none.
    pub(super) newest: Order,
    pub(super) current: Option<Box<ObjectVersion>>,
}

impl Destination {
    pub(super) async fn open(
        store: &RunningStore,
        saved: &SavedBucket<'_>,
        restore: &Restore,
        plan: &Plan,
    ) -> Result<Self, ChangeError> {
        let name = bucket_name(&plan.to_bucket)?;
        let mut engine = store.engine.with_origin(Arc::new(ChangeOrigin {
            principal: store.identities.config().root.identity.id.to_string(),
            ..ChangeOrigin::default()
        }));
        let (bucket, owner, settings) = match store.bucket(&name).await? {
            Some(present) => {
                check_writable(plan, &present.settings)?;
                engine = engine.guarded(SettingsGuard {
                    bucket: present.bucket.bucket,
                    settings: present.settings.epoch,
                });
                let owner = present.bucket.owner.clone();
                (Some(present.bucket), owner, present.settings)
            }
            None if restore.is_dry_run => {
                let new = NewBucket::plan(store, saved, plan).await?;
                (None, new.owner, new.settings)
            }
            None => {
                let reason = format!("bucket {name} was deleted during the restore");
                return Err(ChangeError::Refused(reason));
            }
        };
        let access = RestoredAccess::new(saved, plan, &owner, &settings).await?;
        let encryption = parse(&settings, DocumentKind::Encryption, parse_encryption)?;
        Ok(Self {
            bucket,
            engine,
            sealer: Sealer::new(store.identities.keys(), encryption.unwrap_or_default()),
            store: store.clone(),
            settings,
            access,
        })
    }

    pub(super) async fn look_up(&self, key: &ObjectKey) -> Result<PresentKey, QueryError> {
        self.head(key, None).await
    }

    pub(super) async fn has_version(
        &self,
        key: &ObjectKey,
        id: VersionId,
    ) -> Result<bool, QueryError> {
        let Some(bucket) = &self.bucket else {
            return Ok(false);
        };
        let listed = self
            .engine
            .objects()
            .listed_version(bucket, key, id)
            .await?;
        Ok(listed.is_some())
    }

    /// Whether a write would remove an object for good: the null version, which need not be the current one.
    pub(super) async fn would_lose(
        &self,
        key: &ObjectKey,
        present: &PresentKey,
    ) -> Result<bool, QueryError> {
        match self.settings.versioning {
            Some(Versioning::Enabled) => Ok(false),
            None => Ok(present.current.is_some()),
            Some(Versioning::Suspended) => {
                let null = self.head(key, Some(NamedVersion::Null)).await?;
                Ok(null.current.is_some())
            }
        }
    }

    /// Returns the owner of a restored object or delete marker.
    pub(super) fn owner(&self, saved: Option<&CanonicalId>) -> Option<CanonicalId> {
        self.access.owner(saved)
    }

    /// Returns the headers and settings of a copy, without its encryption.
    pub(super) fn metadata(&self, saved: &ObjectVersion) -> ObjectMetadata {
        let mut headers = saved.headers.clone();
        headers.encryption = None;
        if saved.archive.as_deref().is_some_and(Archive::is_restored) {
            // The copy of a retrieved version must stay readable.
            headers.storage_class = StorageClass::Standard;
        }
        let old = &saved.settings;
        let now = self.engine.buckets().meta().clock().now();
        let lock = self.settings.lock.map(|_| ObjectLock {
            retention: old.lock.retention.filter(|one| one.is_in_force(now, false)),
            legal_hold: old.lock.legal_hold.filter(|hold| *hold == LegalHold::On),
        });
        let settings = ObjectSettings {
            lock: lock.unwrap_or_default(),
            ..self.access.settings(old)
        };
        ObjectMetadata {
            headers,
            settings,
            announced_id: None,
        }
    }

    async fn head(
        &self,
        key: &ObjectKey,
        version: Option<NamedVersion>,
    ) -> Result<PresentKey, QueryError> {
        let mut present = PresentKey {
            newest: Order::new(0),
            current: None,
        };
        let Some(bucket) = &self.bucket else {
            return Ok(present);
        };
        match self.engine.objects().head(bucket, key, version).await {
            Ok(found) => {
                present.newest = found.value.version.order();
                present.current = Some(Box::new(found.value));
            }
            Err(QueryError::Refused(Refusal::DeleteMarker { version, .. })) => {
                present.newest = version.order();
            }
            Err(QueryError::Refused(Refusal::NoSuchKey | Refusal::NoSuchVersion)) => {}
            Err(error) => return Err(error),
        }
        Ok(present)
    }
}

impl RestoredAccess {
    /// Returns the rule for a destination with this owner and these settings.
    pub(super) async fn new(
        saved: &SavedBucket<'_>,
        plan: &Plan,
        owner: &str,
        settings: &BucketSettings,
    ) -> Result<Self, ChangeError> {
        let former = saved.settings().await?;
        let mut public_access = public_access_of(settings)?;
        public_access.block_public_acls |= public_access_of(&former)?.ignore_public_acls;
        let keeps_acls = has_acls(&former)? && has_acls(settings)?;
        Ok(Self {
            has_old_access: plan.to_bucket == saved.entry.name.as_str()
                && plan.to_path == plan.from_path
                && owner == saved.entry.owner
                && !lacks_policy(&former, settings)
                && keeps_acls,
            public_access,
        })
    }

    /// Returns the settings of a copy that decide about its readers: the owner, the ACL and the tags.
    pub(super) fn settings(&self, saved: &ObjectSettings) -> ObjectSettings {
        let acl = saved.acl.clone().filter(|_| self.has_old_access);
        ObjectSettings {
            owner: self.owner(saved.owner.as_ref()),
            acl: acl.filter(|acl| self.public_access.check_acl(acl).is_ok()),
            tags: saved.tags.clone(),
            ..ObjectSettings::default()
        }
    }

    fn owner(&self, saved: Option<&CanonicalId>) -> Option<CanonicalId> {
        saved.filter(|_| self.has_old_access).cloned()
    }
}

/// Whether the owners and ACLs of a bucket's objects are in effect.
pub(super) fn has_acls(settings: &BucketSettings) -> Result<bool, ChangeError> {
    let kind = DocumentKind::OwnershipControls;
    let ownership = parse(settings, kind, parse_ownership_controls)?;
    Ok(ownership.is_none_or(Ownership::has_acls))
}

fn public_access_of(settings: &BucketSettings) -> Result<PublicAccessBlock, ChangeError> {
    let kind = DocumentKind::PublicAccessBlock;
    Ok(parse(settings, kind, parse_public_access_block)?.unwrap_or_default())
}

fn parse<T>(
    settings: &BucketSettings,
    kind: DocumentKind,
    parser: fn(&[u8]) -> Result<T, S3Error>,
) -> Result<Option<T>, ChangeError> {
    let document = settings.documents.get(&kind);
    let parsed = document.map(|document| parser(document.text()));
    parsed.transpose().map_err(ChangeError::refused)
}

/// Refuses a bucket that cannot take the restore.
pub(super) fn check_writable(plan: &Plan, settings: &BucketSettings) -> Result<(), ChangeError> {
    let name = &plan.to_bucket;
    let import = Job::of(settings).map_err(ChangeError::refused)?;
    if import.is_some_and(|job| job.phase != Phase::Finished) {
        return Err(ChangeError::Refused(format!(
            "bucket {name} is being imported: restore into another bucket, or finish the import first{note}",
            note = CommandLineNote("`cairn admin import finish`")
        )));
    }
    if plan.has_all_versions && settings.versioning != Some(Versioning::Enabled) {
        return Err(ChangeError::Refused(format!(
            "earlier versions need a bucket with versioning: enable it for {name}, or restore into a new bucket"
        )));
    }
    Ok(())
}

/// Whether the saved bucket's policy is gone, or had a denial and has changed. It may have denied what the owners and
/// ACLs of its objects allow.
pub(super) fn lacks_policy(saved: &BucketSettings, present: &BucketSettings) -> bool {
    let (Some(saved), Some(present)) = (&saved.policy, &present.policy) else {
        return saved.policy.is_some();
    };
    let text = saved.text.text();
    text != present.text.text() && String::from_utf8_lossy(text).contains("Deny")
}
