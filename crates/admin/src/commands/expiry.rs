//! `cairn admin bucket expire`: one lifecycle rule for a bucket or folder, beside the bucket's other rules.

use std::time::Duration;

use cairn_access_admin::buckets::due::{self, DueCount};
use cairn_access_admin::buckets::{ATTEMPTS, keeps_changing};
use cairn_access_admin::grants::BucketFolder;
use cairn_admin_api::ChangeError;
use cairn_lifecycle::{Configuration, Filter, FilterForm, Rule, Trigger};
use cairn_runtime::timer_now;
use cairn_s3::dialect::Dialect;
use cairn_s3::xml::lifecycle::{RULE_LIMIT, parse_lifecycle, write_lifecycle};
use cairn_types::name::BucketName;
use cairn_types::settings::{BucketSettings, DocumentKind, SettingChange};
use cairn_types::version::Versioning;
use serde::{Deserialize, Serialize};

use super::Admin;
use super::public_access::settings::unreadable;

/// Path of the endpoint that takes an [`ExpiryChange`] and returns an [`Expiry`].
pub const CHANGE_PATH: &str = "/admin/v1/change-expiry";

/// Start of the ids of the rules that this module writes. A number follows.
const ID_START: &str = "cairn-expire-";

/// Time after which the count of the due objects stops.
const COUNT_TIMEOUT: Duration = Duration::from_secs(20);

/// Request to set or remove the rule for a bucket or folder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExpiryChange {
    /// Name of the bucket.
    pub bucket: String,
    /// Folder; empty for the whole bucket.
    pub folder: String,
    /// Age at which an object expires; `None` removes the rule.
    pub days: Option<u32>,
    /// Whether the rule may delete objects at once.
    pub is_confirmed: bool,
    /// Whether nothing is changed.
    pub is_dry_run: bool,
}

/// Result of an [`ExpiryChange`], in the format of `--json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expiry {
    /// Name of the bucket.
    pub bucket: String,
    /// Folder with its final slash; empty for the whole bucket.
    pub folder: String,
    /// Days of the rule after the request.
    pub days: Option<u32>,
    /// Days of the rule before the request.
    pub previous_days: Option<u32>,
    /// Number of objects that have reached `days`.
    pub due_objects: u64,
    /// Whether the count has stopped early, so that `due_objects` is a lower limit.
    pub is_count_partial: bool,
    /// Whether an expired object stays as an earlier version.
    pub keeps_versions: bool,
    /// Number of the bucket's other rules, which stay.
    pub other_rules: u64,
    /// Ids of the other rules that can expire objects of the folder sooner.
    pub sooner_rules: Vec<String>,
}

pub(crate) async fn change(admin: &Admin, request: ExpiryChange) -> Result<Expiry, ChangeError> {
    let BucketFolder { bucket, folder } = BucketFolder::new(&request.bucket, &request.folder)?;
    let days = request.days;
    let buckets = &admin.access.buckets;
    let due = count_due(admin, &bucket, &folder, days).await?;
    for _ in 0..ATTEMPTS {
        let current = buckets.require(&bucket).await?;
        let mut configuration = stored_rules(&bucket, &current.settings)?;
        let previous_days = take_rule(&mut configuration, &folder);
        let expiry = Expiry {
            bucket: request.bucket.clone(),
            folder: folder.clone(),
            days,
            previous_days,
            due_objects: due.objects,
            is_count_partial: !due.is_complete,
            keeps_versions: current.settings.versioning == Some(Versioning::Enabled),
            other_rules: configuration.rules.len() as u64,
            sooner_rules: sooner_rules(&configuration, &folder, days),
        };
        if let Some(days) = days {
            add_rule(&mut configuration, &folder, days, buckets.options().dialect)?;
        }
        let document = (!configuration.rules.is_empty()).then(|| configuration.to_document());
        let changes = [SettingChange::Document {
            kind: DocumentKind::Lifecycle,
            document: document.transpose().map_err(ChangeError::refused)?,
        }];
        if request.is_dry_run || days == previous_days {
            return Ok(expiry);
        }
        // A rule that becomes longer deletes nothing that was to be kept.
        let is_stricter = previous_days.is_none() || days < previous_days;
        if is_stricter && (due.objects > 0 || !due.is_complete) && !request.is_confirmed {
            return Err(ChangeError::Refused(format!(
                "{bucket}/{folder} has {due}, so nothing was changed. To let the rule delete all that is due, add --confirm {bucket}"
            )));
        }
        if buckets.store(&current, &changes).await? {
            tracing::info!(bucket = request.bucket, folder, days, "changed an expiry");
            return Ok(expiry);
        }
    }
    Err(keeps_changing(&bucket))
}

async fn count_due(
    admin: &Admin,
    bucket: &BucketName,
    prefix: &str,
    days: Option<u32>,
) -> Result<DueCount, ChangeError> {
    if days.is_none() {
        return Ok(DueCount {
            is_complete: true,
            ..DueCount::default()
        });
    }
    let buckets = &admin.access.buckets;
    let entry = buckets.require(bucket).await?.bucket;
    let rule = due::Expiry {
        prefix,
        days,
        ..due::Expiry::default()
    };
    Ok(buckets
        .count_due(&entry, rule, timer_now() + COUNT_TIMEOUT)
        .await)
}

