//! Cache of the cluster's topology: nodes, disks, pools and placement groups.

mod classes;
mod members;
pub mod pools;
mod spread;

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use cairn_runtime::Tasks;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, Outcome};
use cairn_runtime::phases::{self, Phase};
use cairn_types::cluster::{
    ChangedIds, Controls, Disk, DiskCondition, MemberMove, PlacementGroup, Pool, StorageNode,
    Topology,
};
use cairn_types::id::{DiskId, Epoch, NodeId, PlacementGroupId, PoolId};
use cairn_types::namespace::{RootQuery, RootView};
use futures::future::BoxFuture;

use crate::meta::{MetaClient, QueryError, RootGroup};
use members::MemberIndex;
use spread::Spread;

/// Interval of background refreshes.
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

/// Immutable topology with indexes by id.
#[derive(Debug)]
pub struct Layout {
    topology: Topology,
    nodes: HashMap<NodeId, usize>,
    disks: HashMap<DiskId, usize>,
    /// Position of each disk among the disks of its node.
    slots: HashMap<DiskId, usize>,
    pools: HashMap<PoolId, usize>,
    placement_groups: HashMap<PlacementGroupId, usize>,
    conditions: HashMap<DiskId, usize>,
    moves: HashMap<PlacementGroupId, Vec<MemberMove>>,
    spread: Spread,
    /// Built at its first use, which most processes never make.
    members: OnceLock<MemberIndex>,
}

impl Layout {
    /// Creates the indexes, in time linear in the size of the topology.
    pub fn new(topology: Topology) -> Self {
        let mut layout = Self::unrated(topology);
        layout.spread = Spread::of(&layout, None);
        layout
    }

    /// Returns the layout after some changes. `topology` has only the `changed` parts.
    fn with_changes(&self, mut topology: Topology, changed: &ChangedIds) -> Self {
        changed.complete(&mut topology, &self.topology);
        let mut layout = Self::unrated(topology);
        layout.spread = Spread::of(&layout, Some((self, changed)));
        layout
    }

    fn unrated(topology: Topology) -> Self {
        let conditions = topology.maintenance.conditions.iter();
        Self {
            nodes: positions(topology.nodes.iter().map(|node| node.id)),
            disks: positions(topology.disks.iter().map(|disk| disk.id)),
            slots: slots(&topology.disks),
            pools: positions(topology.pools.iter().map(|pool| pool.id)),
            placement_groups: positions(topology.placement_groups.iter().map(|group| group.id)),
            conditions: positions(conditions.map(|condition| condition.disk)),
            moves: moves_by_group(&topology.maintenance.moves),
            spread: Spread::default(),
            members: OnceLock::new(),
            topology,
        }
    }

    /// Returns the topology without the indexes.
    pub fn topology(&self) -> &Topology {
        &self.topology
    }

    /// Returns the node with this id.
    pub fn node(&self, id: NodeId) -> Option<&StorageNode> {
        self.topology.nodes.get(*self.nodes.get(&id)?)
    }

    /// Returns the disk with this id.
    pub fn disk(&self, id: DiskId) -> Option<&Disk> {
        self.topology.disks.get(*self.disks.get(&id)?)
    }

    /// Returns the node that a disk belongs to.
    pub fn node_of(&self, disk: DiskId) -> Option<&StorageNode> {
        self.node(self.disk(disk)?.node)
    }

    /// Returns the position of a disk among the disks of its node, from 0.
    pub fn slot_of(&self, disk: DiskId) -> Option<usize> {
        self.slots.get(&disk).copied()
    }

    /// Returns the pool with this id.
    pub fn pool(&self, id: PoolId) -> Option<&Pool> {
        self.topology.pools.get(*self.pools.get(&id)?)
    }

    /// Returns the placement group with this id.
    pub fn placement_group(&self, id: PlacementGroupId) -> Option<&PlacementGroup> {
        self.topology
            .placement_groups
            .get(*self.placement_groups.get(&id)?)
    }

    /// Returns whether a placement group exists and is retiring.
    pub fn is_retiring(&self, id: PlacementGroupId) -> bool {
        self.placement_group(id)
            .is_some_and(|group| group.is_retiring)
    }

    /// Returns the condition of a disk; the initial condition if none is recorded.
    pub fn condition(&self, disk: DiskId) -> DiskCondition {
        let position = self.conditions.get(&disk);
        let recorded = position.and_then(|&at| self.topology.maintenance.conditions.get(at));
        recorded.map_or_else(|| DiskCondition::initial(disk), Clone::clone)
    }

    /// Returns the open moves of a placement group.
    pub fn moves_of(&self, group: PlacementGroupId) -> &[MemberMove] {
        self.moves.get(&group).map_or(&[], Vec::as_slice)
    }

    /// Returns the earlier members at index `shard` that may hold shards which the current member lacks,
    /// oldest first. Empty unless a move of that member is open.
    pub fn sources(&self, group: PlacementGroupId, shard: u8) -> &[DiskId] {
        let open = self.moves_of(group).iter().find(|open| open.shard == shard);
        open.map_or(&[], |open| open.sources.as_slice())
    }

