//! `cairn admin key`: lists and changes the cluster keys, and saves the master key. No request or response contains key material.

pub mod reseal;
pub mod secrets;

use std::sync::Arc;
use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_keys::{KeyError, Keys};
use cairn_runtime::threads;
use cairn_types::encryption::{ClusterKey, KeyVersion};
use cairn_types::key_names::{DEFAULT_KEY, IDENTITY_KEY, key_name};
use serde::{Deserialize, Serialize};

use super::Admin;

/// Path of the endpoint that returns a [`Key`] for each cluster key.
pub const LIST_PATH: &str = "/admin/v1/cluster-keys";

/// Path of the endpoint that takes a [`KeyChange`] and returns the [`Key`].
pub const CHANGE_PATH: &str = "/admin/v1/change-cluster-key";

/// Path of the endpoint that takes a [`SaveMasterKeys`] and returns [`SavedMasterKeys`].
pub const SAVE_MASTER_PATH: &str = "/admin/v1/save-master-key";

/// Timeout for the medium of a key file.
const SAVE_TIMEOUT: Duration = Duration::from_secs(10);

/// Function that writes the master keys of this process to a file, or returns a message for the operator. Its
/// argument is [`SaveMasterKeys::is_spare`]. Blocks.
pub type MasterKeySaver = Arc<dyn Fn(bool) -> Result<SavedMasterKeys, String> + Send + Sync>;

/// Request to write the master keys from memory to a file. The caller cannot choose its path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SaveMasterKeys {
    /// Whether to write a file in the process's own directory, and not the configured one.
    pub is_spare: bool,
}

/// File with the master keys, in the format of `cairn admin key save-master --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedMasterKeys {
    /// Path on the machine of the process.
    pub path: String,
    /// Ids of the keys, in the order of the file.
    pub master_keys: Vec<String>,
    /// New path of the file that was there, if it may have other keys.
    pub former_file: Option<String>,
}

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
    /// Result of [`Keys::owners`]; empty for a key that no request can name.
    #[serde(default)]
    pub open_to: Vec<String>,
}

pub(crate) async fn list(admin: &Admin) -> Result<Vec<Key>, ChangeError> {
    let keys = admin.keys.cluster_keys().list().await?;
    Ok(keys.iter().map(|key| Key::new(key, &admin.keys)).collect())
}

pub(crate) async fn change(admin: &Admin, request: KeyChange) -> Result<Key, ChangeError> {
    let name = match request.name.as_str() {
        IDENTITY_KEY => IDENTITY_KEY,
        typed => key_name(typed).ok_or(KeyError::InvalidName)?,
    };
    let keys = admin.keys.cluster_keys();
    let action = request.action;
    if let (KeyAction::Create | KeyAction::Rotate, Some(master)) = (action, &admin.master_keys) {
        master.check(
            admin.access.users.directory().await?.accounts(),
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
    Ok(Key::new(&key, &admin.keys))
}

pub(crate) async fn save_master(
    admin: &Admin,
    request: SaveMasterKeys,
) -> Result<SavedMasterKeys, ChangeError> {
    let saver = admin
        .master_key_saver
        .clone()
        .ok_or(KeyError::NoMasterKey)?;
    let saving = threads::spawn_blocking(move || saver(request.is_spare));
    match tokio::time::timeout(SAVE_TIMEOUT, saving).await {
        Ok(Ok(result)) => result.map_err(ChangeError::Refused),
        Ok(Err(_)) | Err(_) => Err(ChangeError::Incomplete(
            "the medium of the key file does not respond: repair it, or add --spare".to_owned(),
        )),
    }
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

impl Key {
    fn new(key: &ClusterKey, keys: &Keys) -> Self {
        let owners = (key.name != IDENTITY_KEY).then(|| keys.owners(&key.name));
        let created = |version: &KeyVersion| version.created.as_millis();
        let mut times = key.versions.iter().map(created);
        Self {
            name: key.name.clone(),
            is_enabled: key.is_enabled,
            version: key.versions.len(),
            created_ms: times.next().unwrap_or_default(),
            rotated_ms: times.next_back(),
            open_to: owners.into_iter().flatten().map(str::to_owned).collect(),
        }
    }
}
