//! Error codes for denials, and for the failures of lower layers.

use cairn_cluster_client::MutateError;
use cairn_identity::{IdentityError, LookupError};
use cairn_policy::{Action, Identity};
use cairn_runtime::error_chain;
use cairn_types::namespace::{AccountRefusal, Refusal};

use crate::query::{ErrorCode, QueryError};

/// Creates the error for a denied action. `resource` must come from the request, so that the message reveals
/// nothing about stored entities.
pub(crate) fn access_denied(caller: &Identity, action: Action, resource: &str) -> QueryError {
    let caller = caller.arn();
    let message =
        format!("User: {caller} is not authorized to perform: {action} on resource: {resource}");
    QueryError::new(ErrorCode::AccessDenied, message)
}

impl From<IdentityError> for QueryError {
    fn from(error: IdentityError) -> Self {
        let code = match &error {
            IdentityError::NameTaken { .. }
            | IdentityError::KeyTaken(_)
            | IdentityError::AliasTaken(_) => ErrorCode::EntityAlreadyExists,
            IdentityError::LimitExceeded { quota, limit } => {
                let message = sentence(&error.to_string());
                return Self::new(ErrorCode::LimitExceeded, message).with_quota(quota, *limit);
            }
            IdentityError::SessionRefused => ErrorCode::AccessDenied,
            IdentityError::Unmodifiable(_) => ErrorCode::UnmodifiableEntity,
            IdentityError::InvalidTerms(_) => ErrorCode::ValidationError,
            IdentityError::InvalidTrust(_) => ErrorCode::MalformedPolicyDocument,
            IdentityError::TokenTooLarge { .. } => ErrorCode::PackedPolicyTooLarge,
            // SDKs retry this code, unlike `ConcurrentModification`.
            IdentityError::Contended => ErrorCode::Throttling,
            IdentityError::Metadata(MutateError::Refused(refusal)) => code_of_refusal(refusal),
            IdentityError::Key(_) | IdentityError::SealingKeyMissing => {
                ErrorCode::ServiceUnavailable
            }
            IdentityError::Metadata(MutateError::Unknown { .. }) => {
                let message =
                    "The request may or may not have taken effect. Check before you repeat it.";
                return logged(&error, ErrorCode::ServiceFailure, message);
            }
            IdentityError::Unreadable(_) | IdentityError::Metadata(_) => {
                let message = "The identities are unavailable. The request had no effect.";
                return logged(&error, ErrorCode::ServiceUnavailable, message);
            }
        };
        Self::new(code, sentence(&error.to_string()))
    }
}

impl From<LookupError> for QueryError {
    fn from(error: LookupError) -> Self {
        let (code, state) = match error {
            LookupError::UnknownKey | LookupError::InvalidToken => {
                (ErrorCode::InvalidClientTokenId, "invalid")
            }
            LookupError::ExpiredToken => (ErrorCode::ExpiredToken, "expired"),
            LookupError::Failed(error) => return error.into(),
        };
        Self::new(
            code,
            format!("The security token included in the request is {state}."),
        )
    }
}

fn code_of_refusal(refusal: &Refusal) -> ErrorCode {
    match refusal {
        Refusal::Account(AccountRefusal::OwnsBuckets) => ErrorCode::DeleteConflict,
        Refusal::Account(AccountRefusal::Limit | AccountRefusal::RecordsFull) => {
            ErrorCode::LimitExceeded
        }
        _ => ErrorCode::ServiceUnavailable,
    }
}

/// Logs a cause that the client must not see, because it names nodes or records.
fn logged(cause: &IdentityError, code: ErrorCode, message: &'static str) -> QueryError {
    tracing::warn!(error = %error_chain(cause), "failed to read or change identities");
    QueryError::new(code, message)
}

/// Capitalizes the first letter of an error's text.
fn sentence(text: &str) -> String {
    let mut rest = text.chars();
    let first = rest.next().map(|letter| letter.to_ascii_uppercase());
    first.into_iter().chain(rest).collect()
}
