//! Bucket rules: the settings that requests depend on, parsed once and cached with their epoch.
//!
//! Cached rules may be outdated. The `authorize` module explains why this never allows or denies a request
//! wrongly.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use cairn_import::{Job, Phase};
use cairn_lifecycle::Configuration;
use cairn_policy::acl::Acl;
use cairn_policy::authorization::BucketFacts;
use cairn_policy::ownership::Ownership;
use cairn_policy::policy::{Attachment, Policy};
use cairn_policy::public_access::PublicAccessBlock;
use cairn_policy::{AccountNumber, CanonicalId};
use cairn_request_log::BucketLog;
use cairn_runtime::RwLock;
use cairn_types::id::{BucketId, Epoch};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::settings::{BucketSettings, DocumentKind};

use cairn_s3::compatibility::BucketOrigin;
use cairn_s3::encryption::BucketEncryption;
use cairn_s3::error::S3Error;
use cairn_s3::notification;
use cairn_s3::website::Website;
use cairn_s3::xml::encryption::parse_encryption;
use cairn_s3::xml::metrics::{MetricsConfiguration, parse_metrics_list};
use cairn_s3::xml::notification::parse_notification;
use cairn_s3::xml::ownership_controls::parse_ownership_controls;
use cairn_s3::xml::public_access_block::parse_public_access_block;
use cairn_s3::xml::replication::parse_replication;
use cairn_s3::xml::switches::{Payer, parse_request_payment};
use cairn_s3::xml::tagging::parse_tagging;
use cairn_s3::xml::website::parse_website;

use crate::api_error::ApiError;

/// Maximum size of the cache. A full cache is cleared, which costs one metadata query per bucket in use.
const CACHE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Approximate memory that one bucket's rules use, not counting stored documents such as the policy.
const RULES_BYTES: usize = 1024;

/// Bucket settings that requests depend on, in parsed form.
#[derive(Debug)]
pub(crate) struct BucketRules {
    id: BucketId,
    /// Settings that the rules were parsed from.
    pub(crate) settings: BucketSettings,
    /// Owner of the bucket.
    pub(crate) owner: CanonicalId,
    /// Account that the owner belongs to.
    pub(crate) account: AccountNumber,
    /// Tags of the bucket, sorted. A key can repeat: see `Dialect::accepts_repeated_tag_keys`.
    pub(crate) tags: Vec<(String, String)>,
    /// Decides who owns new objects, and whether ACLs are enabled.
    pub(crate) ownership: Ownership,
    pub(crate) public_access: PublicAccessBlock,
    /// ACL of the bucket; private if none was set.
    pub(crate) acl: Acl,
    pub(crate) payer: Payer,
    pub(crate) encryption: BucketEncryption,
    pub(crate) lifecycle: Option<Configuration>,
    pub(crate) notifications: Vec<notification::Rule>,
    pub(crate) replication: cairn_replication::Rules,
    pub(crate) website: Option<Website>,
    pub(crate) log: Option<Arc<BucketLog>>,
    pub(crate) metrics: Vec<MetricsConfiguration>,
    /// Import whose source still decides about some keys.
    pub(crate) import: Option<Box<Job>>,
    /// Input of `BucketAccess::compatibility`.
    pub(crate) origin: BucketOrigin,
    /// Monotonic time before which `BucketAccess::recent_rates` relies on these rules.
    pub(crate) next_quota_query_ms: AtomicU64,
    policy: Option<Policy>,
}

