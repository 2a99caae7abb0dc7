//! Consistency after power cuts, and behaviour of failing and full disks.

use std::path::Path;
use std::sync::Arc;

use cairn_storage::disk::Disk;
use cairn_storage::shards::{ReadError, WriteError};
use cairn_testkit::simulated_disk::{Faults, SimulatedDisk};
use cairn_types::id::Epoch;
use proptest::prelude::*;

use crate::shard::{TestShard, blob};
use crate::store::{GRACE, Store, copy_dir};

#[derive(Debug, Clone)]
enum Step {
    Write {
        number: u32,
        lens: Vec<usize>,
    },
    WriteAll(Vec<(u32, usize)>),
    Abandon {
        number: u32,
        cells: usize,
    },
    Remove(u32),
    Collect,
    /// Saves a copy of the index. A power cut may restore this older state, because the index is not synced.
    KeepIndex,
}

fn lens() -> impl Strategy<Value = Vec<usize>> {
    prop::collection::vec(prop_oneof![1..300_usize, 60_000..140_000_usize], 1..4)
}

fn step() -> impl Strategy<Value = Step> {
    let number = 0..12_u32;
    prop_oneof![
        4 => (number.clone(), lens()).prop_map(|(number, lens)| Step::Write { number, lens }),
        2 => prop::collection::vec((0..12_u32, 1..5000_usize), 2..5).prop_map(Step::WriteAll),
        1 => (number.clone(), 1..3_usize).prop_map(|(number, cells)| Step::Abandon { number, cells }),
        2 => number.prop_map(Step::Remove),
        1 => Just(Step::Collect),
        1 => Just(Step::KeepIndex),
    ]
}

/// State that a client can expect a blob to have, given the responses that it received.
#[derive(Debug, Clone, Default)]
struct Expected {
    /// Write that was acknowledged and not removed. Its shard must exist, unless `maybe_removed` is set.
    written: Option<TestShard>,
    /// Writes that were not acknowledged. Each may or may not have stored its shard, but never only a part of
    /// it.
    maybe: Vec<TestShard>,
    /// Whether a removal was requested but not acknowledged.
    maybe_removed: bool,
}

type Model = std::collections::BTreeMap<u32, Expected>;

/// Executes the steps until one fails, and returns the expected state of each blob.
async fn run(store: &Store, steps: &[Step], index_dir: &Path, kept_dir: &Path) -> Model {
    let mut model = Model::new();
    for step in steps {
        let succeeded = match step {
            Step::Write { number, lens } => {
                let shard = TestShard::new(blob(*number), 0, lens);
                let answer = store.write(&shard).await;
                note_write(&mut model, *number, shard, &answer)
            }
            Step::WriteAll(all) => {
                let shards: Vec<(u32, TestShard)> = all
                    .iter()
                    .map(|(number, len)| (*number, TestShard::new(blob(*number), 0, &[*len])))
                    .collect();
                let writes = shards.iter().map(|(_, shard)| store.write(shard));
                let answers = futures::future::join_all(writes).await;
                let mut succeeded = true;
                for ((number, shard), answer) in shards.into_iter().zip(answers) {
                    succeeded &= note_write(&mut model, number, shard, &answer);
                }
                succeeded
            }
            Step::Abandon { number, cells } => abandon_write(store, *number, *cells).await,
            Step::Remove(number) => {
                let answer = store.shards.remove(vec![blob(*number)]).await;
                let expected = model.entry(*number).or_default();
                match answer {
                    Ok(()) => *expected = Expected::default(),
                    Err(_) => expected.maybe_removed = true,
                }
                answer.is_ok()
            }
            Step::Collect => {
                store.clock.advance(GRACE);
                store.shards.collect().await.is_ok()
            }
            Step::KeepIndex => {
                if kept_dir.exists() {
                    std::fs::remove_dir_all(kept_dir).unwrap();
                }
                copy_dir(index_dir, kept_dir);
                true
            }
        };
        if !succeeded {
            break;
        }
    }
    model
}

fn note_write(
    model: &mut Model,
    number: u32,
    shard: TestShard,
    answer: &Result<[u8; 16], WriteError>,
) -> bool {
    let expected = model.entry(number).or_default();
    match answer {
        Ok(root) => {
            assert_eq!(*root, shard.root());
            expected.written = Some(shard);
            true
        }
        Err(WriteError::Conflict(_)) => true,
        Err(_) => {
            expected.maybe.push(shard);
            false
        }
    }
}

