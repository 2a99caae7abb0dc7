//! `cairn admin fsck --give-up`.

use std::collections::BTreeSet;
use std::process::ExitCode;

use anyhow::{Result, ensure};
use cairn_admin::census::affected::AffectedBlob;
use cairn_admin::census::giving_up::{GiveUpRequest, PATH};
use cairn_admin_api::units::objects_or_parts;
use serde::Serialize;

use super::count::AffectedList;
use super::text::affected_table;
use crate::operator::consent::Consent;
use crate::operator::{Cli, fetch, request};

/// Number of rows that are searched for lost objects. Objects with less redundancy take rows too.
pub(super) const LIST_LIMIT: usize = 100_000;

/// Output with `--json`.
#[derive(Serialize)]
struct Report {
    affected: Vec<AffectedBlob>,
    is_given_up: bool,
}

/// Gives up the unreadable rows at `path`, which is a bucket, a folder or an object, or else empty.
pub(super) fn run(cli: &Cli, list: AffectedList, path: &str, consent: Consent) -> Result<ExitCode> {
    ensure!(
        list.rows.len() < LIST_LIMIT,
        "too many objects lack shards to find the lost ones: wait for `cairn admin repair --wait`"
    );
    let mut rows = list.rows;
    rows.retain(|row| !row.is_readable && !row.is_given_up);
    let selected = rows.iter().filter(|row| is_at(path, &row.bucket, &row.key));
    let blobs: BTreeSet<String> = selected.map(|row| row.blob.clone()).collect();
    // Copies of an object share its blobs, so they are given up with it.
    rows.retain(|row| blobs.contains(&row.blob));
    ensure!(
        !rows.is_empty() || path.is_empty(),
        "{path} has no unreadable object that is not given up already: see `cairn admin fsck`"
    );
    let mut shards = rows.iter().flat_map(|row| &row.shards);
    ensure!(
        shards.all(|shard| shard.state != "unreachable"),
        "nothing was given up, because disks that do not respond may still have the data: bring them back, or \
         replace them if they are lost for good"
    );
    let status = fetch(cli)?;
    let amount = objects_or_parts(blobs.len() as u64);
    let table = affected_table(&rows, &status);
    let preview = format!(
        "{table}\nwould give up {amount}. First try to bring them back with `cairn admin backup restore`"
    );
    let is_given_up = !consent.dry_run && !rows.is_empty();
    if is_given_up {
        consent.require(&preview)?;
        request(cli.api.post::<()>(PATH, &GiveUpRequest { blobs }))?;
    }
    let report = Report {
        affected: rows,
        is_given_up,
    };
    cli.print(&report, || {
        if report.affected.is_empty() {
            "nothing to give up".to_owned()
        } else if is_given_up {
            format!(
                "gave up {amount}. They stay listed and unreadable until you delete them, and the next backup is \
                 complete without them: run `cairn admin backup now --wait`"
            )
        } else {
            preview.clone()
        }
    })?;
    Ok(ExitCode::SUCCESS)
}

/// Whether an object is the one at `path`, or lies in that bucket or folder.
fn is_at(path: &str, bucket: &str, key: &str) -> bool {
    let name = format!("{bucket}/{key}");
    let rest = name.strip_prefix(path);
    rest.is_some_and(|rest| {
        path.is_empty() || path.ends_with('/') || rest.is_empty() || rest.starts_with('/')
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_names_a_bucket_a_folder_or_an_object_and_no_mere_prefix() {
        for path in ["", "docs", "docs/", "docs/a", "docs/a/", "docs/a/one"] {
            assert!(is_at(path, "docs", "a/one"), "{path}");
        }
        for path in ["doc", "docs/a/o", "docs/a/one/", "a/one"] {
            assert!(!is_at(path, "docs", "a/one"), "{path}");
        }
    }
}
