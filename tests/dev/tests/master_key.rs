//! The server refuses to start if the master key is missing or wrong. An operator can explicitly replace a
//! lost key, and rotate a key that is not lost.

use std::fs;
use std::time::Duration;

use cairn_dev_tests::client::S3Client;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, REGION, Server, run_until_exit};
use cairn_dev_tests::sign::Signer;
use cairn_dev_tests::wait;

use crate::fixture::runtime;
use crate::status::wait_for_problems;

const TIMEOUT: Duration = Duration::from_mins(1);
const ACCESS_KEY: &str = "ACCESSKEYOFZOE";
const SECRET_KEY: &str = "secret-key-of-zoe";

#[test]
fn server_with_users_starts_only_with_their_master_key() {
    let scratch = Scratch::new("master-key-missing");
    let options = store_with_user(&scratch);
    let file = options.disks[0].join("master.key");
    let key = fs::read_to_string(&file).unwrap();
    fs::remove_file(&file).unwrap();
    let wrong = options.clone().env("CAIRN_MASTER_KEY", &"0f".repeat(32));
    for options in [&options, &wrong] {
        let exit = run_until_exit(options, TIMEOUT).unwrap();
        assert_eq!(exit.status.code(), Some(1));
        let error = exit.stderr.lines().last().unwrap();
        assert!(error.contains("cannot decrypt 1 access key"), "{error}");
        assert!(
            !file.exists(),
            "a new key has taken the place of the old one"
        );
    }
    // Restores the key file as Notepad would save it, with a byte-order mark and CRLF.
    fs::write(&file, format!("\u{feff}{}\r\n", key.trim())).unwrap();
    assert_eq!(status_for_user(&Server::start(&options)), 200);
}

#[test]
fn lost_master_key_is_a_problem_until_the_access_keys_are_replaced() {
    let scratch = Scratch::new("master-key-lost");
    let options = store_with_user(&scratch);
    fs::remove_file(options.disks[0].join("master.key")).unwrap();
    let replacing = options
        .clone()
        .env("CAIRN_CLUSTER_REPLACE_LOST_MASTER_KEY", "true");
    let server = Server::start(&replacing);
    let status = wait_for_problems(&server, &["master-key"]);
    assert!(
        status["problems"].to_string().contains(ACCESS_KEY),
        "{status}"
    );
    provision(&scratch, &server);
    wait_for_problems(&server, &[]);
    server.kill();
    assert_eq!(status_for_user(&Server::start(&options)), 200);
}

#[test]
fn master_key_is_rotated_by_an_edit_of_one_copy() {
    let scratch = Scratch::new("master-key-rotated");
    let options = Options::new(&scratch, scratch.disks(3)).env("CAIRN_BACKUP_INTERVAL", "200ms");
    let server = Server::start(&options);
    provision(&scratch, &server);
    let files = options.disks.iter().map(|disk| disk.join("master.key"));
    let files: Vec<_> = files.collect();
    let new_key = "0f".repeat(32);
    let both = format!("{new_key}\n{}", fs::read_to_string(&files[0]).unwrap());

    fs::write(&files[0], &both).unwrap();
    let is_unused = || {
        server
            .admin(&["status"])
            .stdout
            .contains("you can remove it")
    };
    assert!(wait::until(TIMEOUT, is_unused));
    assert_eq!(status_for_user(&server), 200);
    let is_everywhere = |keys: &str| {
        files
            .iter()
            .all(|file| fs::read_to_string(file).unwrap().trim() == keys.trim())
    };
    assert!(wait::until(TIMEOUT, || is_everywhere(&both)));

    server.kill();
    for file in &files {
        fs::write(file, &new_key).unwrap();
    }
    assert_eq!(status_for_user(&Server::start(&options)), 200);
}

fn store_with_user(scratch: &Scratch) -> Options {
    let options = Options::new(scratch, scratch.disks(1));
    provision(scratch, &Server::start(&options));
    options
}

fn provision(scratch: &Scratch, server: &Server) {
    let file = scratch.path().join("users.toml");
    let user =
        format!("[[user]]\nid = 'zoe'\naccess_key = '{ACCESS_KEY}'\nsecret_key = '{SECRET_KEY}'");
    fs::write(&file, user).unwrap();
    let done = server.admin(&["provision", file.to_str().unwrap()]);
    assert!(done.status.success(), "{}", done.stderr);
}

fn status_for_user(server: &Server) -> u16 {
    let signer = Signer {
        access_key: ACCESS_KEY.to_owned(),
        secret_key: SECRET_KEY.to_owned(),
        region: REGION.to_owned(),
    };
    let client = S3Client::new(server.options().s3.to_string(), signer);
    runtime()
        .block_on(client.send(Request::new("GET", "/")))
        .unwrap()
        .status
}
