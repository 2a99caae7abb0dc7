//! `cairn admin node upgrade-without`: lets the next metadata format become active although a storage node is
//! down.

use cairn_admin_api::ChangeError;
use cairn_types::cluster::StorageNode;

use super::Admin;
use crate::manage::ChangeResult;

/// Makes the metadata nodes stop waiting for the storage node with this name or id.
///
/// # Errors
/// `NoSuch`; `Refused` if the node is running; `Unavailable` if no metadata node accepts the request.
pub(crate) async fn run(admin: &Admin, name: &str) -> Result<ChangeResult, ChangeError> {
    let inspector = &admin.monitor.inspector;
    let layout = inspector.topology.current();
    let is_named = |node: &&StorageNode| node.name == name || node.id.get().to_string() == name;
    let named = layout.topology().nodes.iter().filter(is_named);
    // Earlier nodes with the same name have been replaced, and hold nothing back.
    let node = named.max_by_key(|node| node.incarnation).ok_or_else(|| {
        let reason = format!("no storage node is named {name}: see `cairn admin node list`");
        ChangeError::NoSuch(reason)
    })?;
    let name = &node.name;
    if inspector.describe(node).await.is_ok() {
        let reason = format!("{name} is running: upgrade it instead");
        return Err(ChangeError::Refused(reason));
    }
    if inspector.reports.upgrade_without(node.id).await == 0 {
        let reason = "nothing was changed: no metadata node of this release responds";
        return Err(ChangeError::Unavailable(reason.to_owned()));
    }
    Ok(ChangeResult {
        node: name.clone(),
        group: None,
        done: format!(
            "the next metadata format no longer waits for {name}; repeat this if metadata nodes restart before it is \
             active, and upgrade {name} before you ever start it again"
        ),
    })
}
