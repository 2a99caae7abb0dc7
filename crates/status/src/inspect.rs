//! Collects the state of the cluster from its nodes, and derives the findings.
//!
//! [`Inspector`] first takes a `survey` of all groups and nodes, and then adds what the coordinator has recorded.
//! Both steps call checks, which are grouped by subject: `alerts`, `backup`, `buckets`, `disks`, `feeds`, `keys`,
//! `metadata`, `processes`, `redundancy`, `settings`, `tiers` and `writes`. `unchecked` reports the parts that could not be collected.
//!
//! A new finding needs a check in the module of its subject, and a row in the table of `FindingKind`, from which
//! `make docs` writes its section of the manual.

pub(crate) mod alerts;
pub mod backup;
mod buckets;
mod consoles;
pub mod disks;
pub mod feeds;
pub(crate) mod keys;
mod memo;
pub mod metadata;
pub mod processes;
pub mod redundancy;
mod settings;
mod survey;
mod tiers;
mod unchecked;
pub mod writes;

use std::sync::Arc;
use std::time::Duration;

use cairn_admin_api::status::{
    ClusterStatus, NodeRole, NotReadyReason, Readiness, STATUS_TIMEOUT, ServerStatus,
};
use cairn_census::Surveyor;
use cairn_census::history::History;
use cairn_cluster_client::reports::{ProcessList, ProcessReport, Role, WriteHealth};
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{Blobs, Buckets, MetaClient, Reports, ShardClient, TopologyCache};
use cairn_crypto::KeyId;
use cairn_identity::IdentityService;
use cairn_master_key::reports_of;
use cairn_rpc::tls::Tls;
use cairn_runtime::Mutex;
use cairn_types::cluster::StorageNode;
use futures::future::{BoxFuture, try_join_all};
use tokio::sync::watch;
use tokio::time::timeout;

use buckets::denials::DenialSearch;
pub use buckets::upload_search::search_abandoned_uploads;
use disks::blob_counts::BlobCounter;
use disks::inventory::{NodeReport, SummaryMemo};
pub use keys::master::KeyChecks;
use metadata::query::query_meta_nodes;
pub use processes::self_checks::SelfChecks;
use redundancy::placement_groups::MarginMemo;
use redundancy::{census, survival};
use writes::prediction::{self, WritesMemo};

/// Collects the state of the cluster.
#[derive(Clone)]
pub struct Inspector {
    /// Client of the metadata nodes.
    pub meta: MetaClient,
    /// Nodes, disks and pools.
    pub topology: TopologyCache,
    blobs: Blobs,
    /// Source of the reports of the running processes.
    pub reports: Reports,
    shards: ShardClient,
    counter: BlobCounter,
    summary: Arc<SummaryMemo>,
    margins: Arc<MarginMemo>,
    writes: Arc<WritesMemo>,
    acceptances: Arc<keys::root::Acceptances>,
    feeds: feeds::ReportCache,
    denials: DenialSearch,
    explanations: Arc<Mutex<processes::jobs::Explanations>>,
    /// Source of the policies that are searched for mistakes. Without it, none are.
    pub identities: Option<IdentityService>,
    /// Compares the disks with the metadata.
    pub surveyor: Surveyor,
    /// Name, role and keys of this process.
    pub keys: KeyChecks,
    /// Name and settings of this process, which sends no reports if it runs all roles.
    own: ProcessReport,
    /// State of the write probe of this process.
    write_health: watch::Receiver<WriteHealth>,
    /// Results of the background checks of this process.
    pub(crate) self_checks: SelfChecks,
    /// Time at which this inspector was created, on the monotonic clock.
    created_at: Duration,
    /// Whether all data ends with the process, so that no backup is expected.
    pub is_in_memory: bool,
    /// Directories of this process, if it is a single server.
    pub server: Option<watch::Sender<ServerStatus>>,
    /// Certificates of this process, if its cluster uses TLS.
    pub tls: Option<Tls>,
}

