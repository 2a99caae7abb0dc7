//! Checks that the glossary gives each term one meaning.

use std::collections::BTreeMap;

use super::markdown;
use crate::tidy::{Finding, Tree};

const GLOSSARY: &str = "docs/development/glossary.md";

/// First cell of the header of each table.
const HEADER: &str = "term";

/// Finds the terms that are defined more than once, in the same table or in different ones.
pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let text = tree.file(GLOSSARY).map_or("", |file| file.text.as_str());
    let mut defined = BTreeMap::new();
    let mut found = Vec::new();
    for line in markdown::prose(text) {
        for term in terms(line.text) {
            if let Some(earlier) = defined.insert(term.clone(), line.number) {
                let message =
                    format!("`{term}` is also defined in line {earlier}: rename one of the two");
                found.push(Finding::at_line(GLOSSARY, line.number, message));
            }
        }
    }
    found
}

/// Returns the terms in the first cell of a table's row, in lower case. A qualifier in parentheses does not make
/// another term, so it is left out.
fn terms(line: &str) -> Vec<String> {
    let cell = line.strip_prefix('|').and_then(|row| row.split('|').next());
    cell.unwrap_or_default()
        .split(',')
        .map(|term| term.split_once('(').map_or(term, |(word, _)| word))
        .map(|term| term.trim_matches(|letter: char| !letter.is_alphanumeric()))
        .map(str::to_lowercase)
        .filter(|term| !term.is_empty() && term != HEADER)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn term_with_two_definitions_is_found() {
        let header = "| term | meaning |\n|---|---|\n";
        for (term, expected) in [
            ("narrow blob", 0),
            ("blob", 1),
            ("*Blob*", 1),
            ("blob (of a backup)", 1),
            ("pack, blob", 1),
        ] {
            let page = format!("{header}| blob | bytes |\n\n{header}| {term} | blob |\n");
            let tree = Tree::made_of(&[(GLOSSARY, page.as_str())]);
            assert_eq!(check(&tree).len(), expected, "{term}");
        }
    }
}
