//! Heartbeat to a service of the operator's, which raises its own alarm when the beats stop.

use std::time::Duration;

use cairn_admin_api::status::ChannelStatus;
use cairn_alerts::Heartbeat;
use cairn_runtime::polling::scaled;
use cairn_runtime::{Mutex, SharedClock};
use tokio::sync::Notify;

use super::TestResult;

/// Name of the heartbeat among the channels.
const NAME: &str = "heartbeat";

/// Least time between two beats. A beat follows a check, so that there is one at least every minute.
const BEAT_INTERVAL: Duration = Duration::from_secs(45);

/// Time for which beats must fail to be a finding.
const FAILURE_GRACE: Duration = Duration::from_mins(5);

/// Sender of the heartbeat. It works beside the alerts, so that a service that hangs delays no message.
pub(super) struct Pulse {
    heartbeat: Heartbeat,
    clock: SharedClock,
    due: Notify,
    beats: Mutex<Beats>,
}

/// Recent beats of this process. A `Duration` is a time on the monotonic clock.
#[derive(Default)]
struct Beats {
    requested: Option<Duration>,
    delivered_ms: Option<u64>,
    /// Time of the first of the failures in a row, and the cause of the last.
    failure: Option<(Duration, String)>,
}

impl Pulse {
    pub(super) fn new(heartbeat: Heartbeat, clock: SharedClock) -> Self {
        Self {
            heartbeat,
            clock,
            due: Notify::new(),
            beats: Mutex::default(),
        }
    }

    /// Lets `run` send a beat, unless the last one is recent.
    pub(super) fn request(&self) {
        let now = self.clock.monotonic();
        let requested = &mut self.beats.lock().requested;
        if requested.is_none_or(|time| now >= time + scaled(BEAT_INTERVAL)) {
            *requested = Some(now);
            self.due.notify_one();
        }
    }

    /// Forgets the beats, because this process does not send the next ones.
    pub(super) fn reset(&self) {
        *self.beats.lock() = Beats::default();
    }

    /// Sends the requested beats, forever.
    pub(super) async fn run(&self) {
        loop {
            self.due.notified().await;
            self.beat().await;
        }
    }

    /// Sends a beat now.
    pub(super) async fn test(&self) -> TestResult {
        let error = self.beat().await;
        TestResult {
            name: NAME.to_owned(),
            destination: self.heartbeat.destination(),
            error,
        }
    }

    pub(super) fn status(&self) -> ChannelStatus {
        let beats = self.beats.lock();
        ChannelStatus {
            name: NAME.to_owned(),
            destination: self.heartbeat.destination(),
            delivered_ms: beats.delivered_ms,
            error: beats.failure.as_ref().map(|(_, error)| error.clone()),
        }
    }

    pub(super) fn is_failing(&self) -> bool {
        let now = self.clock.monotonic();
        let beats = self.beats.lock();
        let failure = beats.failure.as_ref();
        failure.is_some_and(|(since, _)| now >= *since + scaled(FAILURE_GRACE))
    }

    /// Sends a beat, and returns the cause of its failure.
    async fn beat(&self) -> Option<String> {
        let sent = self.heartbeat.send().await;
        let mut beats = self.beats.lock();
        let earlier = beats.failure.take();
        let Err(error) = sent else {
            beats.delivered_ms = Some(self.clock.now().as_millis());
            return None;
        };
        if earlier.is_none() {
            tracing::warn!(%error, "failed to send the heartbeat");
        }
        let since = earlier.map_or_else(|| self.clock.monotonic(), |(since, _)| since);
        beats.failure = Some((since, error.to_string()));
        Some(error.to_string())
    }
}
