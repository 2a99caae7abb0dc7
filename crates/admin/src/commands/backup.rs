//! `cairn admin backup`: shows the backup, and requests new ones and checks. With `backup.destination`, the commands
//! concern the backup of everything, and otherwise that of the metadata.

use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_admin_api::backup::{
    BackupCall, DrillRequest, DrillStep, PointList, PointsRequest, PruneOrder, PruneRequest,
    PruneReview,
};
use cairn_admin_api::status::{BackupGapKind, FindingKind, FullBackup};
use cairn_admin_api::units::Time;
use cairn_census::backup_places::{BackupPlaces, KnownPlace};
use cairn_census::deletion::{Evidence, Hold, Item, StoreTime};
use cairn_census::tiers::TierState;
use cairn_cluster_client::WorkRecords;
use cairn_status::inspect::backup::history::{NO_BACKUP_WHILE_QUIET, follows_from_quiet};
use cairn_status::inspect::backup::metadata::{Backup, NO_BACKUP, writer};
use cairn_status::inspect::backup::{everything, gaps, places, views};
use cairn_status::inspect::metadata::query::query_meta_nodes;
use cairn_status::inspect::metadata::report::MetadataReport;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::Admin;
use crate::manage::ClusterManager;

/// Path of the endpoint that returns a [`Backup`].
pub const STATUS_PATH: &str = "/admin/v1/backup";

/// Path of the endpoint that takes a [`BackupRequest`] and returns a [`Backup`] at once.
pub const REQUEST_PATH: &str = "/admin/v1/request-backup";

/// Timeout for the records of the cold tiers, which need a leader.
const TIERS_TIMEOUT: Duration = Duration::from_secs(1);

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
    let mut metadata = query(manager).await;
    // A requested backup ends with a look of its own, and its progress is polled often.
    if views::combine(&metadata).is_some_and(|full| !full.is_requested() && !full.is_pruning) {
        look(manager, &BackupCall::Look).await;
        metadata = query(manager).await;
    }
    let mut backup = describe(manager, &metadata).await;
    if let Some(mut known) = places::read(&manager.meta).await {
        places::assume_destination(&mut known, &metadata);
        let lost = places::check_destination(&known, &metadata);
        backup.findings.extend(lost);
        backup.former_places = known.former;
    }
    if manager.topology.current().controls().is_quiet && backup.is_of_everything {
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
    if views::combine(&query(manager).await).is_some() {
        look(manager, &BackupCall::Resume).await;
    }
}

/// Sends a call that looks at the place, and waits briefly for its end. A failure leaves that to the regular looks.
async fn look(manager: &ClusterManager, call: &BackupCall) {
    drop(tokio::time::timeout(LOOK_TIMEOUT, manager.call_backup::<()>(call)).await);
}

async fn query(manager: &ClusterManager) -> MetadataReport {
    query_meta_nodes(&manager.meta, &manager.topology.current()).await
}

/// Describes the backup of everything if there is one, and else that of the metadata.
async fn describe(manager: &ClusterManager, metadata: &MetadataReport) -> Backup {
    let full = views::combine(metadata);
    let layout = manager.topology.current();
    let mut not_covered = gaps::find(&layout, metadata, full.as_ref());
    let records = WorkRecords::new(manager.meta.clone());
    if full.is_some()
        && let Ok(Ok(tiers)) = tokio::time::timeout(TIERS_TIMEOUT, TierState::load(&records)).await
    {
        gaps::add_compared_tiers(&mut not_covered, &layout, &tiers);
    }
    let backup = match full {
        Some(full) => {
            let mut kinds = not_covered.iter().map(|gap| gap.kind.known());
            let has_tiers = kinds.any(|kind| kind == Some(BackupGapKind::ColdTiers));
            of_everything(manager, metadata, full, has_tiers)
        }
        None => with_scope(manager, Backup::of(metadata)),
    };
    Backup {
        not_covered,
        ..backup
    }
}

/// Points out that this is not the backup of everything, which the same commands make with `backup.destination`.
fn with_scope(manager: &ClusterManager, mut backup: Backup) -> Backup {
    if manager
        .server()
        .is_some_and(|server| server.mode.advises_full_backup())
    {
        let scope = "this server, without objects: set backup.destination to back them up";
        backup.node = backup.node.map(|_| scope.to_owned());
    }
    backup
}

