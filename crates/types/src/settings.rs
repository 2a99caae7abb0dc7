//! Settings of buckets and object versions.

use std::collections::BTreeMap;
use std::num::{NonZeroU32, NonZeroU64};

use bytes::Bytes;

use crate::account::CanonicalId;
use crate::acl::Acl;
use crate::id::Epoch;
use crate::lock::{BucketLock, ObjectLock};
use crate::namespace::feed::{FeedLimits, Subscription};
use crate::replication::{ReplicationState, VersionOrigin};
use crate::tag::Tags;
use crate::version::Versioning;

/// Configuration document of a bucket. Gateways validate it; the metadata stores it as opaque text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Document(
    /// Boxed, because every bucket entry has room for several documents and rarely contains one.
    Box<Bytes>,
);

/// Error for a document of more than 256 KiB.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("bucket configuration must have at most {} bytes", Document::MAX_LEN)]
pub struct DocumentTooLong;

/// Type of a configuration document. A bucket has at most one document of each kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DocumentKind {
    /// Ownership of objects that other accounts write.
    OwnershipControls,
    /// Kinds of public access that are blocked.
    PublicAccessBlock,
    /// Cross-origin resource sharing: the web origins that may read responses.
    Cors,
    /// Tags of the bucket itself.
    Tagging,
    /// Whether the bucket owner or the requester pays for requests.
    RequestPayment,
    /// Transfer acceleration.
    Accelerate,
    /// Default encryption of new objects.
    Encryption,
    /// Lifecycle rules: expiration and transition of objects.
    Lifecycle,
    /// Static website hosting.
    Website,
    /// Destination of the access log.
    Logging,
    /// Receivers of event notifications.
    Notification,
    /// Replication of objects to other buckets.
    Replication,
    /// `MfaDelete` of the versioning configuration, once a client has sent it.
    MfaDelete,
    /// Import of the bucket from another server.
    Import,
    /// All metrics configurations.
    Metrics,
}

/// Bucket policy text, and whether the owner may still change the policy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketPolicy {
    /// JSON text as the client sent it.
    pub text: Document,
    /// Whether the client that put the policy gave up the bucket owner's right to change it.
    pub is_owner_locked_out: bool,
}

/// Limits of a bucket, or of an owner with all its buckets. The default has no limits.
///
/// A change is refused only if it raises a count and that count then exceeds its limit. A bucket that is
/// already above a limit therefore still accepts deletions, and overwrites that do not make it larger.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Quota {
    /// Maximum total length in bytes of all versions and of the parts in open uploads; `None` means no limit.
    pub bytes: Option<u64>,
    /// Maximum number of current objects; `None` means no limit. Older versions and delete markers do not
    /// count.
    pub objects: Option<u64>,
    /// Maximum rate of requests through all gateways together; `None` means no limit.
    pub requests_per_second: Option<NonZeroU32>,
    /// Maximum rate of uploads and downloads through all gateways together; `None` means no limit.
    pub bytes_per_second: Option<NonZeroU64>,
}

/// Settings of a bucket at one epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketSettings {
    /// Counter that starts at 1 and grows with each change of the settings.
    pub epoch: Epoch,
    /// Versioning state; `None` if it was never set.
    pub versioning: Option<Versioning>,
    /// Object lock configuration; `None` if object lock is not enabled.
    pub lock: Option<BucketLock>,
    /// ACL; `None` means full control for the owner and no other grants.
    pub acl: Option<Acl>,
    /// Bucket policy; `None` if none is set.
    pub policy: Option<BucketPolicy>,
    /// Configuration documents.
    pub documents: BTreeMap<DocumentKind, Document>,
    /// Limits on the number of bytes and objects in the bucket.
    pub quota: Quota,
    /// Limits of the change feed, which keep it on without consumers; `None` if none were set.
    pub feed: Option<FeedLimits>,
}

