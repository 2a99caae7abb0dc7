//! Collects the facts about a stopped server. Its only change is to complete an interrupted installation of
//! metadata, which a dry run refuses. All functions block.

use std::collections::BTreeSet;
use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail, ensure};
use cairn_backup::restore::{StoppedServer, are_enough_disks};
use cairn_census::backup_places::{BackupPlaces, LAST_POINT_RECORD, PLACES_RECORD};
use cairn_census::restore::{PLAN_RECORD, ReplacedStore, RestorePlan};
use cairn_cli::operator::block_on;
use cairn_config::store_wide::{KEEP, RETENTION};
use cairn_config::{Keep, Period};
use cairn_crypto::{KeyRing, MasterKey};
use cairn_meta::{BackupError, DatabaseError, ReplicaSurvey, Salvage};
use cairn_runtime::error_chain;
use cairn_runtime::io_fault::IoFault;
use cairn_types::id::{ClusterId, DiskId};

use super::choice::{self, Wishes};
use super::facts::{
    Backup, CopyHealth, DirectoryFacts, DirectoryState, Facts, Lookup, MetadataCopy, MetadataState,
    StoreContents,
};
use super::keys::MasterKeys;
use super::new_disks::is_new_disk;
use super::place::Place;
use super::restoring;
use super::server::Server;
use crate::directories::{
    Directories, Directory, HistorySide, Presence, find_histories, has_entries,
};
use crate::service::checks::shared_disk;

/// Facts, with what a way needs to act on them.
pub(super) struct Examination {
    pub(super) facts: Facts,
    pub(super) keys: MasterKeys,
    pub(super) place: Place,
    /// Backups and retention according to the newest readable copy of the metadata.
    pub(super) replaced: ReplacedStore,
    /// Present directories of the history to keep.
    pub(super) present: Vec<PathBuf>,
    /// Locked disks, so that no server starts between the examination and the change; `None` if no disk is left.
    pub(super) stopped: Option<StoppedServer>,
    /// Store that the directories belong to.
    pub(super) cluster: Option<ClusterId>,
}

impl Examination {
    /// Examines the server. `refusal` is the message of a start that has failed after an earlier examination.
    pub(super) fn make(
        server: &Server<'_>,
        wishes: &Wishes,
        refusal: Option<String>,
    ) -> Result<Self> {
        cairn_startup::system::open_files::raise();
        let config = &server.config;
        let mut this = Self {
            facts: Facts {
                refusal,
                ..Facts::default()
            },
            keys: MasterKeys::find(server, config.data_directories()),
            place: Place::named(server)?,
            replaced: ReplacedStore::default(),
            present: Vec::new(),
            stopped: None,
            cluster: None,
        };
        if restoring::is_under_way(server) {
            this.facts.contents = StoreContents::UnfinishedRestore;
            this.facts.restore_until_ms = restoring::until_ms(server);
            this.facts.directories = describe_directories(server, &restoring::directories(server));
        } else if let Some(histories) = find_histories(config)? {
            this.facts.contents = StoreContents::Store;
            let directories = this.choose_history(server, histories, wishes)?;
            this.read_store(server, &directories)?;
        } else {
            let describe = |path: &PathBuf| Directory {
                path: path.clone(),
                ..Directory::default()
            };
            let absent: Vec<_> = server.configured_directories().map(describe).collect();
            this.facts.directories = describe_directories(server, &absent);
        }
        this.facts.key_target = this.keys.replacement.as_ref().map(|(file, _)| file.clone());
        if choice::needs_backup(&this.facts, wishes) {
            this.facts.backup = this.find_backup(server);
            this.facts.shared_disk = shared_disk(config.data_directories());
        }
        Ok(this)
    }

    /// Returns the directories as a start would see them that keeps the best history, or the operator's.
    fn choose_history(
        &mut self,
        server: &Server<'_>,
        mut histories: Vec<HistorySide>,
        wishes: &Wishes,
    ) -> Result<Directories> {
        choice::rank_histories(&mut histories);
        let best = histories.first().map(|side| side.path.clone());
        let kept = wishes.kept.as_ref().or(best.as_ref());
        let directories =
            Directories::discover_keeping(&server.config, kept.map(PathBuf::as_path))?;
        self.present = directories
            .of_own_history()
            .map(|one| one.path.clone())
            .collect();
        if let Some(kept) = wishes
            .kept
            .as_ref()
            .filter(|kept| !self.present.contains(kept))
        {
            bail!(
                "--keep names {}, which has no files of this store",
                kept.display()
            );
        }
        if histories.len() > 1 {
            histories.sort_by_key(|side| !self.present.contains(&side.path));
            self.facts.histories = histories;
        }
        Ok(directories)
    }

