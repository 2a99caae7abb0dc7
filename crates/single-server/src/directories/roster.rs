//! The roster: the directories of a single server, and which copies of its metadata are up to date.
//!
//! Each directory has a copy, and the newest of one history counts. The witness is one more copy, in the state directory.
//! If only half of the directories are present, it shows whether the other half has been used without them.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use cairn_runtime::atomic_file;
use cairn_types::id::{DiskId, NodeId};
use rustix::fs::{Mode, OFlags};
use serde::{Deserialize, Serialize, Serializer};

use super::histories::Fork;
use super::lineage::{Lineage, Revision};
use super::origin::Inode;

/// Name of the file in each directory.
pub(super) const FILE: &str = "cairn-directories.json";

/// Subdirectory of the state directory with one witness for each store.
const WITNESSES: &str = "stores";

/// Content of `cairn-directories.json`. Earlier releases stored only the list of directories.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Roster {
    pub(crate) cluster: String,
    /// Number that is raised when an operator accepts outdated replicas. Replicas of an earlier era have another history.
    pub(crate) era: u64,
    /// Number that each change of the roster raises.
    pub(crate) generation: u64,
    /// Random id of the witness that receives all changes; 0 if there is none.
    pub(crate) witness: u64,
    /// Whether the store has been started with root keys that are not well known.
    pub(crate) has_own_keys: bool,
    /// Ids of replicas. Half of the voters have all changes only if one of them is listed here.
    pub(crate) holders: BTreeSet<u64>,
    pub(crate) directories: Vec<Directory>,
    pub(crate) lineage: Lineage,
    /// Eras of the rosters without revisions that an operator has given up.
    pub(crate) given_up_eras: BTreeSet<u64>,
    /// Reason for a new history that the metadata does not record yet.
    pub(crate) due_history: Option<NewHistory>,
    /// Whether a recovery has given up changes, and has yet to switch the collector off.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) must_stop_collector: bool,
    /// Whether the last revision is that of a stop, so that the directories have had no changes since.
    pub(crate) is_stopped: bool,
    /// Inode by which the state directory differs from its copies. Only the witness has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) state_inode: Option<Inode>,
}

/// Reason for a new history that the directories show.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum NewHistory {
    AcceptedOutdated,
    Copied,
    PutBack,
}

/// Entry of the roster for one directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Directory {
    #[serde(serialize_with = "lossy")]
    pub(crate) path: PathBuf,
    /// Id of the directory's disk.
    pub(crate) disk: Option<String>,
    /// Node id of the directory's metadata replica.
    pub(crate) replica: Option<u64>,
    /// Whether the directory is one of `serve.meta_directories`, and so has no disk.
    pub(crate) is_for_metadata: bool,
    /// Whether the directory was added to the running server, and is used although no setting names it.
    pub(crate) is_added: bool,
    /// Whether the directory's disk was removed, and is not used although a setting names it.
    pub(crate) is_removed: bool,
    /// Inode by which the directory differs from its copies.
    pub(crate) inode: Option<Inode>,
    /// Last revision that the directory is known to have stored.
    #[serde(rename = "step")]
    pub(crate) revision: Option<Revision>,
    #[serde(skip)]
    pub(crate) presence: Presence,
}

/// State of a directory in the running server, which is not stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Presence {
    /// The server was started without the directory, and does not wait for it.
    #[default]
    GivenUp,
    /// The server was started without the directory. Its disk counts as missing, but its path is not used.
    Omitted,
    /// The path does not lead to the directory's contents. Nothing may be written there.
    Missing,
    /// The medium did not respond at the start. Nothing may be written there, and any access to the path may block.
    Unresponsive,
    /// The directory holds another history of the store. Only its roster and its labels may be read.
    Diverged(Fork),
    /// The server can use the directory.
    Present,
}

impl Roster {
    /// Reads the copy in a directory; `None` if it is missing or damaged. Blocks.
    pub(super) fn read(directory: &Path) -> Option<Self> {
        Self::read_file(&directory.join(FILE))
    }

    /// Reads the witness of this roster, if the state directory has it. Blocks.
    pub(super) fn read_witness(&self, state: &Path) -> Option<Self> {
        Self::read_file(&self.witness_file(state)).filter(|witness| witness.witness == self.witness)
    }

    /// Returns the entry of a medium, wherever it is mounted.
    pub(super) fn entry_of(&self, found: &Directory) -> Option<&Directory> {
        let mut listed = self.directories.iter();
        listed.find(|listed| listed.is_same_as(found))
    }

    /// Records that an operator has given up the changes that only `other` has.
    pub(super) fn give_up(&mut self, other: &Self) {
        self.lineage.give_up(&other.lineage);
        if !other.lineage.is_settled() {
            self.given_up_eras.insert(other.era);
        }
    }

    /// Whether an operator has given up the changes that only `other` has.
    pub(super) fn has_given_up(&self, other: &Self) -> bool {
        self.lineage.has_given_up(&other.lineage)
            || (!other.lineage.is_settled() && self.given_up_eras.contains(&other.era))
    }

