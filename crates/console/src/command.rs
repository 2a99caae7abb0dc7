//! Command lines that do the same as a page, quoted for bash and zsh.

use std::fmt::{self, Display};

use cairn_admin_api::printable::{self, quote};

/// Maximum length of a document within a command line, in bytes.
const DOCUMENT_LEN_MAX: usize = 4_000;

/// Line for a shell. It must never be given a secret.
#[derive(Debug, Clone)]
pub(crate) struct Command {
    line: String,
    /// The line with the names of files in place of all documents.
    short_line: String,
}

impl Command {
    /// Starts a line with words that need no quotes.
    pub(crate) fn new(words: &str) -> Self {
        Self {
            line: words.to_owned(),
            short_line: words.to_owned(),
        }
    }

    pub(crate) fn admin(words: &str) -> Self {
        Self::new("cairn admin").flag(words)
    }

    /// Appends words of the program, without quotes.
    pub(crate) fn flag(self, words: &str) -> Self {
        self.push(words, words)
    }

    pub(crate) fn arg(self, value: impl Display) -> Self {
        self.flag(&quote(&value.to_string()))
    }

    pub(crate) fn option(self, name: &str, value: impl Display) -> Self {
        let value = value.to_string();
        // The AWS CLI replaces such a value with the contents of a local file, and has no escape for that.
        if self.line.starts_with("aws ")
            && matches!(value.split_once("://"), Some(("file" | "fileb", _)))
        {
            return self.flag(&format!("{name} file://<(printf %s {})", quote(&value)));
        }
        self.flag(&printable::option(name, &value))
    }

    /// Appends an option with JSON. A long document is replaced by the name of a file.
    pub(crate) fn document(self, name: &str, json: impl Display) -> Self {
        let inline = quote(&json.to_string().replace("\r\n", "\n"));
        let file = format!("file://{}.json", name.trim_start_matches('-'));
        let fits = inline.len() <= DOCUMENT_LEN_MAX;
        self.flag(name)
            .push(if fits { &inline } else { &file }, &file)
    }

    /// Appends a command that runs if this one succeeds.
    pub(crate) fn and(self, next: Self) -> Self {
        let [line, short_line] = next.into_lines();
        self.flag("&&").push(&line, &short_line)
    }

    /// Returns the line, and its short form without documents.
    pub(crate) fn into_lines(self) -> [String; 2] {
        [self.line, self.short_line]
    }

    fn push(mut self, words: &str, short_words: &str) -> Self {
        self.line.extend([" ", words]);
        self.short_line.extend([" ", short_words]);
        self
    }
}

impl Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.line)
    }
}

/// Spells the name of an action or a parameter as the AWS CLI does.
pub(crate) fn hyphenated(name: &str) -> String {
    let mut words = String::new();
    for letter in name.chars().take_while(|letter| *letter != '.') {
        if letter.is_ascii_uppercase() && !words.is_empty() {
            words.push('-');
        }
        words.push(letter.to_ascii_lowercase());
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shell_passes_every_word_unchanged() {
        for word in [
            "",
            "a b",
            "it's",
            "$(echo a)`echo b`*~",
            "\\'\r\u{1b}a",
            "a\nb",
            "é\u{202e}\"",
        ] {
            let line = Command::new("printf '[%s]'").arg(word).to_string();
            assert!(!line.contains(['\r', '\u{1b}', '\u{202e}']), "{line}");
            let output = std::process::Command::new("bash")
                .args(["-c", &line])
                .output()
                .unwrap();
            assert_eq!(
                String::from_utf8(output.stdout).unwrap(),
                format!("[{word}]")
            );
        }
    }

    #[test]
    fn value_does_not_name_a_local_file() {
        let command = Command::new("aws s3api").option("--key", "file://~/a");
        assert_eq!(
            command.to_string(),
            "aws s3api --key file://<(printf %s 'file://~/a')"
        );
    }

    #[test]
    fn values_are_not_taken_for_options_and_long_documents_become_files() {
        let command = Command::new("aws")
            .option("--key", "-k")
            .document("--policy", "a".repeat(5_000));
        assert_eq!(
            command.to_string(),
            "aws --key=-k --policy file://policy.json"
        );
    }
}
