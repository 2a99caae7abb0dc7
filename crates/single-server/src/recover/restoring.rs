//! Restores the backup of everything into the directories of a stopped server, beside the files of its former store.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use cairn_admin_api::units::{Time, objects_or_parts};
use cairn_backup::restore::REPLACED_FOLDER;
use cairn_census::restore::ReplacedStore;
use cairn_config::{Aliases, Config, Environment, RootKeys};
use cairn_crypto::KeyRing;
use cairn_runtime::{SystemClock, Tasks, atomic_file};
use cairn_startup::keys::master_key::Secrets;
use cairn_startup::system::shutdown;
use serde::{Deserialize, Serialize};

use super::dialog::Dialog;
use super::examination::Examination;
use super::facts::DirectoryState;
use super::keys::MasterKeys;
use super::new_disks::is_vacant;
use super::place::Place;
use super::server::Server;
use crate::directories::{Directory, Presence, is_of_store};
use crate::restore::{for_restore, into_directories, new_directories};

/// File in each configured directory with the `RestoreOrder`. It counts only beside the marker of a restore.
pub(super) const ORDER_FILE: &str = "restore-unfinished.order";

/// Context of a failure to continue. The order holds no secret, so the command must name those again.
const NEEDS_SAME_KEYS: &str = "cannot continue the restore, which needs any --master-key-file and --secret-key-file that it was begun with";

/// Details of a restore that came from the former store, and that a repeated command therefore cannot find again.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct RestoreOrder {
    place: Place,
    replaced: ReplacedStore,
    /// Number of the point; `None` for a restore that `cairn restore` has begun.
    point: Option<u64>,
    /// Time of that point in milliseconds since 1970.
    until_ms: Option<u64>,
    /// Directories that were added to the former store, and that the settings do not name.
    added: Vec<PathBuf>,
    /// Name of the folder for the former store.
    folder: String,
}

/// Whether a restore into the directories has begun, and not ended. Blocks.
pub(super) fn is_under_way(server: &Server<'_>) -> bool {
    let mut directories = new_directories(&server.config);
    directories.data.extend(RestoreOrder::read(server).added);
    directories.are_unfinished()
}

/// Returns the time of the point that a continued restore uses, if it is known. Blocks.
pub(super) fn until_ms(server: &Server<'_>) -> Option<u64> {
    let order = RestoreOrder::read(server);
    let point = order.point?;
    let until_ms = order.until_ms?;
    let is_same = |name: &str| {
        name == "latest" || name == point.to_string() || name == Time(until_ms).to_string()
    };
    let typed = server.arguments.point.as_deref();
    typed.is_none_or(is_same).then_some(until_ms)
}

/// Returns the directories of the restore that is under way. Those without any of its files are missing. Blocks.
pub(super) fn directories(server: &Server<'_>) -> Vec<Directory> {
    let added = RestoreOrder::read(server).added;
    let describe = |path: &PathBuf| Directory {
        path: path.clone(),
        presence: if is_vacant(path) && !path.join(ORDER_FILE).exists() {
            Presence::Missing
        } else {
            Presence::Present
        },
        ..Directory::default()
    };
    let all = server.configured_directories().chain(&added);
    all.map(describe).collect()
}

/// Begins or continues the restore. Returns the folders with the former store. Blocks.
pub(super) fn run(
    examination: Examination,
    server: &Server<'_>,
    dialog: &mut Dialog<'_>,
) -> Result<Vec<PathBuf>> {
    let new = RestoreOrder::new(&examination, server);
    let is_continued = new.is_none();
    let order = new.unwrap_or_else(|| RestoreOrder::read(server));
    let order = RestoreOrder {
        place: examination.place.clone().or(order.place),
        ..order
    };
    let all: Vec<_> = server
        .configured_directories()
        .chain(&order.added)
        .collect();
    for directory in &all {
        server.create_directory(directory)?;
    }
    if let Some(file) = &server.ca_file {
        file.keep();
    }
    let mut restored = server.act(|| order.carry_out(server, &examination.keys));
    if is_continued {
        restored = restored.context(NEEDS_SAME_KEYS);
    }
    let missing_blobs = restored?;
    drop(examination);
    if missing_blobs > 0 {
        let lacking = objects_or_parts(missing_blobs);
        dialog.leave_open(&format!(
            "The backup lacks {lacking}. `cairn admin fsck` names the objects."
        ));
    }
    let folders = all
        .iter()
        .map(|path| path.join(REPLACED_FOLDER).join(&order.folder));
    Ok(folders.filter(|folder| folder.exists()).collect())
}

