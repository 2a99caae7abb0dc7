//! `cairn admin storage-class`, and classes of disks in the other commands.

use std::fs;
use std::net::TcpListener;

use cairn_dev_tests::scratch::Scratch;
use cairn_dev_tests::server::{Options, Server};

use crate::encryption_keys::{
    admin_json, assert_no_start, assert_readable, assert_refused, put, start_with_bucket, succeed,
};
use crate::fixture::six_disks;

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

#[track_caller]
fn assert_prints(server: &Server, arguments: &[&str], parts: &[&str]) {
    let ran = server.admin(arguments);
    for part in parts {
        assert!(
            ran.stdout.contains(part),
            "{part}: {}{}",
            ran.stdout,
            ran.stderr
        );
    }
}

#[test]
fn status_convert_drain_and_what_if_keep_classes_of_disks_apart() {
    let (_scratch, options) = six_disks("class-commands");
    let paths = options.disks.iter().map(|path| path.display().to_string());
    let paths: Vec<String> = paths.collect();
    let all_slow = options.clone().env("CAIRN_STORAGE_DISK_CLASS", "hdd");
    assert_no_start(&all_slow, "a directory in the default class");
    let classes = format!("{}=hdd,{}=hdd", paths[4], paths[5]);
    let server = start_with_bucket(&options.env("CAIRN_STORAGE_DISK_CLASSES", &classes));
    succeed(
        &server,
        put("a").header("x-amz-storage-class", "STANDARD_IA"),
    );
    for (arguments, reason) in [
        ("STANDARD --profile 1+1", "cannot be mapped"),
        ("COLD --profile 1+1", "the classes are"),
        ("GLACIER --profile 3+3", "must be one of"),
        ("GLACIER --profile 2+1 --disk-class hdd", "of class hdd"),
        ("GLACIER --profile 1+1 --disk-class HDD", "not a valid name"),
    ] {
        let line = format!("storage-class set {arguments} --yes");
        assert_refused(&server, &words(&line), reason);
    }
    let mut set = words("storage-class set standard_ia --profile 1+1 --disk-class hdd");
    assert_refused(&server, &set, "--yes");
    set.push("--yes");
    assert_eq!(admin_json(&server, &set), admin_json(&server, &set));
    let lines = [
        "class hdd: 2 disks; 0 B used",
        "objects are stored as 2+2",
        "objects of STANDARD_IA are stored as 1+1 (data + parity) on hdd",
    ];
    assert_prints(&server, &["status"], &lines);
    let converted = ["done, converted 100.0 KiB in 1 object or part"];
    assert_prints(&server, &words("convert --all --wait"), &converted);
    assert_readable(&server, "a");

    let disks = admin_json(&server, &["disk", "list"]);
    let ids = |class: &str| -> Vec<&str> {
        let all = disks.as_array().unwrap().iter();
        let of_class = all.filter(|disk| disk["class"] == class);
        of_class
            .map(|disk| disk["disk"].as_str().unwrap())
            .collect()
    };
    assert_refused(&server, &["disk", "drain", ids("hdd")[0]], "cannot drain");
    for (lost, lines) in [
        (
            ids("hdd"),
            ["writes: go on with full", "STANDARD_IA: go on with less"],
        ),
        (ids(""), ["too few copies are left", "STANDARD_IA: stop"]),
    ] {
        assert_prints(&server, &[words("what-if lose"), lost].concat(), &lines);
    }
    let unset = admin_json(&server, &words("storage-class unset STANDARD_IA"));
    assert!(
        unset["pool"].is_null() && unset["profile"] == "2+2",
        "{unset}"
    );
    assert_readable(&server, "a");
}

#[test]
fn tier_must_be_configured_and_outlasts_its_variables_only_while_it_is_needed() {
    let scratch = Scratch::new("tier-settings");
    let options = Options::new(&scratch, scratch.disks(1));
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", silent.local_addr().unwrap());
    let secret = scratch.path().join("secret");
    let with_tier = options
        .clone()
        .env("CAIRN_TIERS_COLD_URL", "s3://archive")
        .env("CAIRN_TIERS_COLD_ENDPOINT", &endpoint)
        .env("CAIRN_TIERS_COLD_ACCESS_KEY", "key")
        .env("CAIRN_TIERS_COLD_SECRET_KEY_FILE", secret.to_str().unwrap());
    assert_no_start(&with_tier, "tiers.cold.secret_key_file");
    fs::write(&secret, "secret").unwrap();

    let server = Server::start(&with_tier);
    let mistyped = words("storage-class set GLACIER --tier cool");
    assert_refused(&server, &mistyped, "set tiers.cool.url");
    let mapping = admin_json(&server, &words("storage-class set GLACIER --tier cold"));
    assert!(mapping["tier"] == "cold" && mapping["warning"].is_null());
    let listed = admin_json(&server, &["storage-class", "list"]);
    assert!(listed.as_array().unwrap().contains(&mapping), "{listed}");
    server.kill();
    let server = Server::start(&options);
    assert_prints(
        &server,
        &words("config show tiers"),
        &["s3://archive", "is not used"],
    );
    let warning = ["warning: tier cold is not configured on the server"];
    assert_prints(&server, &["status"], &warning);
    server.kill();

    let server = Server::start(&with_tier);
    admin_json(&server, &words("storage-class unset GLACIER"));
    server.kill();
    let server = Server::start(&options);
    assert_prints(&server, &words("config show tiers"), &["nothing is set"]);
}