    /// Returns all disks that may hold shards of a placement group: its members in shard order, and then the
    /// sources of its moves. Empty for an unknown group.
    pub fn holders(&self, group: PlacementGroupId) -> Vec<DiskId> {
        let members = self.placement_group(group).into_iter();
        let members = members.flat_map(|group| &group.members);
        let sources = self.moves_of(group).iter().flat_map(|open| &open.sources);
        members.chain(sources).copied().collect()
    }

    /// Returns the operator's settings of background work.
    pub fn controls(&self) -> Controls {
        self.topology.maintenance.controls
    }
}

/// Cache of the newest known topology. Clones share it.
#[derive(Clone)]
pub struct TopologyCache {
    shared: Arc<SharedTopology>,
}

struct SharedTopology {
    /// Client that fetches newer topologies; `None` if the topology is fixed.
    meta: Option<MetaClient>,
    current: ArcSwap<Layout>,
    /// Number of refreshes that were started.
    started: AtomicU64,
    /// Most recent refresh. The lock is held while a refresh runs, so that concurrent callers share its
    /// result.
    last_refresh: tokio::sync::Mutex<Option<Refresh>>,
}

/// Record of a completed refresh, with its result.
#[derive(Clone)]
struct Refresh {
    /// Sequence number, starting at 1.
    number: u64,
    result: Result<Arc<Layout>, QueryError>,
}

impl TopologyCache {
    /// Creates a cache with the current topology of the cluster.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub async fn load(meta: MetaClient) -> Result<Self, QueryError> {
        let layout = query_newer(&meta, None)
            .await?
            .ok_or_else(QueryError::unexpected_view)?;
        update_metadata_nodes(&meta, layout.topology());
        Ok(Self::with(Some(meta), layout))
    }

    /// Creates a cache whose topology never changes, for tools and tests.
    pub fn fixed(topology: Topology) -> Self {
        Self::with(None, Layout::new(topology))
    }

    /// Starts the task that refreshes the cache periodically, unless the root group is unchanged. Also calls
    /// [`MetaClient::watch_changes`].
    pub fn watch(&self, tasks: &Tasks) {
        let Some(meta) = &self.shared.meta else {
            return;
        };
        meta.watch_changes(tasks);
        let root = RootGroup::new(meta);
        let cache = self.clone();
        tasks.spawn_essential("watch topology", async move {
            let job = Job::new(
                "refresh the topology",
                Interval::Beat(REFRESH_INTERVAL),
                root,
                DiskNeed::None,
            );
            job.repeat(cache, |cache, _| {
                Box::pin(async move {
                    // The old topology stays in use. A request that needs a newer one refreshes the cache itself.
                    cache.refresh().await?;
                    Ok(Outcome::Done)
                })
            })
            .await;
        });
    }

    /// Returns the newest known topology. Does not wait.
    pub fn current(&self) -> Arc<Layout> {
        self.shared.current.load_full()
    }

    /// Refreshes the cache and returns the topology. The result always comes from a refresh that started
    /// after this call.
    ///
    /// If a refresh is already running, the caller waits for it to end, and then shares the next one with all
    /// other waiting callers. So no caller waits longer than two refreshes.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub fn refresh(&self) -> BoxFuture<'_, Result<Arc<Layout>, QueryError>> {
        Box::pin(async move {
            let Some(meta) = &self.shared.meta else {
                return Ok(self.current());
            };
            let started_before = self.shared.started.load(Ordering::SeqCst);
            let _waiting = phases::wait(Phase::Metadata);
            let mut last = self.shared.last_refresh.lock().await;
            if let Some(refresh) = &*last
                && refresh.number > started_before
            {
                return refresh.result.clone();
            }
            let number = self.shared.started.fetch_add(1, Ordering::SeqCst) + 1;
            let result = self.update(meta).await;
            *last = Some(Refresh {
                number,
                result: result.clone(),
            });
            result
        })
    }

    async fn update(&self, meta: &MetaClient) -> Result<Arc<Layout>, QueryError> {
        let current = self.current();
        match query_newer(meta, Some(&current)).await? {
            Some(layout) => {
                update_metadata_nodes(meta, layout.topology());
                let layout = Arc::new(layout);
                self.shared.current.store(Arc::clone(&layout));
                Ok(layout)
            }
            None => Ok(current),
        }
    }

    fn with(meta: Option<MetaClient>, layout: Layout) -> Self {
        Self {
            shared: Arc::new(SharedTopology {
                meta,
                current: ArcSwap::from_pointee(layout),
                started: AtomicU64::new(0),
                last_refresh: tokio::sync::Mutex::default(),
            }),
        }
    }
}

impl std::fmt::Debug for TopologyCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "topology at {:?}", self.current().topology().epoch)
    }
}

