//! Fault rules: the requests that a rule selects, and the action that it takes.

use std::time::Duration;

use cairn_s3::code::Code;
use cairn_s3::operations::{Operation, TargetKind};
use cairn_s3::route::RequestTarget;
use cairn_types::name::{BucketName, ObjectKey};
use http::Method;

/// Maximum length in bytes of a bucket or key pattern. This is also the maximum length of a key.
const PATTERN_LEN_MAX: usize = 1024;

/// Maximum duration of `Action::Delay`.
const DELAY_MAX: Duration = Duration::from_mins(10);

/// Operations that transfer the content of an object or part.
const TRANSFERS: [Operation; 4] = [
    Operation::GetObject,
    Operation::PutObject,
    Operation::UploadPart,
    Operation::PostObject,
];

/// Operations that list objects or versions.
const LISTINGS: [Operation; 3] = [
    Operation::ListObjects,
    Operation::ListObjectsV2,
    Operation::ListObjectVersions,
];

/// Valid combination of selectors and an action.
#[derive(Debug, Clone, PartialEq)]
pub struct Rule {
    selectors: Selectors,
    action: Action,
}

/// Conditions that a request has to meet for a rule to apply. The default selects every request.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Selectors {
    /// Operations to select. An empty list selects all operations that the action supports.
    pub operations: Vec<Operation>,
    /// Pattern for the bucket name, in which `*` matches any text.
    pub bucket: Option<String>,
    /// Pattern for the object key, in which `*` matches any text, including slashes.
    pub key: Option<String>,
    /// Number of matching requests that are let through before the rule starts to apply.
    pub skip: u64,
    /// Maximum number of faults to inject; `None` means no limit.
    pub times: Option<u64>,
    /// Probability from 0 to 1 that a matching request gets the fault; `None` means always.
    pub probability: Option<f64>,
    /// Seed that makes the random choices repeatable; `None` means a new random seed.
    pub seed: Option<u64>,
}

/// Kind of fault, with its parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// Responds with an S3 error instead of executing the request.
    Error {
        /// Error code, which also determines the HTTP status.
        code: Code,
    },
    /// Waits, and then executes the request.
    Delay {
        /// Time to wait.
        duration: Duration,
    },
    /// Breaks the connection in the middle of a download or an upload. The upload stores nothing.
    CutBody {
        /// Number of content bytes that are transferred before the connection breaks.
        after: u64,
    },
    /// Executes the request, and then breaks the connection instead of responding.
    LoseResponse,
    /// Omits recently written objects from a listing.
    ListLate {
        /// Age that an object must reach before it is listed.
        duration: Duration,
    },
}

/// Reason why a rule is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct RuleError {
    /// Name of the invalid field, as it is spelled in a fault file.
    pub field: &'static str,
    message: String,
}

impl Rule {
    /// Creates a rule.
    ///
    /// # Errors
    /// A value is out of range, or the rule names an operation that it could never apply to.
    pub fn new(selectors: Selectors, action: Action) -> Result<Self, RuleError> {
        action.check()?;
        selectors.check()?;
        for operation in &selectors.operations {
            check_operation(*operation, &selectors, action)?;
        }
        if selectors.key.is_some() && matches!(action, Action::ListLate { .. }) {
            let message =
                "list-late cannot be combined with `key`, because a listing request has no key";
            return Err(RuleError::new("key", message));
        }
        Ok(Self { selectors, action })
    }

    /// Returns the conditions that a request has to meet.
    pub const fn selectors(&self) -> &Selectors {
        &self.selectors
    }

    /// Returns the fault that selected requests get.
    pub const fn action(&self) -> Action {
        self.action
    }

