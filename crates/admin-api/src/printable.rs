//! Makes the text of users and other servers safe to show, and safe in the commands that Cairn proposes.
//!
//! In Cairn's messages, backticks enclose commands. Text of others enters a message through [`foreign`], and a command
//! through [`quote`]. Neither returns a backtick, so such text can neither begin a command nor end one.

use std::fmt::Display;

pub use cairn_runtime::printable::{is_unsafe, json, line, name, text};

/// Start of a proposed command of the AWS CLI, as in the manual. Without the option, the CLI would call Amazon.
pub const AWS_CLI: &str = r#"aws --endpoint-url "$S3""#;

/// Texts of gRPC and of the operating system, each with its replacement. gRPC puts the description of a status code
/// before the cause, to which it adds nothing.
#[rustfmt::skip]
const RAW_ERRORS: [(&str, &str); 11] = [
    ("The service is currently unavailable: ", ""),
    ("The operation was cancelled: ", ""),
    ("Deadline expired before operation could complete: ", ""),
    ("Unknown error: ", ""),
    ("Timeout expired", "no response in time"),
    ("Connection timed out", "no response in time"),
    ("Connection refused", "connection refused: nothing listens at that address"),
    ("Connection reset by peer", "the other side has closed the connection"),
    ("Broken pipe", "the other side has closed the connection"),
    ("No route to host", "its machine is off, or cut off from the network"),
    ("failed to lookup address information", "its host name cannot be resolved"),
];

/// Start of the number that Rust appends to an error of the operating system.
const OS_ERROR: &str = " (os error ";

/// Puts the errors of gRPC and of the operating system in a line into words, and removes their numbers.
pub fn in_words(raw: &str) -> String {
    let mut plain = raw.to_owned();
    while let Some((before, rest)) = plain.split_once(OS_ERROR)
        && let Some((_, after)) = rest.split_once(')')
    {
        plain = format!("{before}{after}");
    }
    for (error, words) in RAW_ERRORS {
        plain = plain.replace(error, words);
    }
    plain
}

/// Returns a text of a user or of another server as a part of a message: one line, without backticks.
pub fn foreign(text: impl Display) -> String {
    line(&text.to_string()).replace('`', "⟨U+0060⟩")
}

/// Returns a text as one word of a shell.
pub fn quote(word: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_./:,@%+".contains(&byte);
    if !word.is_empty() && word.bytes().all(is_plain) {
        word.to_owned()
    } else if !word.contains('`') && word.split([' ', '\n']).all(|part| name(part) == part) {
        format!("'{}'", word.replace('\'', r"'\''"))
    } else {
        // Invisible characters could disguise the line, or act on the terminal into which it is pasted.
        let escaped = word.as_bytes().escape_ascii().to_string();
        // In a shell without this form of quotes, `\'` would end the word.
        let escaped = escaped.replace(r"\'", r"\x27");
        format!("$'{}'", escaped.replace('`', r"\x60"))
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
    fn raw_errors_are_put_into_words() {
        for (raw, expected) in [
            (
                "s1 is unreachable (The service is currently unavailable: Connection refused (os error 111)); 7 blobs",
                "s1 is unreachable (connection refused: nothing listens at that address); 7 blobs",
            ),
            (
                "The operation was cancelled: Timeout expired",
                "no response in time",
            ),
            (
                "a: Permission denied (os error 13), b: Input/output error (os error 5)",
                "a: Permission denied, b: Input/output error",
            ),
            ("cut off (os error 1", "cut off (os error 1"),
        ] {
            assert_eq!(in_words(raw), expected);
        }
    }

    #[test]
    fn text_of_others_neither_begins_nor_ends_a_command() {
        assert_eq!(foreign("run `a`\n"), "run ⟨U+0060⟩a⟨U+0060⟩⟨U+000A⟩");
        assert_eq!(quote("a` or `b"), r"$'a\x60 or \x60b'");
    }

    #[test]
    fn name_is_not_taken_for_an_option() {
        assert_eq!(option("--user", "a b"), "--user 'a b'");
        assert_eq!(option("--user", "--help"), "--user=--help");
        assert_eq!(operand("a-b"), "a-b");
        assert_eq!(operand("--help"), "-- --help");
    }
}
