use cairn_erasure::frame::frame_hashes;
use cairn_runtime::ManualClock;
use cairn_types::id::{ClusterId, DiskId, NodeId};
use cairn_types::time::Timestamp;

use super::*;
use crate::disk::posix::PosixDisk;

/// Opens the disk in `dir`.
pub(super) fn open(dir: &std::path::Path) -> Arc<Shards> {
    let label = Label {
        cluster: ClusterId::new(1),
        node: NodeId::new(2),
        disk: DiskId::new(3),
        seed: Seed::new(4),
        segment_len_bytes: 8 << 20,
    };
    let disk = PosixDisk::open(dir).unwrap();
    disk.create_segments_dir().unwrap();
    let clock = ManualClock::new(Timestamp::from_millis(1_000_000));
    let grace = Duration::from_secs(30);
    let opened = Shards::open(Arc::new(disk), label, grace, clock, &Metrics::new());
    Arc::new(opened.unwrap().0)
}

#[tokio::test]
async fn disk_whose_threads_are_busy_has_its_last_status_and_no_delay() {
    let dir = tempfile::tempdir().unwrap();
    let shards = open(dir.path());
    let status = shards.status().await.unwrap();
    // Block all threads, and queue one more job.
    let mut gates = Vec::new();
    let mut jobs = Vec::new();
    for _ in 0..=crate::resources::THREADS_MIN {
        let (gate, closed) = std::sync::mpsc::channel::<()>();
        gates.push(gate);
        jobs.push(shards.threads.run(move || closed.recv().is_err()));
    }
    let mut all_done = futures::future::join_all(jobs);
    tokio::select! {
        biased;
        _ = &mut all_done => unreachable!("the jobs are blocked"),
        busy = shards.status_within(Duration::from_millis(1)) => assert_eq!(busy, Ok(status)),
    }
    assert_eq!(shards.delay(), Duration::ZERO);
    gates.clear();
    assert!(all_done.await.iter().all(|done| *done == Ok(true)));
    shards.close();
}

#[tokio::test]
async fn disk_stays_readable_while_index_has_no_space_and_then_resumes() {
    let dir = tempfile::tempdir().unwrap();
    let shards = open(dir.path());
    let blob = BlobId::from_bits(7);
    let cell = Bytes::from_static(b"bytes");
    let hashes = frame_hashes(blob, 0, 0, &cell);
    let begin = || shards.begin(blob, 0, Epoch::new(1));
    let mut writer = begin().unwrap();
    writer
        .write_cell(0, cell.clone(), hashes.clone())
        .await
        .unwrap();
    writer.finish().await.unwrap();
    let mut open = begin().unwrap();
    open.write_cell(0, cell.clone(), hashes).await.unwrap();

    shards.core.registry.stall();

    assert_eq!(begin().err(), Some(WriteError::Full));
    assert_eq!(open.finish().await, Err(WriteError::Full));
    assert_eq!(shards.remove(vec![blob]).await, Err(WriteError::Full));
    let located = shards.locate(blob, 0).await.unwrap();
    let slice = CellSlice {
        stripe: 0,
        first_frame: 0,
        frame_count: 0,
    };
    assert_eq!(shards.read(located, slice).await.unwrap().data, cell);
    assert_eq!(shards.status().await.unwrap().space.available_bytes, 0);
    assert_eq!(shards.out_of_service(), None);

    assert_eq!(shards.collect().await, Ok(0));
    assert_eq!(shards.remove(vec![blob]).await, Ok(()));
    assert!(begin().is_ok());
    shards.close();
}

