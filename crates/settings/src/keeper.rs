//! Follows the record in one process, and adopts the agreed pins while that process leads the root group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_census::history::{Cause, History};
use cairn_census::restore::RestoreState;
use cairn_cluster_client::meta::HostedKind;
use cairn_cluster_client::{MetaClient, RootGroup, TopologyCache};
use cairn_config::store_wide::{Area, Values};
use cairn_config::{Config, Keep, Period, RemoteBucket};
use cairn_keys::Keys;
use cairn_runtime::Mutex;
use cairn_runtime::jobs::{DiskNeed, Failure, Interval, Job, Outcome, WatchedGroups};
use cairn_types::cluster::MetaNode;
use futures::future::{BoxFuture, join_all};

use crate::change::{Change, Trial};
use crate::record::Record;
use crate::storage::RecordStorage;
use crate::tiers::Copies;
use crate::view::{NodeViews, SettingsView};

/// Shortest time between two reads of the record. None happens while the root group is unchanged and all is applied.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// Pause after a failure, such as a file with a secret that this machine lacks.
const RETRY_INTERVAL: Duration = Duration::from_secs(3);

/// Time for which a start waits until the leader has compared the pins.
const OFFER_TIMEOUT: Duration = Duration::from_secs(3);

/// Parts of a process that run on the store-wide settings.
pub trait RunningParts: Send + Sync {
    /// Passes an area of `config` to the parts that use it. After an error, which is one line, they run as before.
    fn apply(&self, area: Area, config: Config) -> BoxFuture<'_, Result<(), String>>;

    /// Receives the state of the process after each attempt to apply the settings.
    fn observe(&self, view: &SettingsView);

    /// Uses the places and channels of a trial once, and returns a line for each. Changes no running part.
    fn try_out(&self, trial: Trial) -> BoxFuture<'_, Result<Vec<String>, String>>;

    /// Returns the name by which the record of a tier's place identifies this bucket; `None` if it is unusable.
    fn location_of(&self, tier: RemoteBucket) -> BoxFuture<'_, Option<String>>;

    /// Returns those of `copies` that the bucket of a tier lacks. Changes nothing there.
    fn find_missing(
        &self,
        tier: RemoteBucket,
        copies: Copies,
    ) -> BoxFuture<'_, Result<Copies, String>>;
}

/// Role of a process, which determines the areas that it uses.
#[derive(Clone)]
pub enum ProcessKind {
    /// Single server.
    Server,
    /// Metadata node, with a function that returns whether it leads the root group.
    Meta(Arc<dyn Fn() -> bool + Send + Sync>),
    /// Gateway of a cluster.
    Gateway,
}

/// Parts of a process that its keeper uses.
pub struct KeeperParts {
    /// Settings from the file and the variables, with which the running parts were created.
    pub config: Config,
    /// Role of the process.
    pub kind: ProcessKind,
    /// Client of the root group and of the metadata nodes.
    pub meta: MetaClient,
    /// Source of the list of metadata nodes.
    pub topology: TopologyCache,
    /// Source of the key that seals the secrets.
    pub keys: Keys,
    /// Receiver of new values.
    pub running: Box<dyn RunningParts>,
}

/// Store-wide settings of one process.
pub struct Keeper {
    pub(crate) config: Config,
    pub(crate) pins: Values,
    pub(crate) kind: ProcessKind,
    pub(crate) storage: RecordStorage,
    pub(crate) topology: TopologyCache,
    pub(crate) running: Box<dyn RunningParts>,
    view: Mutex<SettingsView>,
    /// Stays locked from the reading of the record until it is written and applied.
    pub(crate) progress: tokio::sync::Mutex<Progress>,
}

/// Work of a keeper so far.
#[derive(Default)]
pub(crate) struct Progress {
    /// Last record in its stored form.
    stored: Record,
    /// Last record with its secrets.
    pub(crate) record: Record,
    /// Values with which the parts of each area run.
    applied: BTreeMap<Area, Values>,
    /// Whether the process has checked as the leader that the record is not that of a restored store's original.
    has_checked_restore: bool,
    /// Failure of the last adoption of pins, if this process was the leader at the last refresh.
    adoption_failure: Option<Failure>,
}

