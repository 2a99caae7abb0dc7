//! Part of the status that the groups and nodes report: the queries, and the order of the checks on their responses.

use cairn_admin_api::status::{
    ClusterStatus, Finding, MasterKeyStatus, STATUS_TIMEOUT, ServerStatus, Subject,
};
use cairn_admin_api::units::name_order;
use cairn_census::backup_places::BackupPlaces;
use cairn_cluster_client::reports::{ProcessList, ProcessReport, Role, WriteHealth};
use cairn_cluster_client::topology::Layout;
use cairn_types::cluster::ChosenVoters;
use cairn_types::id::GroupId;
use cairn_types::namespace::data;
use futures::future::join_all;
use tokio::time::timeout;

use super::backup::metadata::Backup;
use super::disks::inventory::{Inventory, NodeReport};
use super::disks::report::StorageReport;
use super::metadata::query::{all_groups, chosen_voters, query_meta_nodes};
use super::metadata::report::MetadataReport;
use super::processes::own_findings;
use super::redundancy::profile;
use super::writes::prediction;
use super::{
    Inspector, alerts, backup, buckets, disks, keys, metadata, processes, settings, unchecked,
    writes,
};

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
    /// Returns the status as far as the groups and nodes report it, without the list of problems.
    pub(super) async fn survey(&self, layout: &Layout, is_root_led: bool) -> ClusterStatus {
        let (responses, places) =
            futures::join!(self.query(layout), backup::places::read(&self.meta));
        let report = &responses.metadata;
        let list = responses.processes.as_ref();
        let inventory = Inventory::new(layout, responses.storage_nodes);
        let summary = inventory.summarize(&self.summary);
        let data_groups = &layout.topology().data_groups;
        let (counts, of_root_keys, (master_keys, of_other_keys)) = futures::join!(
            self.counter
                .count(data_groups, &summary.affected, STATUS_TIMEOUT),
            self.check_root_keys(report),
            self.check_keys(list, report, places.as_ref()),
        );
        let server = self.server_status().map(|server| ServerStatus {
            backup: backup::views::combine(report),
            master_key_error: self.self_checks.master_key_error(),
            is_backup_ahead: backup::metadata::writer(report)
                .is_some_and(|(_, view)| view.is_diverged),
            ..server
        });
        let mut storage = StorageReport::new(&inventory, &summary, &counts, server.as_ref());

        let pending = responses.pending_work;
        let (groups, mut findings) =
            metadata::groups::check(&self.meta, layout, report, is_root_led, pending);
        findings.extend(self.check_metadata(layout, report, responses.chosen_voters.as_ref()));
        findings.extend((places.iter()).flat_map(|all| backup::places::check(all, layout, report)));
        findings.extend(disks::directories::check(server.as_ref(), &storage.disks));
        findings.append(&mut storage.findings);
        findings.extend(self.check_write_quorum(layout, server.is_some(), list));
        findings.extend(writes::probes::check(&responses.own, list, &findings));
        findings.extend(of_other_keys.into_iter().chain(of_root_keys));
        unchecked::remove_explained(&mut findings);

        let parts = describe_parts(layout, report, storage, list);
        let active_format = responses.active_format;
        let mut status = ClusterStatus {
            groups,
            blobs_on_unavailable_disks: counts.values().copied().sum(),
            format: active_format.map(|active| processes::format::status(active, list)),
            master_keys,
            findings,
            server,
            ..parts
        };
        self.add_agreement(&mut status, layout, list, report);
        self.add_processes(&mut status, &responses.own, list);
        alerts::add(&mut status, report, list);
        own_findings::add(&mut status, self.own_role(), &responses.own.name, list);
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

    /// Returns the status of a data group; `None` if the group is unreachable.
    async fn pending_work(&self, group: GroupId) -> Option<data::GroupStatus> {
        let status = timeout(STATUS_TIMEOUT, self.blobs.status(group)).await;
        status.ok()?.ok()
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

    async fn check_root_keys(&self, report: &MetadataReport) -> Option<Finding> {
        let now = self.meta.clock().now();
        keys::root::check(self, report, &self.acceptances, now).await
    }

    /// Returns the state of the master keys, and the findings about them and about Vault's token. `list` is `None`
    /// if this process runs all roles.
    async fn check_keys(
        &self,
        list: Option<&ProcessList>,
        report: &MetadataReport,
        places: Option<&BackupPlaces>,
    ) -> (Vec<MasterKeyStatus>, Vec<Finding>) {
        let (mut statuses, mut findings) = self.keys.check_master_keys(list).await;
        let server = self.server_status();
        findings.extend(keys::copies::check_backups(
            &mut statuses,
            &self.keys.unused_keys,
            report,
            places,
            self.meta.clock().now().as_millis(),
        ));
        findings.extend(server.iter().flat_map(keys::copies::check_files));
        findings.extend(keys::vault::check(&self.keys, server.is_some()));
        (statuses, findings)
    }

    fn check_write_quorum(
        &self,
        layout: &Layout,
        is_single_server: bool,
        list: Option<&ProcessList>,
    ) -> Option<Finding> {
        let problem = || {
            let meta_nodes = self.reports_of(list, Role::Meta);
            prediction::no_quorum(layout, &self.shards, is_single_server, &meta_nodes)
        };
        (!self.accepts_shards(layout)).then(problem)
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
                .filter_map(|disk| disks::space::check_meta_disk(disk, self.server.is_some())),
        );
        findings.extend(metadata::scrub::findings(report));
        let mut of_metadata = Backup::of(report);
        if backup::views::combine(report).is_some() {
            of_metadata.ignore_weak_files();
            findings.extend(backup::views::check(report));
        } else if !self.is_in_memory {
            findings.extend(backup::metadata::check_exists(report));
        }
        findings.extend(of_metadata.findings);
        findings
    }

    /// Adds the state of encryption, and the findings about what all processes must have in common: the metadata
    /// format, the contact to the leader, and some settings. Also adds the hint at a better profile.
    fn add_agreement(
        &self,
        status: &mut ClusterStatus,
        layout: &Layout,
        list: Option<&ProcessList>,
        metadata: &MetadataReport,
    ) {
        let of_format = status.format.as_ref().and_then(processes::format::check);
        status.findings.extend(of_format);
        status
            .findings
            .extend(processes::list::check_contact(&status.nodes, list));
        let gateways = self.reports_of(list, Role::Gateway);
        if let Some((encryption, finding)) = keys::encryption::check(&gateways) {
            status.encryption = Some(encryption);
            status.findings.extend(finding);
        }
        status.findings.extend(settings::check(metadata));
        let meta_nodes = settings::with_present_tiers(self.reports_of(list, Role::Meta), metadata);
        status
            .findings
            .extend(processes::tiers::check(layout, &meta_nodes));
        let of_profile = profile::hint(status, layout, &meta_nodes);
        status.hints.extend(of_profile);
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
        let role = self.own_role();
        if role == Role::Meta {
            findings
                .extend(list.and_then(|list| processes::list::check_gateways(list, self.uptime())));
        }
        findings.extend(processes::reported::check(
            own,
            role,
            list,
            self.meta.clock().now(),
        ));
        findings.extend(processes::jobs::check(own, list));
        let capacity_bytes = status.disks.iter().map(|disk| disk.capacity_bytes).sum();
        let process = list.map(|_| own.name.as_str());
        findings.extend(self.self_checks.check_key_files(process));
        findings.extend(self.self_checks.check_provisioning(process));
        let abandoned = self.self_checks.abandoned_uploads();
        let meta_nodes = self.reports_of(list, Role::Meta);
        findings.extend(buckets::uploads::check(
            &abandoned,
            &meta_nodes,
            capacity_bytes,
            list.map_or("serve", |_| "cluster"),
        ));
    }

    /// Returns the subject of the finding about the master key of this process.
    pub(crate) fn own_subject(&self) -> Subject {
        let name = &self.keys.process;
        if self.topology.current().topology().meta_nodes.is_empty() {
            return name.into();
        }
        own_findings::subject_of(self.own_role(), name)
    }

    fn own_role(&self) -> Role {
        if self.keys.serves_s3 {
            Role::Gateway
        } else {
            Role::Meta
        }
    }

    fn server_status(&self) -> Option<ServerStatus> {
        self.server.as_ref().map(|server| server.borrow().clone())
    }
}

