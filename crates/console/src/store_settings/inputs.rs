//! Fields of a form for the store's settings, and their values as a document with one member for each setting.
//!
//! The admin API returns no secret. In a document, the revision of the settings stands for a stored one, so replacing
//! or removing a secret is a conflict after any other change of the settings.

use std::collections::BTreeSet;

use cairn_admin::config::{Change, SettingRow, SettingsReport, Source};
use cairn_config::store_wide::{self, Area, is_secret, is_within, receivers_of, section_of};
use serde_json::{Value, json};

use super::forms::{FORMATS, Form};
use crate::edit::{self, Conflict};
use crate::text::store_settings as words;
use crate::{Context, PageError, format};

/// Start of the names of a webhook's settings.
const WEBHOOKS: &str = "alerts.webhooks.";

/// Start of the names of the fields for a new webhook. The key of the setting follows.
const NEW: &str = "webhook-";

/// Field with the name of a new webhook.
const NEW_NAME: &str = "webhook-name";

/// Maximum number of webhooks in a form, which is more than a store may have.
const WEBHOOKS_SHOWN_MAX: usize = 64;

/// Start of a typed secret that a page has put back into its field.
const SEALED: &str = "sealed-secret:";

/// Fields of one form.
pub(super) struct Inputs {
    /// Headings, each with its fields.
    pub(super) groups: Vec<(String, Vec<Input>)>,
}

/// Field of a form.
pub(super) struct Input {
    pub(super) name: String,
    /// Name of the setting. It differs from `name` for a new webhook.
    setting: String,
    pub(super) label: String,
    pub(super) hint: String,
    /// Typed or stored text. For a secret, the sealed form of a typed one, so that no page contains the secret itself.
    pub(super) value: String,
    pub(super) kind: Kind,
    /// Value in the document of the present settings; `null` if none is stored.
    stored: Value,
}

/// Appearance of a field.
pub(super) enum Kind {
    Text,
    Secret,
    /// Menu of values with their labels.
    Menu(&'static [(&'static str, &'static str)]),
    /// Explanation that replaces the field of a pinned setting.
    Pinned(String),
}

impl Inputs {
    pub(super) fn new(
        context: &Context,
        form: &Form,
        report: &SettingsReport,
    ) -> Result<Self, PageError> {
        let mut groups = Vec::new();
        for (heading, fields) in form.groups {
            let inputs = fields
                .iter()
                .map(|(name, label, hint)| Input::new(report, name, label, hint));
            groups.push(((*heading).to_owned(), inputs.collect()));
        }
        if form.area == Area::Alerts {
            let shown = edit::shown(context)?;
            let earlier = shown.as_object().into_iter().flat_map(|shown| shown.keys());
            let settings = report.settings.iter().map(|row| &row.name).chain(earlier);
            let names: BTreeSet<&str> = settings.filter_map(|name| webhook_of(name)).collect();
            for name in names.into_iter().take(WEBHOOKS_SHOWN_MAX) {
                groups.push((words::webhook(name), webhook(report, name)));
            }
            groups.push((words::new_webhook().to_owned(), new_webhook(context)));
        }
        for input in groups.iter_mut().flat_map(|(_, inputs)| inputs) {
            input.show_typed(context);
        }
        Ok(Self { groups })
    }

    /// Returns the stored values of the fields.
    pub(super) fn present(&self) -> Value {
        let stored = self.all().filter(|input| input.is_stored());
        stored
            .map(|input| (input.name.clone(), input.stored.clone()))
            .collect()
    }

