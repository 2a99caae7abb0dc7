//! Rebuilds, copies and drops of shards on real disks over gRPC.

mod batches;

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cairn_cluster_client::shards::{
    FrameCheck, Rebuild, Rebuilt, RequestedFrames, RootedShard, ShardAddress, ShardSummary,
};
use cairn_cluster_client::{ShardClient, ShardError, ShardErrorKind};
use cairn_erasure::{Geometry, codec};
use cairn_rpc::bytes::from_u128;
use cairn_rpc::in_process::{InProcess, Services, in_process};
use cairn_rpc::proto::storage::storage_client::StorageClient;
use cairn_rpc::proto::storage::write_shard_request::Message;
use cairn_runtime::{Metrics, SystemClock, Tasks};
use cairn_storage::{Repair, Storage, StorageConfig};
use cairn_testkit::topology::CLUSTER;
use cairn_testkit::wait::until;
use cairn_types::cluster::Profile;
use cairn_types::id::{BlobId, DiskId, Epoch, GroupId, NodeId, PlacementGroupId};
use cairn_types::object::Extent;
use futures::future::join_all;

use crate::compute::files;
use crate::peers::client;
use crate::service::messages;
use crate::shard::{TestShard, blob};

const GROUP: PlacementGroupId = PlacementGroupId::new(1);
const CELL_LEN: u32 = 4096;

/// Number of a disk that has no shard at first.
const SPARE: u8 = 6;

/// Four nodes with two disks each. Shard `j` of a blob is on disk `j`.
struct Cluster {
    directory: tempfile::TempDir,
    nodes: Vec<Storage>,
    connectors: Vec<InProcess>,
    client: ShardClient,
    share_percent: Arc<AtomicU8>,
    metrics: Metrics,
}

/// Blob with all its shards.
struct Coded {
    extent: Extent,
    shards: Vec<TestShard>,
}

impl Coded {
    /// Encodes a blob whose last stripe is short.
    fn new(blob: BlobId, profile: &str, stripe_count: u32) -> Self {
        let (k, m) = profile.split_once('+').unwrap();
        let profile = Profile::of_blob(k.parse().unwrap(), m.parse().unwrap()).unwrap();
        let len = u64::from(stripe_count * CELL_LEN) * profile.k() as u64 - 1000;
        let geometry = Geometry::new(profile, CELL_LEN, len).unwrap();
        let numbers = (0..).take(profile.width());
        let mut shards: Vec<_> = numbers.map(|at| TestShard::new(blob, at, &[])).collect();
        for stripe in 0..stripe_count {
            let cell = |number: usize| -> Bytes {
                let words = (0..).map(|at| format!("{blob} {stripe} {number} {at}"));
                let words = words.map(|word| xxhash_rust::xxh3::xxh3_128(word.as_bytes()));
                let bytes = words.flat_map(u128::to_le_bytes);
                bytes.take(geometry.cell_len(stripe)).collect()
            };
            let data: Vec<Bytes> = (0..profile.k()).map(cell).collect();
            let parity = codec(profile).encode(&data).unwrap();
            for (shard, cell) in shards.iter_mut().zip(data.into_iter().chain(parity)) {
                shard.cells.push(cell);
            }
        }
        let extent = Extent {
            blob,
            plain_len: len,
            stored_len: len,
            profile,
            cell_len: CELL_LEN,
            erasure_code: codec::REED_SOLOMON,
            codec: 0,
            cipher: 0,
            narrow_shards: Vec::new(),
            roots: shards.iter().map(TestShard::root).collect(),
            missing_shards: Vec::new(),
        };
        Self { extent, shards }
    }

    /// Returns the result of a rebuild that reads `reads` cells for each stripe, and `extra` full cells.
    fn rebuilt(&self, reads: u64, extra: u64) -> Rebuilt {
        let cells = self.shards[0].cells.iter();
        let written_bytes = cells.map(|cell| cell.len() as u64).sum();
        Rebuilt {
            read_bytes: reads * written_bytes + extra * u64::from(CELL_LEN),
            written_bytes,
        }
    }
}

