//! Settings of logging: the section `[log]`.

use cairn_runtime::trace::{LogFormat, LogOutput};
use serde::{Deserialize, Serialize};

use crate::Period;
use crate::declaration::section;

section! {
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct LogSection {
        /// Format of log lines: `text` or `json`.
        #[setting(Node, Public)]
        pub format: LogFormatName,
        /// Log filter in the syntax of the `tracing` crate, such as `info` or `warn,cairn_engine=debug`.
        #[setting(Node, Public)]
        pub filter: String,
        /// Stream to which log lines are written: `stderr` or `stdout`.
        #[setting(Node, Public)]
        pub output: LogOutputName,
        /// Time from which a request counts as slow, and is kept with its phases.
        #[setting(Node, Public)]
        pub slow_request: Period,
    }
}

/// Value of `log.format`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogFormatName {
    /// Lines for people.
    Text,
    /// One JSON object per line.
    Json,
}

impl From<LogFormatName> for LogFormat {
    fn from(name: LogFormatName) -> Self {
        match name {
            LogFormatName::Text => Self::Text,
            LogFormatName::Json => Self::Json,
        }
    }
}

/// Value of `log.output`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LogOutputName {
    /// Standard error.
    Stderr,
    /// Standard output.
    Stdout,
}

impl From<LogOutputName> for LogOutput {
    fn from(name: LogOutputName) -> Self {
        match name {
            LogOutputName::Stderr => Self::Stderr,
            LogOutputName::Stdout => Self::Stdout,
        }
    }
}

impl Default for LogSection {
    fn default() -> Self {
        Self {
            format: LogFormatName::Text,
            // `cairn_meta` logs failures of Raft groups itself; openraft's own messages only help to debug
            // Raft.
            filter: "info,openraft=off".to_owned(),
            output: LogOutputName::Stderr,
            slow_request: Period::from_secs(1),
        }
    }
}
