//! Description of one process for the others, and the comparison of the metadata nodes. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use cairn_admin_api::units::{listed, name_order};
use cairn_config::Config;
use cairn_config::store_wide::{Area, Pin, is_secret, shown};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::record::is_same;

/// Length of a secret's fingerprint in bytes. It shows a difference, and is too short to identify the secret.
const FINGERPRINT_LEN: usize = 3;

/// Store-wide settings as one process has them. It travels as JSON, and has no secret.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SettingsView {
    /// Settings that the file and the variables of the process name.
    pub pins: BTreeMap<String, PinView>,
    /// Revision of the record that the process has applied; `None` while it starts.
    pub revision: Option<u64>,
    /// Settings in which the pins differ from the last agreed ones.
    pub unadopted: BTreeSet<String>,
    /// Reasons why the process could not apply areas, by the sections of those.
    pub faults: BTreeMap<String, String>,
    /// Names of the cold tiers in use.
    pub tiers: Vec<String>,
}

/// Pinned setting of one process.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PinView {
    /// Value, or `***` for a secret.
    pub value: String,
    /// Start of a secret's hash; empty for other values.
    pub fingerprint: String,
    /// File and line, or name of the variable.
    pub origin: String,
}

/// Names and views of all metadata nodes. A node that is down has no view.
#[derive(Debug, Clone, Default)]
pub struct NodeViews(pub Vec<(String, Option<SettingsView>)>);

impl SettingsView {
    /// Returns the view of a process that has not read the record yet.
    pub fn at_start(config: &Config) -> Self {
        let describe = |(name, pin): (String, Pin)| {
            let hash = Sha256::digest(format!("{name}={}", pin.value));
            let start = hash.get(..FINGERPRINT_LEN).filter(|_| is_secret(&name));
            let view = PinView {
                value: shown(&name, &pin.value).to_owned(),
                fingerprint: start.map_or_default(hex::encode),
                origin: pin.origin,
            };
            (name, view)
        };
        Self {
            pins: config.pins().into_iter().map(describe).collect(),
            tiers: config.tiers.keys().cloned().collect(),
            ..Self::default()
        }
    }

    /// Returns the reason why the process could not apply an area.
    pub fn fault(&self, area: Area) -> Option<&str> {
        self.faults.get(area.section()).map(String::as_str)
    }

    fn has_same_pin(&self, other: &Self, name: &str) -> bool {
        match (self.pins.get(name), other.pins.get(name)) {
            (Some(own), Some(other)) => {
                is_same(name, &own.value, &other.value) && own.fingerprint == other.fingerprint
            }
            (None, None) => true,
            _ => false,
        }
    }
}

impl NodeViews {
    /// Returns the nodes that have a view.
    pub fn known(&self) -> impl Iterator<Item = (&str, &SettingsView)> {
        let nodes = self.by_name();
        nodes.filter_map(|(node, view)| Some((node.as_str(), view.as_ref()?)))
    }

    /// Returns all nodes in the order of their names. They are collected in the order of their ids, which are random.
    fn by_name(&self) -> impl Iterator<Item = &(String, Option<SettingsView>)> {
        let mut nodes: Vec<_> = self.0.iter().collect();
        nodes.sort_by_key(|(node, _)| name_order(node));
        nodes.into_iter()
    }

    /// Whether all nodes have responded, and have the same pins in an area as `own`.
    pub(crate) fn agree_with(&self, own: &SettingsView, area: Area) -> bool {
        let is_equal = |view: &SettingsView| {
            let names = own.pins.keys().chain(view.pins.keys());
            names
                .filter(|name| area.has(name))
                .all(|name| own.has_same_pin(view, name))
        };
        let mut views = self.0.iter().map(|(_, view)| view);
        !self.0.is_empty() && views.all(|view| view.as_ref().is_some_and(is_equal))
    }

    /// Describes each setting of an area that the store cannot adopt, with its values and their places. Pins on which
    /// all nodes agree are left out, because the leader is about to adopt them.
    pub fn differences(&self, area: Area) -> Vec<String> {
        let Some((_, first)) = self.known().next() else {
            return Vec::new();
        };
        let is_complete = self.known().count() == self.0.len();
        let mut names: BTreeSet<&String> = BTreeSet::new();
        for (_, view) in self.known() {
            let pinned = first.pins.keys().chain(view.pins.keys());
            names.extend(pinned.filter(|name| !first.has_same_pin(view, name)));
            names.extend(view.unadopted.iter().filter(|_| !is_complete));
        }
        let of_area = names.into_iter().filter(|name| area.has(name));
        of_area.map(|name| self.describe(name)).collect()
    }

