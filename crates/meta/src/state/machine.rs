//! openraft's state machine: applies log entries through the catalog.
//!
//! Only the execution of the commands is serial. If the node has `ApplyThreads`, they decode later commands and read
//! their rows meanwhile (`preparation`), and write the effects of earlier ones. So a read may or may not find the
//! effects of its own batch in the tables. It makes no difference, because an overlay has all of them.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use cairn_catalog::{Overlay, Txn, Writes};
use cairn_runtime::metrics::{Counter, Histogram, Timer};
use cairn_schema::decode_command;
use cairn_types::id::GroupId;
use cairn_types::namespace::{Command, Query, RootQuery, RootView, View};
use futures::{FutureExt, Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use tokio::sync::MutexGuard;

use super::apply_threads::{ApplyThreads, Job};
use super::preparation::{Preparation, PreparationTime};
use super::row_cache::RowCache;
use super::shared_effects::{Effects, SharedEffects};
use super::snapshot::{self, SnapshotData};
use super::tables::{Applied, Tables};
use crate::blocking::blocking;
use crate::consensus::{
    Answer, LogId, Proposal, Snapshot, SnapshotMeta, StoredMembership, TypeConfig,
};
use crate::database::AccessError;
use crate::service::messages::entry_len;

/// Maximum number of entries in one batch.
const BATCH_ENTRIES: usize = 256;

/// Number of entries whose effects another thread writes together, while the next ones are executed.
const WRITE_ENTRIES: usize = 32;

/// Maximum length of the entries in one batch, in bytes.
const BATCH_LEN: usize = 1024 * 1024;

/// Number of changed rows after which the current write batch is flushed and a new one begins. This limits
/// memory, because a single command may remove thousands of rows. Unit tests reach a lower limit often.
const WRITE_ROWS: usize = if cfg!(test) { 300 } else { 20_000 };

/// Limit on the rows that the executing thread keeps after it has read them, in bytes.
const CACHE_LEN: usize = 128 * 1024;

type WriteJob = Job<Result<(), AccessError>>;
type EntryItem = EntryResponder<TypeConfig>;

/// State machine of a group: the catalog over the group's tables.
pub(crate) struct StateMachine {
    tables: Arc<Tables>,
    /// Highest `Command::apply_version` that the cluster permits. The root group's state machine updates it;
    /// in data groups it is `None`.
    activated: Option<Arc<AtomicU32>>,
    entries: Counter,
    /// Time to apply a batch. Only running groups measure it.
    apply_seconds: Option<Histogram>,
    threads: Option<ApplyThreads>,
    preparation_time: Arc<PreparationTime>,
}

impl StateMachine {
    /// Creates the machine over these tables. `activated` is `Some` for the root group.
    pub(crate) fn new(
        tables: Arc<Tables>,
        activated: Option<Arc<AtomicU32>>,
        entries: Counter,
    ) -> io::Result<Self> {
        let machine = Self {
            tables,
            activated,
            entries,
            apply_seconds: None,
            threads: None,
            preparation_time: Arc::default(),
        };
        machine.load_activated_version()?;
        Ok(machine)
    }

    /// Makes the machine record the time of each batch.
    pub(crate) fn timed(mut self, apply_seconds: Histogram) -> Self {
        self.apply_seconds = Some(apply_seconds);
        self
    }

    /// Lets the machine use further threads.
    pub(crate) fn with_threads(self, threads: Option<ApplyThreads>) -> Self {
        Self { threads, ..self }
    }

    /// Applies entries in order. Each command sees the effects of earlier commands, and all effects are in the
    /// tables when this returns. Blocks.
    pub(crate) fn apply_batch(&self, batch: &[EntryItem]) -> io::Result<Vec<Answer>> {
        let _timer = self.apply_seconds.as_ref().map(Timer::start);
        let mut preparation = self.prepare(batch);
        let mut answers = Vec::with_capacity(batch.len());
        while answers.len() < batch.len() {
            let rest = batch.get(answers.len()..).unwrap_or_default();
            answers.extend(self.apply_in_one_overlay(rest, &mut preparation)?);
            preparation.discard_rows();
        }
        self.entries
            .inc_by(u64::try_from(batch.len()).unwrap_or(u64::MAX));
        self.load_activated_version()?;
        Ok(answers)
    }

    fn prepare(&self, batch: &[EntryItem]) -> Preparation {
        let Some(threads) = self.threads.as_ref().filter(|_| batch.len() > 1) else {
            return Preparation::default();
        };
        let shared = self.shared_effects();
        let has_effects = |index| shared.is_some_and(|shared| shared.confirmed(index).is_some());
        let commands = batch.iter().map(|(entry, responder)| match &entry.payload {
            EntryPayload::Normal(_) if responder.is_none() && has_effects(entry.log_id.index) => {
                None
            }
            EntryPayload::Normal(Proposal(bytes)) => Some(bytes.clone()),
            EntryPayload::Blank | EntryPayload::Membership(_) => None,
        });
        let commands: Vec<_> = commands.collect();
        Preparation::start(threads, &self.tables, &self.preparation_time, &commands)
    }

    /// Applies entries until they have changed `WRITE_ROWS` rows or no entries are left, and writes their effects.
    fn apply_in_one_overlay(
        &self,
        entries: &[EntryItem],
        preparation: &mut Preparation,
    ) -> io::Result<Vec<Answer>> {
        let threads = self.threads.as_ref();
        let threads = threads.filter(|_| entries.len() >= 2 * WRITE_ENTRIES);
        let view = self.tables.latest();
        let cache = RowCache::new(&view, CACHE_LEN);
        let mut earlier = Overlay::new(&cache);
        let mut applied = self.tables.applied();
        let mut answers = Vec::with_capacity(entries.len());
        let mut write = None;
        for chunk in entries.chunks(threads.map_or(entries.len(), |_| WRITE_ENTRIES)) {
            let mut overlay = Overlay::new(&earlier);
            let mut is_full = false;
            for item in chunk {
                let command = preparation.next_command(&cache)?;
                answers.push(self.apply_entry(&mut overlay, item, command, &mut applied)?);
                is_full = earlier.write_count() + overlay.write_count() >= WRITE_ROWS;
                if is_full {
                    break;
                }
            }
            let writes = overlay.into_writes();
            if !is_full && answers.len() < entries.len() {
                copy_writes(&writes, &mut earlier);
            }
            // The writes reach the tables in the order of the log, each with its position.
            finish_write(write)?;
            write = self.start_write(threads, writes, applied.clone())?;
            if is_full {
                break;
            }
        }
        finish_write(write)?;
        Ok(answers)
    }

    /// Writes effects on one of `threads` if one is idle, and otherwise at once.
    fn start_write(
        &self,
        threads: Option<&ApplyThreads>,
        writes: Writes,
        applied: Applied,
    ) -> io::Result<Option<WriteJob>> {
        let tables = Arc::clone(&self.tables);
        let write = move || tables.write(writes, applied);
        let started = match threads {
            Some(threads) => threads.try_start(write),
            None => Err(write),
        };
        Ok(match started {
            Ok(job) => Some(job),
            Err(write) => write().map(|()| None)?,
        })
    }

    /// Applies an entry to `overlay`, and advances `applied`. `command` is the entry's command, if already decoded.
    fn apply_entry(
        &self,
        overlay: &mut Overlay<'_>,
        (entry, responder): &EntryItem,
        command: Option<Command>,
        applied: &mut Applied,
    ) -> io::Result<Answer> {
        let log_id = entry.log_id;
        applied.log_id = Some(log_id);
        let proposal = match &entry.payload {
            EntryPayload::Blank => return Ok(Answer::Nothing),
            EntryPayload::Membership(membership) => {
                applied.membership = StoredMembership::new(Some(log_id), membership.clone());
                return Ok(Answer::Nothing);
            }
            EntryPayload::Normal(proposal) => proposal,
        };
        let Some(shared) = self.shared_effects() else {
            return self.execute(overlay, proposal, command);
        };
        let hash_before = cairn_catalog::state_hash(overlay).map_err(io::Error::other)?;
        // The effects lack the reply.
        if responder.is_none()
            && let Some(effects) = shared.get(log_id, hash_before)
        {
            copy_writes(&effects.writes, overlay);
            return Ok(Answer::Nothing);
        }
        let mut own = Overlay::new(&*overlay);
        let answer = self.execute(&mut own, proposal, command)?;
        let writes = own.into_writes();
        copy_writes(&writes, overlay);
        shared.publish(Effects {
            log_id,
            hash_before,
            writes,
        });
        Ok(answer)
    }

    fn execute(
        &self,
        txn: &mut dyn Txn,
        Proposal(bytes): &Proposal,
        command: Option<Command>,
    ) -> io::Result<Answer> {
        let command = command.map_or_else(|| decode_command(bytes.clone()), Ok);
        let command = command.map_err(io::Error::other)?;
        let done = cairn_catalog::apply(txn, GroupId::new(self.tables.group()), &command);
        Ok(Answer::Applied(done.map_err(io::Error::other)?.result))
    }

    fn shared_effects(&self) -> Option<&SharedEffects> {
        self.tables.frontier()?.shared_effects()
    }

    /// Lets followers go one at a time, so that the later ones find shared effects. The leader never waits: it must
    /// execute the commands anyway in order to reply.
    async fn take_turn(&self, batch: &[EntryItem]) -> Option<MutexGuard<'_, ()>> {
        let shared = self.shared_effects()?;
        let (last, _) = batch.last()?;
        if batch.iter().any(|(_, responder)| responder.is_some()) {
            return None;
        }
        shared.take_turn(last.log_id.index).await
    }

    fn load_activated_version(&self) -> io::Result<()> {
        let Some(activated) = &self.activated else {
            return Ok(());
        };
        let query = Query::Root(RootQuery::Cluster);
        let view = cairn_catalog::query(&self.tables.latest(), GroupId::ROOT, &query)
            .map_err(io::Error::other)?;
        if let Ok(View::Root(RootView::Cluster(Some(info)))) = view {
            activated.fetch_max(info.apply_version, Ordering::SeqCst);
        }
        Ok(())
    }
}

