//! Problems and warnings.

use cairn_types::id::{DiskId, GroupId};
use cairn_types::namespace::feed::ConsumerKind;
use cairn_types::word::{Extensible, Word};
use serde::{Deserialize, Serialize};

use super::advice::Advice;
use super::kinds::{FindingKind, manual_section};
use super::subject::Subject;

/// Problem or warning, in the format of `cairn admin status --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "JsonFinding", into = "JsonFinding")]
pub struct Finding {
    /// Category for scripts and metrics, such as `disk-full`. Releases may add kinds.
    pub kind: Extensible<FindingKind>,
    /// Group, node, disk or other part that the finding is about.
    pub subject: Subject,
    /// `true` for a warning, which leaves the exit code at 0; `false` for a problem.
    pub warning: bool,
    /// One-line description of what is wrong, usually with the action to take.
    pub message: String,
    /// Time at which the reporting process first noticed the finding, in milliseconds since 1970.
    pub since_ms: Option<u64>,
    /// Explanation as the server has sent it; `None` before `ClusterStatus::add_advice`.
    pub advice: Option<Advice>,
    /// Section of the manual about the kind, such as `reference/findings.md#disk-missing`.
    pub manual: String,
    /// Parts of `message`, if the check has given a cure. JSON has them in `advice`.
    pub(super) cure: Option<Cure>,
}

/// Action that ends a finding, and the part of the message that comes before it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Cure {
    pub(super) cause: String,
    pub(super) action: String,
    pub(super) command: Option<String>,
}

impl Finding {
    /// Returns the part of the message that describes what is wrong.
    pub fn cause(&self) -> &str {
        self.cure.as_ref().map_or(&self.message, |cure| &cure.cause)
    }

    /// Appends the action to take to a message that describes what is wrong.
    #[must_use]
    pub fn cure(mut self, action: impl Into<String>) -> Self {
        let action = action.into();
        let cause = self.message.clone();
        self.message = format!("{cause}: {action}");
        self.cure = Some(Cure {
            cause,
            action,
            command: None,
        });
        self
    }

    /// Like [`Self::cure`], for an action whose last step is this complete command line. Operators paste it without
    /// reading, so a last resort that gives up a node or data belongs in the text of the action instead.
    #[must_use]
    pub fn cure_with(self, action: impl Into<String>, command: impl Into<String>) -> Self {
        let command = command.into();
        let mut finding = self.cure(action);
        finding.message = format!("{} with `{command}`", finding.message);
        if let Some(cure) = &mut finding.cure {
            cure.command = Some(command);
        }
        finding
    }

    /// Like [`Self::cure`], but leaves the message as it is, because that names the action already.
    #[must_use]
    pub fn repeat_cure(mut self, action: String) -> Self {
        self.cure = Some(Cure {
            cause: self.message.clone(),
            action,
            command: None,
        });
        self
    }

    /// Like [`Self::cure_with`], but leaves the message as it is, because that names the action already.
    #[must_use]
    pub fn repeat_cure_with(mut self, action: &str, command: impl Into<String>) -> Self {
        self.cure = Some(Cure {
            cause: self.message.clone(),
            action: action.to_owned(),
            command: Some(command.into()),
        });
        self
    }

    /// Returns whether the finding is of one of these kinds.
    pub fn is_among(&self, kinds: &[FindingKind]) -> bool {
        self.kind.known().is_some_and(|kind| kinds.contains(&kind))
    }
}

impl FindingKind {
    /// Creates a finding of this kind, without a time. `subject` is a [`Subject`], the id of a disk, or a name.
    pub fn about(self, subject: impl Into<Subject>, message: impl Into<String>) -> Finding {
        Finding {
            kind: self.into(),
            subject: subject.into(),
            warning: self.is_warning(),
            message: message.into(),
            since_ms: None,
            advice: None,
            manual: manual_section(self.name()),
            cure: None,
        }
    }

    /// Creates a finding of this kind about the whole cluster or server, without a time.
    pub fn about_store(self, message: impl Into<String>) -> Finding {
        self.about(Subject::Store, message)
    }

    /// Returns the subject that has this text in a finding of this kind; `None` if the text is only a name.
    fn read_subject(self, text: &str) -> Option<Subject> {
        if let Ok(disk) = DiskId::parse(text) {
            return Some(Subject::Disk(disk));
        }
        match self {
            Self::DiskOutOfService => {
                let (node, path) = text.split_once(':')?;
                Some(Subject::Directory {
                    node: node.to_owned(),
                    path: path.to_owned(),
                })
            }
            Self::ReplicaStopped => {
                let (node, group) = text.split_once(':')?;
                Some(Subject::Replica {
                    node: node.to_owned(),
                    group: GroupId::new(group.parse().ok()?),
                })
            }
            Self::ConsumerFailing
            | Self::ConsumerLagging
            | Self::ConsumerMissed
            | Self::ImportHeld
            | Self::ReplicationRefused => Some(Subject::Consumer {
                kind: ConsumerKind::from_word(text.split_once(' ')?.0)?,
                description: text.to_owned(),
            }),
            _ => text.contains('/').then(|| Subject::Place(text.to_owned())),
        }
    }
}

/// Form of a finding in JSON. The meaning of `subject` depends on `kind`, so the two are read together.
#[derive(Serialize, Deserialize)]
struct JsonFinding {
    kind: String,
    subject: String,
    warning: bool,
    message: String,
    since_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    advice: Option<Advice>,
    manual: String,
}

impl From<JsonFinding> for Finding {
    fn from(json: JsonFinding) -> Self {
        let kind = Extensible::<FindingKind>::from_word(&json.kind);
        let subject = kind
            .known()
            .and_then(|kind| kind.read_subject(&json.subject));
        Self {
            kind,
            subject: subject.unwrap_or_else(|| json.subject.into()),
            warning: json.warning,
            message: json.message,
            since_ms: json.since_ms,
            advice: json.advice,
            manual: json.manual,
            cure: None,
        }
    }
}

impl From<Finding> for JsonFinding {
    fn from(finding: Finding) -> Self {
        Self {
            kind: finding.kind.to_string(),
            subject: finding.subject.to_string(),
            warning: finding.warning,
            message: finding.message,
            since_ms: finding.since_ms,
            advice: finding.advice,
            manual: finding.manual,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_names_a_section_of_the_manual() {
        let page = include_str!("../../../../docs/reference/findings.md");
        for kind in FindingKind::ALL {
            let manual = kind.about_store("wrong").manual;
            let anchor = manual.strip_prefix("reference/findings.md#").unwrap();
            assert!(page.contains(&format!("\n### `{anchor}`\n")), "{manual}");
        }
    }
}
