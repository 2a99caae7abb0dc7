//! Errors of policy documents.

use super::json::Json;
use super::names;
use super::usable::{GLOBAL_KEYS, IDENTITY_KEYS, SOURCE_KEYS};

const PRINCIPAL_HINT: &str =
    r#"Name a user as {"AWS": "arn:aws:iam:::user/ID"}, or everybody as "*"."#;

/// Reason why a document is rejected, with the message that AWS returns. For a bucket policy, the error code
/// is S3's `MalformedPolicy`. For an identity policy, it is IAM's `MalformedPolicyDocument`.
///
/// Source: responses of S3 and IAM, as quoted by users of their clients. Cases without a known response use
/// the message of the most similar case. AWS's message comes first; the place, the value and the expected form
/// follow.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PolicyError {
    /// Another error with its details. [`Self::into_reason`] removes them.
    #[error("{}", explanation(.reason, *.statement, .detail))]
    Explained {
        /// Error without details.
        reason: Box<PolicyError>,
        /// Position of the statement, from 0.
        statement: Option<usize>,
        /// Value that was found and expected form. May be empty.
        detail: String,
    },
    /// The document is too large: over 20 KiB (in IAM, 128 KiB) excluding the white space between its elements,
    /// or over 1 MiB in total.
    #[error("Policy exceeds the maximum allowed document size.")]
    Size,
    /// The document does not start with a brace.
    #[error("Policies must be valid JSON and the first byte must be '{{'")]
    FirstByte,
    /// The document is not valid JSON, has a duplicate key in an object, or is nested too deeply.
    #[error("This policy contains invalid Json: line {line}, column {column}: {reason}")]
    Json {
        /// Line of the mistake, from 1.
        line: usize,
        /// Column of the mistake, counted in characters from 1.
        column: usize,
        /// Message of the JSON parser.
        reason: String,
    },
    /// An element has the wrong JSON type, or two elements exclude each other, such as `Action` and
    /// `NotAction`.
    #[error("Invalid policy syntax.")]
    Syntax,
    /// The policy language has no such element.
    #[error("Unknown field {0}")]
    UnknownField(String),
    /// The version of the policy language does not exist.
    #[error("The policy must contain a valid version string")]
    Version,
    /// A required element is missing.
    #[error("Missing required field {0}")]
    Missing(&'static str),
    /// A required element is empty.
    #[error("Missing required field {0} cannot be empty!")]
    Empty(&'static str),
    /// The list of statements is empty.
    #[error("Could not parse the policy: Statement is empty!")]
    NoStatement,
    /// Two statements of an identity policy have the same `Sid`.
    #[error("Statement IDs (SID) in a single policy must be unique.")]
    DuplicateSid,
    /// The effect is neither `Allow` nor `Deny`.
    #[error("Invalid effect: {0}")]
    Effect(String),
    /// An identity policy names a principal, although it can only apply to the identity that has it.
    #[error("Policy document should not specify a principal.")]
    PrincipalInIdentityPolicy,
    /// A trust policy has an element that only other policies may have.
    #[error("Has prohibited field {0}")]
    Prohibited(&'static str),
    /// A trust policy names an action of another service than STS.
    #[error("AssumeRole policy may only specify STS AssumeRole actions.")]
    ActionInTrustPolicy,
    /// `Allow` is combined with `NotPrincipal`.
    #[error("Allow with NotPrincipal is not allowed.")]
    AllowNotPrincipal,
    /// A principal is malformed.
    #[error("Invalid principal in policy. {PRINCIPAL_HINT}")]
    Principal,
    /// A principal matches no user.
    #[error("Invalid principal in policy: no user matches {0}. {PRINCIPAL_HINT}")]
    UnknownPrincipal(String),
    /// The action is malformed, or S3 has no such action on buckets or objects.
    #[error("Policy has invalid action")]
    Action,
    /// A resource is not an S3 ARN, or concerns another bucket.
    #[error("Policy has invalid resource")]
    Resource,
    /// A resource of an identity policy is not an ARN.
    #[error("Resource {0:?} must be in ARN format, such as arn:aws:s3:::BUCKET/*, or \"*\".")]
    NoArn(String),
    /// The statement has an action on objects but only buckets as resources, or the other way round.
    #[error("Action does not apply to any resource(s) in statement")]
    ActionWithoutResource,
    /// The condition operator does not exist.
    #[error("Invalid Condition type : {0}")]
    ConditionType(String),
    /// The condition key does not exist, or never has a value.
    #[error(
        "Policy has an invalid condition key: {0} is unknown or not supported{ending} The global keys are {keys}, {identity_keys}, {source_keys}.",
        ending = key_proposal(.0),
        keys = GLOBAL_KEYS.join(", "),
        identity_keys = IDENTITY_KEYS.join(", "),
        source_keys = SOURCE_KEYS.join(", ")
    )]
    ConditionKey(String),
    /// A condition uses a key that requests for the statement's actions never have.
    #[error("Conditions do not apply to combination of actions and resources in statement")]
    ConditionWithoutAction,
    /// An IP address or address range is malformed.
    #[error("Invalid IP address in Conditions")]
    IpAddress,
    /// A number, date, boolean or base64 text is malformed.
    #[error("Invalid value in Conditions for operator {0}")]
    ConditionValue(&'static str),
}

impl PolicyError {
    /// Returns the error without its details, so that its variant can be matched.
    #[must_use]
    pub fn into_reason(self) -> Self {
        match self {
            Self::Explained { reason, .. } => *reason,
            other => other,
        }
    }

    /// Removes the position of the statement, for a caller that has parsed the statement alone.
    #[must_use]
    pub fn without_position(mut self) -> Self {
        if let Self::Explained { statement, .. } = &mut self {
            *statement = None;
        }
        self
    }

    /// Creates a `Syntax` error for an element whose value has the wrong form.
    pub(super) fn wrong_form(element: &str, found: &Json, expected: &str) -> Self {
        Self::Syntax.must_be(element, found, expected)
    }

    /// Creates the error for an element that is not among the `known` ones.
    pub(super) fn unknown_field(name: &str, known: &[&str]) -> Self {
        let detail = match names::closest(name, known.iter().copied()) {
            Some(meant) => format!("Did you mean {meant}?"),
            None => format!("The fields are {}", known.join(", ")),
        };
        Self::UnknownField(format!("{name:.64}")).because(detail)
    }

    /// Adds the value of an element, and the expected form.
    pub(super) fn must_be(self, element: &str, found: &Json, expected: &str) -> Self {
        let found = match found {
            Json::Null => "null".to_owned(),
            Json::Text(text) => quoted(text),
            Json::Bare(text) => text.clone(),
            Json::List(_) => "a list".to_owned(),
            Json::Object(_) => "an object".to_owned(),
        };
        self.because(format!("{element:.200} must be {expected}, not {found}"))
    }

    pub(super) fn because(self, detail: impl Into<String>) -> Self {
        Self::Explained {
            reason: Box::new(self.into_reason()),
            statement: None,
            detail: detail.into(),
        }
    }

    pub(super) fn in_statement(self, index: usize) -> Self {
        let (reason, detail) = match self {
            Self::Explained { reason, detail, .. } => (reason, detail),
            other => (Box::new(other), String::new()),
        };
        Self::Explained {
            reason,
            statement: Some(index),
            detail,
        }
    }
}

/// Returns the path of a statement in its document.
pub(super) fn place(index: usize) -> String {
    format!("Statement[{index}]")
}

/// Returns the start of a text in quotes, with invisible characters escaped.
pub(super) fn quoted(text: &str) -> String {
    format!("{:?}", text.chars().take(128).collect::<String>())
}

/// Ends a text with a full stop, unless it ends a sentence already.
pub(super) fn sentence(text: &str) -> String {
    let stop = if text.ends_with(['.', '?', '!']) {
        ""
    } else {
        "."
    };
    format!("{text}{stop}")
}

fn explanation(reason: &PolicyError, statement: Option<usize>, detail: &str) -> String {
    let reason = sentence(&reason.to_string());
    match (statement.map(place), detail) {
        (None, "") => reason,
        (Some(place), "") => format!("{reason} See {place}."),
        (None, _) => format!("{reason} {}", sentence(detail)),
        (Some(place), _) => format!("{reason} {place}: {}", sentence(detail)),
    }
}

fn key_proposal(key: &str) -> String {
    let meant = names::unknown_key(key).and_then(|unknown| unknown.meant);
    sentence(&names::proposal(meant.as_deref()))
}