    /// Returns a text such as `backup.retention is 30d on m1 (FILE, line 3), not set on m2, unknown on m3`.
    fn describe(&self, name: &str) -> String {
        let mut groups: Vec<(String, Vec<String>)> = Vec::new();
        let mut fingerprints = Vec::new();
        for (node, view) in self.by_name() {
            let (value, place) = match view.as_ref().map(|view| view.pins.get(name)) {
                None => ("unknown".to_owned(), node.clone()),
                Some(None) => ("not set".to_owned(), node.clone()),
                Some(Some(pin)) => (
                    label(pin, &mut fingerprints),
                    format!("{node} ({})", pin.origin),
                ),
            };
            match groups.iter_mut().find(|(known, _)| *known == value) {
                Some((_, places)) => places.push(place),
                None => groups.push((value, vec![place])),
            }
        }
        let groups = groups.iter();
        let parts = groups.map(|(value, places)| format!("{value} on {}", listed(places)));
        format!("{name} is {}", parts.collect::<Vec<_>>().join(", "))
    }
}

/// Returns the value of a pin, or the number of its secret among the `fingerprints` so far.
fn label(pin: &PinView, fingerprints: &mut Vec<String>) -> String {
    if pin.fingerprint.is_empty() {
        return pin.value.clone();
    }
    if !fingerprints.contains(&pin.fingerprint) {
        fingerprints.push(pin.fingerprint.clone());
    }
    let earlier = fingerprints
        .iter()
        .take_while(|known| **known != pin.fingerprint);
    format!("secret {}", earlier.count() + 1)
}

#[cfg(test)]
mod tests {
    use cairn_config::Environment;

    use super::*;

    const RETENTION: &str = "CAIRN_BACKUP_RETENTION";
    const WEBHOOK: &str = "CAIRN_ALERTS_WEBHOOKS_CHAT_URL";

    /// Returns nodes that have these values of a variable; `None` for one that is down.
    fn nodes(variable: &str, values: &[Option<&str>]) -> NodeViews {
        let view = |value: &str| {
            let environment = Environment::from_pairs(&[(variable, value)]);
            SettingsView::at_start(&Config::load(None, &environment).unwrap())
        };
        let named = (1..).zip(values);
        NodeViews(
            named
                .map(|(number, value)| (format!("m{number}"), value.map(view)))
                .collect(),
        )
    }

    fn agree(nodes: &NodeViews, area: Area) -> bool {
        nodes.agree_with(nodes.known().next().unwrap().1, area)
    }

    #[test]
    fn nodes_agree_only_if_all_respond_with_equal_values() {
        for (values, is_agreed, differences) in [
            ([Some("30d"), Some("720h")], true, 0),
            ([Some("30d"), Some("1s")], false, 1),
            ([Some(""), Some("30d")], false, 1),
            ([Some("30d"), None], false, 0),
        ] {
            let nodes = nodes(RETENTION, &values);
            assert_eq!(agree(&nodes, Area::Backup), is_agreed, "{values:?}");
            assert_eq!(nodes.differences(Area::Backup).len(), differences);
            assert!(nodes.differences(Area::Alerts).is_empty());
        }
    }

    #[test]
    fn change_that_waits_for_a_missing_node_is_a_difference() {
        let mut nodes = nodes(RETENTION, &[Some("30d"), None]);
        let view = nodes.0[0].1.as_mut().unwrap();
        view.unadopted.insert("backup.retention".to_owned());
        assert_eq!(
            nodes.differences(Area::Backup),
            [format!(
                "backup.retention is 30d on m1 ({RETENTION}), unknown on m2"
            )]
        );
    }

    #[test]
    fn difference_lists_the_nodes_by_name() {
        let mut nodes = nodes(RETENTION, &[Some("30d"), Some(""), Some("")]);
        nodes.0.reverse();
        assert_eq!(
            nodes.differences(Area::Backup),
            [format!(
                "backup.retention is 30d on m1 ({RETENTION}), not set on m2, m3"
            )]
        );
    }

    #[test]
    fn secrets_are_compared_but_never_shown() {
        let urls = [
            Some("https://a.invalid/hush"),
            Some("https://b.invalid/hush"),
        ];
        let nodes = nodes(WEBHOOK, &urls);
        assert!(!agree(&nodes, Area::Alerts));
        let text = format!("{:?} {nodes:?}", nodes.differences(Area::Alerts));
        assert!(
            text.contains("secret 2 on m2") && !text.contains("hush"),
            "{text}"
        );
    }
}
