//! gRPC service that receives the reports of all processes, and lists them.

use std::sync::Arc;
use std::time::Duration;

use cairn_rpc::identity::{self, META_CALLERS, Role};
use cairn_rpc::proto::meta::reports_server::Reports;
use cairn_rpc::proto::meta::{self, ProcessReport};
use cairn_rpc::status::refused;
use cairn_types::id::NodeId;
use prost::Message;
use tonic::{Request, Response, Status};

use super::{caller, check_caller};
use crate::node::Node;
use crate::upgrade;

/// Roles that serve the admin API.
const ADMIN_CALLERS: &[Role] = &[Role::Gateway, Role::Meta];

/// Timeout for a majority to confirm this node as the leader of the root group.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum length of an encoded report in bytes, without its `TEXTS`, its own findings and its failing jobs.
const REPORT_LEN_MAX: usize = 960;

/// Texts in which a report describes a fault of its process, the most important first.
const TEXTS: [fn(&mut ProcessReport) -> &mut String; 3] = [
    |report| &mut report.restart_obstacle,
    |report| &mut report.settings_fault,
    |report| &mut report.unloaded_edit,
];

/// Maximum length of each of the `TEXTS` in bytes.
const OBSTACLE_LEN_MAX: usize = 400;

/// Maximum number of `TEXTS` in a list. With more, the longest list would not fit into one message.
const LISTED_OBSTACLES_MAX: usize = 64;

/// Maximum encoded length of the own findings of one process in bytes, and that of its failing jobs.
const FINDINGS_LEN_MAX: usize = 4 << 10;

/// Maximum encoded length of the own findings and failing jobs of all processes in a list, in bytes.
const LISTED_FINDINGS_LEN_MAX: usize = 16 << 10;

/// Additional bytes in the report of a metadata node, for 16 names of tiers.
const TIERS_LEN_MAX: usize = 16 * 65;

/// Report service of a node. May run on any runtime.
#[derive(Clone)]
pub struct ReportService {
    node: Arc<Node>,
}

impl ReportService {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Self { node }
    }

    /// Whether a majority confirms that this node leads the root group.
    async fn is_confirmed_leader(&self) -> bool {
        let Some(root) = self.node.root().filter(|root| root.is_leader()) else {
            return false;
        };
        let confirmed = tokio::time::timeout(CONFIRM_TIMEOUT, root.confirm_leadership()).await;
        matches!(confirmed, Ok(Ok(_)))
    }
}

#[tonic::async_trait]
impl Reports for ReportService {
    async fn report(
        &self,
        request: Request<ProcessReport>,
    ) -> Result<Response<meta::ReportResponse>, Status> {
        check_caller(&self.node, META_CALLERS, request.metadata())?;
        let invalid = |reason| refused(Status::invalid_argument(reason));
        let (role, node) =
            caller(request.metadata()).ok_or_else(|| invalid("the call does not name its node"))?;
        if let Some(holder) = identity::holder(&request) {
            holder.require(role, &request.get_ref().name)?;
        }
        let mut report = request.into_inner();
        report
            .own_findings
            .take_if(|own| own.encoded_len() > FINDINGS_LEN_MAX);
        if jobs_len(&report) > FINDINGS_LEN_MAX {
            report.failing_jobs.clear();
        }
        if is_too_long(&report, role) {
            return Err(invalid("the report is too long"));
        }
        let now = self.node.clock().monotonic();
        self.node
            .processes()
            .record(now, (role, node), Some(report));
        let apply_version = self.node.activated_version();
        Ok(Response::new(meta::ReportResponse { apply_version }))
    }

    async fn list_processes(
        &self,
        request: Request<meta::ListProcessesRequest>,
    ) -> Result<Response<meta::ProcessList>, Status> {
        let node = &self.node;
        check_caller(node, ADMIN_CALLERS, request.metadata())?;
        let caller = caller(request.metadata());
        let is_leader = self.is_confirmed_leader().await;
        let is_new_cluster = is_leader && upgrade::is_new_cluster(node);
        let waiting_for = node.gate().waiting_for();
        let now = node.clock().monotonic();
        let term = node.term_as_root_leader();
        let mut table = node.processes();
        table.check(now, term);
        let processes = table.list().into_iter().map(|process| meta::ListedProcess {
            node: process.node.get(),
            role: process.role.name().to_owned(),
            is_caller: caller == Some((process.role, process.node)),
            report: process.report,
        });
        Ok(Response::new(meta::ProcessList {
            processes: with_limited_texts(processes.collect()),
            is_leader,
            is_complete: is_new_cluster || is_leader && table.is_complete(),
            are_keys_settled: table.are_keys_settled(now),
            apply_version: node.activated_version(),
            waiting_for,
        }))
    }

