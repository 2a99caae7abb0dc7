//! Collects the state of the cluster from its nodes, and derives the findings.
//!
//! [`Inspector`] makes the queries, and calls the checks in the order in which their findings are shown. The checks
//! are grouped by subject: `backup`, `buckets`, `disks`, `feeds`, `keys`, `metadata`, `processes`, `redundancy` and
//! `writes`. `unchecked` reports the parts that could not be collected.
//!
//! A new finding needs a check in the module of its subject, a row of `FindingKind`, a row in the console's guide,
//! and one in `docs/operate/monitoring.md`.

pub(crate) mod backup;
mod buckets;
pub(crate) mod disks;
pub(crate) mod feeds;
pub(crate) mod keys;
mod memo;
pub(crate) mod metadata;
pub(crate) mod processes;
pub(crate) mod redundancy;
mod unchecked;
pub(crate) mod writes;

use std::sync::Arc;
use std::time::Duration;

use cairn_census::Surveyor;
use cairn_census::history::History;
use cairn_client::reports::{ProcessList, ProcessReport, Role, WriteHealth};
use cairn_client::topology::Layout;
use cairn_client::{Blobs, Buckets, MetaClient, Reports, ShardClient, TopologyCache};
use cairn_crypto::KeyId;
use cairn_identity::IdentityService;
use cairn_types::cluster::{ChosenVoters, StorageNode};
use cairn_types::id::GroupId;
use cairn_types::namespace::data;
use futures::future::{join_all, try_join_all};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::master_key::reports_of;
use crate::model::status::{
    ClusterStatus, Finding, MasterKeyStatus, NodeRole, NotReadyReason, Readiness, STATUS_TIMEOUT,
    ServerStatus,
};
use crate::model::units::name_order;

use backup::metadata::Backup;
use buckets::denials::DenialSearch;
pub use buckets::upload_search::search_abandoned_uploads;
use disks::blob_counts::BlobCounter;
use disks::inventory::{Inventory, NodeReport, SummaryMemo};
use disks::report::StorageReport;
pub use keys::master::KeyChecks;
use metadata::query::{all_groups, chosen_voters, query_meta_nodes};
use metadata::report::MetadataReport;
pub use processes::self_checks::SelfChecks;
use redundancy::placement_groups::MarginMemo;
use redundancy::{census, survival};
use writes::prediction::{self, WritesMemo};

/// Collects the state of the cluster.
#[derive(Clone)]
pub struct Inspector {
    pub(crate) meta: MetaClient,
    pub(crate) topology: TopologyCache,
    blobs: Blobs,
    pub(crate) reports: Reports,
    shards: ShardClient,
    counter: BlobCounter,
    summary: Arc<SummaryMemo>,
    margins: Arc<MarginMemo>,
    writes: Arc<WritesMemo>,
    feeds: feeds::ReportCache,
    denials: DenialSearch,
    /// Source of the policies that are searched for mistakes. Without it, none are.
    pub identities: Option<IdentityService>,
    pub(crate) surveyor: Surveyor,
    pub(crate) keys: KeyChecks,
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
}