async fn abandon_write(store: &Store, number: u32, cells: usize) -> bool {
    let shard = TestShard::new(blob(number), 0, &vec![70_000; cells]);
    let Ok(mut writer) = store.shards.begin(shard.blob, 0, Epoch::new(1)) else {
        return false;
    };
    for (stripe, cell) in (0..).zip(&shard.cells) {
        if writer
            .write_cell(stripe, cell.clone(), shard.hashes(stripe))
            .await
            .is_err()
        {
            return false;
        }
    }
    true
}

async fn check(store: &Store, model: &Model) {
    let list = store.list().await;
    for (number, expected) in model {
        let listed = list.iter().find(|one| one.blob == blob(*number));
        let live = listed.filter(|one| !one.removed);
        let allowed: Vec<&TestShard> = expected.written.iter().chain(&expected.maybe).collect();
        if let Some(live) = live {
            let whole = allowed.iter().find(|shard| shard.root() == live.root);
            let whole =
                whole.unwrap_or_else(|| panic!("blob {number} was removed or has other content"));
            assert!(store.has(whole).await, "blob {number} is incomplete");
        } else {
            let must_exist = expected.written.is_some() && !expected.maybe_removed;
            assert!(!must_exist, "blob {number} was acknowledged and is lost");
        }
        if listed.is_none() {
            let read = store.read(blob(*number), 0, 0).await;
            assert_eq!(read, Err(ReadError::Missing));
        }
    }
}

/// State of the index after the power cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Index {
    Intact,
    Older,
    Lost,
}

fn simulate(steps: &[Step], power_off_after: u64, index: Index, seed: u64) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap();
    let home = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimulatedDisk::new(home.path().join("index"), 1 << 30));
    let store = Store::open(disk.clone());
    disk.set_faults(Faults {
        power_off_after: Some(disk.mutations() + power_off_after),
        ..Faults::default()
    });
    let dir = |name: &str| home.path().join(name);
    let model = runtime.block_on(run(&store, steps, &dir("index"), &dir("older")));
    store.shards.close();
    drop(store);
    let index_dir = match index {
        Index::Intact => dir("index"),
        Index::Older => dir("older"),
        Index::Lost => dir("lost"),
    };
    let mut state = seed | 1;
    let chance = move |below: usize| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(state >> 33).unwrap() % below
    };
    let found = Arc::new(disk.power_cut(index_dir, chance));
    let store = Store::open(found.clone());
    runtime.block_on(check(&store, &model));
    // After recovery, the disk must accept writes and survive a second power cut.
    let more = TestShard::new(blob(77), 0, &[100_000, 5]);
    assert_eq!(runtime.block_on(store.write(&more)), Ok(more.root()));
    store.clock.advance(GRACE);
    runtime.block_on(store.collect_all());
    store.close();
    let again = found.power_cut(dir("again"), |_| 0);
    let store = Store::open(Arc::new(again));
    runtime.block_on(check(&store, &model));
    assert!(runtime.block_on(store.has(&more)));
    store.close();
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, failure_persistence: None, max_shrink_iters: 200, ..ProptestConfig::default() })]
    #[test]
    fn power_cut_keeps_acknowledged_shards_and_no_partial_ones(
        steps in prop::collection::vec(step(), 1..25),
        power_off_after in 0..120_u64,
        index in prop::sample::select(vec![Index::Intact, Index::Older, Index::Lost]),
        seed in any::<u64>(),
    ) {
        simulate(&steps, power_off_after, index, seed);
    }
}

#[tokio::test]
async fn failed_sync_takes_the_disk_out_of_service_for_good() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimulatedDisk::new(dir.path().join("index"), 1 << 30));
    let store = Store::open(disk.clone());
    let kept = TestShard::new(blob(1), 0, &[10]);
    store.write(&kept).await.unwrap();
    disk.set_faults(Faults {
        sync_fails: true,
        ..Faults::default()
    });
    let failed = TestShard::new(blob(2), 0, &[10]);
    let answer = store.write(&failed).await;
    assert!(
        matches!(answer, Err(WriteError::OutOfService(_))),
        "{answer:?}"
    );
    disk.set_faults(Faults::default());
    assert!(matches!(
        store.write(&failed).await,
        Err(WriteError::OutOfService(_))
    ));
    assert!(matches!(
        store.read(blob(1), 0, 0).await,
        Err(ReadError::OutOfService(_))
    ));
    let reason = store.shards.out_of_service().unwrap();
    assert!(reason.contains("sync segment"), "{reason}");
    let text = store.metrics.render();
    assert!(
        text.lines()
            .any(|line| line.starts_with("cairn_disk_in_service{") && line.ends_with(" 0"))
    );
    store.close();
}

