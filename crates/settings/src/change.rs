//! Checks, tries and stores an operator's change of the settings.

use std::collections::BTreeSet;
use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_config::store_wide::{self, Area, Values, is_within, section_of};
use cairn_config::{Config, ConfigError};
use futures::future::{BoxFuture, try_join_all};
use serde::{Deserialize, Serialize};

use crate::keeper::Keeper;
use crate::record::{Entry, Record};
use crate::report::pin_locations;
use crate::view::NodeViews;

/// Time for which a place or a channel is tried. A change must end within the timeout of a call to the leader.
const TRIAL_TIMEOUT: Duration = Duration::from_secs(25);

/// Request to change settings, all of them or none. Has no `Debug`, because it may hold secrets.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Change {
    /// New values as they were typed.
    pub set: Values,
    /// Settings or whole sections to remove, before `set` applies.
    pub unset: Vec<String>,
    /// Whether places and channels are not tried.
    pub force: bool,
    /// Whether the operator has agreed to the consequences that [`ChangeError::Unconfirmed`] lists.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub yes: bool,
    /// Area whose places and channels are all tried with the change. Nothing is stored then.
    pub test: Option<Area>,
}

/// Result of a change, in the format of `cairn admin config set --json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ChangeOutcome {
    /// Number of changes of the stored settings so far.
    pub revision: u64,
    /// Settings that have a new value or were removed.
    pub changed: Vec<String>,
    /// Places and channels that were tried, one line each.
    pub tried: Vec<String>,
    /// Consequences, and processes that do not use the new values, one line each.
    pub warnings: Vec<String>,
}

/// Settings of one area to try.
pub struct Trial {
    /// Area to try.
    pub area: Area,
    /// Settings with the new values.
    pub config: Config,
    /// Settings whose places and channels are tried.
    pub names: BTreeSet<String>,
}

impl Change {
    /// Whether the change names a setting that the gateways of a cluster use.
    pub fn concerns_gateways(&self) -> bool {
        let names = self.set.keys().chain(&self.unset);
        let mut areas = names.filter_map(|name| Area::of(name)).chain(self.test);
        areas.any(Area::is_of_gateways)
    }

    /// Refuses a change of a setting that one of the `processes` pins. A gateway pins whole sections.
    ///
    /// # Errors
    /// `Refused`, with the places of the pin.
    pub fn check_pins(&self, processes: &NodeViews, are_gateways: bool) -> Result<(), ChangeError> {
        let pinned = processes.known().flat_map(|(_, view)| view.pins.keys());
        let is_used =
            |pin: &&String| Area::of(pin).is_some_and(|area| area.is_of_gateways() == are_gateways);
        for pin in pinned.filter(is_used) {
            let scope = if are_gateways { section_of(pin) } else { pin };
            if self.touches(scope) {
                let locations = pin_locations(processes, pin);
                let places: Vec<String> = locations.iter().map(ToString::to_string).collect();
                return Err(ChangeError::Refused(format!(
                    "{scope} is pinned by {}: change it there, or remove it there and restart",
                    places.join(" and by ")
                )));
            }
        }
        Ok(())
    }

    /// Whether the change sets or removes a setting, or a part of a section.
    fn touches(&self, scope: &str) -> bool {
        let mut names = self.set.keys().chain(&self.unset);
        names.any(|name| is_within(name, scope) || is_within(scope, name))
    }

    /// Returns the changed record, and the names of the settings that differ in it.
    fn edit(&self, record: &Record) -> Result<(Record, BTreeSet<String>), String> {
        let mut entries = record.entries.iter();
        if let Some((name, _)) = entries.find(|(name, entry)| entry.is_pinned && self.touches(name))
        {
            return Err(format!(
                "{name} stays pinned until all metadata nodes run without it: see `cairn admin status`"
            ));
        }
        let mut next = record.clone();
        for scope in &self.unset {
            let is_stored = record.entries.keys().any(|name| is_within(name, scope));
            if !is_stored && !Area::ALL.map(Area::section).contains(&scope.as_str()) {
                store_wide::check_name(scope)?;
            }
            next.entries.retain(|name, _| !is_within(name, scope));
        }
        for (name, typed) in &self.set {
            let text = store_wide::parse(name, typed)?;
            let old = record.entries.get(name);
            let unchanged =
                old.filter(|entry| entry.text.as_ref() == Some(&text) && entry.given_for.is_none());
            let entry = unchanged
                .cloned()
                .unwrap_or_else(|| Entry::new(text, false));
            next.entries.insert(name.clone(), entry);
        }
        next.resume(|section| self.touches(section));
        let mut stray = next.stray_secrets(record).into_iter();
        if let Some(stray) = stray.find(|stray| !self.set.contains_key(&stray.secret)) {
            return Err(stray.refusal(record));
        }
        next.release_secrets();
        let names = record.entries.keys().chain(next.entries.keys());
        let changed = names.filter(|name| record.entries.get(*name) != next.entries.get(*name));
        let changed: BTreeSet<String> = changed.cloned().collect();
        Ok((next, changed))
    }
}

