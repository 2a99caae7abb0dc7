//! The two steps of a change: a proposal is checked and shown, and then exactly that document is saved.

use cairn_policy::policy::{Attachment, Mistake, mistakes_in};
use serde_json::Value;

use super::difference::Difference;
use super::sections::{Section, Sentence};
use super::store::{self, Store, Stored};
use super::{json, quota};
use crate::{Context, PageError, Response, edit, text};

/// Result of a form of the editor.
pub(crate) enum Submission {
    Checked(Review),
    Saved(Response),
}

/// Change that has passed the check.
pub(crate) struct Review {
    pub(super) document: String,
    /// Whether somebody else has changed the setting since the person began.
    pub(super) is_overtaken: bool,
    /// Meaning of `document`.
    pub(super) sentences: Vec<Sentence>,
    pub(super) warning: Option<&'static str>,
    /// Distance of the bucket from a quota that it exceeds already.
    pub(super) excess: Option<String>,
    pub(super) prefix_warnings: Vec<String>,
    /// Mistakes in `document`, if it is a bucket policy.
    pub(super) mistakes: Vec<Mistake>,
    pub(super) difference: Difference,
}

/// Handles a form of the editor, which the field `step` names. If somebody else has changed the setting since the form
/// was shown, the result is a review of both changes together.
pub(crate) async fn submit(context: &Context, section: &Section) -> Result<Submission, PageError> {
    let bucket = context.bucket()?;
    let stored = section.store.read(context, &bucket).await?;
    if !section.store.may_change(context, &bucket).await {
        return Err(PageError::denied());
    }
    let shown = edit::shown(context)?;
    let is_overtaken = shown != stored.document;
    let with_rule = |index, rule| json::pretty(&section.with_rule(&shown, index, rule));
    let mut typed = match context.field("step") {
        "save" if !is_overtaken => {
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
                .rule(&shown, context.query("rule"))
                .ok_or_else(no_rule)?;
            with_rule(
                index,
                section.form.apply(rule, |name| context.fields(name))?,
            )
        }
        "remove" => {
            let (index, _) = section
                .rule(&shown, context.field("rule"))
                .ok_or_else(no_rule)?;
            with_rule(index, Value::Null)
        }
        _ => context.field("document").to_owned(),
    };
    if is_overtaken {
        let merged = edit::apply(context, &store::parse(&typed)?, &stored.document)?;
        typed = json::pretty(&merged);
    }
    let review = review(context, section, &stored, &typed).await?;
    Ok(Submission::Checked(Review {
        is_overtaken,
        ..review
    }))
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
    let excess = match section.store {
        Store::Quota => quota::excess(context, stored, &proposed).await,
        Store::S3(_) => None,
    };
    let attachment = Attachment::Bucket {
        name: &stored.bucket,
        is_lax: true,
    };
    Ok(Review {
        mistakes: mistakes_in(document.as_bytes(), attachment),
        is_overtaken: false,
        excess,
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