#[tokio::test]
async fn shard_that_a_failed_sync_has_left_only_in_the_cache_is_not_recovered() {
    for is_index_lost in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let index = dir.path().join("index");
        let disk = Arc::new(SimulatedDisk::new(index.clone(), 1 << 30));
        let store = Store::open(disk.clone());
        let [kept, retried] = [1, 2].map(|number| TestShard::new(blob(number), 0, &[5000, 10]));
        store.write(&kept).await.unwrap();
        disk.set_faults(Faults {
            sync_fails: true,
            ..Faults::default()
        });
        store.write(&retried).await.unwrap_err();
        store.close();
        disk.set_faults(Faults::default());
        if is_index_lost {
            std::fs::remove_dir_all(&index).unwrap();
        }

        // The process restarts, but the machine keeps its page cache.
        let store = Store::open(disk.clone());
        assert_eq!(store.list().await.len(), 1);
        store.write(&retried).await.unwrap();
        store.close();

        let store = Store::open(Arc::new(disk.power_cut(index, |_| 0)));
        assert!(store.has(&kept).await && store.has(&retried).await);
        store.close();
    }
}

#[tokio::test]
async fn many_unreadable_areas_take_the_disk_out_of_service() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimulatedDisk::new(dir.path().join("index"), 1 << 30));
    let store = Store::open(disk.clone());
    for number in 0..20 {
        let shard = TestShard::new(blob(number), 0, &[1 << 20]);
        store.write(&shard).await.unwrap();
    }
    disk.set_faults(Faults {
        read_fails: true,
        ..Faults::default()
    });
    for _ in 0..50 {
        let first = store.read(blob(1), 0, 0).await;
        assert_eq!(first, Err(ReadError::Damaged { stripe: 0 }));
    }
    // Errors that are older than a minute do not count.
    for number in 2..16 {
        assert!(store.read(blob(number), 0, 0).await.is_err());
    }
    store.clock.advance(std::time::Duration::from_secs(61));
    assert!(store.read(blob(16), 0, 0).await.is_err());
    assert_eq!(store.shards.out_of_service(), None);
    for number in 0..20 {
        assert!(store.read(blob(number), 0, 0).await.is_err());
    }
    assert!(store.shards.out_of_service().is_some());
    store.close();
}

#[tokio::test]
async fn disk_stays_in_service_when_process_runs_out_of_file_descriptors() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimulatedDisk::new(dir.path().join("index"), 1 << 30));
    let store = Store::open(disk.clone());
    let shards: Vec<TestShard> = (0..40)
        .map(|number| TestShard::new(blob(number), 0, &[1 << 20]))
        .collect();
    for shard in &shards {
        store.write(shard).await.unwrap();
    }
    let removed = shards[..30].iter().map(|shard| shard.blob).collect();
    store.shards.remove(removed).await.unwrap();
    store.clock.advance(GRACE);
    disk.set_faults(Faults {
        has_no_files: true,
        ..Faults::default()
    });
    for shard in &shards {
        let read = store.read(shard.blob, 0, 0).await;
        assert!(matches!(read, Err(ReadError::OutOfService(_))), "{read:?}");
    }
    assert!(store.shards.collect().await.is_err());
    // Write more cells than fit into the open segment, so that a new segment is needed.
    let more = TestShard::new(blob(99), 0, &[1 << 20; 9]);
    let written = store.write(&more).await;
    assert!(
        matches!(written, Err(WriteError::OutOfService(_))),
        "{written:?}"
    );
    assert_eq!(store.shards.out_of_service(), None);
    disk.set_faults(Faults::default());
    store.collect_all().await;
    assert_eq!(store.write(&more).await, Ok(more.root()));
    for shard in &shards[30..] {
        assert!(store.has(shard).await);
    }
    assert_eq!(store.shards.out_of_service(), None);
    store.close();
}

#[tokio::test]
async fn segment_whose_deletion_could_not_be_synced_is_forgotten_later() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimulatedDisk::new(dir.path().join("index"), 1 << 30));
    let store = Store::open(disk.clone());
    // Remove all shards in the first segment. Then close the segment with a write that does not fit into it.
    for number in 0..7 {
        let shard = TestShard::new(blob(number), 0, &[1 << 20]);
        store.write(&shard).await.unwrap();
    }
    store
        .shards
        .remove((0..7).map(blob).collect())
        .await
        .unwrap();
    store.clock.advance(GRACE);
    store.collect_all().await;
    let kept = TestShard::new(blob(8), 0, &[1 << 20]);
    store.write(&kept).await.unwrap();
    assert_eq!(disk.segments().unwrap(), [1, 2]);
    disk.set_faults(Faults {
        has_no_files: true,
        ..Faults::default()
    });
    assert!(store.shards.collect().await.is_err());
    disk.set_faults(Faults::default());
    assert_eq!(disk.segments().unwrap(), [2]);
    store.collect_all().await;
    assert_eq!(store.shards.out_of_service(), None);
    assert!(store.has(&kept).await);
    store.close();
}

