//! Checks that the manual can be read in a terminal, and has no example that would reach Amazon.

use super::markdown;
use crate::tidy::tree::File;
use crate::tidy::{Finding, Tree};

const README: &str = "README.md";

/// Maximum length of the README: a newcomer reads one screen or two, and finds the rest in `docs/`.
const README_LINES: usize = 120;

/// Maximum width of prose. The packages ship the pages as they are.
const COLUMNS: usize = 100;

/// Checks the README and the pages in `docs/`.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let files = tree.files().iter();
    let pages: Vec<&File> = files
        .filter(|file| file.path == README || file.path.starts_with("docs/"))
        .filter(|file| markdown::is_page(&file.path))
        .collect();
    let mut found = Vec::from_iter(readme_length(tree));
    for page in pages {
        found.extend(wide_lines(page));
        found.extend(commands_without_endpoint(page));
    }
    found
}

fn readme_length(tree: &Tree) -> Option<Finding> {
    let lines = tree.file(README)?.text.lines().count();
    (lines > README_LINES).then(|| {
        let message =
            format!("{lines} lines, the limit is {README_LINES}: move reference text to docs/");
        Finding::at(README, message)
    })
}

fn wide_lines(page: &File) -> impl Iterator<Item = Finding> {
    markdown::prose(&page.text)
        .filter(|line| line.text.chars().count() > COLUMNS)
        .filter(|line| !line.text.trim_start().starts_with('|') && !is_lone_link(line.text))
        .map(|line| {
            let message = format!("wider than {COLUMNS} columns: wrap it");
            Finding::at_line(&page.path, line.number, message)
        })
}

/// Returns whether a line has one link or picture, and no words beside it.
fn is_lone_link(line: &str) -> bool {
    let before = line.split_once('[').map(|(before, _)| before);
    let after = line.split_once("](");
    let after = after.and_then(|(_, rest)| Some(rest.split_once(')')?.1));
    [before, after]
        .iter()
        .all(|text| text.is_some_and(|text| !text.contains(char::is_alphabetic)))
}

/// Finds calls of the AWS CLI without `--endpoint-url`. Some versions ignore `AWS_ENDPOINT_URL`, and would send
/// the request to Amazon.
fn commands_without_endpoint(page: &File) -> Vec<Finding> {
    let mut found = Vec::new();
    let mut command = String::new();
    let lines = markdown::lines(&page.text).into_iter();
    for line in lines.filter(|line| line.language == Some("sh")) {
        command.push(' ');
        command.push_str(line.text);
        if line.text.ends_with('\\') {
            continue;
        }
        let code = command.split(" # ").next().unwrap_or_default();
        let words: Vec<&str> = code.split([' ', '(', ';', '|']).collect();
        let mut calls = words.split(|word| *word == "aws").skip(1);
        if calls.any(lacks_endpoint) {
            let message = "`aws` without `--endpoint-url` would call Amazon".to_owned();
            found.push(Finding::at_line(&page.path, line.number, message));
        }
        command.clear();
    }
    found
}

fn lacks_endpoint(arguments: &[&str]) -> bool {
    let is_local = matches!(arguments.first(), None | Some(&("configure" | "--version")));
    !is_local && !arguments.contains(&"--endpoint-url")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(path: &str, text: &str) -> usize {
        check(&Tree::made_of(&[(path, text)])).len()
    }

    #[test]
    fn long_readme_is_found() {
        assert_eq!(findings(README, &"line\n".repeat(README_LINES)), 0);
        assert_eq!(findings(README, &"line\n".repeat(README_LINES + 1)), 1);
    }

    #[test]
    fn wide_prose_is_found() {
        let full = "é".repeat(COLUMNS);
        for (text, expected) in [
            (full.clone(), 0),
            (format!("| {full} |"), 0),
            (format!("```text\n{full}.\n```"), 0),
            (format!("- [{full}](a.md)."), 0),
            (format!("{full}."), 1),
            (format!("See [{full}](a.md)."), 1),
            (format!("[{full}](a.md), [b](b.md)"), 1),
        ] {
            assert_eq!(findings("docs/a.md", &text), expected, "{text}");
        }
        assert_eq!(findings("tests/README.md", &format!("{full}.")), 0);
    }

    #[test]
    fn aws_command_without_endpoint_is_found() {
        for (commands, expected) in [
            ("aws --endpoint-url \"$S3\" s3 ls", 0),
            ("aws s3 ls \\\n  --endpoint-url \"$S3\"", 0),
            ("aws configure set region us-east-1", 0),
            ("# aws s3 ls\nls # or aws s3 ls", 0),
            ("aws s3 ls", 1),
            ("URL=$(aws s3 presign s3://a/b)", 1),
            ("aws --endpoint-url \"$S3\" s3 ls | aws s3 cp - s3://a/b", 1),
            ("aws s3 ls\naws --endpoint-url \"$S3\" s3 ls", 1),
        ] {
            let page = format!("```sh\n{commands}\n```\n");
            assert_eq!(findings("docs/a.md", &page), expected, "{commands}");
        }
        assert_eq!(findings("docs/a.md", "```text\naws s3 ls\n```\n"), 0);
    }
}
