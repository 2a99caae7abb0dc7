//! Small file system that a test can fill. It is mounted in a namespace of its own, so it needs no root
//! access and disappears with the test process.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::fs::{FallocateFlags, fallocate, statvfs};

use crate::scratch::Scratch;

const FILLER: &str = "filler";

/// Mounted tmpfs.
#[derive(Debug)]
pub struct SmallDisk {
    /// Process that keeps the mount namespace alive until its standard input is closed.
    holder: Child,
    mount_point: Scratch,
}

impl SmallDisk {
    /// Mounts a file system. Reports the test as skipped and returns `None` if the machine does not allow that.
    pub fn mount(size_bytes: u64) -> Option<Self> {
        let mount_point = Scratch::new("small-disk");
        let script = "mount -t tmpfs -o size=$0 tmpfs \"$1\" && echo ready && exec cat";
        let holder = Command::new("unshare")
            .args(["--map-root-user", "--mount", "sh", "-c", script])
            .arg(size_bytes.to_string())
            .arg(mount_point.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn();
        let mounted = holder.ok().and_then(|holder| {
            let mut disk = Self {
                holder,
                mount_point,
            };
            BufReader::new(disk.holder.stdout.take()?)
                .lines()
                .next()?
                .ok()?;
            Some(disk)
        });
        if mounted.is_none() {
            crate::skip::report("this machine cannot mount a tmpfs in a user namespace");
        }
        mounted
    }

    /// Returns a command prefix that runs a process inside the namespace, where it can use `mount_point`.
    pub fn prefix(&self) -> Vec<String> {
        let target = format!("--target={}", self.holder.id());
        [
            "nsenter",
            &target,
            "--user",
            "--mount",
            "--preserve-credentials",
        ]
        .map(str::to_owned)
        .into()
    }

    /// Path of the file system inside the namespace.
    pub fn mount_point(&self) -> &Path {
        self.mount_point.path()
    }

    /// Path by which processes outside the namespace reach the file system. It leads through `/proc`, so it
    /// must not be canonicalized.
    pub fn path(&self) -> PathBuf {
        format!(
            "/proc/{}/root{}",
            self.holder.id(),
            self.mount_point().display()
        )
        .into()
    }

    /// Simulates another program that uses up all free space except `left_bytes`.
    ///
    /// # Panics
    /// If the space cannot be allocated.
    pub fn fill(&self, left_bytes: u64) {
        let file = File::options()
            .create(true)
            .append(true)
            .open(self.path().join(FILLER));
        let file = file.expect("open the filler");
        let end = file.metadata().expect("measure the filler").len();
        loop {
            let stats = statvfs(self.path()).expect("measure the disk");
            let len = (stats.f_bavail * stats.f_frsize).saturating_sub(left_bytes);
            if len == 0 {
                return;
            }
            match fallocate(&file, FallocateFlags::empty(), end, len) {
                // The server has taken some of the space since the measurement.
                Err(rustix::io::Errno::NOSPC) => {}
                result => return result.expect("fill the disk"),
            }
        }
    }

    /// Frees the space that `fill` has used.
    ///
    /// # Panics
    /// If `fill` was not called.
    pub fn remove_filler(&self) {
        fs::remove_file(self.path().join(FILLER)).expect("remove the filler");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // `wait` first closes the holder's standard input, which makes it exit. It fails only if the process
        // no longer exists.
        let _ = self.holder.wait();
    }
}
