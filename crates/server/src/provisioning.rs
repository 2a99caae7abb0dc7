//! Provisioning file: users that must exist.
//!
//! ```toml
//! [[user]]
//! id = "testid"
//! display_name = "M. Tester"          # optional, default: the id
//! email = "tester@example.com"        # optional, as is `tenant`
//! access_key = "0555b35654ad1656d804"
//! secret_key = "…"
//! ```
//!
//! `cairn dev --provision FILE` and `cairn admin provision FILE` create the missing users and update those
//! that differ. Users that are not in the file stay as they are. So applying the same file again changes
//! nothing.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, bail};
use cairn_admin::manage::ChangeError;
use cairn_admin::users::{UserSpec, Users};
use cairn_runtime::text;
use toml::de::{DeTable, DeValue};

use crate::toml_file::{self, Entry, Mistake};

/// Accessor of a field of a user.
type Field = fn(&mut UserSpec) -> &mut Option<String>;

/// Keys of a `[[user]]` table.
const FIELDS: [(&str, Field); 6] = [
    ("id", |user| &mut user.id),
    ("access_key", |user| &mut user.access_key),
    ("secret_key", |user| &mut user.secret_key),
    ("display_name", |user| &mut user.display_name),
    ("email", |user| &mut user.email),
    ("tenant", |user| &mut user.tenant),
];

/// Interval between attempts while the metadata nodes are unavailable.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Reason why a provisioning file is rejected. Each message is one line.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProvisioningError {
    #[error("cannot read the provisioning file {}", path.display())]
    Unreadable {
        path: PathBuf,
        source: std::io::Error,
    },
    /// A line is not valid TOML, or a user is invalid.
    #[error("invalid provisioning file {}: {mistake}", path.display())]
    Invalid { path: PathBuf, mistake: Mistake },
}

/// Contents of a valid file.
#[derive(Debug, Default)]
pub(crate) struct Provisioning {
    pub(crate) users: Vec<UserSpec>,
    /// Warnings about values that are accepted as written, but are probably mistakes.
    pub(crate) warnings: Vec<Mistake>,
}

/// Reads and checks a file. Blocks.
///
/// # Errors
/// When the file cannot be read or is invalid.
pub(crate) fn read(path: &Path) -> Result<Provisioning, ProvisioningError> {
    let path = path.to_owned();
    match text::read_file(&path, toml_file::LEN_MAX) {
        Ok(text) => parse(&text).map_err(|mistake| ProvisioningError::Invalid { path, mistake }),
        Err(source) => Err(ProvisioningError::Unreadable { path, source }),
    }
}

/// Creates or updates the users, in order. Waits indefinitely for the metadata nodes.
///
/// # Errors
/// When the cluster rejects a user. The users before it have been applied.
pub(crate) async fn apply(users: &Users, specs: &[UserSpec]) -> Result<()> {
    for spec in specs {
        loop {
            match users.provision(spec).await {
                Ok(done) => {
                    tracing::info!(id = done.id, changed = done.changed, "provisioned a user");
                    break;
                }
                Err(ChangeError::Unavailable(_) | ChangeError::Incomplete(_)) => {
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                Err(error @ (ChangeError::Refused(_) | ChangeError::NoSuch(_))) => {
                    let id = spec.id.as_deref().unwrap_or_default();
                    bail!("cannot provision user {id}: {error}");
                }
            }
        }
    }
    Ok(())
}

fn parse(text: &str) -> Result<Provisioning, Mistake> {
    let document = toml_file::parse(text, &FIELDS.map(|(key, _)| key))?;
    let (mut ids, mut keys, mut emails) = (HashSet::new(), HashSet::new(), HashSet::new());
    let mut provisioning = Provisioning::default();
    for (offset, table) in user_tables(text, &document)? {
        let spec = parse_user(text, table, &mut provisioning.warnings)?;
        spec.check()
            .map_err(|error| Mistake::at(text, offset, error.to_string()))?;
        let email = spec.email.as_ref().map(|email| email.to_ascii_lowercase());
        for (name, seen, value) in [
            ("id", &mut ids, spec.id.clone()),
            ("access_key", &mut keys, spec.access_key.clone()),
            (
                "email",
                &mut emails,
                email.filter(|email| !email.is_empty()),
            ),
        ] {
            if let Some(value) = value
                && !seen.insert(value.clone())
            {
                let reason = format!("{name} {value} is in the file twice");
                return Err(Mistake::at(text, offset, reason));
            }
        }
        provisioning.users.push(spec);
    }
    Ok(provisioning)
}

/// Returns the `[[user]]` tables with their byte offsets.
fn user_tables<'a>(
    text: &str,
    document: &'a DeTable<'a>,
) -> Result<Vec<(usize, &'a DeTable<'a>)>, Mistake> {
    const ADVICE: &str = "write [[user]], with two brackets, above each user";
    let mut tables = Vec::new();
    for Entry { key, offset, value } in toml_file::entries(document) {
        if key != "user" {
            let reason = format!("the file may contain only users, not {key:?}: {ADVICE}");
            return Err(Mistake::at(text, offset, reason));
        }
        let mistake = || Mistake::at(text, offset, ADVICE);
        for user in value.get_ref().as_array().ok_or_else(mistake)? {
            tables.push((
                user.span().start,
                user.get_ref().as_table().ok_or_else(mistake)?,
            ));
        }
    }
    Ok(tables)
}

