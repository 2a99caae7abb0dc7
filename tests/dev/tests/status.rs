//! `cairn admin status` reports full, lost and damaged disks for as long as they matter.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{ACCESS_KEY, Options, SECRET_KEY, Server, binary};
use cairn_dev_tests::{connection, wait};
use rustix::fs::{FallocateFlags, fallocate};
use serde_json::Value;

use crate::census::{numbers, run};
use crate::damage::flip_in_records;
use crate::fixture::{BUCKET, MIB, runtime};

const TIMEOUT: Duration = Duration::from_mins(1);

/// Keys of the test objects. Each object is one blob with one stripe.
const KEYS: [&str; 3] = ["a", "b", "c"];

/// Value of every byte of the test objects.
const FILL: u8 = 0x5a;

#[test]
fn lost_disk_is_a_problem_until_its_objects_are_written_again() {
    let scratch = Scratch::new("status-lost");
    let options = Options::new(&scratch, scratch.disks(1));
    let server = start_with_objects(&options);
    assert!(server.terminate(TIMEOUT).success());
    fs::remove_dir_all(options.disks[0].join("disk")).unwrap();

    let server = Server::start(&options);
    let kinds = [
        "disk-replaced",
        "unreadable-blobs",
        "under-replicated-versions",
        "unreadable-versions",
    ];
    let status = wait_for_problems(&server, &kinds);
    assert_eq!(status["unreadable_blobs"], 3);
    assert_eq!(numbers(&status["census"]), [3, 3, 3]);
    assert_eq!(
        server
            .scrape()
            .count("cairn_cluster_unreadable_versions", &[]),
        3
    );
    let disks = status["disks"].as_array().unwrap();
    assert_eq!(
        (&disks[0]["state"], &disks[0]["condition"]),
        (&"missing".into(), &"failed".into())
    );
    let text = server.admin(&["status"]);
    assert_eq!(text.status.code(), Some(2));
    for part in [
        "A disk was replaced",
        "3 versions that cannot be read",
        "(since 20",
    ] {
        assert!(text.stdout.contains(part), "{}", text.stdout);
    }
    let later = wait_for_problems(&server, &kinds);
    let since = |status| {
        finding(status, "disk-replaced")["since_ms"]
            .as_u64()
            .unwrap()
    };
    assert_eq!(since(&later), since(&status));
    assert_eq!(exit_code_without_reader(&server, &["status"]), Some(2));

    write_objects(&server);
    let status = wait_for_problems(&server, &[]);
    assert_eq!(status["disks"].as_array().unwrap().len(), 1);
    assert!(server.admin(&["status"]).status.success());
}

#[test]
fn damaged_cells_count_once_and_across_restarts_until_they_are_deleted() {
    let scratch = Scratch::new("status-damage");
    let options =
        Options::new(&scratch, scratch.disks(1)).env("CAIRN_STORAGE_READ_GRACE_MS", "500");
    let runtime = runtime();
    let server = start_with_objects(&options);
    let disk = options.disks[0].join("disk");
    // Both frames of each cell are damaged.
    for offset in [1_000, 70_000] {
        assert_eq!(flip_in_records(&options.disks[0], None, offset), KEYS.len());
    }
    for key in KEYS.repeat(3) {
        let get = runtime.block_on(server.client().get(BUCKET, key));
        assert!(!get.is_ok_and(|response| response.status == 200));
    }
    let assert_counted = |server: &Server| {
        let status = wait_for_problems(
            server,
            &[
                "damaged-cells",
                "under-replicated-versions",
                "unreadable-versions",
            ],
        );
        assert_eq!(numbers(&run(server, "census", 2)), [3, 3, 3]);
        assert_eq!(status["disks"][0]["damaged_cells"], 3);
        assert_eq!(
            server.scrape().count("cairn_disk_known_damaged_cells", &[]),
            3
        );
    };
    assert_counted(&server);
    let is_saved = wait::until(TIMEOUT, || disk.join("damaged").exists());
    assert!(is_saved, "a crash would lose the list");
    assert!(server.terminate(TIMEOUT).success());

    let server = Server::start(&options);
    assert_counted(&server);
    write_objects(&server);
    wait_for_problems(&server, &[]);
}

