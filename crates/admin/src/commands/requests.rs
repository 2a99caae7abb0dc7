//! `cairn admin requests`: the slow requests that the gateways keep, and the search for one by its id.

mod explanation;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;

use cairn_admin_api::{ChangeError, peer};
use cairn_cluster_client::topology::Layout;
pub use cairn_request_log::{Phase, StatusRange, TraceFilter, TracedRequest};
use cairn_runtime::millis;
use cairn_status::monitor::Monitor;
use cairn_types::id::DiskId;
use serde::{Deserialize, Serialize};

use super::Admin;
use super::gather::{Identified, MissingProcess, gather};

pub use explanation::meaning;

/// Path that takes a [`RequestSearch`], and returns the [`KeptRequests`] of the cluster. It changes nothing.
pub const PATH: &str = "/admin/v1/requests";

/// Path that returns the part of one gateway.
pub(crate) const PROCESS_PATH: &str = "/admin/v1/process-requests";

/// Maximum length of each list of requests.
const REQUESTS_MAX: usize = 200;

/// Selection among the requests that the gateways keep.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RequestSearch {
    /// `x-amz-request-id` of a request, which may also be one that has failed quickly. Overrides the filter.
    pub id: Option<String>,
    /// Conditions for slow requests.
    pub filter: TraceFilter,
}

/// Requests that the gateways keep, in the format of `cairn admin requests --json`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct KeptRequests {
    /// Duration from which a request is kept, in milliseconds; the highest, if the gateways differ.
    pub slow_threshold_ms: u64,
    /// Result of a search by id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub found: Option<GatewayRequest>,
    /// Requests that are still running, the longest first.
    pub running: Vec<GatewayRequest>,
    /// Slow requests, the newest first.
    pub slow: Vec<GatewayRequest>,
    /// Requests that only took long because of their clients, the newest first.
    pub slow_clients: Vec<GatewayRequest>,
    /// Gateways whose requests are missing.
    pub missing: Vec<MissingProcess>,
}

/// Request with the gateway that has served it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct GatewayRequest {
    /// Name of the gateway; empty on one server.
    pub gateway: String,
    /// Request with its phases.
    #[serde(flatten)]
    pub request: TracedRequest,
    /// Slowest disk as `node:path`, or as its directory on one server. Its id stands in for an unknown path.
    pub slowest_disk_name: Option<String>,
}

impl GatewayRequest {
    /// Adds the names of this process and of the slowest disk to a request that this process has served.
    pub(super) fn new(monitor: &Monitor, request: TracedRequest) -> Self {
        let slowest = request.slowest_disk.as_ref();
        let slowest_disk_name =
            slowest.map(|disk| disk_name(monitor, &disk.id).unwrap_or_else(|| disk.id.clone()));
        Self {
            gateway: monitor.own_name(),
            request,
            slowest_disk_name,
        }
    }
}

impl KeptRequests {
    /// Returns each [`GatewayRequest::cause`] of the slow requests with its number, the most frequent first.
    pub fn causes(&self) -> Vec<(String, u64)> {
        let mut counts = BTreeMap::new();
        for request in &self.slow {
            *counts.entry(request.cause()).or_default() += 1;
        }
        let mut causes: Vec<(String, u64)> = counts.into_iter().collect();
        causes.sort_by_key(|(_, count)| Reverse(*count));
        causes
    }

    fn add(&mut self, other: Self) {
        self.slow_threshold_ms = self.slow_threshold_ms.max(other.slow_threshold_ms);
        self.found = self.found.take().or(other.found);
        merge(&mut self.running, other.running, |one| one.duration_us);
        merge(&mut self.slow, other.slow, |one| one.time_ms);
        merge(&mut self.slow_clients, other.slow_clients, |one| {
            one.time_ms
        });
    }
}

pub(crate) fn own(
    admin: &Admin,
    search: &RequestSearch,
) -> Result<Identified<KeptRequests>, ChangeError> {
    let recorder = &admin.outbound()?.recorder;
    let named = |request| GatewayRequest::new(&admin.monitor, request);
    let mut kept = KeptRequests {
        slow_threshold_ms: millis(recorder.slow_threshold()),
        ..KeptRequests::default()
    };
    if let Some(id) = &search.id {
        kept.found = recorder.find(id.trim()).map(named);
    } else {
        let requests = recorder.running().into_iter().chain(recorder.kept());
        for request in requests.filter(|request| search.filter.matches(request)) {
            if request.is_running {
                kept.running.push(named(request));
            } else if request.is_slow {
                kept.slow.push(named(request));
            } else if request.duration_us / 1000 >= kept.slow_threshold_ms {
                kept.slow_clients.push(named(request));
            }
        }
    }
    Ok(Identified {
        instance: Some(admin.monitor.instance),
        content: kept,
    })
}

pub(crate) async fn show(
    admin: &Admin,
    search: RequestSearch,
) -> Result<KeptRequests, ChangeError> {
    let monitor = &admin.monitor;
    let gateways = monitor.gateways().await;
    let own_part = own(admin, &search).ok();
    let own_part = own_part.map(|part| (monitor.own_name(), part));
    let request = peer::post(PROCESS_PATH, &search);
    let gathered = gather(monitor, own_part, gateways, request).await;
    let mut kept = KeptRequests {
        missing: gathered.missing,
        ..KeptRequests::default()
    };
    for (_, part) in gathered.parts {
        kept.add(part.content);
    }
    Ok(kept)
}

/// Adds requests to a list, and keeps those with the highest `rank`.
fn merge(
    list: &mut Vec<GatewayRequest>,
    further: Vec<GatewayRequest>,
    rank: fn(&TracedRequest) -> u64,
) {
    list.extend(further);
    list.sort_by_key(|one| Reverse(rank(&one.request)));
    list.truncate(REQUESTS_MAX);
}

fn disk_name(monitor: &Monitor, id: &str) -> Option<String> {
    let id = DiskId::parse(id).ok()?;
    let checked = monitor.latest().and_then(|status| {
        let disk = status.disks.iter().find(|disk| disk.disk == id)?;
        Some(status.disk_name(disk))
    });
    checked.or_else(|| recorded_name(&monitor.inspector.topology.current(), id))
}

/// Names a disk that no check has seen yet, because it or this process is new.
fn recorded_name(layout: &Layout, id: DiskId) -> Option<String> {
    let path = &layout.disk(id)?.site.as_ref()?.path;
    let node = layout.node_of(id)?;
    if node.address.is_empty() {
        // A single server keeps the disk in a subdirectory of the configured directory.
        Some(Path::new(path).parent()?.display().to_string())
    } else {
        Some(format!("{}:{path}", node.name))
    }
}
