//! Writes each event as one printable line, so that a user's text in a field can neither forge a line nor act on a
//! terminal.

use std::io::{self, Write};

use super::{LogFormat, LogOutput};
use crate::printable;

/// Writer that gets one whole event, with its line feed, in each call.
pub(super) struct EventWriter {
    pub(super) format: LogFormat,
    pub(super) output: LogOutput,
}

impl Write for EventWriter {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let line = printable_line(self.format, &String::from_utf8_lossy(event));
        match self.output {
            LogOutput::Stderr => io::stderr().write_all(line.as_bytes())?,
            LogOutput::Stdout => io::stdout().write_all(line.as_bytes())?,
        }
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        // Standard output is flushed by the line feed, and standard error has no buffer.
        Ok(())
    }
}

fn printable_line(format: LogFormat, event: &str) -> String {
    let event = event.trim_end_matches('\n');
    let mut line = match format {
        LogFormat::Text => printable::line(event),
        LogFormat::Json => printable::json(event),
    };
    line.push('\n');
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_stays_one_line_without_control_characters() {
        assert_eq!(
            printable_line(LogFormat::Text, "key=a\nERROR \u{9b}\n"),
            "key=a⟨U+000A⟩ERROR ⟨U+009B⟩\n"
        );
        assert_eq!(
            printable_line(LogFormat::Json, "{\"key\":\"\u{202e}\"}\n"),
            "{\"key\":\"\\u202e\"}\n"
        );
    }
}
