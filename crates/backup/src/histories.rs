//! Histories of a store, and the places that it may share with copies of itself.
//!
//! A restore, a salvage, a copy and `--accept-outdated` each begin a new history, and make the store quiet until an
//! operator promotes it. A clone of a whole machine shows only in the places that both use: that of the backup and the
//! cold tiers (`shared_places`). Each is a `place` with a `mark`. A `promotion` makes the other copies quiet, through these
//! places and through the state directory. `quiet_writes` records that clients use a quiet store.
//!
//! `choice` selects among the histories in a backup of the metadata, and `crate::points` among those in a backup of
//! everything. The records in the metadata are defined in `cairn_census::history`.

pub(crate) mod choice;
mod mark;
mod place;
mod promotion;
mod quiet_writes;
mod shared_places;

use std::path::Path;

use anyhow::{Context, Result};
use cairn_census::history::{Cause, History};
use cairn_cluster_client::{MetaClient, TopologyCache, WorkRecords};
use cairn_types::namespace::{Control, MaintenanceMutation};
use futures::future::BoxFuture;

pub use quiet_writes::QuietWrites;
pub use shared_places::{PlaceSettings, SharedPlaces};

/// Begins a new history, and makes the store quiet. A repeated call begins yet another one, which is harmless.
///
/// # Errors
/// When the metadata does not reply.
pub fn begin<'a>(
    meta: &'a MetaClient,
    topology: &'a TopologyCache,
    cause: Cause,
) -> BoxFuture<'a, Result<()>> {
    Box::pin(async move {
        // Quiet comes first, so that an interruption leaves no new history that acts as the real one.
        let quiet = MaintenanceMutation::SetControl(Control::Quiet(true));
        meta.maintain(quiet).await.context("make the store quiet")?;
        let records = WorkRecords::new(meta.clone());
        let former = History::load(&records).await?;
        // A trial that is put back is still a trial.
        let cause = match cause {
            Cause::PutBack if former.may_be_trial() => Cause::Copied,
            cause => cause,
        };
        let history = former.successor(cause, meta.clock().now());
        history.store(&records).await?;
        topology.refresh().await?;
        tracing::info!(
            history = history.began_ms,
            cause = cause.name(),
            "began a new history; the store is quiet until `cairn recover --real`"
        );
        Ok(())
    })
}

/// Returns the name that distinguishes copies of a store: the host, and a server's first directory. Blocks.
pub fn server_name(first: Option<&Path>) -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    match first {
        Some(first) => format!("{}:{}", host.trim(), first.display()),
        None => host.trim().to_owned(),
    }
}
