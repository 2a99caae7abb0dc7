//! Time limits of a stop, and the waits for requests and tasks within them.

use std::time::Duration;

use cairn_config::Config;
use cairn_runtime::Tasks;

/// Timeout for requests in flight to finish after a stop signal.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

/// Timeout for ending the remaining tasks, whose results are no longer needed.
pub const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Timeout for background tasks to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Stops the S3 listeners, and waits for their requests. Logs a warning if some take too long.
pub async fn drain(tasks: &Tasks, config: &Config) {
    let delay = Duration::from_millis(config.s3.drain_delay_ms);
    if !tasks.stop_and_join(DRAIN_TIMEOUT + delay).await {
        tracing::warn!("some requests did not finish in time");
    }
}

/// Stops tasks and waits for them. Logs a warning if some take too long.
pub async fn stop(tasks: &Tasks) {
    if !tasks.stop_and_join(STOP_TIMEOUT).await {
        tracing::warn!("some background tasks did not stop in time");
    }
}
