//! `cairn admin key`: lists and changes the cluster keys. No request or response contains key material.

pub mod reseal;

use cairn_keys::{DEFAULT_KEY, IDENTITY_KEY, KeyError, key_name};
use cairn_types::encryption::{ClusterKey, KeyVersion};
use cairn_types::namespace::ENCRYPTION_VERSION;
use serde::{Deserialize, Serialize};

use super::Admin;
use crate::model::error::ChangeError;

/// Path of the endpoint that returns a [`Key`] for each cluster key.
pub const LIST_PATH: &str = "/admin/v1/cluster-keys";

/// Path of the endpoint that takes a [`KeyChange`] and returns the [`Key`].
pub const CHANGE_PATH: &str = "/admin/v1/change-cluster-key";

/// Request to create or change a cluster key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KeyChange {
    /// Name, alias or ARN of the key.
    pub name: String,
    /// Action to take.
    pub action: KeyAction,
}

/// Action of a [`KeyChange`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum KeyAction {
    /// Creates a key that does not exist.
    Create,
    /// Adds a version to an enabled key. Data keys are resealed by further requests: see [`reseal`].
    Rotate,
    /// Stops the key from sealing and opening data keys.
    Disable,
    /// Reverts `Disable`.
    Enable,
}

/// Cluster key, in the format of `cairn admin key list --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key {
    /// Name by which clients select the key.
    pub name: String,
    /// Whether the key seals and opens data keys.
    pub is_enabled: bool,
    /// Number of the newest version, counted from 1.
    pub version: usize,
    /// Creation time in milliseconds since 1970.
    pub created_ms: u64,
    /// Time of the last rotation in milliseconds since 1970; `None` before the first one.
    pub rotated_ms: Option<u64>,
}

pub(crate) async fn list(admin: &Admin) -> Result<Vec<Key>, ChangeError> {
    let keys = admin.keys.cluster_keys().list().await?;
    Ok(keys.iter().map(Key::from).collect())
}

pub(crate) async fn change(admin: &Admin, request: KeyChange) -> Result<Key, ChangeError> {
    admin.manager.require_format(ENCRYPTION_VERSION).await?;
    let name = match request.name.as_str() {
        IDENTITY_KEY => IDENTITY_KEY,
        typed => key_name(typed).ok_or(KeyError::InvalidName)?,
    };
    let (keys, action) = (admin.keys.cluster_keys(), request.action);
    if let (KeyAction::Create | KeyAction::Rotate, Some(master)) = (action, &admin.master_keys) {
        master.check(
            admin.users.directory().await?.accounts(),
            &keys.list().await?,
        )?;
    }
    let key = match action {
        KeyAction::Create => keys.create(name).await?,
        KeyAction::Rotate => {
            check_rotation(name, &keys.list().await?)?;
            keys.rotate(name).await?
        }
        KeyAction::Disable => keys.set_enabled(name, false).await?,
        KeyAction::Enable => keys.set_enabled(name, true).await?,
    };
    tracing::info!(key = name, ?action, "changed a cluster key");
    Ok(Key::from(&key))
}

/// Refuses a rotation that could not be completed.
fn check_rotation(name: &str, keys: &[ClusterKey]) -> Result<(), ChangeError> {
    match keys.iter().find(|key| key.name == name) {
        None if ![DEFAULT_KEY, IDENTITY_KEY].contains(&name) => Err(ChangeError::NoSuch(format!(
            "key {name:?} does not exist in the cluster: if it is in Vault, rotate it there, and run `cairn admin key reseal`"
        ))),
        Some(key) if !key.is_enabled => Err(KeyError::Disabled(key.name.clone()).into()),
        Some(key) if key.versions.len() >= ClusterKey::VERSIONS_MAX => {
            Err(ChangeError::Refused(format!(
                "key {name:?} has the maximum of {} versions",
                ClusterKey::VERSIONS_MAX
            )))
        }
        _ => Ok(()),
    }
}

impl From<&ClusterKey> for Key {
    fn from(key: &ClusterKey) -> Self {
        let created = |version: &KeyVersion| version.created.as_millis();
        let mut times = key.versions.iter().map(created);
        Self {
            name: key.name.clone(),
            is_enabled: key.is_enabled,
            version: key.versions.len(),
            created_ms: times.next().unwrap_or_default(),
            rotated_ms: times.next_back(),
        }
    }
}
