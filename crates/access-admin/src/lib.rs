//! Administration of who has access: users and accounts with their keys, buckets with their owners,
//! grants, and quotas.
//!
//! The admin API, the console and provisioning all make their changes through [`AccessAdmin`].
//! Requests are decided by the crate `policy`, and the records are those of `identity`.
//!
//! # Modules
//!
//! - `buckets` lists, creates, changes and deletes the buckets of all owners.
//! - `users` creates, changes and deletes users and the roots of accounts, with their access keys.
//! - `grants` gives and revokes access to a bucket or a folder, and lists who has access.
//! - `accounts` deletes an account with all its IAM entities.
//! - `quotas` reads and changes the quotas of accounts and standalone users.

mod accounts;
pub mod buckets;
pub mod grants;
pub mod quotas;
pub mod users;

use cairn_admin_api::ChangeError;
use cairn_identity::managed;
use cairn_policy::CanonicalId;

use buckets::BucketAdmin;
use grants::Grants;
use users::Users;

/// Users, grants and buckets of a store, with the changes that concern several of them.
#[derive(Clone)]
pub struct AccessAdmin {
    /// Manages users and access keys.
    pub users: Users,
    /// Edits and lists grants.
    pub grants: Grants,
    /// Manages buckets and their quotas.
    pub buckets: BucketAdmin,
}

impl AccessAdmin {
    /// Returns the manager of the owner with this canonical id, such as a controller of Kubernetes.
    ///
    /// # Errors
    /// When the identities cannot be read.
    pub async fn manager_of(&self, owner: &str) -> Result<Option<String>, ChangeError> {
        let directory = self.users.directory().await?;
        let id = CanonicalId::parse(owner).ok();
        let entry = id.and_then(|id| directory.accounts().account(&id));
        let name = entry.and_then(|entry| managed::manager_of_owner(&entry.account));
        Ok(name.map(str::to_owned))
    }
}
