//! Revocation: a credential works only while everything that it has come from exists and is active.

use cairn_policy::SecretKey;
use sha2::{Digest, Sha256};

use super::IdentityService;
use crate::resolve::{Holder, Resolver};
use crate::token::{KeyProvenance, Provenance};
use crate::{
    AccessKey, Directory, IdentityError, KeyTerms, OidcProvider, User, UserKind, key_pair,
};

impl IdentityService {
    /// Returns the holder of a credential's permissions; `None` if any part of its provenance is revoked.
    pub(super) fn holder<'a>(
        &self,
        resolver: &mut Resolver<'a>,
        provenance: &Provenance,
    ) -> Result<Option<Holder<'a>>, IdentityError> {
        let mut holder = None;
        let is_source_valid = match (&provenance.key, &provenance.federation) {
            (Some(key), None) => {
                holder = self.key_holder(resolver, key)?;
                holder.is_some()
            }
            (None, Some(login)) => {
                self.config().configured_providers.contains(&login.provider)
                    || resolver
                        .read_active::<OidcProvider>(&login.provider)
                        .is_some()
            }
            _ => false,
        };
        for id in &provenance.roles {
            holder = resolver.read_active(id).map(Holder::Role);
            if holder.is_none() {
                break;
            }
        }
        Ok(holder.filter(|_| is_source_valid))
    }

    /// Whether an access key with these terms has reached its end. Reads the clock only if there are terms.
    pub fn is_expired(&self, terms: Option<&KeyTerms>) -> bool {
        terms.is_some_and(|terms| terms.is_expired(self.now()))
    }

    /// Describes a stored access key as the provenance of credentials.
    pub(super) fn key_provenance(
        &self,
        user: &User,
        key: &AccessKey,
    ) -> Result<KeyProvenance, IdentityError> {
        // The sealed form of an IAM user's secret never changes; the others change with the master key.
        let fingerprint = if user.kind() == UserKind::Iam {
            fingerprint(key.created_ms, &key.sealed)
        } else {
            let secret = key_pair::open_of_account(self.cluster_keys(), user, key)?;
            fingerprint(key.created_ms, secret.expose().as_bytes())
        };
        Ok(KeyProvenance {
            access_key: key.id.clone(),
            user_id: Some(user.entity.id.clone()),
            fingerprint,
        })
    }

    /// Returns the secret with which an access key signs as the cluster's root user. A further root key never
    /// does while a stored user has its id, even if that key is inactive.
    pub(super) fn root_secret(
        &self,
        directory: &Directory,
        access_key: &str,
    ) -> Option<&SecretKey> {
        let config = self.config();
        if access_key == config.root_key {
            return Some(&config.root.secret);
        }
        let (_, secret) = config
            .further_root_keys
            .iter()
            .find(|(id, _)| id == access_key)?;
        directory.key(access_key).is_none().then_some(secret)
    }

    fn key_holder<'a>(
        &self,
        resolver: &mut Resolver<'a>,
        provenance: &KeyProvenance,
    ) -> Result<Option<Holder<'a>>, IdentityError> {
        let access_key = &provenance.access_key;
        let Some(user_id) = &provenance.user_id else {
            let secret = self.root_secret(resolver.directory, access_key);
            let is_same =
                secret.is_some_and(|secret| of_root_key(access_key, secret) == *provenance);
            return Ok(is_same.then_some(Holder::ClusterRoot));
        };
        if let Some(user) = resolver.read_active::<User>(user_id)
            && let Some(key) = user.key(access_key)
            && !user.is_suspended
            && key.is_active
            && self.key_provenance(user, key)? == *provenance
        {
            resolver.key_terms = user.key_terms.get(access_key);
            let expiry_ms = resolver.key_terms.and_then(|terms| terms.expires_ms);
            let is_natural = resolver
                .original_expiry_ms
                .is_some_and(|original_ms| expiry_ms >= Some(original_ms));
            let is_valid = is_natural || !self.is_expired(resolver.key_terms);
            return Ok(is_valid.then_some(Holder::User(user)));
        }
        Ok(None)
    }
}

/// Describes a configured key of the cluster's root user as the provenance of credentials.
pub(super) fn of_root_key(access_key: &str, secret: &SecretKey) -> KeyProvenance {
    KeyProvenance {
        access_key: access_key.to_owned(),
        user_id: None,
        fingerprint: fingerprint(0, secret.expose().as_bytes()),
    }
}

fn fingerprint(created_ms: u64, secret: &[u8]) -> u64 {
    let hash = Sha256::new()
        .chain_update(created_ms.to_be_bytes())
        .chain_update(secret);
    let hash: [u8; 32] = hash.finalize().into();
    u64::from_be_bytes(*hash.first_chunk().expect("a hash has 32 bytes"))
}
