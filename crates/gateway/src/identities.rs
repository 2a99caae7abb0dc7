//! Look-up of access keys and account names.

use std::sync::Arc;

use cairn_client::{Identities as ClusterIdentities, IdentityCache};
use cairn_iam::{Credential, Identity, SecretKey};
use cairn_kms::{KeyRing, Purpose};
use cairn_s3::output::Owner;
use cairn_types::account::{AccessKeyId, Account, CanonicalId, IssuedKey};

use crate::api_error::{ApiError, UnavailableReason};

/// Accounts that may sign requests: the root user of the configuration and the users stored in the cluster.
#[derive(Debug, Clone)]
pub struct Identities {
    /// Access key id of the root user.
    pub root_key: String,
    /// Secret key and account of the root user.
    pub root: Credential,
    /// Additional access keys, with their secrets, that sign as the root user. If a stored user has the same
    /// access key, the key belongs to that user instead.
    pub further_root_keys: Vec<(String, SecretKey)>,
    /// Users stored in the cluster.
    pub users: IdentityCache,
    /// Keys that encrypt the users' secret keys. Without them only the root user can sign.
    pub master_key: Option<KeyRing>,
}

impl Identities {
    /// Looks up the credential of an access key. Returns `None` if the key is unknown or inactive, or its
    /// user is suspended.
    ///
    /// Uses cached users only if they are at most two seconds old. A key that is not among them is looked up
    /// again in the cluster's current users, so that a new key works at once. `root_key` needs no
    /// metadata.
    ///
    /// # Errors
    /// The metadata is unavailable, or the secret key cannot be decrypted.
    pub(crate) async fn credential(&self, key: &str) -> Result<Option<Credential>, ApiError> {
        if key == self.root_key {
            return Ok(Some(self.root.clone()));
        }
        if let Some((_, secret)) = self.further_root_keys.iter().find(|(id, _)| id == key) {
            return self.further_root_credential(key, secret).await;
        }
        // A failure is not final here: the cached secret may be sealed under a master key that has just been
        // removed.
        if let Some(users) = self.users.fresh()
            && let Ok(Some(credential)) = self.user_credential(&users, key)
        {
            return Ok(Some(credential));
        }
        let users = self.users.refresh().await?;
        self.user_credential(&users, key)
    }

    /// Returns an owner with the account's display name, which is empty if the account no longer exists.
    pub(crate) fn owner(&self, id: &str) -> Owner {
        let root = &self.root.identity;
        if id == root.id.as_str() {
            return Owner::from(&**root);
        }
        let users = self.users.last_known();
        let account = CanonicalId::parse(id).ok();
        let account = account.and_then(|id| users.account(&id));
        Owner {
            id: id.to_owned(),
            display_name: account
                .map_or_else(String::new, |entry| entry.account.display_name.clone()),
        }
    }

    /// Returns the credential for one of `further_root_keys`. If a stored user has the same access key, the
    /// key never signs as root, even while it is inactive or its user is suspended.
    async fn further_root_credential(
        &self,
        key: &str,
        secret: &SecretKey,
    ) -> Result<Option<Credential>, ApiError> {
        let users = self.users.current().await?;
        if AccessKeyId::parse(key).is_ok_and(|id| users.key(&id).is_some()) {
            return self.user_credential(&users, key);
        }
        Ok(Some(Credential {
            secret: secret.clone(),
            identity: Arc::clone(&self.root.identity),
        }))
    }

    fn user_credential(
        &self,
        users: &ClusterIdentities,
        key: &str,
    ) -> Result<Option<Credential>, ApiError> {
        let Ok(key) = AccessKeyId::parse(key) else {
            return Ok(None);
        };
        let Some((account, issued)) = users.key(&key) else {
            return Ok(None);
        };
        if account.is_suspended || !issued.is_active {
            return Ok(None);
        }
        let secret = self.decrypt_secret(account, issued).map_err(|cause| {
            let cause = format!("decrypt the secret of an access key: {cause}");
            ApiError::unavailable(UnavailableReason::SealedSecret, &cause)
        })?;
        let identity = Arc::new(Identity {
            id: account.id.clone(),
            tenant: account.tenant.clone(),
            display_name: account.display_name.clone(),
            is_root: false,
        });
        Ok(Some(Credential { secret, identity }))
    }

    fn decrypt_secret(&self, account: &Account, issued: &IssuedKey) -> Result<SecretKey, String> {
        let master_key = self.master_key.as_ref();
        let master_key = master_key.ok_or("this gateway has no master key")?;
        let purpose = Purpose::AccessKeySecret {
            account: &account.id,
            key: &issued.id,
        };
        let secret = master_key.open(purpose, issued.secret.as_bytes());
        let secret = secret.map_err(|error| error.to_string())?;
        let secret = std::str::from_utf8(secret.expose());
        Ok(SecretKey::new(
            secret.map_err(|_| "the secret is not UTF-8")?,
        ))
    }
}
