//! Resolved credentials.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};

use cairn_policy::Credential;
use cairn_runtime::slots::Claimant;
use cairn_types::time::Timestamp;

use crate::resolve::Dependency;
use crate::token::{KeyProvenance, Provenance, Token};
use crate::{Directory, FederatedProvenance, KeyTerms, SessionDetails};

/// Holder of a long-term key or a session, with its permissions at one version of the directory. It proves
/// nothing until the signature of the request has been verified.
pub struct Signer {
    /// Secret that verifies signatures, and the identity to authorize.
    pub credential: Credential,
    pub(super) basis: Basis,
    key_terms: Option<Box<KeyTerms>>,
    /// Time before which further uses are not noted.
    pub(super) next_use_ms: AtomicU64,
    dependencies: Vec<Dependency>,
    /// Generation of a directory in which the dependencies were unchanged.
    confirmed_generation: AtomicU64,
}

/// Part of a signer that does not depend on the directory.
#[derive(Clone)]
pub(super) enum Basis {
    Key(Box<Provenance>),
    Session(Box<OpenedToken>),
}

#[derive(Clone)]
pub(super) struct OpenedToken {
    pub(super) access_key: String,
    pub(super) text: String,
    pub(super) content: Token,
    /// Version of the identity key that has sealed the token.
    pub(super) key_version: u32,
}

impl Basis {
    pub(super) fn of_key(key: KeyProvenance) -> Self {
        Self::Key(Box::new(Provenance {
            key: Some(key),
            ..Provenance::default()
        }))
    }

    pub(super) fn provenance(&self) -> &Provenance {
        match self {
            Self::Key(provenance) => provenance,
            Self::Session(token) => &token.content.provenance,
        }
    }

    pub(super) fn token(&self) -> Option<&OpenedToken> {
        match self {
            Self::Key(_) => None,
            Self::Session(token) => Some(token),
        }
    }
}

impl Signer {
    pub(super) fn new(
        credential: Credential,
        basis: Basis,
        key_terms: Option<&KeyTerms>,
        dependencies: Vec<Dependency>,
    ) -> Self {
        Self {
            credential,
            basis,
            key_terms: key_terms.cloned().map(Box::new),
            next_use_ms: AtomicU64::new(0),
            dependencies,
            confirmed_generation: AtomicU64::new(u64::MAX),
        }
    }

    pub(super) fn root(access_key: &str, credential: Credential) -> Self {
        let key = super::provenance::of_root_key(access_key, &credential.secret);
        Self::new(credential, Basis::of_key(key), None, Vec::new())
    }

    /// Returns the id of the user, or of the account's root, that the key or session acts for; `None` for the
    /// cluster's root user and for role sessions.
    pub fn user_id(&self) -> Option<&str> {
        let provenance = self.basis.provenance();
        provenance
            .key
            .as_ref()
            .filter(|_| provenance.roles.is_empty())?
            .user_id
            .as_deref()
    }

    /// Returns the long-term access key that signs, or that began the session's chain.
    pub fn access_key(&self) -> Option<&str> {
        Some(&self.basis.provenance().key.as_ref()?.access_key)
    }

    /// Returns the terms of the long-term access key that signs, or that began the session's chain.
    pub fn key_terms(&self) -> Option<&KeyTerms> {
        self.key_terms.as_deref()
    }

    /// Returns the login that began the session's chain, if it began at an identity provider.
    pub fn federation(&self) -> Option<&FederatedProvenance> {
        self.basis.provenance().federation.as_ref()
    }

    /// Returns the parameters of the session; `None` for a long-term key.
    pub fn session(&self) -> Option<&SessionDetails> {
        self.basis.token().map(|token| &token.content.details)
    }

    /// Returns the holder of the signer's share of bounded pools: the person at the start of the chain of sessions.
    /// The root user's limited sessions may be in anybody's hands, so they do not count as the operator.
    pub fn claimant(&self) -> Claimant {
        let identity = &self.credential.identity;
        if identity.acts_for_cluster_root() && !identity.has_policies() {
            return Claimant::Operator;
        }
        let provenance = self.basis.provenance();
        let user = provenance.key.as_ref().and_then(|key| key.user_id.clone());
        let login = || {
            let login = provenance.federation.as_ref()?;
            Some(format!("{} {}", login.provider, login.subject))
        };
        Claimant::User(
            user.or_else(login)
                .unwrap_or_else(|| identity.subject_arn().to_string()),
        )
    }

    /// Whether this signer was resolved from exactly this token, or from none.
    pub(super) fn has_token(&self, text: Option<&str>) -> bool {
        // The comparison need not take constant time: a token is useless without its secret.
        self.basis.token().map(|token| token.text.as_str()) == text
    }

    /// Whether all records that the signer was resolved from are the same in `directory`.
    pub(super) fn is_current(&self, directory: &Directory) -> bool {
        let generation = directory.generation();
        if self.confirmed_generation.load(Ordering::Relaxed) == generation {
            return true;
        }
        let is_current = self
            .dependencies
            .iter()
            .all(|read| read.is_unchanged(directory));
        if is_current {
            self.confirmed_generation
                .store(generation, Ordering::Relaxed);
        }
        is_current
    }

    /// Estimates the memory of the signer without its policies.
    pub(super) fn memory_bytes(&self) -> usize {
        // The decoded content takes about twice as much as the text.
        let token_bytes = self.basis.token().map_or(0, |token| 3 * token.text.len());
        size_of::<(Self, OpenedToken)>()
            + token_bytes
            + self.key_terms().map_or(0, prost::Message::encoded_len)
            + self.credential.identity.memory_bytes()
            + self.dependencies.len() * Dependency::BYTES
    }
}

impl OpenedToken {
    pub(super) const fn is_expired(&self, now: Timestamp) -> bool {
        now.as_millis() >= self.content.expires_ms
    }
}

impl fmt::Debug for Signer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "signer {}", self.credential.identity.arn())
    }
}
