//! Reads a file of variables in the format of `MINIO_CONFIG_ENV_FILE`.

use std::path::Path;

use cairn_runtime::text;

/// Maximum length of the file in bytes.
const LEN_MAX: u64 = 64 * 1024;

/// Returns the names and values in a file with lines such as `NAME=value` or `export NAME="value"`. Blocks.
///
/// # Errors
/// When the file cannot be read or has an invalid line. The message never quotes the line, because it may
/// contain a secret.
pub(crate) fn read(path: &Path) -> Result<Vec<(String, String)>, String> {
    let content = text::read_file(path, LEN_MAX)
        .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
    let lines = (1..).zip(content.lines().map(text::trim));
    let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    lines
        .map(|(number, line): (usize, _)| {
            let line = line.strip_prefix("export ").unwrap_or(line);
            let (name, value) = line.split_once('=').ok_or_else(|| {
                format!(
                    "line {number} of {} must have the form NAME=value",
                    path.display()
                )
            })?;
            Ok((text::trim(name).to_owned(), text::unquote(value).to_owned()))
        })
        .collect()
}
