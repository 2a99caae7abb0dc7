//! Checks for plain English in comments, messages and names, as far as a program can.
//!
//! There are three rules. An exception must state its reason.
//!
//! - A doc comment opens with a noun phrase or a verb, never with a question word.
//! - Programs return, report and request; they do not talk.
//! - A doc comment adds something to the name of its item.

use std::collections::BTreeSet;

use super::source::{Source, words};
use super::tree::File;
use super::{Finding, Tree};

/// First words that a doc comment must not have.
const QUESTION_WORDS: &[&str] = &["what", "who", "whom", "whose", "where", "how", "why"];

/// Verbs that personify a program. A program returns, reports, sends, requests, detects or requires.
const VERBS_OF_PEOPLE: &[&str] = &[
    "ask", "asked", "asking", "asks", "hear", "heard", "hears", "knew", "know", "knows", "said",
    "say", "saying", "says", "tell", "telling", "tells", "told", "want", "wanted", "wants",
];

/// Filler words. A doc comment that consists only of these words and the item's name adds nothing.
const FILLERS: &[&str] = &[
    "a", "all", "an", "and", "are", "by", "for", "has", "in", "is", "it", "its", "of", "on", "one",
    "s", "that", "the", "their", "there", "these", "this", "to", "with",
];

/// A place where a rule does not apply.
struct Exception {
    /// Path of the file from the root.
    path: &'static str,
    /// Substring that identifies the exempt line.
    text: &'static str,
    /// Reason for the exception.
    #[expect(
        dead_code,
        reason = "read by people: an exception without a reason does not compile"
    )]
    reason: &'static str,
}

const EXCEPTIONS: &[Exception] = &[];

/// Files with text that others wrote, and this file, which lists the forbidden words.
const NOT_OURS: &[&str] = &["Cargo.lock", "crates/xtask/src/tidy/prose.rs"];

/// Checks every Rust, protobuf, Python and shell file.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    for file in tree
        .files()
        .iter()
        .filter(|file| !NOT_OURS.contains(&file.path.as_str()))
    {
        let lines = comment_lines(file);
        found.extend(openings(file, &lines));
        for (line, text) in &lines {
            found.extend(verbs_of_people(file, *line, text, "comment"));
        }
        if let Some(source) = &file.source {
            found.extend(messages(file, source));
            found.extend(names(file, source));
            found.extend(repetitions(file, source));
        }
    }
    found.retain(|finding| !is_excepted(tree, finding));
    found
}

fn is_excepted(tree: &Tree, finding: &Finding) -> bool {
    let line = || {
        let file = tree.file(&finding.path)?;
        file.text.lines().nth(finding.line.checked_sub(1)?)
    };
    EXCEPTIONS
        .iter()
        .filter(|exception| exception.path == finding.path)
        .any(|exception| line().is_some_and(|line| line.contains(exception.text)))
}

/// Returns the lines of a file's comments, with their markers and with line numbers from 1.
fn comment_lines(file: &File) -> Vec<(usize, &str)> {
    let (text, marker) = match &file.source {
        Some(source) => (source.comments(), "//"),
        None if has_ending(file, &[".proto"]) => (file.text.as_str(), "//"),
        None if has_ending(file, &[".py", ".sh", "Makefile"]) || file.text.starts_with("#!") => {
            (file.text.as_str(), "#")
        }
        None => return Vec::new(),
    };
    let lines = text.lines().enumerate();
    lines
        .filter_map(|(index, line)| Some((index + 1, line.get(line.find(marker)?..)?)))
        .filter(|(line, _)| file.source.is_some() || is_whole_line(file, *line, marker))
        .filter(|(_, text)| !text.starts_with("#!"))
        .collect()
}

fn has_ending(file: &File, endings: &[&str]) -> bool {
    endings.iter().any(|ending| file.path.ends_with(ending))
}

