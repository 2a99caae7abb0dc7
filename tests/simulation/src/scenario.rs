//! Course of one run: a healthy start, perhaps one illness, a storm of requests and faults, a calm, and the checks.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cairn_admin::scrub::ScrubStatus;
use futures::FutureExt;
use serde_json::{Value, json};

use crate::backups::{self, Backups};
use crate::calls::{admin, eventually};
use crate::cluster::Cluster;
use crate::faults::Fault;
use crate::history::Bucket;
use crate::inspector::Inspector;
use crate::plan::Plan;
use crate::point_reader::{self, PointContents};
use crate::timeline::Timeline;
use crate::workload::Workload;
use crate::world::{self, clock, databases, threads};
use crate::{checks, faults, flood, illness, operator};

pub(crate) async fn run(plan: Plan) -> Result<()> {
    tracing::info!("{plan:?}");
    let backups = Backups::create()?;
    let cluster = Cluster::start(plan)?;
    tokio::select! {
        biased;
        Err(error) = backups.watch(cluster) => Err(error).context("points"),
        result = Box::pin(take_course(cluster, &backups)) => result,
    }
}

async fn take_course(cluster: &'static Cluster, backups: &Backups) -> Result<()> {
    faults::disturb_start(cluster).await?;
    let workload = Workload::prepare(cluster).await.context("start")?;
    let is_healthy = async || checks::health::check(cluster, &operator::status(cluster).await?);
    eventually(is_healthy).await.context("start")?;
    Box::pin(illness::run_alone(cluster, &workload)).await?;
    if cluster.plan.pauses_repair {
        operator::command(cluster, "repair", json!({"is_paused": true}))
            .await
            .context("start")?;
    }

    tracing::info!("the storm begins");
    let storm = world::elapsed()..world::elapsed() + cluster.plan.storm;
    let operating = async {
        Box::pin(operator::run(cluster, &workload))
            .await
            .context("operator")
    };
    tokio::try_join!(
        Box::pin(workload.run()),
        Box::pin(faults::storm(cluster)),
        Box::pin(flood::run(cluster)),
        Box::pin(backups::storm(cluster)),
        operator::meddle(cluster).map(Ok),
        operating
    )?;

    tracing::info!("the calm begins");
    if cluster
        .plan
        .faults
        .iter()
        .any(|fault| fault.destroys_data())
    {
        scrub(cluster).await.context("health")?;
    }
    let inspector = eventually(async || Inspector::connect(cluster).await)
        .await
        .context("health")?;
    if cluster.plan.pauses_repair {
        eventually(async || {
            checks::shards::check_before_repair(&inspector.inventory().await.context("health")?)
        })
        .await?;
        operator::command(cluster, "repair", json!({"is_paused": false}))
            .await
            .context("operator")?;
    }
    cluster.await_pings().await;
    Box::pin(backups::make_one(cluster))
        .await
        .context("points")?;
    eventually(async || {
        workload.clean_up().await.context("health")?;
        let inventory = inspector.inventory().await.context("health")?;
        checks::shards::check(&inventory)?;
        checks::orphans::check(&inventory)?;
        if cluster.plan.faults.contains(&Fault::MachineCrash) {
            checks::shards::check_fallbacks_are_gone(&inventory)?;
        }
        is_healthy().await
    })
    .await?;

    tracing::info!("the cluster is whole");
    let points = Box::pin(read_points(backups, &inspector, storm)).await?;
    for bucket in Bucket::ALL {
        check_bucket(&workload, &inspector, bucket, &points).await?;
    }
    threads::check_names()
}

/// Reads every point that the backup has had, and checks its blobs.
async fn read_points(
    backups: &Backups,
    inspector: &Inspector,
    storm: Range<Duration>,
) -> Result<Vec<PointContents>> {
    let points = point_reader::read_all(&inspector.meta, &backups.finish()?).await;
    let points = points.context("points")?;
    for point in &points {
        let instant = clock::times_of_reading(point.time_ms);
        let is_from_storm = instant.is_some_and(|instant| storm.contains(instant.start()));
        tracing::info!(
            versions = point.versions.values().map(Vec::len).sum::<usize>(),
            missing_blobs = point.missing_blobs.len(),
            "read the point {}, from {} the storm",
            point.number,
            if is_from_storm { "within" } else { "outside" }
        );
    }
    checks::points::check_blobs(&points)?;
    Ok(points)
}

/// Verifies all disks, because nothing else finds damage that no client reads.
async fn scrub(cluster: &Cluster) -> Result<()> {
    // The scrub of the metadata reads RocksDB's files.
    databases::settle()?;
    operator::command(cluster, "change-scrub", json!({"start": {}})).await?;
    eventually(async || {
        let status: ScrubStatus =
            serde_json::from_str(&admin(cluster, "scrub", &Value::Null).await?)?;
        let has_ended = status
            .requested_ms
            .is_some_and(|at| status.remaining(at).is_none());
        ensure!(has_ended, "the scrub has not ended");
        ensure!(
            !status.has_problems(),
            "the scrub has damage or unreachable nodes left"
        );
        Ok(())
    })
    .await
}

async fn check_bucket(
    workload: &Workload,
    inspector: &Inspector,
    bucket: Bucket,
    points: &[PointContents],
) -> Result<()> {
    workload.write_once_more(bucket).await.context("health")?;
    let calm_from = workload.history.borrow().last().map_or(0, |last| last.end);
    workload
        .read_everything(bucket)
        .await
        .context("acknowledged")?;
    let (feed, counters) = inspector.bucket(bucket).await?;
    let history = workload.history.borrow();
    let consumed = workload
        .consumed
        .borrow_mut()
        .remove(&bucket)
        .unwrap_or_default();
    let timeline = Timeline::new(bucket, &history, feed)?;
    checks::refused::check(&timeline)?;
    checks::feed::check(&timeline, &consumed.changes)?;
    checks::acknowledged::check(&timeline, calm_from)?;
    checks::locks::check(&timeline)?;
    checks::linearizable::check(&timeline)?;
    for point in points {
        checks::points::check(&timeline, point)?;
    }
    checks::listings::check(&timeline.last, &counters)
}
