//! `cairn admin node prepare-stop`.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Result, bail};
use bytes::Bytes;
use cairn_admin::listener::stop::{
    CANCEL_STOP, PREPARE_STOP, PrepareStop, STOP, StopState, StopStatus,
};
use cairn_admin_api::ErrorCode;
use cairn_admin_api::peer::CommandError;
use clap::Args;
use http::Method;

use super::{Cli, EXIT_PROBLEMS, block_on, report_line};
use crate::arguments::{TargetArguments, parse_duration};
use crate::target::one_process;

/// Interval at which the progress is requested.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Number of attempts to reach the console for each request. A busy process may miss one, and a failure of the
/// command makes its caller send SIGTERM.
const ATTEMPTS: u32 = 5;

/// Arguments of `cairn admin node prepare-stop`.
#[derive(Debug, Args)]
pub(crate) struct StopArguments {
    /// Longest wait for other nodes, such as 90s or 5m. A node that has been down for longer is not waited for.
    /// Finishing the work in flight takes up to 35 s more.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = parse_duration)]
    timeout: Duration,
    /// Return the process to normal work.
    #[arg(long, conflicts_with = "timeout")]
    cancel: bool,
}

/// Prepares the process for its stop and waits until it is prepared, or cancels the preparation.
pub(super) fn run(
    target: &TargetArguments,
    json: bool,
    arguments: &StopArguments,
) -> Result<ExitCode> {
    let api = one_process(target)?;
    let cli = &Cli { api, json };
    let status = if arguments.cancel {
        let cancel = async || cli.api.call(Method::POST, CANCEL_STOP, Bytes::new()).await;
        block_on(send(cancel))??
    } else {
        block_on(prepare(cli, arguments.timeout))??
    };
    cli.print(&status, || status.message.clone())?;
    let Some(risk) = &status.risk else {
        return Ok(ExitCode::SUCCESS);
    };
    report_line(&format!(
        "cairn: requests may fail during this stop: {risk}"
    ));
    report_line(
        "cairn: the process takes no new work now: stop it, or repeat the command with --cancel",
    );
    Ok(ExitCode::from(EXIT_PROBLEMS))
}

async fn prepare(cli: &Cli, timeout: Duration) -> Result<StopStatus> {
    let timeout_ms = cairn_runtime::millis(timeout);
    let body = PrepareStop { timeout_ms };
    let mut status = send(async || cli.api.post(PREPARE_STOP, &body).await).await?;
    let mut reported = String::new();
    loop {
        match status.state {
            StopState::Prepared => return Ok(status),
            StopState::Serving => {
                bail!("the preparation was cancelled, or the process was restarted")
            }
            StopState::Waiting | StopState::Draining => {}
        }
        if status.message != reported {
            report_line(&status.message);
            reported = status.message;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        status = send(async || cli.api.get(STOP).await).await?;
    }
}

async fn send(request: impl AsyncFn() -> Result<StopStatus, CommandError>) -> Result<StopStatus> {
    let mut attempt = 1;
    loop {
        match request().await {
            Err(CommandError::Unreachable { .. } | CommandError::Unknown { .. })
                if attempt < ATTEMPTS => {}
            // Only `cairn dev` responds like this, because it accepts no signed request during its start.
            Err(error) if error.code() == Some(ErrorCode::Starting) => {
                return Ok(StopStatus {
                    state: StopState::Prepared,
                    message: "the server is still starting, and has no work to finish".to_owned(),
                    risk: None,
                });
            }
            status => return Ok(status?),
        }
        attempt += 1;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
