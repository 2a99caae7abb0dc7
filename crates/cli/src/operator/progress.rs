//! Progress of long work on standard error.

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use cairn_admin_api::printable;
use cairn_admin_api::units::{Seconds, Size};
use cairn_census::reports::Obstacle;

use super::report_line;

/// Shortest time between two lines of progress if standard error is not a terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(5);

/// Length of the past over which the rate is averaged.
const RATE_INTERVAL: Duration = Duration::from_mins(1);

/// Number of characters in the bar.
const BAR_LEN: usize = 20;

/// Unit in which work is counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    Bytes,
    /// Things with this name in the plural, such as `shards`.
    Items(&'static str),
}

/// State of unfinished work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Progress {
    /// Amount that is left.
    pub(super) left: u64,
    /// Whole amount, or 0 to use the largest `left` that this command has seen.
    pub(super) total: u64,
    pub(super) unit: Unit,
    /// Remark for the end of the line, such as the reason for a delay; may be empty.
    pub(super) note: String,
}

impl Progress {
    /// Describes work whose whole amount is not known.
    pub(super) fn left(left: u64, unit: Unit, note: impl Into<String>) -> Self {
        let total = 0;
        let note = note.into();
        Self {
            left,
            total,
            unit,
            note,
        }
    }
}

/// Progress on standard error: one line with a bar on a terminal, otherwise a line every few seconds.
pub(super) struct ProgressDisplay<'a> {
    label: &'a str,
    is_terminal: bool,
    /// Recent times with the amount that was done by then, the oldest first.
    samples: VecDeque<(Duration, u64)>,
    largest_left: u64,
    /// Time and content of the last line.
    shown: Option<(Duration, Progress)>,
}

impl<'a> ProgressDisplay<'a> {
    pub(super) fn new(label: &'a str) -> Self {
        Self {
            label,
            is_terminal: io::stderr().is_terminal(),
            samples: VecDeque::new(),
            largest_left: 0,
            shown: None,
        }
    }

    pub(super) fn show(&mut self, progress: &Progress, now: Duration) {
        let line = printable::line(&self.describe(progress, now));
        if self.is_terminal {
            // Line wrapping is off meanwhile, so that the next line replaces all of this one.
            write_stderr(&format!("\r\x1b[2K\x1b[?7l{line}\x1b[?7h"));
            return;
        }
        let is_due = self.shown.as_ref().is_none_or(|(time, shown)| {
            let pause = if shown == progress {
                RATE_INTERVAL
            } else {
                LINE_INTERVAL
            };
            now >= *time + pause
        });
        if is_due {
            write_line(&line);
            self.shown = Some((now, progress.clone()));
        }
    }

    /// Records a sample and returns its line.
    fn describe(&mut self, progress: &Progress, now: Duration) -> String {
        let total = match progress.total {
            0 => {
                self.largest_left = self.largest_left.max(progress.left);
                self.largest_left
            }
            total => total.max(progress.left),
        };
        let done = total - progress.left;
        self.samples
            .retain(|(time, earlier)| *time + RATE_INTERVAL >= now && *earlier <= done);
        if total > 0 {
            self.samples.push_back((now, done));
        }
        let amount = |count: u64| match progress.unit {
            Unit::Bytes => Size(count).to_string(),
            Unit::Items(name) if count == 1 => format!("1 {}", name.trim_end_matches('s')),
            Unit::Items(name) => format!("{count} {name}"),
        };
        let mut parts = Vec::new();
        if total > 0 {
            let mut part = String::new();
            if self.is_terminal {
                let filled = usize::try_from(scale(BAR_LEN as u64, done, total)).unwrap_or(BAR_LEN);
                let _ = write!(part, "[{:BAR_LEN$}] ", "#".repeat(filled));
            }
            let percent = scale(100, done, total);
            parts.push(format!("{part}{percent} % of {}", amount(total)));
        }
        let (since, done_before) = self.samples.front().copied().unwrap_or((now, done));
        let gained = done.saturating_sub(done_before);
        let millis = cairn_runtime::millis(now.saturating_sub(since));
        if gained > 0 && millis > 0 {
            parts.push(format!("{}/s", amount(scale(1000, gained, millis))));
            let seconds = scale(millis, progress.left, gained).div_ceil(1000);
            // The first seconds of a work show little of its rate.
            if gained >= total / 20 || now.saturating_sub(since) >= RATE_INTERVAL / 2 {
                parts.push(format!("{} left", time_left(seconds)));
            }
        }
        parts.extend((!progress.note.is_empty()).then(|| progress.note.clone()));
        if parts.is_empty() {
            parts.push("waiting".to_owned());
        }
        format!("{}: {}", self.label, parts.join(", "))
    }
}

impl Drop for ProgressDisplay<'_> {
    fn drop(&mut self) {
        clear_line();
    }
}

/// Removes the progress from a terminal, so that other output begins on an empty line.
pub(super) fn clear_line() {
    if io::stderr().is_terminal() {
        write_stderr("\r\x1b[2K");
    }
}

/// Writes a line that stays, in place of the progress.
pub(super) fn write_line(line: &str) {
    clear_line();
    report_line(line);
}

/// Returns `value * numerator / denominator`, for a denominator above 0.
fn scale(value: u64, numerator: u64, denominator: u64) -> u64 {
    let scaled = u128::from(value) * u128::from(numerator) / u128::from(denominator);
    u64::try_from(scaled).unwrap_or(u64::MAX)
}

fn time_left(seconds: u64) -> String {
    match seconds {
        0..7200 => Seconds(seconds).to_string(),
        _ => format!("{} h {} min", seconds / 3600, seconds % 3600 / 60),
    }
}

/// Returns the reason why repair and moves make no progress, or an empty text.
pub(super) fn delay_note(is_paused: bool, stuck: &[Obstacle]) -> String {
    match stuck.first() {
        _ if is_paused => "paused by an operator".to_owned(),
        Some(Obstacle { reason, advice }) => format!("{reason}: {advice}"),
        None => String::new(),
    }
}

fn write_stderr(text: &str) {
    // A closed standard error is no reason to stop waiting.
    let _ = io::stderr().write_all(text.as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(left: u64) -> Progress {
        Progress {
            left,
            total: 0,
            unit: Unit::Bytes,
            note: String::new(),
        }
    }

    #[test]
    fn line_has_share_rate_and_time_left() {
        let mut display = ProgressDisplay::new("drain");
        display.is_terminal = false;
        let first = display.describe(&bytes(400 << 20), Duration::ZERO);
        assert_eq!(first, "drain: 0 % of 400.0 MiB");
        let second = display.describe(&bytes(300 << 20), Duration::from_secs(10));
        assert_eq!(second, "drain: 25 % of 400.0 MiB, 10.0 MiB/s, 30 s left");
    }

    #[test]
    fn slow_start_has_no_time_left() {
        let mut display = ProgressDisplay::new("backup");
        display.describe(&bytes(400 << 20), Duration::ZERO);
        let line = display.describe(&bytes(399 << 20), Duration::from_secs(5));
        assert!(!line.contains("left"), "{line}");
    }
}