    /// Returns the values of the submitted form. A field that it lacks, and an untouched secret, are as in `shown`.
    pub(super) fn typed(&self, context: &Context, shown: &Value) -> Result<Value, PageError> {
        self.check_new_webhook(context)?;
        let mut typed = shown.as_object().cloned().unwrap_or_default();
        for input in self.all().filter(|input| input.name != NEW_NAME) {
            let value = match (&input.kind, context.fields(&input.name).first()) {
                (Kind::Pinned(_), _) | (_, None) => continue,
                (Kind::Secret, _) => input.typed_secret(context)?,
                (_, Some(text)) => text.trim().to_owned(),
            };
            if !value.is_empty() {
                typed.insert(input.setting.clone(), value.into());
            } else if !matches!(input.kind, Kind::Secret) {
                typed.remove(&input.setting);
            }
        }
        let checked = self.all().filter(|input| input.is_removed(context));
        let removed: Vec<&str> = checked.map(Input::scope).collect();
        typed.retain(|name, _| !removed.iter().any(|scope| is_within(name, scope)));
        Ok(Value::Object(typed))
    }

    /// Requires a yes if a typed secret would go to an address that the form has not shown. `merged` has the values that
    /// would apply.
    pub(super) fn require_known_receivers(
        &self,
        context: &Context,
        typed: &Value,
        merged: &Value,
    ) -> Result<(), PageError> {
        let unseen = unseen_receivers(typed, merged);
        if unseen.is_empty() {
            return Ok(());
        }
        let addresses = unseen
            .iter()
            .map(|address| json!([address.name, address.present]));
        let mut lines: Vec<_> = unseen
            .iter()
            .map(|address| self.describe(address))
            .collect();
        lines.push(words::secret_follows().to_owned());
        context.require_yes(&json!({"receivers": Vec::from_iter(addresses)}), lines)
    }

    /// Returns the sentence for a conflict, with the field's label.
    pub(super) fn describe(&self, conflict: &Conflict) -> String {
        let input = self.all().find(|input| input.setting == conflict.name);
        let label = input.map_or(&conflict.name, |input| &input.label);
        if conflict.present.is_number() {
            words::secret_changed(label)
        } else {
            conflict.describe(label)
        }
    }

    /// Puts the labels of the fields in place of the names of their settings. A name in quotes is part of a command
    /// or of a typed value, and stays.
    pub(super) fn in_labels(&self, line: &str) -> String {
        let mut is_quoted = false;
        let pieces = line.split_inclusive(' ').map(|piece| {
            let name = piece.trim_matches([' ', '.', ',', ':', ';', '(', ')']);
            let input = self.all().find(|input| input.setting == name);
            let shown = match input.filter(|_| !is_quoted) {
                Some(input) => piece.replacen(name, &words::field(&input.label), 1),
                None => piece.to_owned(),
            };
            is_quoted ^= piece.matches(['“', '”', '"']).count() % 2 == 1;
            shown
        });
        pieces.collect()
    }

    fn all(&self) -> impl Iterator<Item = &Input> {
        self.groups.iter().flat_map(|(_, inputs)| inputs)
    }

    fn check_new_webhook(&self, context: &Context) -> Result<(), PageError> {
        let mut fields = self.all().filter(|input| input.name.starts_with(NEW));
        if fields.all(|input| input.value.is_empty()) {
            return Ok(());
        }
        let name = context.field(NEW_NAME).trim();
        if name.is_empty() || context.field(&format!("{NEW}url")).is_empty() {
            return Err(PageError::invalid(words::webhook_needs_name()));
        }
        if self
            .all()
            .any(|input| webhook_of(&input.name) == Some(name))
        {
            let taken = words::webhook_taken(format::name(name));
            return Err(PageError::conflict(taken));
        }
        Ok(())
    }
}

impl Input {
    /// Creates the field of a setting, with its stored value.
    fn new(report: &SettingsReport, name: &str, label: &str, hint: &str) -> Self {
        let row = report.settings.iter().find(|row| row.name == name);
        let stored = row.filter(|row| row.source != Source::Default);
        let defaults = store_wide::defaults();
        let mut input = Self {
            name: name.to_owned(),
            setting: name.to_owned(),
            label: label.to_owned(),
            hint: match defaults.get(name).filter(|value| !value.is_empty()) {
                Some(default) => words::default(hint, default),
                None => hint.to_owned(),
            },
            value: stored.map_or_default(|row| row.value.clone()),
            kind: Kind::Text,
            stored: Value::Null,
        };
        if let Some(note) = row.and_then(pin_note) {
            input.kind = Kind::Pinned(note);
        } else if is_secret(name) {
            input.kind = Kind::Secret;
            input.value.clear();
            if stored.is_some() {
                input.stored = report.revision.into();
                let is_address = name.ends_with("url");
                let hint = if is_address {
                    words::url_kept()
                } else {
                    words::secret_kept()
                };
                hint.clone_into(&mut input.hint);
            }
        } else {
            input.stored = stored.map_or_default(|row| row.value.as_str().into());
            if webhook_of(name).is_some() && key_of(name) == "format" {
                input.kind = Kind::Menu(FORMATS);
            }
        }
        input
    }