    fn read_store(&mut self, server: &Server<'_>, directories: &Directories) -> Result<()> {
        let mut expected: Vec<_> = directories.expected().cloned().collect();
        for directory in &mut expected {
            if let Some(new) = directories.new_path_for(directory) {
                directory.path = new.to_owned();
            }
        }
        self.facts.directories = describe_directories(server, &expected);
        let responsive = directories.responsive().map(Directory::disk_path);
        let labels: Vec<_> = responsive
            .filter_map(|disk| cairn_storage::identify(&disk).ok()?)
            .collect();
        let disks: BTreeSet<_> = labels.iter().map(|(_, _, disk)| *disk).collect();
        self.cluster = labels.first().map(|(cluster, ..)| *cluster);
        if !labels.is_empty() {
            self.stopped = Some(StoppedServer::lock(&self.present, |_| Ok(()))?);
        }
        self.keys = MasterKeys::find(
            server,
            &[server.config.data_directories(), &self.present].concat(),
        );
        if server.arguments.dry_run {
            check_installed(&self.present)?;
        }
        self.read_copies(&disks)?;
        let voters = self.facts.intact_voters();
        let running: BTreeSet<_> = voters.iter().map(|copy| copy.node).collect();
        let count = self.facts.voter_count();
        self.facts.is_doubted = count > 0
            && 2 * running.len() >= count
            && directories.doubts(&running, 2 * running.len() == count);
        self.read_disks(&disks)
    }

    /// Reads each copy of the metadata. The newest one completes the place of the backup.
    fn read_copies(&mut self, disks: &BTreeSet<DiskId>) -> Result<()> {
        let mut stored = Vec::new();
        let mut copy_records = Vec::new();
        let names = [
            PLAN_RECORD,
            cairn_settings::RECORD,
            PLACES_RECORD,
            LAST_POINT_RECORD,
        ];
        for directory in &self.present {
            let meta = directory.join("meta");
            if !has_entries(&meta) {
                continue;
            }
            match ReplicaSurvey::take(&meta, &names) {
                Ok(survey) => {
                    let copy = describe_copy(directory, &survey, disks);
                    let settings = record(&survey, cairn_settings::RECORD);
                    stored.extend(
                        settings.map(|settings| (copy.progress(), Place::stored(settings))),
                    );
                    copy_records.push((copy.progress(), describe_store(&survey)));
                    let mut secrets = survey.sealed_secrets.iter();
                    self.facts.has_wrong_key_copy |=
                        secrets.any(|sealed| self.keys.displace_key_of(sealed));
                    self.cluster = Some(survey.topology.cluster);
                    self.facts.copies.push(copy);
                }
                Err(error) => {
                    check_machine(&error, &meta.to_string_lossy())?;
                    self.facts.unreadable.push(directory.clone());
                }
            }
        }
        let newest = copy_records
            .into_iter()
            .max_by_key(|(progress, _)| *progress);
        self.replaced = newest.map_or_default(|(_, store)| store);
        if let Some((_, place)) = stored.into_iter().max_by_key(|(progress, _)| *progress) {
            self.place = self.place.clone().or(place);
        }
        Ok(())
    }

    /// Reads the backup of the metadata on the disks, which also shows whether the master key is the right one.
    fn read_disks(&mut self, disks: &BTreeSet<DiskId>) -> Result<()> {
        let Some(stopped) = &self.stopped else {
            return Ok(());
        };
        // Any other key finds out which one is needed.
        let ring = self.keys.ring.clone();
        let ring = ring.unwrap_or_else(|| KeyRing::new(vec![MasterKey::generate()]));
        if let Some(key) = block_on(stopped.lacking_key(ring.clone()))? {
            self.facts.lacking_key = Some(key.to_string());
            return Ok(());
        }
        self.facts.on_disks = match block_on(stopped.preview(ring, self.cluster))? {
            Ok(preview) => Lookup::Found(MetadataState {
                has_enough_disks: are_enough_disks(&preview.topology, disks),
                until_ms: preview.until_ms,
                last_indexes: preview.last_indexes,
                losses: preview.losses,
                newer_blobs: preview.newer_blobs,
            }),
            Err(error) => {
                check_machine(&*error, "the backup of the metadata on the disks")?;
                Lookup::Failed(format!("{error:#}"))
            }
        };
        Ok(())
    }

    fn find_backup(&self, server: &Server<'_>) -> Lookup<Backup> {
        let Some(place) = self.place.destination.clone() else {
            return Lookup::Skipped;
        };
        let source = self
            .place
            .source(server, &self.keys, server.arguments.point.as_deref());
        match source.and_then(|source| block_on(source.preview())?) {
            Ok(point) => Lookup::Found(Backup {
                is_of_other_store: self.cluster.is_some_and(|own| own != point.cluster),
                replaced: Some(self.replaced.clone())
                    .filter(|store| store.cluster == point.cluster.to_string())
                    .unwrap_or_default(),
                place,
                point,
            }),
            Err(error) => Lookup::Failed(self.place.explain(server, &error)),
        }
    }
}

fn describe_directories(server: &Server<'_>, directories: &[Directory]) -> Vec<DirectoryFacts> {
    // A directory that hangs must not be touched.
    let responds = |directory: &&Directory| directory.presence != Presence::Unresponsive;
    let paths: Vec<_> = directories
        .iter()
        .filter(responds)
        .map(|one| one.path.as_path())
        .collect();
    let describe = |directory: &Directory| DirectoryFacts {
        path: directory.path.clone(),
        is_for_metadata: directory.is_for_metadata,
        state: if directory.is_present() {
            DirectoryState::Present
        } else if responds(&directory) && is_new_disk(&directory.path, &paths, server.arguments) {
            DirectoryState::NewDisk
        } else {
            DirectoryState::Missing
        },
    };
    directories.iter().map(describe).collect()
}

