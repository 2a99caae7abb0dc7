//! Resource counters of a cluster's processes.

use std::collections::BTreeMap;

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Role;
use cairn_dev_tests::metrics::Scrape;

use crate::Failure;

const CPU: &str = "process_cpu_seconds_total";
const SENT: &str = "cairn_rpc_sent_bytes_total";
const BODIES_SENT: [&str; 2] = [
    "cairn_http_sent_bytes_total",
    "cairn_active_storage_sent_bytes_total",
];
const LOG_SYNCS: &str = "cairn_raft_log_syncs_total";
const WATERMARK_SYNCS: &str = "cairn_watermark_syncs_total";

/// Counters of all running processes at one time.
#[derive(Debug)]
pub(crate) struct Usage {
    processes: BTreeMap<String, (Role, Scrape)>,
}

impl Usage {
    /// Fetches the counters of every running process.
    pub(crate) fn fetch(cluster: &Cluster) -> Result<Self, Failure> {
        let description = cluster.description();
        let mut processes = BTreeMap::new();
        for process in description.processes.iter().filter(|one| one.pid.is_some()) {
            let scrape = process.scrape().ok_or_else(|| {
                let name = &process.name;
                Failure::Check(format!("{name} does not return its metrics"))
            })?;
            if process.role != Role::Gateway && !scrape.has_metric(SENT) {
                let name = &process.name;
                return Err(Failure::Check(format!(
                    "{name} does not have the counter {SENT}"
                )));
            }
            processes.insert(process.name.clone(), (process.role, scrape));
        }
        Ok(Self { processes })
    }

    /// CPU seconds since `before`, of one role or of all processes.
    pub(crate) fn cpu_seconds(&self, before: &Self, role: Option<Role>) -> f64 {
        self.increase(before, role, &[CPU]).values().sum()
    }

    /// Returns the number of bytes that the roles have sent each other since `before`. Only the sender of a
    /// message counts it, so that none is counted twice.
    pub(crate) fn sent_bytes(&self, before: &Self) -> f64 {
        self.increase(before, None, &[SENT]).values().sum()
    }

    /// Returns the number of bytes of response bodies that the gateways have sent to clients since `before`.
    pub(crate) fn response_bytes(&self, before: &Self) -> f64 {
        self.increase(before, None, &BODIES_SENT).values().sum()
    }

    /// Returns how often each metadata node has synced its Raft log and its watermark file since `before`.
    pub(crate) fn metadata_syncs(&self, before: &Self) -> BTreeMap<String, f64> {
        let syncs = [LOG_SYNCS, WATERMARK_SYNCS];
        self.increase(before, Some(Role::Meta), &syncs)
    }

    fn increase(&self, before: &Self, role: Option<Role>, names: &[&str]) -> BTreeMap<String, f64> {
        let of_role = self.of_role(role);
        let increase = of_role.filter_map(|(process, after)| {
            let (_, before) = before.processes.get(process)?;
            let increase = names
                .iter()
                .map(|name| after.sum(name, &[]) - before.sum(name, &[]));
            Some((process.clone(), increase.sum()))
        });
        increase.collect()
    }

    fn of_role(&self, role: Option<Role>) -> impl Iterator<Item = (&String, &Scrape)> {
        self.processes
            .iter()
            .filter(move |(_, (known, _))| role.is_none_or(|role| role == *known))
            .map(|(process, (_, scrape))| (process, scrape))
    }
}
