//! Collects the state of the cluster from its nodes.

pub(crate) mod backup;
mod blob_counts;
pub(crate) mod clock;
mod denials;
pub(crate) mod feeds;
pub(crate) mod full_backup;
pub(crate) mod history;
mod inventory;
mod keys;
mod memo;
pub(crate) mod meta_scrub;
pub(crate) mod metadata;
mod physical_disks;
mod processes;
mod redundancy;
mod reported;
mod self_checks;
pub(crate) mod server;
pub(crate) mod settings;
mod space;
mod storage;
pub(crate) mod survival;
mod unchecked;
mod upgrade_without;
mod uploads;
mod write_probes;
pub(crate) mod writes;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cairn_census::conversion::Conversions;
use cairn_census::history::History;
use cairn_census::reports::{CENSUS_RECORD, REPAIR_RECORD};
use cairn_census::{Census, RepairReport, Surveyor};
use cairn_client::reports::{ProcessList, ProcessReport, Role, WriteHealth};
use cairn_client::topology::Layout;
use cairn_client::{
    Blobs, Buckets, MetaClient, QueryError, Reports, ShardClient, TopologyCache, WorkRecords,
};
use cairn_crypto::KeyId;
use cairn_identity::IdentityService;
use cairn_types::cluster::{ChosenVoters, StorageNode};
use cairn_types::id::{DiskId, GroupId, NodeId};
use cairn_types::namespace::data;
use cairn_types::storage_class::StorageClass;
use futures::future::{join_all, try_join_all};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::master_key::reports_of;
use crate::model::status::{
    ClusterStatus, Finding, FindingKind, GroupBacklog, GroupStatus, NodeRole, NodeState,
    NodeStatus, Readiness, STATUS_TIMEOUT, ServerStatus, Writes,
};
use crate::model::units::name_order;

use blob_counts::BlobCounter;
use inventory::{Inventory, NodeReport};
pub use keys::KeyChecks;
pub(crate) use keys::console_of;
use metadata::{MetaNodeReport, MetadataReport};
use redundancy::Records;
pub use self_checks::{AbandonedUploads, SelfChecks};
use storage::StorageReport;

