//! Channels through which a store reports its findings.

use serde::{Deserialize, Serialize};

use super::{Finding, Subject};
use crate::renamed_fields;

/// Sender and channels of the alerts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AlertsStatus {
    /// Metadata node that sends the alerts; `None` on a single server, and if no node has a channel or a heartbeat.
    pub sender: Option<String>,
    /// Mail and webhooks.
    pub channels: Vec<ChannelStatus>,
    /// `None` without `alerts.heartbeat_url`.
    pub heartbeat: Option<ChannelStatus>,
    /// Views of the reachable metadata nodes, each with the node's name.
    #[serde(skip)]
    pub views: Vec<(String, AlertsView)>,
    /// Findings that only the status of another process has, and that its report has brought here.
    #[serde(skip)]
    pub own_findings: Vec<Finding>,
    /// Processes whose own findings are known, this one included.
    #[serde(skip)]
    pub checked_processes: Vec<Subject>,
}

impl AlertsStatus {
    /// Returns whether there is a channel or a heartbeat.
    pub fn is_set(&self) -> bool {
        !self.channels.is_empty() || self.heartbeat.is_some()
    }
}

/// Channel or heartbeat. Times are in milliseconds since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ChannelStatus {
    /// `mail`, `webhook NAME` or `heartbeat`.
    pub name: String,
    /// Recipients or host, without secrets.
    pub destination: String,
    /// Time of the last delivery, which may have been a test; `None` if none is known.
    pub delivered_ms: Option<u64>,
    /// Cause of the last failure; `None` if the last attempt has succeeded.
    pub error: Option<String>,
}

/// Part of a metadata node's status about the alerts. It travels as JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AlertsView {
    /// State of each channel, from this node's attempts.
    pub channels: Vec<ChannelStatus>,
    /// State of the heartbeat; `None` if the node has none.
    pub heartbeat: Option<ChannelStatus>,
    /// Whether the heartbeat has failed for so long that it is a finding.
    pub is_heartbeat_failing: bool,
    /// Version of `alert_log`.
    pub edition: Edition,
    /// Newest alert log that the node has seen, as JSON. Only `cairn_status::alerts` reads it.
    #[serde(flatten, with = "renamed_fields::alert_log")]
    pub alert_log: String,
}

impl AlertsView {
    /// Returns whether the node has anything to send to.
    pub fn can_send(&self) -> bool {
        !self.channels.is_empty() || self.heartbeat.is_some()
    }
}

/// Version of an alert log. The greater one replaces the other.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Edition {
    /// Time of the last change in milliseconds since 1970, but at least one more than before that change.
    pub revision: u64,
    /// Node that made the last change. It orders the alert logs of two sides of a split network.
    pub author: String,
}