fn parse_user(
    text: &str,
    table: &DeTable<'_>,
    warnings: &mut Vec<Mistake>,
) -> Result<UserSpec, Mistake> {
    let mut user = UserSpec::default();
    for Entry { key, offset, value } in toml_file::entries(table) {
        let mistake = |reason: String| Mistake::at(text, offset, reason);
        let Some((_, field)) = FIELDS.into_iter().find(|(name, _)| *name == key) else {
            let keys = FIELDS.map(|(key, _)| key).join(", ");
            return Err(mistake(format!(
                "a user has no key {key:?}: the keys are {keys}"
            )));
        };
        let DeValue::String(typed) = value.get_ref() else {
            let found = value.get_ref().type_str();
            return Err(mistake(format!(
                "{key} must be a text in quotes, not a TOML {found}"
            )));
        };
        // A value that is valid as typed is not changed: a user may already exist with it.
        let checked =
            check_field(field, typed).or_else(|_| check_field(field, text::unquote(typed)));
        let value = checked.map_err(|error| match key {
            // The access key is hidden too, because it holds the secret if the two were swapped by mistake.
            "access_key" | "secret_key" => mistake(error.to_string()),
            _ => mistake(format!("{error}; found {typed:?}")),
        })?;
        if text::unquote(value) != value {
            warnings.push(mistake(format!(
                "{key} has spaces or quotes around it: they count as part of it"
            )));
        }
        *field(&mut user) = Some(value.to_owned());
    }
    Ok(user)
}

/// Validates a single field by checking a user whose other fields are all valid.
fn check_field(field: Field, value: &str) -> Result<&str, ChangeError> {
    let valid = || Some("placeholder".to_owned());
    let mut user = UserSpec {
        id: valid(),
        access_key: valid(),
        secret_key: valid(),
        ..UserSpec::default()
    };
    *field(&mut user) = Some(value.to_owned());
    user.check().map(|()| value)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TWO: &str = "# users\n[[user]]\nid = 'testid'\naccess_key = '0555b35654ad1656d804'\n\
        secret_key = 'h7GhxuBLTrlhVUyxSPUKUV8r'\n\n[[user]]\nid = 'testx$98765'\ntenant = 'testx'\n\
        display_name = 'john.doe'\nemail = 'john@example.com'\naccess_key = 'NOPQRSTUVWXYZABCDEFG'\n\
        secret_key = 'nopqrstuvwxyzabcdefghijklmno'\n";

    #[test]
    fn users_are_parsed() {
        let users = parse(TWO).unwrap().users;
        assert_eq!(users.len(), 2);
        assert_eq!(users[0].id.as_deref(), Some("testid"));
        assert_eq!(users[1].tenant.as_deref(), Some("testx"));
        assert!(parse("").unwrap().users.is_empty());
    }

    #[test]
    fn errors_name_their_line() {
        for (from, to, line, expected) in [
            ("id = 'testid'", "id = ", 3, ""),
            ("id = 'testid'", "name = 'testid'", 3, "name"),
            ("id = 'testid'\n", "", 2, "id is missing"),
            ("tenant = 'testx'", "tenant = 'a/b'", 9, "tenant"),
            ("email = 'john@example.com'", "email = 'john'", 11, "email"),
            ("testx$98765", "testid", 7, "twice"),
            ("NOPQRSTUVWXYZABCDEFG", "0555b35654ad1656d804", 7, "twice"),
            ("nopqrstuvwxyzabcdefghijklmno", "short", 13, "secret_key"),
            (
                "[[user]]\nid = 'testid'",
                "[[users]]\nid = 'testid'",
                2,
                "users",
            ),
        ] {
            let text = TWO.replacen(from, to, 1);
            let Mistake { position, reason } = parse(&text).unwrap_err();
            assert_eq!(position.line, line, "{to}: {reason}");
            assert!(reason.contains(expected), "{to}: {reason}");
            assert!(!reason.contains('\n'), "{reason}");
        }
    }
}
