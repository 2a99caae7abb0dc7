//! Result of a change of a user, an account or an access key.

use std::fmt::Display;

use cairn_identity::KeyPair;
use serde::{Deserialize, Serialize};

/// Result of a change, in the format of `cairn admin user … --json`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserChangeResult {
    /// Canonical id of the user.
    pub id: String,
    /// Whether anything was changed.
    pub changed: bool,
    /// Id of the new access key; `None` if no key was created, or if the key was provisioned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access_key: Option<String>,
    /// Secret of the new access key. It cannot be read again later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_key: Option<String>,
    /// Text that describes the result for humans. May contain the secret.
    pub done: String,
}

impl UserChangeResult {
    /// Creates a result without a secret. `done` is the text for humans.
    pub fn new(id: &impl Display, changed: bool, done: String) -> Self {
        Self {
            id: id.to_string(),
            changed,
            access_key: None,
            secret_key: None,
            done,
        }
    }

    /// Creates the result for a newly added access key. The result includes the secret.
    pub(super) fn with_new_key(id: &impl Display, pair: &KeyPair, text: &str) -> Self {
        let key = &pair.id;
        let secret = pair.secret.expose();
        let done = format!("{text}\naccess key: {key}\nsecret key: {secret}");
        Self {
            access_key: Some(key.to_string()),
            secret_key: Some(secret.to_owned()),
            ..Self::new(id, true, done)
        }
    }

    /// Appends a warning, if there is one, as a line of the text for humans.
    #[must_use]
    pub fn with_warning(mut self, warning: Option<String>) -> Self {
        if let Some(warning) = warning {
            self.done = format!("{}\nwarning: {warning}", self.done);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_is_returned_only_with_a_new_key() {
        let pair = KeyPair::generate();
        let shown = UserChangeResult::with_new_key(&"alice", &pair, "made");
        assert_eq!(shown.secret_key.as_deref(), Some(pair.secret.expose()));
        let unchanged = UserChangeResult::new(&"alice", false, String::new());
        let json = serde_json::to_string(&unchanged).unwrap();
        assert!(!json.contains("secret"), "{json}");
    }
}
