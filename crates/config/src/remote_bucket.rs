//! Settings of a bucket of another S3 server, which the backup, the cold tiers and replication have in common.

use std::path::PathBuf;

use http::Uri;

use crate::named::plain;
use crate::{ConfigError, values};

/// Region for signatures if none is configured.
pub(super) const DEFAULT_REGION: &str = "us-east-1";

/// Settings of a bucket as they were typed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RemoteBucket {
    /// Section that has the settings, such as `backup` or `tiers.cold`.
    pub section: String,
    /// Bucket and prefix as `s3://bucket/prefix`.
    pub(super) url: String,
    /// URL of the server.
    pub(super) endpoint: String,
    /// Region for signatures.
    pub region: String,
    /// Access key id.
    pub access_key: String,
    /// Path of a file that contains the secret of `access_key`.
    pub secret_key_file: PathBuf,
    /// File with the CA certificates of the server; empty for those of the system.
    pub ca_file: PathBuf,
}

/// Parsed form of a bucket's `url` and `endpoint`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketAddress {
    pub endpoint: Uri,
    pub bucket: String,
    /// Empty, or ending in `/`.
    pub prefix: String,
}

impl RemoteBucket {
    /// Returns the defaults of a named section.
    pub(super) fn new(section: String) -> Self {
        Self {
            section,
            region: DEFAULT_REGION.to_owned(),
            ..Self::default()
        }
    }

    /// Stores a typed value.
    ///
    /// Panics: if `key` is not the name of a setting.
    pub(super) fn set(&mut self, key: &str, typed: &str) {
        match key {
            "url" => self.url = plain(typed),
            "endpoint" => self.endpoint = plain(typed),
            "region" => self.region = plain(typed),
            "access_key" => self.access_key = plain(typed),
            "secret_key_file" => self.secret_key_file = values::path(typed).into(),
            "ca_file" => self.ca_file = values::path(typed).into(),
            _ => unreachable!("the key is one of the family's"),
        }
    }

    /// Checks all settings, and returns the place that they describe.
    ///
    /// # Errors
    /// When a setting is invalid.
    pub fn address(&self) -> Result<BucketAddress, ConfigError> {
        let rest = self.url.strip_prefix("s3://").unwrap_or_default();
        let path = rest.trim_end_matches('/');
        if !values::is_plain_path(path) {
            let expected = "s3://bucket/prefix of letters, digits, -, _ and .";
            return Err(self.invalid("url", expected, &self.url));
        }
        let mut parts = path.split('/');
        Ok(BucketAddress {
            endpoint: self.server()?,
            bucket: parts.next().unwrap_or_default().to_owned(),
            prefix: parts.flat_map(|folder| [folder, "/"]).collect(),
        })
    }

    /// Checks all settings except `url`, and returns the URL of the server.
    ///
    /// # Errors
    /// When a setting is invalid.
    pub fn server(&self) -> Result<Uri, ConfigError> {
        let Some(endpoint) = values::server_url(&self.endpoint) else {
            let expected = "the URL of the S3 server, such as https://s3.example.com";
            return Err(self.invalid("endpoint", expected, &self.endpoint));
        };
        if self.access_key.is_empty()
            || !self.access_key.bytes().all(|byte| byte.is_ascii_graphic())
        {
            let expected = "an access key for the S3 server";
            return Err(self.invalid("access_key", expected, &self.access_key));
        }
        if !values::is_plain_name(&self.region) {
            return Err(self.invalid("region", "a name such as us-east-1", &self.region));
        }
        if self.secret_key_file.as_os_str().is_empty() {
            return Err(self.invalid("secret_key_file", "the file with the secret key", ""));
        }
        Ok(endpoint)
    }

    fn invalid(&self, key: &str, expected: &str, value: &str) -> ConfigError {
        invalid(&format!("{}.{key}", self.section), expected, value)
    }
}

/// Creates the error for a setting whose value may be a URL.
pub(super) fn invalid(setting: &str, expected: &str, value: &str) -> ConfigError {
    // A URL may have a secret key before its host.
    let reason = if value.contains('@') {
        format!("must be {expected}, without keys")
    } else {
        format!("must be {expected}, not {value:?}")
    };
    ConfigError::value(setting, reason)
}
