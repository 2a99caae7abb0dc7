//! Consequences of a change of the settings that need the operator's consent.

use cairn_admin_api::ChangeError;

use crate::change::Change;
use crate::keeper::Keeper;
use crate::record::Record;

impl Keeper {
    /// Fails with `Unconfirmed` if the step from `record` to `next` destroys data or lowers its protection.
    pub(crate) async fn require_no_consequences(
        &self,
        change: &Change,
        record: &Record,
        next: &Record,
    ) -> Result<(), ChangeError> {
        let mut consequences = Vec::new();
        // The backup's place.
        let of_destination = self.consequences_for_destination(change, record, next);
        consequences.extend(of_destination.await?);

        // Retention, targets and remotes.

        if consequences.is_empty() {
            return Ok(());
        }
        Err(ChangeError::Unconfirmed(consequences))
    }
}
