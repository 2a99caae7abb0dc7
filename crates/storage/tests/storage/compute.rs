//! Reductions on real disks over gRPC, with one node reading from another.

use std::path::{Path, PathBuf};
use std::time::Duration;

use cairn_cluster_client::shards::{CellRange, Decoding, EncryptedPiece, ShardAddress};
use cairn_cluster_client::{ShardClient, ShardErrorKind};
use cairn_compute::{
    Compression, DataType, DecodeError, Encoding, Filter, Operation, Reducer, Reduction,
    ReductionSpec,
};
use cairn_crypto::DataKey;
use cairn_crypto::body::{BodyKey, Encryptor, PackageId, PackageRun};
use cairn_rpc::bytes::from_u128;
use cairn_rpc::in_process::{Services, in_process};
use cairn_rpc::proto::storage::storage_client::StorageClient;
use cairn_runtime::{LowPriorityPool, Metrics, Tasks};
use cairn_storage::{Compute, Storage};
use cairn_testkit::topology::{CLUSTER, storage_node};
use cairn_testkit::wait::soon;
use cairn_types::encryption::{PACKAGE_LEN, PACKAGE_PLAIN_LEN};
use cairn_types::id::{DiskId, NodeId};

use crate::peers::client;
use crate::service::{messages, open};
use crate::shard::{TestShard, blob};

const MIB: usize = 1 << 20;
const CELL_LENS: [usize; 3] = [MIB, MIB, 640];
const MEMORY_BYTES: u64 = 64 << 20;

/// Three nodes with one disk and one shard each. The last lacks the services of reductions, so it rejects
/// their calls.
struct Cluster {
    directory: tempfile::TempDir,
    nodes: Vec<Storage>,
    shards: Vec<TestShard>,
    client: ShardClient,
    /// The one computing thread, which all nodes share.
    pool: LowPriorityPool,
    metrics: Metrics,
}

impl Cluster {
    async fn start() -> Self {
        Self::with_shards(|number| TestShard::new(blob(number.into()), number, &CELL_LENS)).await
    }

    async fn with_shards(shard_of: impl Fn(u8) -> TestShard) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let tasks = Tasks::new();
        let metrics = Metrics::new();
        let open = |node: u64| {
            open(
                vec![directory.path().join(node.to_string())],
                node,
                CLUSTER.get(),
                &tasks,
            )
        };
        let nodes: Vec<Storage> = (0..3).map(|node| open(node).unwrap()).collect();
        let (connectors, listeners): (Vec<_>, Vec<_>) = (0..3).map(|_| in_process()).unzip();
        let pool = LowPriorityPool::new("test", 1);
        let mut shards = Vec::new();
        for ((number, storage), incoming) in (0_u8..).zip(&nodes).zip(listeners) {
            let peers = Some(client(&nodes, &connectors));
            let compute = Compute::new(pool.clone(), MEMORY_BYTES, peers, &metrics);
            let mut router = Services::new(&metrics).add_service(storage.service());
            if number < 2 {
                router = router
                    .add_service(storage.compute_service(compute))
                    .add_service(storage.peer_service());
            }
            tasks.spawn("serve", async move {
                router.serve(incoming).await;
            });
            let shard = shard_of(number);
            let messages = messages(from_u128(storage.disks()[0].id.get()), &shard);
            let mut writer = StorageClient::new(connectors[usize::from(number)].channel());
            writer
                .write_shard(tokio_stream::iter(messages))
                .await
                .unwrap();
            shards.push(shard);
        }
        let client = client(&nodes, &connectors);
        Self {
            directory,
            nodes,
            shards,
            client,
            pool,
            metrics,
        }
    }

    fn disk(&self, node: usize) -> DiskId {
        self.nodes[node].disks()[0].id
    }

    fn address(&self, node: usize) -> ShardAddress {
        ShardAddress {
            disk: self.disk(node),
            blob: self.shards[node].blob,
            shard: self.shards[node].shard,
        }
    }

    fn bytes(&self, node: usize, range: CellRange) -> &[u8] {
        &self.shards[node].cells[range.stripe as usize][range.start..][..range.len]
    }

    /// Flips a bit in the first frame of the first cell on a node's disk.
    fn damage_first_cell(&self, node: usize) {
        let start = &self.shards[node].cells[0][..64];
        for path in files(&self.directory.path().join(node.to_string())) {
            let mut head = vec![0; 64 * 1024];
            let file = std::fs::File::options()
                .read(true)
                .write(true)
                .open(path)
                .unwrap();
            rustix::io::pread(&file, &mut head, 0).unwrap();
            if let Some(at) = head.windows(start.len()).position(|bytes| bytes == start) {
                rustix::io::pwrite(&file, &[head[at] ^ 1], at as u64).unwrap();
                return;
            }
        }
        panic!("no file contains the cell");
    }

    fn memory_used(&self) -> i64 {
        let used = self
            .metrics
            .gauge("cairn_active_storage_memory_used_bytes", &[]);
        used.get()
    }

    async fn stop(self) {
        for node in &self.nodes {
            node.close().await;
        }
    }
}

