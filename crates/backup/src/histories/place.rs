//! Place that copies of a store can reach too, and that the store changes only while the mark there is its own.
//!
//! A backup's mark lies in the folder of its history, so that different histories do not disturb each other. All
//! histories use the same objects of a tier, so a tier has one mark, which a promotion takes over. A copy that finds the
//! mark of its clone puts a note beside it, named like the mark with `-note`. In the other places, a promotion leaves a
//! file of its own. The state directory has only that file.

mod files;
mod follower;
mod location;
mod while_quiet;

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, Result};
use cairn_census::history::{Cause, History, PlaceObstacle, PlaceRecord, place_of_tier};
use cairn_cluster_client::{MetaClient, TopologyCache, WorkRecords};
use cairn_meta::BackupStore;
use cairn_runtime::jobs::{DiskNeed, Failure, Interval, Job, NoGroups, Outcome};
use cairn_runtime::{Mutex, polling};
use cairn_s3_client::is_key_refusal;
use cairn_types::id::GroupId;
use cairn_types::namespace::{Control, MaintenanceMutation};
use cairn_workers::IsResponsible;
use futures::TryStreamExt;
use futures::future::BoxFuture;

use super::mark::{Author, Mark, OwnMarks};
use super::promotion::Promotion;

/// Interval at which a process checks whether it has come to lead the root group.
pub(super) const LEADER_INTERVAL: Duration = Duration::from_secs(1);

/// Interval at which the leader of the root group reads the mark.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);

/// Interval at which the mark is replaced. A clone of a running machine that starts after a replacement is the one
/// that becomes quiet. Each replacement leaves a version in a versioned bucket.
const ADVANCE_INTERVAL: Duration = Duration::from_mins(10);

/// Time for which one check covers the many requests of a clean-up, of transitions, or of a backup to a bucket.
const BATCH_GRACE: Duration = Duration::from_secs(1);

/// Time for which writes of the mark may fail before that is reported.
const UNWRITTEN_GRACE: Duration = Duration::from_hours(1);

const QUIET: &str = "the store is quiet: if it is the real one, run `cairn recover --real`";

/// Function that returns whether this process is still the only one of its store that may change a place.
pub(crate) type Fence = Box<dyn Fn() -> BoxFuture<'static, bool> + Send + Sync>;

/// Use of a place.
pub(super) enum Kind {
    Backup,
    /// Cold tier, with its name in the settings.
    Tier(String),
    /// State directory of a single server, which copies on the same machine share.
    StateDirectory,
}

/// Purpose of a check of the mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    /// The regular check, which no change follows.
    Watch,
    Write,
    Delete,
}

pub(super) struct Place {
    kind: Kind,
    location: String,
    files: Arc<dyn BackupStore>,
    process: Arc<Process>,
    connection: OnceLock<Connection>,
    fence: OnceLock<Fence>,
    /// Stays locked during a check.
    progress: tokio::sync::Mutex<Progress>,
    /// Monotonic time since which each write of the mark has failed, and the last failure.
    mark_failure: Mutex<Option<(Duration, String)>>,
}

/// Part that all places of a process share.
#[derive(Default)]
pub(super) struct Process {
    /// Name by which other copies describe this one.
    pub(super) name: String,
    /// Held by the first place to meet another copy, so that only that place reacts.
    pub(super) reaction: tokio::sync::Mutex<()>,
}

struct Connection {
    meta: MetaClient,
    topology: TopologyCache,
    records: WorkRecords,
    /// Monotonic time at which the place was connected.
    since: Duration,
}

/// Work of this process on a mark. Times are monotonic.
#[derive(Default)]
struct Progress {
    advanced_at: Option<Duration>,
    /// Mark whose write has failed.
    unwritten: Option<Mark>,
    /// Start and purpose of the last check, if that has found no obstacle.
    passed: Option<(Duration, Access)>,
    /// Folder of the former history, which a backup that was under way must not change any more.
    closed_folder: Option<String>,
    /// Copies that a tier must have at a new location; `None` until they are needed.
    sample: Option<location::Sample>,
}