fn of_everything(
    manager: &ClusterManager,
    metadata: &MetadataReport,
    full: FullBackup,
    has_tiers: bool,
) -> Backup {
    let now_ms = manager.meta.clock().now().as_millis();
    let is_requested = full.is_requested();
    let mut findings = views::check(metadata);
    // A leader without the setting never begins.
    let may_begin = findings.is_empty() || full.node.is_some();
    findings.extend(everything::check_state(&full, now_ms));
    let scope = match (full.restorable_ms, full.lack()) {
        (None, _) => String::new(),
        (Some(_), None) if has_tiers => ", with all objects outside cold tiers".to_owned(),
        (Some(_), None) => ", with all objects".to_owned(),
        (Some(_), Some(lack)) => format!(", without {lack}"),
    };
    let writer = match manager.server {
        Some(_) => Some("this server"),
        None => full.node.as_deref(),
    };
    Backup {
        findings,
        free_bytes: full.free_bytes(),
        full_in_ms: full.full_in_ms(),
        is_of_everything: true,
        is_starting: may_begin
            && full.compared_ms.is_none()
            && !full.is_quiet
            && full.obstacle.is_none(),
        node: writer.map(|writer| format!("{writer}{scope}")),
        location: Some(full.location),
        now_ms,
        restorable_ms: full.restorable_ms,
        snapshot_ms: full.restorable_ms,
        snapshot_bytes: full.len_bytes,
        verified_ms: full.verified_ms,
        read_back: full.read_back,
        activity: full.activity,
        activity_bytes: full.activity_bytes,
        activity_total_bytes: full.activity_total_bytes,
        time_left_ms: full.time_left_ms,
        mended_ms: full.mended_ms,
        locked_until_ms: full.locked_until_ms,
        retention_ms: full.retention_ms,
        keep: full.keep,
        space: full.space,
        shortening_makes_room: full.shortening_makes_room,
        is_pruning: full.is_pruning,
        pruning_error: full.pruning_error,
        requested_ms: Some(full.requested_ms).filter(|time| *time > 0),
        is_requested,
        request_error: full.error.filter(|_| !is_requested),
        ..Backup::default()
    }
}

/// Passes a request to the node that writes the backup.
pub(crate) async fn request(admin: &Admin, body: BackupRequest) -> Result<Backup, ChangeError> {
    let is_quiet = admin.manager.layout().await?.controls().is_quiet;
    if is_quiet && show(admin).await?.is_of_everything {
        return Err(ChangeError::refused(NO_BACKUP_WHILE_QUIET));
    }
    // A request that arrives twice causes at most one more backup.
    repeat_during_election(admin, || try_request(&admin.manager, body)).await
}

