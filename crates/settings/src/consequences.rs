//! Consequences of a change of the settings that need the operator's consent.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_admin_api::units::{Seconds, listed};
use cairn_cluster_client::Buckets;
use cairn_config::BackupSection;
use cairn_config::store_wide::{Area, KEEP, RETENTION};
use cairn_types::namespace::feed::ConsumerKind;

use crate::change::Change;
use crate::keeper::Keeper;
use crate::record::Record;

/// Retention below which even a store's first backups need a yes, because minutes may be meant as months.
const SHORT_RETENTION: Duration = Duration::from_hours(24);

impl Keeper {
    /// Fails with `Unconfirmed` if the step from `record` to `next` destroys data or lowers its protection.
    pub(crate) async fn require_no_consequences(
        &self,
        change: &Change,
        record: &Record,
        next: &Record,
        of_tiers: Vec<String>,
    ) -> Result<(), ChangeError> {
        let mut consequences = Vec::new();
        // The backup's place.
        let of_destination = self.consequences_for_destination(change, record, next);
        consequences.extend(of_destination.await?);

        // Retention, targets and remotes.
        consequences.extend(of_tiers);
        if let Some((old, new)) = self.backup_sections(record, next) {
            consequences.extend(lowered_retention(&old, &new));
        }
        consequences.extend(Box::pin(self.orphaned_rules(record, next)).await?);

        if consequences.is_empty() {
            return Ok(());
        }
        Err(ChangeError::Unconfirmed(consequences))
    }

    /// Returns a note if `next` keeps backups for less time than `record`, which leaves the existing ones as they are.
    pub(crate) fn unshortened_backups(&self, record: &Record, next: &Record) -> Option<String> {
        let (old, new) = self.backup_sections(record, next)?;
        let is_lower = new.retention < old.retention || new.keep.is_lower_than(old.keep);
        let has_points = !old.destination.is_empty();
        (is_lower && has_points).then(|| {
            "existing backups keep their longer retention: `cairn admin backup prune --shorten` shows what the new one \
             would delete"
                .to_owned()
        })
    }

    /// Returns `[backup]` before and after a change; `None` if one of them is invalid.
    fn backup_sections(
        &self,
        record: &Record,
        next: &Record,
    ) -> Option<(BackupSection, BackupSection)> {
        let old = self.config_of(record, Area::Backup).ok()?;
        let new = self.config_of(next, Area::Backup).ok()?;
        Some((old.backup, new.backup))
    }

    /// Returns a line for each target and remote that `next` lacks although the rules of buckets use it.
    async fn orphaned_rules(
        &self,
        record: &Record,
        next: &Record,
    ) -> Result<Vec<String>, ChangeError> {
        let removed = |area| &record.named_sections(area) - &next.named_sections(area);
        let targets = removed(Area::Targets);
        let remotes = removed(Area::Remotes);
        if targets.is_empty() && remotes.is_empty() {
            return Ok(Vec::new());
        }
        let feeds = Buckets::new(self.storage.meta.clone()).feeds();
        let layout = self.topology.refresh().await?;
        let mut users = BTreeMap::<String, BTreeSet<String>>::new();
        for &group in &layout.topology().data_groups {
            for consumer in feeds.consumers(group, None, false).await?.consumers {
                let name = consumer.id.name.as_str();
                let loss = match (consumer.id.kind, name.split_once('/')) {
                    (ConsumerKind::Notification, _) if targets.contains(name) => {
                        format!("without target {name}, no events are delivered")
                    }
                    (ConsumerKind::Replication, Some((remote, _))) if remotes.contains(remote) => {
                        format!("without remote {remote}, no replicas are made")
                    }
                    _ => continue,
                };
                let bucket = consumer.bucket_name.to_string();
                users.entry(loss).or_default().insert(bucket);
            }
        }
        let describe = |(loss, buckets): (String, BTreeSet<String>)| {
            format!(
                "{loss} for the rules of {}",
                listed(&Vec::from_iter(buckets))
            )
        };
        Ok(users.into_iter().map(describe).collect())
    }
}

/// Returns a line for each rule by which `new` keeps backups for less time than `old`.
fn lowered_retention(old: &BackupSection, new: &BackupSection) -> Vec<String> {
    let mut lines = Vec::new();
    if new.destination.is_empty() {
        return lines;
    }
    let had_place = !old.destination.is_empty();
    if new.retention < old.retention && (had_place || new.retention.get() < SHORT_RETENTION) {
        lines.push(format!(
            "{RETENTION} falls from {} to {}: new backups are deleted at that age",
            Seconds(old.retention.get().as_secs()),
            Seconds(new.retention.get().as_secs())
        ));
    }
    if had_place && new.keep.is_lower_than(old.keep) {
        lines.push(format!(
            "{KEEP} falls below {}: fewer backups then stay beyond {RETENTION}",
            old.keep
        ));
    }
    lines
}

#[cfg(test)]
mod tests {
    use cairn_config::Config;

    use super::*;

    fn section(destination: &str, retention: &str, keep: &str) -> BackupSection {
        let pairs = [
            ("backup.destination", destination),
            (RETENTION, retention),
            (KEEP, keep),
        ];
        let values = pairs.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let config = Config::default().with_area(Area::Backup, &values.into());
        config.unwrap().backup
    }

    #[test]
    fn lower_retention_has_a_consequence_where_backups_are_made() {
        for (old_place, new_place, retention, keep, count) in [
            ("/a", "/a", "90d", "monthly:12", 0),
            ("/a", "/a", "7d", "monthly:12", 1),
            ("/a", "/a", "6m", "daily:30", 2),
            ("", "/a", "7d", "", 0),
            ("", "/a", "6m", "", 1),
            ("", "", "6m", "", 0),
        ] {
            let old = section(old_place, "30d", "monthly:12");
            let lines = lowered_retention(&old, &section(new_place, retention, keep));
            assert_eq!(lines.len(), count, "{lines:?}");
        }
    }
}
