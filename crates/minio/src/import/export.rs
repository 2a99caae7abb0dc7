//! Archive of `mc admin cluster iam export`. It has secrets in plain text, so no error quotes its content.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::path::Path;

use bytes::Bytes;
use cairn_policy::SecretKey;
use cairn_remote::HttpClient;
use cairn_s3_client::{Credentials, Endpoint, Request};
use flate2::bufread::DeflateDecoder;
use http::{Method, StatusCode, Uri};
use rawzip::{CompressionMethod, ZipArchive};
use serde::Deserialize;
use serde_json::Value;

use crate::json_memory;

/// Maximum length of an archive in bytes, and of all its files after decompression.
pub const ARCHIVE_LEN_MAX: u64 = 64 * 1024 * 1024;

/// Maximum estimated memory of all parsed files: enough for about 50,000 service accounts with policies.
const MEMORY_BYTES_MAX: u64 = 512 * 1024 * 1024;

/// Reason why an export cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// The archive or its content exceeds `ARCHIVE_LEN_MAX`.
    #[error("the export has more than {} MiB", ARCHIVE_LEN_MAX >> 20)]
    TooLarge,
    /// With the file of this name, the parsed content would exceed `MEMORY_BYTES_MAX`.
    #[error(
        "the export's file {0:?} has too many entries to be read within {limit} MiB of memory: remove unused or oversized ones on MinIO, and export again",
        limit = MEMORY_BYTES_MAX >> 20
    )]
    TooManyEntries(String),
    /// The archive's directory is missing, empty or inconsistent.
    #[error("the export is not a complete zip archive from `mc admin cluster iam export`")]
    NoArchive,
    /// The archive has a foreign or repeated file, which may be a needed one with a damaged name.
    #[error(
        "the export has the unexpected file {0:?}: create it with `mc admin cluster iam export`"
    )]
    UnexpectedFile(String),
    /// The file with this name cannot be decompressed, or fails its checksum.
    #[error("the export's file {0:?} is damaged")]
    Damaged(String),
    /// The file with this name has unexpected content at this line and column.
    #[error("the export's file {0:?} is malformed at line {1}, column {2}")]
    Malformed(String, usize, usize),
}

/// Identities of a MinIO server, each by its name.
#[derive(Default)]
pub struct Export {
    pub(super) policies: BTreeMap<String, Value>,
    pub(super) groups: BTreeMap<String, ExportedGroup>,
    pub(super) users: BTreeMap<String, ExportedUser>,
    pub(super) keys: BTreeMap<String, ExportedKey>,
    pub(super) user_mappings: Mappings,
    pub(super) group_mappings: Mappings,
    pub(super) external_mappings: Mappings,
}

pub(super) type Mappings = BTreeMap<String, Mapping>;

#[derive(Deserialize)]
pub(super) struct Mapping {
    /// Names joined by commas.
    pub(super) policy: String,
}

#[derive(Deserialize, Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    #[serde(rename = "enabled", alias = "on", alias = "")]
    Enabled,
    #[serde(rename = "disabled", alias = "off")]
    Disabled,
}

