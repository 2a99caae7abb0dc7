//! Warning about multipart uploads that nobody finishes and nothing aborts. Does no I/O.

use std::cmp::Reverse;

use cairn_admin_api::status::{Finding, FindingKind};
use cairn_admin_api::units::Size;
use cairn_cluster_client::reports::ProcessReport;

use crate::inspect::processes::self_checks::AbandonedUploads;

/// Space that is worth a warning, unless a hundredth of the disks is less.
const NOTICEABLE_BYTES: u64 = 1 << 30;

/// Number of buckets that the warning names.
const NAMED_BUCKETS_MAX: usize = 3;

/// Warns if `uploads` take noticeable space on disks of `capacity_bytes`, and none of `meta_nodes` aborts them. The cure
/// names the setting as one of `section`.
pub(crate) fn check(
    uploads: &AbandonedUploads,
    meta_nodes: &[ProcessReport],
    capacity_bytes: u64,
    section: &str,
) -> Option<Finding> {
    let keeps_uploads = |node: &ProcessReport| !node.aborts_uploads;
    let bytes: u64 = uploads.values().sum();
    let is_noticeable = bytes > NOTICEABLE_BYTES.min(capacity_bytes / 100);
    if !is_noticeable || !meta_nodes.iter().any(keeps_uploads) {
        return None;
    }
    let mut largest: Vec<_> = uploads.iter().collect();
    largest.sort_by_key(|(_, bytes)| Reverse(**bytes));
    let named = largest.iter().take(NAMED_BUCKETS_MAX);
    let mut buckets: Vec<_> = named
        .map(|(bucket, bytes)| format!("{bucket}: {}", Size(**bytes)))
        .collect();
    if largest.len() > NAMED_BUCKETS_MAX {
        buckets.push("and further buckets".to_owned());
    }
    let message = format!(
        "unfinished uploads without a new part for over a week hold at least {} ({}), and nothing removes them",
        Size(bytes),
        buckets.join(", ")
    );
    let cure = format!(
        "set {section}.abort_uploads_after = \"7d\" and restart, or add the lifecycle action AbortIncompleteMultipartUpload"
    );
    Some(
        FindingKind::UploadsAbandoned
            .about_store(message)
            .cure(cure),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warning_needs_noticeable_space_and_a_node_that_keeps_uploads() {
        for (bytes, capacity_bytes, aborts_uploads, expected) in [
            (2 << 30, 1 << 50, false, true),
            (2 << 20, 1 << 50, false, false),
            (2 << 20, 100 << 20, false, true),
            (2 << 30, 1 << 50, true, false),
            (0, 0, false, false),
        ] {
            let node = ProcessReport {
                aborts_uploads,
                ..ProcessReport::default()
            };
            let uploads = AbandonedUploads::from([("videos".to_owned(), bytes)]);
            let finding = check(&uploads, &[node], capacity_bytes, "cluster");
            assert_eq!(finding.is_some(), expected, "{bytes} of {capacity_bytes}");
        }
    }
}
