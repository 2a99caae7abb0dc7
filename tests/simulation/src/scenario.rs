//! Course of one run: a healthy start, a storm of requests and faults, a calm, and the checks.

use anyhow::{Context, Result, ensure};
use cairn_admin::scrub::ScrubStatus;
use futures::FutureExt;
use serde_json::{Value, json};

use crate::calls::{admin, eventually};
use crate::cluster::Cluster;
use crate::history::Bucket;
use crate::inspector::Inspector;
use crate::plan::Plan;
use crate::timeline::Timeline;
use crate::workload::Workload;
use crate::world::{databases, threads};
use crate::{checks, faults, flood, operator};

pub(crate) async fn run(plan: Plan) -> Result<()> {
    tracing::info!("{plan:?}");
    let cluster = Cluster::start(plan)?;
    faults::disturb_start(cluster).await?;
    let workload = Workload::prepare(cluster).await.context("start")?;
    let is_healthy = async || checks::health::check(cluster, &operator::status(cluster).await?);
    eventually(is_healthy).await.context("start")?;
    if cluster.plan.pauses_repair {
        operator::command(cluster, "repair", json!({"is_paused": true}))
            .await
            .context("start")?;
    }

    tracing::info!("the storm begins");
    let operating = async { Box::pin(operator::run(cluster)).await.context("operator") };
    tokio::try_join!(
        Box::pin(workload.run()),
        Box::pin(faults::storm(cluster)),
        Box::pin(flood::run(cluster)),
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
    eventually(async || {
        workload.clean_up().await.context("health")?;
        let inventory = inspector.inventory().await.context("health")?;
        checks::shards::check(&inventory)?;
        checks::orphans::check(&inventory)?;
        is_healthy().await
    })
    .await?;

    tracing::info!("the cluster is whole");
    for bucket in Bucket::ALL {
        check_bucket(&workload, &inspector, bucket).await?;
    }
    threads::check_names()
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

async fn check_bucket(workload: &Workload, inspector: &Inspector, bucket: Bucket) -> Result<()> {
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
    checks::listings::check(&timeline.last, &counters)
}
