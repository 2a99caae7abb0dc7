//! Tests of the depth, the fairness and the requests of downloads from slow disks, in paused time.
//!
//! Cells, budgets and the initial read-ahead are an eighth of those of a real gateway.

use std::cell::Cell;
use std::time::Duration;

use cairn_engine::Download;
use cairn_runtime::timer_now;
use cairn_testkit::wait::soon;
use cairn_types::encryption::EncryptionMode;
use cairn_types::object::ObjectVersion;
use futures::future::join_all;

use super::cluster::{Cluster, Setup, disk, pattern, read};
use super::disks::DiskFault;

const CELL: usize = 128 * 1024;
const STRIPE: usize = 4 * CELL;
const INITIAL_LEN: usize = 2 * STRIPE;

/// Budget of the chart's gateway, and the part of it that reads may hold.
const CHART_BUDGET: u64 = 32 << 20;
const CHART_READS_LEN: usize = 52 * CELL;

const READ_TIME: Duration = Duration::from_millis(10);

/// Cluster with one object.
struct StoredObject {
    cluster: Cluster,
    bytes: Vec<u8>,
    record: ObjectVersion,
}

impl StoredObject {
    async fn start(stripes: usize, budget_bytes: u64, encryption: Option<EncryptionMode>) -> Self {
        let mut setup = Setup {
            cell_len: CELL.try_into().unwrap(),
            read_grace: Some(Duration::from_secs(30)),
            encryption,
            ..Setup::default()
        };
        setup.config.budget_bytes = budget_bytes;
        setup.config.read_ahead_bytes = INITIAL_LEN;
        setup.config.hedge_after = (Duration::from_secs(1), Duration::from_secs(1));
        setup.config.stragglers.grace = Duration::from_secs(30);
        let cluster = Cluster::start(setup).await;
        let bytes = pattern(stripes * STRIPE);
        cluster.put("key", &bytes).await.unwrap();
        let record = cluster.record("key").await;
        let object = Self {
            cluster,
            bytes,
            record,
        };
        object.await_no_reservations().await;
        tokio::time::pause();
        object
    }

    fn set_faults(&self, fault: &DiskFault) {
        for shard in 0..6 {
            self.cluster.disks.set_fault(disk(shard), fault.clone());
        }
    }

    async fn use_hard_disks(&self) {
        self.cluster.disks.report_hard_disks();
        soon("the engine has the report", async || {
            self.cluster.shards.seeks_slowly(disk(0))
        })
        .await;
    }

    async fn open(&self) -> Download {
        let cluster = &self.cluster;
        let range = 0..self.record.len;
        let engine = &cluster.engine;
        let download = engine.get(&cluster.bucket, &self.record, range, cluster.key());
        download.await.unwrap()
    }

    fn used_len(&self) -> usize {
        let metrics = &self.cluster.metrics;
        let used = metrics.gauge("cairn_engine_budget_used_bytes", &[]);
        used.get().try_into().unwrap()
    }

    async fn await_no_reservations(&self) {
        soon("all memory is returned", async || self.used_len() == 0).await;
    }

    /// Consumes `len` bytes, and takes `cell_time` for each cell. Returns the most memory that was reserved meanwhile.
    async fn consume(&self, download: &mut Download, len: usize, cell_time: Duration) -> usize {
        let mut consumed_len = 0;
        let mut peak_len = 0;
        while consumed_len < len {
            let piece = download.next().await.unwrap().unwrap();
            consumed_len += piece.len();
            if !cell_time.is_zero() {
                let cells = piece.len().div_ceil(CELL);
                tokio::time::sleep(cell_time * cells.try_into().unwrap()).await;
            }
            peak_len = peak_len.max(self.used_len());
        }
        peak_len
    }

    /// Lets `count` fast clients download the object again and again. Returns the bytes that each has received during
    /// `time`, which begins after `warm_up`, and the number of requests to disks in that time.
    async fn compete(
        &self,
        count: usize,
        warm_up: Duration,
        time: Duration,
    ) -> (Vec<usize>, usize) {
        let received = vec![Cell::new(0_usize); count];
        let clients = received.iter().map(async |received: &Cell<usize>| {
            loop {
                let mut download = self.open().await;
                while let Some(piece) = download.next().await.unwrap() {
                    received.set(received.get() + piece.len());
                    assert!(self.used_len() <= CHART_READS_LEN);
                }
            }
        });
        let measure = async {
            tokio::time::sleep(warm_up).await;
            let before = self.cluster.disks.request_count();
            for received in &received {
                received.set(0);
            }
            tokio::time::sleep(time).await;
            self.cluster.disks.request_count() - before
        };
        let requests = tokio::select! {
            _ = join_all(clients) => unreachable!("the clients never end"),
            requests = measure => requests,
        };
        self.await_no_reservations().await;
        (received.iter().map(Cell::get).collect(), requests)
    }
}

fn distant() -> DiskFault {
    DiskFault {
        read_delay: READ_TIME,
        ..DiskFault::default()
    }
}

fn seeking() -> DiskFault {
    DiskFault {
        seek_time: READ_TIME,
        ..DiskFault::default()
    }
}

