//! Reductions: where they are computed, and that faults change nothing but that.

use std::io::Write;
use std::ops::Range;
use std::time::Duration;

use cairn_compute::{
    ByteOrder, Compression, DataType, DecodeError, Encoding, Missing, Number, Operation, Order,
    Output, Reducer, Reduction, ReductionSpec, Slice,
};
use cairn_engine::{ReadError, ReduceCost, ReduceError, ReduceRequest, Reduced};
use cairn_runtime::slots::Claimant;
use cairn_testkit::wait::soon;
use cairn_types::encryption::EncryptionMode;
use cairn_types::namespace::data::extents;
use cairn_types::object::Content;

use super::cluster::{Cluster, Setup, disk, pattern};
use super::compute_node::ComputeFault;
use super::copies::upload;
use super::disks::DiskFault;

const MIB: usize = 1 << 20;
const FALLBACKS: &str = "cairn_active_storage_fallbacks_total";

/// Length of four stripes of the default setup.
const LEN: usize = MIB;

fn spec(operation: Operation) -> ReductionSpec {
    ReductionSpec::new(operation, DataType::Int64)
}

fn request(spec: ReductionSpec, range: Range<usize>) -> ReduceRequest {
    ReduceRequest {
        range: range.start as u64..range.end as u64,
        reduction: Reduction::new(spec).unwrap(),
        encoding: Encoding::default(),
        key: None,
        claimant: Claimant::Operator,
    }
}

fn zlib_request(spec: ReductionSpec, stored: &[u8]) -> ReduceRequest {
    let mut request = request(spec, 0..stored.len());
    request.encoding.compression = Some(Compression::Zlib);
    request
}

