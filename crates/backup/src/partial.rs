//! Lists what a point contains, and restores one bucket, folder or file of it into the running store.
//!
//! The client drives a restore in steps: see `cairn_admin_api::partial_restore`. The first step makes the `plan`, and
//! checks who gets the files (`readers`). The second one may create a bucket (`new_bucket`), and each further one is a
//! `pass` over some keys. For each key, `key` compares the
//! point (`saved`) with the running store (`destination`), and `copy` writes what is missing, different or lost.
//! Nothing is recorded, because a repeated comparison finds the finished keys identical.
//!
//! A copy can take longer than a call may, so steps run in the background (`crate::jobs`).

mod copy;
mod destination;
mod failure;
mod key;
mod listing;
mod new_bucket;
mod pass;
mod plan;
mod readers;
mod saved;
mod sealing;
mod store;

use std::sync::{Arc, Weak};
use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_admin_api::partial_restore::{
    ListRequest, Listing, Position, Restore, Step, StepRequest,
};
use cairn_runtime::{Mutex, Tasks};
use futures::FutureExt;
use futures::future::BoxFuture;

use self::saved::SavedPoint;
pub(crate) use self::saved::{PointIndex, whole_body};
use self::store::RunningStore;
use crate::jobs::{JobState, Jobs};
use crate::site::Site;
use crate::site::parts::ScheduleParts;

/// Time for which an opened point keeps its cache for further calls.
const OPEN_POINT_GRACE: Duration = Duration::from_mins(1);

/// Maximum number of restores that run at the same time.
const RESTORES_MAX: usize = 8;

/// State that the calls of all partial restores share.
pub(crate) struct PartialRestores {
    store: RunningStore,
    tasks: Tasks,
    jobs: Jobs<(Restore, Position), Step>,
    last_point: Mutex<Weak<SavedPoint>>,
}

impl PartialRestores {
    /// Creates the state, without any request. Steps will run as members of `parts.tasks`.
    pub(crate) fn new(parts: &ScheduleParts) -> Self {
        let ScheduleParts { origin, tasks, .. } = parts;
        let store = RunningStore {
            engine: origin.engine.clone(),
            identities: parts.identities.clone(),
            grants: parts.grants.clone(),
            tiers: Arc::new(parts.tiers.clone()),
        };
        Self {
            jobs: Jobs::new(
                "restore",
                RESTORES_MAX,
                tasks.clone(),
                Arc::clone(store.clock()),
            ),
            store,
            tasks: tasks.clone(),
            last_point: Mutex::default(),
        }
    }

    /// Returns a page of the buckets of a point, or of one folder.
    pub(crate) fn list<'a>(
        &'a self,
        site: &'a Site,
        request: ListRequest,
    ) -> BoxFuture<'a, Result<Listing, ChangeError>> {
        Box::pin(async move {
            let point = self.open(site, request.point.as_deref()).await?;
            listing::page(&self.store, &point, &request).await
        })
    }

    /// Runs or continues one step of a restore, and returns within seconds. Cancel safe.
    pub(crate) fn step<'a>(
        &'a self,
        site: &'a Site,
        request: StepRequest,
    ) -> BoxFuture<'a, Result<Step, ChangeError>> {
        Box::pin(async move {
            let StepRequest { restore, position } = request;
            let Some(position) = position else {
                return cairn_s3_client::promptly(async {
                    let point = self.open(site, restore.point.as_deref()).await?;
                    plan::first_step(&self.store, site, &point, &restore).await
                })
                .await;
            };
            let number = position.plan.point.to_string();
            let point = self.open(site, Some(&number)).await?;
            let is_resumed = !self.jobs.has_run(position.cursor.run);
            let work = |pending| {
                let store = self.store.clone();
                pass::step(
                    store,
                    point,
                    restore.clone(),
                    position.clone(),
                    is_resumed,
                    pending,
                )
                .boxed()
            };
            let request = (restore.clone(), position.clone());
            let state = self
                .jobs
                .follow(position.cursor.run, &request, work)
                .await?;
            Ok(match state {
                JobState::Done(step) => step,
                JobState::Running { done_bytes } => Step {
                    position,
                    changes: Vec::new(),
                    pending_bytes: done_bytes,
                    is_done: false,
                },
            })
        })
    }

    /// Opens the point with this number or time, or else the newest one.
    async fn open(&self, site: &Site, name: Option<&str>) -> Result<Arc<SavedPoint>, ChangeError> {
        let number = name.and_then(|name| name.parse().ok());
        let last = self.last_point.lock().upgrade();
        if let Some(last) = last.filter(|last| Some(last.number) == number) {
            return Ok(last);
        }
        let point = Arc::new(PointIndex::read(site).await?.open(name).await?);
        *self.last_point.lock() = Arc::downgrade(&point);
        let kept = Arc::clone(&point);
        self.tasks.spawn("keep a point open", async move {
            tokio::time::sleep(OPEN_POINT_GRACE).await;
            drop(kept);
        });
        Ok(point)
    }
}
