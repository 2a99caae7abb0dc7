//! Turns the settings of backups and cold tiers into the values that `cairn-backup` takes.

use std::collections::BTreeMap;

use anyhow::Result;
use cairn_backup::histories::{PlaceSettings, server_name};
use cairn_backup::metadata::{MetadataBackup, MetadataSettings};
use cairn_backup::places::Location;
use cairn_config::{BackupLocation, BackupSection, Config, RemoteBucket};

use crate::clients::remotes;

/// Returns the place of the backup; `None` if the settings name none. Does not access the place. Blocks.
///
/// # Errors
/// When a setting is invalid, or a file with keys or certificates cannot be read.
pub fn location(section: &BackupSection) -> Result<Option<Location>> {
    Ok(match section.location()? {
        None => None,
        Some(BackupLocation::Directory(path)) => Some(Location::Directory(path)),
        Some(BackupLocation::Bucket(bucket)) => Some(bucket_location(&bucket)?),
    })
}

/// Creates the backup of the metadata. It is off without `can_use_disks`, which needs a master key.
pub fn of_metadata(section: &BackupSection, can_use_disks: bool) -> MetadataBackup {
    MetadataBackup::new(MetadataSettings {
        is_on: section.on_disks && can_use_disks,
        interval: section.interval.get(),
        snapshot_interval: section.snapshot_interval.get(),
        exports_times: section.destination.is_empty(),
        max_held_bytes: section.max_held_bytes,
    })
}

/// Returns the places that a process shares with copies of its store. Reads the files of keys. Blocks.
pub(crate) fn place_settings(config: &Config) -> Result<PlaceSettings> {
    let first = config.data_directories().first();
    let first = first.and_then(|path| std::path::absolute(path).ok());
    let state_directory = config.state_directory();
    Ok(PlaceSettings {
        server_name: server_name(first.as_deref()),
        state_directory: state_directory.filter(|_| config.mode().marks_state_directory()),
        backup: location(&config.backup)?,
        tiers: tier_locations(config)?,
    })
}

/// Returns the places of the cold tiers by name. Reads the files of keys. Blocks.
pub(crate) fn tier_locations(config: &Config) -> Result<BTreeMap<String, Location>> {
    let tiers = config.tiers.iter();
    tiers
        .map(|(name, bucket)| Ok((name.clone(), bucket_location(bucket)?)))
        .collect()
}

/// Returns the place that is a bucket. Reads the files of keys. Blocks.
pub(crate) fn bucket_location(settings: &RemoteBucket) -> Result<Location> {
    let client = remotes::bucket(settings)?;
    let server = settings.server()?;
    let authority = server.authority().map_or("", http::uri::Authority::as_str);
    Ok(Location::Bucket {
        client,
        authority: authority.to_owned(),
    })
}
