//! Storage below a directory. A device number does not identify it: subvolumes, datasets, partitions and logical
//! volumes each have their own.

mod devices;

use std::collections::BTreeSet;
use std::fs;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use cairn_types::cluster::{Device, DiskSite};
use serde::{Deserialize, Serialize};

/// Maximum number of stacked devices that are followed, such as a logical volume on an encrypted RAID.
const DEPTH_MAX: usize = 16;

/// File system and disks of a directory, as far as Linux shows them to this process.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Medium {
    /// Device number of the directory.
    pub file_system: Option<u64>,
    /// Name of the btrfs file system or ZFS pool, whose free space all its subvolumes or datasets share.
    pub volume: Option<String>,
    /// Kernel names of the whole disks, such as `sda`; empty if they are unknown. A loop device counts as a disk.
    pub disks: Vec<String>,
}

/// Line of `/proc/self/mountinfo`.
#[derive(Debug)]
struct Mount<'a> {
    /// Device number as `major:minor`. All subvolumes of a btrfs have the same here.
    number: &'a str,
    kind: &'a str,
    source: &'a str,
}

/// Read access to `/sys` and `/dev`.
trait DeviceFiles {
    /// Returns the path without links; `None` if it does not exist.
    fn resolve(&self, path: &Path) -> Option<PathBuf>;
    /// Returns the paths of the entries of a directory; none if it does not exist.
    fn entries(&self, path: &Path) -> Vec<PathBuf>;
    /// Returns the content of a file; `None` if it cannot be read.
    fn text(&self, path: &Path) -> Option<String>;
}

struct LocalFiles;

impl Medium {
    /// Looks up the medium of a path, or of its nearest ancestor if the path does not exist yet. Without `/proc` and
    /// `/sys`, only the device number is known. Blocks, also for as long as the disk hangs.
    pub fn of(path: &Path) -> Option<Self> {
        let mut ancestors = path.ancestors();
        let (path, metadata) = ancestors.find_map(|path| Some((path, fs::metadata(path).ok()?)))?;
        let described = mount_id(path).and_then(|id| {
            // Names of other mounts need not be UTF-8.
            let table = fs::read("/proc/self/mountinfo").ok()?;
            let table = String::from_utf8_lossy(&table);
            Some(Mount::find(&table, &id)?.describe(&LocalFiles))
        });
        Some(Self {
            file_system: Some(metadata.dev()),
            ..described.unwrap_or_default()
        })
    }

    /// Describes as many of the whole disks as a [`DiskSite`] can have. Blocks.
    pub fn devices(&self) -> Vec<Device> {
        let attached = LocalFiles.entries(Path::new("/sys/block"));
        let attached = attached
            .iter()
            .filter_map(|path| path.file_name()?.to_str());
        let attached: Vec<&str> = attached.collect();
        let names = self.disks.iter().take(DiskSite::MAX_DEVICES);
        names
            .map(|name| devices::describe(name, &attached, &|path| fs::read(path).ok()))
            .collect()
    }

    /// Returns whether data on one of the media takes free space from the other.
    pub fn shares_space_with(&self, other: &Self) -> bool {
        (self.file_system.is_some() && self.file_system == other.file_system)
            || (self.volume.is_some() && self.volume == other.volume)
    }

    /// Returns whether the failure of one disk or pool can affect both media.
    pub fn fails_with(&self, other: &Self) -> bool {
        self.shares_space_with(other) || self.disks.iter().any(|disk| other.disks.contains(disk))
    }

    /// Returns a number for each medium. Those that fail together, directly or through others, get the same one.
    pub fn number_physical_disks(media: &[Self]) -> Vec<usize> {
        let mut numbers: Vec<usize> = Vec::new();
        for (own, medium) in media.iter().enumerate() {
            let earlier = media.iter().zip(&numbers);
            let linked = earlier.filter(|(other, _)| other.fails_with(medium));
            let linked: BTreeSet<usize> = linked.map(|(_, number)| *number).collect();
            for number in &mut numbers {
                if linked.contains(number) {
                    *number = own;
                }
            }
            numbers.push(own);
        }
        numbers
    }
}