impl Place {
    pub(super) fn new(
        kind: Kind,
        location: String,
        files: Arc<dyn BackupStore>,
        process: &Arc<Process>,
    ) -> Arc<Self> {
        Arc::new(Self {
            kind,
            location,
            files,
            process: Arc::clone(process),
            connection: OnceLock::new(),
            fence: OnceLock::new(),
            progress: tokio::sync::Mutex::default(),
            mark_failure: Mutex::default(),
        })
    }

    /// Returns the section of the place's settings.
    pub(super) fn name(&self) -> String {
        match &self.kind {
            Kind::Backup => "backup".to_owned(),
            Kind::Tier(name) => place_of_tier(name),
            Kind::StateDirectory => "serve.state_directory".to_owned(),
        }
    }

    pub(super) fn is_tier(&self, name: &str) -> bool {
        matches!(&self.kind, Kind::Tier(own) if own == name)
    }

    pub(super) fn connect(&self, meta: &MetaClient, topology: &TopologyCache) {
        self.connection.get_or_init(|| Connection {
            meta: meta.clone(),
            topology: topology.clone(),
            records: WorkRecords::new(meta.clone()),
            since: meta.clock().monotonic(),
        });
    }

    pub(super) fn set_fence(&self, fence: Fence) {
        self.fence.get_or_init(|| fence);
    }

    /// Returns the reason why the mark has not been replaced for a long time. A clone of the store goes unnoticed then.
    pub(super) fn lasting_mark_failure(&self) -> Option<String> {
        let now = self.connection.get()?.meta.clock().monotonic();
        let (since, reason) = self.mark_failure.lock().clone()?;
        (now >= since + polling::scaled(UNWRITTEN_GRACE)).then_some(reason)
    }

    /// Records the outcome of a write of the mark at the monotonic time `now`.
    fn note_mark_write(&self, written: &io::Result<()>, now: Duration) {
        let mut failure = self.mark_failure.lock();
        let since = failure.as_ref().map_or(now, |(since, _)| *since);
        let error = written.as_ref().err();
        *failure = error.map(|error| (since, error.to_string()));
    }

    /// Checks the mark regularly while this process leads the root group, and at once after a promotion. Runs forever.
    pub(super) async fn watch(self: Arc<Self>, is_responsible: IsResponsible) {
        let connection = self.connection.get().expect("connected before the task");
        let clock = connection.meta.clock();
        let seen = None;
        let due = Duration::ZERO;
        let job = Job::new(
            "confirm the use of shared places",
            Interval::ScaledBeat(LEADER_INTERVAL),
            NoGroups,
            DiskNeed::Awake,
        )
        .at_once();
        let state = (&self, clock, is_responsible, seen, due);
        job.repeat(state, |(place, clock, is_responsible, seen, due), _| {
            Box::pin(async move {
                if !is_responsible(GroupId::ROOT) {
                    *seen = None;
                    return Ok(Outcome::StandBy);
                }
                let is_quiet = place.is_paused();
                if seen.replace(is_quiet) == Some(is_quiet) && clock.monotonic() < *due {
                    return Ok(Outcome::NotDue);
                }
                let checked = Box::pin(place.refusal(Access::Watch)).await;
                *due = clock.monotonic() + polling::scaled(CHECK_INTERVAL);
                checked.map_err(|error| place.failure(error))?;
                Ok(Outcome::Done)
            })
        })
        .await;
    }

    /// Converts the error of a regular check. A backup and a tier have users that report it, but no finding depends on
    /// the state directory.
    fn failure(&self, error: io::Error) -> Failure {
        let failure = Failure::of(&self.location, error);
        match self.kind {
            Kind::Backup | Kind::Tier(_) => failure.with_own_finding(),
            Kind::StateDirectory => failure,
        }
    }

