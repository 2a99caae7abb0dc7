//! Generation, encryption and comparison of the secrets of access keys.
//!
//! Secrets are encrypted before they are stored. They are returned only once, when a key is created.

use cairn_admin_api::ChangeError;
use cairn_cluster_client::Identities;
use cairn_crypto::{KeyRing, OpenError, Purpose};
use cairn_identity::{Directory, KeyPair};
use cairn_master_key::MasterKeys;
use cairn_policy::SecretKey;
use cairn_runtime::random;
use cairn_types::account::{AccessKeyId, CanonicalId, IssuedKey, SealedSecret};
use cairn_types::namespace::AccountMutation;
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;

use super::Users;
use super::spec::{check_secret, parse_key};

impl Users {
    /// Checks that this process has the master key of the cluster, and so may store secrets.
    ///
    /// # Errors
    /// `ChangeError::Refused` if the process has no master key, or only other ones.
    pub fn check_master_key(&self, directory: &Directory) -> Result<(), ChangeError> {
        self.master_keys()?
            .check(directory.accounts(), &self.cluster_keys.last_known())
    }

    /// Creates a pair of access key id and secret. Missing values are generated.
    ///
    /// # Errors
    /// `ChangeError::Refused` for an invalid value, and for the root user's access key.
    pub fn key_pair(
        &self,
        access_key: Option<&str>,
        secret_key: Option<&str>,
    ) -> Result<KeyPair, ChangeError> {
        let id = match access_key {
            Some(text) => parse_key(text)?,
            None => random_key(),
        };
        if id.as_str() == self.service.config().root_key {
            return Err(ChangeError::refused(format!(
                "{id} is the root user's access key"
            )));
        }
        let secret = match secret_key {
            Some(text) => check_secret(text)?,
            None => hex::encode(random::bytes::<20>()),
        };
        let secret = SecretKey::new(&secret);
        Ok(KeyPair { id, secret })
    }

    /// Returns whether a standalone user or the root of an account has this access key with this secret.
    ///
    /// # Errors
    /// `ChangeError::Refused` if somebody else has the access key, or if the stored secret is damaged.
    pub fn has_key_pair(
        &self,
        directory: &Directory,
        account: &CanonicalId,
        pair: &KeyPair,
    ) -> Result<bool, ChangeError> {
        match directory.accounts().key(&pair.id) {
            Some((owner, issued)) if owner.id == *account => {
                is_secret(&self.master_keys()?.ring, account, issued, &pair.secret)
            }
            _ => check_free(directory, &pair.id).map(|()| false),
        }
    }

    /// Gives a standalone user or the root of an account an access key, or replaces the key's secret.
    ///
    /// # Errors
    /// All kinds of `ChangeError`.
    pub fn put_key_pair<'a>(
        &'a self,
        directory: &'a Directory,
        account: &'a CanonicalId,
        pair: &'a KeyPair,
    ) -> BoxFuture<'a, Result<(), ChangeError>> {
        Box::pin(async move {
            let put_key = self.sealed_key(directory.accounts(), account, pair).await?;
            self.change(put_key).await
        })
    }

    /// Seals a secret, and returns the mutation that stores its access key.
    pub(super) async fn sealed_key(
        &self,
        identities: &Identities,
        account: &CanonicalId,
        KeyPair { id: key, secret }: &KeyPair,
    ) -> Result<AccountMutation, ChangeError> {
        let master_key = self.master_keys()?.choose(identities).await?;
        let purpose = Purpose::AccessKeySecret { account, key };
        let sealed = master_key.seal(purpose, secret.expose().as_bytes());
        let issued = IssuedKey {
            id: key.clone(),
            secret: SealedSecret::new(sealed.into())
                .expect("at most 256 bytes of secret and 37 of sealing"),
            created: Timestamp::from_millis(0),
            is_active: true,
        };
        let account = account.clone();
        Ok(AccountMutation::PutKey {
            account,
            key: issued,
        })
    }

    fn master_keys(&self) -> Result<&MasterKeys, ChangeError> {
        self.master_keys.as_ref().ok_or_else(|| {
            ChangeError::refused("access keys of users require a master key: set cluster.master_key_file or CAIRN_MASTER_KEY to the same key for \
                 all processes")
        })
    }
}

/// Returns the error for an access key that somebody else has.
pub fn key_in_use(key: &AccessKeyId) -> ChangeError {
    ChangeError::refused(format!("access key {key} is already in use"))
}

pub(super) fn check_free(directory: &Directory, key: &AccessKeyId) -> Result<(), ChangeError> {
    directory
        .key(key.as_str())
        .map_or(Ok(()), |_| Err(key_in_use(key)))
}

fn random_key() -> AccessKeyId {
    let key = format!("CK{}", hex::encode_upper(random::bytes::<9>()));
    AccessKeyId::parse(&key).expect("two letters and 18 hexadecimal digits")
}

/// Returns whether an access key has this secret. Returns `false` if the stored secret was encrypted with
/// a master key that `ring` lacks, and fails if it cannot be decrypted for any other reason.
fn is_secret(
    ring: &KeyRing,
    account: &CanonicalId,
    issued: &IssuedKey,
    secret: &SecretKey,
) -> Result<bool, ChangeError> {
    let purpose = Purpose::AccessKeySecret {
        account,
        key: &issued.id,
    };
    match ring.open(purpose, issued.secret.as_bytes()) {
        Ok(opened) => Ok(opened.expose() == secret.expose().as_bytes()),
        // Counts as a mismatch, so that provisioning encrypts the secret again with the new master key.
        Err(OpenError::OtherKey { .. }) => Ok(false),
        Err(error) => Err(ChangeError::refused(format!(
            "access key {}: {error}",
            issued.id
        ))),
    }
}

#[cfg(test)]
mod tests {
    use cairn_crypto::MasterKey;

    use super::*;

    #[test]
    fn secret_is_compared_only_under_the_master_key_that_sealed_it() {
        let master = MasterKey::generate();
        let other = MasterKey::generate();
        let id = CanonicalId::parse("alice").unwrap();
        let key = random_key();
        let purpose = Purpose::AccessKeySecret {
            account: &id,
            key: &key,
        };
        let sealed = master.seal(purpose, b"swordfish");
        let issued = IssuedKey {
            id: key.clone(),
            secret: SealedSecret::new(sealed.into()).unwrap(),
            created: Timestamp::from_millis(0),
            is_active: true,
        };
        let ring = KeyRing::new(vec![other.clone(), master]);
        let has_secret = |secret: &str| {
            let secret = SecretKey::new(secret);
            is_secret(&ring, &id, &issued, &secret)
        };
        assert_eq!(has_secret("swordfish"), Ok(true));
        assert_eq!(has_secret("another"), Ok(false));
        let secret = SecretKey::new("swordfish");
        let other = KeyRing::new(vec![other]);
        assert_eq!(is_secret(&other, &id, &issued, &secret), Ok(false));
    }
}
