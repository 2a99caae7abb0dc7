//! `cairn admin convert`: requests, cancels and shows the re-encoding of buckets to the pools of their
//! objects' storage classes.

use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_census::conversion::{self, Conversions};
pub use cairn_census::conversion::{Amount, Conversion, ConversionState};
use cairn_census::planning::{self, PlanningError};
use cairn_census::profiles;
use cairn_cluster_client::reports::Role;
use cairn_cluster_client::{Blobs, Buckets, QueryError, Reports, WorkRecords};
use cairn_master_key::reports_of;
use cairn_status::inspect::redundancy::profile::ProfileOrigin;
use cairn_types::cluster::Profile;
use cairn_types::id::BlobId;
use cairn_types::name::BucketName;
use cairn_types::namespace::Refusal;
use serde::{Deserialize, Serialize};

use super::Admin;
use crate::manage::ClusterManager;

/// Path that returns a [`ConvertReport`] with all conversions.
pub const LIST_PATH: &str = "/admin/v1/conversions";

/// Path that takes a [`ConvertRequest`], and returns a [`ConvertReport`] with the affected conversions.
pub const PATH: &str = "/admin/v1/convert";

/// Maximum number of conversions that are requested and not finished.
const MAX_UNFINISHED: usize = 100;

/// Time after which a dry run stops counting, so that the response arrives before the client's timeout.
const COUNT_TIMEOUT: Duration = Duration::from_mins(1);

/// Request concerning the conversion of one bucket or of all.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConvertRequest {
    /// Name of the bucket; `None` for all buckets.
    pub bucket: Option<String>,
    /// Action to take.
    pub action: ConvertAction,
    /// Profile that the write pool gets before a conversion of all buckets starts.
    pub profile: Option<String>,
}

/// Action of a [`ConvertRequest`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ConvertAction {
    /// Starts a conversion, unless the same one is unfinished.
    Start,
    /// Only counts the blobs. The state of the result is `counting` if the time did not suffice for all.
    DryRun,
    /// Cancels the bucket's unfinished conversion, or all unfinished conversions.
    Cancel,
}

/// Conversions, in the format of `cairn admin convert --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConvertReport {
    /// Profile of the write pool, such as `4+2`; empty if there is no write pool yet.
    pub profile: String,
    /// Whether storage classes are mapped to pools, which take the place of the write pool for their objects.
    pub has_class_pools: bool,
    /// Finished conversions, oldest first, and then the others in the order in which they run.
    pub conversions: Vec<Conversion>,
}

/// Returns the unfinished and the latest finished conversions.
pub(crate) async fn list(admin: &Admin) -> Result<ConvertReport, ChangeError> {
    let manager = &admin.manager;
    let all = Conversions::load(&WorkRecords::new(manager.meta.clone())).await?;
    let unfinished = all.unfinished();
    report(manager, [all.journal.finished, unfinished].concat()).await
}

/// Starts, counts or cancels a conversion.
pub(crate) async fn run(
    admin: &Admin,
    request: ConvertRequest,
) -> Result<ConvertReport, ChangeError> {
    let manager = &admin.manager;
    if let Some(profile) = &request.profile {
        if request.action != ConvertAction::Start || request.bucket.is_some() {
            return Err(ChangeError::refused(
                "a profile can be given only to start the conversion of all buckets",
            ));
        }
        let profile = Profile::parse(profile).map_err(ChangeError::refused)?;
        Box::pin(select_profile(admin, profile)).await?;
    }
    let conversions = match request.action {
        ConvertAction::Start => {
            vec![start(manager, describe(manager, request.bucket).await?).await?]
        }
        ConvertAction::DryRun => {
            vec![count(manager, describe(manager, request.bucket).await?).await?]
        }
        ConvertAction::Cancel => cancel(manager, request.bucket).await?,
    };
    report(manager, conversions).await
}

/// Gives the write pool the profile that the status offers. The planner keeps that one, but might undo any other.
async fn select_profile(admin: &Admin, profile: Profile) -> Result<(), ChangeError> {
    let manager = &admin.manager;
    let layout = manager.layout().await?;
    let Some(pool) = layout.pool(layout.topology().write_pool) else {
        return Err(ChangeError::refused("no pool accepts writes yet"));
    };
    if pool.profile == profile {
        return Ok(());
    }
    if manager.server.is_some() {
        return Err(ChangeError::refused(
            "the profile of a single server follows its disks: to choose another, start the server with --profile",
        ));
    }
    let list = Reports::new(manager.meta.clone()).list().await;
    match ProfileOrigin::of(&reports_of(&list.unwrap_or_default(), Role::Meta)) {
        Some(ProfileOrigin::Automatic) => {}
        Some(ProfileOrigin::Setting) => {
            return Err(ChangeError::Refused(format!(
                "the setting pool.profile determines the profile: set it to {profile} on all metadata nodes, and restart them"
            )));
        }
        None => {
            return Err(ChangeError::refused(
                "a metadata node has not reported its settings: repeat the command in 10 seconds",
            ));
        }
    }
    manager.shards.recheck_unwritable().await;
    let present = planning::present_disks(&layout, &manager.shards);
    let offered = profiles::improvement(&layout, &present).map(|found| found.better.profile);
    if offered != Some(profile) {
        let remark = match offered {
            Some(offered) => format!(", but {offered}"),
            None => ": no profile is better for the disks that accept writes now".to_owned(),
        };
        return Err(ChangeError::Refused(format!(
            "the status does not offer {profile} in place of {}{remark}. To choose freely, set pool.profile on all \
             metadata nodes",
            pool.profile
        )));
    }
    let meta = &manager.meta;
    match planning::ensure_pool(meta, &manager.topology, profile, pool.cell_len, &present).await {
        Ok(_) => {
            tracing::info!(%profile, "selected the profile for new objects");
            Ok(())
        }
        Err(PlanningError::Change(error)) => Err(error.into()),
        Err(error) => Err(ChangeError::Incomplete(format!(
            "the profile may not have changed: {error}; repeat the command"
        ))),
    }
}

