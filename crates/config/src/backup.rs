//! Settings of the backups: the section `[backup]`.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::alerts::SecretText;
use crate::declaration::section;
use crate::remote_bucket::{DEFAULT_REGION, invalid};
use crate::{ConfigError, Keep, Period, RemoteBucket, values};

section! {
    /// The section `[backup]`: where and how often the store is copied.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct BackupSection {
        /// Place of the backup of everything: the absolute path of a directory that all metadata nodes share, or
        /// `s3://bucket/prefix`; may be empty.
        #[setting(Store, Public)]
        pub destination: String,
        /// Point of `destination` from which a store starts instead of empty: `latest`, a number or a time; may be
        /// empty.
        #[setting(Node, Public)]
        pub restore_point: String,
        /// Whether the metadata's backup is on the store's own disks.
        #[setting(Node, Public)]
        pub on_disks: bool,
        /// Time between two shipments of the log.
        #[setting(Node, Public)]
        pub interval: Period,
        /// Time between two snapshots.
        #[setting(Node, Public)]
        pub snapshot_interval: Period,
        /// Time between two backups of everything.
        #[setting(Store, Public, is_schedule = true)]
        pub full_interval: Period,
        /// Time within which each file of all backups of everything is read back; 0 for only on request.
        #[setting(Store, Public, is_schedule = true)]
        pub verify_period: Period,
        /// Time for which each backup of everything stays.
        #[setting(Store, Public, is_schedule = true)]
        pub retention: Period,
        /// Backups of everything that stay for longer.
        #[setting(Store, Public, is_schedule = true)]
        pub keep: Keep,
        /// Size that the backups of everything may reach, for the forecast of a full place; 0 if it is unknown.
        #[setting(Store, Public, is_schedule = true)]
        pub capacity_bytes: u64,
        /// Size of the old copies that are kept for the backup, above which conversions and transitions wait.
        #[setting(Node, Public)]
        pub max_held_bytes: u64,
        /// URL of the S3 server.
        #[setting(Store, Public)]
        pub endpoint: String,
        /// Region for the signatures of S3 requests.
        #[setting(Store, Public)]
        pub region: String,
        /// Access key for the S3 server.
        #[setting(Store, Public)]
        pub access_key: String,
        /// Secret key for the S3 server, which only the store keeps.
        #[setting(StoreOnly, Secret, sent_to = &["endpoint"], login = Some("access_key"))]
        pub secret_key: SecretText,
        /// File with the secret key for the S3 server.
        #[setting(Store, SecretFile, sent_to = &["endpoint"], login = Some("access_key"), file_of = Some("secret_key"))]
        pub secret_key_file: PathBuf,
        /// File with the CA certificates of the S3 server; empty for those of the system.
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
}

/// Parsed form of `backup.destination`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BackupLocation {
    /// Directory on this machine.
    Directory(PathBuf),
    /// Prefix in a bucket of another server.
    Bucket(Box<RemoteBucket>),
}

impl Default for BackupSection {
    fn default() -> Self {
        Self {
            destination: String::new(),
            restore_point: String::new(),
            on_disks: true,
            interval: Period::from_secs(10),
            snapshot_interval: Period::from_secs(86_400),
            full_interval: Period::from_secs(86_400),
            verify_period: Period::from_secs(30 * 86_400),
            retention: Period::from_secs(30 * 86_400),
            keep: Keep::default(),
            capacity_bytes: 0,
            max_held_bytes: 10 << 30,
            endpoint: String::new(),
            region: DEFAULT_REGION.to_owned(),
            access_key: String::new(),
            secret_key: SecretText::default(),
            secret_key_file: PathBuf::new(),
            ca_file: PathBuf::new(),
            credentials_file: PathBuf::new(),
            web_identity_token_file: PathBuf::new(),
            role_arn: String::new(),
            sts_address: String::new(),
            proxy: String::new(),
            proxy_login_file: PathBuf::new(),
        }
    }
}

impl BackupSection {
    /// Replaces the configured secret key by one from the command line.
    pub fn set_secret_key(&mut self, key: String) {
        self.secret_key = SecretText::new(key);
        self.secret_key_file.clear();
    }

    /// Parses `destination`; `None` if that is empty.
    ///
    /// # Errors
    /// When a setting is invalid.
    pub fn location(&self) -> Result<Option<BackupLocation>, ConfigError> {
        let place = self.destination.as_str();
        if place.is_empty() {
            return Ok(None);
        }
        if place.starts_with('/') {
            return Ok(Some(BackupLocation::Directory(place.into())));
        }
        let path = place.strip_prefix("s3://");
        if !path.is_some_and(|path| values::is_plain_path(path.trim_end_matches('/'))) {
            let expected = "an absolute path, or s3://bucket/prefix of letters, digits, -, _ and .";
            return Err(invalid("backup.destination", expected, place));
        }
        let bucket = RemoteBucket {
            section: "backup".to_owned(),
            url: place.to_owned(),
            endpoint: self.endpoint.clone(),
            region: self.region.clone(),
            access_key: self.access_key.clone(),
            secret_key: self.secret_key.clone(),
            secret_key_file: self.secret_key_file.clone(),
            ca_file: self.ca_file.clone(),
            credentials_file: self.credentials_file.clone(),
            web_identity_token_file: self.web_identity_token_file.clone(),
            role_arn: self.role_arn.clone(),
            sts_address: self.sts_address.clone(),
            proxy: self.proxy.clone(),
            proxy_login_file: self.proxy_login_file.clone(),
        };
        bucket.address()?;
        Ok(Some(BackupLocation::Bucket(Box::new(bucket))))
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        for (setting, period, shortest, expected) in [
            ("backup.interval", self.interval, 100, "100ms or more"),
            (
                "backup.full_interval",
                self.full_interval,
                1000,
                "1s or more",
            ),
            (
                "backup.snapshot_interval",
                self.snapshot_interval,
                1000,
                "1s or more",
            ),
        ] {
            if period.get() < Duration::from_millis(shortest) {
                return Err(invalid(setting, expected, &period.to_string()));
            }
        }
        self.location().map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn location(url: &str, endpoint: &str) -> Result<Option<BackupLocation>, ConfigError> {
        let section = BackupSection {
            destination: url.to_owned(),
            endpoint: endpoint.to_owned(),
            access_key: "key".to_owned(),
            secret_key_file: "secret".into(),
            ..BackupSection::default()
        };
        section.location()
    }

    #[test]
    fn destination_is_an_absolute_path_or_a_bucket_with_an_endpoint() {
        for (url, expected) in [("s3://b", ""), ("s3://b/", ""), ("s3://b/x/y.z/", "x/y.z/")] {
            let parsed = location(url, "https://s3.example.com").unwrap();
            let Some(BackupLocation::Bucket(bucket)) = parsed else {
                panic!("{url} must be a bucket");
            };
            assert_eq!(bucket.address().unwrap().prefix, expected);
        }
        for url in [
            "backup",
            "s3://",
            "s3://b//x",
            "s3://b/../x",
            "s3://b/a b",
            "gs://b",
        ] {
            assert!(location(url, "https://s3.example.com").is_err(), "{url}");
        }
        for endpoint in [
            "",
            "s3.example.com",
            "https://s3.example.com/b",
            "ftp://s3.example.com",
        ] {
            assert!(location("s3://b", endpoint).is_err(), "{endpoint}");
        }
    }
}
