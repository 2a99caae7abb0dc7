//! Parts of a restore of everything that a single server and the roles of a cluster share.

use std::collections::BTreeMap;
use std::io::{self, Write};

use anyhow::{Context, Result};
use cairn_backup::points::PointListing;
use cairn_backup::restore::{ReplacedStore, RestoreJob, RestoreSource, last_restore};
use cairn_config::Config;
use cairn_config::store_wide::{Area, RETENTION};
use cairn_crypto::KeyRing;
use cairn_engine::{Dependencies, Engine};
use cairn_runtime::{Metrics, Tasks, process};
use cairn_s3_client::Bucket;
use cairn_settings::restored_config;

use crate::clients::Clients;
use crate::clients::remotes::{self, Remotes};
use crate::keys::master_key::Secrets;
use crate::services::Services;
use crate::settings::{self, backup};
use crate::workers::patient_limits;

/// Name of the newest point.
const LATEST: &str = "latest";

/// Returns the backup at the configured place. `point` is a number, a time or `latest`. Does not access the place.
///
/// # Errors
/// When there is no place or no master key, or a setting is invalid.
pub fn source(
    config: &Config,
    keys: Option<&KeyRing>,
    point: Option<&str>,
    show: fn(&str),
) -> Result<RestoreSource> {
    let section = &config.backup;
    let keys = keys.context(
        "the backup is encrypted: name your copy of the master key with --master-key-file or cluster.master_key_file",
    )?;
    let location = backup::location(section)?;
    let location =
        location.context("name the place of the backup with --from or backup.destination")?;
    let ca_file = if section.ca_file.as_os_str().is_empty() {
        String::new()
    } else {
        std::path::absolute(&section.ca_file)?.display().to_string()
    };
    Ok(RestoreSource {
        replaced: ReplacedStore::default(),
        store: location.open(),
        place: section.destination.clone(),
        ca_file,
        keys: keys.clone(),
        point: point.filter(|name| *name != LATEST).map(str::to_owned),
        pinned_retention: config.is_set(RETENTION).then(|| section.retention.get()),
        show,
    })
}

/// Prints a line of `cairn restore`.
pub fn print(line: &str) {
    // The restore goes on even if the output is closed.
    let _ = writeln!(io::stdout(), "{}", cairn_admin_api::printable::text(line));
}

/// Prints the output of `cairn restore --list`. Standard output has only the points, because scripts read it.
pub fn print_list(listing: &PointListing) {
    // The points are printed even if standard error is closed.
    let _ = writeln!(
        io::stderr(),
        "{}",
        cairn_admin_api::printable::text(&listing.notes)
    );
    for line in &listing.lines {
        print(&cairn_admin_api::printable::line(line));
    }
}

/// Logs a line of a restore that `backup.restore_point` has caused.
pub fn log(line: &str) {
    tracing::info!(step = line, "restoring from backup.restore_point");
}

impl Clients {
    /// Whether a restore has objects left to write. Waits indefinitely for the root group, if the store is quiet.
    pub async fn is_restoring(&self) -> bool {
        // A store cannot be promoted before its restore has ended.
        let is_quiet = self.topology.current().controls().is_quiet;
        is_quiet && (last_restore(&self.meta).await).is_some_and(|restore| restore.is_running)
    }

    /// Returns the cold tiers that a single server will have after its restore. Sends no request to them.
    ///
    /// # Errors
    /// When their settings cannot be read or used on this machine.
    pub async fn restored_tiers(
        &self,
        config: &Config,
        secrets: &Secrets,
    ) -> Result<BTreeMap<String, Bucket>> {
        let cluster = self.topology.current().topology().cluster;
        let keys = Services::new(self, config, secrets, &Remotes::default(), cluster, None).keys;
        let restored = restored_config(config, Area::Tiers, self.meta.clone(), keys).await;
        remotes::tiers(&restored.map_err(anyhow::Error::msg)?)
    }

    /// Creates the job of a restore, without cold tiers, and with an engine of its own whose tasks run in `tasks`.
    ///
    /// # Errors
    /// When the engine's threads cannot be started.
    pub fn restore_job(
        &self,
        config: &Config,
        keys: Option<&KeyRing>,
        tasks: &Tasks,
    ) -> Result<RestoreJob> {
        let parts = Dependencies {
            // The published metrics of an engine describe the requests of clients.
            metrics: Metrics::new(),
            ..self.engine_parts(process::cores(), tasks)?
        };
        let engine_config = cairn_engine::Config {
            stragglers: patient_limits(),
            ..settings::engine_config(config)
        };
        let section = config.backup.clone();
        Ok(RestoreJob {
            meta: self.meta.clone(),
            topology: self.topology.clone(),
            shards: self.shards.clone(),
            engine: Engine::new(parts, engine_config),
            keys: keys.cloned(),
            configured_place: section.destination.clone(),
            open_place: Box::new(move |place: &str, ca_file: &str| {
                let mut section = section.clone();
                place.clone_into(&mut section.destination);
                if section.ca_file.as_os_str().is_empty() {
                    section.ca_file = ca_file.into();
                }
                let location = backup::location(&section)?;
                Ok(location.context("the place has no name")?.open())
            }),
            tiers: BTreeMap::new(),
        })
    }
}
