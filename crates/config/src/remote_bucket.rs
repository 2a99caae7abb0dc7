//! Settings of a bucket of another S3 server, which the backup, the cold tiers and replication have in common.

use std::path::{Path, PathBuf};

use http::Uri;

use crate::alerts::SecretText;
use crate::declaration::section;
use crate::named::plain;
use crate::{ConfigError, values};

/// Region for signatures if none is configured.
pub(super) const DEFAULT_REGION: &str = "us-east-1";

section! {
    /// Settings of a bucket as they were typed.
    #[derive(Debug, Clone, Default, PartialEq, Eq)]
    pub struct RemoteBucket {
        /// Bucket and prefix as `s3://bucket/prefix`.
        #[setting(Store, Public)]
        pub(super) url: String,
        /// URL of the server.
        #[setting(Store, Public)]
        pub(super) endpoint: String,
        /// Region for signatures.
        #[setting(Store, Public)]
        pub region: String,
        /// Access key id.
        #[setting(Store, Public)]
        pub access_key: String,
        /// Secret of `access_key`, which only the store keeps.
        #[setting(StoreOnly, Secret, sent_to = &["endpoint"], login = Some("access_key"))]
        pub secret_key: SecretText,
        /// Path of a file that contains the secret of `access_key`.
        #[setting(Store, SecretFile, sent_to = &["endpoint"], login = Some("access_key"), file_of = Some("secret_key"))]
        pub secret_key_file: PathBuf,
        /// File with the CA certificates of the server; empty for those of the system.
        #[setting(Store, Public)]
        pub ca_file: PathBuf,
        /// Credentials file of the AWS CLI, in place of `access_key`.
        #[setting(Store, SecretFile, sent_to = &["endpoint"])]
        pub credentials_file: PathBuf,
        /// File with a token that is exchanged for sessions, in place of `access_key`.
        #[setting(Store, SecretFile, sent_to = &["sts_address", "endpoint"])]
        pub web_identity_token_file: PathBuf,
        /// Role of the web identity.
        #[setting(Store, Public)]
        pub role_arn: String,
        /// URL of the token service; empty for `endpoint`.
        #[setting(Store, Public)]
        pub sts_address: String,
        /// URL of an HTTP proxy; empty for direct connections.
        #[setting(Store, Public)]
        pub proxy: String,
        /// File with `user:password` for the proxy.
        #[setting(Store, SecretFile, sent_to = &["proxy"])]
        pub proxy_login_file: PathBuf,
    }
    with {
        /// Section that has the settings, such as `backup` or `tiers.cold`.
        pub section: String,
    }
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
            "secret_key" => self.secret_key = SecretText::new(plain(typed)),
            "secret_key_file" => self.secret_key_file = values::path(typed).into(),
            "ca_file" => self.ca_file = values::path(typed).into(),
            "credentials_file" => self.credentials_file = values::path(typed).into(),
            "web_identity_token_file" => self.web_identity_token_file = values::path(typed).into(),
            "role_arn" => self.role_arn = plain(typed),
            "sts_address" => self.sts_address = plain(typed),
            "proxy" => self.proxy = plain(typed),
            "proxy_login_file" => self.proxy_login_file = values::path(typed).into(),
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
        if !values::is_plain_name(&self.region) {
            return Err(self.invalid("region", "a name such as us-east-1", &self.region));
        }
        let is_proxy =
            self.proxy.starts_with("http://") && values::server_url(&self.proxy).is_some();
        if !is_proxy && (!self.proxy.is_empty() || is_set(&self.proxy_login_file)) {
            let expected = "a URL such as http://proxy.example.com:3128";
            return Err(self.invalid("proxy", expected, &self.proxy));
        }
        self.check_credentials()?;
        Ok(endpoint)
    }

    /// Checks that the settings name exactly one source of keys.
    fn check_credentials(&self) -> Result<(), ConfigError> {
        let has_token = is_set(&self.web_identity_token_file);
        for (key, value) in [
            ("role_arn", &self.role_arn),
            ("sts_address", &self.sts_address),
        ] {
            if !has_token && !value.is_empty() {
                return Err(self.invalid(
                    key,
                    "empty unless web_identity_token_file is set",
                    value,
                ));
            }
        }
        if !self.sts_address.is_empty() && values::server_url(&self.sts_address).is_none() {
            let expected = "a URL such as https://sts.example.com";
            return Err(self.invalid("sts_address", expected, &self.sts_address));
        }
        if self.secret_key.get().is_some() && is_set(&self.secret_key_file) {
            let setting = format!("{}.secret_key", self.section);
            let reason = "and secret_key_file are both set: remove one of them";
            return Err(ConfigError::value(&setting, reason));
        }
        let has_secret = self.secret_key.get().is_some() || is_set(&self.secret_key_file);
        let has_key = !self.access_key.is_empty() || has_secret;
        let is_id = !self.access_key.is_empty()
            && self.access_key.bytes().all(|byte| byte.is_ascii_graphic());
        match (has_key, is_set(&self.credentials_file), has_token) {
            (_, false, false) if !is_id => Err(self.invalid(
                "access_key",
                "an access key for the S3 server",
                &self.access_key,
            )),
            (_, false, false) if !has_secret => {
                Err(self.invalid("secret_key_file", "the file with the secret key", ""))
            }
            (true, false, false) | (false, true, false) | (false, false, true) => Ok(()),
            _ => {
                let reason = "must have only one of access_key with secret_key_file, credentials_file and web_identity_token_file";
                Err(ConfigError::value(&self.section, reason.to_owned()))
            }
        }
    }

    fn invalid(&self, key: &str, expected: &str, value: &str) -> ConfigError {
        invalid(&format!("{}.{key}", self.section), expected, value)
    }
}

fn is_set(file: &Path) -> bool {
    !file.as_os_str().is_empty()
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