impl Cluster {
    fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let tasks = Tasks::new();
        let metrics = Metrics::new();
        let open = |node: u64| {
            let paths = [2 * node, 2 * node + 1].map(|at| directory.path().join(at.to_string()));
            let config = StorageConfig::new(paths.to_vec());
            let clock = SystemClock::shared();
            let node = NodeId::new(node);
            Storage::open(&config, node, CLUSTER, clock, &tasks, &metrics).unwrap()
        };
        let nodes: Vec<Storage> = (0..4).map(open).collect();
        let (connectors, listeners): (Vec<_>, Vec<_>) = (0..4).map(|_| in_process()).unzip();
        let share_percent = Arc::new(AtomicU8::new(100));
        for (storage, incoming) in nodes.iter().zip(listeners) {
            let share = Arc::clone(&share_percent);
            let share = move || share.load(Ordering::SeqCst);
            let repair = Repair::new(Some(client(&nodes, &connectors)), share, &metrics);
            let router = Services::new(&metrics)
                .add_service(storage.service())
                .add_service(storage.repair_service(repair))
                .add_service(storage.peer_service());
            tasks.spawn("serve", async move {
                router.serve(incoming).await;
            });
        }
        Self {
            client: client(&nodes, &connectors),
            directory,
            nodes,
            connectors,
            share_percent,
            metrics,
        }
    }

    fn disk(&self, number: u8) -> DiskId {
        self.nodes[usize::from(number / 2)].disks()[usize::from(number % 2)].id
    }

    async fn write(&self, disk: u8, shard: &TestShard, epoch: u64) {
        let mut messages = messages(from_u128(self.disk(disk).get()), shard);
        if let Some(Message::Header(header)) = &mut messages[0].message {
            header.epoch = epoch;
        }
        let mut writer = StorageClient::new(self.connectors[usize::from(disk / 2)].channel());
        let writing = writer.write_shard(tokio_stream::iter(messages));
        writing.await.unwrap();
    }

    /// Writes the shards of a blob to their disks, but for those in `except`.
    async fn store(&self, coded: &Coded, except: &[u8]) {
        let shards = coded.shards.iter();
        let shards = shards.filter(|shard| !except.contains(&shard.shard));
        join_all(shards.map(|shard| self.write(shard.shard, shard, 1))).await;
    }

    /// Returns the order to rebuild a shard on `disk` from all disks of the blob.
    fn order(&self, coded: &Coded, shard: u8, disk: u8) -> Rebuild {
        let numbers = coded.shards.iter().map(|source| source.shard);
        Rebuild {
            disk: self.disk(disk),
            epoch: Epoch::new(1),
            extent: coded.extent.clone(),
            shard,
            sources: numbers.map(|at| (at, self.disk(at))).collect(),
            is_urgent: false,
        }
    }

    async fn rebuild(&self, coded: &Coded, shard: u8) -> Result<Rebuilt, ShardError> {
        let order = self.order(coded, shard, shard);
        self.client.rebuild_shard(&order).await
    }

    async fn read(&self, disk: u8, shard: &TestShard, stripe: u32) -> Result<Bytes, ShardError> {
        let slices = [RequestedFrames {
            stripe,
            first_frame: 0,
            frame_count: 0,
        }];
        let address = ShardAddress {
            disk: self.disk(disk),
            blob: shard.blob,
            shard: shard.shard,
        };
        let reading = self.client.read_shard(address, &slices, FrameCheck::Hashes);
        Ok(reading.await?.next().await?.unwrap().data)
    }

    async fn assert_holds(&self, disk: u8, shard: &TestShard) {
        for (stripe, cell) in (0..).zip(&shard.cells) {
            assert!(self.read(disk, shard, stripe).await.unwrap() == cell);
        }
        let is_listed = |listed: &ShardSummary| {
            listed.root == shard.root() && !listed.is_removed && listed.damaged_stripes.is_empty()
        };
        assert!(self.list(disk).await.iter().any(is_listed));
    }

    async fn list(&self, disk: u8) -> Vec<ShardSummary> {
        let listing = self.client.list_blobs(self.disk(disk), None, None);
        let mut pages = listing.await.unwrap();
        let mut shards = Vec::new();
        while let Some(page) = pages.next().await.unwrap() {
            shards.extend(page);
        }
        shards
    }

    /// Flips a bit in a cell of a shard that is on its first disk, and lets a read find the damage.
    async fn damage(&self, shard: &TestShard, stripe: u32) {
        let start = &shard.cells[stripe as usize][..32];
        let directory = self.directory.path().join(shard.shard.to_string());
        for path in files(&directory.join("segments")) {
            let file = std::fs::File::options().read(true).write(true).open(path);
            let file = file.unwrap();
            let mut head = vec![0; 64 * 1024];
            rustix::io::pread(&file, &mut head, 0).unwrap();
            if let Some(at) = head.windows(start.len()).position(|bytes| bytes == start) {
                rustix::io::pwrite(&file, &[head[at] ^ 1], at as u64).unwrap();
            }
        }
        let error = self.read(shard.shard, shard, stripe).await.unwrap_err();
        assert_eq!(error.kind, ShardErrorKind::Damaged);
    }

    fn rebuilt_count(&self, cause: &str) -> u64 {
        let name = "cairn_repair_rebuilt_shards_total";
        self.metrics.counter(name, &[("cause", cause)]).get()
    }

    fn counter(&self, name: &str) -> u64 {
        self.metrics.counter(name, &[]).get()
    }

    async fn stop(self) {
        join_all(self.nodes.iter().map(Storage::close)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_shard_is_decoded_from_exactly_k_cells_per_stripe() {
    let cluster = Cluster::start();
    let cases = [("4+2", 0), ("4+2", 5), ("2+1", 1), ("1+1", 0), ("1+1", 1)];
    let mut total = Rebuilt::default();
    for (number, (profile, shard)) in (0..).zip(cases) {
        let coded = Coded::new(blob(number), profile, 1 + number % 3);
        cluster.store(&coded, &[shard]).await;
        let rebuilt = cluster.rebuild(&coded, shard).await.unwrap();
        assert_eq!(rebuilt, coded.rebuilt(coded.extent.profile.k() as u64, 0));
        let expected = &coded.shards[usize::from(shard)];
        cluster.assert_holds(shard, expected).await;
        assert_eq!(cluster.rebuild(&coded, shard).await, Ok(Rebuilt::default()));
        total.read_bytes += rebuilt.read_bytes;
        total.written_bytes += rebuilt.written_bytes;
    }
    let counted = Rebuilt {
        read_bytes: cluster.counter("cairn_repair_read_bytes_total"),
        written_bytes: cluster.counter("cairn_repair_written_bytes_total"),
    };
    assert_eq!((counted, cluster.rebuilt_count("missing")), (total, 5));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moved_shard_is_copied_and_only_its_damaged_cell_is_decoded() {
    let cluster = Cluster::start();
    let coded = Coded::new(blob(1), "4+2", 3);
    cluster.store(&coded, &[]).await;
    cluster.damage(&coded.shards[2], 1).await;
    let order = cluster.order(&coded, 2, SPARE);
    let rebuilt = cluster.client.rebuild_shard(&order).await;
    assert_eq!(rebuilt, Ok(coded.rebuilt(1, 3)));
    cluster.assert_holds(SPARE, &coded.shards[2]).await;
    assert_eq!(cluster.rebuilt_count("moved"), 1);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_in_different_stripes_of_more_than_m_shards_heals() {
    let cluster = Cluster::start();
    let coded = Coded::new(blob(1), "4+2", 4);
    cluster.store(&coded, &[5]).await;
    for (stripe, shard) in (0..3).zip(&coded.shards) {
        cluster.damage(shard, stripe).await;
    }
    let damaged = cluster.client.list_damaged(cluster.disk(1)).await;
    assert_eq!(damaged, Ok(vec![(blob(1), 1)]));
    assert_eq!(cluster.list(1).await[0].damaged_stripes, [1]);
    assert_eq!(cluster.rebuild(&coded, 5).await, Ok(coded.rebuilt(4, 0)));
    for shard in 0..3 {
        let rebuilt = cluster.rebuild(&coded, shard).await;
        assert_eq!(rebuilt, Ok(coded.rebuilt(1, 3)), "own cells are reused");
    }
    for shard in &coded.shards {
        cluster.assert_holds(shard.shard, shard).await;
    }
    let damaged = cluster.client.list_damaged(cluster.disk(1)).await;
    assert_eq!((damaged, cluster.rebuilt_count("damaged")), (Ok(vec![]), 3));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_root_replaces_nothing_and_a_different_shard_is_no_source() {
    let cluster = Cluster::start();
    let mut coded = Coded::new(blob(1), "4+2", 2);
    cluster.store(&coded, &[0]).await;
    let lens: Vec<usize> = coded.shards[0].cells.iter().map(Bytes::len).collect();
    let different = TestShard::new(blob(1), 0, &lens);
    cluster.write(0, &different, 1).await;

    coded.extent.roots[1][0] ^= 1;
    let error = cluster.rebuild(&coded, 1).await.unwrap_err();
    assert_eq!(error.kind, ShardErrorKind::Damaged);
    assert!(error.reason.contains("root"), "{error}");
    cluster.assert_holds(1, &coded.shards[1]).await;
    coded.extent.roots[1][0] ^= 1;

    let mut order = cluster.order(&coded, 5, SPARE);
    order.sources.pop();
    cluster.client.rebuild_shard(&order).await.unwrap();
    assert_eq!(cluster.rebuild(&coded, 0).await, Ok(coded.rebuilt(4, 0)));
    cluster.assert_holds(0, &coded.shards[0]).await;
    assert_eq!(cluster.rebuilt_count("different"), 1);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_rebuild_reports_its_cause_and_stores_nothing() {
    let cluster = Cluster::start();
    let coded = Coded::new(blob(1), "4+2", 3);
    cluster.store(&coded, &[0, 1]).await;
    let kind = async |change: fn(&mut Rebuild)| {
        let mut order = cluster.order(&coded, 0, 0);
        change(&mut order);
        let result = cluster.client.rebuild_shard(&order).await;
        result.unwrap_err().kind
    };
    let unreachable = kind(|order| order.sources[5].1 = DiskId::new(9)).await;
    assert_eq!(unreachable, ShardErrorKind::Unknown);
    let invalid: [fn(&mut Rebuild); 4] = [
        |order| order.shard = 6,
        |order| order.extent.erasure_code = 2,
        |order| order.extent.cell_len = 0,
        |order| order.sources = vec![order.sources[2]; 257],
    ];
    for change in invalid {
        assert_eq!(kind(change).await, ShardErrorKind::Malformed);
    }
    cluster.damage(&coded.shards[3], 2).await;
    assert_eq!(kind(|_| {}).await, ShardErrorKind::Damaged);
    // The write of the failed rebuild may count as open for a moment after the reply.
    let fence = || (cluster.client).advance_epoch(cluster.disk(0), GROUP, Epoch::new(2));
    until("no write is open", async || fence().await == Ok(0)).await;
    assert_eq!(kind(|_| {}).await, ShardErrorKind::Stale);
    assert_eq!(cluster.list(0).await, []);
    assert!(cluster.client.is_writable(cluster.disk(0)));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uncommitted_shard_is_copied_but_replaces_no_other() {
    let cluster = Cluster::start();
    let shard = TestShard::new(blob(1), 3, &[1 << 20, 64]);
    cluster.write(0, &shard, 1).await;
    let other = TestShard::new(blob(1), 3, &[64]);
    cluster.write(2, &other, 1).await;
    let summary = cluster.list(0).await.remove(0);
    for (disk, expected) in [(1, &shard), (SPARE, &shard), (2, &other)] {
        let to = cluster.disk(disk);
        let from = cluster.disk(0);
        let copying = cluster.client.copy_shard(to, Epoch::new(2), from, &summary);
        copying.await.unwrap();
        cluster.assert_holds(disk, expected).await;
    }
    assert_eq!(cluster.rebuilt_count("moved"), 2);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drop_spares_other_groups_and_later_epochs_and_is_refused_after_a_later_fence() {
    let cluster = Cluster::start();
    let client = &cluster.client;
    let disk = cluster.disk(0);
    let coded = Coded::new(blob(1), "1+0", 2);
    cluster.store(&coded, &[]).await;
    let foreign = BlobId::new(PlacementGroupId::new(2), GroupId::new(1), 1_000, 1);
    let foreign = TestShard::new(foreign, 0, &[64]);
    let later = TestShard::new(blob(2), 0, &[64]);
    cluster.write(0, &foreign, 1).await;
    cluster.write(0, &later, 4).await;
    let drop_at = |epoch| client.drop_placement_group(disk, GROUP, Epoch::new(epoch));
    assert_eq!((drop_at(3).await, drop_at(3).await), (Ok(1), Ok(0)));
    assert!(cluster.list(0).await[0].is_removed);

    // The disk becomes a member again, and restores the shard from its removed cells.
    let epoch = Epoch::new(4);
    client.advance_epoch(disk, GROUP, epoch).await.unwrap();
    let order = Rebuild {
        epoch,
        ..cluster.order(&coded, 0, 0)
    };
    client.rebuild_shard(&order).await.unwrap();
    assert_eq!(drop_at(3).await.unwrap_err().kind, ShardErrorKind::Stale);
    for shard in [&coded.shards[0], &foreign, &later] {
        cluster.assert_holds(0, shard).await;
    }
    assert_eq!(drop_at(4).await, Ok(2));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_drops_only_older_shards_of_other_places_and_not_after_a_later_fence() {
    let cluster = Cluster::start();
    let client = &cluster.client;
    let disk = cluster.disk(0);
    let [misplaced, own, later] = [0, 1, 2].map(|shard| TestShard::new(blob(1), shard, &[64]));
    for (shard, epoch) in [(&misplaced, 1), (&own, 2), (&later, 4)] {
        cluster.write(0, shard, epoch).await;
    }
    client
        .advance_epoch(disk, GROUP, Epoch::new(3))
        .await
        .unwrap();
    let drop_at = |epoch| client.drop_misplaced_shards(disk, GROUP, Epoch::new(epoch), 1);

    assert_eq!(drop_at(2).await.unwrap_err().kind, ShardErrorKind::Stale);
    assert_eq!((drop_at(3).await, drop_at(3).await), (Ok(1), Ok(0)));

    let list = cluster.list(0).await;
    let removed: Vec<_> = list.iter().map(|shard| shard.is_removed).collect();
    assert_eq!(removed, [true, false, false]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drop_removes_more_shards_than_fit_one_step() {
    let cluster = Cluster::start();
    let shards: Vec<_> = (0..1100)
        .map(|number| TestShard::new(blob(number), 0, &[64]))
        .collect();
    join_all(shards.iter().map(|shard| cluster.write(0, shard, 1))).await;
    let dropping = (cluster.client).drop_placement_group(cluster.disk(0), GROUP, Epoch::new(2));
    assert_eq!(dropping.await, Ok(1100));
    assert!(cluster.list(0).await.iter().all(|shard| shard.is_removed));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fence_counts_a_throttled_rebuild_until_its_caller_is_gone() {
    let cluster = Cluster::start();
    let coded = Coded::new(blob(1), "1+0", 500);
    cluster.store(&coded, &[]).await;
    cluster.share_percent.store(1, Ordering::SeqCst);
    let open_writes = async || {
        cluster.read(0, &coded.shards[0], 0).await.unwrap();
        let fencing = (cluster.client).advance_epoch(cluster.disk(SPARE), GROUP, Epoch::new(2));
        fencing.await.unwrap()
    };
    let order = cluster.order(&coded, 0, SPARE);
    let watching = async {
        let written = || cluster.counter("cairn_repair_written_bytes_total");
        until("the rebuild has written", async || written() > 0).await;
        assert_eq!(open_writes().await, 1);
    };
    tokio::select! {
        result = cluster.client.rebuild_shard(&order) => panic!("ended early: {result:?}"),
        () = watching => {}
    }
    until("no write is open", async || open_writes().await == 0).await;
    assert_eq!(cluster.list(SPARE).await, []);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_small_rebuilds_share_syncs() {
    let cluster = Cluster::start();
    let blobs: Vec<_> = (0..200).map(|at| Coded::new(blob(at), "1+1", 1)).collect();
    join_all(blobs.iter().map(|coded| cluster.store(coded, &[1]))).await;
    let rebuilt = join_all(blobs.iter().map(|coded| cluster.rebuild(coded, 1))).await;
    assert!(rebuilt.iter().all(Result::is_ok));
    let name = "cairn_disk_syncs_total";
    let disk = cluster.disk(1).to_string();
    let syncs = cluster.metrics.counter(name, &[("disk", &disk)]);
    assert!((1..200).contains(&syncs.get()), "{}", syncs.get());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_a_disk_that_clients_use_demands_pauses() {
    let cluster = Cluster::start();
    let shard = TestShard::new(blob(1), 0, &[1 << 20]);
    cluster.write(0, &shard, 1).await;
    let source = RootedShard {
        disk: cluster.disk(0),
        shard: 0,
        root: shard.root(),
    };
    let pause = async |share_percent| {
        let reading = (cluster.client).read_source_cell(blob(1), source, 0, share_percent);
        reading.await.unwrap().pause
    };
    until("the disk is idle", async || pause(1).await.is_zero()).await;
    until("a client slows the repair", async || {
        cluster.read(0, &shard, 0).await.unwrap();
        assert_eq!(pause(100).await, Duration::ZERO);
        !pause(1).await.is_zero()
    })
    .await;

    // A backup's reads pause too, but do not count as use by clients.
    let address = ShardAddress {
        disk: source.disk,
        blob: blob(1),
        shard: 0,
    };
    let slice = RequestedFrames {
        stripe: 0,
        first_frame: 0,
        frame_count: 0,
    };
    let backup_pause = async || {
        let reading = cluster.client.read_shard_in_background(address, slice);
        reading.await.unwrap().next().await.unwrap().unwrap().pause
    };
    until("a client slows the backup", async || {
        cluster.read(0, &shard, 0).await.unwrap();
        !backup_pause().await.is_zero()
    })
    .await;
    until("the disk is idle", async || backup_pause().await.is_zero()).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn urgent_rebuild_overtakes_a_throttled_one_whose_share_can_be_raised() {
    let cluster = Cluster::start();
    let [slow, urgent] = [(1, 100), (2, 400)].map(|(at, len)| Coded::new(blob(at), "1+0", len));
    cluster.store(&slow, &[]).await;
    cluster.store(&urgent, &[]).await;
    cluster.share_percent.store(1, Ordering::SeqCst);
    let clients = async {
        loop {
            cluster.read(0, &slow.shards[0], 0).await.unwrap();
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let order = cluster.order(&slow, 0, SPARE);
    let throttled = cluster.client.rebuild_shard(&order);
    let overtaking = async {
        let mut order = cluster.order(&urgent, 0, 2);
        order.is_urgent = true;
        cluster.client.rebuild_shard(&order).await.unwrap();
        assert_eq!(cluster.list(SPARE).await, []);
        cluster.share_percent.store(100, Ordering::SeqCst);
    };
    tokio::select! {
        () = clients => {}
        (rebuilt, ()) = async { tokio::join!(throttled, overtaking) } => {
            assert_eq!(rebuilt, Ok(slow.rebuilt(1, 0)));
        }
    }
    cluster.stop().await;
}
