//! Reports this process to the metadata nodes, and keeps its master keys up to date.

mod own_address;

use std::time::Duration;

use anyhow::Result;
use cairn_admin_api::status::{NotReadyReason, Readiness};
use cairn_cluster_client::reports::{ProcessReport, WriteHealth};
use cairn_cluster_client::{MetaClient, Reports};
use cairn_config::Role;
use cairn_crypto::{KeyId, KeyRing};
use cairn_master_key::MasterKeys;
use cairn_runtime::{Tasks, polling};
use cairn_startup::keys::master_key::remedy_for_key_file;
use cairn_startup::monitoring::MonitoredProcess;
use cairn_status::inspect::SelfChecks;
use cairn_types::namespace::APPLY_VERSION;
use tokio::sync::watch;

use super::{Process, SharedProbe};

/// Pause between two reports. One is skipped if all metadata nodes have just received the same. They forget a
/// process after ten seconds.
const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// Maximum length in bytes of a zone or host that is reported. A report that is too long would be refused.
const LOCATION_LEN_MAX: usize = 255;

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
    write_health: watch::Receiver<WriteHealth>,
    checks: SelfChecks,
}

/// Sends the first report, and starts the tasks that repeat it, reload the master keys and seal secrets
/// again. Call this before any other request: a gateway that calls without a report holds a new metadata
/// format back.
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
        report: describe(process, role).await?,
        ring: keys.map(|keys| keys.ring.clone()),
        write_health: process.write_health.subscribe(),
        checks: process.checks.clone(),
    };
    let saving_at = |console: &str| remedy_for_key_file(&format!(" --console-address {console}"));
    let remedy = match role {
        Role::Gateway => saving_at(&reporter.report.admin_address),
        Role::Meta => saving_at(&process.admin_address()),
        Role::Storage => {
            "copy the file from another machine, or remove cluster.master_key_file".to_owned()
        }
    };
    reporter.start(process.readiness.clone(), tasks).await?;
    if let Some(loaded) = &process.secrets.master_key {
        let meta = keys.map(|_| client.clone());
        loaded.watch(meta, process.checks.clone(), remedy, tasks);
    }
    if let (Some(keys), Role::Gateway) = (keys, role) {
        let keys = MasterKeys {
            ring: keys.ring.clone(),
            meta: client.clone(),
            reports: Some(Reports::new(client.clone())),
            replaces_lost_key: process.config.cluster.replace_lost_master_key,
        };
        tasks.spawn_essential("reseal secrets", async move {
            keys.meta.wait_for_format().await;
            keys.keep_resealing().await;
        });
    }
    Ok(())
}

impl Reporter {
    /// Sends the first report, and starts the task that repeats it.
    async fn start(self, readiness: SharedProbe, tasks: &Tasks) -> Result<(), ReleaseTooOld> {
        self.send(&self.current()).await?;
        tasks.spawn_essential("report", async move {
            let mut is_logged = false;
            let mut delivered = None;
            loop {
                polling::beat(REPORT_INTERVAL).await;
                let report = self.current();
                if delivered.take().as_ref() == Some(&report) {
                    continue;
                }
                match self.send(&report).await {
                    Ok(has_reached_all) => delivered = has_reached_all.then_some(report),
                    Err(error) => {
                        readiness.set(|| Readiness::NotReady(NotReadyReason::ReleaseTooOld));
                        if !std::mem::replace(&mut is_logged, true) {
                            tracing::error!(%error, "this process must be upgraded");
                        }
                    }
                }
            }
        });
        Ok(())
    }

    fn current(&self) -> ProcessReport {
        let ids = self.ring.iter().flat_map(KeyRing::ids);
        ProcessReport {
            master_keys: ids.map(KeyId::to_u64).collect(),
            write_failure: self.write_health.borrow().failure(),
            ..self.checks.add_to(self.report.clone())
        }
    }

    /// Returns whether all metadata nodes have received the report.
    async fn send(&self, report: &ProcessReport) -> Result<bool, ReleaseTooOld> {
        let versions = self.reports.send(report).await;
        match versions.iter().flatten().copied().max() {
            Some(active) if active > APPLY_VERSION => Err(ReleaseTooOld(active)),
            _ => Ok(versions.iter().all(Option::is_some)),
        }
    }
}