#[tokio::test]
async fn unreadable_block_does_not_prevent_freeing_other_space() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimulatedDisk::new(dir.path().join("index"), 1 << 30));
    let store = Store::open(disk.clone());
    let shards: Vec<TestShard> = (0..3)
        .map(|number| TestShard::new(blob(number), 0, &[100_000]))
        .collect();
    for shard in &shards {
        store.write(shard).await.unwrap();
    }
    disk.set_faults(Faults {
        bad_block: Some((1, 0)),
        ..Faults::default()
    });
    store.shards.remove(vec![blob(0), blob(1)]).await.unwrap();
    store.clock.advance(GRACE);
    store.collect_all().await;
    assert_eq!(store.shards.out_of_service(), None);
    assert_eq!(store.read(blob(1), 0, 0).await, Err(ReadError::Missing));
    assert_eq!(store.shards.status().await.unwrap().totals.garbage_bytes, 0);
    assert!(store.has(&shards[2]).await);
    store.close();
}

#[tokio::test]
async fn unreadable_block_costs_a_rebuilt_index_only_the_shard_on_it() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimulatedDisk::new(dir.path().join("index"), 1 << 30));
    let store = Store::open(disk.clone());
    let shards: Vec<TestShard> = (0..12)
        .map(|number| TestShard::new(blob(number), 0, &[1 << 20]))
        .collect();
    for shard in &shards {
        store.write(shard).await.unwrap();
    }
    store.close();
    let last = disk.segments().unwrap().pop().unwrap();
    let seal = (disk.segment_len(1).unwrap() - 1) / 4096 * 4096;
    for (name, bad_block) in [
        ("header", (1, 0)),
        ("seal", (1, seal)),
        ("unsealed header", (last, 0)),
        ("unsealed data", (last, 512 << 10)),
    ] {
        let found = Arc::new(disk.power_cut(dir.path().join(name), |_| 1));
        found.set_faults(Faults {
            bad_block: Some(bad_block),
            ..Faults::default()
        });
        let store = Store::open(found.clone());
        assert_eq!(store.list().await.len(), 11, "{name}");
        store.close();

        // The error has passed, and nothing was overwritten or cut off meanwhile.
        let again = found.power_cut(dir.path().join(format!("{name} again")), |_| 1);
        let store = Store::open(Arc::new(again));
        assert_eq!(store.list().await.len(), 12, "{name}");
        store.close();
    }

    // An error that may pass must not hide the acknowledged writes at the end of a segment.
    let found = Arc::new(disk.power_cut(dir.path().join("vague"), |_| 1));
    found.set_faults(Faults {
        bad_block: Some((last, 0)),
        hides_causes: true,
        ..Faults::default()
    });
    assert!(Store::try_open(found.clone()).is_err());
    found.set_faults(Faults::default());
    assert_eq!(Store::open(found).list().await.len(), 12);
}

#[tokio::test]
async fn unreadable_block_hides_no_other_record_of_a_large_page() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimulatedDisk::new(dir.path().join("index"), 1 << 30));
    let store = Store::open(disk.clone());
    // Enough to seal the first segment, in whose first page two records begin.
    for number in 0..210 {
        let shard = TestShard::new(blob(number), 0, &[60_000]);
        store.write(&shard).await.unwrap();
    }
    store.close();
    let found = Arc::new(disk.power_cut(dir.path().join("rebuilt"), |_| 1));
    found.set_faults(Faults {
        bad_block: Some((1, 0)),
        has_large_pages: true,
        ..Faults::default()
    });
    let store = Store::open(found);
    assert_eq!(store.list().await.len(), 209);
    store.close();
}

#[tokio::test]
async fn full_disk_rejects_writes_but_still_reads_and_removes() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimulatedDisk::new(dir.path().join("index"), 64 << 20));
    let store = Store::open(disk.clone());
    let mut written = Vec::new();
    for number in 0.. {
        let shard = TestShard::new(blob(number), 0, &[1 << 20, 1 << 20]);
        match store.write(&shard).await {
            Ok(_) => written.push(shard),
            Err(error) => {
                assert_eq!(error, WriteError::Full);
                break;
            }
        }
    }
    assert!(written.len() >= 16);
    for shard in &written {
        assert!(store.has(shard).await);
    }
    store.shards.remove(vec![written[0].blob]).await.unwrap();
    assert_eq!(store.shards.out_of_service(), None);
    // Remove all shards, because the simulated disk frees only whole segments.
    let all = written.iter().map(|shard| shard.blob).collect();
    store.shards.remove(all).await.unwrap();
    store.clock.advance(GRACE);
    store.collect_all().await;
    store.write(&written[0]).await.unwrap();
    store.close();
}

