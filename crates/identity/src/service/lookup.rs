//! Lookup of the signer of a request.

use std::sync::Arc;

use cairn_keys::KeyError;
use cairn_policy::{Credential, Identity, SecretKey};

use super::signer::{Basis, OpenedToken};
use super::{IdentityService, Signer, provenance};
use crate::resolve::Resolver;
use crate::token::{Token, check_key_version};
use crate::{AccessKey, Directory, IdentityError, KeyPair, LookupError, User, key_pair};

impl IdentityService {
    /// Looks up an access key and its session token. Cancel safe.
    ///
    /// The root key needs no metadata. A signer that was used recently, and whose records are unchanged, needs
    /// no parsing and no decryption.
    ///
    /// # Errors
    /// See [`LookupError`]. A key or session counts as revoked only after a refresh of the directory.
    pub async fn signer(
        &self,
        access_key: &str,
        token: Option<&str>,
    ) -> Result<Arc<Signer>, LookupError> {
        let shared = &self.shared;
        if access_key == shared.config.root_key {
            return token
                .is_none()
                .then(|| Arc::clone(&shared.root))
                .ok_or(LookupError::InvalidToken);
        }
        let cached = shared
            .signers
            .get(access_key)
            .filter(|signer| signer.has_token(token));
        match cached {
            Some(signer) if self.is_known_to_be_valid(&signer) => Ok(signer),
            // Boxed to keep the futures of requests small.
            cached => Box::pin(self.look_up(access_key, token, cached)).await,
        }
    }

    /// Looks up the key or session of an earlier request, as for a new request. Cancel safe.
    ///
    /// # Errors
    /// Those of `signer`; `UnknownKey` also if the access key has got another secret or holder.
    pub async fn signer_again(&self, earlier: &Signer) -> Result<Arc<Signer>, LookupError> {
        let signer = if let Some(token) = earlier.basis.token() {
            self.signer(&token.access_key, Some(&token.text)).await?
        } else {
            let access_key = earlier.access_key().ok_or(LookupError::UnknownKey)?;
            self.signer(access_key, None).await?
        };
        let is_same = signer.basis.provenance().key == earlier.basis.provenance().key;
        is_same.then_some(signer).ok_or(LookupError::UnknownKey)
    }

    /// Returns the current identity of a request that began with `signer`. The expiry that the key or session had
    /// then does not count, but one that was set or brought forward since does. Cancel safe.
    ///
    /// # Errors
    /// The key or the session was revoked, or the metadata is unavailable.
    pub async fn running_identity(&self, signer: &Signer) -> Result<Arc<Identity>, LookupError> {
        if let Some(token) = signer.basis.token() {
            check_key_version(self.cluster_keys(), token.key_version).await?;
        } else if signer.access_key() == Some(self.config().root_key.as_str()) {
            return Ok(Arc::clone(&signer.credential.identity));
        }
        let directory = self.current().await?;
        if self.is_unchanged(&directory, signer) {
            return Ok(Arc::clone(&signer.credential.identity));
        }
        let mut resolver = self.resolver(&directory);
        resolver.original_expiry_ms = signer.key_terms().and_then(|terms| terms.expires_ms);
        self.resolve(&mut resolver, &signer.basis)
    }

    /// Returns the identity that a signer has in `directory`.
    ///
    /// # Errors
    /// The key or the session has ended.
    pub fn confirm(
        &self,
        directory: &Directory,
        signer: &Signer,
    ) -> Result<Arc<Identity>, LookupError> {
        if signer
            .basis
            .token()
            .is_some_and(|token| token.is_expired(self.now()))
        {
            return Err(LookupError::ExpiredToken);
        }
        if self.is_unchanged(directory, signer) {
            return Ok(Arc::clone(&signer.credential.identity));
        }
        self.resolve(&mut self.resolver(directory), &signer.basis)
    }

    /// Whether a user has this access key with this secret. Not for authentication, because the time varies.
    ///
    /// # Errors
    /// `Metadata`. A secret that cannot be decrypted counts as another one, so that it can be replaced.
    pub async fn has_secret(&self, user: &User, pair: &KeyPair) -> Result<bool, IdentityError> {
        let Some(key) = user.key(pair.id.as_str()) else {
            return Ok(false);
        };
        match key_pair::open(self.cluster_keys(), user, key).await {
            Err(KeyError::Metadata(error)) => Err(error.into()),
            opened => Ok(opened.is_ok_and(|secret| secret.expose() == pair.secret.expose())),
        }
    }

