use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_catalog::Store;
use cairn_schema::encode_command;
use cairn_types::id::{BucketId, RequestId};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::{DeleteCondition, DeleteTarget, WriteCondition};
use cairn_types::namespace::{Command, DataMutation, Mutation, MutationRequest};
use cairn_types::object::{Content, NewObject, ObjectHeaders};
use cairn_types::settings::InitialSettings;
use cairn_types::time::Timestamp;
use openraft::EntryPayload;
use openraft::entry::RaftEntry;
use openraft::impls::leader_id_adv::LeaderId;
use openraft::storage::RaftStateMachine;
use xxhash_rust::xxh3::xxh3_128;

use super::snapshot::create;
use super::{
    Applied, ApplyThreads, IncomingSnapshot, RESUME_TIMEOUT, SnapshotBatch, SnapshotData,
    StageError, Staging, Tables, applied_hash, read_rows,
};
use crate::consensus::{Entry, LogId, Proposal};
use crate::frontier::Frontiers;
use crate::tests::Storage;

const BUCKET: BucketId = BucketId::new(1);

fn command(index: u64) -> Command {
    let mutation = if index == 0 {
        DataMutation::OpenBucket {
            bucket: BUCKET,
            name: BucketName::parse("bucket").unwrap(),
            epoch: cairn_types::id::Epoch::new(1),
            initial: InitialSettings::default(),
        }
    } else {
        let content = Bytes::from(index.to_be_bytes().repeat(1024));
        DataMutation::PutObject {
            bucket: BUCKET,
            key: ObjectKey::parse(&format!("key-{index}")).unwrap(),
            object: NewObject {
                settings: cairn_types::settings::ObjectSettings::default(),
                len: u64::try_from(content.len()).unwrap(),
                etag: cairn_types::etag::ETag::from_md5([7; 16]),
                checksum: None,
                headers: ObjectHeaders::default(),
                content: Content::Inline(content),
                announced_id: None,
            },
            condition: WriteCondition::Always,
        }
    };
    Command {
        apply_version: 1,
        request: MutationRequest {
            request: RequestId::new(u128::from(index)),
            id_created_at: Timestamp::from_millis(1_000_000 + index),
            guard: None,
            origin: None,
            mutation: Mutation::Data(mutation),
        },
        proposed: Timestamp::from_millis(1_000_000 + index),
        uptime: None,
        random: u128::from(index),
    }
}

fn entry(index: u64) -> Entry {
    entry_with(index, &command(index))
}

fn entry_with(index: u64, command: &Command) -> Entry {
    let log_id = LogId::new(
        LeaderId {
            term: 1,
            node_id: 1,
        },
        index,
    );
    let bytes = encode_command(command);
    Entry::new(log_id, EntryPayload::Normal(Proposal(bytes)))
}

/// Applies entries in batches of `step`.
async fn apply(storage: &Storage, indexes: std::ops::Range<u64>, step: usize) {
    let mut machine = storage.machine();
    let entries: Vec<Entry> = indexes.map(entry).collect();
    for entries in entries.chunks(step) {
        let items = entries.iter().map(|entry| Ok((entry.clone(), None)));
        let items: Vec<_> = items.collect();
        machine.apply(futures::stream::iter(items)).await.unwrap();
    }
}

fn rows(tables: &Tables) -> Vec<(Vec<u8>, Vec<u8>)> {
    let view = tables.freeze();
    let mut cursor = view.cursor();
    cursor.seek(&[]).unwrap();
    let mut rows = Vec::new();
    while let Some((key, value)) = cursor.current() {
        rows.push((key.to_vec(), value.to_vec()));
        cursor.next().unwrap();
    }
    rows
}

/// Returns all batches of a snapshot, and its state hash.
async fn batches(tables: &Arc<Tables>) -> (Vec<SnapshotBatch>, u128) {
    let SnapshotData::Local(mut rows) = create(tables).await.unwrap().snapshot else {
        panic!("a new snapshot is local");
    };
    let mut batches = Vec::new();
    while let Some(batch) = rows.next().await {
        batches.push(batch.unwrap());
    }
    (batches, rows.state_hash)
}