pub(crate) fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    paths
        .flat_map(|path| {
            if path.is_dir() {
                files(&path)
            } else {
                vec![path]
            }
        })
        .collect()
}

fn sum(shape: Option<Vec<u64>>, axes: Option<Vec<u64>>) -> Reduction {
    let spec = ReductionSpec::new(Operation::Sum, DataType::Int64);
    Reduction::new(ReductionSpec {
        shape,
        axes,
        ..spec
    })
    .unwrap()
}

fn range(stripe: u32, start: usize, len: usize) -> CellRange {
    CellRange { stripe, start, len }
}

/// Returns pieces of all three cells, with 7 frames in all, whose ends split elements.
fn pieces() -> [(u64, CellRange); 3] {
    [
        (5, range(0, 3, 1000)),
        (2001, range(1, 70_001, 300_000)),
        (400_003, range(2, 0, 640)),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_reduces_intact_pieces_and_skips_and_counts_damaged_ones() {
    let cluster = Cluster::start().await;
    let reduction = sum(Some(vec![100_000]), None);
    let pieces = pieces();
    let expected = |pieces: &[(u64, CellRange)]| {
        let mut reducer = Reducer::new(&reduction);
        for (offset, range) in pieces {
            reducer.push(*offset, cluster.bytes(0, *range)).unwrap();
        }
        reducer.into_partial()
    };
    let reduce = || {
        cluster
            .client
            .reduce_cells(cluster.address(0), &reduction, &pieces)
    };
    let reply = reduce().await.unwrap();
    assert_eq!((reply.partial, reply.skipped), (expected(&pieces), vec![]));
    assert_eq!(reply.read_bytes, 6 * 65_536 + 640);

    cluster.damage_first_cell(0);
    let reply = reduce().await.unwrap();
    assert_eq!(
        (reply.partial, reply.skipped),
        (expected(&pieces[1..]), vec![0])
    );
    let node = storage_node(NodeId::new(0));
    let disks = cluster.client.describe(&node).await.unwrap();
    assert_eq!(disks[0].damaged_cells, 1);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusals_leave_the_disk_healthy() {
    let cluster = Cluster::start().await;
    let small = sum(Some(vec![1 << 20]), None);
    let huge = sum(Some(vec![1 << 30, 2]), Some(vec![1]));
    let absent = ShardAddress {
        blob: blob(99),
        ..cluster.address(0)
    };
    let first = cluster.address(0);
    for (address, reduction, piece, kind) in [
        (
            cluster.address(2),
            &small,
            (0, range(0, 0, 8)),
            ShardErrorKind::Malformed,
        ),
        (first, &huge, (0, range(0, 0, 8)), ShardErrorKind::Unknown),
        (absent, &small, (0, range(0, 0, 8)), ShardErrorKind::Missing),
        (
            first,
            &small,
            (0, range(0, 0, 0)),
            ShardErrorKind::Malformed,
        ),
        (
            first,
            &small,
            (0, range(0, MIB, 8)),
            ShardErrorKind::Malformed,
        ),
        (
            first,
            &small,
            (0, range(2, 0, 641)),
            ShardErrorKind::Malformed,
        ),
        (
            first,
            &small,
            (0, range(3, 0, 8)),
            ShardErrorKind::Malformed,
        ),
        (
            first,
            &small,
            (u64::MAX, range(0, 0, 8)),
            ShardErrorKind::Malformed,
        ),
    ] {
        let reply = cluster
            .client
            .reduce_cells(address, reduction, &[piece])
            .await;
        assert_eq!(reply.unwrap_err().kind, kind, "{piece:?}");
        assert!(
            cluster.client.is_readable(address.disk) && cluster.client.is_writable(address.disk)
        );
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn call_that_waits_for_the_processor_stays_alive_blocks_no_read_and_can_be_cancelled() {
    let cluster = Cluster::start().await;
    let reduction = sum(Some(vec![100_000]), None);
    let pieces = pieces();
    let (release, released) = std::sync::mpsc::channel::<()>();
    // A starved pool starts a second thread, which must be occupied too.
    let (release_second, second_released) = std::sync::mpsc::channel::<()>();
    let waiting = async {
        let call = cluster
            .client
            .reduce_cells(cluster.address(0), &reduction, &pieces);
        // Longer than the client waits for a silent node.
        let (reply, ()) = tokio::join!(tokio::time::timeout(Duration::from_secs(2), call), async {
            soon("the call has memory", async || cluster.memory_used() > 0).await;
            let slice = cairn_cluster_client::shards::RequestedFrames {
                stripe: 0,
                first_frame: 0,
                frame_count: 1,
            };
            cluster
                .client
                .read_peer_shard(cluster.address(0), slice)
                .await
                .unwrap();
        });
        assert!(reply.is_err(), "{reply:?}");
        soon("its memory is free", async || cluster.memory_used() == 0).await;
        release.send(()).unwrap();
        release_second.send(()).unwrap();
    };
    let first = cluster.pool.run(move || released.recv().unwrap());
    let second = cluster.pool.run(move || second_released.recv().unwrap());
    tokio::join!(biased; first, second, waiting);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_decodes_with_the_cells_of_a_peer_and_gives_up_without_them() {
    let cluster = Cluster::start().await;
    let own = range(1, 3, 500_001);
    let other = range(0, 9, 70_007);
    let stored = [cluster.bytes(0, own), cluster.bytes(1, other)].concat();
    let mut decoding = Decoding {
        reduction: sum(None, None),
        encoding: Encoding {
            compression: None,
            filters: vec![Filter::Shuffle { element_size: 8 }],
        },
        stored_len: stored.len() as u64,
        decoded_len_max: 1 << 20,
    };
    let decode = async |decoding: &Decoding, peer| {
        let pieces = [(cluster.address(0), own), (cluster.address(peer), other)];
        cluster
            .client
            .decode_cells(cluster.disk(0), decoding, &pieces)
            .await
    };
    // Plane `n` of the shuffle holds byte `n` of every element.
    let planes = (0..).step_by(8).zip(stored.chunks(stored.len() / 8));
    let terms =
        planes.flat_map(|(shift, plane)| plane.iter().map(move |byte| u64::from(*byte) << shift));
    let reply = decode(&decoding, 1).await.unwrap();
    assert_eq!(
        reply.output.unwrap().bytes,
        terms.fold(0, u64::wrapping_add).to_le_bytes()
    );
    assert_eq!(
        (reply.read_bytes, reply.peer_bytes),
        (10 * 65_536, 2 * 65_536)
    );

    decoding.encoding.compression = Some(Compression::Gzip);
    let reply = decode(&decoding, 1).await.unwrap();
    assert!(
        matches!(reply.output, Err(DecodeError::Reported(_))),
        "{reply:?}"
    );

    decoding.encoding.compression = None;
    cluster.damage_first_cell(1);
    for peer in [1, 2] {
        let error = decode(&decoding, peer).await.unwrap_err();
        assert!(error.reason.contains("read a cell"), "{error}");
        assert!(cluster.client.is_readable(cluster.disk(0)));
    }
    cluster.stop().await;
}

/// Length of the cells of `encrypted_cluster`: one and a half packages.
const ENCRYPTED_CELL_LEN: usize = 3 * PACKAGE_LEN / 2;

/// Starts a cluster whose shards hold an encrypted array. Returns the clear text of the first two packages.
async fn encrypted_cluster(key: &DataKey) -> (Cluster, Vec<u8>) {
    let array: Vec<u8> = (0..251).cycle().take(5 * PACKAGE_PLAIN_LEN).collect();
    let mut stored = Vec::new();
    Encryptor::new(&BodyKey::new(key), PackageId::first_of(4)).encrypt(&array, &mut stored);
    let cells: Vec<_> = stored.chunks(ENCRYPTED_CELL_LEN).collect();
    let shard_of = |shard| TestShard {
        blob: blob(1),
        shard,
        cells: vec![cells[usize::from(shard)].to_vec().into()],
    };
    (
        Cluster::with_shards(shard_of).await,
        array[..2 * PACKAGE_PLAIN_LEN].to_vec(),
    )
}

fn packages(index: u64, count: u64) -> PackageRun {
    PackageRun {
        first: PackageId { part: 4, index },
        stored_len: count * PACKAGE_LEN as u64,
        wanted: 0..count * PACKAGE_PLAIN_LEN as u64,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_completes_a_package_from_its_peer_and_skips_those_that_it_cannot_decrypt() {
    let key = DataKey::generate();
    let (cluster, array) = encrypted_cluster(&key).await;
    let reduction = sum(Some(vec![100_000]), None);
    let straddling = EncryptedPiece {
        offset: PACKAGE_PLAIN_LEN as u64,
        run: packages(1, 1),
        range: range(0, PACKAGE_LEN, PACKAGE_LEN / 2),
        rest: vec![(cluster.address(1), range(0, 0, PACKAGE_LEN / 2))],
    };
    let whole = EncryptedPiece {
        offset: 0,
        run: packages(0, 1),
        range: range(0, 0, PACKAGE_LEN),
        rest: Vec::new(),
    };
    let mut pieces = [straddling, whole];
    let reduce = async |pieces: &[EncryptedPiece], key: &DataKey| {
        cluster
            .client
            .reduce_encrypted_cells(cluster.address(0), &reduction, pieces, key)
            .await
    };
    let mut expected = Reducer::new(&reduction);
    expected.push(0, &array).unwrap();
    let reply = reduce(&pieces, &key).await.unwrap();
    assert_eq!(
        (reply.partial, reply.peer_bytes),
        (expected.into_partial(), 65_536)
    );

    let reply = reduce(&pieces, &DataKey::generate()).await.unwrap();
    assert_eq!((reply.partial.elements, reply.skipped), (0, vec![0, 1]));
    cluster.damage_first_cell(1);
    assert_eq!(reduce(&pieces, &key).await.unwrap().skipped, [0]);
    for run in [
        packages(0, 2),
        PackageRun {
            wanted: 0..u64::MAX,
            ..packages(0, 1)
        },
    ] {
        pieces[1].run = run;
        assert_eq!(
            reduce(&pieces, &key).await.unwrap_err().kind,
            ShardErrorKind::Malformed
        );
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_decodes_an_encrypted_array_only_with_its_key() {
    let key = DataKey::generate();
    let (cluster, array) = encrypted_cluster(&key).await;
    let decoding = Decoding {
        reduction: Reduction::new(ReductionSpec::new(Operation::Select, DataType::Int64)).unwrap(),
        encoding: Encoding {
            compression: None,
            filters: vec![Filter::Shuffle { element_size: 1 }],
        },
        stored_len: 100_000,
        decoded_len_max: 1 << 20,
    };
    let pieces = [
        (cluster.address(0), range(0, 0, ENCRYPTED_CELL_LEN)),
        (cluster.address(1), range(0, 0, PACKAGE_LEN / 2)),
    ];
    let runs = [PackageRun {
        wanted: 3..100_003,
        ..packages(0, 2)
    }];
    let decode = async |key: &DataKey| {
        cluster
            .client
            .decode_encrypted_cells(cluster.disk(0), &decoding, &pieces, &runs, key)
            .await
    };
    assert!(decode(&key).await.unwrap().output.unwrap().bytes == array[3..100_003]);
    let error = decode(&DataKey::generate()).await.unwrap_err();
    assert!(error.reason.contains("package 0 of part 4"), "{error}");
    cluster.stop().await;
}
