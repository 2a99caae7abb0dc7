//! Services in the process of a metadata node that other processes reach through it: the backup of everything, the
//! alerts and the store-wide settings. They do their work beside the root group's leader.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use cairn_rpc::proto::meta::HostedKind;
use cairn_runtime::RwLock;
use cairn_types::id::GroupId;
use futures::future::BoxFuture;

use crate::meta::Meta;
use crate::node::Node;

/// Service in the process of a metadata node. The node does not interpret the messages.
pub trait HostedService: Send + Sync {
    /// Returns the service's part of the node's status. Does no I/O.
    fn view(&self) -> Bytes;

    /// Serves a request that has reached the root group's leader. The future is dropped if the caller gives up.
    fn call(&self, request: Bytes) -> BoxFuture<'_, Bytes>;
}

/// Services of a node. They are weak, because they refer to the node.
pub(crate) type HostedServices = RwLock<BTreeMap<HostedKind, Weak<dyn HostedService>>>;

impl Node {
    /// Returns the service of this kind; `None` if the process has none.
    pub(super) fn hosted(&self, kind: HostedKind) -> Option<Arc<dyn HostedService>> {
        self.hosted_services.read().get(&kind)?.upgrade()
    }

    /// Returns the view of the service of this kind, which is empty if the process has none.
    pub(super) fn hosted_view(&self, kind: HostedKind) -> Bytes {
        let service = self.hosted(kind);
        service.map_or_default(|one| one.view())
    }
}

impl Meta {
    /// Passes the calls of `MetaClient::call_hosted` for `kind` to `service`, and adds its view to the node's status.
    pub fn host(&self, kind: HostedKind, service: Weak<dyn HostedService>) {
        self.node.hosted_services.write().insert(kind, service);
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
