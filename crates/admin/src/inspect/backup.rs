//! State of the metadata's backup, combined from the views of the metadata nodes.

use cairn_client::meta::MetaBackup;
use serde::{Deserialize, Serialize};

use super::metadata::{MetaNodeReport, MetadataReport};
use crate::model::status::{Finding, FindingKind};
use crate::model::units::{Size, span};

/// The backup is stale when it lags by this many milliseconds more than three intervals.
const STALE_GRACE_MS: u64 = 60_000;

/// Time in milliseconds after which all nodes must find a new marker. Their clocks may differ by 5 s.
const MARKER_GRACE_MS: u64 = 6_000;

/// State of the backup, in the format of `cairn admin backup --json`. Times are in milliseconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backup {
    /// Path or URL; `None` if no reachable metadata node has one.
    pub location: Option<String>,
    /// Metadata node that writes the backup.
    pub node: Option<String>,
    /// Present time on that node.
    pub now_ms: u64,
    /// Time before which every acknowledged change can be restored; `None` if there is no such time, or the
    /// node has not been able to determine it.
    pub restorable_ms: Option<u64>,
    /// Time of the newest snapshot.
    pub snapshot_ms: Option<u64>,
    /// Stored size of the newest snapshot.
    pub snapshot_bytes: u64,
    /// Time of the last successful trial restore of that snapshot.
    pub verified_ms: Option<u64>,
    /// Work in progress: `snapshot` or `verify`.
    pub activity: Option<String>,
    /// Bytes that this work has written or read.
    pub activity_bytes: u64,
    /// Time of the last request that the node has received.
    pub requested_ms: Option<u64>,
    /// Whether the work for that request has not ended yet.
    pub is_requested: bool,
    /// Failure of the work for that request.
    pub request_error: Option<String>,
    /// Failure of the last attempt to ship the log.
    pub log_error: Option<String>,
    /// Size of the old copies that are kept until the backup has their replacements.
    #[serde(default)]
    pub held_bytes: u64,
    /// Value of `held_bytes` above which conversions and transitions wait.
    #[serde(default)]
    pub max_held_bytes: u64,
    /// Problems and warnings, as in `cairn admin status`.
    pub findings: Vec<Finding>,
}

impl Backup {
    /// Combines the views of all nodes.
    pub(crate) fn of(metadata: &MetadataReport) -> Self {
        let nodes = metadata.nodes().iter();
        let mut views = nodes.filter_map(|node| node.backup.as_ref());
        let location = views.next().map(|view| view.location.clone());
        let Some((index, view)) = writer(metadata) else {
            let findings = location
                .iter()
                .flat_map(|_| unconfigured(metadata))
                .collect();
            return Self {
                location,
                findings,
                ..Self::default()
            };
        };
        let time = |ms: u64| (ms > 0).then_some(ms);
        let text = |text: &String| (!text.is_empty()).then(|| text.clone());
        let is_requested = view.requested_ms > view.served_ms;
        Self {
            location: Some(view.location.clone()),
            node: metadata.nodes().get(index).map(MetaNodeReport::name),
            now_ms: view.now_ms,
            restorable_ms: time(view.restorable_ms),
            snapshot_ms: time(view.snapshot_ms),
            snapshot_bytes: view.snapshot_bytes,
            verified_ms: time(view.verified_ms),
            activity: text(&view.activity),
            activity_bytes: view.done_bytes,
            requested_ms: time(view.requested_ms),
            is_requested,
            request_error: text(&view.served_error).filter(|_| !is_requested),
            log_error: text(&view.log_error),
            held_bytes: view.held_bytes,
            max_held_bytes: view.max_held_bytes,
            findings: findings(metadata, view),
        }
    }

    /// Returns the findings for the status of the cluster, which does not show `restorable_ms`.
    pub(super) fn into_status_findings(mut self) -> Vec<Finding> {
        let mut kinds = self.findings.iter().filter_map(FindingKind::of);
        let is_stale = kinds.any(|kind| kind == FindingKind::BackupStale);
        if self.location.is_some() && self.restorable_ms.is_none() && !is_stale {
            let message =
                "no backup of the metadata is known to be current: see `cairn admin backup`";
            self.findings
                .push(FindingKind::BackupMissing.about("", message));
        }
        self.findings
    }

