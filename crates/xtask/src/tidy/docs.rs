//! Checks the manual: generated tables must be current, links must hold, and pages must keep their form.

mod form;
mod glossary;
mod links;
mod markdown;

use super::{Finding, Tree};
use crate::compatibility::{self, Compatibility};
use crate::docs::{self, GeneratedTable};

/// Checks the pages of the manual.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut found = generated_tables(tree);
    found.extend(form::check(tree));
    found.extend(glossary::check(tree));
    found.extend(links::check(tree));
    found
}

fn generated_tables(tree: &Tree) -> Vec<Finding> {
    let mut found = Vec::new();
    found.extend(outdated(tree, docs::OPERATIONS, &docs::operations()));
    found.extend(outdated(tree, docs::REQUESTS, &docs::requests()));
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
            found.extend(outdated(tree, docs::TEST_SUITE, &read.headline()));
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
        let s3 = docs::TEST_SUITE.fill(&s3, &read.headline()).unwrap();
        let operations = marks(docs::METRICS);
        let operations = docs::METRICS.fill(&operations, &docs::metrics()).unwrap();
        let requests = marks(docs::REQUESTS);
        let requests = docs::REQUESTS.fill(&requests, &docs::requests()).unwrap();
        vec![
            (docs::OPERATIONS.page, s3),
            (docs::METRICS.page, operations),
            (compatibility::PUBLISHED, PUBLISHED.to_owned()),
            (compatibility::RESULTS, RESULTS.to_owned()),
            (compatibility::PAGE, read.page()),
            (docs::REQUESTS.page, requests),
        ]
    }

    fn findings(files: &[(&str, String)]) -> usize {
        let files: Vec<(&str, &str)> = files
            .iter()
            .map(|(path, text)| (*path, text.as_str()))
            .collect();
        generated_tables(&Tree::made_of(&files)).len()
    }

    #[test]
    fn outdated_tables_are_found() {
        assert_eq!(findings(&manual()), 0);
        for (at, old, expected) in [
            (0, "PutObject", 1),
            (1, "cairn_http_connections", 1),
            (3, "pass", 2),
            (4, "test_a", 1),
            (5, "PutObject", 1),
        ] {
            let mut files = manual();
            let (_, text) = files.get_mut(at).unwrap();
            *text = text.replacen(old, "fail", 1);
            assert_eq!(findings(&files), expected, "{old}");
        }
    }

    #[test]
    fn missing_pages_are_found() {
        assert_eq!(check(&Tree::made_of(&[])).len(), 4);
    }
}