    pub(super) fn is_stored(&self) -> bool {
        !self.stored.is_null()
    }

    /// Returns the setting or section that goes with the field's value. A webhook cannot stay without its URL.
    pub(super) fn scope(&self) -> &str {
        if self.is_webhook_url() {
            section_of(&self.name)
        } else {
            &self.name
        }
    }

    /// Returns the label of the checkbox that removes `scope`.
    pub(super) fn removal_label(&self) -> String {
        match webhook_of(&self.name).filter(|_| self.is_webhook_url()) {
            Some(name) => words::remove(words::webhook(name)),
            None => words::remove(&self.label),
        }
    }

    pub(super) fn is_removed(&self, context: &Context) -> bool {
        context.fields("remove").contains(&self.scope())
    }

    fn is_webhook_url(&self) -> bool {
        webhook_of(&self.name).is_some() && key_of(&self.name) == "url"
    }

    /// Replaces the stored value by the one that was submitted.
    fn show_typed(&mut self, context: &Context) {
        match (&self.kind, context.fields(&self.name).first()) {
            (Kind::Pinned(_), _) | (_, None) => {}
            (Kind::Secret, _) => {
                let secret = self.typed_secret(context).unwrap_or_default();
                if !secret.is_empty() {
                    let sealer = &context.state().sealer;
                    let hidden = sealer.seal(&self.purpose(context), secret.into_bytes());
                    self.value = format!("{SEALED}{hidden}");
                    words::secret_typed().clone_into(&mut self.hint);
                }
            }
            (_, Some(typed)) => typed.trim().clone_into(&mut self.value),
        }
    }

    /// Returns the secret that was typed, in this submission or in an earlier one of the same form; empty for none.
    fn typed_secret(&self, context: &Context) -> Result<String, PageError> {
        let typed = context.field(&self.name);
        let Some((before, sealed)) = typed.split_once(SEALED) else {
            return Ok(typed.to_owned());
        };
        let opened = context.state().sealer.open(&self.purpose(context), sealed);
        let secret = opened.and_then(|bytes| String::from_utf8(bytes).ok());
        secret
            .filter(|_| before.is_empty())
            .ok_or_else(|| PageError::invalid(words::secret_edited(&self.label)))
    }