/// Returns the lifecycle configuration of a bucket, without rules if it has none.
pub(super) fn stored_rules(
    name: &BucketName,
    settings: &BucketSettings,
) -> Result<Configuration, ChangeError> {
    let document = settings.documents.get(&DocumentKind::Lifecycle);
    let stored = document.map(Configuration::from_document).transpose();
    let stored = stored.map_err(|_| unreadable("lifecycle configuration", name))?;
    Ok(stored.unwrap_or_default())
}

fn new_rule(id: String, folder: &str, days: u32) -> Rule {
    Rule {
        id,
        is_enabled: true,
        filter: Filter {
            prefix: Some(folder.to_owned()),
            ..Filter::default()
        },
        expiration: Some(Trigger::Days(days)),
        ..Rule::default()
    }
}

/// Removes the rule that `add_rule` has made for the folder, and returns its days. A rule to which somebody has added
/// a condition or an action counts as theirs, and stays.
fn take_rule(configuration: &mut Configuration, folder: &str) -> Option<u32> {
    let own_days = |rule: &Rule| {
        let Some(Trigger::Days(days)) = rule.expiration else {
            return None;
        };
        let mut own = new_rule(rule.id.clone(), folder, days);
        // Clients that write the rules back may change the form, and leave an empty prefix out.
        own.filter.form = rule.filter.form;
        own.filter.prefix.clone_from(&rule.filter.prefix);
        let is_own = rule.id.starts_with(ID_START) && rule.filter.prefix() == folder;
        (is_own && *rule == own).then_some(days)
    };
    let days = configuration.rules.iter().filter_map(own_days).min();
    configuration.rules.retain(|rule| own_days(rule).is_none());
    days
}

fn add_rule(
    configuration: &mut Configuration,
    folder: &str,
    days: u32,
    dialect: Dialect,
) -> Result<(), ChangeError> {
    let is_free = |id: &String| configuration.rules.iter().all(|rule| rule.id != *id);
    let mut ids = (1..=RULE_LIMIT).map(|number| format!("{ID_START}{number}"));
    let id = ids.find(is_free);
    let Some(id) = id.filter(|_| configuration.rules.len() < RULE_LIMIT) else {
        let reason = format!("a bucket can have only {RULE_LIMIT} lifecycle rules");
        return Err(ChangeError::Refused(reason));
    };
    let alone = Configuration {
        rules: vec![new_rule(id, folder, days)],
        ..Configuration::default()
    };
    let checked = parse_lifecycle(write_lifecycle(&alone).as_bytes(), None, dialect, 0)
        .map_err(|error| ChangeError::refused(error.message()))?;
    if configuration.rules.is_empty() {
        configuration.minimum_size = checked.minimum_size;
        configuration.direction = checked.direction;
    }
    // S3 refuses a mixture with the oldest form, so a client could not write the rules back.
    for rule in &mut configuration.rules {
        if rule.filter.form == FilterForm::Rule {
            rule.filter.form = FilterForm::Filter;
        }
    }
    configuration.rules.extend(alone.rules);
    Ok(())
}

/// Returns the ids of the rules that can expire an object of the folder before `days`; without days, at any time.
fn sooner_rules(configuration: &Configuration, folder: &str, days: Option<u32>) -> Vec<String> {
    let sooner = configuration.rules.iter().filter(|rule| {
        let prefix = rule.filter.prefix();
        let is_sooner = match rule.expiration {
            Some(Trigger::Days(other)) => days.is_none_or(|days| other < days),
            Some(Trigger::Date(_)) => true,
            None => false,
        };
        rule.is_enabled && is_sooner && (prefix.starts_with(folder) || folder.starts_with(prefix))
    });
    sooner.map(|rule| rule.id.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unchanged_rule_of_the_same_folder_is_taken() {
        let foreign = new_rule("logs".to_owned(), "logs/", 7);
        let extended = Rule {
            abort_upload_days: Some(2),
            ..new_rule(format!("{ID_START}1"), "logs/", 60)
        };
        let mut configuration = Configuration {
            rules: vec![foreign, extended],
            ..Configuration::default()
        };
        add_rule(&mut configuration, "", 90, Dialect::Aws).unwrap();
        let others = configuration.clone();
        add_rule(&mut configuration, "logs/", 30, Dialect::Aws).unwrap();

        let written = write_lifecycle(&configuration);
        let mut read = parse_lifecycle(written.as_bytes(), None, Dialect::Aws, 0).unwrap();
        assert_eq!(take_rule(&mut read, "logs/"), Some(30));
        assert_eq!(take_rule(&mut read, "logs/"), None);
        assert_eq!(write_lifecycle(&read), write_lifecycle(&others));
        assert_eq!(sooner_rules(&read, "logs/old/", Some(30)), ["logs"]);
        assert_eq!(take_rule(&mut read, ""), Some(90));
    }

    #[test]
    fn rule_that_s3_would_refuse_is_refused() {
        let mut configuration = Configuration::default();
        assert!(add_rule(&mut configuration, "", 0, Dialect::Aws).is_err());
        configuration.rules = vec![Rule::default(); RULE_LIMIT];
        assert!(add_rule(&mut configuration, "", 1, Dialect::Aws).is_err());
    }
}
