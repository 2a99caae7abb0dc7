//! Progress and results of the metadata nodes' scrub.

use cairn_admin_api::status::{Finding, FindingKind};
use serde::{Deserialize, Serialize};

use super::report::{MetaNodeReport, MetadataReport};

/// Scrub of one metadata node, as part of `cairn admin scrub --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetaScrub {
    /// Name of the node.
    pub node: String,
    /// Whether the node responded. If not, the other fields are empty.
    pub is_reachable: bool,
    /// Whether a pass is in progress.
    pub is_running: bool,
    /// Bytes of the files that the running pass has verified.
    pub done_bytes: u64,
    /// Bytes of all files of the running pass.
    pub total_bytes: u64,
    /// End of the last whole pass, in milliseconds since 1970.
    pub last_finished_ms: Option<u64>,
    /// Time of the last request for a scrub before the last whole pass began; 0 if there was none.
    pub served_request_ms: u64,
    /// Number of damaged files that were ever found in the node's directory.
    pub found: u64,
    /// Damage with which the node keeps running, because too few other copies were available.
    pub damage: Option<String>,
}

impl MetaScrub {
    /// Returns `None` for a node that responds but does not scrub, such as one that keeps its data in memory.
    fn of(node: &MetaNodeReport) -> Option<Self> {
        let is_reachable = node.replicas.is_ok();
        let status = node
            .scrub
            .clone()
            .or_else(|| (!is_reachable).then(Default::default))?;
        let of_pass = |bytes| if status.is_running { bytes } else { 0 };
        Some(Self {
            node: node.name(),
            is_reachable,
            is_running: status.is_running,
            done_bytes: of_pass(status.done_bytes),
            total_bytes: of_pass(status.total_bytes),
            last_finished_ms: (status.finished_ms > 0).then_some(status.finished_ms),
            served_request_ms: status.served_request_ms,
            found: status.found,
            damage: (!status.damage.is_empty()).then_some(status.damage),
        })
    }
}

/// Returns the scrub of each metadata node that has files or does not respond.
pub fn all(metadata: &MetadataReport) -> Vec<MetaScrub> {
    metadata.nodes().iter().filter_map(MetaScrub::of).collect()
}

/// Returns a finding for each node that runs with damaged files.
pub(crate) fn findings(metadata: &MetadataReport) -> Vec<Finding> {
    let findings = metadata.nodes().iter().filter_map(|node| {
        let damage = MetaScrub::of(node)?.damage?;
        let restart = match node.row {
            Some(_) => "restart it while the other metadata nodes run",
            None => "restart the server with all of its disks",
        };
        let cause = format!("{} runs with damaged metadata ({damage})", node.title());
        let finding = FindingKind::MetadataDamaged.about(node.name(), cause);
        Some(finding.cure(format!(
            "{restart}; without other copies, run `cairn recover`"
        )))
    });
    findings.collect()
}
