//! The backup of everything as the metadata nodes of a process see it: its part of their status, and its calls.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use cairn_admin_api::ChangeError;
use cairn_admin_api::backup::BackupCall;
use cairn_admin_api::status::BackupView;
use cairn_cluster_client::meta::HostedKind;
use cairn_meta::{HostedService, Meta};
use cairn_runtime::Mutex;
use futures::future::BoxFuture;

use crate::calls;
use crate::histories::SharedPlaces;
use crate::schedule::{Schedule, ScheduleParts, ScheduleSettings};

/// Pause between two looks at a schedule that is taking over.
const TAKEOVER_INTERVAL: Duration = Duration::from_millis(50);

/// Number of those looks, so that a call succeeds right after a change of the settings.
const TAKEOVER_ATTEMPTS: usize = 40;

const NO_DESTINATION: &str =
    "there is no backup of everything: run `cairn admin config set backup.destination=PLACE`";

const UNAGREED_DESTINATION: &str =
    "the metadata nodes have not agreed on backup.destination yet: see `cairn admin status`";

/// Backup of everything of one process. It exists before the metadata is open, so that a node which is starting does
/// not appear to lack the setting.
#[derive(Default)]
pub struct BackupService {
    /// Path or URL; `None` if the process makes no such backup.
    destination: Mutex<Option<String>>,
    /// Weak, because the schedule refers to the metadata nodes. Its task owns it.
    schedule: Mutex<Weak<Schedule>>,
}

impl BackupService {
    /// Creates the service for the path or URL in the settings, which is empty if there is no backup of everything.
    pub fn new(destination: &str) -> Arc<Self> {
        let service = Self::default();
        service.set_destination(destination);
        Arc::new(service)
    }

    /// Replaces the path or URL. The caller has stopped the schedule for the former one.
    pub fn set_destination(&self, destination: &str) {
        let trimmed = || destination.trim_end_matches('/').to_owned();
        *self.destination.lock() = (!destination.is_empty()).then(trimmed);
    }

    /// Whether the process makes a backup of everything while it leads.
    pub fn has_destination(&self) -> bool {
        self.destination.lock().is_some()
    }

    /// Serves the calls that reach a metadata node, for as long as this value exists.
    pub fn attach(self: &Arc<Self>, meta: &Meta) {
        meta.host(HostedKind::FullBackup, Arc::<Self>::downgrade(self));
    }

    /// Starts the schedule, unless `places` has no place for backups.
    pub fn start(&self, places: &SharedPlaces, settings: ScheduleSettings, parts: ScheduleParts) {
        if let Some(schedule) = Schedule::new(places, settings, parts).map(Arc::new) {
            *self.schedule.lock() = Arc::downgrade(&schedule);
            let tasks = schedule.tasks.clone();
            tasks.spawn_essential_until_done(
                "back up everything",
                async move { schedule.run().await },
            );
        }
    }

    /// Returns the schedule; `None` while the process starts or stops.
    pub(crate) fn schedule(&self) -> Option<Arc<Schedule>> {
        self.schedule.lock().upgrade()
    }

    /// Returns the schedule once it writes the backup; `None` if it does not begin to soon.
    async fn writing_schedule(&self) -> Option<Arc<Schedule>> {
        for _ in 0..TAKEOVER_ATTEMPTS {
            let schedule = self.schedule();
            if let Some(schedule) = schedule.filter(|found| found.site.published().is_some()) {
                return Some(schedule);
            }
            tokio::time::sleep(TAKEOVER_INTERVAL).await;
        }
        None
    }

    async fn serve(&self, request: &[u8]) -> Result<Bytes, ChangeError> {
        let call = serde_json::from_slice(request);
        if !self.has_destination() {
            return Err(match call {
                // This call is sent only while a node shows a destination. One that is starting shows its own before the
                // leader has adopted it.
                Ok(BackupCall::Request { .. }) => {
                    ChangeError::Unavailable(UNAGREED_DESTINATION.to_owned())
                }
                _ => ChangeError::refused(NO_DESTINATION),
            });
        }
        let call = call.map_err(|_| {
            ChangeError::refused(
                "the leader of group 0 runs a release without this request: finish the upgrade",
            )
        })?;
        let Some(schedule) = self.writing_schedule().await else {
            let reason = "no metadata node writes the backup at present: try again";
            return Err(ChangeError::Unavailable(reason.to_owned()));
        };
        tokio::select! {
            reply = Box::pin(calls::serve(&schedule, call)) => Ok(reply),
            () = schedule.tasks.stopped() => Err(ChangeError::Incomplete("the node is stopping, or has new settings".to_owned())),
        }
    }
}

impl HostedService for BackupService {
    fn view(&self) -> Bytes {
        let Some(location) = self.destination.lock().clone() else {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn leader_without_a_destination_lets_only_a_request_for_a_backup_be_repeated() {
        let service = BackupService::new("");
        let serve = async |call: BackupCall| {
            let request = serde_json::to_vec(&call).unwrap();
            service.serve(&request).await.unwrap_err()
        };

        let error = serve(BackupCall::Request { verifies: false }).await;
        assert!(matches!(error, ChangeError::Unavailable(_)), "{error}");
        let error = serve(BackupCall::Look).await;
        assert!(matches!(error, ChangeError::Refused(_)), "{error}");
    }
}
