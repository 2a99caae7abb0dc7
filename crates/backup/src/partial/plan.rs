//! First step of a restore: resolves the names, refuses what cannot work, and writes the notes for the operator.

use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_admin_api::partial_restore::{Cursor, Plan, Position, Restore, Step, Totals};
use cairn_admin_api::units::Time;
use cairn_runtime::command_line_note::CommandLineNote;
use cairn_runtime::random;
use cairn_s3::new_key;
use cairn_types::settings::{BucketSettings, DocumentKind};

use super::destination::{check_writable, lacks_policy};
use super::new_bucket::NewBucket;
use super::readers;
use super::saved::{PointIndex, SavedBucket, SavedPoint};
use super::store::{RunningStore, bucket_name};
use crate::site::Site;

/// Time for which earlier points are searched for a path that the newest one lacks.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);

/// Bucket, folder or file that a point has.
struct Selection<'a> {
    bucket: SavedBucket<'a>,
    settings: BucketSettings,
    path: String,
    is_file: bool,
    has_all_versions: bool,
}

/// Makes the plan. Changes nothing.
pub(super) async fn first_step(
    store: &RunningStore,
    site: &Site,
    point: &SavedPoint,
    restore: &Restore,
) -> Result<Step, ChangeError> {
    let Some(selection) = select(point, restore).await? else {
        return Err(not_found(site, point, restore).await);
    };
    let to = restore.to.as_deref().unwrap_or(&restore.bucket);
    let (to_bucket, to_path) = new_name(to, &selection.path, selection.is_file);
    if to_path != selection.path {
        new_key::check(&to_path).map_err(|error| ChangeError::refused(error.message()))?;
    }
    let name = bucket_name(to_bucket)?;
    let present = store.bucket(&name).await?;
    let counters = selection.bucket.counters().await?;
    let is_whole = selection.path.is_empty();
    let mut plan = Plan {
        point: point.number,
        time_ms: point.time_ms,
        is_file: selection.is_file,
        from_path: selection.path,
        to_bucket: to_bucket.to_owned(),
        to_path,
        has_all_versions: selection.has_all_versions,
        creates_bucket: present.is_none(),
        total_bytes: is_whole.then_some(if selection.has_all_versions {
            counters.version_bytes
        } else {
            counters.bytes
        }),
        notes: Vec::new(),
    };
    let destination = if let Some(present) = present {
        check_writable(&plan, &present.settings)?;
        present
    } else {
        name.check_unreserved().map_err(ChangeError::refused)?;
        let new = NewBucket::plan(store, &selection.bucket, &plan).await?;
        plan.notes = new.notes();
        new.preview(&selection.bucket.entry)
    };
    let of_readers = readers::check(store, &selection.bucket, &destination, restore, &plan).await?;
    plan.notes.extend(of_readers);
    plan.notes
        .extend(notes(&plan, &selection.settings, &destination.settings));
    let earlier = counters.versions.saturating_sub(counters.objects);
    if is_whole && earlier > 0 && !plan.has_all_versions {
        plan.notes.push(format!(
            "Earlier versions and delete markers ({earlier}) come back only if you restore all versions."
        ));
    }
    if point.open_imports.contains(&restore.bucket) {
        let note = "The bucket was being imported. The backup lacks the objects that had not been copied yet.";
        plan.notes.push(note.to_owned());
    }
    let cursor = Cursor {
        run: random::u32(),
        ..Cursor::default()
    };
    Ok(Step {
        position: Position {
            plan,
            totals: Totals::default(),
            cursor,
        },
        changes: Vec::new(),
        pending_bytes: 0,
        is_done: false,
    })
}

async fn select<'a>(
    point: &'a SavedPoint,
    restore: &Restore,
) -> Result<Option<Selection<'a>>, ChangeError> {
    let Some(bucket) = point.bucket(&bucket_name(&restore.bucket)?).await? else {
        return Ok(None);
    };
    let settings = bucket.settings().await?;
    let has_all_versions = restore.has_all_versions && settings.versioning.is_some();
    let resolved = bucket.resolve(&restore.path, has_all_versions).await?;
    Ok(resolved.map(|(path, is_file)| Selection {
        bucket,
        settings,
        path,
        is_file,
        has_all_versions,
    }))
}

/// Returns the error for a path that the point lacks. A loss is often noticed only after the next backup, so the error
/// names the newest earlier point that has the path.
async fn not_found(site: &Site, point: &SavedPoint, restore: &Restore) -> ChangeError {
    let error = point.lacks(&restore.bucket, &restore.path);
    let search = async {
        let index = PointIndex::read(site).await.ok()?;
        for number in index.before(point.number) {
            if let Ok(earlier) = index.open(Some(&number.to_string())).await
                && matches!(select(&earlier, restore).await, Ok(Some(_)))
            {
                return Some((number, earlier.time_ms));
            }
        }
        None
    };
    match tokio::time::timeout(SEARCH_TIMEOUT, search).await {
        Ok(Some((number, time_ms))) => ChangeError::NoSuch(format!(
            "{error}, but that of {} has it{note}",
            Time(time_ms),
            note = CommandLineNote(format_args!("add --point {number}"))
        )),
        _ => error,
    }
}

/// Returns the bucket and the path that replace a folder or file: see `Restore::to`.
fn new_name<'a>(to: &'a str, path: &str, is_file: bool) -> (&'a str, String) {
    let Some((bucket, new)) = to.split_once('/') else {
        return (to, path.to_owned());
    };
    let is_folder = new.is_empty() || new.ends_with('/');
    let end = match (is_file, is_folder) {
        (true, true) => path.rsplit('/').next().unwrap_or(path),
        (false, false) => "/",
        (true, false) | (false, true) => "",
    };
    (bucket, format!("{new}{end}"))
}

/// Describes how the settings of the bucket that is written to act on the restored objects.
fn notes(plan: &Plan, saved: &BucketSettings, present: &BucketSettings) -> Vec<String> {
    let name = &plan.to_bucket;
    let mut notes = Vec::new();
    match (saved.lock, present.lock) {
        (Some(_), Some(_)) => {
            notes.push("Retention periods that still run and legal holds come back.".to_owned());
        }
        (Some(_), None) => notes.push(format!(
            "Retention periods and legal holds do not come back, because {name} has no Object Lock."
        )),
        (None, _) => {}
    }
    if lacks_policy(saved, present) {
        notes.push(format!(
            "Owners and ACLs of objects do not come back, because {name} lacks the policy that may have limited them."
        ));
    }
    if present.lock.is_some_and(|lock| lock.default.is_some()) {
        notes.push(format!(
            "The default retention of {name} locks each restored object that brings no retention of its own."
        ));
    }
    if plan.has_all_versions && present.documents.contains_key(&DocumentKind::Lifecycle) {
        notes.push(format!(
            "Versions come back with their dates, so the lifecycle rules of {name} may delete them again at once."
        ));
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_name_keeps_renames_or_moves_into_a_folder() {
        for (to, path, is_file, expected) in [
            ("b", "", false, ""),
            ("b", "x/y/", false, "x/y/"),
            ("b", "x/y", true, "x/y"),
            ("b/", "x/y/", false, ""),
            ("b/", "x/y", true, "y"),
            ("b/new", "", false, "new/"),
            ("b/new", "x/y/", false, "new/"),
            ("b/new/", "x/y/", false, "new/"),
            ("b/new", "x/y", true, "new"),
            ("b/new/", "x/y", true, "new/y"),
        ] {
            assert_eq!(new_name(to, path, is_file), ("b", expected.to_owned()));
        }
    }
}
