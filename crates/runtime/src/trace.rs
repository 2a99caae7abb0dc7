//! Log output to stderr or stdout.

mod filter;
mod writer;

use tracing_subscriber::fmt::time::SystemTime;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use crate::clock::SystemClock;
use crate::warnings::WarningRing;
use filter::SwitchedFilter;
pub use filter::{
    FilterState, OVERRIDE_DURATION_MAX, OverrideError, filter_state, override_filter, reset_filter,
};
use writer::EventWriter;

/// Format of log lines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LogFormat {
    /// One line of text per event.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// Stream to which log lines are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogOutput {
    /// Standard error.
    Stderr,
    /// Standard output.
    Stdout,
}

/// Logging could not be started.
#[derive(Debug, thiserror::Error)]
pub enum TraceError {
    /// The filter has invalid syntax.
    #[error("invalid log filter {filter:?}")]
    Filter {
        /// Rejected filter.
        filter: String,
        /// Reason from the parser.
        #[source]
        source: tracing_subscriber::filter::ParseError,
    },
    /// Logging is already started in this process.
    #[error("logging is already started")]
    Started,
}

/// Starts logging for the whole process. `filter` has the syntax of `tracing`'s `EnvFilter`, such
/// as `info` or `info,cairn_meta=debug`. The crates in `silenced` log nothing, whatever a filter selects.
///
/// # Errors
/// See `TraceError`.
pub fn start(
    format: LogFormat,
    output: LogOutput,
    filter: &str,
    silenced: &[&str],
) -> Result<(), TraceError> {
    let switch = SwitchedFilter::new(filter, silenced, SystemClock::shared());
    let switch = switch.map_err(|source| TraceError::Filter {
        filter: filter.to_owned(),
        source,
    })?;
    let lines = tracing_subscriber::fmt::layer()
        // Otherwise a failed log write is itself reported on stderr, which panics if stderr is a closed pipe.
        .log_internal_errors(false)
        .with_timer(SystemTime)
        .with_writer(move || EventWriter { format, output });
    let log = tracing_subscriber::registry();
    let warnings = WarningRing::new(SystemClock::shared());
    match format {
        LogFormat::Text => {
            let log = log.with(lines.with_ansi(false));
            log.with(switch).with(warnings).try_init()
        }
        LogFormat::Json => log
            .with(lines.json())
            .with(switch)
            .with(warnings)
            .try_init(),
    }
    .map_err(|_| TraceError::Started)
}
