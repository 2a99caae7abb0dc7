//! Follows the checks of one process. While that process is the sender, also decides, delivers and retries.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cairn_admin_api::status::{AlertsView, ChannelStatus, ClusterStatus, FindingKind};
use cairn_alerts::{Alert, Channel, Notice, SendError};
use cairn_runtime::polling::scaled;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use tokio::sync::mpsc;

use super::alert_log::AlertLog;
use super::decision::{decide, has_unheard_problem};
use super::heartbeat::Pulse;
use super::observation::observe;
use super::store::AlertLogStore;
use super::visibility::is_hidden;
use super::watch::Watch;
use super::{Alerter, TestResult, newest_alert_log};
use crate::inspect::alerts::choose_sender;

/// Time for which a process must be the chosen sender before it sends. An election is over by then, and the previous
/// sender has recorded its last delivery.
const TAKEOVER_GRACE: Duration = Duration::from_secs(15);

/// Pause after the first failed attempt to deliver a message. It doubles with each further one.
const FIRST_RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Longest pause between two attempts. Attempts never end.
const LAST_RETRY_INTERVAL: Duration = Duration::from_mins(10);

/// State of the task that sends alerts. A `Duration` is a time on the monotonic clock.
pub(super) struct Sender {
    alerter: Arc<Alerter>,
    /// Name of this process.
    name: String,
    alert_log: AlertLog,
    store: AlertLogStore,
    watch: Watch,
    /// Time since which every check has chosen this process as the sender.
    chosen_since: Option<Duration>,
    /// Whether that time is at least `TAKEOVER_GRACE` ago.
    is_sending: bool,
    is_root_led: bool,
    /// Last attempt of each channel, by its name.
    attempts: BTreeMap<String, Attempt>,
    /// Time in milliseconds since 1970 and error of each channel's test, until the alert log has them.
    tests: BTreeMap<String, (u64, Option<String>)>,
}

#[derive(Debug, Clone, Copy)]
struct Attempt {
    ended: Duration,
    /// Number of the last message that was released then.
    message: u64,
    /// Pause until the next attempt; zero after a success.
    pause: Duration,
}

impl Sender {
    pub(super) fn new(alerter: Arc<Alerter>, directory: Option<&Path>) -> Self {
        let inspector = &alerter.monitor.inspector;
        let cluster = inspector.topology.current().topology().cluster;
        let store = AlertLogStore::new(inspector.meta.clone(), cluster, directory);
        let name = inspector.keys.process.clone();
        Self {
            alerter,
            name,
            alert_log: AlertLog::default(),
            store,
            watch: Watch::default(),
            chosen_since: None,
            is_sending: false,
            is_root_led: false,
            attempts: BTreeMap::new(),
            tests: BTreeMap::new(),
        }
    }

    /// Works after each periodic check, and has no timer of its own. `tests` has the results of test messages.
    pub(super) async fn run(mut self, mut tests: mpsc::Receiver<TestResult>) {
        let alerter = Arc::clone(&self.alerter);
        let mut checks = alerter.monitor.periodic_checks();
        let following = async {
            if let Some(filed) = self.store.read_file().await {
                self.alert_log.adopt(filed);
            }
            loop {
                tokio::select! {
                    Ok(()) = checks.changed() => {
                        let status = checks.borrow_and_update().clone();
                        if let Some(status) = status {
                            self.follow(&status).await;
                        }
                    }
                    Some(TestResult { name, error, .. }) = tests.recv() => {
                        self.tests.insert(name, (alerter.clock.now().as_millis(), error));
                    }
                    else => return,
                }
                self.publish();
            }
        };
        futures::join!(following, join_all(alerter.pulse.iter().map(Pulse::run)));
    }

    /// Shows the channels and the alert log in the status of this node.
    pub(super) fn publish(&self) {
        let describe = |channel: &Channel| {
            let progress = self.alert_log.channels.get(channel.name());
            let mut progress = progress.cloned().unwrap_or_default();
            if let Some((time_ms, error)) = self.tests.get(channel.name()) {
                progress.set_tested(*time_ms, error.clone());
            }
            ChannelStatus {
                name: channel.name().to_owned(),
                destination: channel.destination(),
                delivered_ms: progress.delivered_ms,
                error: progress.error,
            }
        };
        let pulse = self.alerter.pulse.as_ref();
        self.alerter.publish(&AlertsView {
            channels: self.alerter.channels.list.iter().map(describe).collect(),
            heartbeat: pulse.map(Pulse::status),
            is_heartbeat_failing: pulse.is_some_and(Pulse::is_failing),
            edition: self.alert_log.edition.clone(),
            alert_log: self.alert_log.to_json(),
        });
    }