#[derive(Deserialize)]
pub(super) struct ExportedGroup {
    pub(super) status: Status,
    pub(super) members: Option<BTreeSet<String>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ExportedUser {
    #[serde(default)]
    pub(super) secret_key: String,
    pub(super) status: Status,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ExportedKey {
    pub(super) parent: String,
    pub(super) secret_key: String,
    pub(super) status: Status,
    pub(super) claims: Option<Claims>,
    pub(super) session_policy: Option<Value>,
    #[serde(default)]
    pub(super) name: String,
    #[serde(default)]
    pub(super) description: String,
    pub(super) expiration: Option<String>,
}

#[derive(Deserialize)]
pub(super) struct Claims {
    #[serde(rename = "sa-policy", default)]
    pub(super) policy_kind: String,
    #[serde(flatten)]
    pub(super) others: BTreeMap<String, Value>,
}

impl Export {
    /// Reads an archive. A missing file counts as empty.
    ///
    /// # Errors
    /// See [`ExportError`].
    pub fn parse(archive: &[u8]) -> Result<Self, ExportError> {
        if archive.len() as u64 > ARCHIVE_LEN_MAX {
            return Err(ExportError::TooLarge);
        }
        let archive = ZipArchive::from_slice(archive).map_err(|_| ExportError::NoArchive)?;
        let mut export = Self::default();
        let mut names = BTreeSet::new();
        let mut room = ARCHIVE_LEN_MAX;
        let mut memory_bytes = 0;
        for header in archive.entries() {
            let header = header.map_err(|_| ExportError::NoArchive)?;
            let name = format!(
                "{:.128}",
                String::from_utf8_lossy(header.file_path().as_ref())
            );
            if !names.insert(name.clone()) {
                return Err(ExportError::UnexpectedFile(name));
            }
            let damaged = || ExportError::Damaged(name.clone());
            let entry = archive
                .get_entry(header.wayfinder())
                .map_err(|_| damaged())?;
            let reader: Box<dyn Read> = match header.compression_method() {
                CompressionMethod::STORE => Box::new(entry.data()),
                CompressionMethod::DEFLATE => Box::new(DeflateDecoder::new(entry.data())),
                _ => return Err(damaged()),
            };
            let mut reader = entry.verifying_reader(reader).take(room + 1);
            let mut content = Vec::new();
            let len = reader.read_to_end(&mut content).map_err(|_| damaged())?;
            room = room.checked_sub(len as u64).ok_or(ExportError::TooLarge)?;
            memory_bytes += json_memory::estimate(&content);
            if memory_bytes > MEMORY_BYTES_MAX {
                return Err(ExportError::TooManyEntries(name));
            }
            export.add_file(name, &content)?;
        }
        if names.is_empty() || names.len() as u64 != archive.entries_hint() {
            return Err(ExportError::NoArchive);
        }
        Ok(export)
    }

    /// Whether a user or a service account has this access key. The root's key is in no export.
    pub fn has_key(&self, access_key: &str) -> bool {
        self.users.contains_key(access_key) || self.keys.contains_key(access_key)
    }

    /// Returns the names of each member's groups.
    pub(super) fn groups_by_member(&self) -> BTreeMap<&str, Vec<&str>> {
        let mut memberships = BTreeMap::<&str, Vec<&str>>::new();
        for (name, group) in &self.groups {
            for member in group.members.iter().flatten() {
                memberships.entry(member).or_default().push(name);
            }
        }
        memberships
    }

    fn add_file(&mut self, name: String, content: &[u8]) -> Result<(), ExportError> {
        let added = match name.strip_prefix("iam-assets/") {
            Some("") => Ok(()),
            Some("policies.json") => extend(&mut self.policies, content),
            Some("groups.json") => extend(&mut self.groups, content),
            Some("users.json") => extend(&mut self.users, content),
            Some("svcaccts.json") => extend(&mut self.keys, content),
            Some("user_mappings.json") => extend(&mut self.user_mappings, content),
            Some("group_mappings.json") => extend(&mut self.group_mappings, content),
            Some("stsuser_mappings.json" | "stsgroup_mappings.json") => {
                extend(&mut self.external_mappings, content)
            }
            _ => return Err(ExportError::UnexpectedFile(name)),
        };
        added.map_err(|error| ExportError::Malformed(name, error.line(), error.column()))
    }
}

/// Requests the archive from a running MinIO, with one GET. With an empty `ca_file`, HTTPS trusts the system's
/// certificates.
///
/// # Errors
/// When the URL or the access key is malformed, or the server does not return the archive.
pub async fn download(
    url: &str,
    ca_file: &Path,
    access_key: &str,
    secret_key: SecretKey,
) -> io::Result<Bytes> {
    let endpoint = url.parse::<Uri>().ok();
    let endpoint = endpoint
        .filter(|endpoint| endpoint.path() == "/" && !url.contains(['@', '?', '#']))
        .ok_or_else(|| io::Error::other("the URL must have only a scheme, a host and a port"))?;
    if !access_key.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(io::Error::other(
            "the access key must be ASCII without spaces",
        ));
    }
    let server = Endpoint {
        http: HttpClient::new(endpoint, ca_file)?,
        // MinIO's admin API accepts any region.
        region: "us-east-1".to_owned(),
        credentials: Credentials::fixed(access_key, secret_key),
    };
    let client = server.client();
    let request = Request::new(Method::GET, "minio/admin/v3/export-iam".to_owned());
    match client.send(request).await {
        Ok(response) => Ok(response.body),
        Err(error) if error.status() == Some(StatusCode::FORBIDDEN) => Err(io::Error::other(
            "access is denied: check the keys, their permission admin:ExportIAM, and the clock",
        )),
        Err(error) => Err(error.into()),
    }
}

fn extend<'a, T: Deserialize<'a>>(
    entries: &mut BTreeMap<String, T>,
    content: &'a [u8],
) -> serde_json::Result<()> {
    let added: Option<BTreeMap<String, T>> = serde_json::from_slice(content)?;
    entries.extend(added.unwrap_or_default());
    Ok(())
}
