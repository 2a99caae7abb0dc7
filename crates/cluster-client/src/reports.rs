//! Client for the reports with which running processes describe themselves.
//!
//! Each request goes to all metadata nodes at once, and is not retried. A node that is down does not
//! respond, which is not an error.

use std::time::Duration;

use cairn_rpc::identity::CallerIdentity;
pub use cairn_rpc::identity::Role;
use cairn_rpc::proto::meta::reports_client::ReportsClient;
use cairn_rpc::proto::meta::{self, ListProcessesRequest, UpgradeWithoutRequest};
pub use cairn_rpc::proto::meta::{
    FailingJob, OwnFindings, ProcessReport, ReportedCertificate, ReportedFinding,
};
use cairn_types::id::NodeId;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{Stream, StreamExt};
use tonic::service::interceptor::InterceptedService;
use tonic::{Response, Status};

use crate::meta::MetaClient;

/// Timeout for the response of a node.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(1500);

type Stub = ReportsClient<InterceptedService<cairn_rpc::channel::Channel, CallerIdentity>>;

/// Client that sends and reads reports. Clones share the connections.
#[derive(Clone)]
pub struct Reports {
    meta: MetaClient,
}

/// Processes that have called a metadata node within the last ten seconds.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ProcessList {
    /// Processes, ordered by node id.
    pub processes: Vec<ListedProcess>,
    /// Whether the list comes from the leader of the root group.
    pub is_from_leader: bool,
    /// Whether the list has every running process. It may not after an election or a restart.
    pub is_complete: bool,
    /// Whether the first master keys of the processes have not changed for so long that no secret is still on
    /// its way to the log under another key.
    pub are_keys_settled: bool,
    /// Reasons why the leader does not activate the next apply version, one line each.
    pub waiting_for: Vec<String>,
}

/// Process that has called a metadata node.
#[derive(Debug, Clone, PartialEq)]
pub struct ListedProcess {
    /// Id of the node. A gateway has a new id at each start.
    pub node: NodeId,
    /// Role of the process.
    pub role: Role,
    /// `None` if the process has not reported lately.
    pub report: Option<ProcessReport>,
    /// Whether this is the process that has requested the list.
    pub is_caller: bool,
}

/// State of the write probe of a process.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum WriteHealth {
    /// The probe has not found that writes fail, or the process has no probe.
    #[default]
    Unsuspected,
    /// Like `Unsuspected`, while a probe is running.
    Probing,
    /// Writes fail. Contains the cause and the remedy, in one line of at most 400 bytes.
    Failing(String),
}

impl WriteHealth {
    /// Returns the value of `ProcessReport::write_failure`, which is empty unless writes fail.
    pub fn failure(&self) -> String {
        match self {
            Self::Unsuspected | Self::Probing => String::new(),
            Self::Failing(failure) => failure.clone(),
        }
    }
}

impl Reports {
    /// Creates a client that uses the connections of `meta`.
    pub fn new(meta: MetaClient) -> Self {
        Self { meta }
    }

    /// Sends the report of this process. Returns, for each node, the apply version that it reports as active;
    /// `None` if it does not respond. Takes 1.5 seconds at most.
    pub fn send<'a>(&'a self, report: &'a ProcessReport) -> BoxFuture<'a, Vec<Option<u32>>> {
        Box::pin(async move {
            let responses = self.call_all(|mut stub| {
                let report = report.clone();
                async move { stub.report(report).await }
            });
            let versions = responses.map(|response| Some(response?.apply_version));
            versions.collect().await
        })
    }

    /// Returns the list of the root group's leader, or else the longest list of another node; `None` if no
    /// node responds. Takes 1.5 seconds at most.
    pub fn list(&self) -> BoxFuture<'_, Option<ProcessList>> {
        Box::pin(async move {
            let mut responses = self.call_all(|mut stub| async move {
                stub.list_processes(ListProcessesRequest {}).await
            });
            let mut lists = Vec::new();
            while let Some(response) = responses.next().await {
                match response {
                    Some(list) if list.is_leader => return Some(list.into()),
                    response => lists.extend(response),
                }
            }
            let longest = lists.into_iter().max_by_key(|list| list.processes.len());
            longest.map(Into::into)
        })
    }

    /// Lets newer apply versions become active although a storage node does not report. Returns the number of
    /// metadata nodes that have accepted this. Takes 1.5 seconds at most.
    pub fn upgrade_without(&self, storage: NodeId) -> BoxFuture<'_, usize> {
        Box::pin(async move {
            let node = storage.get();
            let responses = self.call_all(move |mut stub| async move {
                stub.upgrade_without(UpgradeWithoutRequest { node }).await
            });
            let responses: Vec<_> = responses.collect().await;
            responses.into_iter().flatten().count()
        })
    }

    /// Calls all metadata nodes. The stream has one item per node: its response, or `None` after a failure.
    fn call_all<T, F>(&self, call: impl Fn(Stub) -> F) -> impl Stream<Item = Option<T>> + Unpin
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let calls = FuturesUnordered::new();
        for (node, channel, caller) in self.meta.channels() {
            let calling = call(ReportsClient::with_interceptor(channel, caller));
            calls.push(response(self.meta.clone(), node, calling));
        }
        calls
    }
}

impl ListedProcess {
    /// Returns the name that the process reports, or else `node-<id>`.
    pub fn name(&self) -> String {
        match &self.report {
            Some(report) => report.name.clone(),
            None => format!("node-{}", self.node.get()),
        }
    }
}

impl From<meta::ProcessList> for ProcessList {
    /// Converts the message. Roles that this release does not have are left out.
    fn from(list: meta::ProcessList) -> Self {
        let processes = list.processes.into_iter().filter_map(|process| {
            Some(ListedProcess {
                node: NodeId::new(process.node),
                role: Role::parse(&process.role)?,
                report: process.report,
                is_caller: process.is_caller,
            })
        });
        Self {
            processes: processes.collect(),
            is_from_leader: list.is_leader,
            is_complete: list.is_complete,
            are_keys_settled: list.are_keys_settled,
            waiting_for: list.waiting_for,
        }
    }
}

/// Waits for a response until the timeout, which also covers the time to connect.
async fn response<T>(
    meta: MetaClient,
    node: NodeId,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Option<T> {
    let Ok(result) = tokio::time::timeout(RESPONSE_TIMEOUT, call).await else {
        meta.record_silence(node);
        return None;
    };
    match result {
        Ok(response) => Some(response.into_inner()),
        Err(status) => {
            tracing::debug!(%status, "failed to call the report service of a metadata node");
            None
        }
    }
}
