//! Difference between two documents, line by line.

use std::time::Duration;

use askama::Template;
use similar::{ChangeTag, TextDiff};

use crate::text;

/// Time after which the comparison settles for a difference that is correct, but not the shortest.
const COMPARISON_TIMEOUT: Duration = Duration::from_millis(20);

/// Number of unchanged lines before and after each change.
const CONTEXT_LINES: usize = 6;

/// Changed lines with their surroundings.
#[derive(Template)]
#[template(path = "settings/difference.html")]
pub(crate) struct Difference {
    hunks: Vec<Vec<(ChangeTag, String)>>,
}

impl Difference {
    pub(crate) fn new(before: &str, after: &str) -> Self {
        let compared = TextDiff::configure()
            .timeout(COMPARISON_TIMEOUT)
            .diff_lines(before, after);
        let hunks = compared
            .grouped_ops(CONTEXT_LINES)
            .into_iter()
            .map(|group| {
                let changes = group
                    .iter()
                    .flat_map(|operation| compared.iter_changes(operation));
                changes
                    .map(|change| (change.tag(), visible(change.value())))
                    .collect()
            });
        Self {
            hunks: hunks.collect(),
        }
    }
}

/// Marks the invisible characters of a line, but not its indentation.
fn visible(line: &str) -> String {
    let content = line.trim_start_matches(' ');
    " ".repeat(line.len() - content.len())
        + &crate::format::name(content.trim_end_matches(['\r', '\n']))
}
