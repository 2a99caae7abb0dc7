//! Failures of handlers, with messages for people.

use std::fmt::{self, Display};
use std::time::Duration;

use cairn_admin_api::printable::in_words;
use cairn_admin_api::{ChangeError, ErrorCode};
use cairn_cluster_client::QueryError;
use cairn_gateway::ApiError;
use cairn_identity::IdentityError;
use cairn_runtime::command_line_note::without_notes;
use cairn_s3_client::{Cause, PresignError, Response};
use http::StatusCode;

use crate::question::Question;
use crate::response::header_text;
use crate::{Document, documents, text};

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

documents! {
    /// Error response of IAM, STS or SNS.
    struct Failures { Error: Vec<Failure> }
    /// Error response of S3 or of MinIO's admin API, or one of `Failures`.
    struct Failure { Code: String, Message: String, ArgumentValue1: Option<String> }
}

/// Reason why a page or a change failed. `Display` prints the message.
#[derive(Debug, Clone)]
pub(crate) struct PageError {
    status: StatusCode,
    message: String,
    code: String,
    is_delete_marker: bool,
    detail: Option<Box<Detail>>,
}

/// Content of an error besides its message.
#[derive(Debug, Clone)]
enum Detail {
    /// Reason for a denial in the words of the API, which a page folds away.
    Denial(String),
    /// Consequences for which the admin API needs a yes.
    Consequences(Vec<String>),
    /// Quota of IAM that the request would exceed, as `NAME=LIMIT`.
    Quota(String),
    Question(Question),
}

impl PageError {
    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self {
            status,
            message: message.into(),
            code: String::new(),
            is_delete_marker: false,
            detail: None,
        }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    pub(crate) fn signed_out() -> Self {
        Self::new(StatusCode::UNAUTHORIZED, text::error::signed_out())
    }