    async fn follow(&mut self, status: &ClusterStatus) {
        let alerter = Arc::clone(&self.alerter);
        let clock = &alerter.clock;
        if let Some(newest) = status.alerts.as_ref().and_then(newest_alert_log) {
            self.alert_log.adopt(newest);
        }
        self.is_root_led = status
            .groups
            .first()
            .is_some_and(|root| root.leader.is_some());
        // The next check shows a failure.
        let _ = alerter.secret_files.reload().await;
        self.choose(status, alerter.is_muted().await);
        if self.chosen_since.is_some()
            && self.is_root_led
            && let Some(recorded) = self.store.read_record().await
        {
            self.alert_log.adopt(recorded);
        }
        let is_wanted = |alert: &Alert| {
            alert.severity >= alerter.channels.lowest
                || alert.kind == FindingKind::AlertsFailing.name()
        };
        let mut present = observe(status, clock.now());
        present.retain(|_, observation| is_wanted(&observation.alert));
        let hides = |key: &_| is_hidden(status, key);
        self.watch
            .record(clock.monotonic(), present, hides, &self.alert_log);
        if !self.is_sending {
            return;
        }
        let names: Vec<&str> = alerter.channels.list.iter().map(Channel::name).collect();
        let now_ms = clock.now().as_millis();
        self.alert_log.edit(&self.name, now_ms, |alert_log| {
            alert_log.set_channels(&names);
            alert_log.entries.retain(|entry| is_wanted(&entry.alert));
            for (name, progress) in &mut alert_log.channels {
                if let Some((time_ms, error)) = self.tests.remove(name) {
                    progress.set_tested(time_ms, error);
                    // A channel that works again gets what it has missed at once.
                    self.attempts.remove(name);
                }
            }
        });
        decide(&mut self.alert_log, &self.watch, &self.name, now_ms);
        self.deliver().await;
        self.store.save(&self.alert_log, self.is_root_led).await;
        let Some(pulse) = &alerter.pulse else {
            return;
        };
        if alerter.is_quiet() {
            pulse.reset();
        } else if !has_unheard_problem(&self.alert_log, &self.watch) {
            // If no channel has reported a problem, the service that expects the heartbeat does.
            pulse.request();
        }
    }

    /// Notes whether this check has chosen this process as the sender.
    fn choose(&mut self, status: &ClusterStatus, is_muted: bool) {
        let views = status.alerts.iter().flat_map(|alerts| &alerts.views);
        let able = views.filter(|(_, view)| view.can_send());
        let able = able
            .map(|(name, _)| name.as_str())
            .chain([self.name.as_str()]);
        let is_first =
            status.server.is_some() || choose_sender(status, able) == Some(self.name.as_str());
        let is_held = is_muted || status.has_finding(&[FindingKind::Restoring]);
        let now = self.alerter.clock.monotonic();
        if is_first && !is_held {
            self.chosen_since.get_or_insert(now);
        } else if self.chosen_since.take().is_some() {
            self.attempts.clear();
            self.tests.clear();
            self.alerter.pulse.iter().for_each(Pulse::reset);
        }
        if !self.is_sending {
            self.store.forget();
        }
        self.is_sending = self
            .chosen_since
            .is_some_and(|since| now >= since + scaled(TAKEOVER_GRACE));
    }

    /// Sends to all channels that are due at once, and records each result as it arrives.
    async fn deliver(&mut self) {
        let alerter = Arc::clone(&self.alerter);
        let mut sending = FuturesUnordered::new();
        for channel in &alerter.channels.list {
            if let Some(notice) = self.notice_for(channel) {
                sending.push(async move {
                    let sent = channel.send(&notice).await;
                    (channel.name(), notice, sent)
                });
            }
        }
        while let Some((channel, notice, sent)) = sending.next().await {
            self.enter_attempt(channel, &notice, sent);
            self.publish();
            self.store.save(&self.alert_log, self.is_root_led).await;
        }
    }

    /// Returns the notice that a channel is due to get. One without changes keeps a receiver from forgetting alerts.
    fn notice_for(&self, channel: &Channel) -> Option<Notice> {
        let clock = &self.alerter.clock;
        let last = self.attempts.get(channel.name());
        let has_waited = |pause: Duration| {
            last.is_none_or(|last| clock.monotonic() >= last.ended + scaled(pause.max(last.pause)))
        };
        let changes = self.alert_log.changes_for(channel.name());
        let is_due = if changes.is_empty() {
            self.alert_log.open().next().is_some()
                && channel.refresh_interval().is_some_and(has_waited)
        } else {
            last.is_some_and(|last| last.message != self.alert_log.released)
                || has_waited(Duration::ZERO)
        };
        is_due.then(|| Notice {
            store: self.alerter.channels.store.clone(),
            time: clock.now(),
            changes,
            active: self.alert_log.active(),
            is_test: false,
        })
    }

    fn enter_attempt(&mut self, channel: &str, notice: &Notice, sent: Result<(), SendError>) {
        let clock = &self.alerter.clock;
        let is_received = sent.as_ref().err().is_none_or(SendError::is_partial);
        let error = sent.err().map(|error| error.to_string());
        let earlier = self.attempts.get(channel).map(|attempt| attempt.pause);
        let pause = if is_received {
            Duration::ZERO
        } else {
            (2 * earlier.unwrap_or_default()).clamp(FIRST_RETRY_INTERVAL, LAST_RETRY_INTERVAL)
        };
        let attempt = Attempt {
            ended: clock.monotonic(),
            message: self.alert_log.released,
            pause,
        };
        self.attempts.insert(channel.to_owned(), attempt);
        let has_news = !notice.changes.is_empty();
        if let Some(error) = &error {
            tracing::warn!(channel, error, "failed to send an alert");
        } else if has_news {
            tracing::info!(channel, subject = notice.subject(), "sent an alert");
        }
        let now_ms = clock.now().as_millis();
        self.alert_log.edit(&self.name, now_ms, |alert_log| {
            if is_received && has_news {
                alert_log.set_received(channel, now_ms, error);
            } else {
                alert_log.set_error(channel, error);
            }
        });
    }
}
