//! Makes the text of users and other servers safe to show, and safe in the commands that Cairn proposes.

pub use cairn_runtime::printable::{is_unsafe, json, line, name, text};

/// Start of a proposed command of the AWS CLI, as in the manual. Without the option, the CLI would call Amazon.
pub const AWS_CLI: &str = r#"aws --endpoint-url "$S3""#;

/// Returns a text as one word of a shell.
pub fn quote(word: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:,@%+".contains(&byte);
    if !word.is_empty() && word.bytes().all(is_plain) {
        word.to_owned()
    } else if word.split([' ', '\n']).all(|part| name(part) == part) {
        format!("'{}'", word.replace('\'', r"'\''"))
    } else {
        // Invisible characters could disguise the line, or act on the terminal into which it is pasted.
        let escaped = word.as_bytes().escape_ascii().to_string();
        // In a shell without this form of quotes, `\'` would end the word.
        format!("$'{}'", escaped.replace(r"\'", r"\x27"))
    }
}

/// Returns an option with its value. As a word of its own, a value that begins with a hyphen would be another option.
pub fn option(name: &str, value: &str) -> String {
    let separator = if value.starts_with('-') { '=' } else { ' ' };
    format!("{name}{separator}{}", quote(value))
}

/// Returns the first argument after all options, after `--` if the argument would be taken for an option.
pub fn operand(word: &str) -> String {
    let end_of_options = if word.starts_with('-') { "-- " } else { "" };
    format!("{end_of_options}{}", quote(word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_not_taken_for_an_option() {
        assert_eq!(option("--user", "a b"), "--user 'a b'");
        assert_eq!(option("--user", "--help"), "--user=--help");
        assert_eq!(operand("a-b"), "a-b");
        assert_eq!(operand("--help"), "-- --help");
    }
}