/// Returns the report of the process, without its master keys. Only gateways report addresses, because the
/// other roles register theirs.
async fn describe(process: &Process, role: Role) -> Result<ProcessReport> {
    let config = &process.config;
    let mut report = ProcessReport {
        release: env!("CARGO_PKG_VERSION").to_owned(),
        ..MonitoredProcess::new(role, config).report(config)
    };
    if role == Role::Meta {
        let limited =
            |name: &String| Some(name.clone()).filter(|name| name.len() <= LOCATION_LEN_MAX);
        report.has_fixed_profile = Some(config.pool_profile()?.is_some());
        report.expected_storage_nodes = config.bootstrap.storage_nodes.into();
        report.zone = limited(&config.node.zone).unwrap_or_default();
        report.host = limited(&config.node.host).unwrap_or_default();
    }
    if role == Role::Gateway {
        let members = config.members()?.into_iter();
        let peers: Vec<String> = members.map(|member| member.address).collect();
        let (s3, console) = tokio::join!(
            own_address::of_listener(config.s3.address, &peers),
            own_address::of_listener(config.console.address, &peers),
        );
        report.address = s3.to_string();
        report.admin_address = console.to_string();
    }
    Ok(report)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};

    use cairn_rpc::identity::{self, CallerIdentity};
    use cairn_rpc::in_process::{Services, in_process};
    use cairn_rpc::proto::meta::reports_server::{self, ReportsServer};
    use cairn_rpc::proto::meta::{
        ListProcessesRequest, ProcessList, ReportResponse, UpgradeWithoutRequest,
        UpgradeWithoutResponse,
    };
    use cairn_runtime::{Metrics, SystemClock};
    use cairn_types::id::{ClusterId, NodeId};
    use tonic::{Request, Response, Status};

    use super::super::Stop;
    use super::*;

    /// Metadata node that responds to reports with this active format.
    struct ActiveFormat(Arc<AtomicU32>);

    #[tonic::async_trait]
    impl reports_server::Reports for ActiveFormat {
        async fn report(
            &self,
            _: Request<ProcessReport>,
        ) -> Result<Response<ReportResponse>, Status> {
            let apply_version = self.0.load(Ordering::SeqCst);
            Ok(Response::new(ReportResponse { apply_version }))
        }

        async fn list_processes(
            &self,
            _: Request<ListProcessesRequest>,
        ) -> Result<Response<ProcessList>, Status> {
            Err(Status::unimplemented("only reports are accepted"))
        }

        async fn upgrade_without(
            &self,
            _: Request<UpgradeWithoutRequest>,
        ) -> Result<Response<UpgradeWithoutResponse>, Status> {
            Err(Status::unimplemented("only reports are accepted"))
        }
    }

    fn reporter(active: &Arc<AtomicU32>, tasks: &Tasks) -> Reporter {
        let (connection, incoming) = in_process();
        let service = ReportsServer::new(ActiveFormat(Arc::clone(active)));
        let server = Services::new(&Metrics::new()).add_service(service);
        tasks.spawn("serve", async move {
            server.serve(incoming).await;
        });
        let role = identity::Role::Gateway;
        let caller = CallerIdentity::new(ClusterId::new(1), NodeId::new(2), role);
        let nodes = vec![(NodeId::new(1), connection.channel())];
        let client = MetaClient::new(caller, nodes, SystemClock::shared(), REPORT_INTERVAL);
        Reporter {
            reports: Reports::new(client),
            report: ProcessReport::default(),
            ring: None,
            write_health: watch::Sender::default().subscribe(),
            checks: SelfChecks::default(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn process_does_not_start_if_a_newer_format_is_active() {
        let active = Arc::new(AtomicU32::new(APPLY_VERSION + 1));
        let tasks = Tasks::new();
        let started = reporter(&active, &tasks).start(SharedProbe::starting(), &tasks);
        let message = started.await.unwrap_err().to_string();
        let expected = format!("the cluster uses metadata format {},", APPLY_VERSION + 1);
        assert!(message.starts_with(&expected), "{message}");
    }

    #[tokio::test(start_paused = true)]
    async fn process_stops_being_ready_when_a_newer_format_becomes_active() {
        let active = Arc::new(AtomicU32::new(APPLY_VERSION));
        let tasks = Tasks::new();
        let readiness = SharedProbe::starting();
        readiness.set(|| Readiness::Ready);
        let probe = readiness.probe(Stop::new(SystemClock::shared()));
        let started = reporter(&active, &tasks).start(readiness, &tasks);
        started.await.unwrap();
        tokio::time::sleep(2 * REPORT_INTERVAL).await;
        assert_eq!(probe(), Readiness::Ready);

        active.store(APPLY_VERSION + 1, Ordering::SeqCst);
        tokio::time::sleep(3 * REPORT_INTERVAL).await;
        assert_eq!(probe(), Readiness::NotReady(NotReadyReason::ReleaseTooOld));
    }
}
