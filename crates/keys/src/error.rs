//! Errors of key management. No error contains key material.

use cairn_cluster_client::{MutateError, QueryError};
use cairn_crypto::KeyId;
use cairn_types::encryption::ClusterKey;
use cairn_types::key_names::IDENTITY_KEY;

/// Failure to use or change a key. It never affects a stored object.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// No provider has a key with this name or id.
    #[error("key {0:?} does not exist")]
    NotFound(String),
    /// The key with this name is disabled, or Vault has retired the version that is needed.
    #[error("key {0:?} is disabled")]
    Disabled(String),
    /// Vault is unreachable, sealed or not configured, or rejects the token. The text is the cause.
    #[error("the key provider is unavailable: {0}")]
    Unavailable(String),
    /// The process has no master key.
    #[error("this process has no master key: set cluster.master_key_file")]
    NoMasterKey,
    /// The cluster key is sealed under a master key that the process does not have.
    #[error("this process does not have master key {0}")]
    OtherMasterKey(KeyId),
    /// SSE-C needs the customer's key, and none was given.
    #[error("the customer's key is missing")]
    NoCustomerKey,
    /// The customer's key does not open the data key.
    #[error("the customer's key is not the key of the object")]
    WrongCustomerKey,
    /// A sealed key was changed, or the key that sealed it was replaced by another of the same name.
    #[error("a sealed key is damaged, or was sealed by a key that no longer exists")]
    Damaged,
    /// A cluster key with this name exists already.
    #[error("key {0:?} exists already")]
    Exists(String),
    /// The name of a new key is not valid.
    #[error(
        "a key name has 1 to {} letters, digits, '.', '_' and '-', and begins with a letter or digit",
        ClusterKey::NAME_LEN_MAX
    )]
    InvalidName,
    /// The built-in key cannot be disabled.
    #[error("the key \"default\" cannot be disabled, because SSE-S3 depends on it")]
    BuiltIn,
    /// The identity key cannot be disabled.
    #[error(
        "the key {IDENTITY_KEY:?} cannot be disabled, because IAM users and sessions depend on it"
    )]
    Reserved,
    /// A metadata request failed.
    #[error(transparent)]
    Metadata(#[from] MutateError),
}

impl From<QueryError> for KeyError {
    fn from(error: QueryError) -> Self {
        Self::Metadata(error.into())
    }
}