/// Makes the same changes in `txn`.
fn copy_writes(writes: &Writes, txn: &mut dyn Txn) {
    for (key, value) in writes {
        match value {
            Some(value) => txn.put(key.clone(), value.clone()),
            None => txn.delete(key.clone()),
        }
    }
}

fn finish_write(write: Option<WriteJob>) -> io::Result<()> {
    write.map_or(Ok(()), |job| Ok(job.join()??))
}

/// Waits for the next entry, and returns it together with any further entries that are immediately available.
/// Returns an empty list at the end of the stream.
async fn next_batch<S>(entries: &mut S) -> io::Result<Vec<EntryItem>>
where
    S: Stream<Item = Result<EntryItem, io::Error>> + Unpin,
{
    let mut batch = Vec::new();
    let mut len = 0;
    let mut next = entries.next().await;
    while let Some(item) = next {
        let item = item?;
        len += entry_len(&item.0);
        batch.push(item);
        if batch.len() >= BATCH_ENTRIES || len >= BATCH_LEN {
            break;
        }
        next = entries.next().now_or_never().flatten();
    }
    Ok(batch)
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let Applied { log_id, membership } = self.tables.applied();
        Ok((log_id, membership))
    }

    async fn apply<S>(&mut self, entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryItem, io::Error>> + Unpin + OptionalSend,
    {
        let mut entries = entries.fuse();
        loop {
            let batch = next_batch(&mut entries).await?;
            if batch.is_empty() {
                return Ok(());
            }
            let turn = self.take_turn(&batch).await;
            let answers = blocking(|| self.apply_batch(&batch))?;
            drop(turn);
            // Replies are sent only after the write, so that later reads see everything that was
            // acknowledged.
            for ((_, responder), answer) in batch.into_iter().zip(answers) {
                if let Some(responder) = responder {
                    responder.send(answer);
                }
            }
        }
    }

    async fn try_create_snapshot_builder(&mut self, _force: bool) -> Option<SnapshotBuilder> {
        Some(self.get_snapshot_builder().await)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder {
            snapshot: Some(snapshot::create(&self.tables).await),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotData,
    ) -> Result<(), io::Error> {
        let staging = snapshot
            .stage(&self.tables)
            .await
            .map_err(io::Error::other)?;
        let applied = Applied {
            log_id: meta.last_log_id,
            membership: meta.last_membership.clone(),
        };
        blocking(|| {
            staging.install(applied)?;
            self.load_activated_version()
        })
    }

    /// Creates a new snapshot on each call. No snapshot is stored, because the tables themselves serve as
    /// one.
    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        if self.tables.applied().log_id.is_none() {
            return Ok(None);
        }
        snapshot::create(&self.tables).await.map(Some)
    }
}

/// Hands out the snapshot that was created together with the builder.
pub(crate) struct SnapshotBuilder {
    snapshot: Option<io::Result<Snapshot>>,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        self.snapshot
            .take()
            .unwrap_or_else(|| Err(io::Error::other("a snapshot builder can be used only once")))
    }
}
