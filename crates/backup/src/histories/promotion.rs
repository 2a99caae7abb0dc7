//! File by which a promoted store makes the other copies of itself quiet.

use std::io;

use cairn_admin_api::units::Time;
use cairn_meta::BackupStore;
use serde::{Deserialize, Serialize};

/// Last promotion of any copy of a store that uses a place, in JSON.
///
/// A promotion is later than all that the store has inherited, whatever the clock shows. Clocks order only the
/// promotions of two copies since they parted. If those clocks are wrong, both copies go on, because a store replaces the
/// file only once for each of its promotions.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Promotion {
    pub(super) time_ms: u64,
    /// Host name and first directory of the promoted copy.
    pub(super) server: String,
}

impl Promotion {
    /// Reads the file; `None` if it is missing or damaged.
    pub(super) async fn read(files: &dyn BackupStore, path: &str) -> io::Result<Option<Self>> {
        let content = files.get(path).await?;
        Ok(content.and_then(|content| serde_json::from_slice(&content).ok()))
    }

    pub(super) async fn write(&self, files: &dyn BackupStore, path: &str) -> io::Result<()> {
        files.put(path, serde_json::to_vec(self)?.into()).await
    }

    /// Describes the promoted copy, as the subject of a sentence.
    pub(super) fn describe(&self) -> String {
        format!(
            "another copy of this store ({:.200}, {})",
            self.server,
            Time(self.time_ms)
        )
    }
}
