//! `cairn admin bucket show`: the size and the main settings of one bucket.

use std::sync::Arc;

use cairn_access_admin::buckets::{Bucket, bucket_name};
use cairn_access_admin::grants::{Grant, Operator, OtherAccess};
use cairn_admin_api::ChangeError;
use cairn_admin_api::units::{Size, Time, counted};
use cairn_lifecycle::{Filter, NoncurrentAge, Rule, Trigger};
use cairn_s3::xml::encryption::parse_encryption;
use cairn_types::encryption::EncryptionMode;
use cairn_types::lock::{BucketLock, RetentionMode, RetentionPeriod};
use cairn_types::settings::{BucketSettings, DocumentKind};
use cairn_types::version::Versioning;
use serde::{Deserialize, Serialize};

use super::Admin;
use super::expiry::stored_rules;
use super::public_access::anonymous_access;
use super::public_access::settings::AccessSettings;
use super::usage::UsageRequest;

/// Path of the endpoint that takes a [`UsageRequest`] and returns an [`Overview`]. It changes nothing.
pub const PATH: &str = "/admin/v1/show-bucket";

/// Settings that an overview only names.
const NAMED_SETTINGS: [(DocumentKind, &str); 7] = [
    (DocumentKind::Website, "website"),
    (DocumentKind::Cors, "cors"),
    (DocumentKind::Tagging, "tags"),
    (DocumentKind::Notification, "events"),
    (DocumentKind::Replication, "replication"),
    (DocumentKind::Logging, "logging"),
    (DocumentKind::Metrics, "metrics"),
];

/// Bucket with its main settings, in the format of `--json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overview {
    /// Row of the list of buckets.
    #[serde(flatten)]
    pub bucket: Bucket,
    /// Creation time, in milliseconds since 1970.
    pub created_ms: u64,
    /// `enabled`, `suspended` or `off`.
    pub versioning: String,
    /// Description of Object Lock; `None` if it is off.
    pub lock: Option<String>,
    /// Description of the default encryption; `None` if the bucket sets none.
    pub encryption: Option<String>,
    /// Access without a key, apart from the ACLs of objects; `None` if the check is incomplete.
    pub public: Option<Vec<OtherAccess>>,
    /// Whether an object is public if its ACL is.
    pub has_public_acls: bool,
    /// Whether the public access block stands in the way of a public policy.
    pub blocks_public_policies: bool,
    /// Grants for the bucket and its folders.
    pub grants: Vec<Grant>,
    /// Lifecycle rules.
    pub rules: Vec<RuleSummary>,
    /// Further settings that the bucket has: `policy`, `website`, `cors`, `tags`, `events`, `replication`, `logging`,
    /// `metrics`.
    pub settings: Vec<String>,
}

/// Lifecycle rule for people.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleSummary {
    /// Id of the rule.
    pub id: String,
    /// Whether the rule has any effect.
    pub is_enabled: bool,
    /// Conditions and actions.
    pub description: String,
}

pub(crate) async fn show(admin: &Admin, request: UsageRequest) -> Result<Overview, ChangeError> {
    let name = bucket_name(&request.bucket)?;
    let current = admin.access.buckets.require(&name).await?;
    let bucket = admin
        .access
        .buckets
        .row(Arc::clone(&current.bucket))
        .await?;
    let access = admin
        .access
        .grants
        .of_bucket(&Operator, &name, "", None)
        .await?;
    let stored = &current.settings;
    let settings = AccessSettings::read(&name, stored)?;
    let versioning = match stored.versioning {
        Some(Versioning::Enabled) => "enabled",
        Some(Versioning::Suspended) => "suspended",
        None => "off",
    };
    let named = NAMED_SETTINGS
        .into_iter()
        .filter_map(|(kind, setting)| stored.documents.contains_key(&kind).then_some(setting));
    let policy = stored.policy.is_some().then_some("policy");
    let rules = stored_rules(&name, stored)?.rules;
    Ok(Overview {
        bucket,
        created_ms: current.bucket.created.as_millis(),
        versioning: versioning.to_owned(),
        lock: stored.lock.map(describe_lock),
        encryption: describe_encryption(stored),
        grants: access.grants.clone(),
        public: anonymous_access(access),
        has_public_acls: settings.has_public_acls(),
        blocks_public_policies: settings.is_blocked(),
        rules: rules.iter().map(summarize).collect(),
        settings: policy.into_iter().chain(named).map(str::to_owned).collect(),
    })
}

fn describe_lock(lock: BucketLock) -> String {
    let Some(default) = lock.default else {
        return "on, without a default retention".to_owned();
    };
    let mode = match default.mode {
        RetentionMode::Governance => "governance",
        RetentionMode::Compliance => "compliance",
    };
    let period = match default.period {
        RetentionPeriod::Days(days) => counted(days.get().into(), "day"),
        RetentionPeriod::Years(years) => counted(years.get().into(), "year"),
    };
    format!("{mode}, {period}")
}

fn describe_encryption(settings: &BucketSettings) -> Option<String> {
    let document = settings.documents.get(&DocumentKind::Encryption)?;
    Some(match parse_encryption(document.text()).ok()?.default? {
        EncryptionMode::Kms(kms) if kms.key_id.is_empty() => "SSE-KMS".to_owned(),
        EncryptionMode::Kms(kms) => format!("SSE-KMS with the key {}", kms.key_id),
        _ => "SSE-S3".to_owned(),
    })
}

fn summarize(rule: &Rule) -> RuleSummary {
    let after = |days: u32| format!("after {}", counted(days.into(), "day"));
    let when = |trigger| match trigger {
        Trigger::Days(days) => after(days),
        Trigger::Date(date) => format!("from {}", Time(date.as_millis())),
    };
    let age = |age: NoncurrentAge| match age.newer_versions {
        Some(kept) => format!("{}, except the newest {kept}", after(age.days)),
        None => after(age.days),
    };
    let mut actions = Vec::new();
    for step in &rule.transitions {
        actions.push(format!("move to {} {}", step.class, when(step.when)));
    }
    if let Some(trigger) = rule.expiration {
        actions.push(format!("expire {}", when(trigger)));
    }
    for step in &rule.noncurrent_transitions {
        let class = step.class;
        actions.push(format!(
            "move earlier versions to {class} {}",
            age(step.when)
        ));
    }
    if let Some(expiration) = rule.noncurrent_expiration {
        actions.push(format!("delete earlier versions {}", age(expiration)));
    }
    if rule.removes_expired_markers == Some(true) {
        actions.push("remove lone delete markers".to_owned());
    }
    if let Some(days) = rule.abort_upload_days {
        actions.push(format!("abort uploads {}", after(days)));
    }
    RuleSummary {
        id: rule.id.clone(),
        is_enabled: rule.is_enabled,
        description: format!("{}: {}", describe_filter(&rule.filter), actions.join("; ")),
    }
}

fn describe_filter(filter: &Filter) -> String {
    let mut conditions = vec![match filter.prefix() {
        "" => "all objects".to_owned(),
        prefix => format!("{prefix}*"),
    }];
    for (key, value) in &filter.tags {
        conditions.push(format!("with the tag {key}={value}"));
    }
    conditions.extend(filter.larger_than.map(|len| format!("above {}", Size(len))));
    conditions.extend(
        filter
            .smaller_than
            .map(|len| format!("below {}", Size(len))),
    );
    conditions.join(" ")
}