    /// Whether the operation, the bucket and the key of a request match the rule.
    pub(super) fn matches(&self, operation: Operation, target: &RequestTarget) -> bool {
        let Selectors {
            operations,
            bucket,
            key,
            ..
        } = &self.selectors;
        let is_selected = |pattern: &Option<String>, name: Option<&str>| {
            let pattern = pattern.as_deref();
            pattern.is_none_or(|pattern| name.is_some_and(|name| matches_pattern(pattern, name)))
        };
        let supported = self.action.supported_operations();
        supported.is_none_or(|supported| supported.contains(&operation))
            && (operations.is_empty() || operations.contains(&operation))
            && is_selected(bucket, target.bucket().map(BucketName::as_str))
            && is_selected(key, target.key().map(ObjectKey::as_str))
    }
}

impl Selectors {
    fn check(&self) -> Result<(), RuleError> {
        for (field, pattern) in [("bucket", &self.bucket), ("key", &self.key)] {
            let len = pattern.as_ref().map(String::len);
            if len.is_some_and(|len| !(1..=PATTERN_LEN_MAX).contains(&len)) {
                let message = format!("`{field}` must be 1 to {PATTERN_LEN_MAX} bytes long");
                return Err(RuleError::new(field, message));
            }
        }
        if self.times == Some(0) {
            let message = "`times` must be at least 1; omit it for a rule without a limit";
            return Err(RuleError::new("times", message));
        }
        match self.probability {
            Some(probability) if !(0.0..=1.0).contains(&probability) => {
                let message = "`probability` must be a number from 0 to 1";
                Err(RuleError::new("probability", message))
            }
            None if self.seed.is_some() => {
                let message = "`seed` has no effect without `probability`";
                Err(RuleError::new("seed", message))
            }
            _ => Ok(()),
        }
    }
}

impl Action {
    /// Returns the name that fault files, log lines and the header `x-cairn-fault` use.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Error { .. } => "error",
            Self::Delay { .. } => "delay",
            Self::CutBody { .. } => "cut-body",
            Self::LoseResponse => "lose-response",
            Self::ListLate { .. } => "list-late",
        }
    }

    /// Returns the operations that the action is limited to, or `None` if it works with all of them.
    const fn supported_operations(self) -> Option<&'static [Operation]> {
        match self {
            Self::CutBody { .. } => Some(&TRANSFERS),
            Self::ListLate { .. } => Some(&LISTINGS),
            Self::Error { .. } | Self::Delay { .. } | Self::LoseResponse => None,
        }
    }

    fn check(self) -> Result<(), RuleError> {
        match self {
            Self::Error { code } if code.status().as_u16() < 400 => {
                let name = code.name();
                let status = code.status().as_u16();
                let message = format!(
                    "{name} has the status {status}, but only codes with a 4xx or 5xx status can be injected"
                );
                Err(RuleError::new("code", message))
            }
            Self::Delay { duration } | Self::ListLate { duration } if duration.is_zero() => Err(
                RuleError::new("duration", "`duration` must be greater than zero"),
            ),
            Self::Delay { duration } if duration > DELAY_MAX => {
                let minutes = DELAY_MAX.as_secs() / 60;
                let message = format!("a delay must not be longer than {minutes} minutes");
                Err(RuleError::new("duration", message))
            }
            _ => Ok(()),
        }
    }
}

impl RuleError {
    fn new(field: &'static str, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { field, message }
    }
}