    /// Reads the witnesses of all stores. Blocks.
    pub(super) fn all_witnesses(state: &Path) -> impl Iterator<Item = Self> {
        let files = fs::read_dir(state.join(WITNESSES)).into_iter().flatten();
        files
            .flatten()
            .filter_map(|file| Self::read_file(&file.path()))
    }

    /// Stores the copy in a directory durably. Blocks.
    pub(super) fn write(&self, directory: &Path) -> io::Result<()> {
        atomic_file::write(&directory.join(FILE), 0o644, self.encode())
    }

    /// Stores the witness durably, or else removes it. Returns the reason why it is not stored. Blocks.
    ///
    /// # Errors
    /// When an outdated witness remains.
    pub(super) fn write_witness(&self, state: &Path) -> io::Result<Option<io::Error>> {
        let file = self.witness_file(state);
        let created = DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(state.join(WITNESSES));
        let witness = Self {
            state_inode: Inode::at(state),
            ..self.clone()
        };
        let written = created.and_then(|()| atomic_file::write(&file, 0o600, witness.encode()));
        if written.is_err() && file.exists() {
            fs::remove_file(file)?;
            fs::File::open(state.join(WITNESSES))?.sync_all()?;
        }
        Ok(written.err())
    }

    /// Removes the witness, if the state directory has one. Blocks.
    pub(crate) fn remove_witness(&self, state: &Path) -> io::Result<()> {
        match fs::remove_file(self.witness_file(state)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).expect("a roster has only strings for keys")
    }

    /// Returns the file of the witness. A copy of a store leaves the file of its original alone. Blocks.
    fn witness_file(&self, state: &Path) -> PathBuf {
        let folder = state.join(WITNESSES);
        let cluster = &self.cluster;
        let plain = folder.join(format!("{cluster}.json"));
        let own = folder.join(format!("{cluster}-{}.json", self.witness));
        let is_taken = Self::read_file(&plain).is_some_and(|other| other.witness != self.witness);
        if is_taken || own.exists() { own } else { plain }
    }

    fn read_file(file: &Path) -> Option<Self> {
        let content = fs::read(file).ok()?;
        let list = serde_json::from_slice(&content).map(|directories| Self {
            directories,
            ..Self::default()
        });
        list.or_else(|_| serde_json::from_slice(&content)).ok()
    }
}

impl Directory {
    pub(crate) fn disk_path(&self) -> PathBuf {
        self.path.join(super::DISK)
    }

    pub(crate) fn meta_path(&self) -> PathBuf {
        self.path.join("meta")
    }

    pub(crate) fn disk_id(&self) -> Option<DiskId> {
        DiskId::parse(self.disk.as_ref()?).ok()
    }

    pub(crate) fn is_present(&self) -> bool {
        self.presence == Presence::Present
    }

    /// Whether the start may access the path: it does not block, and belongs to this history.
    pub(crate) fn responds(&self) -> bool {
        matches!(self.presence, Presence::Present | Presence::Missing)
    }

    /// Whether the path is among those of the running server.
    pub(crate) fn is_watched(&self) -> bool {
        !matches!(self.presence, Presence::GivenUp | Presence::Omitted)
    }

    /// Whether the server uses the directory, or waits for it.
    pub(crate) fn is_expected(&self) -> bool {
        self.presence != Presence::GivenUp && !self.is_removed
    }

    /// Whether the directory is known to hold a disk whose label is gone. Blocks.
    pub(crate) fn has_lost_label(&self) -> bool {
        let label = self.disk_path().join(cairn_storage::label::FILE_NAME);
        self.disk.is_some() && matches!(label.try_exists(), Ok(false))
    }

    /// Whether the directory is known to hold a disk or a replica.
    pub(crate) fn has_label(&self) -> bool {
        self.disk.is_some() || self.replica.is_some()
    }

    /// Returns once the medium has finished or refused a write, which leaves no trace. Blocks.
    pub(super) fn wait_for_medium(&self) {
        let flags = OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC;
        if let Ok(file) = rustix::fs::open(&self.path, flags, Mode::RUSR) {
            // An error is a response too, and is reported when the disk or the replica is opened.
            let _ = rustix::fs::fsync(file);
        }
    }

    /// Whether `other` describes the same medium as this entry, wherever it is mounted.
    pub(crate) fn is_same_as(&self, other: &Self) -> bool {
        (self.disk.is_some() && self.disk == other.disk)
            || (self.replica.is_some() && self.replica == other.replica)
    }

    /// Returns this directory with the ids that its labels have now; `None` if a label cannot be read. Blocks.
    pub(crate) fn read_again(&self) -> Option<Self> {
        let disk = cairn_storage::identify(&self.disk_path()).ok()?;
        Some(Self {
            disk: disk.map(|(_, _, disk)| disk.to_string()),
            replica: cairn_meta::node_of(&self.meta_path())
                .ok()?
                .map(NodeId::get),
            inode: Inode::of(self),
            ..self.clone()
        })
    }
}

fn lossy<S: Serializer>(path: &Path, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&path.to_string_lossy())
}
