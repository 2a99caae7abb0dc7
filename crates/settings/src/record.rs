//! Values of the store-wide settings, and the rules by which pins enter and leave them. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use cairn_config::store_wide::{Area, KEEP, RETENTION, Values, is_within, section_of};
use cairn_config::{Config, Keep, Period};
use serde::{Deserialize, Serialize};

/// Content of the record, in JSON. A new field needs a default. Has no `Debug`, because it holds opened secrets.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Record {
    /// Number of writes so far.
    pub(crate) revision: u64,
    /// History that began with the last restore whose pins were released; 0 if there was none.
    pub(crate) restored_ms: u64,
    /// Sections of the areas on which the metadata nodes have agreed at least once.
    agreed: BTreeSet<String>,
    pub(crate) entries: BTreeMap<String, Entry>,
}

/// Value of one setting.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Entry {
    /// `None` for a secret in the stored form, and for one that this process cannot open.
    pub(crate) text: Option<String>,
    /// Sealed secret in hexadecimal. A pinned secret that could not be sealed has neither form.
    pub(crate) sealed: Option<String>,
    /// Whether the value comes from the files or variables of all metadata nodes.
    pub(crate) is_pinned: bool,
    /// Whether the value is that of a tier's last pins, which is kept but not used. The pins may be missing by accident,
    /// or on purpose, to keep a clone of the machine away from the original's tier.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_suspended: bool,
    /// Hash of the address for which a stored secret was given, while the pins name another address or none. Such a
    /// secret is kept but not used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) given_for: Option<String>,
}

impl Entry {
    pub(crate) fn new(text: String, is_pinned: bool) -> Self {
        Self {
            text: Some(text),
            sealed: None,
            is_pinned,
            is_suspended: false,
            given_for: None,
        }
    }
}

impl Record {
    pub(crate) fn has_agreed(&self, area: Area) -> bool {
        self.agreed.contains(area.section())
    }