    /// Returns the reason why the store must not access the place in this way now, if there is one.
    ///
    /// # Errors
    /// When the place or the metadata cannot be read.
    pub(super) async fn refusal(&self, access: Access) -> io::Result<Option<String>> {
        let connection = self.connection.get();
        let connection = connection.ok_or_else(|| io::Error::other("the server is starting"))?;
        let mut progress = self.progress.lock().await;
        let now = connection.meta.clock().monotonic();
        // A directory may be unmounted at any moment, so each file of a backup there has a check of its own.
        let is_batched = access == Access::Delete
            || matches!(self.kind, Kind::Tier(_))
            || (access == Access::Write
                && matches!(self.kind, Kind::Backup)
                && self.files.versions().is_some());
        let covers = |(at, checked)| checked == access && now < at + BATCH_GRACE;
        if is_batched && progress.passed.is_some_and(covers) {
            return Ok(None);
        }
        let checked = Box::pin(self.check(connection, &mut progress, access)).await;
        let refusal = checked.map_err(as_io_error)?;
        progress.passed = refusal.is_none().then_some((now, access));
        Ok(refusal)
    }

    /// Fails unless the store may access the file `name` in this way now. An empty name stands for no change.
    async fn require(&self, access: Access, name: &str) -> io::Result<()> {
        if let Some(refusal) = self.refusal(access).await? {
            return Err(io::Error::other(refusal));
        }
        let closed = self.progress.lock().await.closed_folder.clone();
        if closed.is_some_and(|folder| name.starts_with(&folder)) {
            return Err(io::Error::other("the store has begun a new history"));
        }
        // The fence is last, because the checks above may take long.
        match self.fence.get().filter(|_| !name.is_empty()) {
            Some(fence) if !fence().await => Err(io::Error::other("this node no longer leads")),
            _ => Ok(()),
        }
    }

    async fn check(
        &self,
        connection: &Connection,
        progress: &mut Progress,
        access: Access,
    ) -> Result<Option<String>> {
        let meta = &connection.meta;
        let topology = &connection.topology;
        let records = &connection.records;
        if topology.refresh().await?.controls().is_quiet {
            if access == Access::Watch {
                self.watch_while_quiet(connection).await?;
            }
            return Ok(Some(QUIET.to_owned()));
        }
        let name = self.name();
        let history = History::load(records).await?;
        progress.closed_folder = history
            .cause
            .and_then(|_| self.path(connection, history.parent_ms, ""));
        let stored = history.places.get(&name).cloned().unwrap_or_default();
        let mut record = stored.clone();
        let takes_over = record.promoted_ms != history.promoted_ms;
        let entering = self.enter_location(connection, progress, access, takes_over, &mut record);
        if !entering.await? {
            if record != stored {
                record.store(records, &name).await?;
            }
            return Ok(Some(PlaceObstacle::Missing.message(&name, &record)));
        }
        let renewing = self.renew(connection, progress, access, &history, &mut record);
        let mut obstacle = renewing.await?;
        if takes_over && obstacle.is_none() {
            self.announce(connection, &history).await?;
            record.promoted_ms = history.promoted_ms;
            record.obstacle = None;
            record.successor = None;
        } else if !takes_over && access != Access::Write && obstacle != Some(PlaceObstacle::Forked)
        {
            record.successor = self.successor(connection, &history).await?;
            obstacle =
                (record.successor.as_ref()).map_or(obstacle, |_| Some(PlaceObstacle::TakenOver));
        }
        // A write has not looked for a note.
        let keeps_note = access == Access::Write && record.obstacle == Some(PlaceObstacle::Noted);
        record.obstacle = obstacle.or(record.obstacle.filter(|_| keeps_note));
        let _reaction = self.process.reaction.lock().await;
        if obstacle.is_some() && topology.refresh().await?.controls().is_quiet {
            return Ok(Some(QUIET.to_owned()));
        }
        if record != stored {
            record.store(records, &name).await?;
        }
        match obstacle {
            Some(PlaceObstacle::Forked) => super::begin(meta, topology, Cause::Forked).await?,
            Some(PlaceObstacle::TakenOver) => {
                let quiet = MaintenanceMutation::SetControl(Control::Quiet(true));
                meta.maintain(quiet).await?;
                topology.refresh().await?;
                let successor = record.successor.as_deref();
                tracing::warn!(
                    successor,
                    place = self.location,
                    "another copy of the store was promoted, so this one is quiet: see `cairn admin status`"
                );
            }
            Some(PlaceObstacle::Missing | PlaceObstacle::Noted) | None => {}
        }
        Ok(obstacle.map(|obstacle| obstacle.message(&name, &record)))
    }

