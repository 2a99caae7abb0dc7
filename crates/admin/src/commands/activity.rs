//! `cairn admin activity`: the traffic of the last day, the periodic jobs, and the newest warnings and failed
//! requests.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::RangeBounds;

use cairn_admin_api::{ChangeError, peer};
pub use cairn_request_log::FailedRequest;
pub use cairn_runtime::jobs::{JobError, JobStatus};
use cairn_runtime::{jobs, warnings};
use cairn_status::monitor::traffic::Traffic;
use serde::{Deserialize, Serialize};

use super::Admin;
use super::gather::{MissingProcess, Part, gather, processes};

/// Path of the endpoint that returns the [`Activity`] of the cluster.
pub const PATH: &str = "/admin/v1/activity";

/// Path of the endpoint that returns the part of one process. Storage nodes serve it too.
pub(crate) const PROCESS_PATH: &str = "/admin/v1/process-activity";

/// Maximum length of each list of warnings or failed requests.
const ENTRIES_MAX: usize = 200;

/// Activity of a cluster, in the format of `cairn admin activity --json`. Lists of events have the newest first.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Activity {
    /// Beginning of the oldest count of traffic, in milliseconds since 1970.
    pub since_ms: u64,
    /// S3 traffic of all gateways by the start of its interval, in milliseconds since 1970. Intervals without
    /// traffic are left out.
    pub traffic: BTreeMap<u64, Traffic>,
    /// Warnings and errors of the logs.
    pub warnings: Vec<Reported<LogLine>>,
    /// Requests that got a status of 500 or above.
    pub server_errors: Vec<Reported<FailedRequest>>,
    /// Requests that got a status of 400 to 499.
    pub client_errors: Vec<Reported<FailedRequest>>,
    /// Processes whose part is missing.
    pub missing: Vec<MissingProcess>,
    /// Whether one process runs all roles, so that its name means nothing to people.
    pub is_one_server: bool,
    /// Periodic jobs of each process, in the order of their names.
    pub jobs: Vec<Reported<JobStatus>>,
}

/// Entry with the process that has recorded it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Reported<T> {
    /// Name of the process.
    pub process: String,
    /// Warning, failed request or job.
    #[serde(flatten)]
    pub entry: T,
}

/// Warning or error in the log of a process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogLine {
    /// Time of the last occurrence, in milliseconds since 1970.
    pub time_ms: u64,
    /// Whether the level is ERROR instead of WARN.
    pub is_error: bool,
    /// Constant part of the line.
    pub message: String,
    /// Fields of the line as `name=value`.
    pub details: String,
    /// Number of equal lines.
    pub count: u64,
}

/// Part of one process.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ProcessActivity {
    /// Random id of a gateway or metadata node, which shows that two addresses lead to the same process.
    instance: Option<u64>,
    /// Beginning of the count of traffic; `None` in other roles than gateways.
    since_ms: Option<u64>,
    traffic: BTreeMap<u64, Traffic>,
    warnings: Vec<LogLine>,
    failures: Vec<FailedRequest>,
    jobs: Vec<JobStatus>,
}

impl Part for ProcessActivity {
    fn instance(&self) -> Option<u64> {
        self.instance
    }
}

impl Activity {
    /// Returns the sum of the intervals that start within a range of times.
    pub fn total(&self, range_ms: impl RangeBounds<u64>) -> Traffic {
        let mut total = Traffic::default();
        for (_, traffic) in self.traffic.range(range_ms) {
            total.add(traffic);
        }
        total
    }

    fn add(&mut self, process: &str, part: ProcessActivity) {
        self.since_ms = self.since_ms.min(part.since_ms.unwrap_or(u64::MAX));
        for (start_ms, traffic) in &part.traffic {
            self.traffic.entry(*start_ms).or_default().add(traffic);
        }
        let failures = part.failures.into_iter();
        let (server, client) = failures.partition(|request| request.status >= 500);
        merge(&mut self.server_errors, process, server, |request| {
            request.time_ms
        });
        merge(&mut self.client_errors, process, client, |request| {
            request.time_ms
        });
        merge(&mut self.warnings, process, part.warnings, |line| {
            line.time_ms
        });
        self.jobs
            .extend(part.jobs.into_iter().map(|entry| Reported {
                process: process.to_owned(),
                entry,
            }));
    }
}

/// Returns the part of this process. `admin` is `None` on storage nodes and during the start.
pub(crate) fn own(admin: Option<&Admin>) -> ProcessActivity {
    let lines = warnings::recent().into_iter().map(|warning| LogLine {
        time_ms: warning.time.as_millis(),
        is_error: warning.is_error,
        message: warning.message,
        details: warning.details,
        count: warning.count,
    });
    let mut part = ProcessActivity {
        instance: admin.map(|admin| admin.monitor.instance),
        warnings: lines.collect(),
        jobs: jobs::list(),
        ..ProcessActivity::default()
    };
    if let Some(admin) = admin
        && let Some(outbound) = &admin.outbound
    {
        let recorder = &admin.monitor.traffic;
        recorder.sample();
        part.since_ms = Some(recorder.since_ms());
        part.traffic = recorder.intervals();
        part.failures = outbound.recorder.failures();
    }
    part
}

pub(crate) async fn show(admin: &Admin) -> Result<Activity, ChangeError> {
    let monitor = &admin.monitor;
    let own_part = (monitor.inspector.keys.process.clone(), own(Some(admin)));
    let status = monitor.recent().await;
    let nodes = processes(&status);
    let gathered = gather(monitor, Some(own_part), nodes, peer::get(PROCESS_PATH)).await;
    let mut activity = Activity {
        since_ms: admin.manager.meta.clock().now().as_millis(),
        is_one_server: admin.monitor.inspector.server.is_some(),
        missing: gathered.missing,
        ..Activity::default()
    };
    for (process, part) in gathered.parts {
        activity.add(&process, part);
    }
    activity
        .jobs
        .sort_by(|left, right| left.entry.name.cmp(&right.entry.name));
    Ok(activity)
}

/// Adds the entries of a process to a list, and keeps the newest ones.
fn merge<T>(list: &mut Vec<Reported<T>>, process: &str, entries: Vec<T>, time: fn(&T) -> u64) {
    list.extend(entries.into_iter().map(|entry| Reported {
        process: process.to_owned(),
        entry,
    }));
    list.sort_by_key(|reported| Reverse(time(&reported.entry)));
    list.truncate(ENTRIES_MAX);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn job_is_listed_with_its_process() {
        let part = r#"{"jobs":[{"name":"scrub disks","runs":2}]}"#;
        let mut activity = Activity::default();
        activity.add("storage-1", serde_json::from_str(part).unwrap());

        let json = serde_json::to_value(&activity).unwrap();
        let jobs = &json["jobs"];
        assert_eq!(jobs.as_array().unwrap().len(), 1);
        assert_eq!(jobs[0]["process"], "storage-1");
        assert_eq!(jobs[0]["runs"], 2);
    }
}
