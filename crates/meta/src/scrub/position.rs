//! File that keeps the position and the results of the scrub over restarts.
//!
//! Each line is a name and a decimal number. The file is not synced, and unknown or missing lines are ignored:
//! its loss only repeats a pass. It stays in the directory when damaged files are moved aside.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

use cairn_types::id::NodeId;

use super::reader::FileKind;

pub(crate) const FILE: &str = "SCRUB";

/// Contents of the file. Times are in milliseconds since 1970, and 0 means never.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ScrubPosition {
    /// Start of the current or the last pass.
    pub(super) started_ms: u64,
    /// Time of the operator's last request before that start.
    pub(super) request_ms: u64,
    /// Numbers of the files that the pass still has to read. Later files belong to the next pass.
    pub(super) files: std::ops::Range<u64>,
    /// End of the last whole pass.
    pub(super) finished_ms: u64,
    /// `request_ms` of the last whole pass.
    pub(super) served_request_ms: u64,
    /// Numbers of damaged files.
    pub(super) found: BTreeMap<FileKind, u64>,
}

impl ScrubPosition {
    /// Reads the file. Of another node's file, only the numbers of damaged files are kept. Blocks.
    pub(super) fn read(dir: &Path, node: NodeId) -> Self {
        let text = std::fs::read_to_string(dir.join(FILE)).unwrap_or_default();
        let number = |name: &str| {
            let mut lines = text.lines().filter_map(|line| line.split_once(' '));
            let line = lines.find(|(key, _)| *key == name);
            line.and_then(|(_, value)| value.parse().ok()).unwrap_or(0)
        };
        let own = |name| {
            if number("node") == node.get() {
                number(name)
            } else {
                0
            }
        };
        Self {
            started_ms: own("started"),
            request_ms: own("request"),
            files: own("next-file")..own("end-file"),
            finished_ms: own("finished"),
            served_request_ms: own("served-request"),
            found: FileKind::ALL.map(|kind| (kind, number(kind.name()))).into(),
        }
    }

    /// Writes the file. Blocks.
    pub(super) fn write(&self, dir: &Path, node: NodeId) {
        let mut text = String::new();
        let found = self.found.iter().map(|(kind, count)| (kind.name(), *count));
        let lines = [
            ("node", node.get()),
            ("started", self.started_ms),
            ("request", self.request_ms),
            ("next-file", self.files.start),
            ("end-file", self.files.end),
            ("finished", self.finished_ms),
            ("served-request", self.served_request_ms),
        ];
        for (name, number) in lines.into_iter().chain(found) {
            let _ = writeln!(text, "{name} {number}");
        }
        if let Err(error) = std::fs::write(dir.join(FILE), text) {
            tracing::debug!(%error, "failed to store the position of the metadata's scrub");
        }
    }
}
