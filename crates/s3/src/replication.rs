//! Replication: the rules of a bucket, and the headers with which one Cairn sends replicas to another.
//!
//! `xml::replication` parses and writes the rules.

mod replica;
mod sealed;

use cairn_types::storage_class::StorageClass;
use cairn_types::tag::Tags;

pub use replica::{ReplicaHeaders, accepts_replicas, announce_replicas, is_replica_request};
pub use sealed::{SealedHeaders, is_sealed_request};

/// Response header with the replication status of a version.
pub const STATUS_HEADER: &str = "x-amz-replication-status";

/// Replication configuration of a bucket. Optional elements are kept as they were sent, because Terraform
/// compares them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Configuration {
    /// ARN of the role that replication acts as; may be empty, or name no role.
    pub role: String,
    /// 1 to 1,000 rules with distinct ids.
    pub rules: Vec<Rule>,
}

/// Rule that selects versions for one destination.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rule {
    /// Name of 1 to 255 characters.
    pub id: String,
    /// Whether the rule is in effect.
    pub is_enabled: bool,
    /// Rank among the rules with the same destination; the highest wins.
    pub priority: Option<u32>,
    /// Conditions on key and tags.
    pub filter: Filter,
    /// `DeleteMarkerReplication`; see [`Self::replicates_markers`].
    pub delete_markers: Option<bool>,
    /// MinIO's `DeleteReplication`: whether deletions of versions by id are replicated.
    pub version_deletions: Option<bool>,
    /// `ExistingObjectReplication`: whether versions from before the rule are replicated.
    pub existing_objects: Option<bool>,
    /// `SseKmsEncryptedObjects`: whether versions with SSE-KMS are replicated.
    pub kms_objects: Option<bool>,
    /// `ReplicaModifications`: whether changes of the tags and locks of replicas are replicated.
    pub replica_modifications: Option<bool>,
    /// Bucket that receives the replicas.
    pub destination: RuleDestination,
}

/// Conditions of a rule, all of which must hold.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// Element that contains the conditions.
    pub form: FilterForm,
    /// Start of the key.
    pub prefix: Option<String>,
    /// Tags that the version must have.
    pub tags: Vec<(String, String)>,
}

/// Element that contains the conditions of a rule.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum FilterForm {
    /// The rule itself, as in the first version of the schema.
    Rule,
    /// Directly in the element `Filter`, without `And`.
    #[default]
    Filter,
    /// `And` within `Filter`.
    And,
}

/// Bucket that receives the replicas, and their settings there.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RuleDestination {
    /// ARN of the bucket, of at most 512 bytes.
    pub bucket: String,
    /// Account that owns the bucket.
    pub account: Option<String>,
    /// Class of the replicas; `None` for that of the source.
    pub storage_class: Option<StorageClass>,
    /// `AccessControlTranslation`: whether replicas get the ACL `bucket-owner-full-control`.
    pub overrides_owner: bool,
    /// `ReplicaKmsKeyID`: key for the replicas of versions with SSE-KMS.
    pub kms_key: Option<String>,
    /// `Metrics`, which has no effect: all rules have metrics.
    pub metrics: Option<TimeControl>,
    /// `ReplicationTime`, which has no effect: all changes are sent at once.
    pub replication_time: Option<TimeControl>,
}

/// Content of `Metrics` or `ReplicationTime`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimeControl {
    /// Whether the status is `Enabled`.
    pub is_enabled: bool,
    /// Whether the element names a time, which is always 15 minutes.
    pub has_time: bool,
}

impl Configuration {
    /// Returns the rules that are in effect.
    pub fn enabled_rules(&self) -> impl Iterator<Item = &Rule> {
        self.rules.iter().filter(|rule| rule.is_enabled)
    }
}

impl Rule {
    /// Whether the delete markers of clients are replicated. They always are in the first version of the schema.
    pub fn replicates_markers(&self) -> bool {
        self.delete_markers
            .unwrap_or(self.filter.form == FilterForm::Rule)
    }
}

impl Filter {
    /// Returns the prefix; empty if the filter has none.
    pub fn prefix(&self) -> &str {
        self.prefix.as_deref().unwrap_or_default()
    }

    /// Whether a version with this key and these tags meets all conditions.
    pub fn matches(&self, key: &str, tags: &Tags) -> bool {
        let mut required = self.tags.iter();
        key.starts_with(self.prefix())
            && required.all(|(name, value)| tags.get(name) == Some(value))
    }
}
