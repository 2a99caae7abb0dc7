//! Tables in `docs/` that are generated from the code and from test results.

use cairn_runtime::metrics::{MetricKind, MetricRow, TABLE};

mod s3_operations;
mod settings;

pub use s3_operations::operations;
pub use settings::{SETTINGS_PAGE, with_settings};

/// Width at which the manual's prose is wrapped.
const COLUMNS: usize = 100;

/// A table in a page of the manual, between two markers.
#[derive(Debug, Clone, Copy)]
pub struct GeneratedTable {
    /// Path of the page from the root of the repository.
    pub page: &'static str,
    /// Marker before the table.
    pub begin: &'static str,
    /// Marker after the table.
    pub end: &'static str,
}

/// Implemented S3 operations with their permissions, and the missing ones.
pub const OPERATIONS: GeneratedTable = GeneratedTable {
    page: "docs/reference/s3-compatibility.md",
    begin: "<!-- operations:begin -->",
    end: "<!-- operations:end -->",
};

/// Request and permission of each S3 operation that has a handler. Tests generate their cases from it.
pub const REQUESTS: GeneratedTable = GeneratedTable {
    page: "tests/conformance/OPERATIONS.md",
    ..OPERATIONS
};

/// Result of the public S3 test suite.
pub const TEST_SUITE: GeneratedTable = GeneratedTable {
    page: "docs/reference/s3-compatibility.md",
    begin: "<!-- compatibility:begin -->",
    end: "<!-- compatibility:end -->",
};

/// List of metrics with their meanings.
pub const METRICS: GeneratedTable = GeneratedTable {
    page: "docs/reference/metrics.md",
    begin: "<!-- metrics:begin -->",
    end: "<!-- metrics:end -->",
};

/// Parts that the server prints, each with its argument for `cairn reference`. Linking their crates would make this
/// tool as slow to build as the server. So a test of `cairn-cli`, not `tidy`, checks that they are current.
pub const PRINTED_BY_SERVER: [(&str, GeneratedTable); 2] = [
    (
        "commands",
        GeneratedTable {
            page: "docs/reference/commands.md",
            begin: "<!-- commands:begin -->",
            end: "<!-- commands:end -->",
        },
    ),
    (
        "findings",
        GeneratedTable {
            page: "docs/reference/findings.md",
            begin: "<!-- findings:begin -->",
            end: "<!-- findings:end -->",
        },
    ),
];

impl GeneratedTable {
    /// Returns `text` with `table` inserted between the markers, replacing the old table. Returns `None`
    /// unless each marker occurs exactly once, with `begin` before `end`.
    pub fn fill(self, text: &str, table: &str) -> Option<String> {
        let Self { begin, end, .. } = self;
        let (before, rest) = text.split_once(begin)?;
        let (old, after) = rest.split_once(end)?;
        if old.contains(begin) || after.contains(begin) || after.contains(end) {
            return None;
        }
        let table = table.trim();
        Some(format!("{before}{begin}\n{table}\n{end}{after}"))
    }
}

/// Formats the table of S3 requests as Markdown.
pub fn requests() -> String {
    cairn_s3::operations::compatibility_markdown()
}

/// Formats the list of metrics as Markdown. The page explains how a name shows counters and gauges.
pub fn metrics() -> String {
    let item = |row: &MetricRow| match row.kind {
        MetricKind::Counter | MetricKind::Gauge => format!("`{}`: {}", row.name, row.help),
        MetricKind::Seconds | MetricKind::CoarseSeconds => {
            format!("`{}` (histogram): {}", row.name, row.help)
        }
    };
    TABLE.iter().map(|row| list_item(&item(row))).collect()
}

/// Wraps each line of Markdown at the width of the manual, except for the rows of tables.
pub fn wrap_prose(markdown: &str) -> String {
    let mut text = String::new();
    for line in markdown.lines() {
        if line.starts_with('|') {
            text.push_str(line);
            text.push('\n');
        } else {
            text.push_str(&wrap(line, ""));
        }
    }
    text
}

/// Formats an item of a Markdown list, wrapped at [`COLUMNS`].
fn list_item(text: &str) -> String {
    wrap(&format!("- {text}"), "  ")
}

/// Wraps text at [`COLUMNS`], with `indent` before each further line and a line break at the end.
fn wrap(text: &str, indent: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < COLUMNS => {
                line.push(' ');
                line.push_str(word);
            }
            Some(_) => lines.push(format!("{indent}{word}")),
            None => lines.push(word.to_owned()),
        }
    }
    lines.join("\n") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filling_a_table_twice_changes_nothing() {
        let GeneratedTable { begin, end, .. } = OPERATIONS;
        let page = format!("# Cairn\n{begin}\nold\n{end}\nMore.\n");

        let written = OPERATIONS.fill(&page, "| new |\n").unwrap();

        assert_eq!(
            written,
            format!("# Cairn\n{begin}\n| new |\n{end}\nMore.\n")
        );
        assert_eq!(OPERATIONS.fill(&written, "| new |\n").unwrap(), written);
    }

    #[test]
    fn page_with_missing_or_repeated_marks_is_rejected() {
        let GeneratedTable { begin, end, .. } = OPERATIONS;
        for page in [
            String::new(),
            format!("{begin} only"),
            format!("{end} {begin}"),
            format!("{begin} {end} {begin}"),
            format!("{begin} {begin} {end}"),
            format!("{begin} {end} {end}"),
        ] {
            assert_eq!(OPERATIONS.fill(&page, "table"), None, "{page}");
        }
    }

    #[test]
    fn tables_contain_operations_and_metrics() {
        assert!(requests().contains("| PutObject | "));
        assert!(metrics().contains("- `cairn_http_connections`: Open connections"));
    }

    #[test]
    fn long_list_item_continues_indented() {
        let word = "x".repeat(COLUMNS - 4);

        assert_eq!(
            list_item(&format!("{word} a b")),
            format!("- {word} a\n  b\n")
        );
    }

    #[test]
    fn prose_is_wrapped_but_rows_are_not() {
        let word = "x".repeat(COLUMNS);

        assert_eq!(
            wrap_prose(&format!("{word} a\n\n| {word} |\n")),
            format!("{word}\na\n\n| {word} |\n")
        );
    }

    #[test]
    fn only_names_of_counters_end_in_total() {
        for row in TABLE {
            let is_counter = row.kind == MetricKind::Counter;
            assert_eq!(row.name.ends_with("_total"), is_counter, "{}", row.name);
        }
    }
}