fn describe_copy(
    directory: &Path,
    survey: &ReplicaSurvey,
    disks: &BTreeSet<DiskId>,
) -> MetadataCopy {
    let salvage = &survey.salvage;
    let holes = salvage.remaining_damage.iter();
    let mut losses: Vec<_> = holes
        .map(|reason| format!("some entries stay unreadable ({reason})"))
        .collect();
    let health = if survey.is_intact {
        CopyHealth::Intact
    } else if losses.is_empty() {
        CopyHealth::Mendable
    } else {
        CopyHealth::Holed
    };
    if salvage.has_lost_changes() {
        losses.push("the copy has had later changes, which cannot be read".to_owned());
    }
    let plan =
        record(survey, PLAN_RECORD).filter(|_| survey.topology.maintenance.controls.is_quiet);
    let plan: Option<RestorePlan> = plan.and_then(|json| serde_json::from_slice(json).ok());
    MetadataCopy {
        directory: directory.to_owned(),
        node: survey.node.get(),
        voters: salvage.voters.iter().map(|node| node.get()).collect(),
        restored_ms: survey.restored_ms,
        health,
        state: MetadataState {
            until_ms: survey.until.as_millis(),
            last_indexes: survey.last_indexes.clone(),
            losses,
            has_enough_disks: are_enough_disks(&survey.topology, disks),
            newer_blobs: 0,
        },
        restored_point: plan.map(|plan| plan.point),
    }
}

fn record<'a>(survey: &'a ReplicaSurvey, name: &str) -> Option<&'a [u8]> {
    let found = survey.records.iter().find(|record| record.name == name)?;
    Some(&found.value)
}

/// Fails if reading a copy of the metadata would first move its files.
fn check_installed(directories: &[PathBuf]) -> Result<()> {
    for directory in directories {
        ensure!(
            !Salvage::is_half_installed(&directory.join("meta")).unwrap_or(false),
            "nothing was changed. A rebuild of the metadata in {} was interrupted, and a dry run cannot examine it. \
             Without --dry-run, this command first moves the rest of the rebuilt files into place",
            directory.display()
        );
    }
    Ok(())
}

/// Fails if a copy could not be read for a reason other than its damage, so that no intact copy is given up.
fn check_machine(error: &(dyn Error + 'static), copy: &str) -> Result<()> {
    let reason = error_chain(error);
    ensure!(
        !is_locked_or_full(error)
            && !IoFault::in_message(&reason).is_some_and(IoFault::spares_data),
        "cannot examine {copy}, and nothing was changed: {reason}"
    );
    Ok(())
}

/// Whether an error or one of its causes reports that another process uses the metadata, or that its disk is full.
fn is_locked_or_full(error: &(dyn Error + 'static)) -> bool {
    if let Some(error) = error.downcast_ref::<io::Error>() {
        let inner = error.get_ref();
        return error.kind() == io::ErrorKind::ResourceBusy
            || inner.is_some_and(|inner| is_locked_or_full(inner));
    }
    match (
        error.downcast_ref::<BackupError>(),
        error.downcast_ref::<DatabaseError>(),
    ) {
        (Some(BackupError::Local(inner)), _) => is_locked_or_full(inner),
        (Some(BackupError::NoRoom), _)
        | (_, Some(DatabaseError::Locked { .. } | DatabaseError::NoSpace { .. })) => true,
        _ => error.source().is_some_and(is_locked_or_full),
    }
}

/// Reads the facts about the backups that a restore of an earlier point must not lose.
fn describe_store(survey: &ReplicaSurvey) -> ReplacedStore {
    let text = |name| cairn_settings::stored_text(record(survey, cairn_settings::RECORD)?, name);
    let retention = text(RETENTION).and_then(|text| text.parse::<Period>().ok());
    let keep = text(KEEP).and_then(|text| Keep::parse(&text));
    let places = BackupPlaces::parse(
        record(survey, PLACES_RECORD),
        record(survey, LAST_POINT_RECORD),
    );
    ReplacedStore {
        cluster: survey.topology.cluster.to_string(),
        places: places.unwrap_or_default(),
        retention_ms: retention.map(|period| cairn_runtime::millis(period.get())),
        kept_periods: keep.map_or_default(|keep| [keep.daily, keep.weekly, keep.monthly]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_that_is_in_use_does_not_count_as_damaged() {
        let busy = || io::Error::new(io::ErrorKind::ResourceBusy, "any text");
        let locked = io::Error::other(DatabaseError::Locked { dir: "a".into() });
        let nested = anyhow::Error::new(BackupError::Local(busy())).context("read");
        assert!(check_machine(&busy(), "a").is_err());
        assert!(check_machine(&locked, "a").is_err());
        assert!(check_machine(&*nested, "a").is_err());
        assert!(check_machine(&io::Error::other("wrong checksum"), "a").is_ok());
    }
}
