//! `--wait`: polls a server until its work is done, and shows the progress on standard error.

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use cairn_admin::peer::CommandError;
use cairn_admin::printable;
use cairn_admin::units::{Seconds, Size};
use cairn_census::reports::Obstacle;
use cairn_config::Period;
use cairn_runtime::SystemClock;
use clap::Args;
use http::StatusCode;

use super::{block_on, exit_code, report_line};

/// Pause between two requests.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Shortest time between two lines of progress if standard error is not a terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(5);

/// Time for which a wait goes on without any response, for example during a restart of the server.
pub(super) const OUTAGE_TIMEOUT: Duration = Duration::from_mins(10);

/// Time for which a first request is repeated while the cluster is unavailable.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// Length of the past over which the rate is averaged.
const RATE_INTERVAL: Duration = Duration::from_mins(1);

/// Number of characters in the bar.
const BAR_LEN: usize = 20;

/// Options of a command that starts or shows long work.
#[derive(Debug, Clone, Copy, Default, Args)]
pub(crate) struct WaitArguments {
    /// Wait until the work is done, and show its progress. Interrupting the command does not stop the work.
    #[arg(long)]
    pub(super) wait: bool,
    /// Longest wait, such as 90s or 2h. After it, the command exits with 2 and the work goes on [default: no
    /// limit].
    #[arg(long, value_name = "DURATION", requires = "wait")]
    pub(super) timeout: Option<Period>,
}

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

/// Last response of a wait.
pub(super) struct Waited<T> {
    pub(super) last: T,
    /// Whether `--timeout` ended the wait.
    pub(super) is_timed_out: bool,
}

impl<T> Waited<T> {
    /// Returns 2 if the wait timed out, otherwise 0.
    pub(super) fn exit_code(&self) -> ExitCode {
        exit_code(!self.is_timed_out)
    }
}

impl WaitArguments {
    /// Wait of a command that drives its work step by step.
    pub(super) const UNLIMITED: Self = Self {
        wait: true,
        timeout: None,
    };

    /// Calls `poll` once, or with `--wait` until `progress` returns `None`
    /// for the response. `label` begins each line of progress.
    ///
    /// `poll` must be safe to repeat. After its first success, a wait outlasts restarts of the server and
    /// elections.
    pub(super) fn follow<T>(
        &self,
        label: &str,
        mut poll: impl AsyncFnMut() -> Result<T, CommandError>,
        progress: impl Fn(&T) -> Option<Progress>,
    ) -> Result<Waited<T>> {
        let clock = SystemClock::shared();
        let start = clock.monotonic();
        let elapsed = || clock.monotonic().saturating_sub(start);
        let mut display = ProgressDisplay::new(label);
        block_on(async {
            let mut last = poll().await?;
            let mut responded = elapsed();
            let mut outage = None;
            let is_timed_out = loop {
                let Some(mut state) = progress(&last).filter(|_| self.wait) else {
                    break false;
                };
                if self.timeout.is_some_and(|limit| elapsed() >= limit.get()) {
                    break true;
                }
                state.note = outage.take().unwrap_or(state.note);
                display.show(&state, elapsed());
                tokio::time::sleep(POLL_INTERVAL).await;
                match poll().await {
                    Ok(response) => (last, responded) = (response, elapsed()),
                    Err(error)
                        if error.is_transient() && elapsed() < responded + OUTAGE_TIMEOUT =>
                    {
                        outage = Some(format!("trying again: {error}"));
                    }
                    Err(error) => return Err(error.into()),
                }
            };
            if is_timed_out {
                write_line(&format!("{label}: not done in time; the work goes on"));
            }
            Ok(Waited { last, is_timed_out })
        })?
    }
}

/// Sends a request, and repeats it for a while if the server reports that it has changed nothing because it
/// is unavailable, as during an election.
pub(super) fn request<T>(mut send: impl AsyncFnMut() -> Result<T, CommandError>) -> Result<T> {
    let clock = SystemClock::shared();
    let deadline = clock.monotonic() + ELECTION_TIMEOUT;
    block_on(async {
        loop {
            match send().await {
                Err(CommandError::Refused {
                    status: StatusCode::SERVICE_UNAVAILABLE,
                    ..
                }) if clock.monotonic() < deadline => tokio::time::sleep(POLL_INTERVAL).await,
                response => return Ok(response?),
            }
        }
    })?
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
        self.largest_left = self.largest_left.max(progress.left);
        let total = match progress.total {
            0 => self.largest_left,
            total => total.max(progress.left),
        };
        let done = total - progress.left;
        self.samples
            .retain(|(time, _)| *time + RATE_INTERVAL >= now);
        self.samples.push_back((now, done));
        let amount = |count: u64| match progress.unit {
            Unit::Bytes => Size(count).to_string(),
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
            parts.push(format!("{} left", time_left(seconds)));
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

fn write_line(line: &str) {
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

    fn refusal(status: StatusCode) -> CommandError {
        let text = String::new();
        CommandError::Refused { status, text }
    }

    fn follow(timeout: &str, responses: Vec<Result<u64, CommandError>>) -> Result<Waited<u64>> {
        let arguments = WaitArguments {
            wait: true,
            timeout: timeout.parse().ok(),
        };
        let mut responses = responses.into_iter();
        let poll = async || responses.next().unwrap();
        arguments.follow("test", poll, |left| (*left > 0).then(|| bytes(*left)))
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
    fn wait_outlasts_an_outage_but_not_a_refusal_or_its_timeout() {
        let unavailable = refusal(StatusCode::SERVICE_UNAVAILABLE);
        let done = follow("", vec![Ok(1), Err(unavailable), Ok(0)]).unwrap();
        assert_eq!((done.last, done.is_timed_out), (0, false));
        assert!(follow("", vec![Ok(1), Err(refusal(StatusCode::CONFLICT))]).is_err());
        assert!(follow("0", vec![Ok(1)]).unwrap().is_timed_out);
    }
}
