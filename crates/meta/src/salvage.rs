//! Rebuilds a damaged node from its own files, when no other nodes are available to restore its data.
//!
//! All work is done on a draft copy in a subdirectory. The node's files change only in `Salvage::install`,
//! which keeps the originals.

pub(crate) mod bit_repair;
mod group;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cairn_types::id::{GroupId, NodeId};
use cairn_types::namespace::{Query, RootQuery, RootView, View};
use cairn_types::time::Timestamp;

use crate::backup::replay::open_tables;
use crate::database::{Database, OpenMode, Resources};
use crate::label::{self, ClusterIdentity, Label, LabelError};
use crate::space::Space;
use crate::state::{ReadCounters, Tables};
use crate::{damage, restore, watermark};

/// Subdirectory of the draft.
const DRAFT: &str = "salvage";

/// File in a draft whose installation has begun.
const INSTALLING_FILE: &str = "INSTALLING";

/// Files of a node, in the order of their installation. The label is last, so a node with a label is complete.
const INSTALLED_NAMES: [&str; 3] = ["db", watermark::FILE, label::FILE];

/// Rebuilt node that is not in use yet. Dropping this value before `install` removes the draft.
#[derive(Debug)]
pub struct Salvage {
    dir: PathBuf,
    report: SalvageReport,
    draft: Scratch,
    _lock: Option<File>,
}

/// Directory that is removed with its contents when this value is dropped.
#[derive(Debug)]
pub(crate) struct Scratch {
    path: PathBuf,
    /// Whether the directory holds files that are needed, so that it must stay.
    is_kept: bool,
}

/// Differences between a rebuilt node and the node before the damage.
#[derive(Debug, Clone, Default)]
pub struct SalvageReport {
    /// File and offset of each flipped bit that was corrected.
    pub corrected_bits: Vec<(PathBuf, usize)>,
    /// Number of log entries whose changes are lost. These are always the newest entries of their groups.
    pub lost_changes: u64,
    /// Whether more entries may be missing, because both the watermark and the write-ahead log are damaged.
    pub is_loss_unknown: bool,
    /// Damage that remains in the tables: the first read error of each affected group.
    pub remaining_damage: Vec<String>,
    /// Whether the node had other voters. The rebuilt node is the only voter.
    pub had_other_voters: bool,
    /// Voters that the root group had.
    pub voters: BTreeSet<NodeId>,
    /// Whether damaged tables were rebuilt from the log.
    pub has_rebuilt_tables: bool,
}

impl SalvageReport {
    /// Whether the node lacks changes that it once had.
    pub const fn has_lost_changes(&self) -> bool {
        self.is_loss_unknown || self.lost_changes > 0
    }

    /// Whether the database had any damage, even such that is mended.
    pub(crate) const fn has_found_damage(&self) -> bool {
        self.has_lost_changes()
            || self.has_rebuilt_tables
            || !self.corrected_bits.is_empty()
            || !self.remaining_damage.is_empty()
    }
}

impl Salvage {
    /// Rebuilds the node in `dir` as a draft. First completes an installation that was interrupted. Blocks while it
    /// reads all of the node's data.
    ///
    /// # Errors
    /// When the node runs, a file cannot be accessed, or the damage keeps the database from opening.
    pub fn prepare(dir: &Path) -> io::Result<Self> {
        complete_installation(dir)?;
        if !dir.join("db").join("CURRENT").try_exists()? {
            return Err(io::Error::other("the directory has no file db/CURRENT"));
        }
        let mut salvage = Self::empty(dir)?;
        let draft = dir.join(DRAFT);
        salvage.copy_database(&draft.join("db"))?;
        salvage.rebuild(&draft)?;
        Ok(salvage)
    }

    /// Whether an interrupted `install` has left the node in `dir` without a label. Blocks.
    ///
    /// # Errors
    /// When the directory cannot be read.
    pub fn is_half_installed(dir: &Path) -> io::Result<bool> {
        let has_begun = dir.join(DRAFT).join(INSTALLING_FILE).try_exists()?;
        Ok(has_begun && !dir.join(label::FILE).try_exists()?)
    }

    /// Locks the node in `dir`, if there is one, and creates an empty draft. Blocks.
    pub(crate) fn empty(dir: &Path) -> io::Result<Self> {
        let lock = damage::lock(dir)?;
        Ok(Self {
            dir: dir.to_owned(),
            report: SalvageReport::default(),
            draft: Scratch::create(dir.join(DRAFT))?,
            _lock: lock,
        })
    }

    pub(crate) fn draft_dir(&self) -> &Path {
        self.draft.path()
    }

    /// Returns what was corrected and what is missing.
    pub fn report(&self) -> &SalvageReport {
        &self.report
    }

    /// Makes the draft begin a new history of the store, as a restore does, for a node that may have gone back in
    /// time. Blocks.
    ///
    /// # Errors
    /// When the draft cannot be read or written.
    pub fn begin_history(&self, now: Timestamp) -> io::Result<()> {
        let label = Label::read(self.draft_dir()).map_err(io::Error::other)?;
        let cluster = label.and_then(|label| label.cluster);
        let cluster = cluster.ok_or_else(|| io::Error::other("the node has no cluster"))?;
        let groups = open_tables(self.draft_dir(), cluster.data_groups, Resources::default())?;
        let root = groups.first().ok_or(io::ErrorKind::NotFound)?;
        let former = Timestamp::from_millis(restore::history_ms(root)?);
        restore::begin_history(root, "salvaged", now.max(former).plus_millis(1))?;
        Ok(root.database().sync()?)
    }

