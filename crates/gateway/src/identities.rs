//! Look-up of accounts and their names.

use cairn_identity::{Directory, IdentityService};
use cairn_identity_api::IdentityApi;
use cairn_policy::{AccountNumber, CanonicalId};
use cairn_s3::output::Owner;

use crate::api_error::ApiError;

/// Users, roles and sessions of the cluster, and the API that manages them.
#[derive(Debug)]
pub struct Identities {
    /// Source of the credentials and permissions of all callers.
    pub service: IdentityService,
    /// Actions of IAM and STS.
    pub api: IdentityApi,
}

impl Identities {
    /// Returns the canonical id of the cluster's root user.
    pub(crate) fn root_id(&self) -> &CanonicalId {
        &self.service.config().root.identity.id
    }

    /// Returns an owner with the account's display name, which is empty if the account no longer exists.
    pub(crate) fn owner(&self, id: &str) -> Owner {
        if id == self.root_id().as_str() {
            return Owner::from(&*self.service.config().root.identity);
        }
        let directory = self.service.last_known();
        let account = CanonicalId::parse(id).ok();
        let account = account.and_then(|id| directory.accounts().account(&id));
        Owner {
            id: id.to_owned(),
            display_name: account
                .map_or_else(String::new, |entry| entry.account.display_name.clone()),
        }
    }
}

/// Runs `search` on the cached identities. If it fails, runs it again on the latest ones, so that an outdated
/// cache never causes a rejection.
///
/// # Errors
/// The outer error means that the metadata is unavailable.
pub(crate) async fn search_directory<T, E>(
    service: &IdentityService,
    search: impl Fn(&Directory) -> Result<T, E>,
) -> Result<Result<T, E>, ApiError> {
    if let Ok(found) = search(&*service.current().await?) {
        return Ok(Ok(found));
    }
    Ok(search(&*service.refresh().await?))
}

/// Returns the account that the buckets of an owner belong to. Needs the metadata only if the owner's id has
/// the form of an account number, which the id of a standalone user may have too.
///
/// # Errors
/// The metadata is unavailable.
pub(crate) async fn account_of_owner(
    service: &IdentityService,
    owner: &str,
) -> Result<AccountNumber, ApiError> {
    let (Ok(number), Ok(owner)) = (AccountNumber::parse(owner), CanonicalId::parse(owner)) else {
        return Ok(AccountNumber::default());
    };
    let is_account_root = |directory: &Directory| {
        let entry = directory.accounts().account(&owner);
        entry.map(|entry| entry.account.is_account_root).ok_or(())
    };
    Ok(match search_directory(service, is_account_root).await? {
        Ok(false) => AccountNumber::default(),
        // The buckets of a removed account must not pass to the default account.
        Ok(true) | Err(()) => number,
    })
}
