//! Waiting for the processes between the steps of a rotation.

use std::time::Duration;
use std::{fmt, thread};

use anyhow::{Result, bail};
use cairn_admin_api::status::{ClusterStatus, NodeState, NodeStatus};
use cairn_runtime::{SharedClock, SystemClock};

use crate::operator::report_line;
use crate::operator::steps::POLL_INTERVAL;

/// Pause between two checks after a long wait. Each check may cost a login.
const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Time limit that all waits of a command share.
pub(super) struct Waiter {
    clock: SharedClock,
    /// End on the monotonic time of `clock`.
    deadline: Option<Duration>,
}

/// The time limit has passed. Contains the reason for the last wait.
#[derive(Debug)]
pub(super) struct TimedOut(String);

impl Waiter {
    pub(super) fn new(timeout: Option<Duration>) -> Self {
        let clock = SystemClock::shared();
        let deadline = timeout.map(|timeout| clock.monotonic() + timeout);
        Self { clock, deadline }
    }

    /// Calls `check` until it succeeds. Its errors are shown as the reasons for the wait, so a wait outlasts
    /// restarts and elections. Fails only with [`TimedOut`].
    pub(super) fn until<T>(&self, mut check: impl FnMut() -> Result<T>) -> Result<T> {
        let now = || self.clock.monotonic();
        let start = now();
        let mut shown = String::new();
        loop {
            let reason = match check() {
                Ok(value) => return Ok(value),
                Err(error) => format!("{error:#}"),
            };
            if self.deadline.is_some_and(|deadline| now() >= deadline) {
                return Err(TimedOut(reason).into());
            }
            if reason != shown {
                report_line(&format!("waiting: {reason}"));
                shown = reason;
            }
            let waited = now().saturating_sub(start);
            thread::sleep((waited / 20).clamp(POLL_INTERVAL, SLOW_POLL_INTERVAL));
        }
    }
}

impl fmt::Display for TimedOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let reason = &self.0;
        write!(
            f,
            "not done in time ({reason}); to resume, repeat the command"
        )
    }
}

impl std::error::Error for TimedOut {}

/// Fails if one of the selected nodes is down. A node that another has replaced does not count.
pub(super) fn require_up(
    status: &ClusterStatus,
    is_selected: impl Fn(&NodeStatus) -> bool,
) -> Result<()> {
    let mut nodes = status.nodes.iter().filter(|node| is_selected(node));
    match nodes.find(|node| node.state == NodeState::Down && !node.replaced) {
        Some(NodeStatus { role, name, .. }) => {
            bail!("{role} node {name} is down: start it, or remove it from the cluster")
        }
        None => Ok(()),
    }
}
