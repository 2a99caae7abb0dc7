//! Checks that this process has the same root keys as the metadata nodes.

use std::collections::HashMap;

use cairn_admin_api::ErrorCode;
use cairn_admin_api::peer::{self, PING, RESPONSE_TIMEOUT, console_of};
use cairn_admin_api::status::{Finding, FindingKind, STATUS_TIMEOUT};
use cairn_admin_api::units::name_order;
use cairn_runtime::Mutex;
use cairn_types::id::NodeId;
use cairn_types::time::Timestamp;
use futures::future::join_all;
use tokio::time::timeout;

use crate::inspect::Inspector;
use crate::inspect::metadata::report::MetadataReport;

/// Incarnation in which each node has accepted the root keys. A node's keys change only when it restarts.
pub(crate) type Acceptances = Mutex<HashMap<NodeId, u64>>;

/// Reports the metadata nodes that reject the root keys of this process. The metadata holds no root keys
/// to compare with, so the check sends a signed request to the console of each node.
pub(crate) async fn check(
    inspector: &Inspector,
    metadata: &MetadataReport,
    acceptances: &Acceptances,
    now: Timestamp,
) -> Option<Finding> {
    let keys = &inspector.keys;
    let reachable = metadata.nodes().iter().filter(|node| node.replicas.is_ok());
    let checks = reachable.map(|node| async move {
        let probe = async {
            let row = node.row.as_ref()?;
            if acceptances.lock().get(&row.id) == Some(&row.incarnation) {
                return Some(false);
            }
            let address = console_of(&row.admin_address, &row.address).await?;
            let console = inspector.console_at(address);
            let ping = peer::get(PING);
            let response = keys.root.send(&console, ping, now, RESPONSE_TIMEOUT).await;
            if response.is_ok() {
                acceptances.lock().insert(row.id, row.incarnation);
            }
            // Other failures, such as clock skew, prove nothing about the keys.
            Some(response.is_err_and(|error| error.code() == Some(ErrorCode::WrongKey)))
        };
        let is_rejected = timeout(STATUS_TIMEOUT, probe).await;
        is_rejected.ok()??.then(|| node.name())
    });
    let mut others: Vec<String> = join_all(checks).await.into_iter().flatten().collect();
    if others.is_empty() {
        return None;
    }
    others.sort_by_key(|name| name_order(name));
    let message = format!(
        "the root keys of {} differ from those of {}",
        keys.process,
        others.join(", ")
    );
    let cure = "start all processes with the same CAIRN_ROOT_ACCESS_KEY and CAIRN_ROOT_SECRET_KEY";
    Some(
        FindingKind::RootKeysDiffer
            .about(&keys.process, message)
            .cure(cure),
    )
}
