//! Changes that need a yes.
//!
//! A handler fails with a question, and the frame of the form's page shows it. Its button sends the same form again,
//! together with the yes. That copy of the form is sealed, because it may contain secrets.

use serde_json::{Value, json};

use crate::link::encode_query;
use crate::settings::json::digest;
use crate::{Context, Link, PageError, text};

/// Field with the sealed copy of a form.
pub(crate) const SEALED_FORM: &str = "sealed-form";

/// Field with a hash of each question to which the person has agreed.
const YES: &str = "yes";

/// Consequences of a change that waits for a yes.
#[derive(Debug, Clone)]
pub(crate) struct Question {
    pub(crate) lines: Vec<String>,
    /// Value of the field `yes` that answers the question.
    answer: String,
}

impl Context {
    /// Fails with a question that lists `lines`, unless the person has agreed to exactly this `subject` with
    /// these lines.
    pub(crate) fn require_yes(&self, subject: &Value, lines: Vec<String>) -> Result<(), PageError> {
        let question = Question::new(subject, lines);
        if self.fields(YES).contains(&question.answer.as_str()) {
            return Ok(());
        }
        Err(PageError::of_question(question))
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
    fn new(subject: &Value, lines: Vec<String>) -> Self {
        let answer = digest(&json!([subject, lines]));
        Self { lines, answer }
    }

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn yes_covers_neither_another_change_nor_other_consequences() {
        let answer =
            |disk: &str, loss: &str| Question::new(&json!(disk), vec![loss.to_owned()]).answer;
        let given = answer("a", "survives 1 disk");
        assert_eq!(answer("a", "survives 1 disk"), given);
        assert_ne!(answer("a", "survives 0 disks"), given);
        assert_ne!(answer("b", "survives 1 disk"), given);
    }
}
