//! Log output to stderr or stdout.

use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::time::SystemTime;
use tracing_subscriber::fmt::writer::BoxMakeWriter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use crate::clock::SystemClock;
use crate::warnings::WarningRing;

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
/// as `info` or `info,cairn_meta=debug`.
///
/// # Errors
/// See `TraceError`.
pub fn start(format: LogFormat, output: LogOutput, filter: &str) -> Result<(), TraceError> {
    let directives = crate::log_filter::with_renamed_modules(filter);
    let env_filter = EnvFilter::try_new(directives).map_err(|source| TraceError::Filter {
        filter: filter.to_owned(),
        source,
    })?;
    let writer = match output {
        LogOutput::Stderr => BoxMakeWriter::new(std::io::stderr),
        LogOutput::Stdout => BoxMakeWriter::new(std::io::stdout),
    };
    let builder = tracing_subscriber::fmt()
        .with_env_filter(env_filter)
        // By default, a failed log write is itself reported on stderr, which panics if stderr is a closed
        // pipe.
        .log_internal_errors(false)
        .with_timer(SystemTime)
        .with_writer(writer);
    let warnings = WarningRing::new(SystemClock::shared());
    match format {
        LogFormat::Text => builder.with_ansi(false).finish().with(warnings).try_init(),
        LogFormat::Json => builder.json().finish().with(warnings).try_init(),
    }
    .map_err(|_| TraceError::Started)
}
