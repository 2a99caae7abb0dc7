//! Difference between two documents, line by line.

use std::time::Duration;

use askama::Template;
use similar::algorithms::myers::diff_deadline_raw;
use similar::algorithms::{Capture, Compact, Replace};
use similar::{ChangeTag, DiffableStr, group_diff_ops};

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
        let [old, new] = [before, after].map(str::tokenize_lines);
        // `TextDiff` chooses its algorithm at run time, and so adds 2 MB of code to the binary.
        let mut compared = Compact::new(Replace::new(Capture::new()), &old, &new);
        let deadline = Some(cairn_runtime::timer_now().into_std() + COMPARISON_TIMEOUT);
        let old_range = 0..old.len();
        let new_range = 0..new.len();
        let Ok(()) = diff_deadline_raw(&mut compared, &old, old_range, &new, new_range, deadline);
        let operations = compared.into_inner().into_inner().into_ops();
        let hunks = group_diff_ops(operations, CONTEXT_LINES)
            .into_iter()
            .map(|group| {
                let changes = group
                    .iter()
                    .flat_map(|operation| operation.iter_changes(&old, &new));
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
