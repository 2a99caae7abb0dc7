//! Part of a metadata node in a restore of everything: `backup.restore_point`, and the job that writes the objects.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cairn_backup::restore::{NodeContents, new_target};
use cairn_meta::Meta;
use cairn_rpc::socket::Dialer;
use cairn_runtime::{Backoff, Tasks};
use cairn_startup::clients::Clients;
use cairn_startup::clients::attempts::Attempts;
use cairn_startup::restore;
use cairn_startup::system::shutdown;

use super::joining::{is_first, missing};
use super::workers::responsibility;
use crate::roles::{Process, discovery};

/// Pauses between attempts to restore the metadata.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));

/// Installs the metadata of `backup.restore_point` if this node would otherwise create a new cluster: it is the first
/// member, and all members respond and have no cluster. Waits indefinitely for the members and for the backup.
///
/// # Errors
/// When the settings cannot work, or `cairn restore` was interrupted in the node's directory.
pub(super) async fn instead_of_new_cluster(process: &Process, dialer: &Dialer) -> Result<()> {
    let config = &process.config;
    let directory = &config.meta.directory;
    let point = &config.backup.restore_point;
    let contents = NodeContents::of(directory);
    let is_wanted = !point.is_empty() && is_first(config) && contents != NodeContents::Metadata;
    if is_wanted {
        let keys = process.secrets.ring();
        let mut backoff = BACKOFF;
        while are_others_new(process, dialer).await? {
            let source = restore::source(config, keys, Some(point), restore::log);
            let source = source.context("cannot restore backup.restore_point")?;
            let target = new_target(
                directory,
                config.node.name.clone(),
                config.node.advertised(),
            );
            let Err(error) = source.restore_node(&target).await else {
                break;
            };
            let error = format!("{error:#}");
            tracing::error!(error, "failed to restore backup.restore_point; retrying");
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }
    ensure!(
        NodeContents::of(directory) != NodeContents::UnfinishedRestore,
        "the restore into {} has not ended: wait for it, or repeat its command. To join a cluster that exists, empty \
         the directory",
        directory.display()
    );
    Ok(())
}

/// Waits until another member has a cluster, or all respond. Returns whether none has one.
async fn are_others_new(process: &Process, dialer: &Dialer) -> Result<bool> {
    let mut attempts = Attempts::default();
    loop {
        let me = Some(process.config.node.name.as_str());
        let responses = process.members.identify(dialer, me).await?;
        let mut identities = responses.iter().filter_map(|one| one.identity.as_ref());
        if identities.any(|identity| identity.cluster.is_some()) {
            return Ok(false);
        }
        let missing: Vec<&str> = missing(&responses).collect();
        if missing.is_empty() {
            return Ok(true);
        }
        if attempts.should_warn() {
            let causes = discovery::failures(&responses);
            tracing::warn!(
                ?missing,
                causes,
                "waiting for the other metadata nodes of cluster.members"
            );
        }
        attempts.wait().await;
    }
}

/// Starts the job of a restore that has not ended. A cluster has its restore from its first start on, or never.
pub(super) async fn start_job(
    process: &Process,
    clients: &Clients,
    meta: &Arc<Meta>,
    tasks: &Tasks,
) -> Result<()> {
    if clients.is_restoring().await {
        let engine_tasks = tasks.child();
        let keys = process.secrets.ring();
        let mut job = clients.restore_job(&process.config, keys, &engine_tasks)?;
        job.tiers = process.remotes.tiers();
        let is_responsible = responsibility(meta);
        tasks.spawn("restore objects", async move {
            job.run_in_cluster(is_responsible).await;
            shutdown::stop(&engine_tasks).await;
        });
    }
    Ok(())
}