#[tokio::test]
async fn installed_snapshot_has_the_same_rows_and_hash_and_survives_a_restart() {
    let here = tempfile::tempdir().unwrap();
    let there = tempfile::tempdir().unwrap();
    let from = Storage::open(here.path());
    let to = Storage::open(there.path());
    apply(&from, 0..400, 7).await;
    apply(&to, 0..3, 1).await;
    let snapshot = create(&from.tables).await.unwrap();
    // Applied after the snapshot was created, so not part of it.
    apply(&from, 400..500, 100).await;
    assert_eq!(snapshot.meta.last_log_id.unwrap().index, 399);
    to.machine()
        .install_snapshot(&snapshot.meta, snapshot.snapshot)
        .await
        .unwrap();
    assert_eq!(to.tables.applied_index(), 399);
    apply(&to, 400..500, 1).await;
    assert_eq!(
        rows(&from.tables),
        rows(&to.tables),
        "rows do not depend on batching"
    );
    let hash = applied_hash(&from.tables).unwrap();
    assert_eq!(applied_hash(&to.tables).unwrap(), hash);
    to.close();
    let to = Storage::open(there.path());
    assert_eq!(applied_hash(&to.tables).unwrap(), hash);
    assert_eq!(rows(&from.tables), rows(&to.tables));
    let current = to.machine().get_current_snapshot().await.unwrap().unwrap();
    assert_eq!(current.meta.last_log_id, hash.0);
    drop(current);
    from.close();
    to.close();
}

#[tokio::test]
async fn interrupted_snapshot_resumes_after_its_last_row_and_bypasses_the_write_ahead_log() {
    let here = tempfile::tempdir().unwrap();
    let there = tempfile::tempdir().unwrap();
    let from = Storage::open(here.path());
    let to = Storage::open(there.path());
    apply(&from, 0..2_500, 100).await;
    let expected = rows(&from.tables);
    let (meta, mut source) = read_rows(&from.tables).await.unwrap();
    apply(&from, 2_500..2_510, 10).await;
    let mut incoming = IncomingSnapshot::default();
    let id = meta.last_log_id;
    let now = Duration::ZERO;
    let (count, hash) = loop {
        let after = incoming.position(id);
        incoming
            .open(Arc::clone(&to.tables), id, &after, now)
            .unwrap();
        source.rewind(after);
        let Some(Ok(SnapshotBatch::Rows(batch))) = source.next().await else {
            panic!("a pass begins with rows");
        };
        incoming.add(batch, now).unwrap();
        // Every second batch is lost.
        if let SnapshotBatch::End {
            row_count,
            rows_hash,
        } = source.next().await.unwrap().unwrap()
        {
            break (row_count, rows_hash);
        }
    };
    assert!(incoming.position(None).is_empty(), "of another snapshot");
    let mut staging = incoming.take().unwrap();
    staging.finish(count, hash, source.state_hash).unwrap();
    staging.install(Applied::default()).unwrap();
    assert!(rows(&to.tables) == expected);
    assert!(to.database().write_ahead_len() < 10_000);

    incoming.open(Arc::clone(&to.tables), id, &[], now).unwrap();
    incoming.expire(2 * RESUME_TIMEOUT);
    assert!(to.database().tables_family(to.tables.group(), 2).is_none());
    drop(source);
    from.close();
    to.close();
}

#[test]
fn brief_read_is_repeated_with_a_snapshot_if_a_write_overlaps_it() {
    let dir = tempfile::tempdir().unwrap();
    let storage = Storage::open(dir.path());
    let tables = &storage.tables;
    let runs = std::cell::Cell::new(0_u8);
    let count_run = || runs.replace(runs.get() + 1);

    let (before, after) = tables.read_briefly(|view| {
        let before = view.get(b"key").unwrap();
        let latest = tables.latest();
        let mut overlay = cairn_catalog::Overlay::new(&latest);
        cairn_catalog::Txn::put(&mut overlay, b"key".to_vec(), vec![count_run()].into());
        tables
            .write(overlay.into_writes(), Applied::default())
            .unwrap();
        (before, view.get(b"key").unwrap())
    });

    assert_eq!((before, runs.get()), (after, 2));
    assert_eq!(
        tables.read_briefly(|_| count_run()),
        2,
        "one run without a write"
    );
    storage.close();
}