/// Repeats a request until a node serves it, for `REQUEST_TIMEOUT` at most. It may be served more than once.
pub(super) async fn repeat_during_election<T, F: Future<Output = Result<T, ChangeError>>>(
    admin: &Admin,
    attempt: impl Fn() -> F,
) -> Result<T, ChangeError> {
    let clock = admin.manager.meta.clock();
    let deadline = clock.monotonic() + REQUEST_TIMEOUT;
    loop {
        match attempt().await {
            Err(error) if is_temporary(&error) && clock.monotonic() < deadline => {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            result => return result,
        }
    }
}

const fn is_temporary(error: &ChangeError) -> bool {
    matches!(
        error,
        ChangeError::Unavailable(_) | ChangeError::Incomplete(_)
    )
}

async fn try_request(manager: &ClusterManager, body: BackupRequest) -> Result<Backup, ChangeError> {
    let metadata = query_meta_nodes(&manager.meta, &*manager.layout().await?).await;
    let requested_ms = if views::combine(&metadata).is_some() {
        let verifies = body.is_verify_only;
        let call = BackupCall::Request { verifies };
        manager.call_backup(&call).await?
    } else {
        request_snapshot(manager, &metadata, body).await?
    };
    Ok(Backup {
        requested_ms: Some(requested_ms),
        is_requested: true,
        request_error: None,
        // The request causes a new attempt.
        log_error: None,
        ..describe(manager, &metadata).await
    })
}

/// Passes a request to the backup of the metadata, and returns its time.
async fn request_snapshot(
    manager: &ClusterManager,
    metadata: &MetadataReport,
    body: BackupRequest,
) -> Result<u64, ChangeError> {
    if metadata.nodes().iter().all(|node| node.backup.is_none()) {
        return Err(ChangeError::refused(NO_BACKUP));
    }
    let node = writer(metadata).and_then(|(index, _)| metadata.nodes().get(index));
    let reason = "no metadata node writes the backup at present: see `cairn admin backup`";
    let node = node.ok_or_else(|| ChangeError::Unavailable(reason.to_owned()))?;
    let requested = manager
        .meta
        .request_backup(node.id, body.is_verify_only)
        .await;
    requested.map_err(|error| ChangeError::Unavailable(error.to_string()))
}

/// Plans, starts or follows a drill.
pub(crate) async fn drill(admin: &Admin, request: DrillRequest) -> Result<DrillStep, ChangeError> {
    let call = BackupCall::Drill(request);
    repeat_during_election(admin, || admin.manager.call_backup(&call)).await
}

/// Returns a page of points, and compares their files with the place.
pub(crate) async fn points(
    admin: &Admin,
    request: PointsRequest,
) -> Result<PointList, ChangeError> {
    read(admin, &BackupCall::Points(request)).await
}

/// Returns the points that `forget` or `prune` would delete.
pub(crate) async fn review_pruning(
    admin: &Admin,
    request: PruneRequest,
) -> Result<PruneReview, ChangeError> {
    read(admin, &BackupCall::ReviewPruning(request)).await
}

/// Passes an order to delete points to the node that writes the backup.
pub(crate) async fn prune(admin: &Admin, order: PruneOrder) -> Result<(), ChangeError> {
    if let Some(location) = &order.former_place {
        return forget_place(&admin.manager, location, &order.points).await;
    }
    let call = BackupCall::Prune(order);
    repeat_during_election(admin, || admin.manager.call_backup(&call)).await
}

/// Stores the place that only the record of the last point names. A leader of the previous release would overwrite that
/// record at its next destination.
pub(super) async fn remember_place(manager: &ClusterManager) -> Result<(), ChangeError> {
    let records = WorkRecords::new(manager.meta.clone());
    let known = BackupPlaces::load(&records).await?;
    if !known.is_stored() && known.present.is_some() {
        known.store(&records).await?;
    }
    Ok(())
}

/// Gives up the points at a former place, unless they are locked. Needs no destination, and touches no place.
async fn forget_place(
    manager: &ClusterManager,
    location: &str,
    newest_points: &[u64],
) -> Result<(), ChangeError> {
    let records = WorkRecords::new(manager.meta.clone());
    let mut known = BackupPlaces::load(&records).await?;
    places::assume_destination(&mut known, &query(manager).await);
    let is_named = |place: &mut KnownPlace| {
        place.is_at(location)
            && (newest_points.is_empty() || newest_points.contains(&place.newest_point))
    };
    let named: Vec<KnownPlace> = known.former.extract_if(.., is_named).collect();
    let Some(locked_until_ms) = named.iter().map(KnownPlace::end_of_locks_ms).max() else {
        let reason = "the backup has no such former place: `cairn admin backup` lists them";
        return Err(ChangeError::NoSuch(reason.to_owned()));
    };
    let layout = manager.layout().await?;
    let evidence = Evidence {
        time: StoreTime::read(&manager.meta, &layout.topology().data_groups).await,
        ..Evidence::default()
    };
    let points = Item::Point {
        expiry_ms: 0,
        locked_until_ms,
    };
    evidence.may_go(points).map_err(|hold| match hold {
        Hold::Unknown => ChangeError::Unavailable(
            "nothing was changed, because a metadata group does not reply".to_owned(),
        ),
        _ if named.iter().any(|place| place.has_unread_locks) => ChangeError::Refused(format!(
            "nothing was changed: the locks there were never read, so they count until {}. To have them read, make \
             that place backup.destination once more",
            Time(locked_until_ms.unwrap_or(0))
        )),
        Hold::NotDue | Hold::Places(_) => ChangeError::Refused(format!(
            "nothing was changed: the points there are locked until {}",
            Time(locked_until_ms.unwrap_or(0))
        )),
    })?;
    known.store(&records).await?;
    tracing::info!(location, "an operator gave up a former place of the backup");
    Ok(())
}

/// Sends a call that changes nothing, so that its outcome is never unknown.
async fn read<T: DeserializeOwned>(admin: &Admin, call: &BackupCall) -> Result<T, ChangeError> {
    match admin.manager.call_backup(call).await {
        Err(ChangeError::Incomplete(reason)) => Err(ChangeError::Unavailable(reason)),
        result => result,
    }
}
