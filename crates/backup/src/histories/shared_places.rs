//! Histories of a store, and the places that it may share with copies of itself.
//!
//! A restore, a salvage, a copy and `--accept-outdated` each begin a new history, and make the store quiet until an
//! operator promotes it. A clone of a whole machine shows only in the places that both use: `backup.url` and the cold
//! tiers. Each of these is a `place` with a `mark`. A `promotion` makes the other copies quiet, through these places and
//! through the state directory.

mod mark;
mod place;
mod promotion;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
pub use cairn_census::history::Cause;
use cairn_census::history::{History, PlaceRecord};
use cairn_client::WorkRecords;
use cairn_config::{BackupLocation, Config, RemoteBucket};
use cairn_meta::BackupStore;
use cairn_runtime::{Tasks, polling};
use cairn_types::id::GroupId;
use cairn_types::namespace::{Control, MaintenanceMutation, QUIET_VERSION};
use cairn_workers::{IsResponsible, TierAccess, TierGuard};
use futures::future::join_all;

use crate::backup::{bucket_store, configured_store, directory_store};
use crate::clients::Clients;
use place::{Access, Kind, Place, Process};

/// Longest wait for the metadata format with quiet stores, which a single server activates at its start.
const FORMAT_TIMEOUT: Duration = Duration::from_secs(30);

/// Pause between two queries of the metadata format.
const FORMAT_INTERVAL: Duration = Duration::from_millis(20);

/// Interval at which a process checks whether it has come to lead the root group.
const LEADER_INTERVAL: Duration = Duration::from_secs(1);

/// Time for which a start or an operator's command waits for the places.
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);

/// Begins a new history, and makes the store quiet. A repeated call begins yet another one, which is harmless.
pub async fn begin(clients: &Clients, cause: Cause) -> Result<()> {
    let meta = &clients.meta;
    let activation = async {
        while meta.apply_version().await? < QUIET_VERSION {
            tokio::time::sleep(FORMAT_INTERVAL).await;
        }
        anyhow::Ok(())
    };
    let activated = tokio::time::timeout(FORMAT_TIMEOUT, activation).await;
    activated.with_context(|| format!("wait for metadata format {QUIET_VERSION}"))??;
    // Quiet comes first, so that an interruption leaves no new history that acts as the real one.
    let quiet = MaintenanceMutation::SetControl(Control::Quiet(true));
    meta.maintain(quiet).await.context("make the store quiet")?;
    let records = WorkRecords::new(meta.clone());
    let former = History::load(&records).await?;
    let history = former.successor(cause, meta.clock().now());
    history.store(&records).await?;
    clients.topology.refresh().await?;
    tracing::info!(
        history = history.began_ms,
        cause = cause.name(),
        "began a new history; the store is quiet until `cairn admin promote`"
    );
    Ok(())
}

/// Records that the history which a restore of the metadata has begun is that of a restore of everything.
pub async fn record_full_restore(clients: &Clients) -> Result<()> {
    let records = WorkRecords::new(clients.meta.clone());
    let history = History {
        cause: Some(Cause::Restored),
        ..History::load(&records).await?
    };
    Ok(history.store(&records).await?)
}

/// Shared places of a process with metadata. Clones share them.
#[derive(Clone, Default)]
pub struct Places {
    backup: Option<Arc<Place>>,
    tiers: Vec<Arc<Place>>,
    state: Option<Arc<Place>>,
}

impl Places {
    /// Creates the places of a single server. Reads the files of keys, but accesses no place. Blocks.
    pub(crate) fn of_server(config: &Config) -> Result<Self> {
        let mut places = Self::new(config, Kind::FullBackup)?;
        places.backup.take_if(|_| config.dev.in_memory);
        Ok(places)
    }

    /// Like `of_server`, for a metadata node.
    pub fn of_cluster(config: &Config) -> Result<Self> {
        Self::new(config, Kind::MetadataBackup)
    }

