//! Access keys with their secrets in plain text, and the sealing of these secrets.

use cairn_crypto::{MasterKey, Purpose};
use cairn_keys::{ClusterKeys, IdentityKey, KeyError};
use cairn_policy::SecretKey;
use cairn_runtime::{Secret, random};
use cairn_types::account::{AccessKeyId, CanonicalId};

use crate::record::id;
use crate::{AccessKey, User, UserKind};

/// Access key id and its secret. `Debug` does not print the secret.
#[derive(Debug, Clone)]
pub struct KeyPair {
    /// Public half.
    pub id: AccessKeyId,
    /// Secret half, of at most 256 bytes.
    pub secret: SecretKey,
}

impl KeyPair {
    /// Generates a long-term access key.
    pub fn generate() -> Self {
        Self::with_prefix("AKIA")
    }

    pub(crate) fn with_prefix(prefix: &str) -> Self {
        let id = id::encode(prefix, random::bytes::<16>());
        Self {
            id: AccessKeyId::parse(&id).expect("20 letters and digits"),
            secret: SecretKey::new(&hex::encode(random::bytes::<20>())),
        }
    }
}

/// Keys that seal new secrets. They are fetched only for a change that turns out to need them.
#[derive(Default)]
pub(crate) struct SealingKeys {
    identity: Option<IdentityKey>,
    master: Option<MasterKey>,
}

impl SealingKeys {
    /// Fetches the key that seals the secrets of users of this kind.
    pub(crate) async fn fetch(
        &mut self,
        keys: &ClusterKeys,
        kind: UserKind,
    ) -> Result<(), KeyError> {
        if kind == UserKind::Iam {
            self.identity = Some(keys.identity_key().await?);
        } else {
            self.master = Some(keys.sealing_key().await?);
        }
        Ok(())
    }

    /// Seals a secret of a user whose records belong to `owner`; `None` if the needed key was not fetched.
    pub(crate) fn seal(&self, user: &User, owner: &CanonicalId, pair: &KeyPair) -> Option<Vec<u8>> {
        let key = &pair.id;
        let secret = pair.secret.expose().as_bytes();
        Some(if user.kind() == UserKind::Iam {
            self.identity
                .as_ref()?
                .seal(secret, &associated(user, key.as_str()))
        } else {
            let purpose = Purpose::AccessKeySecret {
                account: owner,
                key,
            };
            self.master.as_ref()?.seal(purpose, secret)
        })
    }
}

/// Returns the secret of an access key of any kind of user.
pub(crate) async fn open(
    keys: &ClusterKeys,
    user: &User,
    key: &AccessKey,
) -> Result<SecretKey, KeyError> {
    if user.kind() != UserKind::Iam {
        return open_of_account(keys, user, key);
    }
    to_secret_key(
        &keys
            .open_identity_secret(&key.sealed, &associated(user, &key.id))
            .await?,
    )
}

/// Returns the secret of an access key of a standalone user or an account's root.
pub(crate) fn open_of_account(
    keys: &ClusterKeys,
    user: &User,
    key: &AccessKey,
) -> Result<SecretKey, KeyError> {
    let purpose = Purpose::AccessKeySecret {
        account: &CanonicalId::parse(&user.entity.name).map_err(|_| KeyError::Damaged)?,
        key: &AccessKeyId::parse(&key.id).map_err(|_| KeyError::Damaged)?,
    };
    to_secret_key(&keys.open_with_master_key(purpose, &key.sealed)?)
}

/// Returns the data that binds a sealed secret to its user and its access key.
fn associated(user: &User, access_key: &str) -> Vec<u8> {
    format!("access key {access_key} of {}", user.entity.id).into_bytes()
}

fn to_secret_key(plain: &Secret<Vec<u8>>) -> Result<SecretKey, KeyError> {
    let text = std::str::from_utf8(plain.expose());
    text.map(SecretKey::new).map_err(|_| KeyError::Damaged)
}
