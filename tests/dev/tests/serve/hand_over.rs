//! A server becomes the first machine of a cluster.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use cairn_dev_tests::server::{Options, Server, run_until_exit};
use cairn_dev_tests::{ports, wait};

use super::{
    TIMEOUT, assert_refused, has, mount, serve, start_with_objects, unmount, wait_for_status, write,
};

#[test]
fn server_becomes_a_cluster_that_survives_its_loss() {
    let (scratch, options) = serve(2);
    let target = scratch.path().join("metadata");
    let hand_over = options.clone().args(&[
        "--hand-over",
        target.to_str().unwrap(),
        "--node-name",
        "node0",
    ]);
    assert_refused(&hand_over, "no store to hand over");
    start_with_objects(&options).kill();
    let members = [(); 3].map(|()| ports::free());
    let node = |role, number, settings: &str| node(&options, &members, role, number, settings);
    assert_refused(
        &node("meta", 0, &meta_in(&options.disks[0].join("meta"))),
        "--hand-over",
    );
    unmount(&options.disks[1]);
    assert_refused(&hand_over, "is missing");
    mount(&options.disks[1]);

    let output = options.home.join("stdout.log");
    for _ in 0..2 {
        fs::remove_file(&output).unwrap();
        let exit = run_until_exit(&hand_over, TIMEOUT).unwrap();
        assert!(exit.status.success(), "{}", exit.stderr);
    }
    let start = |number, settings: &str| {
        ["meta", "storage"].map(|role| Server::spawn(&node(role, number, settings)).unwrap())
    };
    let first = start(0, &fs::read_to_string(output).unwrap());
    let _others = [1, 2].map(|number| {
        start(
            number,
            &format!(
                "{}\nstorage.directories = ['disk']",
                meta_in(Path::new("meta"))
            ),
        )
    });
    let gateway = Server::start(&node("gateway", 0, ""));
    wait_for_status(&gateway, |status| {
        status["survives"]["nodes"] == 1 && status["problems"][0].is_null()
    });
    write(&gateway, "later");
    drop(first);
    assert!(wait::until(TIMEOUT, || has(&gateway, "first") && has(&gateway, "later")));
    gateway.kill();
    assert_refused(&hand_over, "belongs to a cluster");
}

fn meta_in(path: &Path) -> String {
    format!("meta.directory = '{}'", path.display())
}

/// Returns the options of a role on the machine with this number.
fn node(
    server: &Options,
    members: &[SocketAddr],
    role: &str,
    number: usize,
    settings: &str,
) -> Options {
    let home = server.home.join(format!("{role}{number}"));
    let console = ports::free();
    fs::create_dir_all(home.join("disk")).unwrap();
    fs::write(home.join("cairn.toml"), settings).unwrap();
    let address = if role == "meta" {
        members[number]
    } else {
        ports::free()
    };
    let members: Vec<_> = (0..)
        .zip(members)
        .map(|(number, address)| format!("node{number}={address}"))
        .collect();
    Options {
        console,
        home,
        ..server.clone()
    }
    .whole_command(&[role, "--config", "cairn.toml"])
    .env("CAIRN_NODE_NAME", &format!("node{number}"))
    .env("CAIRN_NODE_ADDRESS", &address.to_string())
    .env("CAIRN_CONSOLE_ADDRESS", &console.to_string())
    .env("CAIRN_S3_ADDRESS", &server.s3.to_string())
    .env("CAIRN_CLUSTER_MEMBERS", &members.join(","))
    .env(
        "CAIRN_CLUSTER_MASTER_KEY_FILE",
        server.disks[0].join("master.key").to_str().unwrap(),
    )
}