fn zlib(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// Returns bytes that do not compress.
fn noise(len: usize) -> Vec<u8> {
    let words = (0_u64..).map(|at| xxhash_rust::xxh3::xxh3_64(&at.to_le_bytes()));
    words.flat_map(u64::to_le_bytes).take(len).collect()
}

/// Reduces an array in one piece.
fn expected(reduction: &Reduction, array: &[u8]) -> Output {
    let mut reducer = Reducer::new(&reduction.with_array_len(array.len() as u64).unwrap());
    reducer.push(0, array).unwrap();
    reducer.finish().unwrap()
}

async fn start_with(setup: Setup, bytes: &[u8]) -> Cluster {
    let cluster = Cluster::start(setup).await;
    cluster.put("key", bytes).await.unwrap();
    cluster
}

async fn reduce(cluster: &Cluster, mut request: ReduceRequest) -> Result<Reduced, ReduceError> {
    request.key = cluster.key().cloned();
    let record = cluster.record("key").await;
    cluster
        .engine
        .reduce(&cluster.bucket, &record, request)
        .await
}

/// Checks the result of a request for `array`, and returns its cost.
async fn check(cluster: &Cluster, request: ReduceRequest, array: &[u8]) -> ReduceCost {
    let expected = expected(&request.reduction, array);
    let description = format!("{request:?}");
    let reduced = reduce(cluster, request).await.unwrap();
    assert!(reduced.output == expected, "{description}");
    reduced.cost
}

/// Checks the sum of a range whose elements straddle the ends of all cells.
pub(crate) async fn check_sum(cluster: &Cluster, bytes: &[u8]) -> ReduceCost {
    let range = 3..3 + (bytes.len() - 3) / 8 * 8;
    check(
        cluster,
        request(spec(Operation::Sum), range.clone()),
        &bytes[range],
    )
    .await
}

fn memory_used(cluster: &Cluster) -> i64 {
    let used = cluster
        .metrics
        .gauge("cairn_active_storage_memory_used_bytes", &[]);
    used.get()
}

#[tokio::test]
async fn nodes_reduce_all_of_a_plain_array_and_send_almost_nothing() {
    let bytes = noise(LEN);
    let cluster = start_with(Setup::default(), &bytes).await;
    let cost = check_sum(&cluster, &bytes).await;
    assert_eq!(cost.pushed_down_bytes, LEN as u64 - 8);
    assert!(cost.moved_bytes < 1000, "{cost:?}");
    assert_eq!((cluster.counter(FALLBACKS), memory_used(&cluster)), (0, 0));
}

#[tokio::test]
async fn every_field_of_a_reduction_reaches_the_nodes() {
    let setup = Setup {
        cell_len: 64,
        ..Setup::default()
    };
    let bytes = noise(5 + 4 * 30 * 40 * 8);
    let cluster = start_with(setup, &bytes).await;
    let slice = |start, end, stride| Slice { start, end, stride };
    let low = Number::Signed(-1 << 62);
    let high = Number::Unsigned(1 << 62);
    let first = Number::Signed(i64::from_be_bytes(bytes[5..13].try_into().unwrap()));
    for (operation, missing) in [
        (Operation::Sum, Missing::Value(first)),
        (Operation::Count, Missing::Values(vec![low, first])),
        (Operation::Min, Missing::ValidMin(low)),
        (Operation::Max, Missing::ValidMax(high)),
        (Operation::Sum, Missing::ValidRange(low, high)),
    ] {
        let spec = ReductionSpec {
            byte_order: ByteOrder::Big,
            shape: Some(vec![40, 30, 4]),
            order: Order::F,
            selection: Some(vec![slice(0, 38, 3), slice(-2, -99, -2), slice(0, 4, 1)]),
            axes: Some(vec![0, 1]),
            missing: Some(missing),
            ..spec(operation)
        };
        let cost = check(&cluster, request(spec, 5..bytes.len()), &bytes[5..]).await;
        assert!(cost.pushed_down_bytes > 0, "{operation:?}");
    }
}

#[tokio::test]
async fn results_as_long_as_the_data_are_computed_at_the_gateway() {
    let bytes = noise(LEN);
    let cluster = start_with(Setup::default(), &bytes).await;
    for (operation, axes) in [
        (Operation::Select, None),
        (Operation::Max, Some(vec![])),
        (Operation::Sum, Some(vec![0])),
    ] {
        let spec = ReductionSpec {
            shape: Some(vec![4, LEN as u64 / 32]),
            axes,
            ..spec(operation)
        };
        let cost = check(&cluster, request(spec, 0..LEN), &bytes).await;
        assert_eq!((cost.pushed_down_bytes, cost.moved_bytes), (0, LEN as u64));
    }
}

#[tokio::test]
async fn only_the_frames_of_the_selection_are_read() {
    let setup = Setup {
        cell_len: 1 << 20,
        ..Setup::default()
    };
    let bytes = noise(4 * MIB);
    let cluster = start_with(setup, &bytes).await;
    let slice = |end, stride| Slice {
        start: 0,
        end,
        stride,
    };
    // One row of 1 KiB in each half of each cell.
    let sparse = ReductionSpec {
        shape: Some(vec![4096, 128]),
        selection: Some(vec![slice(4096, 512), slice(128, 1)]),
        ..spec(Operation::Select)
    };
    let cost = check(&cluster, request(sparse, 0..bytes.len()), &bytes).await;
    assert_eq!(cost.read_bytes, 8 * 64 * 1024);

    let requests = cluster.disks.request_count();
    let count = request(spec(Operation::Count), 0..bytes.len());
    assert_eq!(check(&cluster, count, &bytes).await, ReduceCost::default());
    assert_eq!(cluster.disks.request_count(), requests);
}

#[tokio::test]
async fn elements_may_straddle_parts_and_inline_bytes() {
    let setup = Setup {
        cell_len: 1 << 20,
        ..Setup::default()
    };
    let cluster = Cluster::start(setup).await;
    let lens = [5 * MIB + 1, 5 * MIB + 5, 1005];
    upload(&cluster, "key", &lens).await;
    let cost = check_sum(&cluster, &pattern(lens.iter().sum())).await;
    assert_eq!(cost.pushed_down_bytes, 10 * MIB as u64 + 3);

    cluster.put("key", &noise(1003)).await.unwrap();
    assert_eq!(check_sum(&cluster, &noise(1003)).await.pushed_down_bytes, 0);
}

#[tokio::test]
async fn object_with_too_many_stripes_for_one_blob_is_stored_and_reduced() {
    let setup = Setup {
        profile: "1+0",
        cell_len: 64,
        ..Setup::default()
    };
    let bytes = noise(MIB + 1003);
    let cluster = start_with(setup, &bytes).await;
    let content = cluster.record("key").await.content;
    assert!(matches!(content, Content::Extents(extents) if extents.len() == 2));
    check_sum(&cluster, &bytes).await;
}

#[tokio::test]
async fn lost_damaged_and_unavailable_cells_are_rebuilt_exactly_once() {
    let bytes = noise(LEN);
    for fault in ["lost", "damaged", "unavailable"] {
        let cluster = start_with(Setup::default(), &bytes).await;
        let (blob, _) = cluster.blob_of("key").await;
        let is_unavailable = DiskFault {
            is_unavailable: true,
            ..DiskFault::default()
        };
        for disk in [disk(1), disk(2)] {
            match fault {
                "lost" => cluster.disks.lose(disk, blob),
                "damaged" => cluster.disks.damage(disk, blob, 77),
                _ => cluster.disks.set_fault(disk, is_unavailable.clone()),
            }
        }
        let cost = check_sum(&cluster, &bytes).await;
        assert_eq!(cost.pushed_down_bytes, LEN as u64 / 2 - 8, "{fault}");
        assert_eq!(cluster.counter("cairn_engine_degraded_reads_total"), 8);
        assert_eq!(cluster.counter(FALLBACKS), 2);
    }
}

#[tokio::test]
async fn too_many_lost_cells_are_an_error() {
    let cluster = start_with(Setup::default(), &noise(LEN)).await;
    let (blob, _) = cluster.blob_of("key").await;
    for shard in 0..3 {
        cluster.disks.lose(disk(shard), blob);
    }
    let result = reduce(&cluster, request(spec(Operation::Sum), 0..LEN)).await;
    assert!(matches!(result, Err(ReduceError::Read(_))), "{result:?}");
}

#[tokio::test]
async fn rejecting_and_busy_nodes_are_read_instead_and_stay_healthy() {
    let bytes = noise(LEN);
    let cluster = start_with(Setup::default(), &bytes).await;
    cluster.compute.set_fault(disk(1), ComputeFault::Rejecting);
    cluster.compute.set_fault(disk(2), ComputeFault::Busy);
    for round in 1..=4 {
        let cost = check_sum(&cluster, &bytes).await;
        assert_eq!(cost.pushed_down_bytes, LEN as u64 / 2 - 8);
        // A disk that counts as unhealthy would get no call, and so cause no fallback.
        assert_eq!(cluster.counter(FALLBACKS), 2 * round);
    }
}

#[tokio::test]
async fn paused_and_slow_nodes_are_not_waited_for() {
    let bytes = noise(LEN);
    let cluster = start_with(Setup::default(), &bytes).await;
    cluster.compute.set_fault(disk(1), ComputeFault::Silent);
    cluster.compute.set_fault(disk(2), ComputeFault::Stuck);
    let paused = DiskFault {
        read_delay: Duration::from_hours(1),
        ..DiskFault::default()
    };
    cluster.disks.set_fault(disk(1), paused);
    let summing = tokio::time::timeout(Duration::from_secs(20), check_sum(&cluster, &bytes));
    assert_eq!(summing.await.unwrap().pushed_down_bytes, LEN as u64 / 2 - 8);
    soon("the late call is cancelled", async || {
        cluster.compute.stuck_calls() == 0
    })
    .await;
}

#[tokio::test]
async fn dropped_reduction_cancels_its_calls_and_returns_its_memory() {
    let bytes = noise(LEN);
    let cluster = start_with(Setup::default(), &bytes).await;
    for shard in 0..4 {
        cluster.compute.set_fault(disk(shard), ComputeFault::Stuck);
    }
    tokio::select! {
        cost = check_sum(&cluster, &bytes) => panic!("finished with {cost:?}"),
        () = soon("all calls run", async || cluster.compute.stuck_calls() == 4) => {}
    }
    soon("the calls are cancelled", async || {
        cluster.compute.stuck_calls() == 0
    })
    .await;
    assert_eq!(memory_used(&cluster), 0);
}

#[tokio::test]
async fn reduction_pins_its_version_and_survives_an_overwrite() {
    let mut setup = Setup::default();
    setup.config.pin_after = Duration::from_millis(20);
    let bytes = noise(LEN);
    let cluster = start_with(setup, &bytes).await;
    cluster.compute.set_fault(disk(1), ComputeFault::Silent);
    tokio::join!(check_sum(&cluster, &bytes), async {
        soon("the blob is pinned", async || {
            cluster.disks.pin_count() == 6
        })
        .await;
        cluster.put("key", &pattern(LEN)).await.unwrap();
    });
}

#[tokio::test]
async fn compressed_array_is_decoded_on_a_node_unless_that_fails_or_saves_nothing() {
    let array = noise(LEN);
    let stored = zlib(&array);
    let cluster = start_with(Setup::default(), &stored).await;
    let sum = || zlib_request(spec(Operation::Sum), &stored);
    let cost = check(&cluster, sum(), &array).await;
    assert_eq!(
        (cost.pushed_down_bytes, cost.moved_bytes),
        (stored.len() as u64, 16)
    );

    let select = ReductionSpec {
        shape: Some(vec![LEN as u64 / 8]),
        ..spec(Operation::Select)
    };
    let cost = check(&cluster, zlib_request(select, &stored), &array).await;
    assert_eq!((cost.pushed_down_bytes, cluster.counter(FALLBACKS)), (0, 0));

    cluster
        .disks
        .damage(disk(2), cluster.blob_of("key").await.0, 5);
    assert_eq!(check(&cluster, sum(), &array).await.pushed_down_bytes, 0);
    cluster.compute.set_fault(disk(0), ComputeFault::Rejecting);
    assert_eq!(check(&cluster, sum(), &array).await.pushed_down_bytes, 0);
    assert_eq!(cluster.counter(FALLBACKS), 2);
}

#[tokio::test]
async fn bad_compressed_data_is_decoded_once_and_has_the_same_error_everywhere() {
    let stored = noise(LEN);
    let cluster = start_with(Setup::default(), &stored).await;
    let error = async || match reduce(&cluster, zlib_request(spec(Operation::Sum), &stored)).await {
        Err(ReduceError::Decode(error)) => error.to_string(),
        other => panic!("{other:?}"),
    };
    let from_node = error().await;
    assert_eq!(cluster.counter("cairn_active_storage_moved_bytes_total"), 0);
    cluster.compute.set_fault(disk(0), ComputeFault::Busy);
    assert_eq!(error().await, from_node);
}

#[tokio::test]
async fn unknown_decoded_length_may_use_all_memory_but_does_not_reserve_it() {
    let mut setup = Setup::default();
    setup.config.reduce.memory_bytes = 16 << 20;
    setup.config.reduce.decoded_len_max = 20 << 20;
    setup.config.budget_timeout = Duration::from_millis(50);
    let cluster = Cluster::start(setup).await;
    let reduce_zeros = async |operation, len| {
        let stored = zlib(&vec![0; len]);
        cluster.put("key", &stored).await.unwrap();
        reduce(&cluster, zlib_request(spec(operation), &stored)).await
    };
    // The result of a large request stays in memory; it leaves room for a small one, but not for its like.
    let large = reduce_zeros(Operation::Select, 10 * MIB).await.unwrap();
    assert_eq!(large.output.bytes.len(), 10 * MIB);
    reduce_zeros(Operation::Select, 800).await.unwrap();
    let result = reduce_zeros(Operation::Select, 10 * MIB).await.map(drop);
    assert!(matches!(result, Err(ReduceError::Busy)), "{result:?}");
    drop(large);

    let result = reduce_zeros(Operation::Select, 15 * MIB).await.map(drop);
    assert!(
        matches!(result, Err(ReduceError::TooLarge { .. })),
        "{result:?}"
    );
    reduce_zeros(Operation::Sum, 20 * MIB).await.unwrap();
    let result = reduce_zeros(Operation::Sum, 21 * MIB).await.map(drop);
    let over_cap = DecodeError::TooLarge { limit: 20 << 20 };
    assert!(matches!(result, Err(ReduceError::Decode(error)) if error == over_cap));
}

#[tokio::test]
async fn encrypted_array_is_pushed_down_whole_unless_nodes_are_old_or_cells_are_lost() {
    let array = noise(700_000);
    let stored = zlib(&array);
    for cell_len in [4_160, 1 << 16, 100_032, 1 << 20] {
        let cluster = start_with(
            Setup {
                cell_len,
                ..Setup::encrypted()
            },
            &stored,
        )
        .await;
        let decode = || {
            check(
                &cluster,
                zlib_request(spec(Operation::Sum), &stored),
                &array,
            )
        };
        let cost = check_sum(&cluster, &stored).await;
        assert_eq!(cost.pushed_down_bytes, (stored.len() as u64 - 3) / 8 * 8);
        assert_eq!(decode().await.pushed_down_bytes, stored.len() as u64);

        // With the longest cells, the blob is narrow.
        let extent = extents(&cluster.record("key").await.content)[0].clone();
        let disks: Vec<_> = extent.shards().map(disk).collect();
        cluster.compute.set_fault(disks[0], ComputeFault::Rejecting);
        cluster
            .disks
            .lose(disks[extent.profile.k() / 2], extent.blob);
        assert!(check_sum(&cluster, &stored).await.pushed_down_bytes < cost.pushed_down_bytes);
        assert_eq!(decode().await.pushed_down_bytes, 0);
    }
}

#[tokio::test]
async fn encrypted_parts_are_reduced_on_nodes_unless_the_key_is_the_customers() {
    for (mode, pushed_down) in [
        (EncryptionMode::S3, 10 * MIB as u64 + 3),
        (EncryptionMode::Customer, 0),
    ] {
        let cluster = Cluster::start(Setup {
            cell_len: 1 << 20,
            encryption: Some(mode),
            ..Setup::default()
        })
        .await;
        let lens = [5 * MIB + 1, 5 * MIB + 5, 1005];
        upload(&cluster, "key", &lens).await;
        let cost = check_sum(&cluster, &pattern(lens.iter().sum())).await;
        assert_eq!(cost.pushed_down_bytes, pushed_down);

        let stored = zlib(&noise(80_000));
        cluster.put("key", &stored).await.unwrap();
        let cost = check(
            &cluster,
            zlib_request(spec(Operation::Sum), &stored),
            &noise(80_000),
        )
        .await;
        assert_eq!(cost.pushed_down_bytes > 0, pushed_down > 0);
        assert_eq!(cluster.counter(FALLBACKS), 0);
    }
}

#[tokio::test]
async fn altered_package_fails_the_reduction() {
    let cluster = start_with(Setup::encrypted(), &noise(LEN)).await;
    let (blob, _) = cluster.blob_of("key").await;
    cluster.disks.damage(disk(1), blob, 777);
    cluster.disks.rehash(disk(1), blob);
    let result = reduce(&cluster, request(spec(Operation::Sum), 0..LEN)).await;
    assert!(
        matches!(result, Err(ReduceError::Read(ReadError::Decrypt(_)))),
        "{result:?}"
    );
}
