//! Sends a message when a finding begins, gets worse or ends, and a heartbeat while the store runs.
//!
//! A single server, and each metadata node of a cluster, follows the periodic checks of its [`Monitor`]. Only one of
//! them sends: the root group's leader, or without one the first reachable node by name. The sender's `alert_log` holds
//! what was announced and delivered. It is stored in the root group, and is part of each node's status, so that a node
//! can take over even without a majority. A message is sent at least once: it is repeated only if its sender ends
//! before it has recorded the delivery, or if each side of a split network has a sender.
//!
//! A restored or copied store has the channels of its original, so it sends nothing while it is quiet and no client has
//! written to it. Every other store sends its messages, also one that cannot find out its history. No quiet store sends
//! the heartbeat, which could hide the end of the real one.
//!
//! | module | subject |
//! |---|---|
//! | `observation`, `visibility` | the findings of one check, and those that it could not have seen |
//! | `watch` | the times for which findings are present or gone, and their graces |
//! | `alert_log`, `decision` | the announced alerts; the changes that cause a message, reminders and the cap |
//! | `store` | the alert log in the root group, or in a file while that has no leader |
//! | `secrets` | the channels' secret files, which are read again after each check |
//! | `sender`, `heartbeat` | the turn of this process, deliveries and retries; the heartbeat |

mod alert_log;
mod decision;
mod heartbeat;
mod observation;
mod secrets;
mod sender;
mod store;
#[cfg(test)]
mod tests;
mod visibility;
mod watch;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cairn_admin_api::ChangeError;
use cairn_admin_api::status::{AlertsStatus, AlertsView, STATUS_TIMEOUT};
use cairn_alerts::{Alert, Channels, Notice};
use cairn_census::history::History;
use cairn_cluster_client::{MetaClient, WorkRecords};
use cairn_runtime::{Mutex, SharedClock, Tasks};
use futures::future::{BoxFuture, join_all};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use crate::monitor::Monitor;

use alert_log::AlertLog;
use heartbeat::Pulse;
use secrets::SecretFiles;
use sender::Sender;

/// Age at which a view is withdrawn, so that another node takes over from a sender that hangs.
const VIEW_TIMEOUT: Duration = Duration::from_mins(2);

/// Maximum number of results of tests that wait to be entered into the alert log.
const TESTS_MAX: usize = 32;

/// Request that any process sends to the alerts of the root group's leader.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum AlertsCall {
    /// Returns a [`TestResult`] for each channel and for the heartbeat.
    Test,
}

/// Result of a test message, in the format of `cairn admin alerts test --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TestResult {
    /// `mail`, `webhook NAME` or `heartbeat`.
    pub name: String,
    /// Recipients or host, without secrets.
    pub destination: String,
    /// Cause of the failure; `None` if the receiver has accepted the message.
    pub error: Option<String>,
}

/// Alerts of a single server or of a metadata node.
pub struct Alerter {
    monitor: Monitor,
    clock: SharedClock,
    channels: Channels,
    secret_files: SecretFiles,
    pulse: Option<Pulse>,
    /// Encoded view, and its time on the monotonic clock.
    published: Mutex<(Bytes, Duration)>,
    test_results: mpsc::Sender<TestResult>,
    /// Last result of `is_muted`, which lasts while the metadata does not reply.
    was_muted: AtomicBool,
}

impl Alerter {
    /// Starts to follow the checks of `monitor`, unless `channels` is empty. While the metadata cannot be written, the
    /// sender keeps its state in a file in `directory`.
    pub fn start(
        monitor: Monitor,
        channels: Channels,
        directory: Option<&Path>,
        tasks: &Tasks,
    ) -> Arc<Self> {
        let (test_results, tests) = mpsc::channel(TESTS_MAX);
        let clock = Arc::clone(monitor.inspector.meta.clock());
        let heartbeat = channels.heartbeat.clone();
        let alerter = Arc::new(Self {
            pulse: heartbeat.map(|heartbeat| Pulse::new(heartbeat, Arc::clone(&clock))),
            secret_files: SecretFiles::new(channels.clone(), monitor.self_checks()),
            monitor,
            clock,
            channels,
            published: Mutex::default(),
            test_results,
            was_muted: AtomicBool::new(false),
        });
        let sender = Sender::new(Arc::clone(&alerter), directory);
        sender.publish();
        if alerter.can_send() {
            tasks.spawn_essential("send alerts", Box::pin(sender.run(tests)));
        }
        alerter
    }

    /// Returns this process's part of a metadata node's status. Does no I/O.
    pub fn view(&self) -> Bytes {
        let (view, time) = self.published.lock().clone();
        if self.can_send() && self.clock.monotonic() > time + VIEW_TIMEOUT {
            return Bytes::new();
        }
        view
    }

