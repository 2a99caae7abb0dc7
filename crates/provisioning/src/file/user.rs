//! Reads a user or an account of a provisioning file.

use cairn_access_admin::users::{Subject, UserSpec};
use cairn_admin_api::ChangeError;
use cairn_config::toml_file::Mistake;
use cairn_runtime::text;

use super::bucket::quota;
use crate::declaration::Declaration;
use crate::document::{Field, Fields, Schema};

pub(super) const SCHEMA: Schema = Schema {
    subject: "a user",
    keys: &[
        "id",
        "access_key",
        "secret_key",
        "display_name",
        "email",
        "tenant",
        "quota",
        "absent",
    ],
    aliases: &[],
};

pub(super) const ACCOUNT_SCHEMA: Schema = Schema {
    subject: "an account",
    keys: &[
        "id",
        "name",
        "access_key",
        "secret_key",
        "email",
        "quota",
        "absent",
    ],
    aliases: &[],
};

/// Function that returns one attribute of a user.
type Attribute = fn(&mut UserSpec) -> &mut Option<String>;

const ID: Attribute = |user| &mut user.id;
pub(super) const ACCESS_KEY: Attribute = |user| &mut user.access_key;
pub(super) const SECRET_KEY: Attribute = |user| &mut user.secret_key;

/// Keys of users and accounts whose values are texts, each with the attribute that it sets.
const ATTRIBUTES: [(&str, Attribute); 7] = [
    ("id", ID),
    ("name", |user| &mut user.display_name),
    ("access_key", ACCESS_KEY),
    ("secret_key", SECRET_KEY),
    ("display_name", |user| &mut user.display_name),
    ("email", |user| &mut user.email),
    ("tenant", |user| &mut user.tenant),
];

pub(super) fn read(
    subject: Subject,
    fields: &Fields<'_>,
    warnings: &mut Vec<Mistake>,
) -> Result<Declaration, Mistake> {
    if fields.optional("absent", Field::boolean)? == Some(true) {
        let id = read_attribute(subject, fields.required("id")?, ID, warnings)?;
        return Ok(match subject {
            Subject::User => Declaration::AbsentUser(id),
            Subject::Account => Declaration::AbsentAccount(id),
        });
    }
    let mut user = UserSpec::default();
    for (key, attribute) in ATTRIBUTES {
        let read = |field| read_attribute(subject, field, attribute, warnings);
        if let Some(value) = fields.optional(key, read)? {
            *attribute(&mut user) = Some(value);
        }
    }
    user.quota = fields.optional("quota", quota)?;
    user.check(subject)
        .map_err(|error| fields.mistake(None, error.to_string()))?;
    Ok(match subject {
        Subject::User => Declaration::User(user),
        Subject::Account => Declaration::Account(user),
    })
}

pub(super) fn read_attribute(
    subject: Subject,
    field: Field<'_>,
    attribute: Attribute,
    warnings: &mut Vec<Mistake>,
) -> Result<String, Mistake> {
    let typed = field.text()?;
    // A value that is valid as typed is not changed, because a user may already exist with it.
    let checked = check(subject, attribute, typed)
        .or_else(|_| check(subject, attribute, text::unquote(typed)));
    let value = checked.map_err(|error| Mistake {
        position: field.position,
        reason: match field.key {
            // The access key is hidden too, because it holds the secret if the two were swapped by mistake.
            "access_key" | "secret_key" => error.to_string(),
            _ => format!("{error}; found {typed:?}"),
        },
    })?;
    if text::unquote(value) != value {
        warnings.push(field.mistake("has spaces or quotes around it: they count as part of it"));
    }
    if value.starts_with("${") && value.ends_with('}') {
        warnings.push(field.mistake(
            "looks like a variable, but variables are not replaced: the value is used as it is written",
        ));
    }
    Ok(value.to_owned())
}

/// Validates a single attribute by checking a user whose other attributes are all valid.
fn check(subject: Subject, attribute: Attribute, value: &str) -> Result<&str, ChangeError> {
    let valid = || Some("111122223333".to_owned());
    let mut user = UserSpec {
        id: valid(),
        access_key: valid(),
        secret_key: valid(),
        ..UserSpec::default()
    };
    *attribute(&mut user) = Some(value.to_owned());
    user.check(subject).map(|()| value)
}
