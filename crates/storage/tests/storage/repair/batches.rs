//! Rebuilds of many small shards with one call.

use cairn_cluster_client::ShardErrorKind;
use cairn_cluster_client::shards::{Rebuild, Rebuilt, RequestedCell};
use futures::future::join_all;

use super::{Cluster, Coded, SPARE};
use crate::shard::{TestShard, blob};

impl Cluster {
    /// Stores narrow blobs without their shard on the spare disk, which has each cell index in turn.
    async fn store_narrow(&self, count: u32) -> (Vec<Coded>, Vec<Rebuild>) {
        let mut blobs = Vec::new();
        for number in 0..count {
            let mut coded = Coded::new(blob(number), "2+4", 1);
            let mut members = vec![SPARE, 7, 4, 0, 2, 5];
            members.rotate_left(number as usize % 6);
            for (shard, member) in coded.shards.iter_mut().zip(&members) {
                shard.shard = *member;
            }
            coded.extent.roots = coded.shards.iter().map(TestShard::root).collect();
            coded.extent.narrow_shards = members;
            blobs.push(coded);
        }
        join_all(blobs.iter().map(|coded| self.store(coded, &[SPARE]))).await;
        let orders = blobs.iter().map(|coded| self.order(coded, SPARE, SPARE));
        let orders = orders.collect();
        (blobs, orders)
    }

    async fn assert_rebuilds(&self, blobs: &[Coded], orders: &[Rebuild]) {
        let results = self.client.rebuild_shards(orders).await;
        assert_eq!(results.len(), blobs.len());
        for (coded, result) in blobs.iter().zip(results) {
            assert_eq!(result, Ok(coded.rebuilt(2, 0)));
            let shard = &coded.shards[coded.extent.cell_of(SPARE).unwrap()];
            self.assert_holds(SPARE, shard).await;
        }
    }

    /// Returns the numbers of calls: rebuilds in batches and alone, and reads in batches and alone.
    fn calls(&self) -> [u64; 4] {
        [
            "RebuildShards",
            "RebuildShard",
            "ReadSourceCells",
            "ReadSourceCell",
        ]
        .map(|method| {
            let labels = [("service", "storage"), ("method", method)];
            self.metrics
                .counter("cairn_rpc_requests_total", &labels)
                .get()
        })
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batch_takes_one_call_for_each_source_and_one_sync() {
    let cluster = Cluster::start();
    let (blobs, orders) = cluster.store_narrow(60).await;
    cluster.assert_rebuilds(&blobs, &orders).await;
    assert_eq!(cluster.calls(), [1, 0, 4, 0], "the fifth source is local");
    let disk = cluster.disk(SPARE).to_string();
    let syncs = (cluster.metrics).counter("cairn_disk_syncs_total", &[("disk", &disk)]);
    assert_eq!((syncs.get(), cluster.rebuilt_count("missing")), (1, 60));
    let again = cluster.client.rebuild_shards(&orders).await;
    assert_eq!(again, vec![Ok(Rebuilt::default()); 60]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_shard_of_a_batch_has_its_own_result() {
    let cluster = Cluster::start();
    let (blobs, mut orders) = cluster.store_narrow(6).await;
    orders[0].extent.roots[0][0] ^= 1;
    cluster.client.rebuild_shard(&orders[1]).await.unwrap();
    cluster.damage(&blobs[2].shards[0], 0).await;
    orders[3].sources.truncate(1);
    orders[4].sources[0].1 = cairn_types::id::DiskId::new(9);
    let results = cluster.client.rebuild_shards(&orders).await.into_iter();
    let results: Vec<_> = results.map(|one| one.map_err(|error| error.kind)).collect();
    let done = Ok(blobs[0].rebuilt(2, 0));
    let failed = Err(ShardErrorKind::Damaged);
    assert_eq!(
        results,
        [failed, Ok(Rebuilt::default()), done, failed, done, done]
    );
    let stored: Vec<_> = cluster
        .list(SPARE)
        .await
        .iter()
        .map(|one| one.blob)
        .collect();
    assert_eq!(stored, [1, 2, 4, 5].map(blob));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_reads_get_their_own_cells_within_the_limits() {
    let cluster = Cluster::start();
    let shards = [1, 2, 3].map(|number| TestShard::new(blob(number), 0, &[128]));
    join_all(shards.iter().map(|shard| cluster.write(0, shard, 1))).await;
    let read = async |shard: &TestShard, lens: &[usize]| {
        let cells = lens.iter().map(|&cell_len| RequestedCell {
            blob: shard.blob,
            shard: 0,
            root: shard.root(),
            cell_len,
        });
        let cells: Vec<_> = cells.collect();
        cluster
            .client
            .read_source_cells(cluster.disk(0), &cells, 100)
            .await
    };
    let replies = join_all(shards.iter().map(|shard| read(shard, &[128, 64]))).await;
    for (shard, reply) in shards.iter().zip(replies) {
        let cells = reply.unwrap();
        assert!(cells[0].data == shard.cells[0] && cells[1].data.is_empty());
    }
    for lens in [&[][..], &[128; 513], &[1 << 20; 4]] {
        let error = read(&shards[0], lens).await.unwrap_err();
        assert_eq!(error.kind, ShardErrorKind::Malformed);
    }
    cluster.stop().await;
}
