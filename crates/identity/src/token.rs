//! Session tokens: a protobuf [`Token`], sealed under the identity key, bound to the session's access key id,
//! and written in URL-safe base 64. Nothing about a session is stored.
//!
//! A token is accepted only under the newest version of the identity key. So whoever has an older version
//! can no longer forge tokens after a rotation.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cairn_keys::{ClusterKeys, IdentityKey, KeyError};
use prost::Message;

use crate::{IdentityError, LookupError, Tag};

/// Maximum length of a token. Common proxies limit a header, and a presigned URL, to 8 KiB.
pub(crate) const TOKEN_LEN_MAX: usize = 7 * 1024;

/// Parameters of a session. `Debug` prints only the name.
#[derive(Clone, PartialEq, Eq, Message)]
#[prost(skip_debug)]
pub struct SessionDetails {
    /// Name of the role session or the federated user.
    #[prost(string, tag = "1")]
    pub name: String,
    /// Document of the inline session policy.
    #[prost(string, optional, tag = "2")]
    pub policy: Option<String>,
    /// Ids of the managed session policies. The session loses all permissions if one of them is deleted.
    #[prost(string, repeated, tag = "3")]
    pub policy_ids: Vec<String>,
    /// Session tags, including inherited ones.
    #[prost(message, repeated, tag = "4")]
    pub tags: Vec<Tag>,
    /// Keys of the tags that chained sessions inherit.
    #[prost(string, repeated, tag = "5")]
    pub transitive_keys: Vec<String>,
    /// Value of `aws:SourceIdentity`.
    #[prost(string, optional, tag = "6")]
    pub source_identity: Option<String>,
    /// Claims of the provider that become condition keys, by their bare names.
    #[prost(message, repeated, tag = "7")]
    pub claims: Vec<Tag>,
}

/// User of an identity provider whose login began a chain of sessions. `Debug` omits the subject.
#[derive(Clone, PartialEq, Eq, Message)]
#[prost(skip_debug)]
pub struct FederatedProvenance {
    /// Id of a stored provider, or one of `IdentityConfig::configured_providers`, where `ldap` is the LDAP server.
    #[prost(string, tag = "1")]
    pub provider: String,
    /// Name of the provider in ARNs and condition keys.
    #[prost(string, tag = "2")]
    pub name: String,
    /// Name of the user at the provider.
    #[prost(string, tag = "3")]
    pub subject: String,
}

/// Content of a token.
#[derive(Clone, PartialEq, Eq, Message)]
#[prost(skip_debug)]
pub(crate) struct Token {
    #[prost(string, tag = "1")]
    pub(crate) secret: String,
    #[prost(message, required, tag = "2")]
    pub(crate) provenance: Provenance,
    #[prost(message, required, tag = "3")]
    pub(crate) details: SessionDetails,
    #[prost(uint64, tag = "4")]
    pub(crate) issued_ms: u64,
    #[prost(uint64, tag = "5")]
    pub(crate) expires_ms: u64,
    /// Whether the session is from `GetFederationToken`.
    #[prost(bool, tag = "6")]
    pub(crate) is_federated_user: bool,
    /// Whether the session was issued for a login at a provider, and not to another session.
    #[prost(bool, tag = "7")]
    pub(crate) is_login: bool,
}

/// Everything that a credential has come from, and ends with. It has either a key or a federation.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Provenance {
    #[prost(message, optional, tag = "1")]
    pub(crate) key: Option<KeyProvenance>,
    #[prost(message, optional, tag = "2")]
    pub(crate) federation: Option<FederatedProvenance>,
    /// Distinct ids of the roles that were assumed. The last one is the role of the session.
    #[prost(string, repeated, tag = "3")]
    pub(crate) roles: Vec<String>,
}

/// Long-term access key. `Debug` omits the fingerprint.
#[derive(Clone, PartialEq, Eq, Message)]
#[prost(skip_debug)]
pub(crate) struct KeyProvenance {
    #[prost(string, tag = "1")]
    pub(crate) access_key: String,
    /// Id of the key's user; `None` for the cluster's root user.
    #[prost(string, optional, tag = "2")]
    pub(crate) user_id: Option<String>,
    /// Hash that changes when the key gets another secret, or is created again.
    #[prost(fixed64, tag = "3")]
    pub(crate) fingerprint: u64,
}

impl Token {
    pub(crate) fn seal(&self, key: &IdentityKey, access_key: &str) -> String {
        URL_SAFE_NO_PAD.encode(key.seal(&self.encode_to_vec(), &associated(access_key)))
    }

    /// Returns the content of a token, which may have expired, and its version of the identity key.
    pub(crate) async fn open(
        keys: &ClusterKeys,
        access_key: &str,
        text: &str,
    ) -> Result<(Self, u32), LookupError> {
        if text.len() > TOKEN_LEN_MAX {
            return Err(LookupError::InvalidToken);
        }
        let sealed = URL_SAFE_NO_PAD
            .decode(text)
            .map_err(|_| LookupError::InvalidToken)?;
        let version = IdentityKey::version_of(&sealed).ok_or(LookupError::InvalidToken)?;
        check_key_version(keys, version).await?;
        let plain = match keys
            .open_identity_secret(&sealed, &associated(access_key))
            .await
        {
            Err(KeyError::Damaged) => return Err(LookupError::InvalidToken),
            opened => opened.map_err(IdentityError::from)?,
        };
        let token =
            Self::decode(plain.expose().as_slice()).map_err(|_| LookupError::InvalidToken)?;
        Ok((token, version))
    }
}

/// Checks that tokens under this version of the identity key are accepted.
pub(crate) async fn check_key_version(keys: &ClusterKeys, version: u32) -> Result<(), LookupError> {
    let is_newest = keys
        .is_newest_identity_version(version)
        .await
        .map_err(IdentityError::from)?;
    is_newest.then_some(()).ok_or(LookupError::InvalidToken)
}

fn associated(access_key: &str) -> Vec<u8> {
    format!("session token of {access_key}").into_bytes()
}

impl fmt::Debug for SessionDetails {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "session {:?}", self.name)
    }
}

impl fmt::Debug for FederatedProvenance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "user of provider {:?}", self.name)
    }
}

impl fmt::Debug for KeyProvenance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "access key {:?}", self.access_key)
    }
}