impl Keeper {
    /// Checks a change, tries what this process uses of it, stores it and applies it here. Call this on the leader of
    /// the root group.
    ///
    /// # Errors
    /// After `Incomplete`, the change may be stored. After the others, nothing was changed.
    pub fn change<'a>(
        &'a self,
        change: &'a Change,
    ) -> BoxFuture<'a, Result<ChangeOutcome, ChangeError>> {
        Box::pin(async move {
            let progress = &mut *self.progress.lock().await;
            self.synchronize(progress).await?;
            let nodes = self.survey().await;
            change.check_pins(&nodes, false)?;
            if self.is_alone() {
                change.check_pins(&nodes, true)?;
            }
            let (next, changed) = change
                .edit(&progress.record)
                .map_err(ChangeError::Refused)?;
            if change.test.is_none() {
                let of_tiers = Box::pin(self.check_tiers(&progress.record, &next)).await?;
                if !change.yes {
                    self.require_no_consequences(change, &progress.record, &next, of_tiers)
                        .await?;
                }
            }
            let mut outcome = ChangeOutcome {
                tried: self.try_record(change, &next, &changed).await?,
                warnings: Vec::from_iter(self.unshortened_backups(&progress.record, &next)),
                changed: Vec::from_iter(changed),
                revision: progress.record.revision,
            };
            if change.test.is_none() && !outcome.changed.is_empty() {
                let former = progress.record.clone();
                self.store(progress, next).await?;
                self.allow_moves(&former, &progress.record).await;
                self.apply(progress).await;
                self.compare_moved_tiers(&former, &progress.record).await;
                outcome.revision = progress.record.revision;
                tracing::info!(settings = ?outcome.changed, "changed the store's settings");
            }
            self.leave_destination(change, &progress.record, &mut outcome)
                .await?;
            Ok(outcome)
        })
    }

    /// Checks a change, and tries what this process uses of it. A gateway does so before it calls the leader.
    ///
    /// # Errors
    /// When the change is invalid, or a trial fails.
    pub fn rehearse<'a>(
        &'a self,
        change: &'a Change,
    ) -> BoxFuture<'a, Result<Vec<String>, ChangeError>> {
        Box::pin(async move {
            let record = self.storage.open(self.storage.read_sealed().await?).await;
            let (next, changed) = change.edit(&record).map_err(ChangeError::Refused)?;
            self.try_record(change, &next, &changed).await
        })
    }

    /// Checks the changed areas of `next`, and then tries those that this process uses.
    async fn try_record(
        &self,
        change: &Change,
        next: &Record,
        changed: &BTreeSet<String>,
    ) -> Result<Vec<String>, ChangeError> {
        let mut trials = Vec::new();
        for area in Area::ALL {
            let is_tested = change.test == Some(area);
            if !is_tested && !changed.iter().any(|name| area.has(name)) {
                continue;
            }
            if !self.kind.uses(area) {
                // Only the process that uses the metadata nodes' areas has their pins.
                if area.is_of_gateways() {
                    self.checked(area, &next.readable_values(area))?;
                }
                continue;
            }
            let values = self.as_seen_here(next, area).readable_values(area);
            let config = self.checked(area, &values)?;
            let names = match (is_tested, change.force) {
                (true, _) => values.into_keys().collect(),
                (false, true) => continue,
                (false, false) => changed.clone(),
            };
            trials.push(Trial {
                area,
                config,
                names,
            });
        }
        let attempts = trials.into_iter().map(|trial| self.running.try_out(trial));
        let tried = tokio::time::timeout(TRIAL_TIMEOUT, try_join_all(attempts)).await;
        let tried = tried
            .unwrap_or_else(|_| Err("the place or channel has not responded in time".to_owned()));
        match (tried, change.test) {
            (Ok(lines), _) => Ok(lines.concat()),
            (Err(cause), Some(_)) => Err(ChangeError::Refused(cause)),
            (Err(cause), None) => Err(ChangeError::Refused(format!(
                "nothing was changed: {cause}"
            ))),
        }
    }

    fn checked(&self, area: Area, values: &Values) -> Result<Config, ChangeError> {
        self.config
            .with_area(area, values)
            .map_err(|error| match error {
                ConfigError::Value { setting, reason } => {
                    ChangeError::Refused(format!("{setting} {reason}"))
                }
                other => ChangeError::refused(other),
            })
    }

    /// Returns the settings of this process with one area of `record`.
    pub(crate) fn config_of(&self, record: &Record, area: Area) -> Result<Config, ChangeError> {
        self.checked(area, &self.as_seen_here(record, area).readable_values(area))
    }
}

