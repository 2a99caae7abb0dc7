//! Finds code that searches or compares the text of an error. Rewording a message must not change what a program does.

use super::source::Source;
use super::{Finding, Tree};

/// Methods that search a text.
#[rustfmt::skip]
const SEARCHES: &[&str] = &[
    "contains", "starts_with", "ends_with", "strip_prefix", "strip_suffix", "trim_start_matches", "trim_end_matches",
    "split", "rsplit", "splitn", "split_once", "rsplit_once",
];

/// Methods that count as a search only with words, because they also redact texts, or belong to other types.
const WORD_SEARCHES: &[&str] = &["find", "rfind", "replace", "replacen"];

/// Last words of the names of variables, fields and methods that have the text of an error.
#[rustfmt::skip]
const ERROR_WORDS: &[&str] = &[
    "cause", "chain", "error", "failure", "message", "note", "reason", "refusal", "stderr",
];

/// Start of the note that only `CommandLineNote` may write. The string is split, so that this file passes its own check.
const NOTE_START: &str = concat!("[command", " line:");

const NOTE_FILE: &str = "crates/runtime/src/command_line_note.rs";

const ROCKSDB: &str =
    "RocksDB has no code for this error, and passes on only the text of an error of the system";
const PARSER: &str = "the parser's errors have no codes";
const SERVER: &str = "the other server sends no code for this error";
const STORED: &str =
    "stored records have only this text, which is a constant and must never change";
const REPETITION: &str = "only keeps a text from being shown twice, whatever its words are";
const CODE: &str = "the text is a code, which is part of an interface";
const NO_ERROR: &str = "the text is no error";

/// Allowed searches: the file below `crates/`, a part of the line, and the reason.
#[rustfmt::skip]
const EXCEPTIONS: &[(&str, &str, &str)] = &[
    ("meta/src/damage.rs", "Corruption: ", "openraft passes on only the text of an error of RocksDB"),
    ("meta/src/database.rs", "No such file", ROCKSDB),
    ("runtime/src/io_fault.rs", " (os error", ROCKSDB),
    ("runtime/src/io_fault.rs", "message.ends_with(meaning)", REPETITION),
    ("storage/src/index.rs", "ErrorKind::IOError", ROCKSDB),
    ("config/src/settings.rs", "expected ", PARSER),
    ("console/src/preview/decoder.rs", "Parquet error: ", PARSER),
    ("policy/src/policy/json.rs", " at line ", PARSER),
    ("provisioning/src/document/yaml.rs", "cause.", PARSER),
    ("controller/src/pass/access.rs", "ownerRef", SERVER),
    ("keys/src/vault.rs", "StatusCode::BAD_REQUEST", SERVER),
    ("keys/src/vault/token.rs", "invalid token", SERVER),
    ("remote/src/tls.rs", "CaUsedAsEndEntity", "rustls passes on this error of webpki without its type"),
    ("import/src/control/ordinary.rs", "NOTE", STORED),
    ("import/src/worker.rs", "HELD_BACK", STORED),
    ("replication/src/pass/version.rs", "UNREADABLE", STORED),
    ("cli/src/operator/backup.rs", "message.contains(error)", REPETITION),
    ("cluster-client/src/shards.rs", "disk.path", REPETITION),
    ("console/src/error.rs", "message.contains(detail)", REPETITION),
    ("controller/src/resource/status.rs", "READY", CODE),
    ("s3-client/src/retries.rs", "rate-limit", CODE),
    ("access-admin/src/grants/source.rs", " of group ", NO_ERROR),
    ("cli/src/help.rs", "cairn admin ", NO_ERROR),
    ("import/src/secret.rs", "PRIVATE KEY", NO_ERROR),
];

/// Checks the code of all crates, without their tests and without these tools.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    check_with(tree, EXCEPTIONS)
}

fn check_with(tree: &Tree, exceptions: &[(&str, &str, &str)]) -> Vec<Finding> {
    let mut found = Vec::new();
    let mut unused = exceptions.to_vec();
    for (file, source) in tree.rust() {
        if file.is_test() || file.crate_folder().is_none_or(|folder| folder == "xtask") {
            continue;
        }
        let lines: Vec<&str> = file.text.lines().collect();
        for number in [searching_lines(source), comparing_lines(source)].concat() {
            let line = lines.get(number - 1).unwrap_or(&"");
            let applies = |(path, part, _): &(&str, &str, &str)| {
                file.path.strip_prefix("crates/") == Some(path) && line.contains(part)
            };
            unused.retain(|exception| !applies(exception));
            if !exceptions.iter().any(applies) {
                let message = "searches a message for words: use a type or a code, or list a foreign text in \
                               `tidy/error_texts.rs`";
                found.push(Finding::at_line(&file.path, number, message.to_owned()));
            }
        }
        for (number, line) in (1..).zip(source.literals().lines()) {
            if line.contains(NOTE_START) && file.path != NOTE_FILE && !source.is_test_line(number) {
                let message = "use `CommandLineNote` for a note that the console leaves out";
                found.push(Finding::at_line(&file.path, number, message.to_owned()));
            }
        }
    }
    for (path, part, _) in unused {
        let message =
            format!("has no search with `{part}`: remove the exception from `tidy/error_texts.rs`");
        found.push(Finding::at(&format!("crates/{path}"), message));
    }
    found
}

