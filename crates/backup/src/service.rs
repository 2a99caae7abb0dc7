//! The backup of everything as the metadata nodes of a process see it: its part of their status, and its calls.

use std::sync::{Arc, OnceLock, Weak};

use bytes::Bytes;
use cairn_admin_api::ChangeError;
use cairn_admin_api::backup::NO_DESTINATION;
use cairn_admin_api::status::BackupView;
use cairn_cluster_client::meta::HostedKind;
use cairn_meta::{HostedService, Meta};
use futures::future::BoxFuture;

use crate::calls;
use crate::histories::SharedPlaces;
use crate::schedule::{Schedule, ScheduleParts, ScheduleSettings};

/// Backup of everything of one process. It exists before the metadata is open, so that a node which is starting does
/// not appear to lack the setting.
pub struct BackupService {
    /// Path or URL; `None` if the process makes no such backup.
    destination: Option<String>,
    /// Weak, because the schedule refers to the metadata nodes. Its task owns it.
    schedule: OnceLock<Weak<Schedule>>,
}

impl BackupService {
    /// Creates the service for the path or URL in the settings, which is empty if there is no backup of everything.
    pub fn new(destination: &str) -> Arc<Self> {
        let trimmed = || destination.trim_end_matches('/').to_owned();
        Arc::new(Self {
            destination: (!destination.is_empty()).then(trimmed),
            schedule: OnceLock::new(),
        })
    }

    /// Whether the process makes a backup of everything while it leads.
    pub fn has_destination(&self) -> bool {
        self.destination.is_some()
    }

    /// Serves the calls that reach a metadata node, for as long as this value exists.
    pub fn attach(self: &Arc<Self>, meta: &Meta) {
        meta.host(HostedKind::FullBackup, Arc::<Self>::downgrade(self));
    }

    /// Starts the schedule, unless `places` has no place for backups.
    pub fn start(&self, places: &SharedPlaces, settings: ScheduleSettings, parts: ScheduleParts) {
        if let Some(schedule) = Schedule::new(places, settings, parts).map(Arc::new) {
            self.schedule.get_or_init(|| Arc::downgrade(&schedule));
            let tasks = schedule.tasks.clone();
            tasks.spawn_essential("back up everything", async move { schedule.run().await });
        }
    }

    /// Returns the schedule; `None` while the process starts or stops.
    pub(crate) fn schedule(&self) -> Option<Arc<Schedule>> {
        self.schedule.get()?.upgrade()
    }

    async fn serve(&self, request: &[u8]) -> Result<Bytes, ChangeError> {
        if !self.has_destination() {
            return Err(ChangeError::refused(NO_DESTINATION));
        }
        let call = serde_json::from_slice(request).map_err(|_| {
            ChangeError::refused(
                "the leader of group 0 runs a release without this request: finish the upgrade",
            )
        })?;
        let schedule = self.schedule();
        let Some(schedule) = schedule.filter(|one| one.site.published().is_some()) else {
            let reason = "no metadata node writes the backup at present: try again";
            return Err(ChangeError::Unavailable(reason.to_owned()));
        };
        tokio::select! {
            reply = Box::pin(calls::serve(&schedule, call)) => Ok(reply),
            () = schedule.tasks.stopped() => Err(ChangeError::Incomplete("the node is stopping".to_owned())),
        }
    }
}

impl HostedService for BackupService {
    fn view(&self) -> Bytes {
        let Some(location) = self.destination.clone() else {
            return Bytes::new();
        };
        let mut view = BackupView {
            location,
            ..BackupView::default()
        };
        if let Some(schedule) = self.schedule() {
            view.fault.clone_from(&schedule.fault.lock());
            if let Some((term, state)) = schedule.site.published() {
                view.term = term;
                view.medium.clone_from(&state.medium);
                view.state = Some(state);
            }
        }
        serde_json::to_vec(&view).unwrap_or_default().into()
    }

    fn call(&self, request: Bytes) -> BoxFuture<'_, Bytes> {
        Box::pin(async move {
            let served = self.serve(&request).await;
            served.unwrap_or_else(|error| calls::encode(&Err::<(), _>(error)))
        })
    }
}
