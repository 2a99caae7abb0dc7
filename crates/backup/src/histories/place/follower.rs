//! Check of the backup's place by a metadata node that does not lead. It changes nothing.
//!
//! Without it, a directory that is local to each node, or a wrong key on one, would show only after an election.

use std::time::Duration;

use cairn_census::history::History;
use cairn_meta::BackupStore;
use cairn_runtime::jobs::{DiskNeed, Interval, Job, NoGroups, Outcome};
use cairn_runtime::polling;

use super::{Connection, Place};
use crate::histories::mark::{Author, Mark, OwnMarks};

/// Pause after a check that has not found the leader's mark.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Pause after a check of a directory that has passed.
const DIRECTORY_INTERVAL: Duration = Duration::from_secs(10);

/// Pause after a check of a bucket that has passed. Its requests may cost money.
const BUCKET_INTERVAL: Duration = Duration::from_mins(15);

const NOT_SHARED: &str = "the place lacks the leader's mark on this node: mount the same directory on all metadata \
                          nodes, or give them the same bucket";

impl Place {
    /// Looks for the leader's mark, and reports each time why it is not found; `None` if nothing is known to be wrong.
    /// Runs forever.
    pub(crate) async fn follow(&self, is_directory: bool, report: impl Fn(Option<String>) + Send) {
        let routine = if is_directory {
            DIRECTORY_INTERVAL
        } else {
            BUCKET_INTERVAL
        };
        let job = Job::new(
            "compare the backup place with the leader's",
            Interval::Pause(polling::scaled(routine)),
            NoGroups,
            DiskNeed::None,
        )
        .at_once()
        .with_own_finding();
        job.repeat((self, report), |(place, report), run| {
            Box::pin(async move {
                let outcome = match place.connection.get().filter(|_| !place.is_paused()) {
                    Some(connection) => place.find_mark(connection).await,
                    None => None,
                };
                if !matches!(outcome, Some(Ok(()))) {
                    run.wait_next(Interval::Pause(polling::scaled(RETRY_INTERVAL)));
                }
                let error = outcome.and_then(Result::err);
                report(error.clone());
                error.map_or(Ok(Outcome::Done), |error| Err(error.into()))
            })
        })
        .await;
    }

    /// Returns `None` if the leader has left no mark yet, or the metadata does not reply.
    async fn find_mark(&self, connection: &Connection) -> Option<Result<(), String>> {
        let name = self.name();
        let history = History::load(&connection.records).await.ok()?;
        let path = history.places.get(&name)?.mark.as_ref()?;
        let content = match self.files.get(path).await {
            Ok(Some(content)) => content,
            Ok(None) => return Some(Err(NOT_SHARED.to_owned())),
            Err(error) => return Some(Err(error.to_string())),
        };
        // A copy of the directory keeps a mark that the leader has long replaced. Other marks are the leader's concern.
        let mark: Mark = serde_json::from_slice(&content).ok()?;
        let own = OwnMarks::load(&connection.records, &name).await.ok()?;
        Some(match own.author(mark, history.began_ms) {
            Author::Outdated => Err(NOT_SHARED.to_owned()),
            Author::Own | Author::OtherCopy | Author::Successor => Ok(()),
        })
    }
}
