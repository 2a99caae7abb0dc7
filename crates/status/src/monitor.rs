//! Checks the cluster periodically, to record when each problem began and to export problems as metrics. Also
//! takes the samples of traffic and usage.

mod gateways;
pub mod history;
pub mod traffic;
pub mod trend;
mod unavailable_disks;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use cairn_admin_api::status::{
    ClusterStatus, Finding, FindingKind, NotReadyReason, Readiness, ServerStatus, Subject,
};
use cairn_census::reports::Counts;
use cairn_cluster_client::RepeatedQueries;
use cairn_keys::Keys;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::metrics::gauge_value;
use cairn_runtime::{Metrics, Mutex, SharedClock, millis, random};
use cairn_types::cluster::DiskState;
use cairn_types::word::Extensible;
use futures::future::BoxFuture;
use tokio::sync::watch;

use crate::inspect::keys::vault;
use crate::inspect::processes::own_findings;
use crate::inspect::{Inspector, SelfChecks};

use gateways::KnownGateways;
use traffic::TrafficRecorder;
use unavailable_disks::UnavailableDisks;

/// Pause between two checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Age up to which a status serves further reports, so that one page of the console causes one check.
const REUSE_GRACE: Duration = Duration::from_secs(1);

/// Age beyond which a check no longer vouches for the health of the store.
const HEALTH_GRACE: Duration = Duration::from_mins(1);

/// Pause before each look for a due sample of usage. A server that lives for a shorter time stores none.
const HISTORY_INTERVAL: Duration = Duration::from_mins(5);

/// Pause after a failure to store a sample of usage.
const HISTORY_RETRY_INTERVAL: Duration = Duration::from_mins(1);

/// Findings that are logged when they appear, because they concern the configuration of this process.
const LOGGED_KINDS: [FindingKind; 2] = [FindingKind::MasterKey, FindingKind::RootKeysDiffer];

/// Identity of a finding across checks, in which its message may change.
type FindingKey = (Extensible<FindingKind>, Subject);

/// Source of the cluster's status. It records when each finding first appeared; clones share these times.
#[derive(Clone)]
pub struct Monitor {
    /// Source of each status.
    pub inspector: Inspector,
    clock: SharedClock,
    metrics: Metrics,
    /// Time at which each current finding first appeared, in milliseconds since 1970.
    since: Arc<Mutex<HashMap<FindingKey, u64>>>,
    latest: Arc<Mutex<Option<Check>>>,
    /// Result of the last periodic check. Checks on request are left out, so that they do not drive the alerts.
    periodic: watch::Sender<Option<Arc<ClusterStatus>>>,
    /// Traffic of this process in the last day.
    pub traffic: Arc<TrafficRecorder>,
    unavailable_disks: Arc<UnavailableDisks>,
    known_gateways: Arc<KnownGateways>,
    /// Random id of this process.
    pub instance: u64,
}

/// Result of a check of the cluster.
#[derive(Clone)]
struct Check {
    /// Start of the check, on the monotonic clock.
    started_at: Duration,
    /// End of the check, on the monotonic clock.
    ended_at: Duration,
    status: Arc<ClusterStatus>,
}

impl Monitor {
    /// Creates a monitor. Until `run` is called, it checks the cluster only on request.
    pub fn new(inspector: Inspector, metrics: Metrics) -> Self {
        let clock = Arc::clone(inspector.meta.clock());
        Self {
            traffic: Arc::new(TrafficRecorder::new(metrics.clone(), Arc::clone(&clock))),
            inspector,
            clock,
            metrics,
            since: Arc::default(),
            latest: Arc::default(),
            periodic: watch::Sender::default(),
            unavailable_disks: Arc::default(),
            known_gateways: Arc::default(),
            instance: random::u64(),
        }
    }

    /// Makes the status show the results in `checks`.
    #[must_use]
    pub fn with_self_checks(mut self, checks: SelfChecks) -> Self {
        self.inspector.self_checks = checks;
        self
    }

    /// Returns the results of the background checks of this process, which the status shows.
    pub fn self_checks(&self) -> SelfChecks {
        self.inspector.self_checks.clone()
    }

