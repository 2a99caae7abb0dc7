//! `cairn admin backup`: shows the backup of the metadata, and requests snapshots and trial restores. On a
//! single server with `backup.url`, the commands concern the backup of everything.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Admin;
use crate::inspect::backup::everything;
use crate::inspect::backup::history::{NO_BACKUP_WHILE_QUIET, follows_from_quiet};
use crate::inspect::backup::metadata::writer;
pub use crate::inspect::backup::metadata::{Backup, NO_BACKUP};
use crate::inspect::metadata::query::query_meta_nodes;
use crate::manage::ClusterManager;
use crate::model::error::ChangeError;
use crate::model::status::{FindingKind, FullBackup, ServerStatus};

/// Path of the endpoint that returns a [`Backup`].
pub const STATUS_PATH: &str = "/admin/v1/backup";

/// Path of the endpoint that takes a [`BackupRequest`] and returns a [`Backup`] at once.
pub const REQUEST_PATH: &str = "/admin/v1/request-backup";

/// Time for which a request is repeated. After a start or an election, no node writes the backup for a moment.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Pause before a request is repeated.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Time for which a report waits for a look at the place. After it, the report shows the result of the last look.
const LOOK_TIMEOUT: Duration = Duration::from_secs(3);

/// Request for a new snapshot, or for a trial restore alone.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BackupRequest {
    /// Whether no new snapshot is taken before the trial restore.
    pub is_verify_only: bool,
}

/// Returns the state of the backup. Needs no leader.
pub(crate) async fn show(admin: &Admin) -> Result<Backup, ChangeError> {
    let manager = &admin.manager;
    let (of_metadata, full) = futures::join!(of_metadata(manager), look_at_place(manager));
    let mut backup = match full {
        Some(full) => of_everything(full, of_metadata, manager.meta.clock().now().as_millis()),
        None => of_metadata,
    };
    if admin.manager.topology.current().controls().is_quiet
        && backup.location.is_some()
        && !backup.is_on_disks
    {
        backup
            .findings
            .retain(|finding| !follows_from_quiet(finding));
        backup
            .findings
            .push(FindingKind::Quiet.about_store(NO_BACKUP_WHILE_QUIET));
    }
    Ok(backup)
}

/// Looks at the place again, and repeats a failed attempt, after an operator has removed an obstacle.
pub(super) async fn resume(manager: &ClusterManager) {
    if let Some(server) = &manager.server {
        look_at_place(manager).await;
        server.send_modify(|server| {
            if let Some(full) = &mut server.backup {
                full.repeat_failed(manager.meta.clock().now().as_millis());
            }
        });
        return;
    }
    let backup = of_metadata(manager).await;
    if !backup.is_on_disks && backup.log_error.is_some() {
        let is_verify_only = true;
        // Without the request, the writer tries again within its interval.
        let _ = try_request(manager, BackupRequest { is_verify_only }).await;
    }
}

/// Returns the state of the backup of everything after a new look at its place; `None` if there is no such backup.
async fn look_at_place(manager: &ClusterManager) -> Option<FullBackup> {
    let server = manager.server.as_ref()?;
    let mut ticket = 0;
    server.send_modify(|server| {
        // A requested backup ends with a look of its own, and its progress is polled often.
        let backup = server.backup.as_mut();
        if let Some(full) = backup.filter(|full| full.requested_ms == full.served_ms) {
            full.looks_requested += 1;
            ticket = full.looks_requested;
        }
    });
    let is_served = |server: &ServerStatus| {
        let mut backup = server.backup.iter();
        backup.all(|full| full.looks_served >= ticket)
    };
    let mut changes = server.subscribe();
    drop(tokio::time::timeout(LOOK_TIMEOUT, changes.wait_for(is_served)).await);
    manager.server()?.backup
}

async fn of_metadata(manager: &ClusterManager) -> Backup {
    let metadata = query_meta_nodes(&manager.meta, &manager.topology.current()).await;
    with_scope(manager, Backup::of(&metadata))
}

/// Returns whether the metadata is not backed up because the store is quiet. Moves and new groups then wait.
pub(crate) async fn is_held_back(manager: &ClusterManager) -> bool {
    if !manager.topology.current().controls().is_quiet {
        return false;
    }
    let backup = of_metadata(manager).await;
    backup.location.is_some() && !backup.is_on_disks
}

