//! Regular check of a place by a quiet store. It changes none of the files of the backup or the tier.

use anyhow::Result;
use cairn_census::history::{Cause, History};

use super::{Connection, Kind, Place};
use crate::histories::mark::Mark;

/// Content of a note, for a person who finds the file.
const NOTE: &str =
    "Two copies of a store use this place. Run `cairn recover --real` on the real one.\n";

impl Place {
    /// Records when the original has last written its mark, for the warning of a promotion. If a clone's mark, in this
    /// or another place, has made the store quiet, also leaves the note that stops the deletions of that clone.
    pub(super) async fn watch_while_quiet(&self, connection: &Connection) -> Result<()> {
        let name = self.name();
        let history = History::load(&connection.records).await?;
        let path = self.path(connection, history.parent_ms, "mark");
        let Some(path) = path.filter(|_| history.awaits_promotion()) else {
            return Ok(());
        };
        let stored = history.places.get(&name).cloned().unwrap_or_default();
        let mut record = stored.clone();
        let content = self.files.get(&path).await?;
        // A directory without the mark may be an empty mount point.
        let takes_note = matches!(self.kind, Kind::Tier(_)) || content.is_some();
        let is_forked = history.cause == Some(Cause::Forked);
        if is_forked && takes_note && record.noted_ms != history.began_ms {
            self.files.put(&format!("{path}-note"), NOTE.into()).await?;
            record.noted_ms = history.began_ms;
        }
        let mark = content.and_then(|content| serde_json::from_slice::<Mark>(&content).ok());
        record.original_ms = mark.map_or(0, |mark| mark.written_ms);
        if record != stored {
            record.store(&connection.records, &name).await?;
        }
        Ok(())
    }
}
