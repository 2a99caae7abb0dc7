//! Calls by which other processes reach the backup of everything, which runs beside the root group's leader.

use std::sync::Weak;

use bytes::Bytes;
use cairn_types::id::GroupId;
use futures::future::BoxFuture;

use crate::meta::Meta;

/// Backup of everything in the process of a metadata node. The node does not interpret the messages.
pub trait FullBackupService: Send + Sync {
    /// Returns the part of the node's status about the backup. Does no I/O.
    fn view(&self) -> Bytes;

    /// Serves a request that has reached the root group's leader. The future is dropped if the caller gives up.
    fn call(&self, request: Bytes) -> BoxFuture<'_, Bytes>;
}

impl Meta {
    /// Passes the calls of `MetaClient::call_backup` to `service`, and adds its view to the node's status.
    pub fn serve_full_backup(&self, service: Weak<dyn FullBackupService>) {
        self.node.full_backup.get_or_init(|| service);
    }

    /// Returns the term in which this node leads the root group, in its own view; `None` if it does not lead. Cheap.
    pub fn root_term(&self) -> Option<u64> {
        let term = self.node.root()?.vote().leader_id.term;
        self.leads(GroupId::ROOT).then_some(term)
    }

    /// Like `root_term`, once a majority has confirmed that no other node was elected before this call.
    pub fn confirm_root_term(&self) -> BoxFuture<'_, Option<u64>> {
        Box::pin(async move {
            let term = self.root_term()?;
            self.node.root()?.read_barrier().await.ok()?;
            self.root_term().filter(|later| *later == term)
        })
    }
}
