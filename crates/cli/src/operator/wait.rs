//! Waiting for the server: with `--wait` until its work is done, and for the end of an election.

use std::time::Duration;

use anyhow::Result;
use cairn_admin_api::peer::CommandError;
use cairn_config::Period;
use cairn_runtime::SystemClock;
use clap::Args;
use http::StatusCode;

use super::block_on;
use super::progress::Progress;
use super::steps::{Driver, POLL_INTERVAL, Waited};

/// Time for which a request is repeated while the cluster is unavailable.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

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

impl WaitArguments {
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