#[test]
fn snapshot_that_arrives_during_a_query_is_written_once() {
    let dir = tempfile::tempdir().unwrap();
    let storage = Storage::open(dir.path());
    let query = storage.tables.freeze();
    let noise = (0..1_u32 << 16).map(|at| xxh3_128(&at.to_be_bytes()));
    let value: Vec<u8> = noise.flat_map(u128::to_be_bytes).collect();
    let batch = |key: u8| [&[0, 0, 0, 2, 0, 0x10, 0, 0, 0x14, key], value.as_slice()].concat();
    let mut staging = Staging::begin(Arc::clone(&storage.tables)).unwrap();
    let batches: Vec<_> = (0..20).map(batch).collect();
    for batch in &batches {
        staging.add(batch.clone().into()).unwrap();
    }
    staging.finish(20, xxh3_128(&batches.concat()), 0).unwrap();
    staging.install(Applied::default()).unwrap();
    let files = || {
        let files = storage.database().rocks().live_files().unwrap().into_iter();
        files.map(|file| file.name).collect::<Vec<_>>()
    };
    let received = files();
    assert!(received.len() > 1);

    drop(query);
    let options = rocksdb::WaitForCompactOptions::default();
    storage
        .database()
        .rocks()
        .wait_for_compact(&options)
        .unwrap();

    assert_eq!(files(), received);
    assert_eq!(rows(&storage.tables).len(), 20);
    storage.close();
}

#[tokio::test]
async fn damaged_snapshot_is_refused_and_leaves_no_tables() {
    let here = tempfile::tempdir().unwrap();
    let there = tempfile::tempdir().unwrap();
    let from = Storage::open(here.path());
    let to = Storage::open(there.path());
    apply(&from, 0..500, 100).await;
    let (batches, state_hash) = batches(&from.tables).await;
    assert!(
        batches.len() > 4,
        "{} batches for about 4 MiB of rows",
        batches.len()
    );
    let stage = |damage: fn(&mut Vec<u8>)| {
        let mut staging = Staging::begin(Arc::clone(&to.tables)).unwrap();
        for batch in &batches {
            match batch {
                SnapshotBatch::Rows(rows) => {
                    let mut rows = rows.to_vec();
                    damage(&mut rows);
                    staging.add(Bytes::from(rows))?;
                }
                SnapshotBatch::End {
                    row_count,
                    rows_hash,
                } => {
                    staging.finish(*row_count, *rows_hash, state_hash)?;
                }
            }
        }
        Ok::<_, StageError>(())
    };
    stage(|_| {}).unwrap();
    let flipped = stage(|rows| *rows.last_mut().unwrap() ^= 1);
    assert!(
        matches!(flipped, Err(StageError::Damaged(_))),
        "{flipped:?}"
    );
    let truncated = stage(|rows| rows.truncate(rows.len() - 1));
    assert!(
        matches!(truncated, Err(StageError::Malformed)),
        "{truncated:?}"
    );
    let lengthened = stage(|rows| rows.extend([0xff; 8]));
    assert!(
        matches!(lengthened, Err(StageError::Malformed)),
        "{lengthened:?}"
    );
    assert!(rows(&to.tables).is_empty());
    for generation in 1..=4 {
        assert!(
            to.database()
                .tables_family(to.tables.group(), generation)
                .is_none()
        );
    }
    from.close();
    to.close();
}

#[tokio::test]
async fn effects_and_log_position_are_written_together() {
    let dir = tempfile::tempdir().unwrap();
    let storage = Storage::open(dir.path());
    apply(&storage, 0..100, 10).await;
    let hash = applied_hash(&storage.tables).unwrap();
    assert_eq!(hash.0.unwrap().index, 99);
    storage.close();
    // Nothing was synced, but the writes survive a clean shutdown, because they have reached the operating
    // system.
    let storage = Storage::open(dir.path());
    assert_eq!(applied_hash(&storage.tables).unwrap(), hash);
    storage.close();
}

