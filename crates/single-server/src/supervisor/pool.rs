//! Keeps the disks of a single server registered, and its write pool in line with the number of disks.

use std::time::Duration;

use anyhow::{Context, Result};
use cairn_admin_api::status::ServerStatus;
use cairn_census::planning::{ensure_pool, extend_pool};
use cairn_erasure::placement::default_profile;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_startup::nodes::disks::RegisteredStorage;
use cairn_types::cluster::Profile;
use cairn_types::id::DiskId;
use tokio::sync::watch;

/// Pause between two rounds.
const ROUND_INTERVAL: Duration = Duration::from_millis(500);

/// Registered disks of a server, with the settings of its write pool.
pub(crate) struct PoolKeeper {
    pub(crate) disks: RegisteredStorage,
    pub(crate) status: watch::Receiver<ServerStatus>,
    /// Configured profile; `None` selects one by the number of disks.
    pub(crate) profile: Option<Profile>,
    pub(crate) cell_len: u32,
}

impl PoolKeeper {
    /// Selects the pool for new objects. A disk that is only missing does not make its profile narrower.
    pub(crate) async fn select_pool(&self) -> Result<()> {
        let RegisteredStorage {
            client, topology, ..
        } = &self.disks;
        let layout = topology.refresh().await.context("load the topology")?;
        let (present, count) = self.staying_disks();
        let profile = self.profile.unwrap_or_else(|| default_profile(count, 1));
        let has_pool = layout.pool(layout.topology().write_pool).is_some();
        if has_pool && self.profile.is_none() && present.len() < profile.width() {
            return Ok(());
        }
        let selected = ensure_pool(client, topology, profile, self.cell_len, &present).await;
        selected
            .map(drop)
            .with_context(|| format!("create a pool with profile {profile}"))
    }

    /// Registers changes of the disks, and adapts the write pool to them. Runs forever.
    pub(crate) async fn run(self) {
        let known = self.staying_disks();
        let job = Job::new(
            "follow changes of disks",
            Interval::Beat(ROUND_INTERVAL),
            NoGroups,
            DiskNeed::None,
        )
        .with_retry_delay(20 * ROUND_INTERVAL)
        .with_warning("failed to follow a change of the disks");
        job.repeat((self, known), |(pool, known), _| {
            Box::pin(async move {
                pool.run_round(known).await?;
                Ok(Outcome::Done)
            })
        })
        .await;
    }

    async fn run_round(&mut self, known: &mut (Vec<DiskId>, usize)) -> Result<()> {
        // A disk is in the roster before it gets data, so that the next start finds it.
        let status = self.status.borrow().clone();
        if self
            .disks
            .storage
            .disks()
            .iter()
            .any(|info| status.directory_of(info.id).is_none())
        {
            return Ok(());
        }
        self.disks.register_changes().await?;
        let now = self.staying_disks();
        if now == *known {
            return Ok(());
        }
        let RegisteredStorage {
            client, topology, ..
        } = &self.disks;
        let layout = topology.refresh().await?;
        let pool = layout.topology().write_pool;
        let (present, count) = &now;
        let wanted = self.profile.unwrap_or_else(|| default_profile(*count, 1));
        if layout.pool(pool).is_none_or(|pool| pool.profile != wanted) {
            self.select_pool().await?;
        } else if *count > known.1 && present.len() == *count {
            extend_pool(client, &layout, pool, present).await?;
        }
        *known = now;
        Ok(())
    }

    /// Returns the working disks of the default class that are not drained, and their number with the missing ones.
    fn staying_disks(&self) -> (Vec<DiskId>, usize) {
        let RegisteredStorage {
            storage, topology, ..
        } = &self.disks;
        let layout = topology.current();
        let stays = |id| {
            layout.disk(id).is_some_and(|disk| disk.class.is_empty())
                && !layout.condition(id).is_draining()
        };
        let present = storage
            .disks()
            .into_iter()
            .filter(|info| stays(info.id) && !storage.has_lost(&info.path));
        let status = self.status.borrow();
        let data = status.directories.iter().filter(|one| !one.is_for_metadata);
        // A replacement counts before it is registered, so that the profile stays.
        let counted = data.filter(|one| {
            one.disk
                .is_none_or(|id| stays(id) || layout.disk(id).is_none())
        });
        (present.map(|info| info.id).collect(), counted.count())
    }
}