    /// Decrypts the secret of one of a user's access keys.
    ///
    /// # Errors
    /// `Key` or `Metadata`.
    pub async fn secret(&self, user: &User, key: &AccessKey) -> Result<SecretKey, IdentityError> {
        Ok(key_pair::open(self.cluster_keys(), user, key).await?)
    }

    /// Whether the running leases show that a cached signer is still valid.
    fn is_known_to_be_valid(&self, signer: &Signer) -> bool {
        let is_token_valid = signer.basis.token().is_none_or(|token| {
            !token.is_expired(self.now())
                && self.cluster_keys().leased_identity_version() == Some(token.key_version)
        });
        let directory = self.shared.follower.fresh();
        is_token_valid && directory.is_some_and(|directory| self.is_unchanged(&directory, signer))
    }

    fn is_unchanged(&self, directory: &Directory, signer: &Signer) -> bool {
        let root_key = signer
            .basis
            .provenance()
            .key
            .as_ref()
            .filter(|key| key.user_id.is_none());
        signer.is_current(directory)
            && !self.is_expired(signer.key_terms())
            && root_key.is_none_or(|key| self.root_secret(directory, &key.access_key).is_some())
    }

    async fn look_up(
        &self,
        access_key: &str,
        token: Option<&str>,
        cached: Option<Arc<Signer>>,
    ) -> Result<Arc<Signer>, LookupError> {
        let keys = self.cluster_keys();
        let token = match (
            cached.as_ref().and_then(|signer| signer.basis.token()),
            token,
        ) {
            (Some(opened), _) => {
                check_key_version(keys, opened.key_version).await?;
                Some(opened.clone())
            }
            (None, Some(text)) => {
                let (content, key_version) = Token::open(keys, access_key, text).await?;
                Some(OpenedToken {
                    access_key: access_key.to_owned(),
                    text: text.to_owned(),
                    content,
                    key_version,
                })
            }
            (None, None) => None,
        };
        if token
            .as_ref()
            .is_some_and(|token| token.is_expired(self.now()))
        {
            return Err(LookupError::ExpiredToken);
        }
        let directory = self.current().await?;
        if let Some(signer) = cached.filter(|signer| self.is_unchanged(&directory, signer)) {
            return Ok(signer);
        }
        // A failure is not final: the secret may be sealed under a master key that has just been removed.
        if let Ok(signer) = self.load(&directory, access_key, token.as_ref()).await {
            return Ok(signer);
        }
        let directory = self.refresh().await?;
        self.load(&directory, access_key, token.as_ref()).await
    }

    /// Resolves a signer, and caches it.
    async fn load(
        &self,
        directory: &Directory,
        access_key: &str,
        token: Option<&OpenedToken>,
    ) -> Result<Arc<Signer>, LookupError> {
        let (secret, basis) = match token {
            Some(token) => (
                SecretKey::new(&token.content.secret),
                Basis::Session(Box::new(token.clone())),
            ),
            None => self.open_key(directory, access_key).await?,
        };
        let mut resolver = self.resolver(directory);
        let identity = self.resolve(&mut resolver, &basis)?;
        let signer = Signer::new(
            Credential { secret, identity },
            basis,
            resolver.key_terms,
            resolver.dependencies,
        );
        let bytes = signer.memory_bytes() + resolver.policy_bytes;
        Ok(self.shared.signers.insert(access_key, signer, bytes))
    }

    async fn open_key(
        &self,
        directory: &Directory,
        access_key: &str,
    ) -> Result<(SecretKey, Basis), LookupError> {
        if let Some(secret) = self.root_secret(directory, access_key) {
            return Ok((
                secret.clone(),
                Basis::of_key(provenance::of_root_key(access_key, secret)),
            ));
        }
        let active = directory
            .key(access_key)
            .filter(|(user, key)| key.is_active && !user.is_suspended);
        let (user, key) = active.ok_or(LookupError::UnknownKey)?;
        let secret = key_pair::open(self.cluster_keys(), user, key)
            .await
            .map_err(IdentityError::from)?;
        Ok((secret, Basis::of_key(self.key_provenance(user, key)?)))
    }

    fn resolve(
        &self,
        resolver: &mut Resolver<'_>,
        basis: &Basis,
    ) -> Result<Arc<Identity>, LookupError> {
        let revoked = match basis {
            Basis::Key(_) => LookupError::UnknownKey,
            Basis::Session(_) => LookupError::InvalidToken,
        };
        let holder = self.holder(resolver, basis.provenance())?.ok_or(revoked)?;
        let token = basis.token().map(|token| &token.content);
        Ok(Arc::new(resolver.identity(holder, token)?))
    }
}
