//! The part of a page that shows one setting and proposes changes to it.

use askama::Template;

use super::change::Review;
use super::form::{FIELD_VALUES_MAX, FilledField, Input};
use super::json;
use super::sections::{NEW_RULE, Section, Sentence, events};
use super::store::Stored;
use crate::{Context, Link, edit, text};

#[derive(Template)]
#[template(path = "settings/editor.html")]
pub(crate) struct Editor<'a> {
    context: &'a Context,
    section: &'static Section,
    link: Link,
    /// Field `base` of the forms that show the stored document.
    base: String,
    may_change: bool,
    sentences: Vec<Sentence>,
    /// Whether each of `sentences` stands for a rule that the person may edit or remove.
    offers_rules: bool,
    /// Fields of the open form; empty if none is open.
    rows: Vec<Vec<FilledField>>,
    receivers: Vec<String>,
    document: String,
    /// Whether `document` comes from the request, and is not saved.
    is_document_typed: bool,
    review: Option<Review>,
}

impl<'a> Editor<'a> {
    pub(crate) async fn new(
        context: &'a Context,
        section: &'static Section,
        stored: &Stored,
        review: Option<Review>,
    ) -> Self {
        let may_change = section.store.may_change(context, &stored.bucket).await;
        let step = context.field("step");
        // The number of a rule refers to the document that its form showed.
        let shown = edit::shown(context).ok().filter(|_| step == "form");
        let rule = section
            .rule(
                shown.as_ref().unwrap_or(&stored.document),
                context.query("rule"),
            )
            .filter(|_| may_change);
        let mut rows = rule.map_or_default(|(_, rule)| section.form.fill(rule));
        if step == "form" {
            for filled in rows.iter_mut().flatten() {
                filled.values = context
                    .fields(filled.field.pointer)
                    .into_iter()
                    .take(FIELD_VALUES_MAX)
                    .map(str::to_owned)
                    .collect();
            }
        }
        let has_receiver = rows
            .iter()
            .flatten()
            .any(|filled| matches!(filled.field.input, Input::Receiver));
        let receivers = if has_receiver {
            events::receivers(context).await
        } else {
            Vec::new()
        };
        let is_document_typed = may_change && matches!(step, "document" | "save");
        let sentences = section.sentences(&stored.document);
        let has_rules = section.rules.is_some() && !stored.document.is_null();
        let may_remove =
            sentences.len() > 1 || section.store.may_remove(context, &stored.bucket).await;
        Self {
            context,
            section,
            link: section.link(&stored.bucket),
            base: edit::base(&stored.document),
            may_change,
            sentences,
            offers_rules: has_rules && may_change && may_remove,
            rows,
            receivers,
            document: if is_document_typed {
                context.field("document").to_owned()
            } else {
                json::pretty(&stored.document)
            },
            is_document_typed,
            review,
        }
    }

    /// Returns the field `base` of a form. One that shows typed values again keeps the base that they were typed on.
    fn base_of(&self, step: &str) -> &str {
        let is_typed = match step {
            "form" => self.context.field("step") == step,
            "document" => self.is_document_typed,
            _ => false,
        };
        if is_typed {
            self.context.field("base")
        } else {
            &self.base
        }
    }

    fn rule_link(&self, rule: impl std::fmt::Display) -> Link {
        self.link.clone().with("rule", rule)
    }

    /// Returns `None` unless the person can add and edit rules in a form.
    fn add_label(&self) -> Option<&'static str> {
        self.section.rules.as_ref()?.add.filter(|_| self.may_change)
    }

    fn form_title(&self) -> &'static str {
        let is_new = self.context.query("rule") == NEW_RULE;
        self.add_label()
            .filter(|_| is_new)
            .unwrap_or(text::settings::edit())
    }
}
