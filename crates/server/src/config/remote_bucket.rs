//! Settings of a bucket of another S3 server, which the backup and the cold tiers have in common.

use std::path::PathBuf;

use http::Uri;

use super::{ConfigError, values};

/// Region for signatures if none is configured.
pub(super) const DEFAULT_REGION: &str = "us-east-1";

/// Settings of a bucket as they were typed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RemoteBucket {
    /// Section that has the settings, such as `backup` or `tiers.cold`.
    pub(crate) section: String,
    /// Bucket and prefix as `s3://bucket/prefix`.
    pub(super) url: String,
    /// URL of the server.
    pub(super) endpoint: String,
    pub(crate) region: String,
    pub(crate) access_key: String,
    pub(crate) secret_key_file: PathBuf,
    /// File with the CA certificates of the server; empty for those of the system.
    pub(crate) ca_file: PathBuf,
}

/// Parsed form of a bucket's `url` and `endpoint`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BucketAddress {
    pub(crate) endpoint: Uri,
    pub(crate) bucket: String,
    /// Empty, or ending in `/`.
    pub(crate) prefix: String,
}

impl RemoteBucket {
    /// Checks all settings, and returns the place that they describe.
    pub(crate) fn address(&self) -> Result<BucketAddress, ConfigError> {
        let invalid = |key: &str, expected: &str, value: &str| ConfigError::Named {
            setting: format!("{}.{key}", self.section),
            reason: must_be(expected, value),
        };
        let rest = self.url.strip_prefix("s3://").unwrap_or_default();
        let path = rest.trim_end_matches('/');
        if !values::is_plain_path(path) {
            let expected = "s3://bucket/prefix of letters, digits, -, _ and .";
            return Err(invalid("url", expected, &self.url));
        }
        let Some(endpoint) = values::server_url(&self.endpoint) else {
            let expected = "the URL of the S3 server, such as https://s3.example.com";
            return Err(invalid("endpoint", expected, &self.endpoint));
        };
        if self.access_key.is_empty()
            || !self.access_key.bytes().all(|byte| byte.is_ascii_graphic())
        {
            let expected = "an access key for the S3 server";
            return Err(invalid("access_key", expected, &self.access_key));
        }
        if !values::is_plain_name(&self.region) {
            return Err(invalid("region", "a name such as us-east-1", &self.region));
        }
        if self.secret_key_file.as_os_str().is_empty() {
            return Err(invalid(
                "secret_key_file",
                "the file with the secret key",
                "",
            ));
        }
        let mut parts = path.split('/');
        Ok(BucketAddress {
            endpoint,
            bucket: parts.next().unwrap_or_default().to_owned(),
            prefix: parts.flat_map(|folder| [folder, "/"]).collect(),
        })
    }
}

/// Creates the error for a setting whose value may be a URL.
pub(super) fn invalid(setting: &'static str, expected: &str, value: &str) -> ConfigError {
    let reason = must_be(expected, value);
    ConfigError::Value { setting, reason }
}

fn must_be(expected: &str, value: &str) -> String {
    // A URL may have a secret key before its host.
    if value.contains('@') {
        format!("must be {expected}, without keys")
    } else {
        format!("must be {expected}, not {value:?}")
    }
}