impl ProcessKind {
    pub(crate) const fn uses(&self, area: Area) -> bool {
        match self {
            Self::Server => true,
            Self::Meta(_) => !area.is_of_gateways(),
            Self::Gateway => area.is_of_gateways(),
        }
    }

    pub(crate) fn is_leader(&self) -> bool {
        match self {
            Self::Server => true,
            Self::Meta(leads) => leads(),
            Self::Gateway => false,
        }
    }

    const fn is_alone(&self) -> bool {
        matches!(self, Self::Server)
    }
}

impl Keeper {
    /// Creates the keeper, without any request.
    pub fn new(parts: KeeperParts) -> Self {
        let pins = parts.config.pins().into_iter();
        let pins: Values = pins.map(|(name, pin)| (name, pin.value)).collect();
        let of_area = |area: Area| {
            let mut values = pins.clone();
            values.retain(|name, _| area.has(name));
            (area, values)
        };
        let progress = Progress {
            applied: Area::ALL.map(of_area).into(),
            ..Progress::default()
        };
        Self {
            view: Mutex::new(SettingsView::at_start(&parts.config)),
            config: parts.config,
            pins,
            kind: parts.kind,
            storage: RecordStorage {
                meta: parts.meta,
                keys: parts.keys,
            },
            topology: parts.topology,
            running: parts.running,
            progress: tokio::sync::Mutex::new(progress),
        }
    }

    /// Returns the state of this process. Does no I/O.
    pub fn view(&self) -> SettingsView {
        self.view.lock().clone()
    }

    /// Whether this process is a single server.
    pub const fn is_alone(&self) -> bool {
        self.kind.is_alone()
    }

