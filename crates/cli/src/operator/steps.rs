//! Repeats a request until the server's work is done, shows the progress, and outlasts outages.
//!
//! The request either is a step of work whose cursor the command holds (see `cairn_admin_api::steps`), or polls work
//! that the server does by itself (see `wait`).

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use cairn_admin_api::peer::CommandError;
use cairn_runtime::SystemClock;

use super::progress::{Progress, ProgressDisplay, write_line};
use super::{block_on, exit_code};

/// Usual pause between two requests, and the pause before every retry.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Time for which a request is repeated without any response, for example during a restart of the server.
const OUTAGE_TIMEOUT: Duration = Duration::from_mins(10);

/// Settings of a series of requests.
pub(super) struct Driver<'a> {
    /// Beginning of each line of progress.
    pub(super) label: &'a str,
    /// Pause between a response and the next request.
    pub(super) pause: Duration,
    pub(super) retry: Retry,
    /// Time after which no further request is sent, although the work is unfinished.
    pub(super) timeout: Option<Duration>,
    /// Whether the progress is shown already after the first response.
    pub(super) shows_first_step: bool,
}

/// Treatment of a transient error. The first request is never repeated, so that a wrong address fails at once.
#[derive(Debug, Clone, Copy)]
pub(super) enum Retry {
    Never,
    /// Until `OUTAGE_TIMEOUT` after the last response.
    SinceResponse,
    /// Until `OUTAGE_TIMEOUT` after the first failure in a row. A step may have run for longer before it failed.
    SinceFailure,
}

/// End of a series of requests.
pub(super) struct Waited<T> {
    /// Result of the last step that has succeeded.
    pub(super) last: T,
    /// Whether `Driver::timeout` ended the series.
    pub(super) is_timed_out: bool,
}

/// Failures in a row.
struct Outage {
    start: Duration,
    last_error: anyhow::Error,
}

impl<'a> Driver<'a> {
    /// Returns the usual settings: a pause of `POLL_INTERVAL`, `Retry::SinceResponse`, and no timeout.
    pub(super) const fn new(label: &'a str) -> Self {
        Self {
            label,
            pause: POLL_INTERVAL,
            retry: Retry::SinceResponse,
            timeout: None,
            shows_first_step: true,
        }
    }

    /// Calls `step` until `progress` returns `None` for its result. `step` must be safe to repeat after a
    /// `CommandError`. Any other error ends the series.
    pub(super) fn run<T>(
        &self,
        mut step: impl AsyncFnMut() -> Result<T>,
        progress: impl Fn(&T) -> Option<Progress>,
    ) -> Result<Waited<T>> {
        let clock = SystemClock::shared();
        let start = clock.monotonic();
        let elapsed = || clock.monotonic().saturating_sub(start);
        let mut display = ProgressDisplay::new(self.label);
        block_on(async {
            let mut last = step().await?;
            let mut responded = elapsed();
            let mut outage: Option<Outage> = None;
            let mut is_shown = self.shows_first_step;
            let is_timed_out = loop {
                let Some(mut state) = progress(&last) else {
                    break false;
                };
                if self.timeout.is_some_and(|limit| elapsed() >= limit) {
                    write_line(&format!(
                        "{}: not done in time; the work goes on",
                        self.label
                    ));
                    break true;
                }
                let mut pause = self.pause;
                if let Some(outage) = &outage {
                    state.note = format!("trying again: {}", outage.last_error);
                    pause = POLL_INTERVAL;
                }
                if is_shown {
                    display.show(&state, elapsed());
                }
                is_shown = true;
                tokio::time::sleep(pause).await;
                match step().await {
                    Ok(result) => {
                        last = result;
                        responded = elapsed();
                        outage = None;
                    }
                    Err(error) => {
                        let now = elapsed();
                        let start = outage.as_ref().map_or(now, |outage| outage.start);
                        if !is_transient(&error) || now >= self.retry.deadline(responded, start) {
                            return Err(error);
                        }
                        outage = Some(Outage {
                            start,
                            last_error: error,
                        });
                    }
                }
            };
            Ok(Waited { last, is_timed_out })
        })?
    }
}

impl Retry {
    /// Returns the time from which a failure is final.
    fn deadline(self, responded: Duration, outage_start: Duration) -> Duration {
        match self {
            Self::Never => Duration::ZERO,
            Self::SinceResponse => responded + OUTAGE_TIMEOUT,
            Self::SinceFailure => outage_start + OUTAGE_TIMEOUT,
        }
    }
}

impl<T> Waited<T> {
    /// Returns 2 if the wait timed out, otherwise 0.
    pub(super) fn exit_code(&self) -> ExitCode {
        exit_code(!self.is_timed_out)
    }
}

fn is_transient(error: &anyhow::Error) -> bool {
    error.downcast_ref().is_some_and(CommandError::is_transient)
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;
    use http::StatusCode;

    use super::*;
    use crate::operator::progress::Unit;

    const QUICK: Driver<'static> = Driver {
        pause: Duration::ZERO,
        ..Driver::new("test")
    };

    fn refusal(status: StatusCode) -> Result<u64> {
        let text = String::new();
        Err(CommandError::Refused {
            status,
            code: None,
            text,
        }
        .into())
    }

    fn unavailable() -> Result<u64> {
        refusal(StatusCode::SERVICE_UNAVAILABLE)
    }

    /// Each response is the amount of work that is left.
    fn run(driver: &Driver<'_>, responses: Vec<Result<u64>>) -> Result<Waited<u64>> {
        let mut responses = responses.into_iter();
        driver.run(
            async || responses.next().unwrap(),
            |left| (*left > 0).then(|| Progress::left(*left, Unit::Bytes, "")),
        )
    }

    #[test]
    fn steps_outlast_an_outage_and_end_with_the_work() {
        let done = run(&QUICK, vec![Ok(2), unavailable(), Ok(1), Ok(0), Ok(9)]).unwrap();
        assert_eq!(done.last, 0);
        assert!(!done.is_timed_out);
    }

    #[test]
    fn first_request_refusal_and_local_error_are_not_retried() {
        for responses in [
            vec![unavailable(), Ok(0)],
            vec![Ok(1), refusal(StatusCode::CONFLICT), Ok(0)],
            vec![Ok(1), Err(anyhow!("cannot write")), Ok(0)],
        ] {
            assert!(run(&QUICK, responses).is_err());
        }
    }

    #[test]
    fn outage_is_final_without_retries() {
        let driver = Driver {
            retry: Retry::Never,
            ..QUICK
        };
        assert!(run(&driver, vec![Ok(1), unavailable(), Ok(0)]).is_err());
    }

    #[test]
    fn step_that_fails_after_an_hour_is_retried_only_if_the_failure_starts_the_outage() {
        let failed = Duration::from_hours(1);
        assert!(Retry::SinceResponse.deadline(Duration::ZERO, failed) < failed);
        assert!(Retry::SinceFailure.deadline(Duration::ZERO, failed) > failed);
    }

    #[test]
    fn timeout_ends_only_unfinished_work() {
        let driver = Driver {
            timeout: Some(Duration::ZERO),
            ..QUICK
        };
        assert!(run(&driver, vec![Ok(1)]).unwrap().is_timed_out);
        assert!(!run(&driver, vec![Ok(0)]).unwrap().is_timed_out);
    }
}