    fn new(config: &Config, backup_kind: Kind) -> Result<Self> {
        let first = config.data_directories().first();
        let first = first.and_then(|path| std::path::absolute(path).ok());
        let process = Arc::new(Process {
            name: server_name(first.as_deref()),
            ..Process::default()
        });
        let mut places = Self::default();
        if let Some(path) = config
            .state_directory()
            .filter(|_| config.mode().marks_state_directory())
        {
            let files = directory_store(path);
            let location = files.location();
            places.state = Some(Place::new(Kind::StateDirectory, location, files, &process));
        }
        if let Some(files) = configured_store(&config.backup)? {
            let location = match config.backup.location()? {
                Some(BackupLocation::Bucket(bucket)) => with_server(files.as_ref(), &bucket)?,
                Some(BackupLocation::Directory(_)) | None => files.location(),
            };
            places.backup = Some(Place::new(backup_kind, location, files, &process));
        }
        for (name, bucket) in &config.tiers {
            let files = bucket_store(bucket)?;
            let location = with_server(files.as_ref(), bucket)?;
            let kind = Kind::Tier(name.clone());
            places
                .tiers
                .push(Place::new(kind, location, files, &process));
        }
        Ok(places)
    }

    /// Returns the files at `backup.url`. They can be changed only after `keep`, and while the mark is the store's own.
    pub fn backup(&self) -> Option<Arc<dyn BackupStore>> {
        Some(Arc::<Place>::clone(self.backup.as_ref()?))
    }

    /// Returns the check that precedes each change of a cold tier.
    pub(crate) fn tier_guard(&self) -> TierGuard {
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
    pub fn connect(&self, clients: &Clients) {
        for place in self.all() {
            place.connect(clients);
        }
    }

    /// Checks all places now, and reacts to what they show. Leaves those that fail or are slow to the regular check.
    pub async fn check(&self) {
        let checks = join_all(self.all().map(|place| place.refusal(Access::Watch)));
        drop(tokio::time::timeout(CHECK_TIMEOUT, checks).await);
    }

    /// Connects the places to the metadata, and watches their marks while this process leads the root group.
    pub fn keep(&self, clients: &Clients, is_responsible: &IsResponsible, tasks: &Tasks) {
        if clients.topology.current().controls().is_quiet {
            tracing::info!(
                "the store is quiet: it expires nothing, and sends or deletes nothing elsewhere, until `cairn admin promote`"
            );
        }
        let mut names = Vec::new();
        self.connect(clients);
        for place in self.all() {
            names.push(place.name());
            let watching = Arc::clone(place).watch(Arc::clone(is_responsible));
            tasks.spawn_essential("watch a mark", watching);
        }
        let clients = clients.clone();
        let is_responsible = Arc::clone(is_responsible);
        tasks.spawn("forget removed places", async move {
            while !is_responsible(GroupId::ROOT) || forget_removed(&clients, &names).await.is_err()
            {
                polling::pause(LEADER_INTERVAL).await;
            }
        });
    }

    fn all(&self) -> impl Iterator<Item = &Arc<Place>> {
        self.state.iter().chain(&self.backup).chain(&self.tiers)
    }
}

/// Returns the name that distinguishes copies of a store: the host, and a server's first directory. Blocks.
pub fn server_name(first: Option<&Path>) -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    match first {
        Some(first) => format!("{}:{}", host.trim(), first.display()),
        None => host.trim().to_owned(),
    }
}

/// Ends the findings about places that the settings no longer have.
async fn forget_removed(clients: &Clients, configured: &[String]) -> Result<()> {
    if !clients.meta.has_maintenance().await? {
        return Ok(());
    }
    let records = WorkRecords::new(clients.meta.clone());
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

/// Returns the location of a bucket with its server, because another server makes it another place.
fn with_server(files: &dyn BackupStore, bucket: &RemoteBucket) -> Result<String> {
    let server = bucket.server()?;
    let host = server.authority().map_or("", http::uri::Authority::as_str);
    Ok(format!("{} at {host}", files.location()))
}