/// Points out that this is not the backup of everything, which the same commands make with `backup.url`.
fn with_scope(manager: &ClusterManager, mut backup: Backup) -> Backup {
    if manager
        .server()
        .is_some_and(|server| server.mode.advises_full_backup())
    {
        let scope = "this server, without objects: set backup.url to back them up";
        backup.node = backup.node.map(|_| scope.to_owned());
    }
    backup
}

/// Describes the backup of everything, with the findings of the metadata's backup, on which it builds.
fn of_everything(full: FullBackup, mut of_metadata: Backup, now_ms: u64) -> Backup {
    let is_requested = full.requested_ms > full.served_ms;
    let mut findings = everything::check_state(&full, now_ms);
    of_metadata.ignore_weak_files();
    findings.append(&mut of_metadata.findings);
    let scope = match (full.restorable_ms, full.lack()) {
        (None, _) => String::new(),
        (Some(_), None) => ", with all objects".to_owned(),
        (Some(_), Some(lack)) => format!(", without {lack}"),
    };
    Backup {
        findings,
        location: Some(full.location),
        is_of_everything: true,
        node: Some(format!("this server{scope}")),
        now_ms,
        restorable_ms: full.restorable_ms,
        snapshot_ms: full.restorable_ms,
        snapshot_bytes: full.len_bytes,
        verified_ms: full.verified_ms,
        activity: full.activity,
        activity_bytes: full.activity_bytes,
        activity_total_bytes: full.activity_total_bytes,
        mended_ms: full.mended_ms,
        requested_ms: Some(full.requested_ms).filter(|time| *time > 0),
        is_requested,
        request_error: full.error.filter(|_| !is_requested),
        ..Backup::default()
    }
}

/// Passes a request to the node that writes the backup.
pub(crate) async fn request(admin: &Admin, body: BackupRequest) -> Result<Backup, ChangeError> {
    if admin.manager.layout().await?.controls().is_quiet {
        let backup = show(admin).await?;
        if backup.location.is_some() && !backup.is_on_disks {
            return Err(ChangeError::refused(NO_BACKUP_WHILE_QUIET));
        }
    }
    let clock = admin.manager.meta.clock();
    if let Some(server) = admin
        .manager
        .server
        .as_ref()
        .filter(|server| server.borrow().backup.is_some())
    {
        // The backup of everything needs that of the metadata, which some failures leave waiting for a request.
        if of_metadata(&admin.manager).await.log_error.is_some() {
            try_request(&admin.manager, body).await?;
        }
        server.send_modify(|server| {
            if let Some(full) = &mut server.backup {
                full.request(clock.now().as_millis());
                if body.is_verify_only {
                    full.check_requested_ms = full.requested_ms;
                }
            }
        });
        return show(admin).await;
    }
    let deadline = clock.monotonic() + REQUEST_TIMEOUT;
    loop {
        match try_request(&admin.manager, body).await {
            Err(ChangeError::Unavailable(_)) if clock.monotonic() < deadline => {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            result => return result,
        }
    }
}

async fn try_request(manager: &ClusterManager, body: BackupRequest) -> Result<Backup, ChangeError> {
    let metadata = query_meta_nodes(&manager.meta, &*manager.layout().await?).await;
    if metadata.nodes().iter().all(|node| node.backup.is_none()) {
        return Err(ChangeError::refused(NO_BACKUP));
    }
    let node = writer(&metadata).and_then(|(index, _)| metadata.nodes().get(index));
    let reason = "no metadata node writes the backup at present: see `cairn admin backup`";
    let node = node.ok_or_else(|| ChangeError::Unavailable(reason.to_owned()))?;
    let requested = manager
        .meta
        .request_backup(node.id, body.is_verify_only)
        .await;
    let requested_ms = requested.map_err(|error| ChangeError::Unavailable(error.to_string()))?;
    Ok(Backup {
        requested_ms: Some(requested_ms),
        is_requested: true,
        request_error: None,
        // The request causes a new attempt.
        log_error: None,
        ..with_scope(manager, Backup::of(&metadata))
    })
}