    /// Returns the value of a setting; `None` also for a secret that is not available.
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.entries.get(name)?.text.as_deref()
    }

    /// Whether a setting, or any setting of a section, is pinned.
    pub(crate) fn pins(&self, scope: &str) -> bool {
        let mut entries = self.entries.iter();
        entries.any(|(name, entry)| entry.is_pinned && is_within(name, scope))
    }

    /// Returns the names of the tiers, remotes or targets.
    pub(crate) fn named_sections(&self, area: Area) -> BTreeSet<&str> {
        let names = self.entries.keys().filter(|name| area.has(name));
        names
            .filter_map(|name| Some(section_of(name).rsplit_once('.')?.1))
            .collect()
    }

    /// Returns the sections of the tiers that are kept but not used.
    pub(crate) fn suspended_sections(&self) -> BTreeSet<&str> {
        let suspended = self.entries.iter().filter(|(_, entry)| entry.is_suspended);
        suspended.map(|(name, _)| section_of(name)).collect()
    }

    /// Turns the last pins of the suspended tiers with the selected sections into stored values.
    pub(crate) fn resume(&mut self, is_selected: impl Fn(&str) -> bool) {
        for (name, entry) in &mut self.entries {
            entry.is_suspended &= !is_selected(section_of(name));
        }
    }

    pub(crate) fn set_agreed(&mut self, area: Area) {
        self.agreed.insert(area.section().to_owned());
    }

    /// Returns the settings of an area in which the pins of a metadata node differ from the last agreed ones.
    pub(crate) fn unadopted(&self, area: Area, pins: &Values) -> BTreeSet<String> {
        let is_adopted = |name: &String| {
            let entry = self.entries.get(name).filter(|entry| entry.is_pinned);
            match (entry, pins.get(name)) {
                (Some(entry), Some(pin)) => entry
                    .text
                    .as_ref()
                    .is_none_or(|text| is_same(name, text, pin)),
                (None, None) => true,
                _ => false,
            }
        };
        let names = self.entries.keys().chain(pins.keys());
        let differing = names.filter(|name| area.has(name) && !is_adopted(name));
        differing.cloned().collect()
    }

    /// Makes `pins` the pinned settings of an area. A setting that is no longer pinned returns to its default, except
    /// for a retention, which must not become shorter because a line is missing, and for a whole tier, which may hold
    /// data, and is only suspended. A stored secret does not follow an address that the pins change.
    pub(crate) fn adopt(&mut self, area: Area, pins: &Values) {
        let before = self.clone();
        self.entries.retain(|name, entry| {
            if area == Area::Tiers && area.has(name) && (entry.is_pinned || entry.is_suspended) {
                entry.is_pinned = false;
                entry.is_suspended = !pins.keys().any(|pin| section_of(pin) == section_of(name));
                return entry.is_suspended || pins.contains_key(name);
            }
            if !area.has(name) || !entry.is_pinned || pins.contains_key(name) {
                return true;
            }
            entry.is_pinned = false;
            name == KEEP
                || (name == RETENTION && entry.text.as_deref().is_some_and(is_long_retention))
        });
        for (name, pin) in pins.iter().filter(|(name, _)| area.has(name)) {
            let entry = self.entries.entry(name.clone()).or_default();
            if entry.text.as_ref() != Some(pin) {
                *entry = Entry::new(pin.clone(), true);
            }
            entry.is_pinned = true;
        }
        self.withhold_stray_secrets(&before);
    }

    /// Removes the stored values of each section that is invalid with them, as with two kinds of keys. Its pins are valid
    /// by themselves, because a process has started with them. `base` checks the sections.
    pub(crate) fn drop_conflicts(&mut self, area: Area, base: &Config) {
        // A secret that is not available would look like a missing one.
        let Ok(all) = self.values(area) else {
            return;
        };
        let pinned = all
            .keys()
            .filter(|name| self.entries.get(*name).is_some_and(|entry| entry.is_pinned));
        let sections: BTreeSet<&str> = pinned.map(|name| section_of(name)).collect();
        for section in sections {
            let mut values = all.clone();
            values.retain(|name, _| section_of(name) == section);
            if base.with_area(area, &values).is_err() {
                self.entries.retain(|name, entry| {
                    entry.is_pinned
                        || [RETENTION, KEEP].contains(&name.as_str())
                        || !values.contains_key(name)
                });
            }
        }
    }

    /// Turns the pins of a restored store's original into stored values, because its files are gone.
    pub(crate) fn release_pins(&mut self, restored_ms: u64) {
        self.restored_ms = restored_ms;
        self.entries
            .retain(|_, entry| entry.text.is_some() || entry.sealed.is_some());
        for entry in self.entries.values_mut() {
            entry.is_pinned = false;
        }
        self.resume(|_| true);
    }

    /// Raises the retention of backups to these values, each as far as it is lower.
    pub(crate) fn raise_retention(&mut self, retention: Period, keep: Keep) {
        let stored: Option<Period> = self.text(RETENTION).and_then(|text| text.parse().ok());
        let text = retention.to_string();
        if stored.map_or_else(|| is_long_retention(&text), |stored| retention > stored) {
            let entry = Entry::new(text, false);
            self.entries.insert(RETENTION.to_owned(), entry);
        }
        let stored = self.text(KEEP).and_then(Keep::parse).unwrap_or_default();
        if stored.is_lower_than(keep) {
            let raised = Keep {
                daily: stored.daily.max(keep.daily),
                weekly: stored.weekly.max(keep.weekly),
                monthly: stored.monthly.max(keep.monthly),
            };
            let entry = Entry::new(raised.to_string(), false);
            self.entries.insert(KEEP.to_owned(), entry);
        }
    }

    /// Replaces the original's `backup.ca_file` by the file with which a restore has read the same place.
    pub(crate) fn keep_ca_of_restore(&mut self, source: &str, ca_file: String) {
        let name = "backup.destination";
        let destination = self.entries.get(name).and_then(|entry| entry.text.as_ref());
        if !ca_file.is_empty() && destination.is_some_and(|own| is_same(name, own, source)) {
            let entry = Entry::new(ca_file, false);
            self.entries.insert("backup.ca_file".to_owned(), entry);
        }
    }

    /// Returns the record as it applies to a process with these pins. `is_alone` is true for a single server.
    pub(crate) fn seen_with(&self, area: Area, pins: &Values, is_alone: bool) -> Self {
        let mut seen = self.clone();
        if area.is_of_gateways() {
            let sections: BTreeSet<&str> = pins.keys().map(|name| section_of(name)).collect();
            seen.entries
                .retain(|name, _| !sections.contains(section_of(name)));
            seen.adopt(area, pins);
        } else if is_alone || !self.has_agreed(area) || self.unadopted(area, pins).is_empty() {
            // Agreed pins still add the node's own paths, and the secrets that the record lacks.
            seen.adopt(area, pins);
        }
        seen
    }

    /// Returns the values of an area.
    ///
    /// # Errors
    /// When a secret is not available.
    pub(crate) fn values(&self, area: Area) -> Result<Values, String> {
        match self.in_use(area).find(|(_, entry)| entry.text.is_none()) {
            None => Ok(self.readable_values(area)),
            Some((name, entry)) if entry.sealed.is_some() => Err(format!(
                "{name} cannot be decrypted: give this process the store's master key, or set the secret again"
            )),
            Some((name, _)) => Err(format!(
                "{name} is only in the files or variables of other nodes"
            )),
        }
    }

    /// Returns the values of an area, without the secrets that are not available.
    pub(crate) fn readable_values(&self, area: Area) -> Values {
        self.in_use(area)
            .filter_map(|(name, entry)| Some((name.clone(), entry.text.clone()?)))
            .collect()
    }

    /// Returns the entries of an area, without suspended tiers and withheld secrets.
    fn in_use(&self, area: Area) -> impl Iterator<Item = (&String, &Entry)> {
        let suspended = self.suspended_sections();
        let withheld = self.withheld();
        self.entries.iter().filter(move |(name, _)| {
            area.has(name) && !suspended.contains(section_of(name)) && !withheld.contains(*name)
        })
    }
}