/// Returns the topology, or `None` if `known` is the newest. Fetches only the changes, if possible.
///
/// A change between two pages does not restart the reading, which might then never end. Each placement group
/// comes with its moves from one page, and all else from the last. The result has the epoch of the first page:
/// no part is older than that, the next refresh replaces it, and a change that was planned with it is refused.
async fn query_newer(
    meta: &MetaClient,
    mut known: Option<&Layout>,
) -> Result<Option<Layout>, QueryError> {
    let mut from = PlacementGroupId::new(0);
    let mut first_epoch = None;
    let mut groups = Vec::new();
    let mut moves = Vec::new();
    loop {
        let query = match known {
            Some(known) => RootQuery::TopologyChanges {
                known: known.topology.epoch,
            },
            None => RootQuery::TopologyPage {
                known: Epoch::new(0),
                from,
            },
        };
        let (mut page, next) = match meta.query_root(query).await?.value {
            RootView::Topology(None) if first_epoch.is_none() => return Ok(None),
            RootView::TopologyChanges { topology, changed } => {
                let known = known.filter(|known| known.topology.epoch == changed.since);
                let known = known.ok_or_else(QueryError::unexpected_view)?;
                return Ok(Some(known.with_changes(topology, &changed)));
            }
            RootView::Topology(Some(page)) => (page, None),
            RootView::TopologyPage { topology, next } if next > from => (topology, Some(next)),
            _ => return Err(QueryError::unexpected_view()),
        };
        page.epoch = *first_epoch.get_or_insert(page.epoch);
        groups.append(&mut page.placement_groups);
        moves.append(&mut page.maintenance.moves);
        let Some(next) = next else {
            page.placement_groups = groups;
            page.maintenance.moves = moves;
            return Ok(Some(Layout::new(page)));
        };
        known = None;
        from = next;
    }
}

/// Updates the metadata client's addresses of the metadata nodes, which may have changed.
fn update_metadata_nodes(meta: &MetaClient, topology: &Topology) {
    meta.learn_names(topology);
    let nodes = topology.meta_nodes.iter();
    let nodes = nodes.filter(|node| !node.address.is_empty());
    let nodes: Vec<_> = nodes.map(|node| (node.id, node.address.clone())).collect();
    meta.set_nodes(&nodes);
}

fn positions<Id: std::hash::Hash + Eq>(ids: impl Iterator<Item = Id>) -> HashMap<Id, usize> {
    ids.enumerate().map(|(at, id)| (id, at)).collect()
}

fn moves_by_group(moves: &[MemberMove]) -> HashMap<PlacementGroupId, Vec<MemberMove>> {
    let mut by_group: HashMap<_, Vec<_>> = HashMap::new();
    for open in moves {
        by_group.entry(open.group).or_default().push(open.clone());
    }
    by_group
}

fn slots(disks: &[Disk]) -> HashMap<DiskId, usize> {
    let mut used: HashMap<NodeId, usize> = HashMap::new();
    disks
        .iter()
        .map(|disk| {
            let next = used.entry(disk.node).or_default();
            let slot = *next;
            *next += 1;
            (disk.id, slot)
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use cairn_types::cluster::Profile;
    use cairn_types::id::{ClusterId, GroupId};

    use super::*;

    #[test]
    fn layout_finds_nodes_disks_pools_and_groups_by_id() {
        let layout = Layout::new(topology());
        let node = layout.node_of(DiskId::new(12)).unwrap();
        assert_eq!(node.id, NodeId::new(2));
        let slots = [11, 12, 13].map(|disk| layout.slot_of(DiskId::new(disk)));
        assert_eq!(slots, [Some(0), Some(0), Some(1)]);
        assert_eq!(layout.pool(PoolId::new(1)).unwrap().name, "default");
        let group = layout.placement_group(PlacementGroupId::new(7)).unwrap();
        assert_eq!(group.members, [DiskId::new(12), DiskId::new(11)]);
        assert!(layout.node_of(DiskId::new(14)).is_none());
        assert!(layout.placement_group(PlacementGroupId::new(8)).is_none());
    }

    fn topology() -> Topology {
        let node = |id| StorageNode {
            id: NodeId::new(id),
            name: format!("storage-{id}"),
            address: String::new(),
            admin_address: String::new(),
            incarnation: 0,
            location: cairn_types::cluster::Location::default(),
        };
        let disk = |id, node| Disk {
            id: DiskId::new(id),
            node: NodeId::new(node),
            capacity_bytes: 1,
            class: String::new(),
            site: None,
        };
        Topology {
            cluster: ClusterId::new(1),
            epoch: Epoch::new(3),
            data_groups: vec![GroupId::new(1)],
            nodes: vec![node(1), node(2)],
            disks: vec![disk(11, 1), disk(12, 2), disk(13, 2)],
            pools: vec![Pool {
                id: PoolId::new(1),
                name: "default".to_owned(),
                profile: Profile::new(1, 1).unwrap(),
                cell_len: 1 << 20,
                is_fallback: false,
                disk_class: None,
            }],
            placement_groups: vec![PlacementGroup {
                id: PlacementGroupId::new(7),
                pool: PoolId::new(1),
                epoch: Epoch::new(1),
                members: vec![DiskId::new(12), DiskId::new(11)],
                is_retiring: false,
                is_filled: false,
            }],
            meta_nodes: Vec::new(),
            write_pool: PoolId::new(1),
            maintenance: cairn_types::cluster::Maintenance::default(),
            storage_classes: std::collections::BTreeMap::new(),
        }
    }
}
