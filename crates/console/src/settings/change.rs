//! The two steps of a change: a proposal is checked and shown, and then exactly that document is saved.

use cairn_policy::policy::{Attachment, Mistake, mistakes_in};
use serde_json::Value;

use super::difference::Difference;
use super::json;
use super::sections::{Section, Sentence};
use super::store::{self, Stored};
use crate::{Context, PageError, Response, text};

/// Result of a form of the editor.
pub(crate) enum Submission {
    Checked(Review),
    Saved(Response),
}

/// Change that has passed the check.
pub(crate) struct Review {
    pub(super) document: String,
    /// Fingerprint of the document with which `document` was compared.
    pub(super) base: String,
    /// Meaning of `document`.
    pub(super) sentences: Vec<Sentence>,
    pub(super) warning: Option<&'static str>,
    pub(super) prefix_warnings: Vec<String>,
    /// Mistakes in `document`, if it is a bucket policy.
    pub(super) mistakes: Vec<Mistake>,
    pub(super) difference: Difference,
}

/// Handles a form of the editor. The field `step` names the form, and `base` the document that it showed.
pub(crate) async fn submit(context: &Context, section: &Section) -> Result<Submission, PageError> {
    let bucket = context.bucket()?;
    let stored = section.store.read(context, &bucket).await?;
    if !section.store.may_change(context, &bucket).await {
        return Err(PageError::denied());
    }
    if context.field("base") != stored.fingerprint() {
        return Err(store::changed_meanwhile());
    }
    let with_rule = |index, rule| json::pretty(&section.with_rule(&stored.document, index, rule));
    let typed = match context.field("step") {
        "save" => {
            let document = store::parse(context.field("document"))?;
            let command = section.store.save(context, &stored, &document).await?;
            let notice = text::settings::saved(section.title);
            return Ok(Submission::Saved(context.done(
                &section.link(&bucket),
                notice,
                command,
            )));
        }
        "form" => {
            let (index, rule) = section
                .rule(&stored.document, context.query("rule"))
                .ok_or_else(no_rule)?;
            with_rule(
                index,
                section.form.apply(rule, |name| context.fields(name))?,
            )
        }
        "remove" => {
            let (index, _) = section
                .rule(&stored.document, context.field("rule"))
                .ok_or_else(no_rule)?;
            with_rule(index, Value::Null)
        }
        _ => context.field("document").to_owned(),
    };
    review(context, section, &stored, &typed)
        .await
        .map(Submission::Checked)
}

/// Checks a typed document, and compares it with the stored one.
pub(crate) async fn review(
    context: &Context,
    section: &Section,
    stored: &Stored,
    typed: &str,
) -> Result<Review, PageError> {
    if store::parse(typed)? == stored.document {
        return Err(PageError::invalid(text::settings::unchanged()));
    }
    let proposed = section.store.check(context, stored, typed).await?;
    let document = json::pretty(&proposed);
    let attachment = Attachment::Bucket {
        name: &stored.bucket,
        is_lax: true,
    };
    Ok(Review {
        mistakes: mistakes_in(document.as_bytes(), attachment),
        base: stored.fingerprint(),
        sentences: section.sentences(&proposed),
        warning: (section.warning)(stored, &proposed),
        prefix_warnings: section.prefix_warnings(&stored.document, &proposed),
        difference: Difference::new(&json::pretty(&stored.document), &document),
        document,
    })
}

fn no_rule() -> PageError {
    PageError::not_found(text::settings::no_rule())
}
