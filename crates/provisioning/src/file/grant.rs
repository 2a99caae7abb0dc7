//! Reads a grant of a provisioning file.

use cairn_access_admin::grants::{self, GrantError, GrantSpec, Level};
use cairn_config::toml_file::Mistake;

use crate::declaration::Declaration;
use crate::document::{Field, Fields, Schema};

pub(super) const SCHEMA: Schema = Schema {
    subject: "a grant",
    keys: &["user", "bucket", "folder", "access", "absent"],
    aliases: &[],
};

pub(super) fn read(
    fields: &Fields<'_>,
    warnings: &mut Vec<Mistake>,
) -> Result<Declaration, Mistake> {
    let parse_level = |text: &str| Level::parse(&text.to_ascii_lowercase()).ok_or("read or write");
    let level = fields.optional("access", |field| field.parse(parse_level))?;
    let mut spec = GrantSpec {
        user: fields.required("user")?.word()?.to_owned(),
        bucket: fields.required("bucket")?.word()?.to_owned(),
        folder: fields
            .optional("folder", Field::text)?
            .unwrap_or_default()
            .to_owned(),
        level: level.unwrap_or(Level::Read),
    };
    let location = spec.location().map_err(|error| {
        let is_of_folder = matches!(
            error,
            GrantError::Invalid {
                field: grants::Field::Folder,
                ..
            }
        );
        fields.mistake(
            Some(if is_of_folder { "folder" } else { "bucket" }),
            error.to_string(),
        )
    })?;
    let warning = cairn_config::prefix::warning(&spec.folder);
    warnings.extend(warning.map(|warning| fields.mistake(Some("folder"), warning)));
    spec.folder = location.folder;
    Ok(match fields.optional("absent", Field::boolean)? {
        Some(true) => Declaration::AbsentGrant(spec),
        _ => Declaration::Grant(spec),
    })
}
