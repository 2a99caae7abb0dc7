//! Text output of results.

use std::fmt;

/// Result of the admin API with a text for terminals.
pub(crate) trait Text {
    /// Writes the text.
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result;

    /// Returns the text.
    fn text(&self) -> String {
        fmt::from_fn(|f| self.write(f)).to_string()
    }
}

/// Formats a table with aligned columns. Empty cells are shown as dashes, so that scripts can split each line
/// at white space.
pub(crate) fn table<T, const N: usize>(
    head: [&str; N],
    rows: &[T],
    cells: impl Fn(&T) -> [String; N],
) -> String {
    let dashed = |cell: String| {
        if cell.is_empty() {
            "-".to_owned()
        } else {
            cell
        }
    };
    let mut lines = vec![head.map(str::to_owned)];
    lines.extend(rows.iter().map(|row| cells(row).map(dashed)));
    let mut widths = [0; N];
    for line in &lines {
        for (width, cell) in widths.iter_mut().zip(line) {
            *width = (*width).max(cell.chars().count());
        }
    }
    let mut text = String::new();
    for line in lines {
        let padded = line.iter().zip(widths);
        let padded: Vec<String> = padded
            .map(|(cell, width)| format!("{cell:width$}"))
            .collect();
        text.push_str(padded.join("  ").trim_end());
        text.push('\n');
    }
    text
}
