//! Metadata node that a restore creates.

use std::path::Path;

use cairn_meta::RestoreTarget;
use cairn_runtime::SystemClock;
use cairn_types::account::CanonicalId;

/// Describes the metadata node that a restore creates in `dir` now. `name` and `address` are empty for a single server.
pub fn new_target(dir: &Path, name: String, address: String) -> RestoreTarget {
    RestoreTarget {
        dir: dir.to_owned(),
        name,
        address,
        root_user: |cluster| CanonicalId::of_root(cluster).as_str().to_owned(),
        now: SystemClock::shared().now(),
    }
}

/// Returns the context for an error of a restore of the metadata in `dir`, before anything was installed.
pub fn unchanged(dir: &Path) -> String {
    format!(
        "cannot restore the metadata in {}, which is unchanged",
        dir.display()
    )
}
