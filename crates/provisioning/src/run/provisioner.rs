//! Applies provisioning files to the cluster.
//!
//! `cairn dev`, gateways and `cairn admin provision` create what is missing and update what differs.
//! Everything that the files do not mention stays as it is, so applying the same files again changes nothing.

mod watch;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use cairn_admin::{Admin, ChangeError};
use cairn_config::provisioning::{DefaultBucket, Plan};
use cairn_runtime::threads;
use cairn_s3::dialect::Dialect;
use tokio::sync::{Mutex, MutexGuard};

pub use watch::WatchedFile;

/// Interval between attempts while the metadata nodes are unavailable.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Maximum number of attempts for each step of a reload or a reset. They must give up at some point, because
/// each of them blocks the next one.
const ATTEMPTS_WHILE_RUNNING: u32 = 5;

/// Applies the provisioning files and the default buckets of `cairn dev`. Clones share their state.
#[derive(Clone)]
pub struct Provisioner {
    sources: Arc<Sources>,
    /// Contents of the files when they were last valid. The lock is held during a whole start, reload or
    /// reset, so that their steps never interleave.
    plan: Arc<Mutex<Plan>>,
}

struct Sources {
    files: Vec<PathBuf>,
    default_buckets: Vec<DefaultBucket>,
    dialect: Dialect,
}

/// Exclusive right to change the server's buckets. Reloads and resets wait until it is dropped.
pub struct ProvisionerGuard<'a> {
    plan: MutexGuard<'a, Plan>,
}

impl Provisioner {
    /// Reads the files and checks them as far as possible without a cluster. Blocks.
    ///
    /// # Errors
    /// When a file cannot be read or is invalid.
    pub fn read(
        files: Vec<PathBuf>,
        default_buckets: Vec<DefaultBucket>,
        dialect: Dialect,
    ) -> Result<Self> {
        let sources = Sources {
            files,
            default_buckets,
            dialect,
        };
        Ok(Self {
            plan: Arc::new(Mutex::new(sources.read()?)),
            sources: Arc::new(sources),
        })
    }

    /// Applies the files when the server starts. Waits indefinitely for the metadata nodes.
    ///
    /// # Errors
    /// When an entry conflicts with the existing users or buckets.
    pub async fn apply(&self, admin: &Admin) -> Result<()> {
        let plan = self.plan.lock().await;
        log_warnings(&plan);
        check(&plan, admin, u32::MAX).await?;
        apply(&plan, admin, u32::MAX).await
    }

    /// Reads the files again, applies them, and logs the outcome. If a file is invalid or conflicts with the
    /// existing users or buckets, nothing is changed, and later resets use the previous contents.
    pub async fn reload(&self, admin: &Admin) {
        let mut plan = self.plan.lock().await;
        let sources = Arc::clone(&self.sources);
        let checking = async {
            let new = threads::spawn_blocking(move || sources.read()).await??;
            log_warnings(&new);
            check(&new, admin, ATTEMPTS_WHILE_RUNNING).await?;
            anyhow::Ok(new)
        };
        match checking.await {
            Ok(new) => *plan = new,
            Err(error) => {
                let error = format!("{error:#}");
                tracing::error!(%error, "failed to reload the provisioning files; nothing was changed");
                return;
            }
        }
        match apply(&plan, admin, ATTEMPTS_WHILE_RUNNING).await {
            Ok(()) => tracing::info!(
                files = self.sources.files.len(),
                "reloaded the provisioning files"
            ),
            Err(error) => {
                let error = format!("{error:#}");
                tracing::error!(%error, "failed to apply all entries of the provisioning files");
            }
        }
    }

    /// Waits until no reload or reset is running, and blocks further ones.
    pub async fn lock(&self) -> ProvisionerGuard<'_> {
        ProvisionerGuard {
            plan: self.plan.lock().await,
        }
    }
}

impl ProvisionerGuard<'_> {
    /// Deletes all buckets with their contents, all quotas and all IAM entities, and then applies the files again without
    /// reading them anew. Returns the number of deleted buckets.
    pub async fn reset(&self, admin: &Admin) -> Result<usize> {
        let purged = retry(ATTEMPTS_WHILE_RUNNING, || admin.buckets.purge_all()).await;
        let count = purged.context("cannot delete all buckets")?;
        let cleared = retry(ATTEMPTS_WHILE_RUNNING, || admin.clear_quotas()).await;
        cleared.context("cannot remove all quotas")?;
        let purged = retry(ATTEMPTS_WHILE_RUNNING, || admin.users.purge_iam()).await;
        if purged.context("cannot delete all IAM entities")? {
            admin.users.barrier().await;
        }
        apply(&self.plan, admin, ATTEMPTS_WHILE_RUNNING).await?;
        Ok(count)
    }
}

impl Sources {
    fn read(&self) -> Result<Plan> {
        Plan::read(&self.files, &self.default_buckets, self.dialect)
    }
}

fn log_warnings(plan: &Plan) {
    for warning in &plan.warnings {
        tracing::warn!(%warning, "the provisioning file has a suspicious value");
    }
}

async fn check(plan: &Plan, admin: &Admin, attempts: u32) -> Result<()> {
    if plan.declarations.is_empty() {
        return Ok(());
    }
    let checked = retry(attempts, || admin.check(&plan.declarations)).await;
    match checked.context("cannot compare the provisioning files with the cluster")? {
        Some(rejection) => bail!(plan.describe(&rejection)),
        None => Ok(()),
    }
}

async fn apply(plan: &Plan, admin: &Admin, attempts: u32) -> Result<()> {
    let mut needs_barrier = false;
    for entry in &plan.declarations {
        let done = retry(attempts, || admin.provision(entry)).await;
        let done = done.with_context(|| format!("cannot provision {}", entry.subject()))?;
        needs_barrier |= done.needs_barrier();
    }
    if needs_barrier {
        admin.users.barrier().await;
    }
    Ok(())
}

/// Repeats a step while the metadata nodes are unavailable, at most `attempts` times in total.
async fn retry<T, F>(mut attempts: u32, step: impl Fn() -> F) -> Result<T, ChangeError>
where
    F: Future<Output = Result<T, ChangeError>>,
{
    loop {
        match Box::pin(step()).await {
            Err(ChangeError::Unavailable(_) | ChangeError::Incomplete(_)) if attempts > 1 => {}
            result => return result,
        }
        attempts -= 1;
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}
