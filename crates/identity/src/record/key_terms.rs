//! Name, expiry and policy of an access key.

use cairn_policy::policy::{Attachment, Policy};
use cairn_types::time::Timestamp;
use prost::Message;

use crate::IdentityError;

const NAME_LEN_MAX: usize = 64;
const DESCRIPTION_LEN_MAX: usize = 1_024;
const POLICY_LEN_MAX: usize = 16 * 1024;

/// Purpose and limits of an access key.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct KeyTerms {
    /// Label for people, which may be empty and need not be unique.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Longer text for people.
    #[prost(string, tag = "2")]
    pub description: String,
    /// Time from which the key and its sessions are rejected.
    #[prost(uint64, optional, tag = "3")]
    pub expires_ms: Option<u64>,
    /// Policy that limits the permissions of the user, and grants none.
    #[prost(string, optional, tag = "4")]
    pub policy: Option<String>,
    /// Text in MinIO's dialect from which `policy` was translated.
    #[prost(string, optional, tag = "5")]
    pub original_policy: Option<String>,
}

impl KeyTerms {
    /// Whether the key has reached its end.
    pub fn is_expired(&self, now: Timestamp) -> bool {
        self.expires_ms.is_some_and(|end| now.as_millis() >= end)
    }

    /// Whether the key has an expiry or a policy.
    pub const fn is_limiting(&self) -> bool {
        self.expires_ms.is_some() || self.policy.is_some()
    }

    /// Checks the lengths, the name and the policy. An expiry may be in the past.
    ///
    /// # Errors
    /// `InvalidTerms`.
    pub fn check(&self) -> Result<(), IdentityError> {
        let invalid = |reason: String| Err(IdentityError::InvalidTerms(reason));
        let policy = self.policy.as_deref();
        for (part, text, len_max) in [
            ("name", self.name.as_str(), NAME_LEN_MAX),
            (
                "description",
                self.description.as_str(),
                DESCRIPTION_LEN_MAX,
            ),
            ("policy", policy.unwrap_or_default(), POLICY_LEN_MAX),
        ] {
            if text.chars().count() > len_max {
                return invalid(format!("{part} has more than {len_max} characters"));
            }
        }
        if self.name.contains(char::is_control) {
            return invalid("name has a control character".to_owned());
        }
        match policy.map(|text| Policy::parse(text.as_bytes(), Attachment::Identity)) {
            Some(Err(error)) => invalid(format!("policy is malformed: {error}")),
            _ => Ok(()),
        }
    }
}