impl<'a> Mount<'a> {
    /// Finds a mount by its id. The format is in `proc_pid_mountinfo(5)`.
    fn find(table: &'a str, id: &str) -> Option<Self> {
        let mut lines = table.lines();
        let line = lines.find(|line| line.split(' ').next() == Some(id))?;
        let (mount, file_system) = line.split_once(" - ")?;
        let mut fields = file_system.split(' ');
        Some(Self {
            number: mount.split(' ').nth(2)?,
            kind: fields.next()?,
            source: fields.next()?,
        })
    }

    /// Returns the medium without its device number.
    fn describe(&self, files: &dyn DeviceFiles) -> Medium {
        let (volume, devices) = match self.kind {
            // Linux does not show the disks of a pool.
            "zfs" => {
                let pool = self.source.split('/').next().unwrap_or_default();
                (Some(format!("zfs {pool}")), Vec::new())
            }
            "btrfs" => {
                let devices = btrfs_devices(files, Path::new(self.source));
                (Some(format!("btrfs {}", self.number)), devices)
            }
            _ => (None, vec![Path::new("/sys/dev/block").join(self.number)]),
        };
        let mut disks = BTreeSet::new();
        for device in devices {
            add_disks(files, &device, DEPTH_MAX, &mut disks);
        }
        Medium {
            file_system: None,
            volume,
            disks: disks.into_iter().collect(),
        }
    }
}

impl DeviceFiles for LocalFiles {
    fn resolve(&self, path: &Path) -> Option<PathBuf> {
        fs::canonicalize(path).ok()
    }

    fn entries(&self, path: &Path) -> Vec<PathBuf> {
        let entries = fs::read_dir(path).into_iter().flatten().flatten();
        entries.map(|entry| entry.path()).collect()
    }

    fn text(&self, path: &Path) -> Option<String> {
        fs::read_to_string(path).ok()
    }
}

/// Returns the id of the mount that a path leads to. Comparing paths would miss mounts that hide others.
fn mount_id(path: &Path) -> Option<String> {
    let file = fs::File::open(path).ok()?;
    let info = fs::read_to_string(format!("/proc/self/fdinfo/{}", file.as_raw_fd())).ok()?;
    let id = info.lines().find_map(|line| line.strip_prefix("mnt_id:"))?;
    Some(id.trim().to_owned())
}

/// Returns the paths in `/sys` of all devices of the btrfs that was mounted from the device file `source`.
fn btrfs_devices(files: &dyn DeviceFiles, source: &Path) -> Vec<PathBuf> {
    // Containers and units with `PrivateDevices` have no device files.
    let source = files.resolve(source).unwrap_or_else(|| source.to_owned());
    let is_source = |device: &PathBuf| match source.strip_prefix("/dev/mapper") {
        Ok(name) => files
            .text(&device.join("dm/name"))
            .is_some_and(|mapped| Path::new(mapped.trim_end()) == name),
        Err(_) => device.file_name() == source.file_name(),
    };
    let file_systems = files.entries(Path::new("/sys/fs/btrfs")).into_iter();
    let mut devices = file_systems.map(|one| files.entries(&one.join("devices")));
    let found = devices.find(|all| all.iter().any(is_source));
    found.unwrap_or_default()
}

