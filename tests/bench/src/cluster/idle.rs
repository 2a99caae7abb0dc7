//! Resource usage of an idle cluster.

use std::thread::sleep;
use std::time::{Duration, Instant};

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Role;

use crate::Failure;
use crate::args::ClusterArgs;
use crate::cluster::usage::Usage;
use crate::load::Tally;
use crate::report::Report;

/// Time to wait before measuring, so that background work from startup or from earlier load can finish.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Compares the counters at the start and at the end of an idle period.
pub(crate) fn measure(cluster: &Cluster, args: &ClusterArgs) -> Result<Vec<Report>, Failure> {
    cluster.wait_until_writable();
    sleep(SETTLE_TIMEOUT);
    let started = Instant::now();
    let before = Usage::fetch(cluster)?;
    sleep(Duration::from_secs(args.seconds));
    let after = Usage::fetch(cluster)?;
    let elapsed = started.elapsed();
    let mut tally = Tally::new();
    tally.elapsed = elapsed;
    let mut report = Report::new("idle cluster", 0, &tally);
    for (name, role) in [
        ("all (bar: at most 10 % and 1024 MiB)", None),
        ("meta", Some(Role::Meta)),
        ("storage", Some(Role::Storage)),
        ("gateway", Some(Role::Gateway)),
    ] {
        let cpu = after.cpu_seconds(&before, role) / elapsed.as_secs_f64() * 100.0;
        report = report
            .with_figure(&format!("cpu % of a core, {name}"), cpu)
            .with_figure(&format!("resident MiB, {name}"), after.resident_mib(role));
    }
    Ok(vec![report])
}
