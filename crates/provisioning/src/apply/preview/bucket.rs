//! Describes the changes of a bucket's settings, in the words of a provisioning file.

use cairn_access_admin::buckets::BucketAdmin;
use cairn_access_admin::buckets::due::{Expiry, rules_of};
use cairn_admin_api::printable::foreign;
use cairn_admin_api::units::{counted, listed};
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_types::lock::{BucketLock, RetentionMode, RetentionPeriod};
use cairn_types::settings::{DocumentKind, SettingChange};
use cairn_types::version::Versioning;
use tokio::time::Instant;

use super::{Outlook, describe_quota};
use crate::apply::bucket::needed_changes;
use crate::conflict::ProvisionError;
use crate::declaration::bucket::{BucketSpec, ExpiryRule, PolicySpec, WebsiteSpec};

/// Compares a bucket with its declaration. Counts the objects of changed rules of expiry until `deadline`.
pub(super) async fn outlook(
    buckets: &BucketAdmin,
    spec: &BucketSpec,
    deadline: Instant,
) -> Result<Outlook, ProvisionError> {
    let desired = spec.validate(buckets.options().dialect)?;
    let current = buckets.find(&desired.name).await?;
    let mut lines = Vec::new();
    for change in needed_changes(buckets, &desired, None, current.as_ref())? {
        if let SettingChange::Document {
            kind: DocumentKind::Lifecycle,
            ..
        } = change
        {
            let rules = spec.expiry.as_deref().unwrap_or_default();
            lines.extend(expiry_lines(buckets, rules, current.as_ref(), deadline).await);
        } else {
            lines.push(describe(&change, spec));
        }
    }
    Ok(super::outlook(current.is_some(), lines))
}

async fn expiry_lines(
    buckets: &BucketAdmin,
    rules: &[ExpiryRule],
    current: Option<&BucketWithSettings>,
    deadline: Instant,
) -> Vec<String> {
    let mut lines = Vec::new();
    let present = current.map_or_default(|current| rules_of(&current.settings));
    let ids = present.iter().map(|rule| &rule.id);
    let dropped = ids.filter(|id| !id.starts_with(ExpiryRule::ID_PREFIX));
    let dropped: Vec<String> = dropped.map(foreign).collect();
    if !dropped.is_empty() {
        let ids = listed(&dropped);
        lines.push(format!(
            "expiry: removes the lifecycle rules that no file has set: {ids}"
        ));
    }
    if rules.is_empty() {
        lines.push("expiry: none".to_owned());
    }
    for rule in rules {
        let line = describe_rule(rule);
        let deletes_versions = rule.days.or(rule.noncurrent_days).is_some();
        let Some(current) = current.filter(|_| deletes_versions) else {
            lines.push(line);
            continue;
        };
        let expiry = Expiry::from(rule);
        let due = buckets.count_due(&current.bucket, expiry, deadline).await;
        lines.push(format!("{line}; {due}"));
    }
    lines
}

fn describe_rule(rule: &ExpiryRule) -> String {
    let after = |what: &str, days: Option<u32>| {
        Some(format!("{what} after {}", counted(days?.into(), "day")))
    };
    let old_versions = rule.keep_versions.map_or_else(
        || "old versions".to_owned(),
        |count| format!("old versions beyond the newest {count}"),
    );
    let actions = [
        after("objects", rule.days),
        after(&old_versions, rule.noncurrent_days),
        after("unfinished uploads", rule.upload_days),
    ];
    let actions: Vec<String> = actions.into_iter().flatten().collect();
    let scope = match rule.prefix.as_str() {
        "" => "in the whole bucket".to_owned(),
        prefix => format!("under {prefix:?}"),
    };
    format!("expiry {scope}: {}", actions.join(", "))
}

fn describe(change: &SettingChange, spec: &BucketSpec) -> String {
    match change {
        SettingChange::Versioning(Versioning::Enabled) => "versioning: enabled".to_owned(),
        SettingChange::Versioning(Versioning::Suspended) => "versioning: suspended".to_owned(),
        SettingChange::Lock(lock) => format!("lock: {}", describe_lock(*lock)),
        SettingChange::Quota(quota) => describe_quota(*quota),
        SettingChange::Policy(None) => "policy: none".to_owned(),
        SettingChange::Policy(Some(_)) => match &spec.policy {
            Some(PolicySpec::Canned(policy)) => format!("policy: {policy:?}").to_lowercase(),
            _ => "policy: the document in the file".to_owned(),
        },
        SettingChange::Document {
            kind: DocumentKind::Cors,
            ..
        } => {
            let count = spec.cors.iter().flatten().count();
            format!("cors: {}", counted(count as u64, "rule"))
        }
        SettingChange::Document {
            kind: DocumentKind::Tagging,
            document: None,
        } => "tags: none".to_owned(),
        SettingChange::Document {
            kind: DocumentKind::Tagging,
            ..
        } => {
            let tags = spec.tags.iter().flatten();
            let tags: Vec<String> = tags.map(|(key, value)| format!("{key}={value}")).collect();
            format!("tags: {}", tags.join(", "))
        }
        SettingChange::Document {
            kind: DocumentKind::Website,
            ..
        } => match &spec.website {
            Some(WebsiteSpec::Pages { index, .. }) => {
                format!("website: pages with the index {index}")
            }
            Some(WebsiteSpec::Redirect(host)) => format!("website: a redirect to {host}"),
            Some(WebsiteSpec::Off) | None => "website: none".to_owned(),
        },
        _ => "another setting".to_owned(),
    }
}

fn describe_lock(lock: BucketLock) -> String {
    let Some(retention) = lock.default else {
        return "enabled, without a default retention".to_owned();
    };
    let mode = match retention.mode {
        RetentionMode::Governance => "governance",
        RetentionMode::Compliance => "compliance",
    };
    let period = match retention.period {
        RetentionPeriod::Days(days) => counted(days.get().into(), "day"),
        RetentionPeriod::Years(years) => counted(years.get().into(), "year"),
    };
    format!("{mode} for {period}")
}
