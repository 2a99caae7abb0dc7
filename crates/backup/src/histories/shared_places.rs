//! All places that a store shares with copies of itself, and the tasks that watch their marks.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use cairn_census::history::{History, PlaceRecord};
use cairn_cluster_client::{MetaClient, TopologyCache, WorkRecords};
use cairn_meta::BackupStore;
use cairn_runtime::Tasks;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_types::id::GroupId;
use cairn_workers::{IsResponsible, TierAccess, TierGuard};
use futures::future::{BoxFuture, join_all};

use super::place::{Access, Fence, Kind, LEADER_INTERVAL, Place, Process};
use crate::places::Location;

/// Time for which a start or an operator's command waits for the places.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// Places that the settings of a process name.
#[derive(Clone, Default)]
pub struct PlaceSettings {
    /// Name by which other copies describe this one: see [`super::server_name`].
    pub server_name: String,
    /// State directory of a single server, which copies on the same machine share.
    pub state_directory: Option<PathBuf>,
    /// Place that `backup.destination` names.
    pub backup: Option<Location>,
    /// Cold tiers, by name.
    pub tiers: BTreeMap<String, Location>,
}

/// Shared places of a process with metadata. Clones share them, and the default has none.
#[derive(Clone, Default)]
pub struct SharedPlaces {
    server_name: String,
    backup: Option<Arc<Place>>,
    backup_directory: Option<PathBuf>,
    tiers: Vec<Arc<Place>>,
    state: Option<Arc<Place>>,
}

impl SharedPlaces {
    /// Creates the places, but accesses none.
    pub fn new(settings: PlaceSettings) -> Self {
        let process = Arc::new(Process {
            name: settings.server_name.clone(),
            ..Process::default()
        });
        let place = |kind, location: &Location| {
            Place::new(kind, location.full_name(), location.open(), &process)
        };
        let state = settings.state_directory.map(Location::Directory);
        let tiers = settings.tiers.into_iter();
        Self {
            server_name: settings.server_name,
            backup: settings
                .backup
                .as_ref()
                .map(|location| place(Kind::Backup, location)),
            backup_directory: match settings.backup {
                Some(Location::Directory(path)) => Some(path),
                Some(Location::Bucket { .. }) | None => None,
            },
            tiers: tiers
                .map(|(name, location)| place(Kind::Tier(name), &location))
                .collect(),
            state: state.map(|location| place(Kind::StateDirectory, &location)),
        }
    }

    /// Returns the files of the backup. They can be changed only after `keep`, and while the mark is the store's own.
    pub fn backup(&self) -> Option<Arc<dyn BackupStore>> {
        Some(Arc::<Place>::clone(self.backup.as_ref()?))
    }

    /// Returns the path of the backup's place; `None` unless that is a directory.
    pub(crate) fn backup_directory(&self) -> Option<PathBuf> {
        self.backup_directory.clone()
    }

    /// Returns the reason why the mark in the backup's place has not been replaced for a long time, if it has not.
    pub(crate) fn backup_mark_failure(&self) -> Option<String> {
        self.backup.as_ref()?.lasting_mark_failure()
    }

    /// Returns the name by which other copies and the list of points describe this store.
    pub(crate) fn server_name(&self) -> &str {
        &self.server_name
    }

    /// Makes `fence` the last check before each change of the backup's files.
    pub(crate) fn fence_backup(&self, fence: Fence) {
        if let Some(place) = &self.backup {
            place.set_fence(fence);
        }
    }

    /// Checks regularly that the backup's place has the mark of the leader, and reports the reason if not. Runs
    /// forever.
    pub(crate) async fn watch_backup_as_follower(&self, report: impl Fn(Option<String>) + Send) {
        match &self.backup {
            Some(place) => place.follow(self.backup_directory.is_some(), report).await,
            None => std::future::pending().await,
        }
    }

    /// Returns the check that precedes each change of a cold tier.
    pub fn tier_guard(&self) -> TierGuard {
        let tiers = self.tiers.clone();
        Arc::new(move |name, access| {
            let place = tiers.iter().find(|place| place.is_tier(name)).cloned();
            let access = match access {
                TierAccess::Write => Access::Write,
                TierAccess::Delete => Access::Delete,
            };
            Box::pin(async move {
                match place {
                    Some(place) => Ok(place.refusal(access).await?.is_none()),
                    // The access itself reports that the tier is not configured.
                    None => Ok(true),
                }
            })
        })
    }

    /// Connects the places to the metadata. Repeated calls do nothing.
    pub fn connect(&self, meta: &MetaClient, topology: &TopologyCache) {
        for place in self.all() {
            place.connect(meta, topology);
        }
    }

    /// Checks all places now, and reacts to what they show. Leaves those that fail or are slow to the regular check.
    pub fn check(&self) -> BoxFuture<'_, ()> {
        let checks = join_all(self.all().map(|place| place.refusal(Access::Watch)));
        Box::pin(async move { drop(tokio::time::timeout(CHECK_TIMEOUT, checks).await) })
    }

    /// Connects the places to the metadata, and watches their marks while this process leads the root group.
    pub fn keep(
        &self,
        meta: &MetaClient,
        topology: &TopologyCache,
        is_responsible: &IsResponsible,
        tasks: &Tasks,
    ) {
        if topology.current().controls().is_quiet {
            tracing::info!(
                "the store is quiet: it expires nothing, and sends or deletes nothing elsewhere, until `cairn recover --real`"
            );
        }
        let mut names = Vec::new();
        self.connect(meta, topology);
        for place in self.all() {
            names.push(place.name());
            let watching = Arc::clone(place).watch(Arc::clone(is_responsible));
            tasks.spawn_essential("watch a mark", watching);
        }
        let meta = meta.clone();
        let is_responsible = Arc::clone(is_responsible);
        tasks.spawn("forget removed places", async move {
            let interval = Interval::ScaledBeat(LEADER_INTERVAL);
            let job =
                Job::new("forget removed places", interval, NoGroups, DiskNeed::None).at_once();
            let state = (meta, names, is_responsible);
            job.repeat(state, |(meta, names, is_responsible), _| {
                Box::pin(async move {
                    if !is_responsible(GroupId::ROOT) {
                        return Ok(Outcome::StandBy);
                    }
                    forget_removed(meta, names).await?;
                    Ok(Outcome::Finished)
                })
            })
            .await;
        });
    }

    fn all(&self) -> impl Iterator<Item = &Arc<Place>> {
        self.state.iter().chain(&self.backup).chain(&self.tiers)
    }
}

/// Ends the findings about places that the settings no longer have.
async fn forget_removed(meta: &MetaClient, configured: &[String]) -> Result<()> {
    let records = WorkRecords::new(meta.clone());
    for (name, record) in History::load(&records).await?.places {
        if record.obstacle.is_some() && !configured.contains(&name) {
            let cleared = PlaceRecord {
                obstacle: None,
                ..record
            };
            cleared.store(&records, &name).await?;
        }
    }
    Ok(())
}