/// Adds the names of the whole disks below a device in `/sys`.
fn add_disks(files: &dyn DeviceFiles, device: &Path, depth: usize, disks: &mut BTreeSet<String>) {
    let Some(mut device) = files.resolve(device).filter(|_| depth > 0) else {
        return;
    };
    if files.resolve(&device.join("partition")).is_some() {
        device.pop();
    }
    let lower = files.entries(&device.join("slaves"));
    if lower.is_empty() {
        let name = device.file_name();
        disks.extend(name.map(|name| name.to_string_lossy().into_owned()));
    }
    for device in lower {
        add_disks(files, &device, depth - 1, disks);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOUNTS: &str = "\
1 0 8:1 / /a rw shared:1 - ext4 /dev/sda1 rw
2 0 8:2 / /b\\040-\\040c rw - xfs /dev/sda2 rw
3 0 8:16 / /whole rw - xfs /dev/sdb rw
4 0 253:0 / /logical rw - ext4 /dev/mapper/vg-a rw
5 0 9:1 / /raid-partition rw - ext4 /dev/md0p1 rw
6 0 0:40 /one /one rw - btrfs /dev/mapper/secret rw,subvol=/one
7 0 0:40 /two /two rw - btrfs /dev/mapper/secret rw,subvol=/two
8 0 0:50 / /tank/a rw - zfs tank/a rw
9 0 0:51 / /tank rw - zfs tank rw
10 0 0:52 / /tank2 rw - zfs tank2/a rw
11 0 7:0 / /loop rw - ext4 /dev/loop0 rw
12 0 0:60 / /memory rw - tmpfs tmpfs rw
13 0 8:99 / /hidden rw - ext4 /dev/root rw";

    /// Each path of a machine, with its target if it is a link, or with its content.
    const FILES: [(&str, &str); 19] = [
        ("/sys/dev/block/8:1", "/block/sda/sda1"),
        ("/sys/dev/block/8:2", "/block/sda/sda2"),
        ("/sys/dev/block/8:16", "/block/sdb"),
        ("/sys/dev/block/253:0", "/block/dm-0"),
        ("/sys/dev/block/9:1", "/block/md0/md0p1"),
        ("/sys/dev/block/7:0", "/block/loop0"),
        ("/block/sda/sda1/partition", ""),
        ("/block/sda/sda2/partition", ""),
        ("/block/sda/sda3/partition", ""),
        ("/block/md0/md0p1/partition", ""),
        ("/block/dm-0/slaves/md1", "/block/md1"),
        ("/block/md1/slaves/sda3", "/block/sda/sda3"),
        ("/block/md0/slaves/sdc", "/block/sdc"),
        ("/block/md0/slaves/sdd", "/block/sdd"),
        ("/sys/fs/btrfs/id/devices/dm-1/dm/name", "secret\n"),
        ("/block/dm-1/slaves/sde", "/block/sde"),
        ("/sys/fs/btrfs/id", ""),
        ("/sys/fs/btrfs/id/devices/dm-1", "/block/dm-1"),
        ("/sys/fs/btrfs/id/devices/sdf", "/block/sdf"),
    ];

    struct ListedFiles;

    impl DeviceFiles for ListedFiles {
        fn resolve(&self, path: &Path) -> Option<PathBuf> {
            let (own, target) = FILES.iter().find(|one| Path::new(one.0) == path)?;
            Some(if target.is_empty() { own } else { target }.into())
        }

        fn entries(&self, path: &Path) -> Vec<PathBuf> {
            let all = FILES.iter().map(|one| PathBuf::from(one.0));
            all.filter(|one| one.parent() == Some(path)).collect()
        }

        fn text(&self, path: &Path) -> Option<String> {
            Some(self.resolve(path)?.to_str()?.to_owned())
        }
    }

    fn medium(id: u64) -> Medium {
        let mount = Mount::find(MOUNTS, &id.to_string()).unwrap();
        Medium {
            file_system: Some(id),
            ..mount.describe(&ListedFiles)
        }
    }

    #[test]
    fn mounts_are_resolved_to_whole_disks() {
        for (id, disks) in [
            (1, "sda"),
            (2, "sda"),
            (3, "sdb"),
            (4, "sda"),
            (5, "sdc sdd"),
            (6, "sde sdf"),
            (8, ""),
            (11, "loop0"),
            (12, ""),
            (13, ""),
        ] {
            assert_eq!(medium(id).disks.join(" "), disks, "{id}");
        }
    }

    #[test]
    fn medium_on_two_disks_links_the_media_of_both() {
        let media = [&["a"][..], &["b"], &["c"], &["a", "c"], &[], &[]].map(|disks| Medium {
            disks: disks.iter().map(|&disk| disk.to_owned()).collect(),
            ..Medium::default()
        });
        assert_eq!(Medium::number_physical_disks(&media), [3, 1, 3, 3, 4, 5]);
    }

    #[test]
    fn partitions_fail_together_and_subvolumes_also_share_their_space() {
        for (one, other, shares_space, fails_together) in [
            (1, 2, false, true),
            (1, 4, false, true),
            (1, 3, false, false),
            (6, 7, true, true),
            (8, 9, true, true),
            (8, 10, false, false),
            (12, 12, true, true),
            (12, 13, false, false),
        ] {
            let a = medium(one);
            let b = medium(other);
            assert_eq!(
                (a.shares_space_with(&b), a.fails_with(&b)),
                (shares_space, fails_together),
                "{one} and {other}"
            );
        }
    }
}
