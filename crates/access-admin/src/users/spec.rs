//! Description of a user or an account, and the checks of its values.

use cairn_admin_api::ChangeError;
use cairn_runtime::random;
use cairn_types::account::{AccessKeyId, Account, EmailAddress};
use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::subject::{Subject, check_attributes, parse_id};
use crate::buckets::QuotaLimits;

/// Description of a user or an account to create or provision. `Debug` omits the secret.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UserSpec {
    /// Canonical id. Only that of an account may be `None`, outside provisioning files: it is then generated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Tenant that the user belongs to, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// Human-readable name; defaults to the id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
    /// E-mail address, if the user has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
    /// Id of the access key; generated if `None`. Required in provisioning files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access_key: Option<String>,
    /// Secret of the access key; generated if `None`. Required in provisioning files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_key: Option<String>,
    /// Quota, only for provisioning; `None` keeps the current one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota: Option<QuotaLimits>,
    /// Whether the id may be that of a deleted user or account, with all that still names the id.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub inherits: bool,
}

impl std::fmt::Debug for UserSpec {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("UserSpec")
            .field("id", &self.id)
            .field("access_key", &self.access_key)
            .finish_non_exhaustive()
    }
}

impl UserSpec {
    /// Checks an entry of a provisioning file, as far as possible without a cluster.
    ///
    /// # Errors
    /// `ChangeError::Refused` for a missing or invalid value.
    pub fn check(&self, subject: Subject) -> Result<(), ChangeError> {
        self.check_complete()?;
        self.account(subject)?;
        parse_key(self.access_key.as_deref().unwrap_or_default())?;
        check_secret(self.secret_key.as_deref().unwrap_or_default()).map(drop)
    }

    /// Returns the stored form. A missing id of an account is generated.
    ///
    /// # Errors
    /// `ChangeError::Refused` for an invalid value.
    pub fn account(&self, subject: Subject) -> Result<Account, ChangeError> {
        let id = match (&self.id, subject) {
            (Some(text), _) => parse_id(text)?,
            (None, Subject::User) => return Err(ChangeError::refused("id is missing")),
            // No leading zero, which programs that read the number as an integer would drop.
            (None, Subject::Account) => {
                parse_id(&(100_000_000_000 + random::u64() % 900_000_000_000).to_string())?
            }
        };
        let account = Account {
            tenant: self.tenant.clone().unwrap_or_default(),
            display_name: self.display_name.clone().unwrap_or_else(|| id.to_string()),
            email: parse_email(self.email.as_deref().unwrap_or_default())?,
            created: Timestamp::from_millis(0),
            is_suspended: false,
            is_account_root: subject == Subject::Account,
            id,
        };
        check_attributes(&account)?;
        Ok(account)
    }

    /// Checks that no value is left to be generated.
    ///
    /// # Errors
    /// `ChangeError::Refused` if the id, the access key or the secret is missing.
    pub fn check_complete(&self) -> Result<(), ChangeError> {
        for (name, value) in [
            ("id", &self.id),
            ("access_key", &self.access_key),
            ("secret_key", &self.secret_key),
        ] {
            if value.is_none() {
                return Err(ChangeError::refused(format!("{name} is missing")));
            }
        }
        Ok(())
    }
}

pub(super) fn parse_key(text: &str) -> Result<AccessKeyId, ChangeError> {
    AccessKeyId::parse(text).map_err(|error| ChangeError::refused(format!("access_key: {error}")))
}

/// Parses an e-mail address; `None` for an empty text.
pub(super) fn parse_email(text: &str) -> Result<Option<EmailAddress>, ChangeError> {
    if text.is_empty() {
        return Ok(None);
    }
    let parsed = EmailAddress::parse(text);
    parsed
        .map(Some)
        .map_err(|error| ChangeError::refused(format!("email: {error}")))
}

/// Checks the length of a secret. The root user's secret has the same limits.
pub(super) fn check_secret(text: &str) -> Result<String, ChangeError> {
    if (8..=256).contains(&text.len()) {
        Ok(text.to_owned())
    } else {
        Err(ChangeError::refused(
            "secret_key: must have 8 to 256 characters",
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec() -> UserSpec {
        UserSpec {
            id: Some("testx$98765".to_owned()),
            tenant: Some("testx".to_owned()),
            display_name: None,
            email: Some("tenant@example.com".to_owned()),
            access_key: Some("HIJKLMNOPQRSTUVWXYZA".to_owned()),
            secret_key: Some("opqrstuvwxyzabcdefgh".to_owned()),
            ..UserSpec::default()
        }
    }

    #[test]
    fn provisioned_user_requires_id_and_key_with_valid_values() {
        spec().check(Subject::User).unwrap();
        let text = |text: &str| Some(text.to_owned());
        for (expected, broken) in [
            ("id is missing", UserSpec { id: None, ..spec() }),
            (
                "access_key is missing",
                UserSpec {
                    access_key: None,
                    ..spec()
                },
            ),
            (
                "secret_key is missing",
                UserSpec {
                    secret_key: None,
                    ..spec()
                },
            ),
            (
                "id: ",
                UserSpec {
                    id: text("a b"),
                    ..spec()
                },
            ),
            (
                "email: ",
                UserSpec {
                    email: text("nobody"),
                    ..spec()
                },
            ),
            (
                "tenant must",
                UserSpec {
                    tenant: text("a/b"),
                    ..spec()
                },
            ),
            (
                "secret_key: ",
                UserSpec {
                    secret_key: text("short"),
                    ..spec()
                },
            ),
        ] {
            let error = broken.check(Subject::User).unwrap_err().to_string();
            assert!(error.starts_with(expected), "{error}");
        }
    }

    #[test]
    fn secret_is_never_printed() {
        let printed = format!("{:?}", spec());
        assert!(!printed.contains("opqrstuv"), "{printed}");
    }
}