/// Collects the state of the cluster.
#[derive(Clone)]
pub struct Inspector {
    pub(crate) meta: MetaClient,
    topology: TopologyCache,
    blobs: Blobs,
    reports: Reports,
    shards: ShardClient,
    counter: BlobCounter,
    summary: Arc<inventory::SummaryMemo>,
    margins: Arc<survival::MarginMemo>,
    /// Last prediction of writes, with the disks that were not writable.
    writes: Arc<memo::Memo<BTreeSet<DiskId>, Writes>>,
    feeds: feeds::ReportCache,
    denials: denials::DenialSearch,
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
            denials: denials::DenialSearch::default(),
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
            Box::pin(self.query_nodes(&layout, is_root_led)),
            timeout(2 * STATUS_TIMEOUT, self.read_records(is_root_led)),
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
                let census = records.census.clone();
                redundancy::add(&mut status, &layout, records, now);
                status.survives = Box::pin(survival::count(
                    &status,
                    &layout,
                    census.as_ref(),
                    &self.blobs,
                    &self.margins,
                ))
                .await;
                status.findings.extend(physical_disks::check_nodes(&status));
            }
            Ok(Err(_)) | Err(_) => redundancy::add_unknown(&mut status),
        }
        if let Ok(Ok((summary, findings))) = consumers {
            status.feeds = Some(summary);
            status.findings.extend(findings);
        }
        let of_backup = full_backup::check(&status, now.as_millis());
        status.findings.extend(of_backup);
        history::add(&mut status.findings, &history, layout.controls().is_quiet);
        status.findings.extend(unchecked::check_feeds(&status));
        status
            .findings
            .extend(redundancy::check_age(&status, self.uptime()));
        let problems = status.findings.iter().filter(|finding| !finding.warning);
        status.problems = problems.map(|problem| problem.message.clone()).collect();
        status
    }

    /// Returns the coordinator's records and the history; `None` if the root group has no leader or a format without them.
    async fn read_records(
        &self,
        is_root_led: bool,
    ) -> Result<Option<(Records, History)>, QueryError> {
        if !is_root_led || !self.meta.has_maintenance().await? {
            return Ok(None);
        }
        let records = WorkRecords::new(self.meta.clone());
        let (census, repair, conversions, history) = futures::try_join!(
            records.get(CENSUS_RECORD),
            records.get(REPAIR_RECORD),
            Conversions::load(&records),
            History::load(&records)
        )?;
        let records = Records {
            census: census.and_then(|record| Census::from_record(&record)),
            repair: repair.and_then(|record| RepairReport::from_record(&record)),
            conversions: conversions.unfinished(),
        };
        Ok(Some((records, history)))
    }

    /// Returns the status as far as the groups and nodes report it, without the list of problems.
    async fn query_nodes(&self, layout: &Layout, is_root_led: bool) -> ClusterStatus {
        let topology = layout.topology();
        let data_groups = &topology.data_groups;
        let (metadata, chosen, pending, described, list, active_format, own) = futures::join!(
            query_meta_nodes(&self.meta, layout),
            chosen_voters(&self.meta),
            join_all(data_groups.iter().map(|group| self.pending_work(*group))),
            join_all(topology.nodes.iter().map(|node| self.describe(node))),
            self.list_processes(layout),
            timeout(STATUS_TIMEOUT, self.meta.apply_version()),
            self.probed_report(),
        );
        let inventory = Inventory::new(layout, described);
        let summary = inventory.summarize(&self.summary);
        let (counts, root_keys, (master_keys, master_key)) = futures::join!(
            self.counter
                .count(data_groups, &summary.affected, STATUS_TIMEOUT),
            self.keys
                .check_root_keys(&metadata, self.meta.clock().now()),
            self.check_keys(list.as_ref(), &metadata),
        );
        let server = self.server.as_ref().map(|server| server.borrow().clone());
        let mut storage = StorageReport::new(&inventory, &summary, &counts, server.as_ref());

        let (groups, mut findings) = self.groups(layout, &metadata, is_root_led, pending);
        findings.extend(self.check_metadata(layout, &metadata, chosen.as_ref()));
        findings.extend(server::check(server.as_ref(), &storage.disks));
        findings.append(&mut storage.findings);
        findings.extend(self.check_write_quorum(layout));
        findings.extend(write_probes::check(&own, list.as_ref(), &findings));
        findings.extend(master_key.into_iter().chain(root_keys));
        unchecked::remove_explained(&mut findings);
        let active_format = active_format.ok().and_then(Result::ok);
        let format = active_format.map(|active| processes::format(active, list.as_ref()));
        findings.extend(format.as_ref().and_then(processes::check_format));

        let nodes = all_nodes(&metadata, std::mem::take(&mut storage.nodes), list.as_ref());
        findings.extend(processes::check_contact(&nodes, list.as_ref()));
        let mut disks = std::mem::take(&mut storage.disks);
        disks.sort_by_key(|disk| (name_order(&disk.node), disk.path.clone()));
        let mut status = ClusterStatus {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            cluster: topology.cluster.to_string(),
            topology_epoch: topology.epoch.get(),
            groups,
            nodes,
            gateways: processes::gateways(list.as_ref()),
            format,
            master_keys,
            encryption: None,
            blobs_on_unavailable_disks: counts.values().copied().sum(),
            unreadable_blobs: storage.unreadable_blobs(),
            disks,
            meta_disks: metadata.disks(),
            pools: storage.pools,
            problems: Vec::new(),
            findings,
            census: None,
            repair: None,
            conversions: Vec::new(),
            hints: Vec::new(),
            feeds: None,
            backup: backup::Backup::of(&metadata).summary(),
            survives: None,
            server,
        };
        self.add_settings(&mut status, layout, list.as_ref());
        self.add_processes(&mut status, &own, list.as_ref());
        status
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
            findings.extend(list.and_then(|list| processes::check_gateways(list, self.uptime())));
            Role::Meta
        };
        findings.extend(reported::check(own, role, list, self.meta.clock().now()));
        let capacity_bytes = status.disks.iter().map(|disk| disk.capacity_bytes).sum();
        findings.extend(
            self.self_checks
                .check_key_files(list.map(|_| own.name.as_str())),
        );
        let abandoned = self.self_checks.abandoned_uploads();
        let meta_nodes = self.reports_of(list, Role::Meta);
        findings.extend(uploads::check(&abandoned, &meta_nodes, capacity_bytes));
    }

    fn uptime(&self) -> Duration {
        let now = self.meta.clock().monotonic();
        now.saturating_sub(self.created_at)
    }

    fn check_metadata(
        &self,
        layout: &Layout,
        metadata: &MetadataReport,
        chosen: Option<&ChosenVoters>,
    ) -> Vec<Finding> {
        let mut findings = metadata.problems(&all_groups(layout).collect::<Vec<_>>(), chosen);
        findings.extend(metadata.disks().iter().filter_map(space::check_meta_disk));
        findings.extend(meta_scrub::findings(metadata));
        let mut of_metadata = backup::Backup::of(metadata);
        let mut server = self.server.iter();
        if server.any(|server| server.borrow().backup.is_some()) {
            of_metadata.ignore_weak_files();
        }
        findings.extend(of_metadata.into_status_findings());
        findings.extend(backup::check_exists(metadata).filter(|_| !self.is_in_memory));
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

    /// Adds the state of encryption, and the findings about settings that processes must have in common.
    fn add_settings(
        &self,
        status: &mut ClusterStatus,
        layout: &Layout,
        list: Option<&ProcessList>,
    ) {
        let gateways = self.reports_of(list, Role::Gateway);
        if let Some(format) = &status.format
            && let Some((encryption, finding)) = settings::encryption(format.active, &gateways)
        {
            status.encryption = Some(encryption);
            status.findings.extend(finding);
        }
        let meta_nodes = self.reports_of(list, Role::Meta);
        status
            .findings
            .extend(settings::check_tiers(layout, &meta_nodes));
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

    /// Returns the state and the problems of all Raft groups. `pending` holds each data group's response, or
    /// `None` for a group that did not respond.
    fn groups(
        &self,
        layout: &Layout,
        metadata: &MetadataReport,
        is_root_led: bool,
        pending: Vec<Option<data::GroupStatus>>,
    ) -> (Vec<GroupStatus>, Vec<Finding>) {
        let mut groups = Vec::new();
        let mut findings = Vec::new();
        findings.extend(clock::ClockReport::of(pending.iter().flatten()).into_finding());
        let root = (GroupId::ROOT, is_root_led, None);
        let data = layout.topology().data_groups.iter().zip(pending);
        let data = data.map(|(group, pending)| (*group, pending.is_some(), pending));
        for (group, is_led, pending) in std::iter::once(root).chain(data) {
            let mut status = metadata.status(group, self.leader(metadata, group, is_led));
            if !is_led {
                findings.push(FindingKind::NoLeader.about(group, no_leader(group, layout)));
            }
            if let Some(blobs @ 1..) = pending.map(|pending| pending.degraded_blobs) {
                let message = format!(
                    "group {group}: {blobs} blobs have missing shards: repair rebuilds them when their disks are back or \
                     replaced"
                );
                findings.push(FindingKind::DegradedBlobs.about(group, message));
            }
            status.backlog = pending.as_ref().map(group_backlog);
            groups.push(status);
        }
        (groups, findings)
    }

    fn check_write_quorum(&self, layout: &Layout) -> Option<Finding> {
        if self.accepts_shards(layout) {
            return None;
        }
        let message = if layout.pool(layout.topology().write_pool).is_none()
            && self.server.is_none()
        {
            "no pool accepts writes yet: start more storage nodes"
        } else {
            "too few disks accept writes, so only inline objects can be stored: bring back what is away, or make room on the disks"
        };
        Some(FindingKind::NoWriteQuorum.about("", message))
    }

    /// Checks that every group has a reachable leader, and that metadata and shards can be written. Takes at
    /// most four seconds. Disks that count as unwritable are queried again; the state of the others is usually
    /// at most two seconds old.
    pub(crate) async fn writable(&self) -> Readiness {
        let Ok(Ok(layout)) = timeout(STATUS_TIMEOUT, self.topology.refresh()).await else {
            return Readiness::NotReady("no-metadata-leader");
        };
        let groups = layout.topology().data_groups.iter();
        let statuses = try_join_all(groups.map(|group| self.blobs.status(*group)));
        let (statuses, metadata, ()) = futures::join!(
            timeout(STATUS_TIMEOUT, statuses),
            query_meta_nodes(&self.meta, &layout),
            self.shards.recheck_unwritable(),
        );
        if !matches!(statuses, Ok(Ok(_))) {
            return Readiness::NotReady("no-metadata-leader");
        }
        if metadata.has_full_voter() {
            Readiness::NotReady("metadata-disk-full")
        } else if !self.accepts_shards(&layout) {
            Readiness::NotReady("no-write-quorum")
        } else if matches!(*self.write_health.borrow(), WriteHealth::Failing(_)) {
            Readiness::NotReady("writes-refused")
        } else {
            Readiness::Ready
        }
    }

    fn accepts_shards(&self, layout: &Layout) -> bool {
        let disks = layout.topology().disks.iter().map(|disk| disk.id);
        let unwritable = disks.filter(|disk| !self.shards.is_writable(*disk));
        let predicted = self.writes.get(layout, unwritable.collect(), |unwritable| {
            writes::predict(layout, StorageClass::Standard, |disk| {
                !unwritable.contains(&disk)
            })
        });
        *predicted != Writes::Stopped
    }

    /// Returns the leader of a group: the node that claims to be the leader, or else the node that last
    /// answered this process's requests to the group. Returns `None` if the group did not respond (`is_led`
    /// is false).
    fn leader(&self, metadata: &MetadataReport, group: GroupId, is_led: bool) -> Option<NodeId> {
        if !is_led {
            return None;
        }
        let claimed = metadata.group(group).and_then(|view| view.leader);
        claimed.or_else(|| self.meta.leader(group))
    }

    /// Returns the status of a data group; `None` if the group is unreachable.
    async fn pending_work(&self, group: GroupId) -> Option<data::GroupStatus> {
        let status = timeout(STATUS_TIMEOUT, self.blobs.status(group)).await;
        status.ok()?.ok()
    }

    async fn describe(&self, node: &StorageNode) -> NodeReport {
        match timeout(STATUS_TIMEOUT, self.shards.query_description(node)).await {
            Ok(described) => described.map_err(|error| error.reason),
            Err(_) => Err("no response in time".to_owned()),
        }
    }
}

/// Queries all registered metadata nodes for their replicas. If none is registered, queries the nodes in the
/// client's list.
pub(crate) async fn query_meta_nodes(meta: &MetaClient, layout: &Layout) -> MetadataReport {
    let on_record = &layout.topology().meta_nodes;
    let mut nodes: Vec<_> = on_record
        .iter()
        .map(|row| (row.id, Some(row.clone())))
        .collect();
    if nodes.is_empty() {
        let mut known = meta.nodes();
        known.sort_unstable();
        nodes.extend(known.into_iter().map(|id| (id, None)));
    }
    let reports = nodes.into_iter().map(|(id, row)| async move {
        let status = meta.node_status(id).await;
        let reported = status.as_ref().ok();
        MetaNodeReport {
            id,
            row,
            disk: reported.and_then(|status| status.disk.clone()),
            backup: reported.and_then(|status| status.backup.clone()),
            scrub: reported.and_then(|status| status.scrub.clone()),
            replicas: status.map(|status| status.replicas),
        }
    });
    MetadataReport::new(join_all(reports).await)
}

/// Returns the operator's choice of voters; `None` if the root group does not respond in time.
pub(crate) async fn chosen_voters(meta: &MetaClient) -> Option<ChosenVoters> {
    let reading = async {
        if !meta.has_maintenance().await? {
            return Ok(ChosenVoters::default());
        }
        WorkRecords::new(meta.clone()).chosen_voters().await
    };
    timeout(STATUS_TIMEOUT, reading).await.ok()?.ok()
}

/// Returns the root group and all data groups.
pub(crate) fn all_groups(layout: &Layout) -> impl Iterator<Item = GroupId> {
    let data = layout.topology().data_groups.iter().copied();
    std::iter::once(GroupId::ROOT).chain(data)
}

fn no_leader(group: GroupId, layout: &Layout) -> String {
    if group == GroupId::ROOT {
        let epoch = layout.topology().epoch;
        format!(
            "group 0 has no reachable leader: start the metadata nodes that are down (the nodes, disks and pools shown here \
             are from epoch {epoch} and may be outdated)"
        )
    } else {
        format!(
            "group {group} has no reachable leader, so its buckets are unavailable: start the metadata nodes that are down"
        )
    }
}

fn group_backlog(pending: &data::GroupStatus) -> GroupBacklog {
    GroupBacklog {
        clock_ms: pending.clock.as_millis(),
        freed_blobs: pending.freed_blobs,
        condemned_blobs: pending.condemned_blobs,
        degraded_blobs: pending.degraded_blobs,
        state_hash: format!("{:032x}", pending.state_hash),
    }
}

/// Returns the metadata nodes and then the storage nodes, with their releases.
fn all_nodes(
    metadata: &MetadataReport,
    storage_nodes: Vec<NodeStatus>,
    list: Option<&ProcessList>,
) -> Vec<NodeStatus> {
    let meta_nodes = metadata.nodes().iter().map(meta_node);
    let mut nodes: Vec<NodeStatus> = meta_nodes.chain(storage_nodes).collect();
    processes::add_releases(&mut nodes, list);
    nodes.sort_by_key(|node| (node.role, name_order(&node.name)));
    nodes
}

fn meta_node(report: &MetaNodeReport) -> NodeStatus {
    let row = report.row.as_ref();
    let text = |text: Option<&String>| text.cloned().unwrap_or_default();
    NodeStatus {
        name: report.name(),
        role: NodeRole::Meta,
        id: report.id.get(),
        address: text(row.map(|row| &row.address)),
        admin: text(row.map(|row| &row.admin_address)),
        zone: String::new(),
        replaced: false,
        release: None,
        format: None,
        state: if report.replicas.is_ok() {
            NodeState::Up
        } else {
            NodeState::Down
        },
    }
}