/// Settings sent with the request that creates a bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InitialSettings {
    /// ACL; `None` means full control for the owner and no other grants.
    pub acl: Option<Acl>,
    /// Ownership controls; `None` applies the default.
    pub ownership_controls: Option<Document>,
    /// Whether to enable object lock, which also enables versioning.
    pub is_lock_enabled: bool,
    /// Tags of the bucket; `None` means no tags.
    pub tags: Option<Document>,
    /// Public access block; `None` blocks nothing.
    pub public_access_block: Option<Document>,
    /// Owner toward whose quota the bucket counts. The root group sets it, and ignores the client's value.
    pub quota_owner: Option<CanonicalId>,
}

/// Change of one bucket setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SettingChange {
    /// Sets the versioning state. `Suspended` on a bucket with object lock is refused with
    /// `InvalidBucketState`.
    Versioning(Versioning),
    /// Enables or reconfigures object lock. Refused with `InvalidBucketState` unless versioning is enabled.
    Lock(BucketLock),
    /// Replaces the ACL.
    Acl(Acl),
    /// Replaces the bucket policy; `None` removes it.
    Policy(Option<BucketPolicy>),
    /// Replaces a configuration document; `None` removes it.
    Document {
        /// Type of the document to replace.
        kind: DocumentKind,
        /// New document.
        document: Option<Document>,
    },
    /// Replaces the quota. The new limits may be lower than the bucket's current usage.
    Quota(Quota),
    /// Replaces the limits of the change feed; `None` removes them.
    Feed(Option<FeedLimits>),
    /// Replaces a document for notifications, replication or logging, together with its consumers.
    Subscribed {
        /// Type of the document to replace.
        kind: DocumentKind,
        /// New document; `None` removes it.
        document: Option<Document>,
        /// All consumers that the document calls for.
        subscriptions: Vec<Subscription>,
    },
}

/// Settings of an object version. An upload also has them, for the version that it will create. All settings
/// except the owner can be changed without writing a new version.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ObjectSettings {
    /// Owner; `None` means the bucket owner, and so does [`CanonicalId::anonymous`].
    pub owner: Option<CanonicalId>,
    /// ACL; `None` means full control for the owner and no other grants.
    pub acl: Option<Acl>,
    /// Tags; empty if none were set.
    pub tags: Tags,
    /// Retention and legal hold.
    pub lock: ObjectLock,
    /// Replication state; `None` if replication has never concerned the version.
    pub replication: Option<Box<ReplicationState>>,
}

impl ObjectSettings {
    /// Returns the origin of the version or upload, which is `Written` without a replication state.
    pub fn origin(&self) -> &VersionOrigin {
        let state = self.replication.as_deref();
        state.map_or(&VersionOrigin::Written, |state| &state.origin)
    }
}

impl ObjectSettings {
    /// Returns the account that owns the version; `None` means the bucket owner.
    pub fn owning_account(&self) -> Option<&CanonicalId> {
        self.owner.as_ref().filter(|owner| !owner.is_anonymous())
    }
}

impl Document {
    /// Maximum length in bytes.
    pub const MAX_LEN: usize = 256 * 1024;

    /// Creates a document.
    ///
    /// # Errors
    /// `text` is longer than [`Self::MAX_LEN`] bytes.
    pub fn new(text: Bytes) -> Result<Self, DocumentTooLong> {
        if text.len() > Self::MAX_LEN {
            return Err(DocumentTooLong);
        }
        Ok(Self(Box::new(text)))
    }

    /// Returns the text of the document.
    pub fn text(&self) -> &Bytes {
        &self.0
    }
}

impl DocumentKind {
    /// All kinds.
    pub const ALL: [Self; 15] = [
        Self::OwnershipControls,
        Self::PublicAccessBlock,
        Self::Cors,
        Self::Tagging,
        Self::RequestPayment,
        Self::Accelerate,
        Self::Encryption,
        Self::Lifecycle,
        Self::Website,
        Self::Logging,
        Self::Notification,
        Self::Replication,
        Self::MfaDelete,
        Self::Import,
        Self::Metrics,
    ];
}

impl Quota {
    /// Whether there is a limit on bytes or objects.
    pub const fn limits_usage(self) -> bool {
        self.bytes.is_some() || self.objects.is_some()
    }

