//! Changes that need a yes.
//!
//! A handler fails with a question, and the frame of the form's page shows it. Its button sends the same form again,
//! together with the yes. That copy of the form is sealed, because it may contain secrets.

use serde_json::Value;

use crate::link::encode_query;
use crate::settings::json::digest;
use crate::{Context, Link, PageError, text};

/// Field with the sealed copy of a form.
pub(crate) const SEALED_FORM: &str = "sealed-form";

/// Field with a hash of each subject to which the person has agreed.
const YES: &str = "yes";

/// Consequences of a change that waits for a yes.
#[derive(Debug, Clone)]
pub(crate) struct Question {
    pub(crate) lines: Vec<String>,
    /// Value of the field `yes` that answers the question.
    answer: String,
}

impl Context {
    /// Fails with a question that lists `lines`, unless the person has agreed to exactly this `subject`.
    pub(crate) fn require_yes(&self, subject: &Value, lines: Vec<String>) -> Result<(), PageError> {
        let answer = digest(subject);
        if self.fields(YES).contains(&answer.as_str()) {
            return Ok(());
        }
        Err(PageError::of_question(Question { lines, answer }))
    }

    /// Returns the question that the submitted form has raised.
    pub(crate) fn question(&self) -> Option<&Question> {
        self.failure.as_ref()?.question()
    }

    /// Returns the form that was sent again with a yes.
    pub(crate) fn open_form(&self, sealed: &str) -> Result<Vec<u8>, PageError> {
        let form = self.state().sealer.open(&purpose(self), sealed);
        form.ok_or_else(|| PageError::denied().with_message(text::error::token()))
    }
}

impl Question {
    /// Returns the submitted form with the yes, for the field `SEALED_FORM`.
    pub(crate) fn sealed_form(&self, context: &Context) -> String {
        let form = encode_query(context.all_fields().chain([(YES, self.answer.as_str())]));
        let sealer = &context.state().sealer;
        sealer.seal(&purpose(context), form.into_bytes())
    }
}

/// Returns the page of the submitted form with the present values; `None` if the form's route has no page.
pub(crate) fn way_back(context: &Context) -> Option<Link> {
    Link::parse(&context.here().to_string())
}

/// Binds a sealed form to its session and its route.
fn purpose(context: &Context) -> String {
    format!("form {} {}", context.route(), context.csrf())
}
