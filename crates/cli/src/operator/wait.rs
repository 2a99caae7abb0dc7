//! Waiting for the server: with `--wait` for its start and until its work is done, and for the end of an election.

use std::time::Duration;

use anyhow::Result;
use cairn_admin_api::ErrorCode;
use cairn_admin_api::peer::{CommandError, PING};
use cairn_config::Period;
use cairn_runtime::SystemClock;
use clap::{ArgMatches, Args};
use http::StatusCode;
use serde::de::IgnoredAny;

use super::progress::{Progress, ProgressDisplay, Unit};
use super::steps::{Driver, POLL_INTERVAL, Waited};
use super::{Cli, block_on};

/// Time for which a request is repeated while the cluster is unavailable.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// Time that a server which was just started gets to open its console. It is short, because a wrong address has the
/// same signs.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(10);

/// Longest wait for a server's start. The console of a storage node, which has no commands, reports a start for ever.
const START_TIMEOUT: Duration = Duration::from_mins(10);

/// Options of a command that starts or shows long work.
#[derive(Debug, Clone, Copy, Default, Args)]
pub(crate) struct WaitArguments {
    /// Wait until the server has started and the work is done, and show the progress. Interrupting the command does
    /// not stop the work.
    #[arg(long)]
    pub(crate) wait: bool,
    /// Longest wait, such as 90s or 2h. After it, the command exits with 2 and the work goes on [default: no
    /// limit].
    #[arg(long, value_name = "DURATION", requires = "wait")]
    pub(crate) timeout: Option<Period>,
}

impl WaitArguments {
    /// Returns the options of the subcommand that has `--wait`, at any depth, or else the default.
    pub(crate) fn find(matches: &ArgMatches) -> Self {
        if matches!(matches.try_get_one::<bool>("wait"), Ok(Some(true))) {
            let timeout = matches.try_get_one::<Period>("timeout").ok().flatten();
            return Self {
                wait: true,
                timeout: timeout.copied(),
            };
        }
        let subcommand = matches.subcommand();
        subcommand.map_or_else(Self::default, |(_, matches)| Self::find(matches))
    }

    /// Waits while the server is starting, at most for `timeout`. Any failure is left for the command's own first
    /// request to report.
    pub(super) fn await_start(&self, cli: &Cli) -> Result<()> {
        let clock = SystemClock::shared();
        let start = clock.monotonic();
        let limit = self.timeout.map_or(START_TIMEOUT, Period::get);
        let mut display = ProgressDisplay::new("server");
        block_on(async {
            while let Err(error) = cli.api.get::<IgnoredAny>(PING).await {
                let elapsed = clock.monotonic().saturating_sub(start);
                let state = match error {
                    CommandError::Refused {
                        code: Some(ErrorCode::Starting),
                        ..
                    } => "starting",
                    CommandError::Unreachable { .. } | CommandError::NoneReachable { .. }
                        if elapsed < LISTEN_TIMEOUT =>
                    {
                        "not reachable yet"
                    }
                    _ => break,
                };
                if elapsed >= limit {
                    break;
                }
                display.show(&Progress::left(0, Unit::Bytes, state), elapsed);
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        })
    }

    /// Calls `poll` once, or with `--wait` until `progress` returns `None` for the response. `label` begins each line
    /// of progress.
    ///
    /// `poll` must be safe to repeat. After its first success, a wait outlasts restarts of the server and
    /// elections.
    pub(super) fn follow<T>(
        &self,
        label: &str,
        mut poll: impl AsyncFnMut() -> Result<T, CommandError>,
        progress: impl Fn(&T) -> Option<Progress>,
    ) -> Result<Waited<T>> {
        let driver = Driver {
            timeout: self.timeout.map(Period::get),
            ..Driver::new(label)
        };
        driver.run(
            async || Ok(poll().await?),
            |response| progress(response).filter(|_| self.wait),
        )
    }
}

/// Blocks on [`outlast_election`].
pub(super) fn request<T>(send: impl AsyncFnMut() -> Result<T, CommandError>) -> Result<T> {
    Ok(block_on(outlast_election(send))??)
}

/// Sends a request, and repeats it for a while if the server reports that it has changed nothing because it
/// is unavailable, as during an election.
pub(super) async fn outlast_election<T>(
    mut send: impl AsyncFnMut() -> Result<T, CommandError>,
) -> Result<T, CommandError> {
    let clock = SystemClock::shared();
    let deadline = clock.monotonic() + ELECTION_TIMEOUT;
    loop {
        match send().await {
            Err(CommandError::Refused {
                status: StatusCode::SERVICE_UNAVAILABLE,
                ..
            }) if clock.monotonic() < deadline => tokio::time::sleep(POLL_INTERVAL).await,
            response => return response,
        }
    }
}
