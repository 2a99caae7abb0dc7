//! `cairn serve`: its guards, lost and changing disks, and the everyday commands.

mod alerts;
mod backup;
mod changes;
mod config;
mod customer_keys;
mod edited_settings;
mod grants;
mod guards;
mod hand_over;
mod hangs;
mod history;
mod jobs;
mod losses;
mod master_keys;
mod media;
mod modes;
mod mounts;
mod ordinary_bucket;
mod recover;
mod rotation;
mod sleep;
mod two_histories;
mod upkeep;
mod words;

use std::fs;
use std::path::Path;
use std::time::Duration;

use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server, run_until_exit};
use cairn_dev_tests::wait;
use serde_json::Value;

use crate::census::run;
use crate::fixture::BUCKET;

const TIMEOUT: Duration = Duration::from_mins(1);

/// Lengths of an inline object and of one with shards.
const LENGTHS: [usize; 2] = [100, 100_000];

fn serve(disks: usize) -> (Scratch, Options) {
    let scratch = Scratch::new("serve");
    let options = Options {
        subcommand: "serve",
        ..Options::new(&scratch, scratch.disks(disks))
    };
    (scratch, options.env("CAIRN_STORAGE_READ_GRACE_MS", "500"))
}

/// Starts a server, and writes the objects `first`.
fn start_with_objects(options: &Options) -> Server {
    let server = Server::start(options);
    run(&server, &format!("bucket create {BUCKET}"), 0);
    write(&server, "first");
    server
}

#[track_caller]
fn write(server: &Server, name: &str) {
    for len in LENGTHS {
        let put = Request::key("PUT", BUCKET, &format!("{name}-{len}"));
        server.root().send(put.body(vec![7; len])).ok();
    }
}

fn has(server: &Server, name: &str) -> bool {
    LENGTHS.into_iter().all(|len| {
        server
            .root()
            .send(Request::key("GET", BUCKET, &format!("{name}-{len}")))
            .body
            == vec![7; len]
    })
}

/// Leaves an empty mount point in place of a directory.
fn unmount(disk: &Path) {
    fs::rename(disk, disk.with_extension("away")).unwrap();
    fs::create_dir(disk).unwrap();
}

/// Undoes `unmount`. Fails if the server has written to the mount point.
fn mount(disk: &Path) {
    fs::rename(disk.with_extension("away"), disk).unwrap();
}

/// Returns the first status, whatever it shows.
#[track_caller]
fn status_now(server: &Server) -> Value {
    wait_for_status(server, |_| true)
}

#[track_caller]
fn wait_for_status(server: &Server, holds: impl Fn(&Value) -> bool) -> Value {
    let status = wait::poll(TIMEOUT, || {
        serde_json::from_str(&server.admin_status())
            .ok()
            .filter(&holds)
    });
    status.unwrap_or_else(|| {
        panic!(
            "{}\n{}",
            server.admin(&["status"]).stdout,
            server.log_tail()
        )
    })
}

/// Waits until the server is healthy, and survives the loss of this many disks.
#[track_caller]
fn wait_until_safe(server: &Server, disks: usize) -> Value {
    wait_for_status(server, |status| {
        status["survives"]["disks"] == disks && status["problems"][0].is_null()
    })
}

#[track_caller]
fn assert_refused(options: &Options, reason: &str) {
    let exit = run_until_exit(options, TIMEOUT).unwrap();
    assert_eq!(exit.status.code(), Some(1), "{}", exit.stderr);
    assert!(
        exit.stderr.lines().last().unwrap().contains(reason),
        "{}",
        exit.stderr
    );
}

/// Returns the message of the first finding of a kind.
fn finding(status: &Value, kind: &str) -> Option<String> {
    let mut findings = status["findings"].as_array()?.iter();
    let found = findings.find(|finding| finding["kind"] == kind)?;
    found["message"].as_str().map(str::to_owned)
}