    /// Reads the record, and applies it. An area that cannot be applied is a fault in the view, and no error.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub fn refresh(&self) -> BoxFuture<'_, Result<(), ChangeError>> {
        Box::pin(async move { self.synchronize(&mut *self.progress.lock().await).await })
    }

    /// Makes the leader compare the pins now if those of this node are new, so that the last node of a rolling restart
    /// becomes ready with its pins adopted. After a failure, the leader's own job does the same a moment later.
    pub fn offer_pins(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.view().unadopted.is_empty() {
                return;
            }
            let empty = serde_json::to_vec(&Change::default()).unwrap_or_default();
            let meta = &self.storage.meta;
            let offered = async {
                meta.call_hosted(HostedKind::Settings, empty.into(), OFFER_TIMEOUT)
                    .await?;
                self.refresh().await
            };
            if let Err(error) = offered.await {
                tracing::debug!(%error, "failed to offer the pinned settings to the leader");
            }
        })
    }

    /// Refreshes after each change of the root group, and regularly while something is unresolved. Runs forever.
    pub fn run(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let job = Job::new(
                "follow the store's settings",
                Interval::ScaledBeat(REFRESH_INTERVAL),
                RootGroup::new(&self.storage.meta),
                DiskNeed::None,
            )
            .with_retry_delay(RETRY_INTERVAL);
            job.repeat(self, |keeper, run| {
                Box::pin(async move {
                    keeper.refresh().await?;
                    let progress = keeper.progress.lock().await;
                    if let Some(failure) = &progress.adoption_failure {
                        // A rolling restart waits for the adoption.
                        run.wait_next(Interval::ScaledBeat(REFRESH_INTERVAL));
                        return Err(failure.clone());
                    }
                    if let Some(fault) = keeper.view().faults.into_values().next() {
                        return Err(Failure::from(fault).with_own_finding());
                    }
                    if keeper.awaits_agreement(&progress.record) {
                        // A node can come back, or this one can be elected, without a change of the root group.
                        run.groups().mark_changed();
                    }
                    Ok(Outcome::Done)
                })
            })
            .await;
        })
    }

    /// Whether old backups may be deleted, which they may not while the retention is in doubt.
    pub fn may_delete_backups(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let own = self.view();
            let mut unadopted = own.unadopted.iter();
            if own.fault(Area::Backup).is_some() || unadopted.any(|name| Area::Backup.has(name)) {
                return false;
            }
            if self.is_alone() {
                return true;
            }
            let stored = self.storage.read_sealed().await;
            stored.is_ok_and(|record| record.has_agreed(Area::Backup))
                && self.survey().await.differences(Area::Backup).is_empty()
        })
    }

    /// Queries all metadata nodes for their views. A single server has only its own, without a name.
    pub fn survey(&self) -> BoxFuture<'_, NodeViews> {
        Box::pin(async move {
            if self.is_alone() {
                return NodeViews(vec![(String::new(), Some(self.view()))]);
            }
            let layout = self.topology.current();
            let nodes = layout.topology().meta_nodes.iter();
            NodeViews(join_all(nodes.map(|node| self.query(node))).await)
        })
    }

    async fn query(&self, node: &MetaNode) -> (String, Option<SettingsView>) {
        let status = self.storage.meta.node_status(node.id).await.ok();
        let view = status.and_then(|status| serde_json::from_slice(&status.settings).ok());
        (node.name.clone(), view)
    }

    /// Reads the record, lets the leader adopt pins, and applies the result.
    pub(crate) async fn synchronize(&self, progress: &mut Progress) -> Result<(), ChangeError> {
        let stored = self.storage.read_sealed().await?;
        let mut entries = progress.record.entries.values();
        if stored != progress.stored || entries.any(|entry| entry.text.is_none()) {
            progress.record = self.storage.open(stored.clone()).await;
            progress.stored = stored;
        }
        // The pins apply without the write, which a full disk or an election may prevent.
        progress.adoption_failure = if self.kind.is_leader() {
            let error = Box::pin(self.adopt(progress)).await.err();
            error.map(|error| Failure::of("adopt the pinned settings", error))
        } else {
            None
        };
        self.apply(progress).await;
        Ok(())
    }

    /// Writes a new revision, unless `next` is stored already.
    pub(crate) async fn store(
        &self,
        progress: &mut Progress,
        mut next: Record,
    ) -> Result<(), ChangeError> {
        let mut stored = self.storage.seal(&mut next).await?;
        if stored == progress.stored {
            return Ok(());
        }
        stored.revision += 1;
        next.revision = stored.revision;
        if !self.kind.is_leader() || !self.storage.replace(&progress.stored, &stored).await? {
            let reason = "nothing was changed, because group 0 has a new leader: try again";
            return Err(ChangeError::Unavailable(reason.to_owned()));
        }
        progress.stored = stored;
        progress.record = next;
        Ok(())
    }

    /// Passes the values that have changed to the running parts, and publishes the outcome.
    pub(crate) async fn apply(&self, progress: &mut Progress) {
        let mut view = self.view();
        view.unadopted.clear();
        for area in Area::ALL.into_iter().filter(|area| self.kind.uses(*area)) {
            if !self.is_alone() && progress.record.has_agreed(area) {
                let unadopted = progress.record.unadopted(area, &self.pins);
                view.unadopted.extend(unadopted);
            }
            let section = area.section();
            match self.apply_area(area, progress).await {
                Ok(()) => drop(view.faults.remove(section)),
                Err(fault) => {
                    if !view.faults.contains_key(section) {
                        tracing::warn!(section, fault, "failed to apply the store's settings");
                    }
                    view.faults.insert(section.to_owned(), fault);
                }
            }
        }
        let of_tiers = progress.applied.get(&Area::Tiers).into_iter().flatten();
        let tiers = of_tiers.filter_map(|(name, _)| name.split('.').nth(1));
        view.tiers = Vec::from_iter(tiers.map(str::to_owned).collect::<BTreeSet<_>>());
        view.revision = Some(progress.record.revision);
        self.running.observe(&view);
        *self.view.lock() = view;
    }

    /// Returns `record` as it applies to this process in one area.
    pub(crate) fn as_seen_here(&self, record: &Record, area: Area) -> Record {
        record.seen_with(area, &self.pins, self.is_alone())
    }

    async fn apply_area(&self, area: Area, progress: &mut Progress) -> Result<(), String> {
        let seen = self.as_seen_here(&progress.record, area);
        let values = seen.values(area)?;
        if progress.applied.get(&area) != Some(&values) {
            let config = self.config.with_area(area, &values);
            let config = config.map_err(|error| error.to_string())?;
            self.running.apply(area, config).await?;
            tracing::info!(section = area.section(), "applied the store's settings");
            progress.applied.insert(area, values);
        }
        // The pinned address of a bucket comes with keys of its own, so only a channel can lack its secret.
        let withheld = seen
            .describe_withheld(area)
            .filter(|_| area == Area::Alerts);
        withheld.map_or(Ok(()), Err)
    }

    /// Stores the pins of each area on which all metadata nodes agree.
    async fn adopt(&self, progress: &mut Progress) -> Result<(), ChangeError> {
        let mut next = progress.record.clone();
        if !progress.has_checked_restore {
            self.notice_restore(&mut next).await?;
            // The parts must get the original's values even if the write fails.
            progress.record = next.clone();
        }
        let mut nodes = None;
        for area in Area::ALL.into_iter().filter(|area| !area.is_of_gateways()) {
            let mut adopted = next.clone();
            adopted.adopt(area, &self.pins);
            if adopted != next {
                adopted.drop_conflicts(area, &self.config);
            }
            if self.is_alone() {
                next = adopted;
                continue;
            }
            adopted.set_agreed(area);
            if adopted != next && nodes.is_none() {
                // A node that has only just registered must count too.
                self.topology.refresh().await?;
                nodes = Some(self.survey().await);
            }
            if nodes
                .as_ref()
                .is_some_and(|nodes| nodes.agree_with(&self.view(), area))
            {
                next = adopted;
            }
        }
        self.drop_unpinned_tiers(&progress.record, &mut next).await;
        let names = progress.record.entries.keys();
        let dropped: Vec<_> = names
            .filter(|name| !progress.record.pins(name) && !next.entries.contains_key(*name))
            .cloned()
            .collect();
        self.store(progress, next).await?;
        if !dropped.is_empty() {
            tracing::info!(settings = ?dropped, "removed stored settings that do not fit the pinned ones");
        }
        progress.has_checked_restore = true;
        Ok(())
    }

    /// Releases the pins in `record` if the store was restored since they were adopted, and takes the retention that
    /// the restore has found.
    async fn notice_restore(&self, record: &mut Record) -> Result<(), ChangeError> {
        let records = self.storage.records();
        let history = History::load(&records).await?;
        let is_restored = history.cause == Some(Cause::Restored);
        if is_restored && history.began_ms != record.restored_ms {
            let plan = RestoreState::load(&records)
                .await?
                .map(|restore| restore.plan);
            record.release_pins(history.began_ms);
            if let Some(plan) = plan {
                if let Some(retention_ms) = plan.retention_ms {
                    let [daily, weekly, monthly] = plan.kept_periods;
                    let keep = Keep {
                        daily,
                        weekly,
                        monthly,
                    };
                    record.raise_retention(Period::from_secs(retention_ms / 1000), keep);
                }
                record.keep_ca_of_restore(&plan.source, plan.ca_file);
            }
        }
        Ok(())
    }

    /// Whether this is a metadata node with pins that are not the agreed ones.
    fn awaits_agreement(&self, record: &Record) -> bool {
        let is_open = |area: Area| {
            !area.is_of_gateways()
                && (!record.has_agreed(area) || !record.unadopted(area, &self.pins).is_empty())
        };
        matches!(self.kind, ProcessKind::Meta(_)) && Area::ALL.into_iter().any(is_open)
    }
}
