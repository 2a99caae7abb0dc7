//! Interrupted moves of a disk's index to and from another medium.

use std::path::PathBuf;
use std::{fs, io};

use cairn_storage::disk::Disk;
use cairn_storage::disk::posix::PosixDisk;
use cairn_types::id::DiskId;
use tempfile::TempDir;

const DISK: DiskId = DiskId::new(0xd1);

/// Paths below the directory of a test, in which `@` stands for the disk's id.
type Paths = &'static [&'static str];

/// Files after a crash at each step: whole copies of the index, incomplete copies, and the folders that
/// `index-location` names.
const CRASHES: [(Paths, Paths, Paths); 12] = [
    // To the SSD: copy, rename the copy, record it, rename the original, delete it.
    (&["disk/index"], &["ssd/@-1/index.tmp"], &[]),
    (&["disk/index", "ssd/@-1/index"], &[], &[]),
    (&["disk/index", "ssd/@-1/index"], &[], &["ssd/@-1"]),
    (&["disk/index.tmp", "ssd/@-1/index"], &[], &["ssd/@-1"]),
    (&["ssd/@-1/index"], &["disk/index.tmp"], &["ssd/@-1"]),
    // Back to the disk: the last four states in reverse order, then delete the original.
    (&["disk/index"], &["ssd/@-1/index"], &[]),
    // To another SSD: copy, rename the copy, record it and delete the original.
    (&["ssd/@-1/index"], &["nvme/@-2/index.tmp"], &["ssd/@-1"]),
    (&["ssd/@-1/index", "nvme/@-2/index"], &[], &["ssd/@-1"]),
    (&["nvme/@-2/index"], &["ssd/@-1/index"], &["nvme/@-2"]),
    // At each opening: record both names, rename the folder, record the new name.
    (&["ssd/@-1/index"], &[], &["ssd/@-1", "ssd/@-2"]),
    (&["ssd/@-2/index"], &[], &["ssd/@-1", "ssd/@-2"]),
    (&["ssd/@-2/index"], &[], &["ssd/@-2"]),
];

/// Directories of a disk and of two other media.
struct Media(TempDir);

impl Media {
    fn new(whole: Paths, incomplete: Paths, recorded: Paths) -> Self {
        let media = Self(tempfile::tempdir().unwrap());
        for name in ["disk", "ssd", "nvme"] {
            fs::create_dir(media.path(name)).unwrap();
        }
        for (copies, file) in [(whole, "table"), (incomplete, "leftover")] {
            for copy in copies {
                fs::create_dir_all(media.path(copy)).unwrap();
                fs::write(media.path(copy).join(file), [0_u8]).unwrap();
            }
        }
        if !recorded.is_empty() {
            let lines: Vec<_> = recorded
                .iter()
                .map(|name| media.path(name).display().to_string())
                .collect();
            fs::write(media.path("disk/index-location"), lines.join("\n")).unwrap();
        }
        media
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name.replace('@', &DISK.to_string()))
    }

    /// Opens the disk with a value of `index_directory`, and returns the directory of its index.
    fn open(&self, setting: Option<&str>) -> io::Result<PathBuf> {
        let disk = PosixDisk::open(&self.path("disk")).unwrap();
        disk.place_index(DISK, setting.map(|name| self.path(name)).as_deref())?;
        Ok(disk.index_dir().to_owned())
    }
}

#[test]
fn newest_index_is_used_after_a_crash_at_any_step_of_a_move() {
    for crash @ (whole, incomplete, recorded) in CRASHES {
        for first in [None, Some("ssd"), Some("nvme")] {
            let media = Media::new(whole, incomplete, recorded);
            // Each run changes the index, so that the copies from the crash become outdated.
            for (run, setting) in [(0_u8, first), (1, Some("ssd")), (2, None)] {
                let case = format!("run {run} after {crash:?} and {first:?}");
                let index = media.open(setting).expect(&case);
                let place = media.path(setting.unwrap_or("disk"));
                assert!(index.starts_with(place), "{case}");
                assert_eq!(fs::read(index.join("table")).unwrap(), [run], "{case}");
                assert!(!index.join("leftover").exists(), "{case}");
                assert!(!media.path("disk/index.tmp").exists(), "{case}");
                fs::write(index.join("table"), [run + 1]).unwrap();
            }
            assert_eq!(fs::read_dir(media.path("ssd")).unwrap().count(), 0);
        }
    }
}

#[test]
fn moves_that_keep_stopping_leave_the_original_and_do_not_fill_the_ssd() {
    let media = Media::new(&["disk/index"], &[], &[]);
    // A directory of this name stops a move when it records the new place.
    let obstacle = media.path("disk/index-location.tmp");
    fs::create_dir(&obstacle).unwrap();
    for _ in 0..3 {
        media.open(Some("ssd")).unwrap_err();
        assert_eq!(fs::read_dir(media.path("ssd")).unwrap().count(), 1);
    }

    fs::remove_dir(obstacle).unwrap();
    let index = media.open(Some("ssd")).unwrap();
    assert_eq!(fs::read(index.join("table")).unwrap(), [0_u8]);
}