#[test]
fn disks_that_fill_up_cause_a_warning_and_then_a_problem() {
    let scratch = Scratch::new("status-full");
    let mut options = Options::new(&scratch, scratch.disks(1));
    let directory = options.disks[0].display().to_string();
    // Metadata and shards each get a small file system, which exists only in the server's mount namespace.
    let mount = r#"for d in "$0" "$0/disk"; do mkdir -p "$d" && mount -t tmpfs -o size=400m tmpfs "$d" || exit; done; exec "$@""#;
    let prefix = ["unshare", "--mount", "sh", "-c", mount, &directory];
    let probe = Command::new(prefix[0])
        .args(&prefix[1..])
        .arg("true")
        .output();
    if !probe.as_ref().is_ok_and(|probe| probe.status.success()) {
        return cairn_dev_tests::skip::report(format!(
            "this machine cannot mount a tmpfs: {probe:?}"
        ));
    }
    options.prefix = prefix.map(str::to_owned).to_vec();
    let server = start_with_objects(&options);
    let mounted = format!("/proc/{}/root{directory}", server.pid());
    for (file, list, problems, reason) in [
        (
            "disk/filler",
            "disks",
            &["disk-full", "no-write-quorum"][..],
            "no-write-quorum\n",
        ),
        (
            "filler",
            "meta_disks",
            &["meta-disk-full"],
            "metadata-disk-full\n",
        ),
    ] {
        let status = wait_for_problems(&server, &[]);
        let bytes = |name: &str| status[list][0][name].as_u64().unwrap_or(0);
        let usable = bytes("available_bytes") - bytes("reserve_bytes");
        let filler = File::create(Path::new(&mounted).join(file)).unwrap();

        fallocate(&filler, FallocateFlags::empty(), 0, usable - 48 * MIB).unwrap();
        let warns = wait::until(TIMEOUT, || {
            let text = server.admin(&["status"]);
            text.status.success() && text.stdout.contains("is nearly full")
        });
        assert!(warns, "{}", server.admin_status());

        fallocate(&filler, FallocateFlags::empty(), 0, usable + 4 * MIB).unwrap();
        wait_for_problems(&server, problems);
        let is_refused = wait::until(TIMEOUT, || {
            let response = connection::fetch(options.console, "/-/writable", TIMEOUT).unwrap();
            response.status == 503 && response.text() == reason
        });
        assert!(is_refused, "{reason}");
        filler.set_len(0).unwrap();
    }
    wait_for_problems(&server, &[]);
}

#[test]
fn watch_prints_changes_and_outlasts_an_outage() {
    let scratch = Scratch::new("status-watch");
    let options = Options::new(&scratch, scratch.disks(1));
    let server = Server::start(&options);
    let watch = |arguments: &[&str]| {
        // The timeout ends a command that a failed test leaves behind, and with it the wait for a line.
        let mut command = Command::new("timeout");
        command.arg("120").arg(binary().unwrap());
        add_admin_arguments(&mut command, &server, &["watch", "--interval", "200ms"]);
        let mut child = command
            .args(arguments)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        (child, lines.map(Result::unwrap))
    };
    let (mut text_command, mut text) = watch(&[]);
    let (mut json_command, json) = watch(&["--json"]);
    let mut events = json.map(|line| serde_json::from_str::<Value>(&line).unwrap());
    assert!(text.any(|line| line.ends_with("Z healthy")));
    assert!(events.next().unwrap()["status"]["problems"].is_array());

    run(&server, "repair pause", 0);
    assert!(text.any(|line| line.contains("Z warning: repair is paused")));
    assert!(server.terminate(TIMEOUT).success());
    assert!(text.any(|line| line.contains("Z unknown: ")));
    assert!(events.any(|event| event["status"].is_null()));
    let server = Server::start(&options);
    run(&server, "repair resume", 0);
    assert!(text.any(|line| line.contains("Z ended: warning: repair is paused")));

    drop((text, events));
    drop(server);
    assert!(
        text_command.wait().unwrap().success(),
        "its output is closed"
    );
    assert!(json_command.wait().unwrap().success());
}

