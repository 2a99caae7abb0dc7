//! `cairn admin alerts`: the channels and the open alerts, and the test of the channels.

use cairn_admin_api::ChangeError;
use cairn_admin_api::status::{AlertsStatus, Finding, FindingKind};
use cairn_cluster_client::meta::HostedKind;
use cairn_status::alerts::{AlertsCall, TestResult, is_unused_trial, open_alerts};
use serde::{Deserialize, Serialize};

pub use cairn_alerts::{Alert, Severity};

use super::Admin;

/// Path that returns the [`AlertsReport`].
pub const PATH: &str = "/admin/v1/alerts";

/// Path that sends a test message, and returns a [`TestResult`] for each channel and for the heartbeat.
pub const TEST_PATH: &str = "/admin/v1/test-alerts";

/// State of the alerts, in the format of `cairn admin alerts --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlertsReport {
    /// Sender and channels.
    #[serde(flatten)]
    pub status: AlertsStatus,
    /// Whether nothing is sent, because the store is restored or copied, quiet, and without writes.
    pub is_quiet: bool,
    /// Alerts that were announced and have not ended, causes first.
    pub open: Vec<Alert>,
    /// Warnings about the channels and their settings.
    pub findings: Vec<Finding>,
}

/// Collects the state from the metadata nodes. Needs no leader.
pub(crate) async fn show(admin: &Admin) -> Result<AlertsReport, ChangeError> {
    let cluster = admin.monitor.status().await;
    let reason = "no process that can send alerts has responded: it is starting";
    let status = cluster
        .alerts
        .ok_or_else(|| ChangeError::Unavailable(reason.to_owned()))?;
    let mut findings = cluster.findings;
    findings.retain(|finding| {
        finding.is_among(&[FindingKind::AlertsFailing, FindingKind::AlertsMisconfigured])
    });
    let manager = &admin.manager;
    let is_quiet = manager.topology.current().controls().is_quiet;
    Ok(AlertsReport {
        open: open_alerts(&status),
        is_quiet: is_quiet && is_unused_trial(&manager.meta).await == Some(true),
        status,
        findings,
    })
}

/// Lets the root group's leader send a test message.
pub(crate) async fn test(admin: &Admin) -> Result<Vec<TestResult>, ChangeError> {
    let call = AlertsCall::Test;
    admin.manager.call_hosted(HostedKind::Alerts, &call).await
}
