//! Warning about a new store that may have been created by mistake, because another store is known.
//!
//! A second store is legitimate, so the start goes on. The warning lasts until the store has an object.

use std::time::Duration;

use anyhow::Result;
use cairn_backup::points::has_other_server;
use cairn_cluster_client::{Buckets, MetaClient, WorkRecords};
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::threads;
use cairn_types::id::ClusterId;

use super::Plan;
use crate::composition::Roles;
use crate::directories::other_store;

/// Work record that describes the other store while the warning lasts.
const RECORD: &str = "other-store";

/// Time for which the first start searches each place for another store.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(2);

/// Pause between two counts of the objects.
const COUNT_INTERVAL: Duration = Duration::from_secs(2);

/// Shows the warning in the status if it is due, and starts the task that ends it. `is_new` is set at the first start.
pub(super) async fn warn(plan: &Plan, roles: &Roles, is_new: bool) -> Result<()> {
    let meta = roles.clients.meta.clone();
    let records = WorkRecords::new(meta.clone());
    if is_new && let Some(other) = find_other(plan, roles.cluster).await {
        records.put(RECORD, other.into()).await?;
    }
    let Some(other) = records.get(RECORD).await? else {
        return Ok(());
    };
    if end_if_used(&meta).await.unwrap_or(false) {
        return Ok(());
    }
    let other = String::from_utf8_lossy(&other).into_owned();
    tracing::warn!(
        other,
        "this store is new and empty, but another one is known: check the directories"
    );
    let status = roles.supervisor.status.clone();
    status.send_modify(|status| status.other_store = Some(other));
    roles
        .consumer_tasks
        .spawn("await the first object", async move {
            let job = Job::new(
                "await the first object",
                Interval::ScaledBeat(COUNT_INTERVAL),
                NoGroups,
                DiskNeed::None,
            )
            .at_once();
            job.repeat(meta, |meta, _| {
                Box::pin(async move {
                    Ok(if end_if_used(meta).await? {
                        Outcome::Finished
                    } else {
                        Outcome::Done
                    })
                })
            })
            .await;
            status.send_modify(|status| status.other_store = None);
        });
    Ok(())
}

/// Deletes the record if the store has an object. Returns whether the record was deleted.
async fn end_if_used(meta: &MetaClient) -> Result<bool> {
    let is_used = Buckets::new(meta.clone()).count_objects().await? > 0;
    if is_used {
        WorkRecords::new(meta.clone()).delete(RECORD).await?;
    }
    Ok(is_used)
}

/// Describes a store other than `own` that the state directory or the backup's place shows.
async fn find_other(plan: &Plan, own: ClusterId) -> Option<String> {
    let state = plan.config.state_directory();
    let on_machine = threads::spawn_blocking(move || other_store(&state?, own));
    if let Ok(Ok(Some(path))) = tokio::time::timeout(SEARCH_TIMEOUT, on_machine).await {
        return Some(format!(
            "this machine has another one in {}",
            path.display()
        ));
    }
    let place = plan.remotes.places().backup()?;
    let finding = has_other_server(&place, plan.secrets.ring()?, own);
    let has_other = tokio::time::timeout(SEARCH_TIMEOUT, finding).await.ok()?;
    has_other.then(|| format!("{} has backups of another one", place.location()))
}
