//! Changes of the maintenance state in the root group.

use cairn_types::namespace::{MaintenanceMutation, RootMutation};

use crate::meta::{MetaClient, MutateError};

impl MetaClient {
    /// Changes the maintenance state.
    ///
    /// # Errors
    /// See `MutateError`.
    pub async fn maintain(&self, mutation: MaintenanceMutation) -> Result<(), MutateError> {
        self.mutate_root(RootMutation::Maintenance(mutation))
            .await
            .map(drop)
    }
}
