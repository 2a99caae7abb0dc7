//! Collection of what each process keeps in its own memory.
//!
//! The process that gets a command calls the consoles of the others, which the operator may be unable to reach.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use cairn_admin_api::ErrorCode;
use cairn_admin_api::peer::{CommandError, NO_RESPONSE, RESPONSE_TIMEOUT, console_of};
use cairn_admin_api::status::{ClusterStatus, NodeRole, NodeState, NodeStatus};
use cairn_status::monitor::Monitor;
use futures::{StreamExt, stream};
use http::Request;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::storage_keys;

/// Timeout for the response of another process.
pub(super) const PROCESS_TIMEOUT: Duration = Duration::from_secs(3);

/// Reason for a process whose address leads to one that has responded already.
pub(super) const DUPLICATE: &str = "its console address leads to another process";

/// Maximum number of processes that are queried at the same time.
const CONCURRENCY: usize = 128;

/// Process that has not returned its part.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissingProcess {
    /// Name of the process.
    pub process: String,
    /// Cause, in one line.
    pub reason: String,
}

/// Response of one process.
pub(super) trait Part: DeserializeOwned {
    /// Returns the random id of a gateway or metadata node, which shows that two addresses lead to the same process.
    fn instance(&self) -> Option<u64>;
}

/// Response of one process, with its random id.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Identified<T> {
    pub(super) instance: Option<u64>,
    pub(super) content: T,
}

/// Responses of several processes.
pub(super) struct Gathered<T> {
    /// Responses, each with the name of its process.
    pub(super) parts: Vec<(String, T)>,
    pub(super) missing: Vec<MissingProcess>,
}

impl<T: DeserializeOwned> Part for Identified<T> {
    fn instance(&self) -> Option<u64> {
        self.instance
    }
}

/// Returns the gateways and nodes that have a console of their own.
pub(super) fn processes(status: &ClusterStatus) -> Vec<NodeStatus> {
    let all = status.gateways.iter().chain(&status.nodes);
    all.filter(|node| !node.admin.is_empty() && !node.replaced)
        .cloned()
        .collect()
}

/// Sends `request` to the `nodes`. `own` is the name and the part of this process, which may be among the `nodes`.
pub(super) async fn gather<T: Part>(
    monitor: &Monitor,
    own: Option<(String, T)>,
    nodes: Vec<NodeStatus>,
    request: Request<Bytes>,
) -> Gathered<T> {
    let keys = &monitor.inspector.keys;
    // Names need not be unique, so this process is queried too, and one namesake without a new part is skipped.
    let mut skips_namesake = own.is_some();
    let mut instances: BTreeSet<u64> = own.iter().map(|_| monitor.instance).collect();
    let mut parts: Vec<(String, T)> = own.into_iter().collect();
    let mut missing = Vec::new();
    let mut responses = stream::iter(nodes)
        .map(|node| {
            let request = request.clone();
            async move { (fetch::<T>(monitor, &node, request).await, node) }
        })
        .buffered(CONCURRENCY);
    while let Some((response, node)) = responses.next().await {
        let reason = match response {
            Ok(part) if part.instance().is_none_or(|id| instances.insert(id)) => {
                parts.push((node.name, part));
                continue;
            }
            Ok(_) => DUPLICATE.to_owned(),
            Err(reason) => reason,
        };
        if skips_namesake && node.name == keys.process && node.role == keys.role() {
            skips_namesake = false;
        } else {
            let process = node.name;
            missing.push(MissingProcess { process, reason });
        }
    }
    Gathered { parts, missing }
}

/// Returns the console address of a process, or the reason why it cannot be called.
pub(super) async fn locate(node: &NodeStatus) -> Result<SocketAddr, String> {
    if node.state == NodeState::Down {
        return Err("it is down".to_owned());
    }
    let address = &node.admin;
    if address.is_empty() {
        return Err("it has reported no console address".to_owned());
    }
    let console = console_of(address, &node.address).await;
    console.ok_or_else(|| format!("its console address {address} is not reachable from here"))
}

/// Returns the reason for a process that has failed to respond.
pub(super) fn reason_of(error: CommandError) -> String {
    match error {
        CommandError::Unreachable { url, reason } | CommandError::Unknown { url, reason } => {
            let address = url.rsplit("//").next().unwrap_or_default();
            format!("its console at {address} does not respond ({reason})")
        }
        error => error.to_string(),
    }
}

async fn fetch<T: Part>(
    monitor: &Monitor,
    node: &NodeStatus,
    request: Request<Bytes>,
) -> Result<T, String> {
    let fetching = async {
        let console = monitor.inspector.console_at(locate(node).await?);
        let root = &monitor.inspector.keys.root;
        let now = monitor.inspector.meta.clock().now();
        let signer = match node.role {
            NodeRole::Storage => storage_keys::signer(root),
            _ => root.clone(),
        };
        let first = signer.send(&console, request.clone(), now, RESPONSE_TIMEOUT);
        let response = match first.await {
            // During an upgrade, some storage nodes accept only the root keys.
            Err(error)
                if node.role == NodeRole::Storage && error.code() == Some(ErrorCode::WrongKey) =>
            {
                root.send(&console, request, now, RESPONSE_TIMEOUT).await
            }
            response => response,
        };
        let part = response.and_then(|body| Ok(serde_json::from_slice(&body)?));
        part.map_err(reason_of)
    };
    let response = timeout(PROCESS_TIMEOUT, fetching).await;
    response.unwrap_or_else(|_| Err(NO_RESPONSE.to_owned()))
}