impl Inspector {
    /// Creates an inspector that uses these clients. `own` has the name and the settings of this process.
    pub fn new(
        meta: MetaClient,
        topology: TopologyCache,
        shards: ShardClient,
        keys: KeyChecks,
        own: ProcessReport,
        write_health: watch::Receiver<WriteHealth>,
    ) -> Self {
        Self {
            blobs: Blobs::new(meta.clone()),
            reports: Reports::new(meta.clone()),
            created_at: meta.clock().monotonic(),
            counter: BlobCounter::new(&meta),
            summary: Arc::default(),
            margins: Arc::default(),
            writes: Arc::default(),
            acceptances: Arc::default(),
            feeds: feeds::ReportCache::default(),
            denials: DenialSearch::default(),
            explanations: Arc::default(),
            identities: None,
            surveyor: Surveyor::new(Blobs::new(meta.clone()), shards.clone()),
            meta,
            topology,
            shards,
            keys,
            own,
            write_health,
            self_checks: SelfChecks::default(),
            is_in_memory: false,
            server: None,
            tls: None,
        }
    }

    /// Returns this inspector with another client for its queries of the groups.
    pub(crate) fn querying_with(&self, meta: MetaClient) -> Self {
        Self {
            blobs: Blobs::new(meta.clone()),
            meta,
            ..self.clone()
        }
    }

    /// Returns the current state of the cluster within seven seconds. Queries the root group, then all other
    /// groups and all nodes, and then counts the blobs on unavailable disks. If the root group is
    /// unreachable, the nodes and disks are taken from the last topology that this process received.
    pub(crate) async fn status(&self) -> ClusterStatus {
        let refreshed = timeout(STATUS_TIMEOUT, self.topology.refresh()).await;
        let layout = refreshed.ok().and_then(Result::ok);
        let is_root_led = layout.is_some();
        let layout = layout.unwrap_or_else(|| self.topology.current());
        let buckets = Buckets::new(self.meta.clone());
        let identities = self.identities.as_ref().filter(|_| is_root_led);
        let (mut status, records, consumers, _) = futures::join!(
            Box::pin(self.survey(&layout, is_root_led)),
            timeout(
                2 * STATUS_TIMEOUT,
                census::read_records(&self.meta, is_root_led)
            ),
            timeout(STATUS_TIMEOUT, Box::pin(self.feeds.read(&buckets))),
            timeout(
                STATUS_TIMEOUT,
                Box::pin(self.denials.advance(identities, &buckets))
            ),
        );
        status.findings.extend(self.denials.findings());
        let now = self.meta.clock().now();
        let mut history = History::default();
        let mut restore = None;
        match records {
            Ok(Ok(None)) => {}
            Ok(Ok(Some((records, recorded_history, recorded_restore)))) => {
                restore = recorded_restore;
                history = recorded_history;
                let counted = records.census.clone();
                census::add(&mut status, &layout, records, now);
                status.survives = Box::pin(survival::count(
                    &status,
                    &layout,
                    counted.as_ref(),
                    &self.blobs,
                    &self.margins,
                ))
                .await;
                status
                    .findings
                    .extend(disks::physical::check_nodes(&status));
            }
            Ok(Err(_)) | Err(_) => census::add_unknown(&mut status),
        }
        if let Ok(Ok((summary, findings))) = consumers {
            status.feeds = Some(summary);
            status.findings.extend(findings);
        }
        let of_backup = backup::everything::check(&status, now.as_millis());
        status.findings.extend(of_backup);
        let is_quiet = layout.controls().is_quiet;
        backup::history::add(&mut status.findings, &history, is_quiet);
        if is_quiet && history.has_quiet_writes {
            status.findings.extend(backup::history::check_use(&status));
        }
        status.findings.extend(unchecked::check_feeds(&status));
        status
            .findings
            .extend(census::check_age(&status, self.uptime()));
        backup::restore::add(&mut status, restore.as_ref());
        self.explanations
            .lock()
            .remove_explained(&mut status.findings, self.meta.clock().monotonic());
        let problems = status.findings.iter().filter(|finding| !finding.warning);
        status.problems = problems.map(|problem| problem.message.clone()).collect();
        status
    }