impl BucketRules {
    /// Parses the settings of a bucket. `default_ownership` applies if the bucket has no ownership controls.
    ///
    /// # Errors
    /// A stored document is malformed. It is not skipped, because no request may be authorized with
    /// incomplete rules.
    pub(crate) fn parse(
        bucket: &BucketEntry,
        account: AccountNumber,
        settings: BucketSettings,
        default_ownership: Ownership,
    ) -> Result<Self, ApiError> {
        let owner = CanonicalId::parse(&bucket.owner)
            .map_err(|error| ApiError::internal(format!("parse the owner of a bucket: {error}")))?;
        let policy = match &settings.policy {
            None => None,
            Some(policy) => {
                // Stored policies are always parsed laxly, so that they stay valid even if new ones are
                // parsed strictly.
                let attachment = Attachment::Bucket {
                    name: &bucket.name,
                    is_lax: true,
                };
                let parsed = Policy::parse(policy.text.text(), attachment);
                Some(parsed.map_err(|error| {
                    ApiError::internal(format!("parse the policy of a bucket: {error}"))
                })?)
            }
        };
        let job = Job::of(&settings)?;
        Ok(Self {
            id: bucket.bucket,
            origin: job.as_ref().map_or_default(|job| job.traits.origin()),
            ownership: parsed(
                &settings,
                DocumentKind::OwnershipControls,
                parse_ownership_controls,
            )?
            .unwrap_or(default_ownership),
            public_access: parsed(
                &settings,
                DocumentKind::PublicAccessBlock,
                parse_public_access_block,
            )?
            .unwrap_or_default(),
            payer: parsed(
                &settings,
                DocumentKind::RequestPayment,
                parse_request_payment,
            )?
            .unwrap_or_default(),
            encryption: parsed(&settings, DocumentKind::Encryption, parse_encryption)?
                .unwrap_or_default(),
            log: BucketLog::of(bucket, &settings)
                .map_err(|error| ApiError::internal(error.to_string()))?,
            import: job.filter(|job| job.phase != Phase::Finished).map(Box::new),
            website: parsed(&settings, DocumentKind::Website, parse_website)?,
            metrics: parsed(&settings, DocumentKind::Metrics, parse_metrics_list)?
                .unwrap_or_default(),
            lifecycle: lifecycle(&settings)?,
            tags: parsed(&settings, DocumentKind::Tagging, parse_tagging)?.unwrap_or_default(),
            notifications: parsed(&settings, DocumentKind::Notification, parse_notification)?
                .unwrap_or_default(),
            replication: parsed(&settings, DocumentKind::Replication, parse_replication)?
                .map_or_default(|rules| cairn_replication::Rules::new(&rules)),
            next_quota_query_ms: AtomicU64::new(0),
            account,
            acl: settings.acl.clone().unwrap_or_else(|| Acl::private(&owner)),
            owner,
            policy,
            settings,
        })
    }

    /// Epoch of the settings, for the settings guard.
    pub(crate) fn epoch(&self) -> Epoch {
        self.settings.epoch
    }

    /// Converts the rules to the form that the IAM function `decide` takes.
    pub(crate) fn as_iam_bucket(&self) -> BucketFacts<'_> {
        let policy = self.settings.policy.as_ref();
        BucketFacts {
            id: self.id,
            owner: &self.owner,
            account: &self.account,
            tags: &self.tags,
            tenant: "",
            policy: self.policy.as_ref(),
            acl: &self.acl,
            ownership: self.ownership,
            public_access: self.public_access,
            is_owner_locked_out: policy.is_some_and(|policy| policy.is_owner_locked_out),
        }
    }

    /// Returns the approximate memory in bytes that these rules use.
    fn bytes(&self) -> usize {
        let policy = self.settings.policy.as_ref();
        // A parsed policy takes about four times the memory of its text.
        let policy = policy.map_or(0, |policy| 4 * policy.text.text().len());
        let documents = self.settings.documents.values();
        let documents: usize = documents.map(|document| document.text().len()).sum();
        let lifecycle = self.lifecycle.as_ref();
        let lifecycle = lifecycle.map_or(0, |parsed| size_of_val(parsed.rules.as_slice()));
        let tags: usize = self
            .tags
            .iter()
            .map(|tag| size_of_val(tag) + tag.0.len() + tag.1.len())
            .sum();
        // Most documents are kept both as text and parsed.
        RULES_BYTES + policy + 2 * documents + lifecycle + tags
    }
}

/// Parses one of the bucket's XML documents; `None` if it is not set.
fn parsed<T>(
    settings: &BucketSettings,
    kind: DocumentKind,
    parse: fn(&[u8]) -> Result<T, S3Error>,
) -> Result<Option<T>, ApiError> {
    let document = settings.documents.get(&kind);
    let parsed = document.map(|document| parse(document.text())).transpose();
    parsed.map_err(|error| {
        ApiError::internal(format!("parse the {kind:?} document of a bucket: {error}"))
    })
}

fn lifecycle(settings: &BucketSettings) -> Result<Option<Configuration>, ApiError> {
    let document = settings.documents.get(&DocumentKind::Lifecycle);
    let parsed = document.map(Configuration::from_document).transpose();
    parsed.map_err(|error| {
        ApiError::internal(format!("parse the lifecycle rules of a bucket: {error}"))
    })
}

/// Cache of parsed rules. Cloning shares the cache.
#[derive(Debug, Clone, Default)]
pub(crate) struct RulesCache {
    cached: Arc<RwLock<CachedRules>>,
}

#[derive(Debug, Default)]
struct CachedRules {
    rules: HashMap<BucketId, Arc<BucketRules>>,
    bytes: usize,
}