    pub(crate) fn denied() -> Self {
        Self::new(StatusCode::FORBIDDEN, text::error::denied())
    }

    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, message)
    }

    pub(crate) fn conflict(message: impl Into<String>) -> Self {
        Self::new(StatusCode::CONFLICT, message)
    }

    /// Logs the cause and does not show it, because it may name nodes and their addresses.
    pub(crate) fn unavailable(cause: impl Display) -> Self {
        tracing::warn!(%cause, "failed to get the data of a console page");
        Self::new(StatusCode::SERVICE_UNAVAILABLE, text::error::unavailable())
    }

    /// Logs the cause, which is a defect of the program.
    pub(crate) fn internal(cause: impl Display) -> Self {
        tracing::error!(%cause, "failed to serve a console page");
        Self::new(StatusCode::INTERNAL_SERVER_ERROR, text::error::internal())
    }

    pub(crate) fn timeout() -> Self {
        Self::new(StatusCode::GATEWAY_TIMEOUT, text::error::timeout())
    }

    pub(crate) fn not_xml() -> Self {
        Self::new(StatusCode::BAD_GATEWAY, text::error::not_xml())
    }

    /// Converts the failure of a request to the gateway, regardless of whether the request was a change.
    pub(crate) fn of_cause(cause: Cause) -> Self {
        match cause {
            Cause::Rejected(rejection) => Self {
                is_delete_marker: rejection.is_delete_marker(),
                ..Self::of_response(&rejection.response)
            },
            Cause::EmptyKey => Self::invalid(text::error::empty_key()),
            Cause::NotHttp(reason) => Self::invalid(text::error::not_http(reason)),
            Cause::TooLong => Self::invalid(text::error::long_response()),
            Cause::Malformed(_) => Self::not_xml(),
            cause => Self::unavailable(cause),
        }
    }

    /// Converts an error response of S3, IAM, STS, SNS or MinIO's admin API.
    fn of_response(response: &Response) -> Self {
        let document = response.root().unwrap_or_default();
        let nested = Failures::read_xml(&document).Error.pop();
        let error = match serde_json::from_slice::<serde_json::Value>(&response.body) {
            Ok(json) => Failure::read(&json),
            Err(_) => nested.unwrap_or_else(|| Failure::read_xml(&document)),
        };
        // A copy or a completion reports a late failure with the status 200.
        let status = if response.status.as_u16() < 400 {
            StatusCode::INTERNAL_SERVER_ERROR
        } else {
            response.status
        };
        let message = match (status, error.Message.as_str()) {
            (StatusCode::FORBIDDEN, "" | "Access Denied" | "Access Denied.") => {
                text::error::denied()
            }
            (StatusCode::NOT_FOUND, "") => text::error::not_found(),
            (StatusCode::SERVICE_UNAVAILABLE, "") => text::error::unavailable(),
            (_, "") => status.canonical_reason().unwrap_or_default(),
            (_, message) => message,
        };
        let details = [
            header_text(&response.headers, "x-cairn-hint"),
            error.ArgumentValue1.as_deref(),
        ];
        let details = details
            .into_iter()
            .flatten()
            .filter(|detail| !message.contains(detail));
        let sentences: Vec<_> = std::iter::once(message)
            .chain(details)
            .map(sentence)
            .collect();
        let quota = header_text(&response.headers, "x-cairn-quota");
        let error = Self {
            code: error.Code,
            detail: quota.map(|quota| Box::new(Detail::Quota(quota.to_owned()))),
            ..Self::new(status, sentences.join(" "))
        };
        if response.headers.contains_key("x-cairn-denied-by") {
            error.into_plain_denial()
        } else {
            error
        }
    }

    /// Converts an error of the admin API.
    pub(crate) fn of_admin(code: ErrorCode, reason: &str) -> Self {
        if code != ErrorCode::Unconfirmed {
            let error = Self::new(code.status(), admin_sentence(reason));
            return error.of_change(code == ErrorCode::Incomplete);
        }
        let lines: Vec<String> = reason.lines().map(admin_sentence).collect();
        let error = Self::new(code.status(), lines.join(" "));
        Self {
            detail: Some(Box::new(Detail::Consequences(lines))),
            ..error
        }
    }

    pub(crate) fn of_question(question: Question) -> Self {
        let error = Self::conflict(question.lines.join(" "));
        Self {
            detail: Some(Box::new(Detail::Question(question))),
            ..error
        }
    }

    /// Adds that the outcome is unknown, if the server failed during a change.
    pub(crate) fn of_change(mut self, is_change: bool) -> Self {
        if is_change && self.status.is_server_error() && self.status != StatusCode::NOT_IMPLEMENTED
        {
            self.message = text::error::unknown_outcome(&self.message);
        }
        self
    }

    pub(crate) fn with_message(mut self, message: impl Into<String>) -> Self {
        self.message = message.into();
        self
    }

    /// Rewrites the message, or each line of a question.
    pub(crate) fn reworded(mut self, reword: impl Fn(&str) -> String) -> Self {
        self.message = reword(&self.message);
        if let Some(Detail::Question(question)) = self.detail.as_deref_mut() {
            for line in &mut question.lines {
                *line = reword(line);
            }
        }
        self
    }

    /// Replaces the text of a policy's denial, which is made of ARNs and actions, and keeps it as the reason.
    pub(crate) fn into_plain_denial(mut self) -> Self {
        let reason = std::mem::replace(&mut self.message, text::error::denied().to_owned());
        if reason != self.message {
            self.detail = Some(Box::new(Detail::Denial(reason)));
        }
        self
    }

    /// Returns the consequences for which the admin API needs a yes, or else the error itself.
    pub(crate) fn into_consequences(self) -> Result<Vec<String>, Self> {
        match self.detail.as_deref() {
            Some(Detail::Consequences(lines)) => Ok(lines.clone()),
            _ => Err(self),
        }
    }

    pub(crate) fn denial_reason(&self) -> Option<&str> {
        match self.detail.as_deref()? {
            Detail::Denial(reason) => Some(reason),
            _ => None,
        }
    }

    /// Returns the name and the limit of the quota of IAM that the request would exceed.
    pub(crate) fn quota(&self) -> Option<(&str, &str)> {
        match self.detail.as_deref()? {
            Detail::Quota(quota) => quota.split_once('='),
            _ => None,
        }
    }

    pub(crate) fn question(&self) -> Option<&Question> {
        match self.detail.as_deref()? {
            Detail::Question(question) => Some(question),
            _ => None,
        }
    }

    pub(crate) const fn status(&self) -> StatusCode {
        self.status
    }

    /// Returns the error code of S3 or IAM; empty for HEAD requests and all other errors.
    pub(crate) fn code(&self) -> &str {
        &self.code
    }

    /// Whether the failed request of S3 has addressed a delete marker.
    pub(crate) const fn is_delete_marker(&self) -> bool {
        self.is_delete_marker
    }

    pub(crate) fn is_denied(&self) -> bool {
        self.status == StatusCode::FORBIDDEN
    }

    pub(crate) fn is_not_found(&self) -> bool {
        self.status == StatusCode::NOT_FOUND
    }
}

