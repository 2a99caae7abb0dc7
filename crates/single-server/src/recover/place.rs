//! Place of the backup of everything, from the arguments, the settings of the server, or those in its metadata.

use std::path::PathBuf;

use anyhow::Result;
use cairn_backup::restore::RestoreSource;
use cairn_config::Config;
use cairn_startup::restore;
use serde::{Deserialize, Serialize};

use super::dialog::Dialog;
use super::keys::MasterKeys;
use super::server::Server;

/// Values that take the place of the server's settings in `[backup]`. The secret key is not among them.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Place {
    /// Absolute path or URL.
    pub(super) destination: Option<String>,
    endpoint: Option<String>,
    region: Option<String>,
    access_key: Option<String>,
    /// Absolute path.
    ca_file: Option<PathBuf>,
}

impl Place {
    /// Returns the place that the arguments or the server's files and variables name.
    pub(super) fn named(server: &Server<'_>) -> Result<Self> {
        let arguments = server.arguments;
        let destination = match &arguments.from {
            Some(from) if from.contains("://") => from.clone(),
            Some(from) => std::path::absolute(from)?.display().to_string(),
            None => server.config.backup.destination.clone(),
        };
        Ok(Self {
            destination: Some(destination).filter(|text| !text.is_empty()),
            endpoint: arguments.endpoint.clone(),
            region: arguments.region.clone(),
            access_key: arguments.access_key.clone(),
            ca_file: server.ca_file.as_ref().map(|file| file.path().to_owned()),
        })
    }

    /// Returns the place in the content of the store's record of settings.
    pub(super) fn stored(record: &[u8]) -> Self {
        let read = |key| cairn_settings::stored_text(record, &format!("backup.{key}"));
        Self {
            destination: read("destination"),
            endpoint: read("endpoint"),
            region: read("region"),
            access_key: read("access_key"),
            ca_file: read("ca_file").map(PathBuf::from),
        }
    }

    /// Fills the gaps with the values of `other`, unless that is another place.
    pub(super) fn or(self, other: Self) -> Self {
        if self.destination.is_some() && self.destination != other.destination {
            return self;
        }
        Self {
            destination: other.destination,
            endpoint: self.endpoint.or(other.endpoint),
            region: self.region.or(other.region),
            access_key: self.access_key.or(other.access_key),
            ca_file: self.ca_file.or(other.ca_file),
        }
    }

    /// Returns the settings of the server with this place.
    pub(super) fn config(&self, server: &Server<'_>) -> Config {
        let mut config = server.config.clone();
        let section = &mut config.backup;
        if let Some(destination) = &self.destination {
            section.destination.clone_from(destination);
        }
        for (setting, value) in [
            (&mut section.endpoint, &self.endpoint),
            (&mut section.region, &self.region),
            (&mut section.access_key, &self.access_key),
        ] {
            if let Some(value) = value {
                setting.clone_from(value);
            }
        }
        if let Some(file) = &self.ca_file {
            section.ca_file.clone_from(file);
        }
        if let Some(key) = &server.secret_key {
            section.set_secret_key(key.clone());
        }
        config
    }

    /// Describes a failure to read the backup at this place, with the options that a bucket still lacks.
    pub(super) fn explain(&self, server: &Server<'_>, error: &anyhow::Error) -> String {
        let section = self.config(server).backup;
        let is_empty = |file: &PathBuf| file.as_os_str().is_empty();
        let needs_keys =
            is_empty(&section.credentials_file) && is_empty(&section.web_identity_token_file);
        let lacks_secret = section.secret_key.get().is_none() && is_empty(&section.secret_key_file);
        let options = [
            ("--endpoint", section.endpoint.is_empty()),
            ("--access-key", needs_keys && section.access_key.is_empty()),
            ("--secret-key-file", needs_keys && lacks_secret),
        ];
        let lacking = options.into_iter().filter(|(_, is_lacking)| *is_lacking);
        let lacking: Vec<_> = lacking.map(|(option, _)| option).collect();
        if lacking.is_empty() || section.destination.starts_with('/') {
            format!("{error:#}")
        } else {
            format!("{error:#} (a bucket needs {})", lacking.join(" and "))
        }
    }

    /// Returns the backup at this place. Does not access the place.
    pub(super) fn source(
        &self,
        server: &Server<'_>,
        keys: &MasterKeys,
        point: Option<&str>,
    ) -> Result<RestoreSource> {
        let show = Dialog::printer(server.arguments);
        restore::source(&self.config(server), keys.ring.as_ref(), point, show)
    }
}