/// Whether two nodes agree on a setting. Each machine may keep a file at a path of its own.
pub(crate) fn is_same(name: &str, first: &str, second: &str) -> bool {
    if name == "backup.destination" {
        return first.trim_end_matches('/') == second.trim_end_matches('/');
    }
    name.ends_with("_file") || first == second
}

fn is_long_retention(text: &str) -> bool {
    let default = Config::default().backup.retention;
    text.parse::<Period>().is_ok_and(|period| period >= default)
}

#[cfg(test)]
mod tests {
    use super::*;

    const DESTINATION: &str = "backup.destination";

    fn values(pairs: &[(&str, &str)]) -> Values {
        let pairs = pairs.iter();
        pairs
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect()
    }

    #[test]
    fn ca_of_a_restore_applies_only_to_the_same_place() {
        for (source, ca_file, expected) in [
            ("s3://b/", "/new", "/new"),
            ("s3://b", "", "/old"),
            ("s3://copy", "/new", "/old"),
        ] {
            let mut record = agreed(&[(DESTINATION, "s3://b"), ("backup.ca_file", "/old")]);
            record.keep_ca_of_restore(source, ca_file.to_owned());
            let kept = record.readable_values(Area::Backup);
            assert_eq!(kept["backup.ca_file"], expected, "{source}");
        }
    }

    fn agreed(pins: &[(&str, &str)]) -> Record {
        let mut record = Record::default();
        record.adopt(Area::Backup, &values(pins));
        record.set_agreed(Area::Backup);
        record
    }

    fn on_node(record: &Record, area: Area, pins: &[(&str, &str)]) -> Values {
        let seen = record.seen_with(area, &values(pins), false);
        seen.values(area).unwrap()
    }

    #[test]
    fn node_with_a_changed_or_forgotten_line_uses_the_last_agreed_values() {
        let pins = [(DESTINATION, "/a"), (RETENTION, "30d")];
        let record = agreed(&pins);
        for own in [&[pins[0], (RETENTION, "1s")][..], &pins[..1]] {
            assert_eq!(on_node(&record, Area::Backup, own), values(&pins));
            let unadopted = record.unadopted(Area::Backup, &values(own));
            assert_eq!(Vec::from_iter(unadopted), [RETENTION]);
        }
    }

    #[test]
    fn node_follows_its_own_pins_until_the_first_agreement() {
        let pins = [(DESTINATION, "/a")];
        assert_eq!(
            on_node(&Record::default(), Area::Backup, &pins),
            values(&pins)
        );
        assert!(on_node(&agreed(&[]), Area::Backup, &pins).is_empty());
    }

    #[test]
    fn each_node_keeps_its_own_path_of_a_file() {
        let record = agreed(&[("backup.ca_file", "/first")]);
        let own = [("backup.ca_file", "/second")];
        assert!(record.unadopted(Area::Backup, &values(&own)).is_empty());
        assert_eq!(on_node(&record, Area::Backup, &own), values(&own));
    }

    #[test]
    fn line_removed_from_all_files_ends_its_setting_but_shortens_no_retention() {
        for (retention, left) in [("30d", &[(RETENTION, "30d")][..]), ("1s", &[])] {
            let mut record = agreed(&[(DESTINATION, "/a"), (RETENTION, retention)]);
            record.adopt(Area::Backup, &Values::new());
            assert_eq!(on_node(&record, Area::Backup, &[]), values(left));
            assert!(record.unadopted(Area::Backup, &Values::new()).is_empty());
        }
    }

