//! Checks the cluster periodically, to record when each problem began and to export problems as metrics.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use cairn_runtime::metrics::gauge_value;
use cairn_runtime::{Metrics, SharedClock};

use crate::Readiness;
use crate::collect::Collector;
use crate::manage::{ChangeError, ChangeResult};
use crate::status::{ClusterStatus, Finding, FindingKind};

/// Pause between two checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Findings that are logged when they appear, because they concern the configuration of this process.
const LOGGED_KINDS: [FindingKind; 2] = [FindingKind::MasterKey, FindingKind::RootKeysDiffer];

/// Source of the cluster's status. It records when each finding first appeared; clones share these times.
#[derive(Clone)]
pub struct Monitor {
    collector: Collector,
    clock: SharedClock,
    metrics: Metrics,
    /// Time at which each current finding first appeared, in milliseconds since 1970, keyed by kind and
    /// subject.
    since: Arc<Mutex<HashMap<(String, String), u64>>>,
}

impl Monitor {
    /// Creates a monitor. Until `run` is called, it checks the cluster only on request.
    pub fn new(collector: Collector, clock: SharedClock, metrics: Metrics) -> Self {
        Self {
            collector,
            clock,
            metrics,
            since: Arc::default(),
        }
    }

    /// Checks the cluster periodically, until the future is dropped.
    pub async fn run(self) {
        loop {
            self.status().await;
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Checks the cluster now, and updates the metrics.
    pub(crate) async fn status(&self) -> ClusterStatus {
        let mut status = Box::pin(self.collector.status()).await;
        self.add_times(&mut status.findings);
        self.update_metrics(&status);
        status
    }

    /// Checks whether the cluster accepts writes.
    pub(crate) async fn writable(&self) -> Readiness {
        self.collector.writable().await
    }

    /// Lets the next metadata format become active although the storage node with this name or id is down.
    pub(crate) async fn upgrade_without(&self, name: &str) -> Result<ChangeResult, ChangeError> {
        self.collector.upgrade_without(name).await
    }

    fn add_times(&self, findings: &mut [Finding]) {
        let now = self.clock.now().as_millis();
        let mut since = self.since.lock().unwrap_or_else(PoisonError::into_inner);
        let earlier = std::mem::take(&mut *since);
        for finding in findings {
            let key = (finding.kind.clone(), finding.subject.clone());
            let known = earlier.get(&key).copied();
            if known.is_none() && LOGGED_KINDS.iter().any(|kind| kind.name() == finding.kind) {
                tracing::warn!(
                    reason = finding.message,
                    "a key of this process does not match the cluster"
                );
            }
            finding.since_ms = Some(*since.entry(key).or_insert(known.unwrap_or(now)));
        }
    }

    fn update_metrics(&self, status: &ClusterStatus) {
        for kind in FindingKind::ALL {
            let name = if kind.is_warning() {
                "cairn_cluster_warnings"
            } else {
                "cairn_cluster_problems"
            };
            let findings = status.findings.iter();
            let count = findings
                .filter(|finding| finding.kind == kind.name())
                .count();
            self.metrics
                .gauge(name, &[("kind", kind.name())])
                .set(gauge_value(count));
        }
        let data_groups = status.groups.iter().skip(1);
        let degraded = data_groups.map(|group| Some(group.backlog.as_ref()?.degraded_blobs));
        for (name, blobs) in [
            ("cairn_cluster_degraded_blobs", degraded.sum()),
            (
                "cairn_cluster_blobs_on_unavailable_disks",
                status.blobs_on_unavailable_disks,
            ),
            ("cairn_cluster_unreadable_blobs", status.unreadable_blobs),
        ] {
            // A count that is not known yet must not be exported as 0.
            if let Some(blobs) = blobs {
                self.metrics.gauge(name, &[]).set(gauge_value(blobs));
            } else {
                self.metrics.remove_gauge(name, &[]);
            }
        }
    }
}
