//! Sections that the operator names, such as `[tiers.NAME]`, and their variables, such as
//! `CAIRN_TIERS_<NAME>_<KEY>`. These settings cannot be in the fixed list of the module `settings`.

use cairn_runtime::{Secret, text};
use cairn_types::cluster::is_node_name;

use crate::Config;
use crate::alerts::WEBHOOKS;
use crate::declaration::{Declaration, Scope};
use crate::events::TARGETS;
use crate::federation::OIDC;
use crate::load::SettingOrigin;
use crate::replication::REMOTES;
use crate::tiers::TIERS;

/// All kinds of named sections.
pub(super) const FAMILIES: [&Family; 5] = [&TARGETS, &OIDC, &REMOTES, &TIERS, &WEBHOOKS];

/// Function that stores a value. Its arguments are the name of the section, one of its keys and the typed value.
type Setter = fn(&mut Config, &str, &str, &str);

/// Kind of named section.
#[derive(Debug)]
pub(super) struct Family {
    /// Section that contains the named ones. It may be nested, as in `events.targets`.
    pub(super) section: &'static str,
    /// Word for one named section in messages.
    pub(super) noun: &'static str,
    /// Function that returns all settings of one section. A key precedes those that are its suffix.
    pub(super) declarations: fn() -> Vec<Declaration>,
    /// Keys whose value is a list. The setter gets the items separated by commas.
    pub(super) lists: &'static [&'static str],
    pub(super) set: Setter,
}

/// Setting of a section with a valid name.
#[derive(Debug)]
pub(super) struct NamedSetting {
    section: &'static str,
    name: String,
    key: &'static str,
    set: Setter,
}

/// Value for a setting of a named section.
#[derive(Debug)]
pub(super) struct NamedAssignment {
    pub(super) setting: NamedSetting,
    pub(super) typed: String,
    pub(super) origin: SettingOrigin,
}

impl Family {
    /// Checks the name of a section. The error describes the valid names.
    pub(super) fn check_name(&self, name: &str) -> Result<(), String> {
        // The name of a variable cannot have a dot.
        if !is_node_name(name) || name.contains('.') {
            return Err(format!(
                "the name of a {} must be 1 to 63 characters of a-z, 0-9 and -, not {name:?}",
                self.noun
            ));
        }
        Ok(())
    }

    /// Looks up a key that a file can have in the section `name`. The error describes the valid names or keys.
    pub(super) fn find(&self, name: &str, key: &str) -> Result<NamedSetting, String> {
        self.check_name(name)?;
        let found = self.keys().into_iter().find(|known| *known == key);
        let key = found.ok_or_else(|| format!("a {} has {}", self.noun, self.key_names()))?;
        Ok(NamedSetting {
            section: self.section,
            name: name.to_owned(),
            key,
            set: self.set,
        })
    }

    /// Looks up a variable by the end of its name, `<NAME>_<KEY>`. In the name, `_` stands for `-`.
    pub(super) fn of_variable(&self, rest: &str) -> Result<NamedSetting, String> {
        let rest = rest.to_ascii_lowercase();
        let split = |key: &'static str| Some((rest.strip_suffix(key)?.strip_suffix('_')?, key));
        match self.keys().into_iter().find_map(split) {
            Some((name, key)) => self.find(&name.replace('_', "-"), key),
            None => Err(format!(
                "write CAIRN_{}<NAME>_<KEY> with one of the keys {}",
                self.variable_prefix(),
                self.key_names().to_ascii_uppercase()
            )),
        }
    }

    /// Returns the part of the variables' names between `CAIRN_` and `<NAME>`.
    pub(super) fn variable_prefix(&self) -> String {
        self.section.to_ascii_uppercase().replace('.', "_") + "_"
    }

    /// Returns the keys that a file or a variable can have.
    fn keys(&self) -> Vec<&'static str> {
        let declarations = (self.declarations)().into_iter();
        let in_files = declarations.filter(|declared| declared.scope != Scope::StoreOnly);
        in_files.map(|declared| declared.key).collect()
    }

    fn key_names(&self) -> String {
        self.keys().join(", ")
    }
}

impl NamedAssignment {
    /// Returns the full name of the setting, and the value; `None` for an empty value, which counts as not set.
    pub(super) fn entry(&self) -> Option<(String, String)> {
        let NamedSetting {
            section, name, key, ..
        } = &self.setting;
        let value = plain(&self.typed);
        (!value.is_empty()).then(|| (format!("{section}.{name}.{key}"), value))
    }
}

impl Config {
    /// Applies values in rising order of precedence. An empty value counts as not set.
    pub(super) fn assign_named(&mut self, assignments: impl Iterator<Item = NamedAssignment>) {
        for assignment in assignments {
            let Some((full_name, _)) = assignment.entry() else {
                continue;
            };
            let setting = assignment.setting;
            let typed = Secret::new(assignment.typed.clone());
            self.named_values.insert(full_name.clone(), typed);
            self.origins.insert(full_name, assignment.origin);
            (setting.set)(self, &setting.name, setting.key, &assignment.typed);
        }
    }
}

/// Removes the spaces and quotes around a value.
pub(super) fn plain(typed: &str) -> String {
    text::unquote(typed).to_owned()
}