    /// Puts the rebuilt node into use. Returns the subdirectory that has the original files. Blocks.
    ///
    /// # Errors
    /// When a file cannot be moved.
    pub fn install(mut self) -> io::Result<PathBuf> {
        self.draft.is_kept = true;
        File::create(self.draft_dir().join(INSTALLING_FILE))?;
        File::open(self.draft_dir())?.sync_all()?;
        let aside = damage::set_aside(&self.dir)?;
        damage::move_files(self.draft_dir(), &self.dir, &INSTALLED_NAMES)?;
        self.draft.is_kept = false;
        if let Some(reason) = self.report.remaining_damage.first() {
            damage::record(&self.dir, reason);
        }
        Ok(aside)
    }

    fn copy_database(&mut self, target: &Path) -> io::Result<()> {
        fs::create_dir_all(target)?;
        for file in fs::read_dir(self.dir.join("db"))? {
            let file = file?;
            let from = file.path();
            let to = target.join(file.file_name());
            let name = file.file_name().to_string_lossy().into_owned();
            let extension = from.extension().unwrap_or_default();
            if extension == "sst" || extension == "blob" {
                // Hard links are safe here, because RocksDB never modifies these files.
                fs::hard_link(&from, &to).or_else(|_| fs::copy(&from, &to).map(drop))?;
            } else if extension == "log" || name.starts_with("MANIFEST-") {
                let mut bytes = fs::read(&from)?;
                for offset in bit_repair::repair(&mut bytes) {
                    self.report.corrected_bits.push((from.clone(), offset));
                }
                fs::write(&to, bytes)?;
            } else if name == "CURRENT" {
                fs::copy(&from, &to)?;
            } else {
                continue;
            }
            File::open(&to)?.sync_all()?;
        }
        Ok(())
    }

    fn rebuild(&mut self, draft: &Path) -> io::Result<()> {
        let durable = watermark::read(&self.dir).ok();
        let space = Arc::new(Space::open(draft, 1)?);
        // Marking the draft as damaged makes the database open with compactions paused. They would fail on
        // damaged files.
        damage::record(draft, "");
        let open = |mode| Database::open(&draft.join("db"), None, Arc::clone(&space), mode);
        let opened = open(OpenMode::WholeLog).or_else(|_| {
            self.report.is_loss_unknown = durable.is_none();
            open(OpenMode::CutLog)
        });
        let database = opened.map_err(io::Error::other)?;
        let (node, mut cluster) = match Label::read(&self.dir) {
            Ok(Some(Label {
                node,
                cluster: Some(cluster),
            })) => (node, cluster),
            Ok(_) | Err(LabelError::Damaged { .. }) => stored_identity(&database)?,
            Err(error) => return Err(io::Error::other(error)),
        };
        database.make_groups(cluster.data_groups)?;
        let mut durable = durable.unwrap_or_default();
        cluster.data_groups = group::rebuild_all(
            &database,
            cluster.data_groups,
            node,
            &mut durable,
            &mut self.report,
        )?;
        database.sync()?;
        database.drop_log()?;
        watermark::create(draft, &durable)?;
        // Reports damaged files under their original paths, because the draft's paths are temporary.
        let draft_text = draft.to_string_lossy();
        let dir_text = self.dir.to_string_lossy();
        for reason in &mut self.report.remaining_damage {
            *reason = reason.replace(&*draft_text, &dir_text);
        }
        let cluster = Some(cluster);
        Label { node, cluster }
            .write(draft)
            .map_err(io::Error::other)
    }
}

impl Scratch {
    /// Creates an empty directory, in place of one that an interrupted attempt has left. Blocks.
    pub(crate) fn create(path: PathBuf) -> io::Result<Self> {
        if path.try_exists()? {
            fs::remove_dir_all(&path)?;
        }
        fs::create_dir(&path)?;
        let is_kept = false;
        Ok(Self { path, is_kept })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if !self.is_kept {
            // If this fails, the next attempt removes the directory.
            let _ = fs::remove_dir_all(&self.path);
        }
    }
}

/// Moves the rest of a draft into place, if an interrupted `Salvage::install` has left the node without a label. The
/// draft may be all that is left of the newest changes. Blocks.
fn complete_installation(dir: &Path) -> io::Result<()> {
    let draft = dir.join(DRAFT);
    if !Salvage::is_half_installed(dir)? {
        return Ok(());
    }
    if draft.join("db").try_exists()? && dir.join("db").try_exists()? {
        damage::set_aside(dir)?;
    }
    damage::move_files(&draft, dir, &INSTALLED_NAMES)
}

/// Reconstructs a lost label from the root group's tables. Fails unless the group has exactly one member,
/// because otherwise this node's id cannot be determined.
fn stored_identity(database: &Arc<Database>) -> io::Result<(NodeId, ClusterIdentity)> {
    database.make_groups(GroupId::ROOT.get())?;
    let root = Tables::recover(
        GroupId::ROOT.get(),
        Arc::clone(database),
        ReadCounters::default(),
    )?;
    let members: Vec<u64> = root
        .applied()
        .membership
        .nodes()
        .map(|(node, _)| *node)
        .collect();
    let view = cairn_catalog::query(
        &root.latest(),
        GroupId::ROOT,
        &Query::Root(RootQuery::Cluster),
    );
    match (members.as_slice(), view.map_err(io::Error::other)?) {
        ([node], Ok(View::Root(RootView::Cluster(Some(info))))) => {
            let cluster = ClusterIdentity {
                id: info.cluster,
                data_groups: info.data_group_count,
            };
            Ok((NodeId::new(*node), cluster))
        }
        _ => Err(io::Error::other(
            "the label NODE is lost, so the node's id is unknown: salvage another copy",
        )),
    }
}
