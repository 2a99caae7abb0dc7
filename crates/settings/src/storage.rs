//! Reads and writes the record as a work record of the root group, which every backup includes.
//!
//! Secrets are sealed with the identity key, as those of IAM users are. The master key seals that key, so its rotation
//! covers them without a change of the record.

use cairn_admin_api::ChangeError;
use cairn_cluster_client::{MetaClient, MutateError, WorkRecords};
use cairn_config::store_wide::is_secret;
use cairn_keys::Keys;
use cairn_types::namespace::Refusal;

use crate::record::Record;

/// Name of the work record with the settings.
pub const RECORD: &str = "settings";

/// Returns the value of a setting in the content of the work record [`RECORD`]; `None` for a secret.
pub fn stored_text(content: &[u8], name: &str) -> Option<String> {
    let mut record: Record = serde_json::from_slice(content).ok()?;
    record.entries.remove(name)?.text
}

/// Access to the stored record.
pub(crate) struct RecordStorage {
    pub(crate) meta: MetaClient,
    pub(crate) keys: Keys,
}

impl RecordStorage {
    /// Returns the record without opening its secrets. It is empty if none was written yet.
    pub(crate) async fn read_sealed(&self) -> Result<Record, ChangeError> {
        parse(&self.records().get(RECORD).await?.unwrap_or_default())
    }

    /// Returns the record with the secrets that this process can open.
    pub(crate) async fn open(&self, mut record: Record) -> Record {
        for (name, entry) in &mut record.entries {
            let Some(Ok(sealed)) = entry.sealed.as_ref().map(hex::decode) else {
                continue;
            };
            let keys = self.keys.cluster_keys();
            match keys.open_identity_secret(&sealed, &purpose(name)).await {
                Ok(secret) => entry.text = String::from_utf8(secret.expose().clone()).ok(),
                Err(error) => tracing::debug!(%error, setting = name, "failed to open a secret"),
            }
        }
        record
    }

    /// Seals the new secrets of `record`, and returns the form in which it is stored.
    ///
    /// # Errors
    /// When a secret cannot be sealed. A pinned one then stays in its files instead.
    pub(crate) async fn seal(&self, record: &mut Record) -> Result<Record, ChangeError> {
        for (name, entry) in &mut record.entries {
            let is_due = is_secret(name) && entry.sealed.is_none();
            let Some(text) = entry.text.as_ref().filter(|_| is_due) else {
                continue;
            };
            match self.keys.cluster_keys().identity_key().await {
                Ok(key) => {
                    entry.sealed = Some(hex::encode(key.seal(text.as_bytes(), &purpose(name))));
                }
                Err(error) if entry.is_pinned => {
                    tracing::debug!(%error, setting = name, "failed to seal a pinned secret");
                }
                Err(error) => {
                    return Err(ChangeError::Refused(format!(
                        "nothing was changed, because {name} cannot be encrypted: {error}"
                    )));
                }
            }
        }
        let mut stored = record.clone();
        for (name, entry) in &mut stored.entries {
            if is_secret(name) || entry.sealed.is_some() {
                entry.text = None;
            }
        }
        Ok(stored)
    }

    /// Replaces the record by a result of `seal`, if it still is `expected`. Returns whether it did.
    pub(crate) async fn replace(
        &self,
        expected: &Record,
        stored: &Record,
    ) -> Result<bool, ChangeError> {
        let records = self.records();
        let present = records.get(RECORD).await?.unwrap_or_default();
        if parse(&present)? != *expected {
            return Ok(false);
        }
        let json = serde_json::to_vec(stored).map_err(ChangeError::refused)?;
        match records.replace(RECORD, present, json.into()).await {
            Ok(()) => Ok(true),
            Err(MutateError::Refused(Refusal::TopologyConflict { .. })) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    pub(crate) fn records(&self) -> WorkRecords {
        WorkRecords::new(self.meta.clone())
    }
}

/// Parses the content of the work record, which is empty if none was written yet.
fn parse(json: &[u8]) -> Result<Record, ChangeError> {
    if json.is_empty() {
        return Ok(Record::default());
    }
    serde_json::from_slice(json).map_err(|error| {
        ChangeError::Unavailable(format!("the stored settings are malformed: {error}"))
    })
}

/// Returns the bytes that bind a sealed secret to its setting.
fn purpose(name: &str) -> Vec<u8> {
    format!("setting {name}").into_bytes()
}