/// Returns whether a line contains only a comment. In files other than Rust, only such lines are checked,
/// because a comment marker that follows code may be part of a string.
fn is_whole_line(file: &File, line: usize, marker: &str) -> bool {
    let text = file.text.lines().nth(line - 1);
    text.is_some_and(|text| text.trim_start().starts_with(marker))
}

/// Finds doc comments that open with a question word. In languages other than Rust, every comment counts as a
/// doc comment.
fn openings(file: &File, lines: &[(usize, &str)]) -> Vec<Finding> {
    let is_doc =
        |text: &str| file.source.is_none() || text.starts_with("///") || text.starts_with("//!");
    let mut found = Vec::new();
    let mut last = None;
    for (line, text) in lines.iter().filter(|(_, text)| is_doc(text)) {
        let is_first = last != Some(*line - 1);
        last = Some(*line);
        let prose = text.trim_start_matches(['/', '!', '#']).trim_start();
        let opening = prose.split(|letter: char| !letter.is_alphabetic()).next();
        let opening = opening.unwrap_or_default().to_lowercase();
        let is_so_many = prose.starts_with("So many") || prose.starts_with("So much");
        if is_first && (QUESTION_WORDS.contains(&opening.as_str()) || is_so_many) {
            let message = format!(
                "opens with `{opening}`: describe a thing by a noun phrase, a function by a verb"
            );
            found.push(Finding::at_line(&file.path, *line, message));
        }
    }
    found
}

/// Finds the first of `VERBS_OF_PEOPLE` in a text. Text between backticks is skipped, because it is a name.
fn verbs_of_people(file: &File, line: usize, text: &str, place: &str) -> Option<Finding> {
    let prose = text.split('`').step_by(2);
    let mut found = prose
        .flat_map(|part| part.split(|letter: char| !letter.is_alphanumeric() && letter != '_'));
    let verb = found.find(|word| VERBS_OF_PEOPLE.contains(&word.to_lowercase().as_str()))?;
    let message = format!("`{verb}` in a {place}: programs return, report, send, request, require");
    Some(Finding::at_line(&file.path, line, message))
}

/// Finds `VERBS_OF_PEOPLE` in string literals. Skips tests, whose strings are data rather than messages.
fn messages<'a>(file: &'a File, source: &'a Source) -> impl Iterator<Item = Finding> + 'a {
    let lines = source.literals().lines().enumerate();
    lines
        .filter(|(index, _)| !file.is_test() && !source.is_test_line(index + 1))
        .filter_map(|(index, text)| verbs_of_people(file, index + 1, text, "message"))
}

/// Finds declared names that contain one of `VERBS_OF_PEOPLE` or begin with a question word.
fn names(file: &File, source: &Source) -> Vec<Finding> {
    const DECLARATIONS: &[&str] = &[
        "const", "enum", "fn", "mod", "static", "struct", "trait", "type",
    ];
    let tokens = source.tokens();
    let declared = tokens.windows(2).filter_map(|pair| match pair {
        [keyword, name] if DECLARATIONS.contains(&keyword.text) => Some(name),
        _ => None,
    });
    let mut found = Vec::new();
    for name in declared {
        let words = words(name.text);
        let is_question = words
            .first()
            .is_some_and(|first| QUESTION_WORDS.contains(&first.as_str()));
        if is_question
            || words
                .iter()
                .any(|word| VERBS_OF_PEOPLE.contains(&word.as_str()))
        {
            let message = format!(
                "`{}`: name the action or the thing by its usual technical term",
                name.text
            );
            found.push(Finding::at_line(&file.path, name.line, message));
        }
    }
    found
}