/// Returns a conversion without id or progress for a bucket that must exist, or for all buckets.
async fn describe(
    manager: &ClusterManager,
    bucket: Option<String>,
) -> Result<Conversion, ChangeError> {
    let Some(bucket) = bucket else {
        return Ok(Conversion::default());
    };
    let missing = || ChangeError::NoSuch(format!("bucket {bucket:?} does not exist"));
    let name = BucketName::parse(&bucket).map_err(|_| missing())?;
    let entry = match Buckets::new(manager.meta.clone()).fetch(&name).await {
        Err(QueryError::Refused(Refusal::NoSuchBucket)) => return Err(missing()),
        entry => entry?.value,
    };
    Ok(Conversion {
        bucket: Some(bucket),
        bucket_id: Some(entry.bucket.get()),
        ..Conversion::default()
    })
}

async fn start(manager: &ClusterManager, mut new: Conversion) -> Result<Conversion, ChangeError> {
    let records = WorkRecords::new(manager.meta.clone());
    let unfinished = Conversions::load(&records).await?.unfinished();
    if let Some(same) = unfinished.iter().find(|one| one.bucket_id == new.bucket_id) {
        if same.is_automatic {
            // The operator takes the conversion over, so that it waits for nothing else than any other.
            new.id.clone_from(&same.id);
            new.request(&records).await?;
        }
        return Ok(Conversion {
            is_automatic: false,
            ..same.clone()
        });
    }
    if unfinished.len() >= MAX_UNFINISHED {
        return Err(ChangeError::Refused(format!(
            "{MAX_UNFINISHED} conversions are waiting already: wait for them, or cancel them and use --all"
        )));
    }
    new.id = Conversion::new_id(manager.meta.clock().now());
    new.request(&records).await?;
    Ok(new)
}

async fn count(manager: &ClusterManager, mut job: Conversion) -> Result<Conversion, ChangeError> {
    let layout = manager.layout().await?;
    let blobs = Blobs::new(manager.meta.clone());
    let clock = manager.meta.clock();
    let deadline = clock.monotonic() + COUNT_TIMEOUT;
    let mut next = Some(BlobId::from_bits(0));
    while let Some(from) = next {
        if clock.monotonic() >= deadline {
            job.state = ConversionState::Counting;
            break;
        }
        next = job.count_page(&blobs, &layout, from).await?;
    }
    Ok(job)
}

/// Cancels by name, so that the conversion of a bucket that was deleted can be cancelled too.
async fn cancel(
    manager: &ClusterManager,
    bucket: Option<String>,
) -> Result<Vec<Conversion>, ChangeError> {
    let records = WorkRecords::new(manager.meta.clone());
    let mut cancelled = Conversions::load(&records).await?.unfinished();
    cancelled.retain(|one| bucket.is_none() || one.bucket == bucket);
    for one in &mut cancelled {
        one.withdraw(&records).await?;
        one.state = ConversionState::Cancelled;
    }
    Ok(cancelled)
}

/// Adds the write pool's profile, and the present obstacle to the conversions that it holds up.
async fn report(
    manager: &ClusterManager,
    mut conversions: Vec<Conversion>,
) -> Result<ConvertReport, ChangeError> {
    // The cached topology serves if the refresh fails: by now the request may have had its effect.
    let layout = manager.layout().await;
    let layout = layout.unwrap_or_else(|_| manager.topology.current());
    if let Some(obstacle) = conversion::obstacle(&layout, &manager.shards) {
        let running = conversions.iter_mut();
        for one in running.filter(|one| one.state == ConversionState::Converting) {
            one.note.clone_from(&obstacle);
        }
    }
    let pool = layout.pool(layout.topology().write_pool);
    Ok(ConvertReport {
        profile: pool.map_or_default(|pool| pool.profile.to_string()),
        has_class_pools: layout.written_pools().len() > 1,
        conversions,
    })
}