    /// Leaves the store's promotion for the other copies. In a tier, the mark does that.
    async fn announce(&self, connection: &Connection, history: &History) -> Result<()> {
        let Some(path) = self.promotion_paths(connection).into_iter().next() else {
            return Ok(());
        };
        let own = Promotion {
            time_ms: history.promoted_ms,
            server: self.process.name.clone(),
        };
        let written = own.write(self.files.as_ref(), &path).await;
        written.context("record the promotion")
    }

    /// Describes the copy that was promoted after this one, if the place shows one.
    async fn successor(
        &self,
        connection: &Connection,
        history: &History,
    ) -> Result<Option<String>> {
        for path in self.promotion_paths(connection) {
            let found = Promotion::read(self.files.as_ref(), &path).await?;
            if let Some(later) = found.filter(|found| found.time_ms > history.promoted_ms) {
                return Ok(Some(later.describe()));
            }
        }
        Ok(None)
    }

    /// Reads the mark, and replaces it if that is due and allowed. Enters the mark's name in `record`.
    async fn renew(
        &self,
        connection: &Connection,
        progress: &mut Progress,
        access: Access,
        history: &History,
        record: &mut PlaceRecord,
    ) -> Result<Option<PlaceObstacle>> {
        let Some(path) = self.path(connection, history.began_ms, "mark") else {
            return Ok(None);
        };
        let note = format!("{path}-note");
        let content = self.files.get(&path).await?;
        if content.is_none() && self.has_lost(record).await? {
            return Ok(Some(PlaceObstacle::Missing));
        }
        // A damaged mark proves nothing, and is replaced.
        let found: Option<Mark> = content
            .as_ref()
            .and_then(|content| serde_json::from_slice(content).ok());
        let mut own = OwnMarks::load(&connection.records, &self.name()).await?;
        let author = found.map(|mark| own.author(mark, history.began_ms));
        let takes_over = record.promoted_ms != history.promoted_ms;
        match author {
            Some(Author::OtherCopy) if !takes_over => return Ok(Some(PlaceObstacle::Forked)),
            Some(Author::Successor) if !takes_over => return Ok(Some(PlaceObstacle::TakenOver)),
            _ => {}
        }

        let now = connection.meta.clock().monotonic();
        let is_due = if content.is_none() && matches!(self.kind, Kind::Tier(_)) {
            // Only deletions can do harm in a tier, so one that is merely tried out gets no extra object.
            access == Access::Delete || now >= connection.since + ADVANCE_INTERVAL
        } else {
            let is_recent = (progress.advanced_at).is_some_and(|at| now < at + ADVANCE_INTERVAL);
            author != Some(Author::Own) || !is_recent
        };
        if author == Some(Author::Own) {
            record.mark = Some(path.clone());
        }
        if is_due || takes_over {
            let mut mark = own.next(history.began_ms, found, progress.unwritten);
            mark.written_ms = connection.meta.clock().now().as_millis();
            progress.unwritten = Some(mark);
            // The token is durable before anybody can read it.
            own.remember(&connection.records, mark).await?;
            let encoded = serde_json::to_vec(&mark)?;
            let written = self.files.put(&path, encoded.into()).await;
            self.note_mark_write(&written, now);
            match written {
                Ok(()) => {
                    progress.advanced_at = Some(now);
                    progress.unwritten = None;
                    record.mark = Some(path);
                }
                Err(error) if takes_over => return Err(error).context("write the mark"),
                // Nothing points to another copy, and a full place needs its deletions.
                Err(error) => tracing::debug!(%error, path, "failed to write a mark"),
            }
        }
        let has_note =
            (takes_over || access != Access::Write) && self.files.get(&note).await?.is_some();
        if takes_over && has_note {
            self.files.delete(&note).await?;
        }
        Ok((has_note && !takes_over).then_some(PlaceObstacle::Noted))
    }

