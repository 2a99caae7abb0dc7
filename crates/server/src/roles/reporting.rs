//! Reports this process to the metadata nodes, and keeps its master keys up to date.

use std::time::Duration;

use anyhow::Result;
use cairn_admin::Readiness;
use cairn_admin::master_key::MasterKeys;
use cairn_client::reports::ProcessReport;
use cairn_client::{Accounts, MetaClient, Reports};
use cairn_kms::{KeyId, KeyRing};
use cairn_runtime::Tasks;
use cairn_types::namespace::APPLY_VERSION;

use super::{Process, Role};

/// Pause between two reports. The metadata nodes forget a process after ten seconds.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// The cluster has activated a format that this release lacks.
#[derive(Debug, thiserror::Error)]
#[error(
    "the cluster uses metadata format {0}, but this release supports only formats up to {APPLY_VERSION}: run a newer release"
)]
struct ReleaseTooOld(u32);

/// Sender of the reports of this process.
struct Reporter {
    reports: Reports,
    /// Parts of the report that never change.
    report: ProcessReport,
    ring: Option<KeyRing>,
}

/// Sends the first report, and starts the tasks that repeat it, reload the master keys and seal secrets
/// again. Call this before any other request: a gateway that calls without a report counts as an older
/// release.
///
/// # Errors
/// When this release is older than the cluster's format. If that turns out later, because the process was cut
/// off during the activation, the process stops being ready.
pub(super) async fn start(
    process: &Process,
    role: Role,
    client: &MetaClient,
    tasks: &Tasks,
) -> Result<()> {
    // Storage nodes neither open nor seal secrets.
    let keys = process.secrets.master_key.as_ref();
    let keys = keys.filter(|_| role != Role::Storage);
    let reporter = Reporter {
        reports: Reports::new(client.clone()),
        report: describe(process, role),
        ring: keys.map(|keys| keys.ring.clone()),
    };
    reporter.send().await?;
    let readiness = process.readiness.clone();
    tasks.spawn_essential("report", async move {
        let mut is_logged = false;
        loop {
            tokio::time::sleep(REPORT_INTERVAL).await;
            if let Err(error) = reporter.send().await {
                readiness.set(|| Readiness::NotReady("release-too-old"));
                if !std::mem::replace(&mut is_logged, true) {
                    tracing::error!(%error, "this process must be upgraded");
                }
            }
        }
    });
    let Some(keys) = keys else {
        return Ok(());
    };
    keys.watch(Accounts::new(client.clone()), tasks);
    if role == Role::Gateway {
        let keys = MasterKeys {
            ring: keys.ring.clone(),
            reports: Some(Reports::new(client.clone())),
        };
        tasks.spawn_essential("reseal secrets", keys.keep_resealing(client.clone()));
    }
    Ok(())
}

impl Reporter {
    async fn send(&self) -> Result<(), ReleaseTooOld> {
        let ids = self.ring.iter().flat_map(KeyRing::ids);
        let report = ProcessReport {
            master_keys: ids.map(KeyId::to_u64).collect(),
            ..self.report.clone()
        };
        match self.reports.send(&report).await {
            Some(active) if active > APPLY_VERSION => Err(ReleaseTooOld(active)),
            _ => Ok(()),
        }
    }
}

/// Returns the report of the process, without its master keys. Only gateways report addresses, because the
/// other roles register theirs.
fn describe(process: &Process, role: Role) -> ProcessReport {
    let config = &process.config;
    let mut report = ProcessReport {
        name: config.node.name.clone(),
        release: env!("CARGO_PKG_VERSION").to_owned(),
        apply_version: APPLY_VERSION,
        ..ProcessReport::default()
    };
    if role == Role::Gateway {
        report.address = config.s3.address.to_string();
        report.admin_address = config.console.address.to_string();
    }
    report
}