/// Finds doc comments of one line that contain only words of the item's declaration.
fn repetitions(file: &File, source: &Source) -> Vec<Finding> {
    let comments: Vec<&str> = source.comments().lines().collect();
    let code: Vec<&str> = source.code().lines().collect();
    let is_doc = |index: usize| {
        comments
            .get(index)
            .is_some_and(|line| line.trim_start().starts_with("///"))
    };
    let mut found = Vec::new();
    for (index, comment) in comments.iter().enumerate() {
        let is_alone =
            is_doc(index) && !is_doc(index + 1) && !index.checked_sub(1).is_some_and(is_doc);
        let item = code
            .iter()
            .skip(index + 1)
            .find(|line| !line.trim_start().starts_with("#[") && !line.trim().is_empty());
        let (true, Some(item)) = (is_alone, item) else {
            continue;
        };
        let name: BTreeSet<String> = item
            .split(|letter: char| !letter.is_alphanumeric() && letter != '_')
            .flat_map(words)
            .map(|word| stem(&word))
            .collect();
        let prose = comment.trim().trim_start_matches('/').to_lowercase();
        let mut said = prose
            .split(|letter: char| !letter.is_alphanumeric())
            .filter(|word| !word.is_empty() && !FILLERS.contains(word));
        if said.all(|word| name.contains(&stem(word))) {
            let message = "repeats the name: delete it, or write the unit, the range or the reason"
                .to_owned();
            found.push(Finding::at_line(&file.path, index + 1, message));
        }
    }
    found
}

/// Returns a word without its plural ending.
fn stem(word: &str) -> String {
    word.strip_suffix('s').unwrap_or(word).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(path: &str, text: &str) -> usize {
        check(&Tree::made_of(&[(path, text)])).len()
    }

    fn in_rust(text: &str) -> usize {
        findings("crates/a/src/lib.rs", text)
    }

    #[test]
    fn doc_comment_that_opens_with_question_word_is_found() {
        for word in QUESTION_WORDS {
            assert_eq!(
                in_rust(&format!("/// {word} of it.\nfn f() {{}}\n")),
                1,
                "{word}"
            );
        }
        assert_eq!(in_rust("/// So many lines fit.\nconst A: u8 = 1;\n"), 1);
        assert_eq!(
            in_rust("/// Limit of lines, and\n/// what follows.\nconst A: u8 = 1;\n"),
            0
        );
        assert_eq!(in_rust("// Where nothing is left, stop.\n"), 0);
        assert_eq!(
            findings("proto/a.proto", "// What is sent.\nmessage A {}\n"),
            1
        );
        assert_eq!(
            findings("tests/a.sh", "#!/bin/sh\n# Whose turn it is.\n"),
            1
        );
    }

    #[test]
    fn verb_of_people_is_found_in_comments_messages_and_names() {
        assert_eq!(in_rust("// The node says no.\n"), 1);
        assert_eq!(in_rust("// The call `tell` returns.\n"), 0);
        assert_eq!(in_rust("let a = \"the node was told\";\n"), 1);
        assert_eq!(in_rust("fn tell_nodes() {}\n"), 1);
        assert_eq!(in_rust("struct AskedSettings;\n"), 1);
        assert_eq!(in_rust("// An unknown key.\nlet known = 1;\n"), 0);
        assert_eq!(findings("crates/a/tests/all.rs", "let a = \"say\";\n"), 0);
    }

    #[test]
    fn function_named_by_question_is_found() {
        assert_eq!(in_rust("fn who_is_late_is_left_out() {}\n"), 1);
        assert_eq!(in_rust("fn late_shard_is_left_out() {}\n"), 0);
    }

    #[test]
    fn doc_comment_that_repeats_the_name_is_found() {
        assert_eq!(in_rust("/// The key.\npub key: ObjectKey,\n"), 1);
        assert_eq!(
            in_rust("/// The object's key.\n#[serde(default)]\npub key: ObjectKey,\n"),
            1
        );
        assert_eq!(
            in_rust("/// The key, up to 1,024 bytes.\npub key: ObjectKey,\n"),
            0
        );
        assert_eq!(
            in_rust("/// The key.\n///\n/// Never empty.\npub key: ObjectKey,\n"),
            0
        );
    }
}