#[test]
fn commands_succeed_when_nobody_reads_their_output() {
    let scratch = Scratch::new("status-pipe");
    let server = Server::start(&Options::new(&scratch, scratch.disks(1)));
    for command in [
        "node",
        "disk",
        "metadata-group --json",
        "user create --standalone zoe",
        "user list",
        "--help",
    ] {
        let arguments: Vec<&str> = command.split(' ').collect();
        assert_eq!(
            exit_code_without_reader(&server, &arguments),
            Some(0),
            "{command}"
        );
    }
    assert_eq!(
        exit_code_without_reader(&server, &["user", "show", "nobody"]),
        Some(1)
    );
}

#[test]
fn server_runs_when_nobody_reads_its_output() {
    let scratch = Scratch::new("status-server-pipe");
    let mut options = Options::new(&scratch, scratch.disks(1));
    let without_reader = r#"mkfifo pipe && exec "$@" 3<>pipe >pipe 2>&1 3<&-"#;
    options.prefix = ["sh", "-c", without_reader, "sh"]
        .map(str::to_owned)
        .to_vec();
    assert!(start_with_objects(&options).terminate(TIMEOUT).success());
}

/// Runs `cairn admin` with its standard output and standard error connected to a pipe whose read end is
/// closed.
fn exit_code_without_reader(server: &Server, arguments: &[&str]) -> Option<i32> {
    let (_, writer) = std::io::pipe().unwrap();
    let mut command = Command::new(binary().unwrap());
    add_admin_arguments(&mut command, server, arguments);
    let status = command
        .stdout(writer.try_clone().unwrap())
        .stderr(writer)
        .status();
    status.unwrap().code()
}

fn add_admin_arguments(command: &mut Command, server: &Server, arguments: &[&str]) {
    command
        .args([
            "admin",
            "--console-address",
            &server.options().console.to_string(),
        ])
        .args(arguments)
        .env("CAIRN_ROOT_ACCESS_KEY", ACCESS_KEY)
        .env("CAIRN_ROOT_SECRET_KEY", SECRET_KEY)
        .stdin(Stdio::null());
}

fn start_with_objects(options: &Options) -> Server {
    let server = Server::start(options);
    let created = runtime().block_on(server.client().create_bucket(BUCKET));
    assert_eq!(created.unwrap().status, 200);
    write_objects(&server);
    server
}

fn write_objects(server: &Server) {
    let runtime = runtime();
    let client = server.client();
    for key in KEYS {
        let put = runtime.block_on(client.put(BUCKET, key, vec![FILL; 100_000].into()));
        assert_eq!(put.unwrap().status, 200);
    }
}

fn finding<'a>(status: &'a Value, kind: &str) -> &'a Value {
    let mut findings = status["findings"].as_array().unwrap().iter();
    findings.find(|finding| finding["kind"] == kind).unwrap()
}

/// Waits until status and metrics report problems of exactly these kinds, and returns the status.
#[track_caller]
pub(crate) fn wait_for_problems(server: &Server, kinds: &[&str]) -> Value {
    let found = wait::poll(TIMEOUT, || {
        let status: Value = serde_json::from_str(&server.admin_status()).unwrap();
        let findings = status["findings"].as_array().unwrap().iter();
        let problems = findings.filter(|finding| finding["warning"] == false);
        let reported: Vec<&Value> = problems.map(|problem| &problem["kind"]).collect();
        let counted = server.scrape().count("cairn_cluster_problems", &[]);
        let is_expected = reported.into_iter().eq(kinds) && counted == kinds.len() as u64;
        is_expected.then_some(status)
    });
    found.unwrap_or_else(|| panic!("expected {kinds:?}: {}", server.admin(&["status"]).stdout))
}
