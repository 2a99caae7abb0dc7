//! Applies `cluster.provision_file` when a gateway has started, and whenever the file's content changes.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use cairn_access_admin::AccessAdmin;
use cairn_config::Config;
use cairn_config::toml_file::LEN_MAX;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::metrics::Gauge;
use cairn_runtime::{Metrics, SharedClock, Tasks, random, text, threads};
use cairn_s3::dialect::Dialect;

use super::{apply_without_losses, check_plan, log_warnings};
use crate::file::Plan;

/// Interval at which the file is checked. The check compares the content, because the modification time may
/// stay the same when Kubernetes replaces the file by swapping symbolic links.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Interval at which a file that failed is applied again. The cause may be in the cluster, and may go away.
const FAILURE_INTERVAL: Duration = Duration::from_secs(30);

/// Number of attempts for each step while the metadata nodes are unavailable.
const STEP_ATTEMPTS: u32 = 10;

/// Number of attempts for the whole file. Another gateway that applies the file at the same time can cause a
/// conflict, which the next attempt no longer finds.
const FILE_ATTEMPTS: u32 = 4;

/// Upper limit of the random pause between two attempts for the whole file, in milliseconds.
const PAUSE_MS_MAX: usize = 1000;

/// Provisioning file of a gateway, which is applied again within a second of each change.
pub struct WatchedFile {
    path: PathBuf,
    dialect: Dialect,
    admin: AccessAdmin,
    clock: SharedClock,
    failed: Gauge,
    /// Receiver of the error of each application, or of `None` after a success.
    report: Box<dyn Fn(Option<String>) + Send + Sync>,
}

/// Last application of the file.
struct Application {
    /// Content of the file; `None` if it could not be read.
    content: Option<String>,
    /// End of the application, on the monotonic clock.
    ended_at: Duration,
    error: Option<String>,
}

impl WatchedFile {
    /// Starts applying `cluster.provision_file`, if it is set. `report` gets the error of each application, or `None`.
    pub fn start(
        config: &Config,
        admin: AccessAdmin,
        clock: SharedClock,
        metrics: &Metrics,
        tasks: &Tasks,
        report: impl Fn(Option<String>) + Send + Sync + 'static,
    ) {
        if config.cluster.provision_file.as_os_str().is_empty() {
            return;
        }
        let file = Self {
            path: config.cluster.provision_file.clone(),
            dialect: config.s3.dialect.into(),
            admin,
            clock,
            failed: metrics.gauge("cairn_provisioning_failed", &[]),
            report: Box::new(report),
        };
        tasks.spawn_essential("provision", file.run());
    }

    /// Keeps applying the file until the future is dropped. Logs each error once.
    async fn run(self) {
        let last: Option<Application> = None;
        let job = Job::new(
            "apply the provisioning file",
            Interval::ScaledBeat(CHECK_INTERVAL),
            NoGroups,
            DiskNeed::None,
        )
        .at_once()
        .with_own_finding();
        job.repeat((self, last), |(watch, last), _| {
            Box::pin(async move {
                let content = watch.read_content().await;
                if last
                    .as_ref()
                    .is_some_and(|last| !watch.is_due(last, content.as_ref()))
                {
                    return Ok(Outcome::NotDue);
                }
                let applied = watch.apply().await;
                let error = applied.err().map(|error| format!("{error:#}"));
                watch.failed.set(i64::from(error.is_some()));
                (watch.report)(error.clone());
                let is_repeated = last
                    .as_ref()
                    .is_some_and(|last| last.content == content && last.error == error);
                let file = watch.path.display();
                match &error {
                    None => tracing::info!(%file, "applied the provisioning file"),
                    Some(_) if is_repeated => {}
                    Some(error) => tracing::error!(%error, "failed to apply the provisioning file"),
                }
                let result = error
                    .as_deref()
                    .map_or(Ok(Outcome::Done), |error| Err(error.into()));
                *last = Some(Application {
                    content,
                    ended_at: watch.clock.monotonic(),
                    error,
                });
                result
            })
        })
        .await;
    }

    fn is_due(&self, last: &Application, content: Option<&String>) -> bool {
        let age = self.clock.monotonic().saturating_sub(last.ended_at);
        last.content.as_ref() != content || (last.error.is_some() && age >= FAILURE_INTERVAL)
    }

    async fn read_content(&self) -> Option<String> {
        let path = self.path.clone();
        let reading = threads::spawn_blocking(move || text::read_file(&path, LEN_MAX));
        reading.await.ok()?.ok()
    }

    async fn apply(&self) -> Result<()> {
        let files = [self.path.clone()];
        let dialect = self.dialect;
        let plan = threads::spawn_blocking(move || Plan::read(&files, &[], dialect)).await??;
        log_warnings(&plan);
        let mut attempt = 1;
        loop {
            let applying = async {
                check_plan(&plan, &self.admin, STEP_ATTEMPTS).await?;
                let entries = &plan.declarations;
                anyhow::Ok(apply_without_losses(entries, &self.admin, STEP_ATTEMPTS).await?)
            };
            match applying.await {
                Err(_) if attempt < FILE_ATTEMPTS => attempt += 1,
                applied => return Ok(applied??),
            }
            let pause_ms = u64::try_from(random::below(PAUSE_MS_MAX)).expect("at most 1,000");
            tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        }
    }
}