/// Returns commands that depend on each other: overwrites, conditions, deletions and repeated requests for a few keys.
/// Every minute has a hundred of them, so requests expire too.
fn entangled_command(index: u64) -> Command {
    if index % 13 == 12 {
        return entangled_command(index - 5);
    }
    let mut command = command(index);
    command.proposed = Timestamp::from_millis(1_000_000 + index * 600);
    command.request.id_created_at = command.proposed;
    let shared_key = ObjectKey::parse(&format!("key-{}", index % 47)).unwrap();
    let deletion = |keys: Vec<ObjectKey>| {
        let target = |key| DeleteTarget {
            key,
            version: None,
            condition: DeleteCondition::default(),
            bypass_governance: false,
            marker_owner: None,
        };
        Mutation::Data(DataMutation::DeleteObjects {
            bucket: BUCKET,
            targets: keys.into_iter().map(target).collect(),
        })
    };
    if let Mutation::Data(DataMutation::PutObject { key, condition, .. }) =
        &mut command.request.mutation
    {
        *key = shared_key.clone();
        if index.is_multiple_of(3) {
            *condition = WriteCondition::IfAbsent;
        } else if index.is_multiple_of(5) {
            command.request.mutation = deletion(vec![shared_key]);
        }
    }
    command
}

#[tokio::test]
async fn further_threads_change_no_result_and_no_row() {
    let entries = (0..1_300).map(|index| (entry_with(index, &entangled_command(index)), None));
    let entries: Vec<_> = entries.collect();
    let outcome = |threads: usize, step: usize| {
        let dir = tempfile::tempdir().unwrap();
        let storage = Storage::open(dir.path());
        let threads = ApplyThreads::new(tokio::runtime::Handle::current(), threads);
        let machine = storage.machine().with_threads(threads);
        let batches = entries.chunks(step);
        let answers: Vec<_> = batches
            .flat_map(|batch| machine.apply_batch(batch).unwrap())
            .collect();
        let outcome = (answers, rows(&storage.tables), storage.tables.applied());
        drop(machine);
        storage.close();
        outcome
    };
    let expected = outcome(0, 1);
    for (threads, step) in [(0, 256), (1, 100), (16, 7), (16, 256)] {
        assert!(
            outcome(threads, step) == expected,
            "{threads} threads, {step} entries"
        );
    }
}

/// Runs `test` with three replicas that share their effects.
async fn with_replicas(test: impl AsyncFnOnce(&[Storage; 3])) {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let frontiers = Frontiers::default();
    let replicas = dirs
        .each_ref()
        .map(|dir| Storage::open_beside(dir.path(), &frontiers));
    test(&replicas).await;
    replicas.into_iter().for_each(Storage::close);
}

/// Applies an entry without its command, which succeeds only with shared effects.
fn copies_effects(storage: &Storage, index: u64) -> bool {
    let payload = EntryPayload::Normal(Proposal(Bytes::from_static(b"\xff")));
    let unreadable = Entry::new(entry(index).log_id, payload);
    storage.machine().apply_batch(&[(unreadable, None)]).is_ok()
}

#[tokio::test]
async fn replica_copies_recent_effects_that_two_others_have_computed() {
    with_replicas(async |[first, second, third]| {
        apply(first, 0..700, 50).await;
        apply(second, 0..699, 7).await;
        // The effects of 700 objects of 8 KiB are more than what is kept.
        assert!(!copies_effects(third, 0));
        apply(third, 0..690, 64).await;
        assert!((690..699).all(|index| copies_effects(third, index)));
        assert_eq!(rows(&second.tables), rows(&third.tables));
        assert!(!copies_effects(third, 699));
    })
    .await;
}

#[tokio::test]
async fn divergence_of_a_replica_neither_spreads_nor_is_hidden() {
    with_replicas(async |replicas| {
        let [wrong, second, third] = replicas;
        for replica in replicas {
            apply(replica, 0..2, 1).await;
        }
        // Everything but the state hash is lost.
        let hash = |storage: &Storage| applied_hash(&storage.tables).unwrap();
        let is_hash = |(key, _): &(Vec<u8>, Vec<u8>)| {
            let view = wrong.tables.freeze();
            let mut without = cairn_catalog::Overlay::new(&view);
            cairn_catalog::Txn::delete(&mut without, key.clone());
            cairn_catalog::state_hash(&without).unwrap() == 0
        };
        let lost = rows(&wrong.tables).into_iter().filter(|row| !is_hash(row));
        let deletions = lost.map(|(key, _)| (key, None)).collect();
        wrong
            .tables
            .write(deletions, wrong.tables.applied())
            .unwrap();

        apply(wrong, 2..3, 1).await;
        apply(second, 2..4, 1).await;
        apply(third, 2..4, 1).await;
        apply(wrong, 3..4, 1).await;

        assert_eq!(rows(&second.tables), rows(&third.tables));
        assert_ne!(hash(wrong), hash(second));
    })
    .await;
}
