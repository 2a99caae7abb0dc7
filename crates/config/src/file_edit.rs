//! Changes one setting in the text of a configuration file, and keeps its comments and layout.

use toml::de::DeValue;

use crate::file::quote_words;
use crate::toml_file::{self, Mistake};

/// Returns `text` with `key = value` in a section. `value` is in the syntax of TOML.
///
/// # Errors
/// When the text or the result is not valid TOML.
pub fn with_setting(text: &str, section: &str, key: &str, value: &str) -> Result<String, Mistake> {
    let text = quote_words(text.to_owned());
    let document = toml_file::parse(&text, &[])?;
    let sections = toml_file::entries(&document);
    let found = sections.iter().find(|entry| entry.key == section);
    let entries = match found.map(|entry| entry.value.get_ref()) {
        Some(DeValue::Table(table)) => toml_file::entries(table),
        _ => Vec::new(),
    };
    let mut changed = text.clone();
    if let Some(entry) = entries.iter().find(|entry| entry.key == key) {
        changed.replace_range(entry.value.span(), value);
    } else if let Some(found) = found {
        let first_line = toml_file::line_around(&text, found.offset);
        let has_header = text
            .get(first_line.clone())
            .is_some_and(|line| line.trim_start().starts_with('['));
        let prefix = if has_header {
            String::new()
        } else {
            format!("{section}.")
        };
        changed.insert_str(first_line.end, &format!("\n{prefix}{key} = {value}"));
    } else {
        changed = format!("{text}\n[{section}]\n{key} = {value}\n");
    }
    toml_file::parse(&changed, &[])?;
    Ok(changed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setting_is_replaced_or_added_and_all_else_stays() {
        for (text, expected) in [
            (
                "[a]\n# why\nk = [\n 1,\n] # more\n",
                "[a]\n# why\nk = 7 # more\n",
            ),
            (
                "[b]\nk = 1\n[a] # c\n#k = 2\n",
                "[b]\nk = 1\n[a] # c\nk = 7\n#k = 2\n",
            ),
            ("[a]\nk = 127.0.0.1:9000\n", "[a]\nk = 7\n"),
            ("a.j = 1", "a.j = 1\na.k = 7"),
            ("[b]\nk = 1", "[b]\nk = 1\n[a]\nk = 7\n"),
        ] {
            assert_eq!(with_setting(text, "a", "k", "7").unwrap(), expected);
        }
        assert!(with_setting("a = { j = 1 }\n", "a", "k", "7").is_err());
    }
}
