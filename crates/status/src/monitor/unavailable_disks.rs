//! Metric that names each disk that is missing or out of service.
//!
//! It comes from the status, because a storage node exports nothing about a disk that was missing at its start.

use std::collections::BTreeSet;

use cairn_admin_api::status::{ClusterStatus, DiskStatus, FindingKind, Subject};
use cairn_runtime::{Metrics, Mutex};

const GAUGE: &str = "cairn_cluster_disk_unavailable";

/// Findings about a disk itself. The disks of an unreachable node have none.
const KINDS: [FindingKind; 2] = [FindingKind::DiskMissing, FindingKind::DiskOutOfService];

/// Id, node name and path of each disk that has a series.
#[derive(Default)]
pub(super) struct UnavailableDisks(Mutex<BTreeSet<[String; 3]>>);

impl UnavailableDisks {
    /// Exports the unavailable disks of `status`, and removes the series of all others.
    pub(super) fn update(&self, status: &ClusterStatus, metrics: &Metrics) {
        let is_unavailable = |disk: &&DiskStatus| {
            let mut findings = status.findings.iter();
            findings.any(|one| one.is_among(&KINDS) && one.subject == Subject::Disk(disk.disk))
        };
        let unavailable = status.disks.iter().filter(is_unavailable);
        let current: BTreeSet<_> = unavailable.map(names).collect();
        let mut exported = self.0.lock();
        for names in exported.difference(&current) {
            metrics.remove_gauge(GAUGE, &labels(names));
        }
        for names in &current {
            metrics.gauge(GAUGE, &labels(names)).set(1);
        }
        *exported = current;
    }
}

fn names(disk: &DiskStatus) -> [String; 3] {
    let path = match disk.directory.as_str() {
        "" => disk.known_path(),
        directory => directory,
    };
    [disk.disk.to_string(), disk.node.clone(), path.to_owned()]
}

fn labels([disk, node, path]: &[String; 3]) -> [(&str, &str); 3] {
    [
        ("disk", disk.as_str()),
        ("node", node.as_str()),
        ("path", path.as_str()),
    ]
}
