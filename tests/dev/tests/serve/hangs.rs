//! One of two disks stops responding without an error.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use cairn_dev_tests::request::Request;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::wait;

use super::{TIMEOUT, has, serve, start_with_objects, wait_for_status, wait_until_safe, write};
use crate::fixture::{BUCKET, runtime};

/// Shell command on a path that is undone by another one.
struct Undo(&'static str, PathBuf);

impl Undo {
    fn after(command: &str, undo: &'static str, path: &Path) -> Self {
        assert!(shell(command, path), "{command}");
        Self(undo, path.to_owned())
    }
}

impl Drop for Undo {
    fn drop(&mut self) {
        shell(self.0, &self.1);
    }
}

fn shell(command: &str, path: &Path) -> bool {
    let status = Command::new("sh").args(["-ec", command]).arg(path).status();
    status.is_ok_and(|status| status.success())
}

/// Restarts a server while a directory hangs, and checks that it serves, and takes the directory back afterwards.
fn restart_during(hang: impl FnOnce() -> Undo, server: Server, options: &Options) -> Server {
    wait_until_safe(&server, 1);
    server.kill();
    let hang = hang();
    let server = Server::start(options);
    write(&server, "meanwhile");
    assert!(has(&server, "first") && has(&server, "meanwhile"));
    wait_for_status(&server, |status| {
        status["survives"]["disks"] == 0 && status["problems"][0].is_string()
    });
    // Gives the coordinator time to take the disk for a replaced one.
    let is_given_up = || server.admin_status().contains("was replaced");
    assert!(!wait::until(Duration::from_secs(3), is_given_up));
    drop(hang);
    wait_until_safe(&server, 1);
    server
}

#[test]
fn server_starts_while_one_of_two_directories_hangs() {
    // Reading a pipe blocks until a writer has opened and closed it.
    const HANG: &str = r#"mv "$0" "$0.kept"; mkfifo "$0""#;
    const RESUME: &str = r#"exec 3<>"$0"; mv "$0.kept" "$0""#;
    let (_scratch, options) = serve(2);
    let roster = options.disks[0].join("cairn-directories.json");
    let hang = || Undo::after(HANG, RESUME, &roster);
    restart_during(hang, start_with_objects(&options), &options);
}

#[test]
#[ignore = "needs root and a minute: make endurance"]
fn writes_go_on_while_one_of_two_file_systems_is_frozen() {
    const MOUNT: &str =
        r#"mkdir -p "$0"; mkfs.ext4 -q "$0.image" 4G; mount -o loop "$0.image" "$0""#;
    for is_for_metadata in [false, true] {
        let (scratch, mut options) = serve(2);
        let mut paths = options.disks.clone();
        if is_for_metadata {
            paths = ["ssd1", "ssd2"]
                .map(|name| scratch.path().join(name))
                .into();
            for path in &paths {
                options = options.args(&["--meta-directory", path.to_str().unwrap()]);
            }
        }
        let mount = |path| Undo::after(MOUNT, r#"umount --lazy "$0""#, path);
        let _mounts = [mount(&paths[0]), mount(&paths[1])];
        let server = start_with_objects(&options);
        let freeze = |path| Undo::after(r#"fsfreeze -f "$0""#, r#"fsfreeze -u "$0""#, path);
        // The second round always hits the leader.
        for path in &paths {
            let frozen = freeze(path);
            assert!(
                wait::until(2 * TIMEOUT, || {
                    let put = Request::key("PUT", BUCKET, "probe").body(vec![0; 100_000]);
                    let response = runtime().block_on(server.client().send(put));
                    response.is_ok_and(|response| response.status == 200)
                }),
                "{}",
                server.log_tail()
            );
            write(&server, "later");
            assert!(has(&server, "first") && has(&server, "later"));
            drop(frozen);
            wait_for_status(&server, |status| status["problems"][0].is_null());
        }
        restart_during(|| freeze(&paths[0]), server, &options);
    }
}