#[tokio::test]
async fn disk_stays_in_service_when_requests_fail_for_lack_of_space() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimulatedDisk::new(dir.path().join("index"), 64 << 20));
    let store = Store::open(disk.clone());
    let shard = TestShard::new(blob(1), 0, &[1 << 20]);
    store.write(&shard).await.unwrap();
    store.shards.remove(vec![blob(1)]).await.unwrap();
    store.clock.advance(GRACE);
    disk.set_faults(Faults {
        is_full: true,
        ..Faults::default()
    });
    // The cell cannot be marked as dead without free space; a later round tries again.
    assert_eq!(store.shards.collect().await, Ok(0));
    let group = blob(1).placement_group();
    let advance = || store.shards.advance_epoch(group, Epoch::new(5));
    assert_eq!(advance().await, Err(WriteError::Full));
    assert_eq!(store.shards.out_of_service(), None);
    disk.set_faults(Faults::default());
    advance().await.unwrap();
    store.collect_all().await;
    assert_eq!(store.read(blob(1), 0, 0).await, Err(ReadError::Missing));
    store.close();
}

#[tokio::test]
async fn write_to_full_disk_is_rejected_before_the_first_cell() {
    let dir = tempfile::tempdir().unwrap();
    // The disk is smaller than the reserve for removals and the index.
    let disk = Arc::new(SimulatedDisk::new(dir.path().join("index"), 8 << 20));
    let store = Store::open(disk);
    let refused = store.shards.begin(blob(1), 0, Epoch::new(1)).err();
    assert_eq!(refused, Some(WriteError::Full));
    store.shards.remove(vec![blob(1)]).await.unwrap();
    store.close();
}

#[tokio::test]
async fn failed_cell_is_reported_before_the_last_cell_is_sent() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimulatedDisk::new(dir.path().join("index"), 24 << 20));
    let store = Store::open(disk);
    let cells = 64;
    let shard = TestShard::new(blob(1), 0, &vec![1 << 20; cells]);
    let mut writer = store.shards.begin(shard.blob, 0, Epoch::new(1)).unwrap();
    let mut answer = Ok(());
    for (stripe, cell) in (0..).zip(&shard.cells) {
        answer = writer
            .write_cell(stripe, cell.clone(), shard.hashes(stripe))
            .await;
        if answer.is_err() {
            break;
        }
    }
    assert_eq!(answer, Err(WriteError::Full));
    drop(writer);
    store.close();
}

#[tokio::test]
async fn panic_of_writer_thread_takes_the_disk_out_of_service() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimulatedDisk::new(dir.path().join("index"), 1 << 30));
    let store = Store::open(disk.clone());
    disk.set_faults(Faults {
        write_panics: true,
        ..Faults::default()
    });
    let shard = TestShard::new(blob(1), 0, &[100]);
    let answer = store.write(&shard).await;
    assert!(matches!(answer, Err(WriteError::OutOfService(_))));
    let is_out = async {
        while store.shards.out_of_service().is_none() {
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        }
    };
    let is_out = tokio::time::timeout(std::time::Duration::from_secs(10), is_out);
    is_out.await.expect("the disk goes out of service");
    assert!(store.shards.out_of_service().unwrap().contains("panicked"));
    store.close();
}

#[tokio::test]
async fn damaged_and_misplaced_cells_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Arc::new(SimulatedDisk::new(dir.path().join("index"), 1 << 30));
    let store = Store::open(disk);
    let shard = TestShard::new(blob(1), 0, &[100]);
    let begin = || store.shards.begin(blob(1), 0, Epoch::new(1)).unwrap();
    let flipped: Vec<u8> = shard.cells[0].iter().map(|byte| byte ^ 1).collect();
    let answer = begin().write_cell(0, flipped.into(), shard.hashes(0)).await;
    assert!(matches!(answer, Err(WriteError::Damaged { .. })));
    let answer = begin()
        .write_cell(1, shard.cells[0].clone(), shard.hashes(0))
        .await;
    assert!(matches!(answer, Err(WriteError::Invalid(_))));
    assert!(matches!(
        begin().finish().await,
        Err(WriteError::Invalid(_))
    ));
    store.close();
}