    /// Binds a sealed secret to the session and to its field.
    fn purpose(&self, context: &Context) -> String {
        format!("setting {} {}", self.name, context.csrf())
    }
}

/// Returns the addresses of the typed secrets that differ in `merged` from those in the submitted form.
fn unseen_receivers(typed: &Value, merged: &Value) -> Vec<Conflict> {
    let values = typed.as_object().into_iter().flatten();
    let secrets = values.filter(|(name, value)| is_secret(name) && value.is_string());
    let addresses = secrets.flat_map(|(name, _)| receivers_of(name));
    let unseen = addresses.filter(|name| typed.get(name) != merged.get(name));
    let with_value = |name: String| Conflict {
        present: merged.get(&name).cloned().unwrap_or_default(),
        name,
    };
    unseen.map(with_value).collect()
}

/// Returns the change that turns one document of the settings into another.
pub(super) fn change(present: &Value, wanted: &Value) -> Change {
    let mut change = Change::default();
    for (name, value) in wanted.as_object().into_iter().flatten() {
        if let Some(text) = value.as_str().filter(|_| present.get(name) != Some(value)) {
            change.set.insert(name.clone(), text.to_owned());
        }
    }
    let stored = present.as_object().into_iter().flatten();
    let removed = stored.filter(|(name, _)| wanted.get(name).is_none());
    change.unset = removed.map(|(name, _)| name.clone()).collect();
    change
}

/// Returns the name of the webhook to which a setting belongs.
fn webhook_of(setting: &str) -> Option<&str> {
    Some(setting.strip_prefix(WEBHOOKS)?.rsplit_once('.')?.0)
}

fn key_of(setting: &str) -> &str {
    setting.rsplit('.').next().unwrap_or_default()
}

/// Returns the fields of a webhook that exists. A file with the URL or the token takes the place of that secret.
fn webhook(report: &SettingsReport, name: &str) -> Vec<Input> {
    let input = |key: &str, label: String, hint| {
        let file = format!("{WEBHOOKS}{name}.{key}_file");
        let has_file = report.settings.iter().any(|row| row.name == file);
        let setting = if has_file {
            file
        } else {
            format!("{WEBHOOKS}{name}.{key}")
        };
        Input::new(report, &setting, &label, hint)
    };
    vec![
        input("url", words::webhook_url(name), ""),
        input("format", words::webhook_format(name), ""),
        input("token", words::webhook_token(name), words::token_hint()),
    ]
}

fn new_webhook(context: &Context) -> Vec<Input> {
    let name = context.field(NEW_NAME).trim();
    #[rustfmt::skip]
    let fields = [
        ("name", words::new_webhook_name(), words::new_webhook_name_hint()),
        ("url", words::new_webhook_url(), words::new_webhook_url_hint()),
        ("format", words::new_webhook_format(), ""),
        ("token", words::new_webhook_token(), words::token_hint()),
    ];
    let input = |(key, label, hint)| {
        let setting = format!("{WEBHOOKS}{name}.{key}");
        let mut input = Input::new(&SettingsReport::default(), &setting, label, hint);
        input.name = format!("{NEW}{key}");
        // The name is no setting, and so would count as a secret.
        if input.name == NEW_NAME {
            input.kind = Kind::Text;
        }
        input
    };
    fields.into_iter().map(input).collect()
}

fn pin_note(row: &SettingRow) -> Option<String> {
    if row.pins.is_empty() {
        return (row.source == Source::Pinned).then(|| words::pinned_before().to_owned());
    }
    let places: Vec<String> = row.pins.iter().map(ToString::to_string).collect();
    Some(words::pinned(places.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_names_only_the_settings_that_differ() {
        let present = json!({"kept": "a", "secret": 4, "new-secret": 4, "gone": "b"});
        let wanted = json!({"kept": "a", "secret": 4, "new-secret": "4", "added": "c"});
        let change = change(&present, &wanted);
        assert_eq!(json!(change.set), json!({"new-secret": "4", "added": "c"}));
        assert_eq!(change.unset, ["gone"]);
    }

    #[test]
    fn only_a_typed_secret_minds_an_address_that_another_has_changed() {
        for (password, address, count) in [
            (json!("hush"), "b", 1),
            (json!("hush"), "a", 0),
            (json!(4), "b", 0),
        ] {
            let [typed, merged] = ["a", address].map(
                |address| json!({"alerts.smtp_url": address, "alerts.smtp_password": password}),
            );
            assert_eq!(unseen_receivers(&typed, &merged).len(), count);
        }
    }

    #[test]
    fn message_has_labels_in_place_of_settings_except_in_quotes() {
        let url = Input::new(&SettingsReport::default(), "alerts.smtp_url", "Server", "");
        let inputs = Inputs {
            groups: vec![(String::new(), vec![url])],
        };
        let rest = "“unset alerts.smtp_url now”, alerts.smtp_url_file, \"a alerts.smtp_url b\"";
        assert_eq!(
            inputs.in_labels(&format!("alerts.smtp_url: {rest} or (alerts.smtp_url).")),
            format!("“Server”: {rest} or (“Server”).")
        );
    }
}