#[tokio::test]
async fn misplaced_shard_is_freed_and_its_sibling_survives_the_loss_of_the_index() {
    let dir = tempfile::tempdir().unwrap();
    let shards = open(dir.path());
    let blob = BlobId::from_bits(7);
    let cell = Bytes::from_static(b"bytes");
    for number in [0, 1] {
        let mut writer = shards.begin(blob, number, Epoch::new(1)).unwrap();
        let hashes = frame_hashes(blob, 0, number, &cell);
        writer.write_cell(0, cell.clone(), hashes).await.unwrap();
        writer.finish().await.unwrap();
    }

    // The time 0 skips the read grace.
    let removed = (shards.core.registry).remove_misplaced(&[blob].into(), 1, Epoch::new(1), 0);
    assert_eq!((removed.unwrap(), shards.collect().await), (1, Ok(1)));

    let index_dir = shards.core.disk.index_dir().to_owned();
    shards.close();
    drop(shards);
    std::fs::remove_dir_all(index_dir).unwrap();
    let shards = open(dir.path());
    let list = shards.list(None, None, 10).await.unwrap();
    let states: Vec<_> = list.iter().map(|one| (one.shard, one.removed)).collect();
    assert_eq!(states, [(1, false)]);
    shards.close();
}

#[tokio::test]
async fn aborted_cells_that_a_stalled_index_does_not_cover_are_not_settled() {
    let dir = tempfile::tempdir().unwrap();
    let shards = open(dir.path());
    let blob = BlobId::from_bits(7);
    let cell = Bytes::from_static(b"bytes");
    let mut writer = shards.begin(blob, 0, Epoch::new(1)).unwrap();
    let hashes = frame_hashes(blob, 0, 0, &cell);
    writer.write_cell(0, cell, hashes).await.unwrap();
    writer.finish().await.unwrap();
    let registry = &shards.core.registry;
    let indexed = registry.index().shards_of(blob).unwrap()[0].1.cells[0];
    let mut later = indexed;
    later.offset += 4096;
    let row = |cell| crate::index::rows::GarbageRow {
        since: 0,
        sequence: 1,
        blob,
        shard: 0,
        tombstone_segment: None,
        cells: vec![cell],
    };

    registry.stall();
    registry.seal_segment(indexed.segment, 8192).unwrap();

    let mut removed = row(later);
    removed.tombstone_segment = Some(indexed.segment);
    let mut rows = vec![row(indexed), row(later), removed.clone()];
    registry.retain_settled(&mut rows).unwrap();
    assert_eq!(rows, [row(indexed), removed]);
    shards.close();
}

#[tokio::test]
async fn cell_is_located_and_read_in_one_call() {
    let dir = tempfile::tempdir().unwrap();
    let shards = open(dir.path());
    let blob = BlobId::from_bits(7);
    let cell = Bytes::from_static(b"bytes");
    let read =
        |stripe| shards.locate_and_read(blob, 0, CellSlice::whole(stripe), FrameCheck::Hashes);
    assert_eq!(read(0).await, Err(ReadError::Missing));
    let mut writer = shards.begin(blob, 0, Epoch::new(1)).unwrap();
    let hashes = frame_hashes(blob, 0, 0, &cell);
    writer.write_cell(0, cell.clone(), hashes).await.unwrap();
    writer.finish().await.unwrap();

    assert_eq!(read(0).await.unwrap().unwrap().data, cell);
    assert_eq!(read(1).await, Ok(Err(ReadError::OutOfRange)));
    shards.close();
}

#[tokio::test]
async fn reader_of_tags_gets_unverified_frames_until_the_cell_is_listed_as_damaged() {
    let dir = tempfile::tempdir().unwrap();
    let shards = open(dir.path());
    let blob = BlobId::from_bits(7);
    let cell = Bytes::from_static(b"bytes");
    let mut writer = shards.begin(blob, 0, Epoch::new(1)).unwrap();
    let hashes = frame_hashes(blob, 0, 0, &cell);
    let data_start = (crate::record::HEADER_LEN + hashes.len()) as u64;
    writer.write_cell(0, cell, hashes).await.unwrap();
    writer.finish().await.unwrap();
    let location = shards.locate(blob, 0).await.unwrap().location(0).unwrap();
    let disk = &shards.core.disk;
    let offset = u64::from(location.offset) + data_start;
    disk.write(location.segment, offset, &[b"B"]).unwrap();

    let read = |check| shards.locate_and_read(blob, 0, CellSlice::whole(0), check);
    assert_eq!(read(FrameCheck::Tags).await.unwrap().unwrap().data, "Bytes");
    for check in [FrameCheck::Hashes, FrameCheck::Tags] {
        assert_eq!(read(check).await, Ok(Err(ReadError::Damaged { stripe: 0 })));
    }
    shards.close();
}
