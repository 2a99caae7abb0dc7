//! Applies the files and the default buckets of a single server: at its start, after SIGHUP, and after a reset.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use cairn_access_admin::AccessAdmin;
use cairn_config::values::DefaultBucket;
use cairn_runtime::threads;
use cairn_s3::dialect::Dialect;
use futures::future::BoxFuture;
use tokio::sync::{Mutex, MutexGuard};

use super::{MissingConsent, StepError, apply_without_losses, check_plan, log_warnings, retry};
use crate::apply::preview::{Effect, preview};
use crate::document::FileError;
use crate::file::Plan;

/// Maximum number of attempts for each step of a reload or a reset. A reload or a reset must give up at some
/// point, because it blocks the next one.
const ATTEMPTS_WHILE_RUNNING: u32 = 5;

/// Interval at which a file that is not in effect is compared with the store again.
const REVIEW_INTERVAL: Duration = Duration::from_secs(10);

/// Applies the provisioning files and the default buckets of `cairn serve` and `cairn dev`. Clones share their state.
#[derive(Clone)]
pub struct Provisioner {
    sources: Arc<Sources>,
    /// Contents of the files when they were last valid. The lock is held during a whole start, reload or
    /// reset, so that their steps never interleave.
    plan: Arc<Mutex<Plan>>,
    /// Reason why the store does not match the files since the last start or reload.
    fault: Arc<cairn_runtime::Mutex<Option<String>>>,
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
    ) -> Result<Self, FileError> {
        let sources = Sources {
            files,
            default_buckets,
            dialect,
        };
        Ok(Self {
            plan: Arc::new(Mutex::new(sources.read()?)),
            sources: Arc::new(sources),
            fault: Arc::default(),
        })
    }

    /// Whether there is a file that [`reload`](Self::reload) would read.
    pub fn has_files(&self) -> bool {
        !self.sources.files.is_empty()
    }

    /// Applies the files when the server starts. Waits indefinitely for the metadata nodes. A change that needs consent
    /// is a fault and no error, because an operator can consent only to a running server.
    ///
    /// # Errors
    /// When an entry conflicts with the existing users or buckets.
    pub fn apply<'a>(&'a self, admin: &'a AccessAdmin) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let plan = self.plan.lock().await;
            log_warnings(&plan);
            check_plan(&plan, admin, u32::MAX).await?;
            let fault = log_missing_consent(
                apply_without_losses(&plan.declarations, admin, u32::MAX).await?,
            );
            *self.fault.lock() = fault;
            Ok(())
        })
    }

    /// Reads the files again, applies them, and logs the outcome. If a file is invalid or conflicts with the
    /// existing users or buckets, nothing is changed, and later resets use the previous contents.
    pub fn reload<'a>(&'a self, admin: &'a AccessAdmin) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let mut plan = self.plan.lock().await;
            let sources = Arc::clone(&self.sources);
            let checking = async {
                let new = threads::spawn_blocking(move || sources.read()).await??;
                log_warnings(&new);
                check_plan(&new, admin, ATTEMPTS_WHILE_RUNNING).await?;
                anyhow::Ok(new)
            };
            match checking.await {
                Ok(new) => *plan = new,
                Err(error) => {
                    let error = format!("{error:#}");
                    tracing::error!(%error, "failed to reload the provisioning files; nothing was changed");
                    *self.fault.lock() = Some(error);
                    return;
                }
            }
            let fault = match apply_without_losses(
                &plan.declarations,
                admin,
                ATTEMPTS_WHILE_RUNNING,
            )
            .await
            {
                Ok(missing @ Err(_)) => log_missing_consent(missing),
                Ok(Ok(())) => {
                    let files = self.sources.files.len();
                    tracing::info!(files, "reloaded the provisioning files");
                    None
                }
                Err(error) => {
                    tracing::error!(%error, "failed to apply all entries of the provisioning files");
                    Some(error.to_string())
                }
            };
            *self.fault.lock() = fault;
        })
    }

    /// Returns the reason why the store does not match the files since the last start or reload.
    pub fn fault(&self) -> Option<String> {
        self.fault.lock().clone()
    }

    /// Waits until an operator has ended the fault by making the store match the files, and for ever if there is no
    /// fault. Changes nothing in the store. Cancel safe.
    pub fn wait_until_matched<'a>(&'a self, admin: &'a AccessAdmin) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            if self.fault().is_none() {
                return std::future::pending().await;
            }
            loop {
                tokio::time::sleep(REVIEW_INTERVAL).await;
                if let Some(new) = self.read_if_matched(admin).await {
                    *self.plan.lock().await = new;
                    *self.fault.lock() = None;
                    return;
                }
            }
        })
    }

    /// Reads the files again, and returns their entries if none would change the store.
    async fn read_if_matched(&self, admin: &AccessAdmin) -> Option<Plan> {
        let sources = Arc::clone(&self.sources);
        let reading = threads::spawn_blocking(move || sources.read());
        let plan = reading.await.ok()?.ok()?;
        check_plan(&plan, admin, 1).await.ok()?;
        let previews = preview(admin, &plan.declarations).await.ok()?;
        let is_matched = previews.iter().all(|entry| entry.effect == Effect::None);
        is_matched.then_some(plan)
    }

    /// Waits until no reload or reset is running, and blocks further ones.
    pub async fn lock(&self) -> ProvisionerGuard<'_> {
        ProvisionerGuard {
            plan: self.plan.lock().await,
        }
    }
}

impl ProvisionerGuard<'_> {
    /// Deletes all buckets with their contents, all quotas and all IAM entities, and then applies the files again
    /// without reading them anew. Returns the number of deleted buckets.
    ///
    /// # Errors
    /// The first step that fails. The earlier steps stay done, and the call can be repeated.
    pub fn reset<'a>(&'a self, admin: &'a AccessAdmin) -> BoxFuture<'a, Result<usize, StepError>> {
        Box::pin(async move {
            let purged = retry(ATTEMPTS_WHILE_RUNNING, || admin.buckets.purge_all()).await;
            let count = purged.map_err(|cause| StepError::new("delete all buckets", cause))?;
            let cleared = retry(ATTEMPTS_WHILE_RUNNING, || admin.clear_quotas()).await;
            cleared.map_err(|cause| StepError::new("remove all quotas", cause))?;
            let purged = retry(ATTEMPTS_WHILE_RUNNING, || admin.users.purge_iam()).await;
            if purged.map_err(|cause| StepError::new("delete all IAM entities", cause))? {
                admin.users.barrier().await;
            }
            log_missing_consent(
                apply_without_losses(&self.plan.declarations, admin, ATTEMPTS_WHILE_RUNNING)
                    .await?,
            );
            Ok(count)
        })
    }
}

impl Sources {
    fn read(&self) -> Result<Plan, FileError> {
        Plan::read(&self.files, &self.default_buckets, self.dialect)
    }
}

fn log_missing_consent(consent: Result<(), MissingConsent>) -> Option<String> {
    let error = consent.err()?;
    tracing::error!(%error, "failed to apply all entries of the provisioning files");
    Some(error.to_string())
}