    #[test]
    fn kept_periods_outlast_their_line() {
        let keep = (KEEP, "monthly:12");
        let mut record = agreed(&[(DESTINATION, "/a"), keep]);
        record.adopt(Area::Backup, &Values::new());
        assert_eq!(on_node(&record, Area::Backup, &[]), values(&[keep]));
    }

    #[test]
    fn restored_store_keeps_the_pins_of_its_original_until_its_own_conflict_with_them() {
        let place = [
            (DESTINATION, "s3://b"),
            ("backup.endpoint", "https://s3.invalid"),
        ];
        let original = [place[0], place[1], ("backup.credentials_file", "/keys")];
        let mut record = agreed(&original);
        record.release_pins(7);
        record.raise_retention(Period::from_secs(30 * 86_400), Keep::default());
        record.adopt(Area::Backup, &Values::new());
        let expected = values(&[&original[..], &[(RETENTION, "30d")]].concat());
        assert_eq!(on_node(&record, Area::Backup, &[]), expected);

        let own = [
            place[0],
            place[1],
            ("backup.web_identity_token_file", "/token"),
        ];
        record.adopt(Area::Backup, &values(&own));
        record.drop_conflicts(Area::Backup, &Config::default());
        let expected = values(&[&own[..], &[(RETENTION, "30d")]].concat());
        assert_eq!(on_node(&record, Area::Backup, &own), expected);
    }

    #[test]
    fn restore_raises_each_rule_of_the_retention_and_lowers_none() {
        let mut record = agreed(&[(RETENTION, "40d"), (KEEP, "daily:7,monthly:1")]);
        record.release_pins(7);
        let keep = Keep::parse("daily:2,monthly:12").unwrap();
        for (days, expected) in [(35, "40d"), (90, "90d")] {
            record.raise_retention(Period::from_secs(days * 86_400), keep);
            let expected = values(&[(RETENTION, expected), (KEEP, "daily:7,monthly:12")]);
            assert_eq!(on_node(&record, Area::Backup, &[]), expected);
        }
    }

    #[test]
    fn tier_without_its_pins_is_kept_but_not_used_until_they_return_or_it_is_resumed() {
        let pins = [("tiers.a.url", "s3://a"), ("tiers.a.region", "eu-1")];
        let mut record = Record::default();
        record.adopt(Area::Tiers, &values(&pins));
        assert_eq!(
            on_node(&record, Area::Tiers, &pins[..1]),
            values(&pins[..1])
        );

        record.adopt(Area::Tiers, &Values::new());

        assert!(on_node(&record, Area::Tiers, &[]).is_empty());
        assert_eq!(
            on_node(&record, Area::Tiers, &pins[..1]),
            values(&pins[..1])
        );
        record.resume(|section| section == "tiers.a");
        assert_eq!(on_node(&record, Area::Tiers, &[]), values(&pins));
    }

    #[test]
    fn stored_login_does_not_follow_a_pinned_address_and_returns_with_its_own() {
        let login = [("alerts.smtp_user", "me"), ("alerts.smtp_password", "hush")];
        let old = ("alerts.smtp_url", "smtp://old.invalid");
        let new = (old.0, "smtp://new.invalid");
        let mut record = Record::default();
        record.adopt(Area::Alerts, &values(&[old, login[0], login[1]]));
        let pinned = [new, login[0], login[1]];
        assert_eq!(on_node(&record, Area::Alerts, &pinned), values(&pinned));

        record.release_pins(7);
        assert_eq!(on_node(&record, Area::Alerts, &[old]).len(), 3);
        record.adopt(Area::Alerts, &values(&[old]));
        for pins in [&[][..], &[new]] {
            record.adopt(Area::Alerts, &values(pins));
            assert_eq!(on_node(&record, Area::Alerts, pins), values(pins));
            assert!(record.describe_withheld(Area::Alerts).is_some());
        }
        record.adopt(Area::Alerts, &values(&[old]));
        let expected = values(&[old, login[0], login[1]]);
        assert_eq!(on_node(&record, Area::Alerts, &[old]), expected);
    }

    #[test]
    fn pinned_target_replaces_a_stored_one_of_its_name_on_its_gateway() {
        let mut record = Record::default();
        for name in ["events.targets.a.batch_size", "events.targets.b.batch_size"] {
            let entry = Entry::new("5".to_owned(), false);
            record.entries.insert(name.to_owned(), entry);
        }
        let own = [
            ("events.targets.a.type", "webhook"),
            ("events.targets.a.url", "http://hook.invalid"),
        ];
        let expected = values(&[own[0], own[1], ("events.targets.b.batch_size", "5")]);
        assert_eq!(on_node(&record, Area::Targets, &own), expected);
    }
}