    /// Whether the last mark of the store is gone. After a new history, that mark lies in another folder.
    async fn has_lost(&self, record: &PlaceRecord) -> io::Result<bool> {
        let Some(path) = &record.mark else {
            return Ok(false);
        };
        Ok(self.files.get(path).await?.is_none() && !self.has_backups_beside(path).await?)
    }

    /// Whether the folder of this mark has points. They show that the place is no empty mount point,
    /// although the mark was never written, or somebody has deleted all that is not locked.
    async fn has_backups_beside(&self, mark: &str) -> io::Result<bool> {
        if !matches!(self.kind, Kind::Backup) {
            return Ok(false);
        }
        let folder = format!("{}points/", mark.trim_end_matches("mark"));
        if !self.files.list(&folder).await?.is_empty() {
            return Ok(true);
        }
        // Delete markers may hide locked points.
        match self.files.versions() {
            Some(versions) if versions.has_object_lock().await? => {
                Ok(versions.files(&folder).try_next().await?.is_some())
            }
            _ => Ok(false),
        }
    }

    /// Returns the name of one of the history's own files, beside those of the backup or the tier; `None` if the place
    /// has no mark.
    fn path(&self, connection: &Connection, history_ms: u64, file: &str) -> Option<String> {
        let cluster = connection.topology.current().topology().cluster;
        match &self.kind {
            Kind::Backup => Some(format!("{cluster}-{history_ms}/{file}")),
            Kind::Tier(name) => Some(format!("{file}-{cluster}-{name}")),
            Kind::StateDirectory => None,
        }
    }

    /// Returns the names of the files with the last promotion, which all histories share; none in a tier. This store
    /// writes the first. The second is in the folder of a backup of the metadata alone, which a place may still have.
    fn promotion_paths(&self, connection: &Connection) -> Vec<String> {
        let cluster = connection.topology.current().topology().cluster;
        let of_everything = format!("promotion-{cluster}");
        let of_metadata = format!("{cluster}/promotion");
        match self.kind {
            Kind::Backup => vec![of_everything, of_metadata],
            Kind::StateDirectory => vec![of_everything],
            Kind::Tier(_) => Vec::new(),
        }
    }
}

/// Converts the failure of a check. A refusal of the key stays recognizable. The kind is always `Other`, because
/// callers take other kinds for the place's reply to their own request.
fn as_io_error(error: anyhow::Error) -> io::Error {
    let text = format!("{error:#}");
    match error.downcast::<io::Error>() {
        Ok(cause) if cause.kind() == io::ErrorKind::Other && is_key_refusal(&cause) => cause,
        _ => io::Error::other(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::places::Location;

    #[test]
    fn only_the_state_directory_fails_without_a_finding_of_its_own() {
        let failure = |kind| {
            let files = Location::Directory("/gone".into()).open();
            let place = Place::new(kind, "/gone".to_owned(), files, &Arc::default());
            place.failure(io::Error::other("broken"))
        };
        let plain = Failure::from("/gone: broken");
        assert_eq!(failure(Kind::StateDirectory), plain);
        assert_eq!(failure(Kind::Backup), plain.with_own_finding());
    }
}
