//! Output of `cairn admin restore-metadata`.

use std::path::PathBuf;

use cairn_admin_api::units::Time;
use cairn_meta::RestoreReport;
use cairn_types::name::BucketName;
use cairn_types::time::Timestamp;
use serde::Serialize;

/// Last lines of every restore.
pub(super) const QUIET: &str = "\
The restored store is quiet: it expires nothing, and holds back replication, events, imports, cold
tiers and backups. If it replaces the original, check its lifecycle rules, and then run
`cairn admin promote`.";

const NEXT_STEPS: &str = "\
Next:
  1. Empty the directories of the other metadata nodes, keeping their contents in a safe place.
  2. Start this node, then all other processes. Restart any that kept running since before the loss.
  3. Run `cairn admin fsck`. The collector is off, so that shards of lost objects stay on the disks.
  4. Run `cairn recover --real` to declare this the real store, and to free their space.";

const NEXT_STEPS_OF_ONE_SERVER: &str = "\
Next:
  1. Start the server.
  2. Run `cairn admin fsck`. The collector is off, so that shards of lost objects stay on the disks.
  3. Run `cairn recover --real` to declare this the real store, and to free their space.";

/// Number of newer blobs that the text lists.
const LISTED_BLOBS: usize = 10;

/// Result of a restore of the metadata. Its serialized form is the output of `--json`.
#[derive(Debug, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Restored {
    /// Whether the metadata is that of `cairn serve`, and not of a cluster.
    #[serde(skip)]
    pub(super) is_of_one_server: bool,
    pub(super) is_dry_run: bool,
    cluster: String,
    /// `disks`, `backup` or `replica`.
    pub(super) source: &'static str,
    snapshot_ms: Option<u64>,
    pub(super) until_ms: u64,
    /// Index of the last restored entry, by group.
    last_indexes: Vec<u64>,
    /// Whether any storage disk has joined the restored cluster.
    has_disks: bool,
    /// Whether changes that the source once had cannot be read. A newer copy elsewhere is a loss, but no damage.
    pub(super) is_damaged: bool,
    /// Whether so many disks are missing that they may hide newer changes.
    pub(super) lacks_disks: bool,
    pub(super) losses: Vec<String>,
    pub(super) warnings: Vec<String>,
    dropped_buckets: Vec<String>,
    adopted_buckets: Vec<String>,
    /// Directory with the files that the node had before.
    pub former_files: Option<PathBuf>,
    /// Blobs from after `until_ms`, oldest first; `None` unless the source is the disks.
    pub(super) newer_blobs: Option<Vec<NewerBlob>>,
}

/// Data of an object or a part that the restored metadata lacks.
#[derive(Debug, Serialize)]
pub(super) struct NewerBlob {
    pub(super) blob: String,
    pub(super) written_ms: u64,
}

impl Restored {
    pub(super) fn new(report: &RestoreReport) -> Self {
        let names = |buckets: &[BucketName]| {
            buckets
                .iter()
                .map(|name| name.as_str().to_owned())
                .collect()
        };
        Self {
            is_of_one_server: false,
            is_dry_run: false,
            cluster: report.cluster.to_string(),
            source: if report.snapshot.is_some() {
                "backup"
            } else {
                "replica"
            },
            snapshot_ms: report.snapshot.map(Timestamp::as_millis),
            until_ms: report.until.as_millis(),
            last_indexes: report.last_indexes.clone(),
            has_disks: !report.topology.disks.is_empty(),
            is_damaged: !report.losses.is_empty(),
            lacks_disks: false,
            losses: report.losses.clone(),
            warnings: report.warnings.clone(),
            dropped_buckets: names(&report.dropped_buckets),
            adopted_buckets: names(&report.adopted_buckets),
            former_files: None,
            newer_blobs: None,
        }
    }

    /// Describes the result for an operator, with the next steps.
    pub fn text(&self) -> String {
        let verb = if self.is_dry_run {
            "Would restore"
        } else {
            "Restored"
        };
        let mut lines = vec![format!(
            "{verb} cluster {} from the {}: {} log entries, with the changes up to {}.",
            self.cluster,
            self.source,
            self.last_indexes.iter().sum::<u64>(),
            Time(self.until_ms)
        )];
        for (label, items) in [
            ("Loss", &self.losses),
            ("Warning", &self.warnings),
            (
                "Left out a bucket whose contents are missing",
                &self.dropped_buckets,
            ),
            (
                "Gave the root user a bucket whose owner is missing",
                &self.adopted_buckets,
            ),
        ] {
            lines.extend(items.iter().map(|item| format!("{label}: {item}")));
        }
        if let Some(newer) = &self.newer_blobs {
            lines.push(format!(
                "Objects and parts that were begun later, whose names are lost: {}. Tiny objects leave no such trace.",
                newer.len()
            ));
            let listed = newer.iter().take(LISTED_BLOBS);
            lines.extend(listed.map(|one| format!("  {}  {}", Time(one.written_ms), one.blob)));
            if newer.len() > LISTED_BLOBS {
                lines.push("  (--json lists all, and `cairn admin fsck` their shards)".to_owned());
            }
        }
        if let Some(path) = &self.former_files {
            lines.push(format!("The former files are in {}.", path.display()));
        }
        let last: &[&str] = match (self.is_dry_run, self.is_of_one_server) {
            (true, _) => &["Nothing was changed."],
            (false, true) => &[NEXT_STEPS_OF_ONE_SERVER, QUIET],
            (false, false) => &[NEXT_STEPS, QUIET],
        };
        lines.push(last.join("\n"));
        lines.join("\n")
    }
}
