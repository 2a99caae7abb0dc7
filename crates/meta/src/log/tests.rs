use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use openraft::entry::RaftEntry;
use openraft::impls::leader_id_adv::LeaderId;
use openraft::storage::RaftLogStorageExt;
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{EntryPayload, RaftLogReader};
use proptest::collection::vec;
use proptest::prelude::{Just, Strategy, any};
use proptest::{prop_oneof, proptest};
use tempfile::TempDir;

use super::{LogEnds, READ_LEN};
use crate::consensus::{Entry, LogId, Proposal, Vote};
use crate::tests::Storage;

/// Operation on a log.
#[derive(Debug, Clone)]
enum Step {
    Append(u8),
    /// Truncates the log, keeping n/256 of its entries.
    Truncate(u8),
    Purge(u8),
    Vote,
    /// Closes and opens the log.
    Reopen,
    /// Opens a copy of the files, as a killed process would leave them behind.
    CheckCopy,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => any::<u8>().prop_map(|count| Step::Append(count % 20 + 1)),
        2 => any::<u8>().prop_map(Step::Truncate),
        1 => any::<u8>().prop_map(Step::Purge),
        1 => Just(Step::Vote),
        1 => Just(Step::Reopen),
        1 => Just(Step::CheckCopy),
    ]
}

/// Reference model of a log.
#[derive(Debug, Default)]
struct Model {
    purged: Option<LogId>,
    entries: Vec<Entry>,
    vote: Option<Vote>,
    term: u64,
}

impl Model {
    fn last(&self) -> Option<LogId> {
        let last = self.entries.last().map(|entry| entry.log_id);
        last.max(self.purged)
    }

    fn next_index(&self) -> u64 {
        self.last().map_or(0, |last| last.index + 1)
    }
}

fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(LeaderId { term, node_id: 1 }, index)
}

fn entry(term: u64, index: u64, len: usize) -> Entry {
    let bytes = Bytes::from(index.to_be_bytes().repeat(len.div_ceil(8)));
    Entry::new(log_id(term, index), EntryPayload::Normal(Proposal(bytes)))
}

async fn check(storage: &mut Storage, model: &Model) {
    let log = &mut storage.log;
    assert_eq!(log.try_get_log_entries(..).await.unwrap(), model.entries);
    let state = log.get_log_state().await.unwrap();
    assert_eq!(state.last_purged_log_id, model.purged);
    assert_eq!(state.last_log_id, model.last());
    assert_eq!(log.read_vote().await.unwrap(), model.vote);
}

async fn run(storage: &mut Storage, model: &mut Model, step: &Step) {
    let kept = |share: u8| usize::from(share) * model.entries.len() / 256;
    match step {
        Step::Append(count) => {
            model.term += 1;
            let next = model.next_index();
            let new = (next..next + u64::from(*count)).map(|index| entry(model.term, index, 64));
            let new: Vec<Entry> = new.collect();
            storage.log.blocking_append(new.clone()).await.unwrap();
            model.entries.extend(new);
        }
        Step::Truncate(share) => {
            let kept = kept(*share);
            model.entries.truncate(kept);
            storage.log.truncate_after(model.last()).await.unwrap();
        }
        Step::Purge(share) => {
            let Some(last) = kept(*share).checked_sub(1) else {
                return;
            };
            let upto = model.entries[last].log_id;
            model.entries.drain(..=last);
            model.purged = Some(upto);
            storage.log.purge(upto).await.unwrap();
        }
        Step::Vote => {
            model.term += 1;
            let vote = Vote::new(model.term, 1);
            model.vote = Some(vote);
            storage.log.save_vote(&vote).await.unwrap();
        }
        Step::Reopen | Step::CheckCopy => {}
    }
}

/// Returns the files below a directory with their lengths. Files that disappear meanwhile are left out.
fn files(dir: &Path) -> BTreeMap<PathBuf, u64> {
    let mut found = BTreeMap::new();
    for file in fs::read_dir(dir).unwrap() {
        let path = file.unwrap().path();
        match fs::metadata(&path) {
            Ok(metadata) if metadata.is_dir() => found.extend(files(&path)),
            Ok(metadata) => drop(found.insert(path, metadata.len())),
            Err(_) => {}
        }
    }
    found
}

/// Copies a directory as a killed process would leave it. Starts again if RocksDB changed files during the
/// copy.
fn copy(from: &Path) -> TempDir {
    loop {
        let to = tempfile::tempdir().unwrap();
        let before = files(from);
        let is_complete = before.keys().all(|path| {
            let target = to.path().join(path.strip_prefix(from).unwrap());
            fs::create_dir_all(target.parent().unwrap()).unwrap();
            fs::copy(path, target).is_ok()
        });
        if is_complete && files(from) == before {
            return to;
        }
    }
}

