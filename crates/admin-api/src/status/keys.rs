//! Use of the master keys and certificates, and the encryption of new objects.

use cairn_crypto::KeyId;
use serde::{Deserialize, Serialize};

use super::NodeRole;
use crate::json;

/// Encryption of new objects for which neither the request nor the bucket calls for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EncryptionStatus {
    /// Whether all running gateways encrypt such objects.
    pub is_on: bool,
    /// Reason why they do not, or empty.
    pub reason: String,
}

/// Use of a master key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MasterKeyStatus {
    /// Id of the key, 16 hexadecimal digits. It reveals nothing about the key.
    #[serde(with = "json")]
    pub id: KeyId,
    /// Number of stored secrets that are sealed with the key: access keys, and versions of cluster keys.
    pub secrets: u64,
    /// Whether the key is still needed.
    pub state: MasterKeyState,
    /// Explanation of the state for humans.
    pub note: String,
    /// Paths or URLs of the places whose older backups need the key, or may do so. Empty while anything else needs it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needed_at: Vec<String>,
}

/// Result of comparing the stored secrets with the keys of the running processes, for one master key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MasterKeyState {
    /// All processes have the key first.
    Current,
    /// The key must not be removed.
    Needed,
    /// The store and all its known backups work without the key.
    Unused,
    /// The key seals secrets, but no running process has it.
    Missing,
}

/// Certificate that a running process shows to the other roles.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateStatus {
    /// Name of the process.
    pub process: String,
    /// Role of the process.
    pub role: NodeRole,
    /// Hash of the loaded certificate and trusted CAs; `None` without TLS.
    pub id: Option<String>,
}

impl CertificateStatus {
    /// Returns a hash in the form of the field `id`: 16 hexadecimal digits.
    pub fn id_text(id: u64) -> String {
        format!("{id:016x}")
    }
}