#[cfg(test)]
mod tests {
    use cairn_config::Environment;
    use cairn_config::store_wide::RETENTION;

    use super::*;
    use crate::view::SettingsView;

    fn change(set: &[(&str, &str)], unset: &[&str]) -> Change {
        let set = set.iter();
        Change {
            set: set
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect(),
            unset: unset.iter().map(|name| (*name).to_owned()).collect(),
            ..Change::default()
        }
    }

    fn changed(change: &Change, record: &Record) -> Result<Vec<String>, String> {
        Ok(Vec::from_iter(change.edit(record)?.1))
    }

    #[test]
    fn only_new_values_and_removed_settings_count_as_changed() {
        let first = change(
            &[
                (RETENTION, "30d"),
                ("tiers.a.url", "s3://a"),
                ("tiers.ab.url", "s3://b"),
            ],
            &[],
        );
        let (record, _) = first.edit(&Record::default()).unwrap();
        let second = change(&[(RETENTION, "720h")], &["tiers.a", "backup.endpoint"]);
        assert_eq!(changed(&second, &record).unwrap(), ["tiers.a.url"]);
        for mistyped in ["backup.retension", "tiers.c", ""] {
            assert!(changed(&change(&[], &[mistyped]), &record).is_err());
        }
    }

    #[test]
    fn secret_is_not_sent_to_another_address_unless_it_is_given_again() {
        for (secret, address) in [
            ("alerts.smtp_password", "alerts.smtp_url"),
            ("alerts.webhooks.a.token", "alerts.webhooks.a.url"),
            ("events.targets.a.secret", "events.targets.a.url"),
            ("backup.secret_key", "backup.endpoint"),
            ("tiers.a.secret_key", "tiers.a.endpoint"),
            (
                "replication.remotes.a.secret_key",
                "replication.remotes.a.endpoint",
            ),
            ("backup.web_identity_token_file", "backup.sts_address"),
            ("tiers.a.credentials_file", "tiers.a.endpoint"),
            ("events.targets.a.secret_key_file", "events.targets.a.url"),
            ("alerts.smtp_password_file", "alerts.smtp_url"),
            ("alerts.proxy_login_file", "alerts.proxy"),
        ] {
            // A restore leaves the entry of a file without its pin.
            let mut record = Record::default();
            for (name, text) in [(secret, "/hush"), (address, "https://old.invalid")] {
                let entry = Entry::new(text.to_owned(), false);
                record.entries.insert(name.to_owned(), entry);
            }
            let moved = (address, "https://new.invalid");
            for refused in [change(&[moved], &[]), change(&[], &[address])] {
                let error = changed(&refused, &record).unwrap_err();
                assert!(error.contains("goes to no other"), "{error}");
            }
            assert!(changed(&change(&[moved], &[secret]), &record).is_ok());
            assert!(changed(&change(&[(address, "https://old.invalid/")], &[]), &record).is_ok());
            let again = changed(&change(&[moved, (secret, "/hush")], &[]), &record);
            assert_eq!(again.is_ok(), !secret.ends_with("_file"), "{secret}");
        }
    }

    #[test]
    fn pinned_setting_is_refused_with_its_place() {
        let environment = Environment::from_pairs(&[("CAIRN_BACKUP_RETENTION", "30d")]);
        let view = SettingsView::at_start(&Config::load(None, &environment).unwrap());
        let nodes = NodeViews(vec![("m1".to_owned(), None), ("m2".to_owned(), Some(view))]);
        for refused in [change(&[(RETENTION, "9d")], &[]), change(&[], &["backup"])] {
            let error = refused.check_pins(&nodes, false).unwrap_err().to_string();
            assert!(error.contains("CAIRN_BACKUP_RETENTION on m2"), "{error}");
        }
        let other = change(&[("backup.destination", "/a")], &[]);
        assert!(other.check_pins(&nodes, false).is_ok());
    }
}