async fn run_all(steps: Vec<Step>) {
    let dir = tempfile::tempdir().unwrap();
    let mut storage = Storage::open(dir.path());
    let mut model = Model::default();
    for step in steps {
        run(&mut storage, &mut model, &step).await;
        match step {
            Step::Reopen => {
                storage.close();
                storage = Storage::open(dir.path());
            }
            Step::CheckCopy => {
                // There is no way to wait for a truncation directly. Jobs run in order, so the test waits for
                // a later vote instead.
                run(&mut storage, &mut model, &Step::Vote).await;
                let twin = copy(dir.path());
                let mut copied = Storage::open(twin.path());
                check(&mut copied, &model).await;
                copied.close();
            }
            _ => {}
        }
        check(&mut storage, &model).await;
    }
    storage.close();
}

proptest! {
    #![proptest_config(proptest::test_runner::Config { cases: 24, ..Default::default() })]

    #[test]
    fn log_matches_the_model_also_after_a_restart_or_a_kill(steps in vec(step(), 1..40)) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(run_all(steps));
    }
}

#[tokio::test]
async fn entries_are_readable_before_they_are_durable_and_reads_are_limited() {
    let dir = tempfile::tempdir().unwrap();
    let mut storage = Storage::open(dir.path());
    let entries: Vec<Entry> = (0..100)
        .map(|index| entry(1, index, READ_LEN / 10))
        .collect();
    let log = &mut storage.log;
    log.append(entries.clone(), IOFlushed::noop())
        .await
        .unwrap();
    assert_eq!(log.try_get_log_entries(90..).await.unwrap(), entries[90..]);
    // Now most of the entries are durable and evicted from memory.
    log.blocking_append([entry(1, 100, 8)]).await.unwrap();
    assert_eq!(log.try_get_log_entries(..100).await.unwrap(), entries);
    let step = log.limited_get_log_entries(5, 100).await.unwrap();
    assert_eq!(step, entries[5..15], "about {READ_LEN} bytes");
    let all = log.entries_stream(0..101).await;
    let all: Vec<_> = futures::StreamExt::collect(all).await;
    assert_eq!(all.len(), 101);
    storage.close();
}

#[tokio::test]
async fn queued_jobs_share_syncs() {
    let dir = tempfile::tempdir().unwrap();
    let mut storage = Storage::open(dir.path());
    let before = storage.syncs.get();
    let log = &mut storage.log;
    for index in 0..200 {
        log.append([entry(1, index, 64)], IOFlushed::noop())
            .await
            .unwrap();
    }
    log.save_vote(&Vote::new(1, 1)).await.unwrap();
    let syncs = storage.syncs.get() - before;
    assert!(syncs < 100, "{syncs} syncs for 201 jobs");
    storage.close();
}

#[tokio::test]
async fn append_with_a_gap_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let mut storage = Storage::open(dir.path());
    let log = &mut storage.log;
    log.blocking_append([entry(1, 0, 8)]).await.unwrap();
    let refused = log.append([entry(1, 2, 8)], IOFlushed::noop()).await;
    assert!(refused.is_err());
    let LogEnds { last, .. } = log.ends();
    assert_eq!(last, Some(log_id(1, 0)));
    storage.close();
}

#[tokio::test]
async fn reads_during_truncations_return_one_state_of_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let mut storage = Storage::open(dir.path());
    // The first entry is too large to stay in memory, so every read has to get it from disk.
    let entries = |term| [entry(term, 0, 3 * READ_LEN), entry(term, 1, 8)];
    storage.log.blocking_append(entries(1)).await.unwrap();
    let reader = storage.log.clone();
    let mut writer = storage.log.clone();
    let mut rewrite = Some(async move {
        writer.truncate_after(None).await.unwrap();
        writer.blocking_append(entries(2)).await.unwrap();
    });
    let runtime = tokio::runtime::Handle::current();
    let reading = tokio::task::spawn_blocking(move || {
        reader.tail.read_consistently(0, 2, None, |range, recent| {
            if let Some(rewrite) = rewrite.take() {
                runtime.block_on(rewrite);
            }
            reader.complete_from_disk(range, recent, None)
        })
    });
    let read = reading.await.unwrap().unwrap();
    let ids: Vec<LogId> = read.iter().map(|entry| entry.log_id).collect();
    assert_eq!(ids, [log_id(2, 0), log_id(2, 1)]);
    storage.close();
}
