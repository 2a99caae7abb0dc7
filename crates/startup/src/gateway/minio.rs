//! MinIO's admin API with the state of Cairn's nodes and disks.

mod trace;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cairn_admin::trace::Tracer;
use cairn_admin_api::status::{ClusterStatus, DiskStatus, NodeState};
use cairn_config::event_target::TargetSettings;
use cairn_config::{StartFiles, Toggle};
use cairn_minio::admin::{AdminApi, Servers};
use cairn_request_log::Recorder;
use cairn_runtime::{SharedClock, threads};
use cairn_status::monitor::Monitor;
use cairn_types::cluster::Profile;
use cairn_types::storage_class::StorageClass;
use futures::future::BoxFuture;
use serde_json::{Map, Value, json};

use crate::gateway::GatewayParts;

/// Process of this gateway, with its view of the other ones.
struct Process {
    monitor: Monitor,
    clock: SharedClock,
    /// Monotonic time of the start.
    started: Duration,
    address: String,
    /// ARNs of the targets of events, in MinIO's form.
    target_arns: Vec<String>,
    start_files: StartFiles,
}

impl Servers for Process {
    fn describe(&self) -> BoxFuture<'_, Map<String, Value>> {
        Box::pin(async move {
            let uptime = self.clock.monotonic().saturating_sub(self.started);
            let mut fields = describe(&self.monitor.status().await, uptime.as_secs());
            if !self.target_arns.is_empty() {
                fields.insert("sqsARN".to_owned(), json!(self.target_arns));
            }
            fields
        })
    }

    fn address(&self) -> &str {
        &self.address
    }

    fn changed_file(&self) -> BoxFuture<'_, Option<PathBuf>> {
        let files = self.start_files.clone();
        Box::pin(async move {
            let comparing = threads::spawn_blocking(move || files.first_changed());
            comparing.await.expect("comparing files does not panic")
        })
    }
}

/// Creates the API; `None` if the setting turns it off.
pub(crate) fn api(parts: &GatewayParts<'_>, recorder: Recorder) -> Option<AdminApi> {
    let is_always_on = match parts.config.s3.minio_api {
        Toggle::Off => return None,
        Toggle::Auto => parts.config.mode().serves_minio_api_by_default(),
        Toggle::On => true,
    };
    let clock = Arc::clone(&parts.context.clock);
    let address = parts.s3_url.rsplit("://").next().unwrap_or_default();
    let arn = |(name, settings): (&String, &TargetSettings)| {
        format!("arn:minio:sqs::{name}:{}", settings.text("type"))
    };
    let servers = Process {
        monitor: parts.admin.monitor.clone(),
        started: clock.monotonic(),
        clock,
        address: address.trim_end_matches('/').to_owned(),
        target_arns: parts.config.targets.iter().map(arn).collect(),
        start_files: parts.config.start_files.clone(),
    };
    let identities = parts.services.identities.clone();
    let buckets = parts.engine.buckets().clone();
    let tracer = Tracer {
        monitor: parts.admin.monitor.clone(),
        recorder: Some(recorder),
    };
    let start_trace = trace::starter(tracer, Arc::clone(&parts.context.clock));
    Some(AdminApi::new(
        identities,
        buckets,
        Box::new(servers),
        start_trace,
        is_always_on,
    ))
}

/// Describes one server, or the metadata and storage nodes of a cluster, whose uptimes are unknown.
fn describe(status: &ClusterStatus, uptime_seconds: u64) -> Map<String, Value> {
    let disks = || status.disks.iter().filter(|disk| !disk.is_replaced());
    let servers = if let Some(server) = &status.server {
        let endpoint = server.endpoint.rsplit('/').next().unwrap_or_default();
        json!([{
            "endpoint": endpoint,
            "state": "online",
            "uptime": uptime_seconds,
            "version": format!("Cairn {}", status.version),
            "network": {endpoint: "online"},
            "poolNumber": 1,
            "poolNumbers": [1],
            "drives": disks().enumerate().map(drive).collect::<Value>(),
        }])
    } else {
        let nodes = || status.nodes.iter().filter(|node| !node.replaced);
        let state = |state| match state {
            NodeState::Up => "online",
            NodeState::Down => "offline",
        };
        let network: BTreeMap<_, _> = nodes()
            .map(|node| (&node.address, state(node.state)))
            .collect();
        let servers = nodes().map(|node| {
            json!({
                "endpoint": node.address,
                "state": state(node.state),
                "version": node.release.as_ref().map(|release| format!("Cairn {release}")),
                "network": network,
                "poolNumber": 1,
                "poolNumbers": [1],
                "drives": disks().enumerate().filter(|(_, disk)| disk.node == node.name).map(drive).collect::<Value>(),
            })
        });
        servers.collect()
    };
    let online = disks().filter(|disk| disk.is_in_service()).count();
    let mut pools = status.pools.iter();
    let standard = pools.find(|pool| {
        pool.storage_classes
            .contains(&StorageClass::Standard.into())
    });
    let standard = standard.or(status.pools.first());
    let parity = standard
        .and_then(|pool| pool.profile.known())
        .map(Profile::m);
    let backend = json!({
        "backendType": "Erasure",
        "onlineDisks": online,
        "offlineDisks": disks().count() - online,
        "standardSCParity": parity,
        "rrSCParity": parity,
        "totalSets": [1],
        "totalDrivesPerSet": [disks().count()],
    });
    let fields = [
        ("deploymentID", json!(status.cluster.to_string())),
        ("backend", backend),
        ("servers", servers),
    ];
    fields
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

fn drive((index, disk): (usize, &DiskStatus)) -> Value {
    json!({
        "uuid": disk.disk.to_string(),
        "endpoint": disk.path,
        "path": disk.path,
        "state": if disk.is_in_service() { "ok" } else { "offline" },
        "totalspace": disk.capacity_bytes,
        "usedspace": disk.capacity_bytes.saturating_sub(disk.available_bytes),
        "availspace": disk.available_bytes,
        "pool_index": 0,
        "set_index": 0,
        "disk_index": index,
    })
}