/// Returns the numbers of the lines that search any text for several words, or the text of an error for anything but
/// single characters.
fn searching_lines(source: &Source) -> Vec<usize> {
    // Both views have a character for each character of the file, but not the same bytes.
    let literals: Vec<char> = source.literals().chars().collect();
    let code = source.code();
    let mut numbers = Vec::new();
    for (dot, _) in code.match_indices('.') {
        let (before, call) = code.split_at(dot);
        let Some((method, arguments)) = call
            .trim_start_matches('.')
            .split_once(|letter| !is_word(letter))
        else {
            continue;
        };
        let is_search = SEARCHES.contains(&method);
        if !(is_search || WORD_SEARCHES.contains(&method))
            || call
                .strip_suffix(arguments)
                .is_none_or(|head| !head.ends_with('('))
        {
            continue;
        }
        // A literal is blank in the code, so it lies before the first other character of the arguments.
        let code_of_pattern = arguments.trim_start();
        let start = code.chars().count() - arguments.chars().count();
        let blank_len = arguments.chars().count() - code_of_pattern.chars().count();
        let literal: String = literals.iter().skip(start).take(blank_len).collect();
        let is_text = match literal.trim().chars().next() {
            Some(quote) => quote != '\'',
            None => {
                !code_of_pattern.starts_with(['|', '[']) && !code_of_pattern.starts_with("char::")
            }
        };
        let number = before.matches('\n').count() + 1;
        if !source.is_test_line(number)
            && (has_words(&literal) || (is_search && is_text && names_error(before)))
        {
            numbers.push(number);
        }
    }
    numbers
}

/// Returns the numbers of the lines that compare the text of an error with a string or a constant.
fn comparing_lines(source: &Source) -> Vec<usize> {
    let mut numbers = Vec::new();
    for (number, (code, literals)) in
        (1..).zip(source.code().lines().zip(source.literals().lines()))
    {
        let operators = code.match_indices("== ").chain(code.match_indices("!= "));
        for (at, operator) in operators {
            let (left, right) = code.split_at(at + operator.len());
            let value = right.strip_prefix("Some(").unwrap_or(right);
            let column = code.chars().count() - value.chars().count();
            let is_string = literals.chars().nth(column) == Some('"');
            let name = value.split(|letter| !is_word(letter)).next().unwrap_or("");
            let is_constant =
                name.starts_with(char::is_uppercase) && !name.contains(char::is_lowercase);
            if (is_string || is_constant) && names_error(left) && !source.is_test_line(number) {
                numbers.push(number);
            }
        }
    }
    numbers
}

/// Whether a literal has two words with a space between them.
fn has_words(literal: &str) -> bool {
    let letters: Vec<char> = literal.chars().collect();
    let mut triples = letters.array_windows();
    triples.any(|[left, middle, right]| {
        left.is_alphabetic() && *middle == ' ' && right.is_alphabetic()
    })
}

/// Whether the expression at the end of `code` is named like an error, such as `reason`, `log_error.as_str()` or
/// `error_chain(&error)`.
fn names_error(code: &str) -> bool {
    let names = code
        .rsplit(|letter| !is_word(letter))
        .filter(|name| !name.is_empty());
    let mut names = names
        .skip_while(|name| matches!(*name, "as_ref" | "as_str" | "to_lowercase" | "to_string"));
    let word = names.next().and_then(|name| name.rsplit('_').next());
    word.is_some_and(|word| ERROR_WORDS.contains(&word))
}

fn is_word(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(path: &str, code: &str, exceptions: &[(&str, &str, &str)]) -> usize {
        check_with(&Tree::made_of(&[(path, code)]), exceptions).len()
    }

    #[test]
    fn searches_in_errors_and_for_words_are_found() {
        for code in [
            r#"message.contains("lost")"#,
            "/* é */ error.to_string()\n    .starts_with(\"no\")",
            "finding.message.strip_suffix(&remedy)",
            "error_chain(&error).contains(WORDS)",
            r#"status.log_error.split_once(": ")"#,
            r#"text.replace("master key", "key")"#,
            "Refused(reason) if reason == NO_DESTINATION => {}",
            "failure != Some(STAYS_PUBLIC)",
            r#"/* é */ cause.to_string() == "lost""#,
            &format!("let a = \"drain it {NOTE_START} --wait]\";"),
        ] {
            assert_eq!(count("crates/a/src/lib.rs", code, &[]), 1, "{code}");
            assert_eq!(count("crates/a/tests/all.rs", code, &[]), 0, "{code}");
        }
    }

    #[test]
    fn other_searches_are_not_found() {
        for code in [
            r#"line.strip_prefix("export ")"#,
            "message.trim_end_matches('.')",
            r#"reason.replace(char::is_control, "a b")"#,
            "reasons.contains(&reason)",
            "old.message != new.message",
            "reason == Reason::Lost",
            r#"// message.contains("the metadata")"#,
        ] {
            assert_eq!(count("crates/a/src/lib.rs", code, &[]), 0, "{code}");
        }
    }

    #[test]
    fn exception_covers_only_its_search_and_must_be_used() {
        let exception = [("a/src/lib.rs", "LOCK", ROCKSDB)];
        let count = |code| count("crates/a/src/lib.rs", code, &exception);
        assert_eq!(count(r#"reason.contains("LOCK")"#), 0);
        assert_eq!(
            count("reason.contains(\"LOCK\");\nreason.contains(\"lost\");"),
            1
        );
        assert_eq!(count(""), 1);
    }
}
