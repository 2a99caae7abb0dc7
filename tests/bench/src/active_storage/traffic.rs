//! Bytes that a sum moves, from the counters of the servers' sockets and response bodies.

use cairn_cluster_tests::cluster::Cluster;

use super::array::ARRAY_LEN;
use super::stored::{Access, StoredArray};
use crate::Failure;
use crate::cluster::usage::Usage;
use crate::counters::as_float;
use crate::load::Limit;
use crate::report::Report;

/// Measures sums, and downloads for comparison. The cluster's own traffic, such as heartbeats, is included.
pub(super) async fn measure(
    cluster: &Cluster,
    stored: &StoredArray,
) -> Result<Vec<Report>, Failure> {
    let mut reports = Vec::new();
    for (name, access, count, bar) in [
        ("traffic, GET 64MiB", Access::GetArray, 2, ""),
        (
            "traffic, sum 64MiB",
            Access::Sum,
            10,
            " (bar: at most 0.01)",
        ),
    ] {
        let before = Usage::fetch(cluster)?;
        let tally = stored.repeat(access, 1, Limit::Count(count)).await;
        let after = Usage::fetch(cluster)?;
        let between_roles = after.sent_bytes(&before) / as_float(count);
        let to_client = after.response_bytes(&before) / as_float(count);
        if between_roles <= 0.0 || to_client <= 0.0 {
            return Err(Failure::Check(format!(
                "{name}: the servers have not counted the traffic"
            )));
        }
        let per_byte = (between_roles + to_client) / as_float(ARRAY_LEN);
        reports.push(
            Report::new(name, 1, &tally)
                .with_figure("bytes between roles per request", between_roles)
                .with_figure("bytes of the response body", to_client)
                .with_figure(&format!("bytes sent per byte of the array{bar}"), per_byte),
        );
    }
    Ok(reports)
}