impl RestoreOrder {
    /// Returns the order for the backup that the examination has found; `None` if a restore is under way.
    fn new(examination: &Examination, server: &Server<'_>) -> Option<Self> {
        let facts = &examination.facts;
        let usable = facts
            .directories
            .iter()
            .filter(|one| one.state != DirectoryState::Missing);
        let is_added = |path: &PathBuf| server.configured_directories().all(|own| own != path);
        Some(Self {
            place: examination.place.clone(),
            replaced: examination.replaced.clone(),
            point: Some(facts.backup.found()?.point.number),
            until_ms: facts.backup.found().map(|backup| backup.point.time_ms),
            added: usable
                .map(|one| one.path.clone())
                .filter(is_added)
                .collect(),
            folder: Time(SystemClock::shared().now().as_millis())
                .to_string()
                .replace(':', ""),
        })
    }

    /// Reads the order of the restore that is under way. One that `cairn restore` has begun has an empty order.
    fn read(server: &Server<'_>) -> Self {
        let read = |directory: &PathBuf| {
            serde_json::from_slice(&fs::read(directory.join(ORDER_FILE)).ok()?).ok()
        };
        server
            .configured_directories()
            .find_map(read)
            .unwrap_or_default()
    }

    /// Returns the number of blobs that the backup lacks.
    fn carry_out(&self, server: &Server<'_>, keys: &MasterKeys) -> Result<u64> {
        let point = self.point.map(|number| number.to_string());
        // The operator may have changed the point since. Only `latest` must keep the meaning that it had at first.
        let typed = server.arguments.point.as_deref();
        let named = typed.filter(|name| *name != "latest");
        let mut source = self
            .place
            .source(server, keys, named.or(point.as_deref()))?;
        source.replaced = self.replaced.clone();
        let mut config = self.place.config(server);
        config.set_data_directories([config.data_directories(), &self.added].concat());
        config.cluster.master_key_file.clear();
        let config = for_restore(config)?;
        let secrets = secrets_with(&source.keys, &config)?;
        let files = || {
            server
                .configured_directories()
                .map(|directory| directory.join(ORDER_FILE))
        };
        if self.point.is_some() {
            for file in files() {
                let written = atomic_file::write(&file, 0o600, serde_json::to_vec(self)?);
                written.with_context(|| format!("cannot write {}", file.display()))?;
            }
            new_directories(&config).make_room(&self.folder, is_of_store)?;
        }
        let runtime = config.node.runtime().context("start the runtime")?;
        let restored = runtime.block_on(Box::pin(async {
            into_directories(&config, &self.added, &secrets, &source, Tasks::new()).await
        }));
        runtime.shutdown_timeout(shutdown::EXIT_TIMEOUT);
        let missing_blobs = restored?;
        for file in files().filter(|file| file.exists()) {
            fs::remove_file(file)?;
        }
        Ok(missing_blobs)
    }
}

/// Returns secrets that have these master keys, and that write no key file.
fn secrets_with(ring: &KeyRing, config: &Config) -> Result<Secrets> {
    let lines: Vec<_> = ring
        .keys()
        .iter()
        .map(|key| key.to_text().expose().clone())
        .collect();
    let environment = Environment::from_pairs(&[("CAIRN_MASTER_KEY", lines.join("\n").as_str())]);
    // Nothing listens, so the root keys do not matter.
    let root = RootKeys::of_dev(config, &environment, &Aliases::default())?;
    Secrets::configured(root, config, &environment)
}