    /// Whether the backup can restore the metadata, and nothing is wrong with it.
    pub fn is_sound(&self) -> bool {
        self.restorable_ms.is_some() && self.findings.is_empty()
    }

    /// Whether the node that writes the backup has received the request that returned `begun`.
    pub fn has_request_of(&self, begun: &Self) -> bool {
        self.node == begun.node && self.requested_ms >= begun.requested_ms
    }
}

/// Returns the position and the view of the node that began last to write the backup.
pub(crate) fn writer(metadata: &MetadataReport) -> Option<(usize, &MetaBackup)> {
    let nodes = metadata.nodes().iter().enumerate();
    let views = nodes.filter_map(|(index, node)| Some((index, node.backup.as_ref()?)));
    views
        .filter(|(_, view)| view.writing_since_ms > 0)
        .max_by_key(|(_, view)| view.writing_since_ms)
}

fn findings(metadata: &MetadataReport, writer: &MetaBackup) -> Vec<Finding> {
    let mut findings = unconfigured(metadata);
    let lag_ms = writer.now_ms.saturating_sub(match writer.restorable_ms {
        0 => writer.writing_since_ms,
        restorable_ms => restorable_ms,
    });
    if lag_ms > STALE_GRACE_MS + 3 * writer.interval_ms {
        let message = format!(
            "the backup of the metadata lacks the changes of at least the last {}: see `cairn admin backup`",
            span(lag_ms)
        );
        findings.push(FindingKind::BackupStale.about("", message));
    }
    for node in metadata.nodes() {
        let (Some(view), name) = (&node.backup, node.name()) else {
            continue;
        };
        let is_elsewhere = writer.place != 0
            && view.place != writer.place
            && view.place_checked_ms > writer.place_since_ms + MARKER_GRACE_MS;
        let mut errors = [&view.log_error, &view.snapshot_error].into_iter();
        let message = match errors.find(|error| !error.is_empty()) {
            Some(error) => format!("the backup of the metadata fails on {name}: {error}"),
            None if is_elsewhere => format!(
                "{} is another place on {name} than on the node that writes the backup: share the directory \
                 between all metadata nodes, or use an S3 bucket",
                view.location
            ),
            None => continue,
        };
        findings.push(FindingKind::BackupFailing.about(name, message));
    }
    if writer.held_bytes > 0 && (writer.restorable_ms == 0 || !findings.is_empty()) {
        findings.push(holding(writer));
    }
    findings
}

fn holding(writer: &MetaBackup) -> Finding {
    let when = if writer.is_hold_full {
        "are waiting, because that exceeds"
    } else {
        "will wait above"
    };
    let message = format!(
        "{} of old copies are kept until the backup of the metadata has caught up; conversions and transitions \
         {when} {} (backup.max_held_bytes)",
        Size(writer.held_bytes),
        Size(writer.max_held_bytes)
    );
    FindingKind::BackupHolding.about("", message)
}

/// Returns a finding for each running node that would not continue the backup as the leader.
fn unconfigured(metadata: &MetadataReport) -> Vec<Finding> {
    let nodes = metadata.nodes().iter();
    nodes
        .filter(|node| node.replicas.is_ok() && node.backup.is_none())
        .map(|node| {
            let name = node.name();
            let message =
                format!("{name} has no backup.url, so there is no backup while it leads group 0");
            FindingKind::BackupFailing.about(name, message)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configured_backup_causes_a_warning_until_it_can_be_restored() {
        let warns = |location: Option<&str>, restorable_ms| {
            let backup = Backup {
                location: location.map(str::to_owned),
                restorable_ms,
                ..Backup::default()
            };
            !backup.into_status_findings().is_empty()
        };
        assert!(warns(Some("/backup"), None));
        assert!(!warns(Some("/backup"), Some(1)) && !warns(None, None));
    }
}
