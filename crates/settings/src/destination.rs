//! Changes of `backup.destination` by a command, which leave the points at the old place behind.

use cairn_admin_api::ChangeError;
use cairn_admin_api::backup::describe_place;
use cairn_admin_api::printable::quote;
use cairn_census::backup_places::BackupPlaces;
use cairn_config::store_wide::{Area, is_within};

use crate::change::{Change, ChangeOutcome};
use crate::keeper::Keeper;
use crate::record::{Record, is_same};

const DESTINATION: &str = "backup.destination";

const ENDPOINT: &str = "backup.endpoint";

impl Keeper {
    /// Returns the consequences of a change that ends the backups, or moves them away from existing points.
    pub(crate) async fn consequences_for_destination(
        &self,
        change: &Change,
        record: &Record,
        next: &Record,
    ) -> Result<Vec<String>, ChangeError> {
        let differs = |name| {
            !is_same(
                name,
                &self.backup_text(record, name),
                &self.backup_text(next, name),
            )
        };
        let ends = self.ends_backups(change, next);
        let is_bucket = self.backup_text(next, DESTINATION).starts_with("s3://");
        if !(ends || differs(DESTINATION) || (is_bucket && differs(ENDPOINT))) {
            return Ok(Vec::new());
        }
        let mut places = BackupPlaces::load(&self.storage.records()).await?;
        places.assume_destination(&self.backup_text(record, DESTINATION));
        let present = places.present;
        let mut lines = Vec::new();
        if ends && (present.is_some() || differs(DESTINATION)) {
            lines.push("the objects will no longer be backed up".to_owned());
        }
        let returns = |location: &str| {
            is_same(DESTINATION, location, &self.backup_text(next, DESTINATION))
                && self.backup_text(record, DESTINATION).is_empty()
        };
        if let Some(left) = present.filter(|place| place.points > 0 && !returns(&place.location)) {
            lines.push(format!(
                "this leaves behind {}: Cairn no longer checks or deletes them, and keeps the archived objects and \
                 master keys that they may need until you run `cairn admin backup forget --place {}`",
                describe_place(&left),
                quote(&left.location)
            ));
        }
        Ok(lines)
    }

    /// Records the end of the backups, if the change that has led to `record` unsets their destination. The schedule has stopped.
    pub(crate) async fn leave_destination(
        &self,
        change: &Change,
        record: &Record,
        outcome: &mut ChangeOutcome,
    ) -> Result<(), ChangeError> {
        if change.test.is_some() || !self.ends_backups(change, record) {
            return Ok(());
        }
        let records = self.storage.records();
        let left = async {
            let mut places = BackupPlaces::load(&records).await?;
            if places.present.is_some() {
                places.leave();
                places.store(&records).await?;
                if !outcome.changed.iter().any(|name| name == DESTINATION) {
                    outcome.changed.push(DESTINATION.to_owned());
                }
            }
            Ok::<_, ChangeError>(())
        };
        left.await
            .map_err(|error| ChangeError::Incomplete(format!("{error}: repeat the command")))
    }

    /// Whether a change names the destination, and leaves none. A start without its pin may have removed it already.
    fn ends_backups(&self, change: &Change, next: &Record) -> bool {
        let mut names = change.set.keys().chain(&change.unset);
        names.any(|name| is_within(DESTINATION, name))
            && self.backup_text(next, DESTINATION).is_empty()
    }

    /// Returns the value of a setting of the backup in this process; empty if it has none.
    fn backup_text(&self, record: &Record, name: &str) -> String {
        let seen = self.as_seen_here(record, Area::Backup);
        let value = seen.readable_values(Area::Backup).remove(name);
        value.unwrap_or_default()
    }
}
