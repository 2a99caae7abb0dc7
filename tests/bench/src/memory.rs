//! `memory`: a large number of concurrent uploads to a server with little memory.

use std::fs;
use std::path::{Path, PathBuf};

use cairn_dev_tests::metrics::Scrape;
use cairn_dev_tests::server::Server;

use crate::Failure;
use crate::args::{MemoryArgs, Operation, TargetArgs};
use crate::counters::{Counters, as_float};
use crate::load::{Limit, Plan, drive};
use crate::report::Report;
use crate::target::{configured, options};
use crate::workload::{Workload, create_bucket};

/// Root directory of the memory cgroups and name of the limit file, for cgroup v1 and cgroup v2.
const GROUPS: [(&str, &str); 2] = [
    ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
    ("/sys/fs/cgroup", "memory.max"),
];

/// Memory limit of a process, set by a cgroup or by `RLIMIT_DATA`. The cgroup is removed on drop.
#[derive(Debug)]
enum MemoryLimit {
    Group(PathBuf),
    Data(u64),
}

/// Uploads all objects at once, reads them back, and fails if the server exceeds its limit.
pub(crate) async fn perform(
    target: &TargetArgs,
    args: &MemoryArgs,
) -> Result<Vec<Report>, Failure> {
    let limit_bytes = args.limit_mib << 20;
    let memory_limit = MemoryLimit::new(limit_bytes);
    eprintln!("{}", memory_limit.description());
    let (_scratch, mut options) = options(target);
    options.prefix = memory_limit.prefix();
    let server = Server::try_start(&options).map_err(crate::target::TargetError::Start)?;
    let client = configured(server.client(), target);
    let bucket = create_bucket(&client).await?;
    let plan = Plan {
        clients: args.uploads,
        rate: None,
        limit: Limit::Count(u64::from(args.uploads)),
    };
    let mut reports = Vec::new();
    let workload = Workload::new(&client, &bucket, Operation::Put, args.size);
    for operation in [Operation::Put, Operation::Get] {
        let before = scrape(&server)?;
        let work = workload.with_operation(operation);
        let tally = drive(plan, move |index| {
            let work = work.clone();
            async move { work.perform(index).await }
        })
        .await;
        let name = format!("{} at once", crate::run::title(operation));
        let mut report = Report::new(name, args.uploads, &tally);
        let after = scrape(&server)?;
        let counters = Counters::between(&before, &after, report.operations, tally.bytes);
        report.server = Some(counters);
        reports.push(report);
    }
    let peak = scrape(&server)?.sum("process_peak_resident_memory_bytes", &[]);
    drop(server);
    if peak > as_float(limit_bytes) || peak < 1.0 {
        let mib = peak / f64::from(1 << 20);
        return Err(Failure::Check(format!(
            "the server used {mib:.0} MiB of resident memory, the limit is {} MiB",
            args.limit_mib
        )));
    }
    Ok(reports)
}

/// Fetches the metrics. If the server does not return them, it has probably exceeded its memory limit.
fn scrape(server: &Server) -> Result<Scrape, Failure> {
    let missing = || {
        let reason = "no metrics: the server was probably killed for exceeding its memory limit";
        Failure::Check(reason.to_owned())
    };
    server.try_scrape().ok_or_else(missing)
}

impl MemoryLimit {
    fn new(limit_bytes: u64) -> Self {
        for (root, file) in GROUPS {
            let path = Path::new(root).join(format!("cairn-bench-{}", std::process::id()));
            if fs::create_dir(&path).is_err() {
                continue;
            }
            let memory_limit = Self::Group(path.clone());
            if fs::write(path.join(file), limit_bytes.to_string()).is_ok() {
                return memory_limit;
            }
        }
        Self::Data(limit_bytes)
    }

    fn description(&self) -> String {
        match self {
            Self::Group(path) => format!("memory limited by control group {}", path.display()),
            Self::Data(_) => {
                "memory limited by RLIMIT_DATA: cannot create a control group".to_owned()
            }
        }
    }

    /// Returns a command that applies the limit to itself and then executes its arguments.
    fn prefix(&self) -> Vec<String> {
        match self {
            Self::Group(path) => [
                "sh",
                "-c",
                "echo $$ > \"$1/cgroup.procs\" && shift && exec \"$@\"",
                "limit",
                &path.display().to_string(),
            ]
            .map(str::to_owned)
            .to_vec(),
            Self::Data(limit) => vec![
                "prlimit".to_owned(),
                format!("--data={limit}"),
                "--".to_owned(),
            ],
        }
    }
}

impl Drop for MemoryLimit {
    fn drop(&mut self) {
        if let Self::Group(path) = self {
            // Errors are ignored: the server has exited, and an empty group does no harm.
            let _ = fs::remove_dir(path);
        }
    }
}