impl Display for PageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl From<askama::Error> for PageError {
    fn from(error: askama::Error) -> Self {
        Self::internal(error)
    }
}

impl From<ChangeError> for PageError {
    fn from(error: ChangeError) -> Self {
        match error {
            ChangeError::Unavailable(cause) => Self::unavailable(cause),
            ChangeError::NeedsGateway => Self::unavailable(error.to_string()),
            error => Self::of_admin(error.code(), &error.to_string()),
        }
    }
}

impl From<cairn_s3_client::Error> for PageError {
    fn from(error: cairn_s3_client::Error) -> Self {
        let may_have_changed = error.outcome() == cairn_types::outcome::Outcome::Unknown;
        Self::of_cause(error.cause).of_change(may_have_changed)
    }
}

impl From<PresignError> for PageError {
    fn from(error: PresignError) -> Self {
        match error {
            PresignError::DotKey => Self::invalid(text::error::dot_key()),
            PresignError::Invalid(cause) => Self::of_cause(cause),
        }
    }
}

impl From<IdentityError> for PageError {
    fn from(error: IdentityError) -> Self {
        Self::unavailable(error)
    }
}

impl From<QueryError> for PageError {
    fn from(error: QueryError) -> Self {
        Self::unavailable(error)
    }
}

impl From<ApiError> for PageError {
    fn from(error: ApiError) -> Self {
        let code = error.code();
        if code.status().is_server_error() {
            return Self::unavailable(error.cause.as_deref().unwrap_or(code.name()));
        }
        Self {
            code: code.name().to_owned(),
            ..Self::new(code.status(), sentence(error.s3_error.message()))
        }
    }
}

/// Limits the time for a small request to the metadata, whose own deadline is too long for a person.
pub(crate) fn in_time<T, E: Into<PageError>>(
    request: impl Future<Output = Result<T, E>>,
) -> impl Future<Output = Result<T, PageError>> {
    // Boxed at once to keep the futures of handlers small.
    let limited = Box::pin(tokio::time::timeout(LOOKUP_TIMEOUT, request));
    async {
        limited
            .await
            .map_err(PageError::unavailable)?
            .map_err(Into::into)
    }
}

/// Turns a message of the server, which may quote any name, into a sentence.
pub(crate) fn sentence(message: &str) -> String {
    cairn_admin_api::status::sentence(&crate::format::name(message.trim()))
}

/// Turns a line of the admin API into a sentence, without its notes for the command line. Backticks enclose the
/// commands that are left.
pub(crate) fn admin_prose(line: &str) -> String {
    sentence(&without_notes(&in_words(line)))
}

/// Like `admin_prose`, but returns plain text, with quotes in place of the backticks.
pub(crate) fn admin_sentence(line: &str) -> String {
    let sentence = admin_prose(line);
    if sentence.matches('`').count() % 2 == 1 {
        return sentence;
    }
    let mut marks = ['“', '”'].into_iter().cycle();
    let quoted = sentence.chars().map(|letter| match letter {
        '`' => marks.next().unwrap_or(letter),
        _ => letter,
    });
    quoted.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_of_the_admin_api_has_no_numbers_of_errors_and_no_backticks() {
        let reason = "sending fails: Connection refused (os error 111): run `cairn admin alerts`";
        assert_eq!(
            PageError::of_admin(ErrorCode::Refused, reason).to_string(),
            "Sending fails: connection refused: nothing listens at that address: run “cairn admin alerts”."
        );
    }

    #[test]
    fn notes_for_the_command_line_are_left_out() {
        for (line, expected) in [
            ("drain it [command line: add --wait]", "Drain it."),
            (
                "a is refused (skip it [command line: --skip a]), and b [command line: `b --c`]",
                "A is refused (skip it), and b.",
            ),
            ("cannot reach [::1]:80", "Cannot reach [::1]:80."),
            ("cut off [command line: -", "Cut off [command line: -."),
        ] {
            assert_eq!(admin_sentence(line), expected);
        }
    }

    #[test]
    fn only_the_code_makes_an_error_a_list_of_consequences() {
        let lines = vec!["no backup is made".to_owned(), "two points go".to_owned()];
        let error = PageError::from(ChangeError::Unconfirmed(lines));
        assert_eq!(
            error.into_consequences().unwrap(),
            ["No backup is made.", "Two points go."]
        );
        let refusal = PageError::from(ChangeError::refused("no backup is made"));
        assert!(refusal.into_consequences().is_err());
    }
}