/// Responses of all groups and nodes to the first queries of a status.
struct Responses {
    metadata: MetadataReport,
    /// `None` if the root group did not respond.
    chosen_voters: Option<ChosenVoters>,
    /// Response of each data group, in the order of the topology.
    pending_work: Vec<Option<data::GroupStatus>>,
    /// Response of each storage node, in the order of the topology.
    storage_nodes: Vec<NodeReport>,
    /// `None` if this process runs all roles.
    processes: Option<ProcessList>,
    /// `None` if the root group did not respond.
    active_format: Option<u32>,
    /// Present report of this process, whose entry in `processes` may be older.
    own: ProcessReport,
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
            feeds: feeds::ReportCache::default(),
            denials: DenialSearch::default(),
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
            Box::pin(self.status_of_nodes(&layout, is_root_led)),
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
        match records {
            Ok(Ok(None)) => {}
            Ok(Ok(Some((records, recorded_history)))) => {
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
        backup::history::add(&mut status.findings, &history, layout.controls().is_quiet);
        status.findings.extend(unchecked::check_feeds(&status));
        status
            .findings
            .extend(census::check_age(&status, self.uptime()));
        let problems = status.findings.iter().filter(|finding| !finding.warning);
        status.problems = problems.map(|problem| problem.message.clone()).collect();
        status
    }

    /// Queries all groups and nodes at the same time. Takes two seconds at most.
    async fn query(&self, layout: &Layout) -> Responses {
        let topology = layout.topology();
        let data_groups = topology.data_groups.iter();
        let (metadata, chosen_voters, pending_work, storage_nodes, processes, active_format, own) = futures::join!(
            query_meta_nodes(&self.meta, layout),
            chosen_voters(&self.meta),
            join_all(data_groups.map(|group| self.pending_work(*group))),
            join_all(topology.nodes.iter().map(|node| self.describe(node))),
            self.list_processes(layout),
            timeout(STATUS_TIMEOUT, self.meta.apply_version()),
            self.probed_report(),
        );
        Responses {
            metadata,
            chosen_voters,
            pending_work,
            storage_nodes,
            processes,
            active_format: active_format.ok().and_then(Result::ok),
            own,
        }
    }

    /// Returns the status as far as the groups and nodes report it, without the list of problems.
    async fn status_of_nodes(&self, layout: &Layout, is_root_led: bool) -> ClusterStatus {
        let topology = layout.topology();
        let responses = self.query(layout).await;
        let report = &responses.metadata;
        let list = responses.processes.as_ref();
        let inventory = Inventory::new(layout, responses.storage_nodes);
        let summary = inventory.summarize(&self.summary);
        let (counts, of_root_keys, (master_keys, of_other_keys)) = futures::join!(
            self.counter
                .count(&topology.data_groups, &summary.affected, STATUS_TIMEOUT),
            keys::root::check(&self.keys, report, self.meta.clock().now()),
            self.check_keys(list, report),
        );
        let server = self.server_status();
        let mut storage = StorageReport::new(&inventory, &summary, &counts, server.as_ref());

        let pending = responses.pending_work;
        let (groups, mut findings) =
            metadata::groups::check(&self.meta, layout, report, is_root_led, pending);
        findings.extend(self.check_metadata(layout, report, responses.chosen_voters.as_ref()));
        findings.extend(disks::directories::check(server.as_ref(), &storage.disks));
        findings.append(&mut storage.findings);
        if !self.accepts_shards(layout) {
            findings.push(prediction::no_quorum(layout, server.is_some()));
        }
        findings.extend(writes::probes::check(&responses.own, list, &findings));
        findings.extend(of_other_keys.into_iter().chain(of_root_keys));
        unchecked::remove_explained(&mut findings);

        let active_format = responses.active_format;
        storage
            .disks
            .sort_by_key(|disk| (name_order(&disk.node), disk.path.clone()));
        let mut status = ClusterStatus {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster: topology.cluster,
            topology_epoch: topology.epoch.get(),
            groups,
            blobs_on_unavailable_disks: counts.values().copied().sum(),
            unreadable_blobs: storage.unreadable_blobs(),
            nodes: processes::list::nodes(report, storage.nodes, list),
            gateways: processes::list::gateways(list),
            format: active_format.map(|active| processes::format::status(active, list)),
            master_keys,
            encryption: None,
            disks: storage.disks,
            meta_disks: report.disks(),
            pools: storage.pools,
            problems: Vec::new(),
            findings,
            census: None,
            repair: None,
            conversions: Vec::new(),
            hints: Vec::new(),
            feeds: None,
            backup: Backup::of(report).summary(),
            survives: None,
            server,
        };
        self.add_agreement(&mut status, layout, list);
        self.add_processes(&mut status, &responses.own, list);
        status
    }

    /// Returns the state of the master keys, and the findings about them and about Vault's token. `list` is `None`
    /// if this process runs all roles.
    async fn check_keys(
        &self,
        list: Option<&ProcessList>,
        report: &MetadataReport,
    ) -> (Vec<MasterKeyStatus>, Vec<Finding>) {
        let (mut statuses, mut findings) = self.keys.check_master_keys(list).await;
        let server = self.server_status();
        findings.extend(keys::copies::check_backups(
            &mut statuses,
            &self.keys.unused_keys,
            report,
            server.as_ref(),
            self.meta.clock().now().as_millis(),
        ));
        findings.extend(server.iter().flat_map(keys::copies::check_files));
        findings.extend(keys::vault::check(&self.keys, server.is_some()));
        (statuses, findings)
    }

    fn server_status(&self) -> Option<ServerStatus> {
        self.server.as_ref().map(|server| server.borrow().clone())
    }

    fn accepts_shards(&self, layout: &Layout) -> bool {
        prediction::accepts_shards(layout, &self.shards, &self.writes)
    }

    /// Adds the findings about gateways, and those of the processes' own checks.
    fn add_processes(
        &self,
        status: &mut ClusterStatus,
        own: &ProcessReport,
        list: Option<&ProcessList>,
    ) {
        let findings = &mut status.findings;
        findings.extend(unchecked::check_list(list, findings));
        let role = if self.keys.serves_s3 {
            Role::Gateway
        } else {
            findings
                .extend(list.and_then(|list| processes::list::check_gateways(list, self.uptime())));
            Role::Meta
        };
        findings.extend(processes::reported::check(
            own,
            role,
            list,
            self.meta.clock().now(),
        ));
        let capacity_bytes = status.disks.iter().map(|disk| disk.capacity_bytes).sum();
        findings.extend(
            self.self_checks
                .check_key_files(list.map(|_| own.name.as_str())),
        );
        let abandoned = self.self_checks.abandoned_uploads();
        let meta_nodes = self.reports_of(list, Role::Meta);
        findings.extend(buckets::uploads::check(
            &abandoned,
            &meta_nodes,
            capacity_bytes,
        ));
    }

    fn uptime(&self) -> Duration {
        let now = self.meta.clock().monotonic();
        now.saturating_sub(self.created_at)
    }

    fn check_metadata(
        &self,
        layout: &Layout,
        report: &MetadataReport,
        chosen: Option<&ChosenVoters>,
    ) -> Vec<Finding> {
        let groups: Vec<_> = all_groups(layout).collect();
        let mut findings = metadata::replicas::check(report, &groups, chosen);
        findings.extend(
            report
                .disks()
                .iter()
                .filter_map(disks::space::check_meta_disk),
        );
        findings.extend(metadata::scrub::findings(report));
        let mut of_metadata = Backup::of(report);
        let mut server = self.server.iter();
        if server.any(|server| server.borrow().backup.is_some()) {
            of_metadata.ignore_weak_files();
        }
        findings.extend(of_metadata.into_status_findings());
        findings.extend(backup::metadata::check_exists(report).filter(|_| !self.is_in_memory));
        findings
    }

    /// Returns the report of this process with the result of its write probe. Waits briefly for a running probe.
    async fn probed_report(&self) -> ProcessReport {
        let mut health = self.write_health.clone();
        let ended = health.wait_for(|health| *health != WriteHealth::Probing);
        drop(timeout(STATUS_TIMEOUT, ended).await);
        ProcessReport {
            write_failure: health.borrow().failure(),
            ..self.self_checks.add_to(self.own.clone())
        }
    }

    /// Adds the state of encryption, and the findings about what all processes must have in common: the metadata
    /// format, the contact to the leader, and some settings.
    fn add_agreement(
        &self,
        status: &mut ClusterStatus,
        layout: &Layout,
        list: Option<&ProcessList>,
    ) {
        let of_format = status.format.as_ref().and_then(processes::format::check);
        status.findings.extend(of_format);
        status
            .findings
            .extend(processes::list::check_contact(&status.nodes, list));
        let gateways = self.reports_of(list, Role::Gateway);
        if let Some(format) = &status.format
            && let Some((encryption, finding)) = keys::encryption::check(format.active, &gateways)
        {
            status.encryption = Some(encryption);
            status.findings.extend(finding);
        }
        let meta_nodes = self.reports_of(list, Role::Meta);
        status
            .findings
            .extend(processes::tiers::check(layout, &meta_nodes));
    }

    /// Returns whether this process leads the root group according to `status`, or runs all roles.
    pub(crate) fn is_root_leader(&self, status: &ClusterStatus) -> bool {
        let leader = status.groups.first().and_then(|root| root.leader.as_ref());
        self.topology.current().topology().meta_nodes.is_empty()
            || (self.keys.role() == NodeRole::Meta && leader == Some(&self.own.name))
    }

    /// Returns the reports of the running metadata nodes; none if no node responds.
    pub(crate) async fn meta_reports(&self) -> Vec<ProcessReport> {
        let list = self.list_processes(&self.topology.current()).await;
        self.reports_of(list.as_ref(), Role::Meta)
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
    /// at most two seconds old.
    pub(crate) async fn writable(&self) -> Readiness {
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
    }

    /// Returns the status of a data group; `None` if the group is unreachable.
    async fn pending_work(&self, group: GroupId) -> Option<data::GroupStatus> {
        let status = timeout(STATUS_TIMEOUT, self.blobs.status(group)).await;
        status.ok()?.ok()
    }

    pub(crate) async fn describe(&self, node: &StorageNode) -> NodeReport {
        match timeout(STATUS_TIMEOUT, self.shards.query_description(node)).await {
            Ok(described) => described.map_err(|error| error.reason),
            Err(_) => Err("no response in time".to_owned()),
        }
    }
}