/// Rejects an operation to which a rule with these selectors and this action could never apply.
fn check_operation(
    operation: Operation,
    selectors: &Selectors,
    action: Action,
) -> Result<(), RuleError> {
    let row = operation.row();
    let name = row.name;
    if !row.is_implemented {
        let message = format!("the operation {name} is not implemented, so it cannot get faults");
        return Err(RuleError::new("operation", message));
    }
    if row.method == Method::OPTIONS {
        let message = format!("{name} is a CORS preflight request, which cannot get faults");
        return Err(RuleError::new("operation", message));
    }
    if let Some(supported) = action.supported_operations()
        && !supported.contains(&operation)
    {
        let names: Vec<&str> = supported.iter().map(|other| other.name()).collect();
        let action = action.name();
        let names = names.join(", ");
        let message = format!("{action} does not work with {name}, only with {names}");
        return Err(RuleError::new("operation", message));
    }
    // The key of a form upload is in a form field instead of the URL.
    let has_key = row.kind == TargetKind::Object || operation == Operation::PostObject;
    let has_bucket = row.kind != TargetKind::Service;
    for (field, pattern, is_present) in [
        ("bucket", &selectors.bucket, has_bucket),
        ("key", &selectors.key, has_key),
    ] {
        if pattern.is_some() && !is_present {
            let message =
                format!("`{field}` can never match, because the URL of {name} contains no {field}");
            return Err(RuleError::new(field, message));
        }
    }
    Ok(())
}

/// Whether the whole of `text` matches `pattern`, in which each `*` stands for any text.
fn matches_pattern(pattern: &str, text: &str) -> bool {
    let Some((start, after_start)) = pattern.split_once('*') else {
        return pattern == text;
    };
    let (middle, end) = after_start.rsplit_once('*').unwrap_or(("", after_start));
    let inner = text.strip_prefix(start);
    let inner = inner.and_then(|rest| rest.strip_suffix(end));
    let mut pieces = middle.split('*');
    inner
        .and_then(|inner| pieces.try_fold(inner, |rest, piece| Some(rest.split_once(piece)?.1)))
        .is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pattern_matches_the_whole_text() {
        for (pattern, text, expected) in [
            ("a", "a", true),
            ("a", "ab", false),
            ("*", "a/b", true),
            ("a/*", "a/", true),
            ("a/*", "b/a/c", false),
            ("*.jpg", "a/b.jpg", true),
            ("*.jpg", "a.jpg.txt", false),
            ("ab*ba", "aba", false),
            ("a*b*c*d", "a-c-b-c-d", true),
            ("a*b*c*d", "a-c-b-d", false),
            ("**鍵*", "ü鍵", true),
            ("a?", "ab", false),
        ] {
            assert_eq!(matches_pattern(pattern, text), expected, "{pattern} {text}");
        }
    }

    #[test]
    fn invalid_rule_is_rejected_with_the_name_of_its_field() {
        type Edit = fn(&mut Selectors);
        let lose = Action::LoseResponse;
        let delay = |duration| Action::Delay { duration };
        let late = Action::ListLate {
            duration: DELAY_MAX,
        };
        let code = Code::NotModified;
        let cases: [(&str, Action, Edit); 14] = [
            ("code", Action::Error { code }, |_| {}),
            ("duration", delay(Duration::ZERO), |_| {}),
            ("duration", delay(DELAY_MAX * 2), |_| {}),
            ("times", lose, |rule| rule.times = Some(0)),
            ("probability", lose, |rule| rule.probability = Some(1.5)),
            ("probability", lose, |rule| {
                rule.probability = Some(f64::NAN);
            }),
            ("seed", lose, |rule| rule.seed = Some(1)),
            ("bucket", lose, |rule| rule.bucket = Some(String::new())),
            ("key", lose, |rule| rule.key = Some("k".repeat(1025))),
            ("key", late, |rule| rule.key = Some("*".to_owned())),
            ("key", lose, |rule| {
                rule.operations = vec![Operation::DeleteObjects];
                rule.key = Some("*".to_owned());
            }),
            ("operation", late, |rule| {
                rule.operations = vec![Operation::ListObjects, Operation::ListParts];
            }),
            ("operation", lose, |rule| {
                rule.operations = vec![Operation::SelectObjectContent];
            }),
            ("operation", lose, |rule| {
                rule.operations = vec![Operation::OptionsObject];
            }),
        ];
        for (field, action, edit) in cases {
            let mut selectors = Selectors::default();
            edit(&mut selectors);
            let error = Rule::new(selectors, action).unwrap_err();
            assert_eq!(error.field, field, "{error}");
        }
    }
}
