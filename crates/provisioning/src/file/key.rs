//! Reads an access key of a provisioning file.

use cairn_access_admin::users::{NewKey, Subject, Terms, parse_expiry};
use cairn_config::toml_file::Mistake;
use cairn_policy::policy::{Attachment, mistakes_in};

use super::user::{ACCESS_KEY, SECRET_KEY, read_attribute};
use crate::declaration::Declaration;
use crate::document::{Field, Fields, Schema, Value};

pub(super) const SCHEMA: Schema = Schema {
    subject: "a key",
    keys: &[
        "user",
        "access_key",
        "secret_key",
        "name",
        "expires",
        "policy",
        "absent",
    ],
    aliases: &[],
};

pub(super) fn read(
    fields: &Fields<'_>,
    warnings: &mut Vec<Mistake>,
) -> Result<Declaration, Mistake> {
    let mut required =
        |key, attribute| read_attribute(Subject::User, fields.required(key)?, attribute, warnings);
    let access_key = required("access_key", ACCESS_KEY)?;
    if fields.optional("absent", Field::boolean)? == Some(true) {
        let user = fields.optional("user", Field::word)?.map(str::to_owned);
        return Ok(Declaration::AbsentKey(access_key, user));
    }
    let name = fields.optional("name", Field::text)?;
    let key = NewKey {
        id: fields.required("user")?.word()?.to_owned(),
        access_key: Some(access_key),
        secret_key: Some(required("secret_key", SECRET_KEY)?),
        terms: Terms {
            name: name.unwrap_or_default().to_owned(),
            expires_ms: fields.optional("expires", |field| field.parse(parse_expiry))?,
            policy: fields.optional("policy", policy)?,
        },
    };
    if let Some(json) = &key.terms.policy {
        let found = mistakes_in(json.as_bytes(), Attachment::Identity);
        warnings.extend(
            found
                .iter()
                .map(|one| fields.mistake(Some("policy"), one.to_string())),
        );
    }
    Ok(Declaration::Key(key))
}

fn policy(field: Field<'_>) -> Result<String, Mistake> {
    match field.node.value {
        Value::Table(_) => Ok(field.node.to_json()),
        _ => field.text().map(str::to_owned),
    }
}
