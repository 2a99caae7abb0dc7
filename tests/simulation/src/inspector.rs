//! View behind the S3 API: the rows of the metadata, and the shards that the disks list.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use cairn_cluster_client::meta::DEFAULT_REQUEST_TIMEOUT;
use cairn_cluster_client::shards::ShardSummary;
use cairn_cluster_client::topology::Layout;
use cairn_cluster_client::{Blobs, Buckets, MetaClient, Peers, ShardClient, TopologyCache};
use cairn_config::Role;
use cairn_rpc::identity::{self, CallerIdentity};
use cairn_rpc::socket::{self, Dialer};
use cairn_runtime::Metrics;
use cairn_types::id::{BlobId, DiskId, NodeId};
use cairn_types::name::BucketName;
use cairn_types::namespace::data::{BlobEntry, Counters};
use cairn_types::namespace::feed::{Entry, FeedId, Stream};
use futures::future::try_join_all;

use crate::cluster::Cluster;
use crate::history::Bucket;
use crate::world::clock;

pub(crate) struct Inspector {
    pub(crate) meta: MetaClient,
    topology: TopologyCache,
    shards: ShardClient,
}

/// Shards on the disks, and the blobs that were referenced after the disks had listed them.
pub(crate) struct Inventory {
    pub(crate) layout: Arc<Layout>,
    pub(crate) shards: Vec<(DiskId, ShardSummary)>,
    pub(crate) referenced: BTreeMap<BlobId, BlobEntry>,
}

impl Inspector {
    pub(crate) async fn connect(cluster: &Cluster) -> Result<Self> {
        let channel = socket::connect(&cluster.any(Role::Meta).machine.node_address())?;
        let node = cairn_meta::bootstrap::identify(channel).await?;
        let id = node
            .cluster
            .filter(|_| node.is_initialized)
            .context("the node has no cluster")?
            .id;
        // A node that was wiped can have votes or other logs before it has received any membership.
        ensure!(!node.members.is_empty(), "the node lists no members");
        // A gateway would have to report itself.
        let caller = CallerIdentity::new(id, NodeId::new(1), identity::Role::Meta);
        let dialer = Dialer::new(&Metrics::new());
        let meta = MetaClient::dial(
            caller.clone(),
            dialer.clone(),
            &node.members,
            clock::start(),
            DEFAULT_REQUEST_TIMEOUT,
        )?;
        let topology = TopologyCache::load(meta.clone()).await?;
        let shards = ShardClient::new(
            Peers::new(caller, dialer, []),
            topology.clone(),
            clock::start(),
        );
        Ok(Self {
            meta,
            topology,
            shards,
        })
    }

    /// Returns the whole feed of a bucket, and its counters.
    pub(crate) async fn bucket(&self, bucket: Bucket) -> Result<(Vec<Entry>, Counters)> {
        let buckets = Buckets::new(self.meta.clone());
        let entry = buckets.lookup(&BucketName::parse(bucket.name())?).await?;
        let group = entry
            .ranges
            .first()
            .context("the bucket has no range")?
            .group;
        let feed = FeedId {
            bucket: entry.bucket,
            stream: Stream::Changes,
        };
        let mut entries: Vec<Entry> = Vec::new();
        loop {
            let after = entries.last().map_or(0, |last| last.position.sequence);
            let page = buckets.feeds().entries(group, feed, after, 1000).await?;
            if page.entries.is_empty() {
                return Ok((entries, buckets.counters(&entry).await?));
            }
            entries.extend(page.entries);
        }
    }

    pub(crate) async fn inventory(&self) -> Result<Inventory> {
        let layout = self.topology.refresh().await?;
        let topology = layout.topology();
        let disks = topology
            .disks
            .iter()
            .filter(|disk| !layout.condition(disk.id).is_replaced());
        let lists = disks.map(|disk| async {
            let mut list = self.shards.list_blobs(disk.id, None, None).await?;
            let mut shards = Vec::new();
            while let Some(page) = list.next().await? {
                shards.extend(page.into_iter().map(|shard| (disk.id, shard)));
            }
            anyhow::Ok(shards)
        });
        let shards = try_join_all(lists).await?.into_iter().flatten().collect();
        let blobs = &Blobs::new(self.meta.clone());
        let pairs = topology.data_groups.iter().flat_map(|group| {
            topology
                .placement_groups
                .iter()
                .map(|placement| (*group, placement.id))
        });
        let pages = pairs.map(|(group, placement)| async move {
            let mut next = Some(BlobId::first_in(placement));
            let mut entries = Vec::new();
            while let Some(from) = next {
                let page = blobs.page(group, from, 1000).await?;
                entries.extend(page.0);
                next = page.1;
            }
            anyhow::Ok(entries)
        });
        let entries = try_join_all(pages).await?.into_iter().flatten();
        let referenced = entries.map(|entry| (entry.extent.blob, entry)).collect();
        Ok(Inventory {
            layout,
            shards,
            referenced,
        })
    }
}
