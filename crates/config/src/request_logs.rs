//! Settings of the logs of requests: the sections `[access_log]` and `[audit]`.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::declaration::section;
use crate::{Config, Period};

section! {
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct AccessLogSection {
        /// Age of its oldest line at which a log object is written, unless the bucket has a time of its own.
        #[setting(Node, Public)]
        pub roll_time: Period,
        /// Size at which a log object is written.
        #[setting(Node, Public)]
        pub roll_bytes: u64,
    }
}

section! {
    #[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct AuditSection {
        /// File to which the records are appended.
        #[setting(Node, Public)]
        pub file: PathBuf,
        /// Whether the records are written to standard output.
        #[setting(Node, Public)]
        pub stdout: bool,
        /// Name of the target to which the records are sent.
        #[setting(Node, Public)]
        pub target: String,
    }
}

impl Default for AccessLogSection {
    fn default() -> Self {
        Self {
            roll_time: Period::from_secs(300),
            roll_bytes: 32 << 20,
        }
    }
}

impl Config {
    /// Continues `ranges` for the sections of this module, and for the threshold of slow requests.
    pub(super) fn request_log_ranges(&self) -> [(bool, &'static str, &'static str); 4] {
        let section = &self.access_log;
        let target = &self.audit.target;
        [
            (
                (1..=3_600_000).contains(&self.log.slow_request.get().as_millis()),
                "log.slow_request",
                "1ms to 1h",
            ),
            (
                (1..=86_400).contains(&section.roll_time.get().as_secs()),
                "access_log.roll_time",
                "1s to 1d",
            ),
            (
                (1 << 10..=128 << 20).contains(&section.roll_bytes),
                "access_log.roll_bytes",
                "1024 to 134217728 (128 MiB)",
            ),
            (
                target.is_empty() || self.targets.contains_key(target),
                "audit.target",
                "the NAME of a section [events.targets.NAME]",
            ),
        ]
    }
}
