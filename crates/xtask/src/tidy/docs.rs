//! Checks the manual: generated tables must be current, links must point to existing files, and the README
//! must stay short.

use super::{Finding, Tree};
use crate::compatibility::{self, Compatibility};
use crate::docs::{self, GeneratedTable};

const README: &str = "README.md";

/// Maximum length of the README: a newcomer reads one screen or two, and finds the rest in `docs/`.
const README_LINES: usize = 120;

/// Checks the pages of the manual.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = generated_tables(tree);
    found.extend(readme_length(tree));
    found.extend(links(tree));
    found
}

fn generated_tables(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    found.extend(outdated(tree, docs::OPERATIONS, &docs::operations()));
    found.extend(outdated(tree, docs::METRICS, &docs::metrics()));
    let text = |path| tree.file(path).map_or("", |file| file.text.as_str());
    let results = (text(compatibility::PUBLISHED), text(compatibility::RESULTS));
    match Compatibility::read(results.0, results.1) {
        None => found.push(Finding::at(
            compatibility::RESULTS,
            format!(
                "this file or {} is missing, or is not a table of test results",
                compatibility::PUBLISHED
            ),
        )),
        Some(read) => {
            found.extend(outdated(tree, docs::TEST_SUITE, &read.summary()));
            if text(compatibility::PAGE) != read.page() {
                let message = "out of date: run `xtask docs`".to_owned();
                found.push(Finding::at(compatibility::PAGE, message));
            }
        }
    }
    found
}

fn outdated(tree: &Tree, place: GeneratedTable, table: &str) -> Option<Finding> {
    let GeneratedTable { page, begin, end } = place;
    let text = tree.file(page).map_or("", |file| file.text.as_str());
    let message = match place.fill(text, table) {
        None => format!("needs `{begin}` and `{end}` once each"),
        Some(current) if current != text => {
            format!("the table after `{begin}` is out of date: run `xtask docs`")
        }
        Some(_) => return None,
    };
    Some(Finding::at(page, message))
}

fn readme_length(tree: &Tree) -> Option<Finding> {
    let lines = tree.file(README)?.text.lines().count();
    (lines > README_LINES).then(|| {
        let message =
            format!("{lines} lines, the limit is {README_LINES}: move reference text to docs/");
        Finding::at(README, message)
    })
}

/// Finds relative links in Markdown files to files that do not exist.
fn links(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    let pages = tree.files().iter();
    for page in pages.filter(|file| {
        file.path
            .rsplit_once('.')
            .is_some_and(|(_, end)| end == "md")
    }) {
        for (index, line) in page.text.lines().enumerate() {
            let targets = line.split("](").skip(1);
            let targets = targets.filter_map(|rest| rest.split([')', '#']).next());
            for target in targets.filter(|target| !target.is_empty() && !target.contains(':')) {
                if !exists(tree, &resolve(&page.path, target)) {
                    let message = format!("link to `{target}`, which does not exist");
                    found.push(Finding::at_line(&page.path, index + 1, message));
                }
            }
        }
    }
    found
}

/// Resolves a link in `page` to a path relative to the repository root.
fn resolve(page: &str, target: &str) -> String {
    let mut path: Vec<&str> = page.split('/').collect();
    path.pop();
    for part in target.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                path.pop();
            }
            part => path.push(part),
        }
    }
    path.join("/")
}

fn exists(tree: &Tree, path: &str) -> bool {
    let folder = format!("{path}/");
    let mut files = tree.files().iter();
    files.any(|file| file.path == path || file.path.starts_with(&folder))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PUBLISHED: &str = "category\ttest\taws_2021\tcurrent_test\n";
    const RESULTS: &str = "test\tresult\treason\ntest_a\tpass\t\n";

    /// Returns the files of a manual whose generated tables are up to date.
    fn manual() -> Vec<(&'static str, String)> {
        let read = Compatibility::read(PUBLISHED, RESULTS).unwrap();
        let marks = |place: GeneratedTable| format!("{}{}\n", place.begin, place.end);
        let s3 = marks(docs::OPERATIONS) + &marks(docs::TEST_SUITE);
        let s3 = docs::OPERATIONS.fill(&s3, &docs::operations()).unwrap();
        let s3 = docs::TEST_SUITE.fill(&s3, &read.summary()).unwrap();
        let operations = marks(docs::METRICS);
        let operations = docs::METRICS.fill(&operations, &docs::metrics()).unwrap();
        vec![
            (docs::OPERATIONS.page, s3),
            (docs::METRICS.page, operations),
            (compatibility::PUBLISHED, PUBLISHED.to_owned()),
            (compatibility::RESULTS, RESULTS.to_owned()),
            (compatibility::PAGE, read.page()),
        ]
    }

    fn findings(files: &[(&str, String)]) -> usize {
        let files: Vec<(&str, &str)> = files
            .iter()
            .map(|(path, text)| (*path, text.as_str()))
            .collect();
        check(&Tree::made_of(&files)).len()
    }

    #[test]
    fn outdated_tables_are_found() {
        assert_eq!(findings(&manual()), 0);
        for (at, old, expected) in [
            (0, "PutObject", 1),
            (1, "cairn_http_connections", 1),
            (3, "pass", 2),
            (4, "test_a", 1),
        ] {
            let mut files = manual();
            let (_, text) = files.get_mut(at).unwrap();
            *text = text.replacen(old, "fail", 1);
            assert_eq!(findings(&files), expected, "{old}");
        }
    }

    #[test]
    fn missing_pages_are_found() {
        assert_eq!(check(&Tree::made_of(&[])).len(), 3);
    }

    #[test]
    fn long_readme_is_found() {
        let with_readme = |lines: usize| {
            let mut files = manual();
            files.push((README, "line\n".repeat(lines)));
            findings(&files)
        };

        assert_eq!(with_readme(README_LINES), 0);
        assert_eq!(with_readme(README_LINES + 1), 1);
    }

    #[test]
    fn broken_links_are_found() {
        let with_link = |link: &str| {
            let mut files = manual();
            files.push(("docs/a.md", format!("See [this]({link}).")));
            files.push(("crates/b/README.md", String::new()));
            findings(&files)
        };

        for link in [
            "a.md",
            "#part",
            "a.md#part",
            "../crates/b/README.md",
            "../crates/b",
            "https://example.com/x",
        ] {
            assert_eq!(with_link(link), 0, "{link}");
        }
        for link in ["b.md", "../a.md", "crates/b"] {
            assert_eq!(with_link(link), 1, "{link}");
        }
    }
}