    async fn upgrade_without(
        &self,
        request: Request<meta::UpgradeWithoutRequest>,
    ) -> Result<Response<meta::UpgradeWithoutResponse>, Status> {
        check_caller(&self.node, ADMIN_CALLERS, request.metadata())?;
        let storage = NodeId::new(request.get_ref().node);
        if !upgrade::skip_storage_node(&self.node, storage) {
            return Err(refused(Status::not_found("no such storage node")));
        }
        Ok(Response::new(meta::UpgradeWithoutResponse {}))
    }
}

fn is_too_long(report: &ProcessReport, role: Role) -> bool {
    let tiers_len_max = if role == Role::Meta { TIERS_LEN_MAX } else { 0 };
    let mut copy = report.clone();
    let lengths = TEXTS.map(|text| text(&mut copy).len());
    let texts_len = lengths.iter().sum::<usize>() + findings_len(report) + jobs_len(report);
    lengths.iter().any(|len| *len > OBSTACLE_LEN_MAX)
        || report.encoded_len() > REPORT_LEN_MAX + tiers_len_max + texts_len
}

fn findings_len(report: &ProcessReport) -> usize {
    report.own_findings.as_ref().map_or(0, Message::encoded_len)
}

/// Returns the encoded length of the failing jobs, with two bytes each for the tag and for the length.
fn jobs_len(report: &ProcessReport) -> usize {
    report
        .failing_jobs
        .iter()
        .map(|job| job.encoded_len() + 4)
        .sum()
}

/// Leaves out the texts beyond the limits of a list. They appear when the first ones have been removed.
fn with_limited_texts(mut processes: Vec<meta::ListedProcess>) -> Vec<meta::ListedProcess> {
    let mut room = LISTED_FINDINGS_LEN_MAX;
    for report in processes.iter_mut().filter_map(|one| one.report.as_mut()) {
        match room.checked_sub(findings_len(report)) {
            Some(left) => room = left,
            None => report.own_findings = None,
        }
    }
    for report in processes
        .iter_mut()
        .filter_map(|process| process.report.as_mut())
    {
        match room.checked_sub(jobs_len(report)) {
            Some(left) => room = left,
            None => report.failing_jobs.clear(),
        }
    }
    let mut listed = 0;
    for text_of in TEXTS {
        let reports = processes.iter_mut().filter_map(|one| one.report.as_mut());
        for text in reports.map(text_of) {
            listed += usize::from(!text.is_empty());
            if listed > LISTED_OBSTACLES_MAX {
                text.clear();
            }
        }
    }
    processes
}

#[cfg(test)]
mod tests {
    use super::super::processes::PROCESSES_MAX;
    use super::*;

    /// Default limit of a gRPC client, which all releases use for the list.
    const MESSAGE_LEN_MAX: usize = 4 << 20;

    fn longest(role: Role) -> meta::ListedProcess {
        let finding = meta::ReportedFinding {
            cause: "x".repeat(120),
            ..meta::ReportedFinding::default()
        };
        let mut report = ProcessReport {
            name: "x".repeat(REPORT_LEN_MAX + TIERS_LEN_MAX),
            own_findings: Some(meta::OwnFindings {
                findings: vec![finding],
            }),
            restart_obstacle: "x".repeat(OBSTACLE_LEN_MAX),
            unloaded_edit: "x".repeat(OBSTACLE_LEN_MAX),
            settings_fault: "x".repeat(OBSTACLE_LEN_MAX),
            ..ProcessReport::default()
        };
        while is_too_long(&report, role) {
            report.name.pop();
        }
        meta::ListedProcess {
            node: u64::MAX,
            role: role.name().to_owned(),
            report: Some(report),
            is_caller: true,
        }
    }

    #[test]
    fn long_obstacle_is_refused() {
        let report = |len| ProcessReport {
            restart_obstacle: "x".repeat(len),
            ..ProcessReport::default()
        };
        assert!(!is_too_long(&report(OBSTACLE_LEN_MAX), Role::Storage));
        assert!(is_too_long(&report(OBSTACLE_LEN_MAX + 1), Role::Meta));
    }

    #[test]
    fn longest_list_fits_into_one_message() {
        let mut processes = vec![longest(Role::Meta); 100];
        processes.resize(PROCESSES_MAX, longest(Role::Gateway));
        let list = meta::ProcessList {
            processes: with_limited_texts(processes),
            ..meta::ProcessList::default()
        };
        assert!(list.encoded_len() + (16 << 10) < MESSAGE_LEN_MAX);
    }
}
