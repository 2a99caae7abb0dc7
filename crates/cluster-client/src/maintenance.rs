//! Changes of the maintenance state in the root group.

use cairn_types::namespace::{MAINTENANCE_VERSION, MaintenanceMutation, RootMutation};

use crate::meta::{MetaClient, MutateError, QueryError};

impl MetaClient {
    /// Changes the maintenance state.
    ///
    /// # Errors
    /// Refused with `UpgradeIncomplete` while [`Self::has_maintenance`] is false; otherwise see
    /// `MutateError`.
    pub async fn maintain(&self, mutation: MaintenanceMutation) -> Result<(), MutateError> {
        self.mutate_root(RootMutation::Maintenance(mutation))
            .await
            .map(drop)
    }

    /// Returns whether the apply version with the maintenance state is active, which implies that every
    /// process supports repair. Once true, the result never changes. Costs one query of the root group.
    ///
    /// # Errors
    /// When the root group does not reply.
    pub async fn has_maintenance(&self) -> Result<bool, QueryError> {
        Ok(self.apply_version().await? >= MAINTENANCE_VERSION)
    }
}
