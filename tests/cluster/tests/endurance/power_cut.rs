//! All nodes lose power at once: their file system drops everything that was not synced.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::scratch::Scratch;

use crate::fixture::{MIB, STANDARD_CLUSTER, runtime, start_cluster_with_environment};
use crate::traffic::{DEFAULT_MIX, Traffic};

const ROUNDS: u64 = 20;
const WRITERS: usize = 4;
const DISK_BYTES: u64 = 8 * 1024 * MIB;

/// Python program that calls `EXT4_IOC_SHUTDOWN` with `EXT4_GOING_FLAGS_NOLOGFLUSH` for a directory. The file
/// system then writes neither data nor its journal.
const SHUTDOWN: &str = "import fcntl, os, struct, sys
fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587D, struct.pack('I', 2))";

/// ext4 on a loop device. It is mounted in a namespace of its own, so both disappear with the test process.
struct LoopDisk {
    /// Process that keeps the namespace until its input ends.
    holder: Child,
    /// Directory with the file `image` and the mount point `mounted`.
    scratch: Scratch,
}

impl LoopDisk {
    fn create() -> Self {
        let scratch = Scratch::new("loop-disk");
        let image = File::create(scratch.path().join("image")).unwrap();
        image.set_len(DISK_BYTES).unwrap();
        let mut holder = Command::new("unshare")
            .args(["--mount", "sh", "-c", "echo ready && exec cat"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let ready = BufReader::new(holder.stdout.take().unwrap()).lines().next();
        assert!(ready.is_some(), "loop devices need root access");
        let disk = Self { holder, scratch };
        disk.run("mkdir mounted && mkfs.ext4 -q image && mount -o loop image mounted");
        disk
    }

    /// Runs a shell command in the namespace, in the directory of the image.
    #[track_caller]
    fn run(&self, script: &str) {
        let status = Command::new("nsenter")
            .arg(format!("--target={}", self.holder.id()))
            .args(["--mount", "sh", "-c", &format!("cd \"$0\" && {script}")])
            .arg(self.scratch.path())
            .status();
        assert!(status.unwrap().success(), "{script}");
    }

    /// Returns the path of the file system for processes outside the namespace.
    fn path(&self) -> PathBuf {
        let pid = self.holder.id();
        let directory = self.scratch.path().display();
        format!("/proc/{pid}/root{directory}/mounted").into()
    }

    /// Discards all writes that were not synced, and mounts the file system again. No file may be open.
    fn cut_power(&self) {
        let unsynced = self.path().join("unsynced");
        fs::write(&unsynced, "lost").unwrap();
        let mut shutdown = Command::new("python3");
        shutdown.args(["-c", SHUTDOWN]).arg(self.path());
        assert!(shutdown.status().unwrap().success());
        self.run("umount mounted && mount -o loop image mounted");
        let kept = fs::read(&unsynced).unwrap_or_default();
        assert_ne!(kept, b"lost", "the power cut had no effect");
    }
}

impl Drop for LoopDisk {
    fn drop(&mut self) {
        // Closes the holder's input first. Fails only if the process no longer exists.
        let _ = self.holder.wait();
    }
}

#[test]
#[ignore = "needs root access and minutes: make endurance"]
fn acknowledged_writes_survive_twenty_power_cuts_of_all_nodes() {
    let mut rng = Rng::from_environment("power cut");
    let runtime = runtime();
    let disk = LoopDisk::create();
    let cluster = start_cluster_with_environment("power-cut", &STANDARD_CLUSTER, |scratch| {
        fs::create_dir(scratch.join("cluster")).unwrap();
        for (role, count) in [("meta", 3), ("storage", 6)] {
            for name in (1..=count).map(|number| format!("{role}-{number}")) {
                fs::create_dir(disk.path().join(&name)).unwrap();
                symlink(disk.path().join(&name), scratch.join("cluster").join(name)).unwrap();
            }
        }
        disk.run("sync --file-system mounted");
        Vec::new()
    });
    let processes = cluster.description().processes.into_iter();
    let names: Vec<String> = processes.map(|process| process.name).collect();

    let mut traffic = Traffic::start(&runtime, &cluster, &mut rng, WRITERS, DEFAULT_MIX);
    for round in 1.. {
        traffic.wait_for_operations(20 + rng.below(100));
        cluster.kill(&names);
        disk.cut_power();
        let mut written = traffic.stop(&runtime);

        cluster.run(&["up"]);
        written.check(&runtime, &cluster);
        if round == ROUNDS {
            written.report("power-cut");
            assert!(
                written.counts().2 >= ROUNDS / 4,
                "too few interrupted writes"
            );
            break;
        }
        traffic = Traffic::resume(&runtime, &cluster, &mut rng, written.models, DEFAULT_MIX);
    }
    cluster.finish(&[]);
}
