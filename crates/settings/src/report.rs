//! List of the store-wide settings for an operator.

use std::collections::BTreeSet;
use std::fmt;

use cairn_admin_api::ChangeError;
use cairn_config::store_wide::{self, Area, HIDDEN, is_secret};
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use crate::keeper::Keeper;
use crate::record::Record;
use crate::view::NodeViews;

/// Store-wide settings, in the format of `cairn admin config show --json`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SettingsReport {
    /// Number of changes of the stored settings so far.
    pub revision: u64,
    /// Settings by name, including those with fixed names that have their default.
    pub settings: Vec<SettingRow>,
    /// Differences between the metadata nodes, and processes that cannot use the settings, one line each.
    pub warnings: Vec<String>,
}

/// Value of one setting, with its origin.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingRow {
    /// Full name, such as `tiers.cold.url`.
    pub name: String,
    /// Value that applies, or `***` for a secret; empty if there is none.
    pub value: String,
    /// Origin of `value`.
    pub source: Source,
    /// Files and variables that name the setting, on the processes that have responded.
    pub pins: Vec<PinLocation>,
}

/// Origin of the value that applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Source {
    /// Nothing sets the value.
    Default,
    /// A command or the console has set the value, or a restore has brought it back.
    Store,
    /// Files or variables name the value.
    Pinned,
}

/// File or variable that names a setting.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PinLocation {
    /// File and line, or name of the variable.
    pub origin: String,
    /// Value there, or `***` for a secret.
    pub value: String,
    /// Processes that have this value at this place; empty on a single server.
    pub nodes: Vec<String>,
}

impl fmt::Display for PinLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.origin)?;
        if !self.nodes.is_empty() {
            write!(f, " on {}", self.nodes.join(", "))?;
        }
        Ok(())
    }
}

impl Keeper {
    /// Returns the names of the settings whose secrets the record has.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub fn secret_names(&self) -> BoxFuture<'_, Result<Vec<String>, ChangeError>> {
        Box::pin(async move {
            let mut record = self.storage.read_sealed().await?;
            record.entries.retain(|_, entry| entry.sealed.is_some());
            Ok(record.entries.into_keys().collect())
        })
    }

    /// Lists the settings. `gateways` has the views of a cluster's gateways.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub fn report<'a>(
        &'a self,
        gateways: &'a NodeViews,
    ) -> BoxFuture<'a, Result<SettingsReport, ChangeError>> {
        Box::pin(async move {
            let record = self.storage.read_sealed().await?;
            let nodes = self.survey().await;
            let gateways = if self.is_alone() { &nodes } else { gateways };
            let defaults = store_wide::defaults();
            let views = nodes.known().chain(gateways.known());
            let pinned = views.flat_map(|(_, view)| view.pins.keys());
            let names: BTreeSet<&String> = pinned
                .chain(record.entries.keys())
                .chain(defaults.keys())
                .collect();
            let rows = names.into_iter().filter_map(|name| {
                let area = Area::of(name)?;
                let processes = if area.is_of_gateways() {
                    gateways
                } else {
                    &nodes
                };
                let follows_pins = self.is_alone() || !record.has_agreed(area);
                let pins = pin_locations(processes, name);
                let (value, source) = match pins.first().filter(|_| follows_pins) {
                    Some(pin) => (pin.value.clone(), Source::Pinned),
                    None => stored(&record, name)
                        .or_else(|| Some((defaults.get(name)?.clone(), Source::Default)))?,
                };
                let name = name.clone();
                Some(SettingRow {
                    name,
                    value,
                    source,
                    pins,
                })
            });
            let areas = Area::ALL.into_iter().filter(|area| !area.is_of_gateways());
            let mut warnings: Vec<String> =
                areas.flat_map(|area| nodes.differences(area)).collect();
            warnings.extend(record.suspended_sections().into_iter().map(|section| {
                format!(
                    "{section} is not used, because its lines or variables are gone: put them back, or set \
                     {section}.url again to use the values that the store has kept"
                )
            }));
            warnings.extend(nodes.faults());
            if !self.is_alone() {
                warnings.extend(gateways.faults());
            }
            Ok(SettingsReport {
                revision: record.revision,
                settings: rows.collect(),
                warnings,
            })
        })
    }
}

impl NodeViews {
    /// Describes each area that one of the processes cannot apply.
    pub fn faults(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (node, view) in self.known() {
            let process = if node.is_empty() { "the server" } else { node };
            for (section, fault) in &view.faults {
                lines.push(format!(
                    "{process} cannot use the settings of {section}: {fault}"
                ));
            }
        }
        lines
    }
}

/// Returns the places at which the `processes` name a setting.
pub(crate) fn pin_locations(processes: &NodeViews, name: &str) -> Vec<PinLocation> {
    let mut locations: Vec<PinLocation> = Vec::new();
    for (node, view) in processes.known() {
        let Some(pin) = view.pins.get(name) else {
            continue;
        };
        let nodes = (!node.is_empty()).then(|| node.to_owned());
        let mut known = locations.iter_mut();
        match known.find(|location| location.origin == pin.origin && location.value == pin.value) {
            Some(location) => location.nodes.extend(nodes),
            None => locations.push(PinLocation {
                origin: pin.origin.clone(),
                value: pin.value.clone(),
                nodes: Vec::from_iter(nodes),
            }),
        }
    }
    locations
}

fn stored(record: &Record, name: &str) -> Option<(String, Source)> {
    let entry = record.entries.get(name)?;
    let text = entry.text.as_deref().filter(|_| !is_secret(name));
    let source = if entry.is_pinned {
        Source::Pinned
    } else {
        Source::Store
    };
    Some((text.unwrap_or(HIDDEN).to_owned(), source))
}