/// Returns a status that only lists the nodes, gateways, disks, pools and backups, without the result of any check.
fn describe_parts(
    layout: &Layout,
    metadata: &MetadataReport,
    mut storage: StorageReport<'_>,
    list: Option<&ProcessList>,
) -> ClusterStatus {
    let topology = layout.topology();
    let full_backup = backup::views::combine(metadata);
    storage
        .disks
        .sort_by_key(|disk| (name_order(&disk.node), disk.path.clone()));
    ClusterStatus {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        cluster: topology.cluster,
        topology_epoch: topology.epoch.get(),
        groups: Vec::new(),
        blobs_on_unavailable_disks: None,
        unreadable_blobs: storage.unreadable_blobs(),
        nodes: processes::list::nodes(metadata, storage.nodes, list, &topology.nodes),
        gateways: processes::list::gateways(list),
        format: None,
        master_keys: Vec::new(),
        certificates: processes::reported::certificates(list),
        encryption: None,
        disks: storage.disks,
        meta_disks: metadata.disks(),
        pools: storage.pools,
        problems: Vec::new(),
        findings: Vec::new(),
        census: None,
        repair: None,
        conversions: Vec::new(),
        hints: Vec::new(),
        feeds: None,
        backup: Backup::of(metadata).summary(),
        not_covered: backup::gaps::find(layout, metadata, full_backup.as_ref()),
        full_backup,
        alerts: None,
        survives: None,
        server: None,
    }
}
