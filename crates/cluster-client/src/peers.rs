//! Channels to the storage nodes.
//!
//! Every disk has its own connections, up to `CONNECTIONS_MAX` for each node. So a stalled disk blocks only
//! itself. On a shared connection it would also block other disks, because all streams of a connection share
//! its flow control. One task serves a connection, so a disk gets several if there are more cores than disks.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use cairn_rpc::bulk::SharedReads;
use cairn_rpc::channel::Channel;
use cairn_rpc::identity::{CallerIdentity, Role};
use cairn_rpc::in_process::DirectReads;
use cairn_rpc::proto::storage::DescribeRequest;
use cairn_rpc::proto::storage::storage_client::StorageClient;
use cairn_rpc::socket::Dialer;
use cairn_rpc::status::is_wrong_role;
use cairn_runtime::{RwLock, process};
use cairn_types::cluster::StorageNode;
use cairn_types::id::{DiskId, NodeId};
use futures::future::BoxFuture;

use crate::topology::Layout;

/// Maximum number of connections to the disks of one node. With more disks than that, disks share connections.
pub(crate) const CONNECTIONS_MAX: usize = 64;

/// Slot of the connection for a node's description, which must not queue behind the cells for a disk that hangs.
pub(crate) const DESCRIPTION_SLOT: usize = CONNECTIONS_MAX;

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
    dialed: RwLock<HashMap<NodeId, DialedNode>>,
    cores: usize,
    /// Number of calls for which one of several connections was selected.
    calls: AtomicU32,
}

#[derive(Default)]
struct DialedNode {
    address: String,
    name: String,
    /// Channels to the node, keyed by their slot.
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
                dialed: RwLock::default(),
                cores: process::cores(),
                calls: AtomicU32::new(0),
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

    /// Returns the number of connections to each disk of `layout`.
    pub(crate) fn connections_per_disk(&self, layout: &Layout) -> usize {
        connections_per_disk(self.shared.cores, layout.topology().disks.len())
    }

    /// Returns the slot of the connection for the next call to `disk`, among the connections to its node.
    pub(crate) fn next_slot(&self, layout: &Layout, disk: DiskId) -> Option<usize> {
        let position = layout.slot_of(disk)?;
        let count = self.connections_per_disk(layout);
        if count == 1 {
            return Some(position % CONNECTIONS_MAX);
        }
        let call = self.shared.calls.fetch_add(1, Ordering::Relaxed);
        Some((position * count + scatter(call) % count) % CONNECTIONS_MAX)
    }

    /// Returns the channel at `slot` of `node`, or `None` if the node's address is invalid.
    /// Never blocks: a channel connects on first use.
    pub(crate) fn channel(&self, node: &StorageNode, slot: usize) -> Option<Channel> {
        if let Some(channel) = self.shared.in_process.get(&node.id) {
            return Some(channel.clone());
        }
        Some(self.dial(node, slot)?.channel)
    }

    /// Returns the disks of `node`, if it is in this process and accepts direct calls.
    pub(crate) fn direct_reads(&self, node: &StorageNode) -> Option<DirectReads> {
        self.shared.in_process.get(&node.id)?.direct_reads()
    }

    /// Returns the client for shared reads on the channel at `slot` of `node`. Returns `None` if the node
    /// is in this process, or its address is invalid.
    pub(crate) fn shared_reads(&self, node: &StorageNode, slot: usize) -> Option<Arc<SharedReads>> {
        if self.shared.in_process.contains_key(&node.id) {
            return None;
        }
        Some(self.dial(node, slot)?.reads)
    }

    fn dial(&self, node: &StorageNode, slot: usize) -> Option<DialedChannel> {
        if let Some(dialed) = self.shared.dialed.read().get(&node.id)
            && dialed.leads_to(node)
            && let Some(known) = dialed.channels.get(&slot)
        {
            return Some(known.clone());
        }
        let mut nodes = self.shared.dialed.write();
        let dialed = nodes.entry(node.id).or_default();
        if !dialed.leads_to(node) {
            *dialed = DialedNode {
                address: node.address.clone(),
                name: node.name.clone(),
                channels: HashMap::new(),
            };
        }
        match dialed.channels.entry(slot) {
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

impl DialedNode {
    fn leads_to(&self, node: &StorageNode) -> bool {
        self.address == node.address && self.name == node.name
    }
}

impl std::fmt::Debug for Peers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Peers").finish_non_exhaustive()
    }
}

/// Returns as many connections per disk as keep half of the cores busy. Eight carry more than any disk delivers.
fn connections_per_disk(cores: usize, disks: usize) -> usize {
    (cores / 2 / disks.max(1)).clamp(1, 8)
}

/// Hashes the number of a call. The disks of a stripe are called in turn, so plain numbers could select the same
/// connection for a disk each time.
const fn scatter(call: u32) -> usize {
    /// 2³² divided by the golden ratio.
    const FACTOR: u32 = 0x9e37_79b9;
    let mixed = call.wrapping_mul(FACTOR);
    ((mixed ^ (mixed >> 16)).wrapping_mul(FACTOR) >> 16) as usize
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn connections_follow_cores_and_disks() {
        for (cores, disks, count) in [(1, 4, 1), (2, 0, 1), (64, 3, 8), (64, 6, 5), (64, 36, 1)] {
            assert_eq!(connections_per_disk(cores, disks), count);
        }
    }

    #[test]
    fn each_disk_of_a_stripe_uses_all_its_connections() {
        for width in 1..=16 {
            for count in 2..=8 {
                let slots = (0..200).map(|stripe| scatter(stripe * width) % count);
                assert_eq!(slots.collect::<BTreeSet<_>>().len(), count);
            }
        }
    }
}