    /// Serves a request that has reached the root group's leader, and returns the encoded result. `alerter` is `None`
    /// while the process starts.
    pub fn serve(alerter: Option<&Self>, request: Bytes) -> BoxFuture<'_, Bytes> {
        Box::pin(async move {
            let result = match (alerter, serde_json::from_slice(&request)) {
                (Some(alerter), Ok(AlertsCall::Test)) => alerter.test().await,
                (None, _) => Err(ChangeError::Unavailable(
                    "the process that sends the alerts is starting: try again".to_owned(),
                )),
                (_, Err(_)) => Err(ChangeError::refused(
                    "the leader of group 0 runs a release without this request: finish the upgrade",
                )),
            };
            serde_json::to_vec(&result).unwrap_or_default().into()
        })
    }

    /// Enters a test of new settings as the last delivery, if its channel is among those in use.
    pub fn enter_trial(&self, result: TestResult) {
        let mut channels = self.channels.list.iter();
        if channels.any(|one| one.name() == result.name && one.destination() == result.destination)
        {
            // With a full queue, the channel's state stays unknown.
            let _ = self.test_results.try_send(result);
        }
    }

    fn can_send(&self) -> bool {
        !self.channels.list.is_empty() || self.pulse.is_some()
    }

    fn is_quiet(&self) -> bool {
        let layout = self.monitor.inspector.topology.current();
        layout.controls().is_quiet
    }

    /// Whether the store sends no messages, because it is quiet and an unused trial.
    async fn is_muted(&self) -> bool {
        let is_muted = if self.is_quiet() {
            is_unused_trial(&self.monitor.inspector.meta).await
        } else {
            Some(false)
        };
        if let Some(is_muted) = is_muted {
            self.was_muted.store(is_muted, Ordering::Relaxed);
        }
        self.was_muted.load(Ordering::Relaxed)
    }

    fn publish(&self, view: &AlertsView) {
        let view = serde_json::to_vec(view).unwrap_or_default();
        *self.published.lock() = (view.into(), self.clock.monotonic());
    }

    /// Sends a test message through all channels at once, and a heartbeat.
    async fn test(&self) -> Result<Vec<TestResult>, ChangeError> {
        if !self.can_send() {
            return Err(ChangeError::refused(self.lack_of_channels()));
        }
        if self.is_muted().await {
            return Err(ChangeError::refused(
                "a restored or copied store sends no alerts while it is quiet and takes no writes: if this is the real one, run `cairn recover --real`",
            ));
        }
        self.secret_files
            .reload()
            .await
            .map_err(ChangeError::refused)?;
        let notice = &Notice::test(&self.channels.store, self.clock.now());
        let sending = self.channels.list.iter().map(|channel| async move {
            let error = channel.send(notice).await.err();
            let result = TestResult {
                name: channel.name().to_owned(),
                destination: channel.destination(),
                error: error.map(|error| error.to_string()),
            };
            // With a full queue, only the caller gets the result.
            let _ = self.test_results.try_send(result.clone());
            result
        });
        let beating = join_all(self.pulse.iter().map(Pulse::test));
        let (mut results, of_heartbeat) = futures::join!(join_all(sending), beating);
        results.extend(of_heartbeat);
        Ok(results)
    }

    fn lack_of_channels(&self) -> &'static str {
        let server = self.monitor.server();
        if server.is_none_or(|server| server.borrow().mode.sends_alerts()) {
            "no channel is set: run `cairn admin config set` with alerts.smtp_url and alerts.mail_to, or with \
             alerts.webhooks.NAME.url"
        } else {
            "`cairn dev` sends no alerts: use `cairn serve`"
        }
    }
}

/// Returns whether the store is a restored or copied one that nobody has promoted or written to; `None` if the metadata
/// does not reply.
pub async fn is_unused_trial(meta: &MetaClient) -> Option<bool> {
    let records = WorkRecords::new(meta.clone());
    let history = tokio::time::timeout(STATUS_TIMEOUT, History::load(&records)).await;
    let history = history.ok()?.ok()?;
    Some(history.may_be_trial() && !history.has_quiet_writes)
}

/// Returns the alerts that were announced and have not ended, problems and causes first.
pub fn open_alerts(status: &AlertsStatus) -> Vec<Alert> {
    newest_alert_log(status).map_or_else(Vec::new, |alert_log| alert_log.active())
}

/// Returns the newest alert log that a reachable node has.
fn newest_alert_log(status: &AlertsStatus) -> Option<AlertLog> {
    let views = status.views.iter().map(|(_, view)| view);
    let newest = views.max_by_key(|view| &view.edition)?;
    AlertLog::from_json(newest.alert_log.as_bytes())
}