    fn accepts_shards(&self, layout: &Layout) -> bool {
        prediction::accepts_shards(layout, &self.shards, &self.writes)
    }

    fn uptime(&self) -> Duration {
        let now = self.meta.clock().monotonic();
        now.saturating_sub(self.created_at)
    }

    /// Returns whether this process leads the root group according to `status`, or runs all roles.
    pub(crate) fn is_root_leader(&self, status: &ClusterStatus) -> bool {
        let leader = status.groups.first().and_then(|root| root.leader.as_ref());
        self.topology.current().topology().meta_nodes.is_empty()
            || (self.keys.role() == NodeRole::Meta && leader == Some(&self.own.name))
    }

    /// Returns the reports of the running metadata nodes, with the tiers that they use now; none if no node responds.
    pub fn meta_reports(&self) -> BoxFuture<'_, Vec<ProcessReport>> {
        Box::pin(async move {
            let layout = self.topology.current();
            let (list, metadata) = futures::join!(
                self.list_processes(&layout),
                query_meta_nodes(&self.meta, &layout)
            );
            settings::with_present_tiers(self.reports_of(list.as_ref(), Role::Meta), &metadata)
        })
    }

    /// Returns the reports of the processes with a role. `list` is `None` if this process runs all roles.
    fn reports_of(&self, list: Option<&ProcessList>, role: Role) -> Vec<ProcessReport> {
        match list {
            Some(list) => reports_of(list, role),
            None => vec![ProcessReport {
                master_keys: self.keys.own_ids().into_iter().map(KeyId::to_u64).collect(),
                ..self.own.clone()
            }],
        }
    }

    /// Returns the running processes, or an empty list if no metadata node has them. Returns `None` if this
    /// process runs all roles.
    async fn list_processes(&self, layout: &Layout) -> Option<ProcessList> {
        if layout.topology().meta_nodes.is_empty() {
            return None;
        }
        Some(self.reports.list().await.unwrap_or_default())
    }

    /// Checks that every group has a reachable leader, and that metadata and shards can be written. Takes at
    /// most four seconds. Disks that count as unwritable are queried again; the state of the others is usually
    /// at most five seconds old.
    pub fn writable(&self) -> BoxFuture<'_, Readiness> {
        Box::pin(async move {
            let Ok(Ok(layout)) = timeout(STATUS_TIMEOUT, self.topology.refresh()).await else {
                return Readiness::NotReady(NotReadyReason::NoMetadataLeader);
            };
            let groups = layout.topology().data_groups.iter();
            let statuses = try_join_all(groups.map(|group| self.blobs.status(*group)));
            let (statuses, metadata, ()) = futures::join!(
                timeout(STATUS_TIMEOUT, statuses),
                query_meta_nodes(&self.meta, &layout),
                self.shards.recheck_unwritable(),
            );
            if !matches!(statuses, Ok(Ok(_))) {
                return Readiness::NotReady(NotReadyReason::NoMetadataLeader);
            }
            if metadata.has_full_voter() {
                Readiness::NotReady(NotReadyReason::MetadataDiskFull)
            } else if !self.accepts_shards(&layout) {
                Readiness::NotReady(NotReadyReason::NoWriteQuorum)
            } else if matches!(*self.write_health.borrow(), WriteHealth::Failing(_)) {
                Readiness::NotReady(NotReadyReason::WritesRefused)
            } else {
                Readiness::Ready
            }
        })
    }

    /// Queries a storage node for its disks.
    pub fn describe<'a>(&'a self, node: &'a StorageNode) -> BoxFuture<'a, NodeReport> {
        Box::pin(async move {
            match timeout(STATUS_TIMEOUT, self.shards.query_description(node)).await {
                Ok(described) => described.map_err(|error| error.reason),
                Err(_) => Err("no response in time".to_owned()),
            }
        })
    }
}
