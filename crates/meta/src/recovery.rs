//! Opens a node's database, and distinguishes the normal effects of a power cut from real damage.
//!
//! After a power cut, any unsynced part of the write-ahead log may be missing. RocksDB can recover by
//! discarding everything from the first unreadable record on, but a flipped bit would then silently discard
//! acknowledged writes too. The log is therefore truncated only if its readable part contains everything that
//! the watermark records as durable. Otherwise the log is left untouched for `salvage`.

use std::path::Path;
use std::sync::Arc;

use crate::database::{Database, DatabaseError, OpenMode, write_ahead_logs};
use crate::log::{LogEnds, stored_ends};
use crate::open::OpenError;
use crate::space::Space;
use crate::watermark::{self, Position};

/// Opens the database of the node in `dir`. `last_group` is `None` if the node has no cluster. Blocks.
pub(crate) fn open_database(
    dir: &Path,
    last_group: Option<u16>,
    space: &Arc<Space>,
) -> Result<Arc<Database>, OpenError> {
    let open = |mode| Database::open(&dir.join("db"), last_group, Arc::clone(space), mode);
    let reason = match open(OpenMode::WholeLog) {
        Err(DatabaseError::Damaged { reason, .. }) => reason,
        opened => return Ok(opened?),
    };
    if last_group.is_none() && has_no_rows(&dir.join("db")) {
        // A kill has interrupted the creation of the database. Without this file, RocksDB begins it again.
        std::fs::remove_file(dir.join("db/CURRENT")).map_err(|source| OpenError::Directory {
            dir: dir.to_owned(),
            source,
        })?;
        return Ok(open(OpenMode::WholeLog)?);
    }
    let preview = open(OpenMode::Preview)?;
    if last_group.is_some() {
        let durable = watermark::read(dir).map_err(|error| OpenError::watermark(dir, error))?;
        let files = write_ahead_logs(&dir.join("db"));
        let files: Vec<_> = files.iter().map(|file| file.to_string_lossy()).collect();
        let unreadable = format!("{reason} in {}", files.join(" or "));
        for (group, position) in &durable {
            let ends = stored_ends(&preview, *group);
            let ends = ends.map_err(|error| OpenError::group(dir, *group, &error))?;
            check_log(dir, *group, ends, Some(position), &unreadable)?;
        }
    }
    drop(preview);
    let database = open(OpenMode::CutLog)?;
    tracing::warn!(dir = %dir.display(), reason, "discarded the unfinished end of the metadata's write-ahead log");
    Ok(database)
}

/// Whether the database in `dir` can be listed, and has no file that could contain a row.
fn has_no_rows(dir: &Path) -> bool {
    let may_hold_rows = |path: &Path| {
        let extension = path.extension().unwrap_or_default();
        extension == "log" || extension == "sst" || extension == "blob"
    };
    std::fs::read_dir(dir).is_ok_and(|mut files| {
        files.all(|file| file.is_ok_and(|file| !may_hold_rows(&file.path())))
    })
}

/// Checks that a recovered log still has all the entries and the vote that the watermark recorded as durable.
/// If it does not, the error names `cause` as the reason.
pub(crate) fn check_log(
    dir: &Path,
    group: u16,
    recovered: LogEnds,
    durable: Option<&Position>,
    cause: &str,
) -> Result<(), OpenError> {
    let Some(durable) = durable else {
        return Ok(());
    };
    let vote = recovered.vote.map_or((0, 0, false), |vote| {
        (vote.leader_id.term, vote.leader_id.node_id, vote.committed)
    });
    if recovered.log_len() >= durable.log_len && vote >= durable.vote {
        return Ok(());
    }
    let describe = |len: u64, (term, node, _): (u64, u64, bool)| {
        format!("{len} entries, vote of term {term} for node {node}")
    };
    Err(OpenError::ShortenedLog {
        dir: dir.to_owned(),
        group,
        cause: cause.to_owned(),
        found: describe(recovered.log_len(), vote),
        known: describe(durable.log_len, durable.vote),
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn database_without_its_first_log_is_created_again_only_before_the_node_has_joined() {
        let dir = tempfile::tempdir().unwrap();
        let space = Arc::new(Space::open(dir.path(), 1).unwrap());
        let open = |last_group| open_database(dir.path(), last_group, &space).map(drop);
        open(None).unwrap();
        for log in write_ahead_logs(&dir.path().join("db")) {
            fs::remove_file(log).unwrap();
        }

        assert!(open(Some(1)).unwrap_err().is_damage());
        open(None).unwrap();
    }

    #[test]
    fn replay_stops_where_an_older_log_file_has_lost_whole_records() {
        let running = tempfile::tempdir().unwrap();
        let cut = tempfile::tempdir().unwrap();
        let open = |dir: &Path| {
            let space = Arc::new(Space::open(dir, 1).unwrap());
            open_database(dir, None, &space).unwrap()
        };
        let source = running.path().join("db");
        let target = cut.path().join("db");
        let copy = |file: &Path| fs::copy(file, target.join(file.file_name().unwrap())).unwrap();
        let database = open(running.path());
        database.rocks().put("before", "").unwrap();
        fs::create_dir(&target).unwrap();
        for entry in fs::read_dir(&source).unwrap() {
            copy(&entry.unwrap().path());
        }
        database.rocks().put("lost", "").unwrap();
        // A flush starts the next log file.
        database.rocks().flush().unwrap();
        database.rocks().put("after", "").unwrap();
        copy(write_ahead_logs(&source).iter().max().unwrap());

        let recovered = open(cut.path());

        let exists = |key| recovered.rocks().get(key).unwrap().is_some();
        assert_eq!(
            ["before", "lost", "after"].map(exists),
            [true, false, false]
        );
    }
}