#[tokio::test]
async fn sum_of_downloads_holds_and_each_gets_its_part_when_memory_is_short() {
    let object = StoredObject::start(32, CHART_BUDGET, None).await;
    object.set_faults(&seeking());
    let mut best = 0;
    for count in [4, 16, 64, 256] {
        // That is longer than a round in which each download reads one stripe.
        let time_ms = 1000 + 12 * count;
        let time = Duration::from_millis(time_ms as u64);
        let (received, requests) = object.compete(count, time, time).await;
        let sum: usize = received.iter().sum();
        let rate = sum / time_ms;
        best = best.max(rate);
        assert!(rate >= best / 10 * 9, "{count}: {rate} after {best}");
        assert!(sum / requests >= CELL / 10 * 9, "{count}: {requests}");
        let slowest = received.into_iter().min().unwrap();
        assert!(slowest >= sum / count / 2, "{count}: {slowest} of {sum}");
    }
}

#[tokio::test]
async fn downloads_from_hard_disks_take_turns_with_long_reads() {
    let object = StoredObject::start(64, CHART_BUDGET, None).await;
    object.set_faults(&seeking());
    object.use_hard_disks().await;
    let time = Duration::from_secs(1);
    let (received, requests) = object.compete(32, time, time).await;
    let sum: usize = received.iter().sum();
    assert!(sum / requests >= 3 * CELL, "{requests} requests for {sum}");
    assert!(
        received.iter().all(|len| *len >= sum / 32 / 2),
        "{received:?}"
    );
}

#[tokio::test]
async fn read_ahead_deepens_for_a_waiting_client_and_is_returned_when_it_stalls() {
    let object = StoredObject::start(96, CHART_BUDGET, None).await;
    object.set_faults(&distant());
    let start = timer_now();
    let mut download = object.open().await;
    let peak_len = object
        .consume(&mut download, 72 * STRIPE, Duration::ZERO)
        .await;
    assert!(
        (8 * STRIPE..=CHART_READS_LEN).contains(&peak_len),
        "{peak_len}"
    );
    let time = timer_now() - start;
    assert!(
        time < 18 * READ_TIME,
        "two stripes at a time need twice as long: {time:?}"
    );

    object.await_no_reservations().await;
    object.set_faults(&DiskFault {
        read_delay: 10 * READ_TIME,
        ..DiskFault::default()
    });
    let before = object.cluster.disks.request_count();
    assert!(read(download).await.unwrap() == object.bytes[72 * STRIPE..]);
    let requests = object.cluster.disks.request_count() - before;
    assert!(requests <= 96 + 8, "few of {requests} reads are frames");
}

#[tokio::test]
async fn client_that_does_not_wait_holds_little() {
    let object = StoredObject::start(32, 1 << 30, None).await;
    object.set_faults(&distant());
    let slow = Duration::from_millis(900);
    for (cell_time, len_max) in [(READ_TIME, INITIAL_LEN + STRIPE), (slow, CELL)] {
        let mut download = object.open().await;
        object.consume(&mut download, 4 * STRIPE, cell_time).await;
        let peak_len = object.consume(&mut download, 20 * STRIPE, cell_time).await;
        assert!(peak_len <= len_max, "{cell_time:?}: {peak_len}");
        drop(download);
        object.await_no_reservations().await;
    }
}

#[tokio::test]
async fn ranges_and_clients_that_close_early_cause_few_reads() {
    let object = StoredObject::start(64, 1 << 30, None).await;
    object.set_faults(&distant());
    let disks = &object.cluster.disks;
    for stripes in [0, 1, 16] {
        let before = disks.request_count();
        let mut download = object.open().await;
        object
            .consume(&mut download, stripes * STRIPE, Duration::ZERO)
            .await;
        tokio::time::sleep(READ_TIME).await;
        drop(download);
        let unused_len = (disks.request_count() - before) * CELL - stripes * STRIPE;
        assert!(
            unused_len <= INITIAL_LEN + stripes.div_ceil(2) * STRIPE,
            "{unused_len}"
        );
    }
    object.use_hard_disks().await;
    for (start, end, requests) in [(STRIPE - 1, STRIPE + 1, 2), (STRIPE, 3 * STRIPE, 4)] {
        let before = disks.request_count();
        let range = object.cluster.get_range("key", start as u64, end as u64);
        assert!(range.await.unwrap() == object.bytes[start..end]);
        assert_eq!(disks.request_count() - before, requests);
    }
}

#[tokio::test]
async fn adjacent_cells_of_hard_disks_share_a_request_and_are_still_verified() {
    for encryption in [None, Some(EncryptionMode::S3)] {
        let object = StoredObject::start(32, CHART_BUDGET, encryption).await;
        object.use_hard_disks().await;
        let cluster = &object.cluster;
        let before = cluster.disks.request_count();
        assert!(read(object.open().await).await.unwrap() == object.bytes);
        let requests = cluster.disks.request_count() - before;
        assert!(requests <= 4 * 12, "{requests} requests for 128 cells");

        // Decoding runs on other threads, for which paused time would not wait.
        tokio::time::resume();
        let (blob, _) = cluster.blob_of("key").await;
        cluster.disks.damage(disk(1), blob, 12_345);
        cluster.disks.lose(disk(2), blob);
        assert!(read(object.open().await).await.unwrap() == object.bytes);
        object.await_no_reservations().await;
    }
}