    /// Whether there is a limit on requests or bytes per second.
    pub const fn limits_rate(self) -> bool {
        self.requests_per_second.is_some() || self.bytes_per_second.is_some()
    }
}

impl BucketSettings {
    /// Epoch of the settings of a new bucket.
    pub const FIRST_EPOCH: Epoch = Epoch::new(1);

    /// Returns the total length of the policy and the documents in bytes.
    pub fn documents_len(&self) -> usize {
        let policy = self.policy.iter().map(|policy| &policy.text);
        policy
            .chain(self.documents.values())
            .map(|document| document.text().len())
            .sum()
    }

    /// Returns about how many bytes a change adds to the settings; 0 if it shortens them.
    pub fn growth(&self, change: &SettingChange) -> usize {
        let len = |document: Option<&Document>| document.map_or(0, |one| one.text().len());
        let policy_len = |policy: Option<&BucketPolicy>| len(policy.map(|policy| &policy.text));
        let acl_len = |acl: &Acl| size_of_val(acl.grants());
        let (before, after) = match change {
            SettingChange::Policy(policy) => (
                policy_len(self.policy.as_ref()),
                policy_len(policy.as_ref()),
            ),
            SettingChange::Document { kind, document }
            | SettingChange::Subscribed { kind, document, .. } => {
                (len(self.documents.get(kind)), len(document.as_ref()))
            }
            SettingChange::Acl(acl) => (self.acl.as_ref().map_or(0, acl_len), acl_len(acl)),
            SettingChange::Versioning(_)
            | SettingChange::Lock(_)
            | SettingChange::Quota(_)
            | SettingChange::Feed(_) => (0, 0),
        };
        after.saturating_sub(before)
    }

    /// Whether the bucket has limits for its change feed, or a document that may have consumers of it.
    pub fn has_change_feed(&self) -> bool {
        use DocumentKind::{Logging, Notification, Replication};
        let mut kinds = self.documents.keys();
        self.feed.is_some()
            || kinds.any(|kind| matches!(kind, Logging | Notification | Replication))
    }
}

impl From<InitialSettings> for BucketSettings {
    /// Returns the settings of a bucket that was created with `initial`.
    fn from(initial: InitialSettings) -> Self {
        let documents = [
            (DocumentKind::OwnershipControls, initial.ownership_controls),
            (DocumentKind::Tagging, initial.tags),
            (DocumentKind::PublicAccessBlock, initial.public_access_block),
        ];
        Self {
            epoch: Self::FIRST_EPOCH,
            versioning: initial.is_lock_enabled.then_some(Versioning::Enabled),
            lock: initial.is_lock_enabled.then(BucketLock::default),
            acl: initial.acl,
            policy: None,
            documents: documents
                .into_iter()
                .filter_map(|(kind, document)| Some((kind, document?)))
                .collect(),
            quota: Quota::default(),
            feed: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn document_has_at_most_256_kib() {
        let of_len = |len| Document::new(Bytes::from(vec![b'a'; len]));
        assert_eq!(of_len(Document::MAX_LEN).unwrap().text().len(), 262_144);
        assert_eq!(of_len(Document::MAX_LEN + 1), Err(DocumentTooLong));
    }

    #[test]
    fn bucket_created_with_object_lock_has_versioning_enabled() {
        let plain = BucketSettings::from(InitialSettings::default());
        assert_eq!((plain.versioning, plain.lock), (None, None));
        assert!(plain.documents.is_empty());
        let document = Document::new(Bytes::from_static(b"{}")).unwrap();
        let made = BucketSettings::from(InitialSettings {
            acl: Some(Acl::default()),
            ownership_controls: Some(document.clone()),
            is_lock_enabled: true,
            ..InitialSettings::default()
        });
        assert_eq!(made.epoch, BucketSettings::FIRST_EPOCH);
        assert_eq!(made.versioning, Some(Versioning::Enabled));
        assert_eq!(made.lock, Some(BucketLock { default: None }));
        assert_eq!(made.acl, Some(Acl::default()));
        let documents = [(DocumentKind::OwnershipControls, document)];
        assert_eq!(made.documents, documents.into());
    }
}
