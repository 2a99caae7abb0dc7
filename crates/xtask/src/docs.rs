//! Tables in `docs/` that are generated from the code and from test results.

use std::fmt::Write as _;

use cairn_runtime::metrics::{MetricKind, TABLE};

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

/// Table of S3 operations.
pub const OPERATIONS: GeneratedTable = GeneratedTable {
    page: "docs/reference/s3-compatibility.md",
    begin: "<!-- operations:begin -->",
    end: "<!-- operations:end -->",
};

/// Results of the public S3 test suite, by category.
pub const TEST_SUITE: GeneratedTable = GeneratedTable {
    page: "docs/reference/s3-compatibility.md",
    begin: "<!-- compatibility:begin -->",
    end: "<!-- compatibility:end -->",
};

/// Table of metrics with their types and meanings.
pub const METRICS: GeneratedTable = GeneratedTable {
    page: "docs/operate/monitoring.md",
    begin: "<!-- metrics:begin -->",
    end: "<!-- metrics:end -->",
};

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

/// Formats the table of S3 operations as Markdown.
pub fn operations() -> String {
    cairn_s3::operations::compatibility_markdown()
}

/// Formats the table of metrics as Markdown.
pub fn metrics() -> String {
    let mut text = "| metric | type | meaning |\n|---|---|---|\n".to_owned();
    for row in TABLE {
        let kind = match row.kind {
            MetricKind::Counter => "counter",
            MetricKind::Gauge => "gauge",
            MetricKind::Seconds => "histogram, seconds",
        };
        writeln!(text, "| `{}` | {kind} | {} |", row.name, row.help)
            .expect("writing to a string does not fail");
    }
    text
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
        assert!(operations().contains("PutObject"));
        assert!(metrics().contains("| `cairn_http_connections` | gauge | "));
    }
}
