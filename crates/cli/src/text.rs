//! Text output of results.

use std::fmt;
use std::io::{self, Write};

use anyhow::{Context, Result};
use cairn_admin_api::printable;

/// Result of the admin API with a text for terminals.
pub(crate) trait Text {
    /// Writes the text.
    fn write(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result;

    /// Returns the text.
    fn text(&self) -> String {
        fmt::from_fn(|f| self.write(f)).to_string()
    }
}

/// Table with aligned columns. Empty cells are shown as dashes, so that scripts can split each line at white space.
pub(crate) struct Table<'a, T> {
    rows: &'a [T],
    /// Header line and one line per row, with the columns so far.
    lines: Vec<String>,
}

impl<'a, T> Table<'a, T> {
    pub(crate) fn of(rows: &'a [T]) -> Self {
        let lines = vec![String::new(); rows.len() + 1];
        Self { rows, lines }
    }

    pub(crate) fn column<C: ToString>(self, head: &str, cell: impl Fn(&'a T) -> C) -> Self {
        self.optional(head, |row| Some(cell(row)))
    }

    /// Adds a column in which some rows have no value.
    pub(crate) fn optional<C: ToString>(
        mut self,
        head: &str,
        cell: impl Fn(&'a T) -> Option<C>,
    ) -> Self {
        let mut cells = vec![head.to_owned()];
        for row in self.rows {
            let text = cell(row).map(|cell| printable::line(&cell.to_string()));
            cells.push(text.filter(|text| !text.is_empty()).unwrap_or("-".into()));
        }
        let width = cells.iter().map(|cell| cell.chars().count()).max();
        let width = width.unwrap_or(0);
        for (line, cell) in self.lines.iter_mut().zip(cells) {
            *line = format!("{line}{cell:width$}  ");
        }
        self
    }

    /// Adds a column only if `is_shown` holds.
    pub(crate) fn column_if<C: ToString>(
        self,
        is_shown: bool,
        head: &str,
        cell: impl Fn(&'a T) -> C,
    ) -> Self {
        if is_shown {
            self.column(head, cell)
        } else {
            self
        }
    }

    /// Returns the lines, each with its line break.
    pub(crate) fn finish(self) -> String {
        let lines = self.lines.iter();
        lines.flat_map(|line| [line.trim_end(), "\n"]).collect()
    }
}

/// Writes the printable form of a text to standard output. Returns `false` if the reader, such as `head`, has closed
/// the pipe early. That must not change the command's exit code.
pub(crate) fn write_stdout(text: impl AsRef<str>) -> Result<bool> {
    write_exactly(&printable::text(text.as_ref()))
}

/// Like [`write_stdout`], but clears the terminal first.
pub(crate) fn write_screen(text: &str) -> Result<bool> {
    write_exactly(&format!("\x1b[H\x1b[2J{}", printable::text(text)))
}

fn write_exactly(text: &str) -> Result<bool> {
    match io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
        written => written
            .map(|()| true)
            .context("cannot write to standard output"),
    }
}