    /// Checks the cluster periodically, until the future is dropped.
    pub fn run(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            futures::join!(self.keep_checking(), self.keep_history());
        })
    }

    /// Returns a task that renews Vault's token forever, and enters its state in the status; `None` if Vault is not
    /// configured.
    pub fn keep_vault_token(&self, keys: &Keys) -> Option<BoxFuture<'static, ()>> {
        vault::keep_token(&self.inspector.keys, keys)
    }

    /// Returns the source of the directories' state, if this process is a single server.
    pub fn server(&self) -> Option<watch::Sender<ServerStatus>> {
        self.inspector.server.clone()
    }

    /// Returns the result of the last check without waiting; `None` before the first check has ended.
    pub fn latest(&self) -> Option<Arc<ClusterStatus>> {
        self.latest.lock().clone().map(|check| check.status)
    }

    /// Returns whether the last check is recent and has found no problem. Does no I/O.
    pub fn health(&self) -> Readiness {
        let reason = match &*self.latest.lock() {
            None => NotReadyReason::Starting,
            Some(check) if self.clock.monotonic() > check.ended_at + HEALTH_GRACE => {
                NotReadyReason::StaleCheck
            }
            Some(check) if check.status.problems.is_empty() => return Readiness::Ready,
            Some(_) => NotReadyReason::Problem,
        };
        Readiness::NotReady(reason)
    }

    /// Returns a receiver of the results of the later periodic checks.
    pub(crate) fn periodic_checks(&self) -> watch::Receiver<Option<Arc<ClusterStatus>>> {
        self.periodic.subscribe()
    }

    /// Returns the result of a check that has just ended, or else checks the cluster now. The result may lack a process
    /// that has just joined, so it must not decide about a change.
    pub fn recent(&self) -> BoxFuture<'_, Arc<ClusterStatus>> {
        Box::pin(async move {
            let latest = self.latest.lock().clone();
            match latest {
                Some(check) if self.clock.monotonic() < check.ended_at + REUSE_GRACE => {
                    check.status
                }
                _ => Arc::new(self.status().await),
            }
        })
    }

    /// Checks the cluster now, and updates the metrics.
    pub fn status(&self) -> BoxFuture<'_, ClusterStatus> {
        Box::pin(async move { self.status_from(&self.inspector).await })
    }

    async fn status_from(&self, inspector: &Inspector) -> ClusterStatus {
        let started_at = self.clock.monotonic();
        let mut status = Box::pin(inspector.status()).await;
        self.add_times(&mut status.findings);
        status.add_advice();
        let ended_at = self.clock.monotonic();
        let mut latest = self.latest.lock();
        // Checks overlap. One that was overtaken must not bring back an earlier state.
        if latest
            .as_ref()
            .is_none_or(|other| other.started_at <= started_at)
        {
            let checks = &self.inspector.self_checks;
            checks.set_own_findings(own_findings::encode(&status, &self.inspector.own_subject()));
            self.update_metrics(&status);
            self.known_gateways.update(&status.gateways, ended_at);
            *latest = Some(Check {
                started_at,
                ended_at,
                status: Arc::new(status.clone()),
            });
        }
        status
    }

    async fn keep_checking(&self) {
        let queries = RepeatedQueries::new(&self.inspector.meta);
        let job = Job::new(
            "check the status",
            Interval::ScaledBeat(CHECK_INTERVAL),
            queries,
            DiskNeed::None,
        )
        .at_once();
        job.repeat(self, |monitor, run| {
            Box::pin(async move {
                if monitor.inspector.keys.serves_s3 {
                    monitor.traffic.sample();
                }
                let inspector = monitor.inspector.querying_with(run.groups().next_round());
                let status = monitor.status_from(&inspector).await;
                monitor.periodic.send_replace(Some(Arc::new(status)));
                Ok(Outcome::Done)
            })
        })
        .await;
    }

    /// Stores samples of usage while this process leads the root group. Follows the wall clock, as the samples do,
    /// which also goes on while the machine is suspended.
    async fn keep_history(&self) {
        let looked_ms = self.clock.now().as_millis();
        let job = Job::new(
            "record usage",
            Interval::ScaledBeat(CHECK_INTERVAL),
            NoGroups,
            DiskNeed::Awake,
        )
        .with_retry_delay(HISTORY_RETRY_INTERVAL);
        job.repeat((self, looked_ms), |(monitor, looked_ms), _| {
            Box::pin(async move {
                let now = monitor.clock.now().as_millis();
                if now.abs_diff(*looked_ms) < millis(HISTORY_INTERVAL) {
                    return Ok(Outcome::NotDue);
                }
                let status = monitor.recent().await;
                if monitor.inspector.is_root_leader(&status) {
                    history::record(&monitor.inspector.meta, &status).await?;
                }
                *looked_ms = now;
                Ok(Outcome::Done)
            })
        })
        .await;
    }

    fn add_times(&self, findings: &mut [Finding]) {
        let now = self.clock.now().as_millis();
        let mut since = self.since.lock();
        let earlier = std::mem::take(&mut *since);
        for finding in findings {
            let key = (finding.kind.clone(), finding.subject.clone());
            let known = earlier.get(&key).copied();
            if known.is_none()
                && finding.is_among(&LOGGED_KINDS)
                && !own_findings::is_passed_on(finding, &self.inspector.own_subject())
            {
                tracing::warn!(
                    reason = finding.message,
                    "a key of this process does not match the store"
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
            let count = findings.filter(|finding| finding.kind == *kind).count();
            self.metrics
                .gauge(name, &[("kind", kind.name())])
                .set(gauge_value(count));
        }
        for state in DiskState::ALL {
            let disks = status.disks.iter();
            let disks = disks.filter(|disk| disk.known_condition() == Some(*state));
            self.metrics
                .gauge("cairn_cluster_disks", &[("state", state.name())])
                .set(gauge_value(disks.count()));
        }
        if let Some(server) = &status.server {
            self.metrics
                .gauge("cairn_cluster_disks_resting", &[])
                .set(server.sleep.is_some().into());
        }
        self.unavailable_disks.update(status, &self.metrics);
        self.update_counts(status);
    }

    fn update_counts(&self, status: &ClusterStatus) {
        let data_groups = status.groups.iter().skip(1);
        let degraded = data_groups.map(|group| Some(group.backlog.as_ref()?.degraded_blobs));
        let census = status.census.as_ref();
        let repair = status.repair.as_ref();
        // An outdated census still proves the losses that it has found, but not their absence.
        let counted = |count: fn(&Counts) -> u64| {
            let census = census.filter(|census| !census.is_outdated || count(&census.counts) > 0);
            census.map(|census| count(&census.counts))
        };
        let report = repair.map(|repair| &repair.report);
        for (name, count) in [
            ("cairn_cluster_degraded_blobs", degraded.sum()),
            (
                "cairn_cluster_blobs_on_unavailable_disks",
                status.blobs_on_unavailable_disks,
            ),
            ("cairn_cluster_unreadable_blobs", status.unreadable_blobs),
            (
                "cairn_cluster_under_replicated_versions",
                counted(|counts| counts.under_replicated_versions),
            ),
            (
                "cairn_cluster_unreadable_versions",
                counted(|counts| counts.unreadable_versions),
            ),
            (
                "cairn_cluster_census_time_seconds",
                census.map(|census| census.finished_ms / 1000),
            ),
            (
                "cairn_cluster_repair_pending_shards",
                report.map(|report| report.pending_shards),
            ),
            (
                "cairn_cluster_repair_pending_bytes",
                report.map(|report| report.pending_bytes),
            ),
            (
                "cairn_cluster_metadata_room_objects",
                status
                    .fullest_meta_disk()
                    .map(|(_, rows)| rows.room_objects),
            ),
            (
                "cairn_cluster_open_moves",
                report.map(|report| report.open_moves),
            ),
        ] {
            // A count that is not known yet must not be exported as 0.
            if let Some(count) = count {
                self.metrics.gauge(name, &[]).set(gauge_value(count));
            } else {
                self.metrics.remove_gauge(name, &[]);
            }
        }
    }
}
