//! Logs when a node stops answering and when it comes back.

use std::collections::HashMap;
use std::fmt::Display;
use std::time::Duration;

use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::{Mutex, Tasks};

use crate::meta::MetaClient;
use crate::topology::TopologyCache;

/// Number of consecutive failed probes that count as an outage. One failure may only mean the node is busy.
const OUTAGE_FAILURES: u32 = 2;

/// Pause between probes of the metadata nodes after a failure.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// Pause between probes while all metadata nodes answer.
const ROUTINE_PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// Outage tracker for the nodes of one role. Logs one line when an outage starts and one when it ends.
pub(crate) struct OutageLog {
    role: &'static str,
    /// Number of consecutive failed probes for each node; nodes that answer have no entry. The key is the
    /// node's name, because that stays the same if a node returns with empty disks and a new id.
    failures: Mutex<HashMap<String, u32>>,
}

impl OutageLog {
    pub(crate) fn new(role: &'static str) -> Self {
        Self {
            role,
            failures: Mutex::default(),
        }
    }

    /// Records a probe of a node. `error` is `None` if the node answered.
    pub(crate) fn record(&self, name: &str, address: &str, error: Option<impl Display>) {
        let role = self.role;
        let mut failures = self.failures.lock();
        if let Some(error) = error {
            let count = failures.entry(name.to_owned()).or_default();
            *count = count.saturating_add(1);
            if *count == OUTAGE_FAILURES {
                tracing::warn!(node = %name, %address, %error, "{role} node is unreachable");
            }
        } else if failures
            .remove(name)
            .is_some_and(|count| count >= OUTAGE_FAILURES)
        {
            tracing::info!(node = %name, %address, "{role} node is reachable again");
        }
    }
}

/// Starts the task that probes all metadata nodes and logs their outages. Normal requests go to leaders only,
/// so they would not reveal the outage of a follower.
pub fn watch_metadata_nodes(meta: &MetaClient, topology: &TopologyCache, tasks: &Tasks) {
    let meta = meta.clone();
    let topology = topology.clone();
    tasks.spawn_essential("watch metadata nodes", async move {
        let outages = OutageLog::new("metadata");
        let interval = Interval::ScaledBeat(ROUTINE_PROBE_INTERVAL);
        let job = Job::new(
            "probe the metadata servers",
            interval,
            NoGroups,
            DiskNeed::None,
        );
        job.repeat(
            (meta, topology, outages),
            |(meta, topology, outages), run| {
                Box::pin(async move {
                    let layout = topology.current();
                    let probes = layout.topology().meta_nodes.iter().map(|node| async {
                        let error = meta.node_status(node.id).await.err();
                        outages.record(&node.name, &node.address, error);
                    });
                    futures::future::join_all(probes).await;
                    if !outages.failures.lock().is_empty() {
                        run.wait_next(Interval::Beat(PROBE_INTERVAL));
                    }
                    Ok(Outcome::Done)
                })
            },
        )
        .await;
    });
}
