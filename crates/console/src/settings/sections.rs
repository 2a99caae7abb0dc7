//! The table of settings: for each, its API, its form and its meaning in words.

mod cors;
mod encryption;
pub(super) mod events;
mod lifecycle;
mod limits;
mod lock;
pub(crate) mod public_access;
mod tags;
mod versioning;
pub(crate) mod website;

use askama::Template;
use cairn_types::name::BucketName;
use serde_json::Value;

use super::form::Form;
use super::json;
use super::store::{Store, Stored};
use crate::{Link, format, text};

pub(super) const SECTIONS: &[Section] = &[
    versioning::SECTION,
    lock::SECTION,
    limits::SECTION,
    lifecycle::SECTION,
    encryption::SECTION,
    events::SECTION,
    website::SECTION,
    cors::SECTION,
    tags::SECTION,
    public_access::SECTION,
];

/// Value of the parameter `rule` that opens the form for a further rule.
pub(super) const NEW_RULE: &str = "new";

/// One setting of a bucket.
pub(crate) struct Section {
    /// Value of the parameter `section`; empty for the policy, which is on the page `access`.
    pub(crate) name: &'static str,
    pub(crate) title: &'static str,
    pub(crate) about: &'static str,
    /// Meaning of a missing document.
    pub(crate) unset: &'static str,
    pub(crate) store: Store,
    /// `None` if the whole document counts as one rule.
    pub(crate) rules: Option<RuleLists>,
    pub(crate) form: Form,
    /// Returns the meaning of one rule.
    pub(crate) describe: fn(&Value) -> Sentence,
    /// Returns the danger of a proposed document.
    pub(crate) warning: fn(&Stored, &Value) -> Option<&'static str>,
}

/// Places of the rules in a document.
pub(crate) struct RuleLists {
    /// JSON pointers of each list, and of a part that only the rules of that list have.
    pub(crate) lists: &'static [(&'static str, &'static str)],
    /// Label of the button for a further rule; `None` if the rules have no form.
    pub(crate) add: Option<&'static str>,
}

/// Meaning of a rule, ready to be shown.
#[derive(Template)]
#[template(path = "settings/sentence.html")]
pub(crate) struct Sentence {
    /// Label and tone.
    pub(crate) badge: Option<(&'static str, &'static str)>,
    /// Name of the rule; may be empty.
    pub(crate) name: String,
    pub(crate) text: String,
}

impl Section {
    pub(crate) fn link(&self, bucket: &BucketName) -> Link {
        let route = if self.name.is_empty() {
            "access"
        } else {
            "settings"
        };
        Link::to(route)
            .with("bucket", bucket)
            .with("section", self.name)
    }

    pub(super) fn sentences(&self, document: &Value) -> Vec<Sentence> {
        if document.is_null() {
            return vec![Sentence::new(self.unset)];
        }
        self.rules_of(document)
            .into_iter()
            .map(self.describe)
            .collect()
    }

    /// Returns the index and the rule that a parameter selects: a number from 1, or `NEW_RULE`.
    pub(super) fn rule<'a>(
        &self,
        document: &'a Value,
        parameter: &str,
    ) -> Option<(usize, &'a Value)> {
        let rules = self.rules_of(document);
        let index = match (&self.rules, parameter) {
            (None, _) => 0,
            (_, NEW_RULE) => return Some((rules.len(), &Value::Null)),
            _ => parameter.parse::<usize>().ok()?.checked_sub(1)?,
        };
        Some((index, rules.get(index)?))
    }

    /// Returns the document with one rule replaced, appended, or removed if `rule` is `null`.
    pub(super) fn with_rule(&self, document: &Value, index: usize, rule: Value) -> Value {
        let Some(RuleLists { lists, .. }) = self.rules else {
            return rule;
        };
        let mut rules = self.rules_of(document);
        match rules.get_mut(index) {
            Some(old) => *old = &rule,
            None => rules.push(&rule),
        }
        rules.retain(|rule| !rule.is_null());
        if rules.is_empty() {
            return Value::Null;
        }
        let mut changed = document.clone();
        for (list, part) in lists {
            let own: Vec<Value> = rules
                .iter()
                .copied()
                .filter(|rule| rule.pointer(part).is_some())
                .cloned()
                .collect();
            json::set(&mut changed, list, (!own.is_empty()).then_some(own).into());
        }
        json::prune(&mut changed);
        changed
    }

    /// Returns a sentence for each prefix of a new or changed rule that probably matches nothing that was meant.
    pub(super) fn prefix_warnings(&self, stored: &Value, proposed: &Value) -> Vec<String> {
        let known = self.rules_of(stored);
        let rules = self.rules_of(proposed).into_iter();
        let changed = rules.filter(|rule| !known.contains(rule));
        let prefixes = changed.flat_map(|rule| self.form.prefixes(rule));
        let warnings = prefixes.filter_map(|prefix| cairn_config::prefix::warning(&prefix));
        warnings.map(text::settings::doubtful_prefix).collect()
    }

    fn rules_of<'a>(&self, document: &'a Value) -> Vec<&'a Value> {
        let Some(RuleLists { lists, .. }) = self.rules else {
            return vec![document];
        };
        lists
            .iter()
            .flat_map(|(list, _)| json::elements(json::at(document, list)))
            .collect()
    }
}

impl Sentence {
    /// Creates a sentence, and marks the invisible characters of the names in it.
    pub(crate) fn new(text: impl std::fmt::Display) -> Self {
        Self {
            badge: None,
            name: String::new(),
            text: format::name(text),
        }
    }

    pub(crate) fn marked(self, label: &'static str, tone: &'static str) -> Self {
        Self {
            badge: Some((label, tone)),
            ..self
        }
    }

    pub(crate) fn named(self, name: String) -> Self {
        Self { name, ..self }
    }
}

/// Returns "a, b and c".
pub(crate) fn all_of(phrases: impl IntoIterator<Item = impl Into<String>>) -> String {
    let phrases: Vec<String> = phrases.into_iter().map(Into::into).collect();
    match phrases.split_last() {
        Some((last, others)) if !others.is_empty() => text::settings::both(others.join(", "), last),
        _ => phrases.concat(),
    }
}

/// Returns the words for the objects that meet all conditions.
fn objects_with(conditions: Vec<String>) -> String {
    if conditions.is_empty() {
        return text::settings::all_objects().to_owned();
    }
    text::settings::some_objects(all_of(conditions))
}

#[cfg(test)]
mod tests;
