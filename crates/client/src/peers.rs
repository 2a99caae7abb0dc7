//! Channels to the storage nodes.
//!
//! Every disk has its own connection, up to `CONNECTIONS_MAX` for each node. So a stalled disk blocks only
//! itself. On a shared connection it would also block other disks, because all streams of a connection share
//! its flow control.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;

use cairn_rpc::bulk::SharedReads;
use cairn_rpc::channel::Channel;
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::proto::storage::DescribeRequest;
use cairn_rpc::proto::storage::storage_client::StorageClient;
use cairn_rpc::socket::Dialer;
use cairn_rpc::status::is_wrong_role;
use cairn_runtime::Mutex;
use cairn_types::cluster::StorageNode;
use cairn_types::id::NodeId;
use futures::future::BoxFuture;

/// Maximum number of connections to one node. With more disks than that, disks share connections.
pub(crate) const CONNECTIONS_MAX: usize = 64;

/// Channels to the storage nodes: direct for nodes in this process, over TCP for all others. Clones share
/// the channels.
#[derive(Clone)]
pub struct Peers {
    shared: Arc<SharedPeers>,
}

struct SharedPeers {
    caller: CallerIdentity,
    dialer: Dialer,
    in_process: HashMap<NodeId, Channel>,
    /// Channels to the remote nodes. A node's entry is replaced when its address or name changes.
    dialed: Mutex<HashMap<NodeId, DialedNode>>,
}

#[derive(Default)]
struct DialedNode {
    address: String,
    name: String,
    /// Channels to the node, keyed by the disk's position on the node modulo `CONNECTIONS_MAX`.
    channels: HashMap<usize, DialedChannel>,
}

#[derive(Clone)]
struct DialedChannel {
    channel: Channel,
    reads: Arc<SharedReads>,
}

impl Peers {
    /// Creates the set of channels. `caller` is the identity that is sent with each call.
    ///
    /// `in_process` lists the nodes in this process with their channels. All other nodes are dialled at their
    /// address in the topology.
    pub fn new(
        caller: CallerIdentity,
        dialer: Dialer,
        in_process: impl IntoIterator<Item = (NodeId, Channel)>,
    ) -> Self {
        Self {
            shared: Arc::new(SharedPeers {
                caller,
                dialer,
                in_process: in_process.into_iter().collect(),
                dialed: Mutex::default(),
            }),
        }
    }

    /// Whether `node` itself responds at its address, if only to refuse the caller's role. Has no timeout.
    pub fn responds<'a>(&'a self, node: &'a StorageNode) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Some(channel) = self.channel(node, 0) else {
                return false;
            };
            let mut client = StorageClient::with_interceptor(channel, self.caller(node.id));
            let reply = client.describe(DescribeRequest {}).await;
            reply.err().is_none_or(|status| is_wrong_role(&status))
        })
    }

    /// Returns the interceptor that identifies the caller to `node`.
    pub(crate) fn caller(&self, node: NodeId) -> CallerIdentity {
        self.shared.caller.to(node)
    }

    /// Returns the channel for the disk at `slot` of `node`, or `None` if the node's address is invalid.
    /// Never blocks: a channel connects on first use.
    pub(crate) fn channel(&self, node: &StorageNode, slot: usize) -> Option<Channel> {
        if let Some(channel) = self.shared.in_process.get(&node.id) {
            return Some(channel.clone());
        }
        Some(self.dial(node, slot)?.channel)
    }

    /// Returns the client for short reads on the channel of the disk at `slot` of `node`. Returns `None` if the node
    /// is in this process, or its address is invalid.
    pub(crate) fn shared_reads(&self, node: &StorageNode, slot: usize) -> Option<Arc<SharedReads>> {
        if self.shared.in_process.contains_key(&node.id) {
            return None;
        }
        Some(self.dial(node, slot)?.reads)
    }

    fn dial(&self, node: &StorageNode, slot: usize) -> Option<DialedChannel> {
        let mut nodes = self.shared.dialed.lock();
        let dialed = nodes.entry(node.id).or_default();
        if dialed.address != node.address || dialed.name != node.name {
            *dialed = DialedNode {
                address: node.address.clone(),
                name: node.name.clone(),
                channels: HashMap::new(),
            };
        }
        match dialed.channels.entry(slot % CONNECTIONS_MAX) {
            Entry::Occupied(known) => Some(known.get().clone()),
            Entry::Vacant(vacant) => {
                let channel = self
                    .shared
                    .dialer
                    .connect_named(Role::Storage, &node.name, &node.address)
                    .ok()?;
                let reads = Arc::new(SharedReads::new((channel.clone(), self.caller(node.id))));
                Some(vacant.insert(DialedChannel { channel, reads }).clone())
            }
        }
    }
}

impl std::fmt::Debug for Peers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Peers").finish_non_exhaustive()
    }
}