impl RulesCache {
    /// Returns the cached rules of a bucket, which may be outdated.
    pub(crate) fn get(&self, bucket: BucketId) -> Option<Arc<BucketRules>> {
        self.cached.read().rules.get(&bucket).cloned()
    }

    /// Caches the rules of a bucket unless the cache has newer ones.
    pub(crate) fn insert(&self, bucket: BucketId, rules: &Arc<BucketRules>) {
        let mut cached = self.cached.write();
        let known = cached.rules.get(&bucket);
        if known.is_some_and(|known| known.epoch() > rules.epoch()) {
            return;
        }
        if cached.bytes + rules.bytes() > CACHE_BYTES_MAX {
            *cached = CachedRules::default();
        }
        cached.bytes += rules.bytes();
        if let Some(replaced) = cached.rules.insert(bucket, Arc::clone(rules)) {
            cached.bytes -= replaced.bytes();
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use cairn_types::name::BucketName;
    use cairn_types::namespace::root::{BucketState, KeyRange};
    use cairn_types::settings::{BucketPolicy, Document, InitialSettings};

    use super::*;

    fn bucket() -> BucketEntry {
        BucketEntry {
            bucket: BucketId::new(1),
            name: BucketName::parse("bucket").unwrap(),
            owner: "a".repeat(64),
            created: cairn_types::time::Timestamp::default(),
            state: BucketState::Active,
            epoch: Epoch::new(2),
            initial: InitialSettings::default(),
            ranges: Vec::<KeyRange>::new(),
        }
    }

    fn settings(epoch: u64, policy: Option<&str>) -> BucketSettings {
        let mut settings = BucketSettings::from(InitialSettings::default());
        settings.epoch = Epoch::new(epoch);
        settings.policy = policy.map(|text| BucketPolicy {
            text: Document::new(Bytes::from(text.to_owned())).unwrap(),
            is_owner_locked_out: false,
        });
        settings
    }

    fn rules(epoch: u64) -> Arc<BucketRules> {
        let settings = settings(epoch, None);
        Arc::new(
            BucketRules::parse(
                &bucket(),
                AccountNumber::default(),
                settings,
                Ownership::ObjectWriter,
            )
            .unwrap(),
        )
    }

    #[test]
    fn bucket_without_settings_is_private() {
        let rules = rules(1);
        let facts = rules.as_iam_bucket();
        assert_eq!(facts.owner.as_str(), bucket().owner);
        assert_eq!(facts.ownership, Ownership::ObjectWriter);
        assert_eq!(facts.public_access, PublicAccessBlock::default());
        assert!(facts.policy.is_none() && !facts.is_owner_locked_out);
        assert_eq!(*facts.acl, Acl::private(facts.owner));
    }

    #[test]
    fn malformed_policy_is_an_error() {
        let ownership = Ownership::ObjectWriter;
        let broken = BucketRules::parse(
            &bucket(),
            AccountNumber::default(),
            settings(1, Some("{")),
            ownership,
        );
        let error = broken.unwrap_err();
        assert_eq!(error.code(), cairn_s3::code::Code::InternalError);
        let policy = r#"{"Statement": {"Effect": "Allow", "Principal": "*",
            "Action": "s3:GetObject", "Resource": "arn:aws:s3:::bucket/*"}}"#;
        let rules = BucketRules::parse(
            &bucket(),
            AccountNumber::default(),
            settings(1, Some(policy)),
            ownership,
        )
        .unwrap();
        assert!(rules.as_iam_bucket().policy.unwrap().is_public());
    }

    #[test]
    fn stored_policy_loads_even_if_a_new_one_would_be_rejected() {
        let text = r#"{"Statement": {"Effect": "Deny", "Principal": {"AWS": "123456789012"},
            "Action": "s3:GetObject", "Resource": "arn:aws:s3:::bucket/*",
            "Condition": {"Null": {"aws:SourceIps": true}}}}"#;
        let rules = BucketRules::parse(
            &bucket(),
            AccountNumber::default(),
            settings(1, Some(text)),
            Ownership::ObjectWriter,
        );
        let policy = rules.unwrap().policy.unwrap();
        assert!(policy.check_keys().is_err() && policy.check_principals([]).is_err());
    }

    #[test]
    fn newer_rules_are_not_replaced_by_older_rules() {
        let cache = RulesCache::default();
        let id = BucketId::new(1);
        assert!(cache.get(id).is_none());
        for (epoch, expected) in [(2, 2), (1, 2), (3, 3)] {
            cache.insert(id, &rules(epoch));
            assert_eq!(cache.get(id).unwrap().epoch(), Epoch::new(expected));
        }
        assert_eq!(cache.cached.read().bytes, rules(3).bytes());
    }
}
