//! As many disks may be lost as the status and `what-if` promise, and no outdated half is served.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use cairn_dev_tests::key_model::KeyModel;
use cairn_dev_tests::rng::Rng;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::wait;
use rustix::process::{Pid, Signal, kill_process};

use super::{
    TIMEOUT, assert_refused, has, mount, serve, start_with_objects, unmount, wait_for_status,
    wait_until_safe, write,
};
use crate::census::run;
use crate::fixture::{BUCKET, runtime};
use crate::load::{Load, SMALL_PERCENT, check, resolve_unknown};

/// Numbers of disks, each with the number that may be lost.
const SIZES: [(usize, usize); 6] = [(2, 1), (3, 1), (4, 2), (5, 2), (6, 2), (12, 4)];

#[test]
fn random_set_of_disks_may_be_lost_after_a_kill() {
    lose_sets(1);
}

#[test]
#[ignore = "needs minutes: make endurance"]
fn every_set_of_disks_may_be_lost_after_a_kill() {
    lose_sets(30);
}

#[test]
fn disks_go_and_come_back_under_load() {
    go_and_come_back(2, 4);
    go_and_come_back(4, 2);
}

#[test]
#[ignore = "needs minutes: make endurance"]
fn disks_go_and_come_back_two_hundred_times() {
    for (count, rounds) in [(2, 100), (3, 20), (4, 40), (6, 40)] {
        go_and_come_back(count, rounds);
    }
}

#[test]
fn running_server_stops_once_more_than_half_of_its_directories_are_deleted() {
    let (_scratch, options) = serve(4);
    let server = start_with_objects(&options);
    wait_until_safe(&server, 2);
    // One by one, each loss would leave half of the remaining copies.
    let pid = Pid::from_raw(server.pid().try_into().unwrap()).unwrap();
    kill_process(pid, Signal::STOP).unwrap();
    for directory in &options.disks[1..] {
        fs::remove_dir_all(directory).unwrap();
    }
    kill_process(pid, Signal::CONT).unwrap();
    assert_eq!(server.wait(TIMEOUT).code(), Some(1));
    let log = fs::read_to_string(options.home.join("stderr.log")).unwrap();
    assert!(log.contains("too few copies are left to go on"), "{log}");
}

#[test]
fn prediction_matches_the_loss_of_any_number_of_directories() {
    let mut rng = Rng::from_environment("what-if");
    for (count, apart) in [(1, 0), (2, 0), (4, 0), (4, 1), (3, 2)] {
        let (scratch, mut options) = serve(count);
        let mut all = options.disks.clone();
        for ssd in (0..apart).map(|number| scratch.path().join(format!("ssd{number}"))) {
            options = options.args(&["--meta-directory", ssd.to_str().unwrap()]);
            all.push(ssd);
        }
        let server = start_with_objects(&options);
        let promised = if apart == 0 { count / 2 } else { apart / 2 };
        wait_until_safe(&server, promised);
        let lost = rng.choose_some(&all, promised + 1);
        let is_predicted = is_survivable(&server, &lost);
        server.kill();
        for directory in &lost {
            unmount(directory);
        }
        let survives = Server::try_start(&options).is_ok_and(|server| {
            server
                .admin(&["census", "--json"])
                .stdout
                .contains("\"unreadable_versions\": 0")
                && has(&server, "first")
        });
        assert_eq!(survives, is_predicted, "{lost:?} of {all:?}");
    }
}

#[test]
fn outdated_half_starts_only_on_request_and_then_prevails() {
    let (_scratch, options) = serve(2);
    let one = &options.disks[0];
    let other = &options.disks[1];
    start_with_objects(&options).kill();
    unmount(one);
    let without_witness = options
        .clone()
        .env("CAIRN_SERVE_STATE_DIRECTORY", "elsewhere");
    assert_refused(&without_witness, "may have gone on");
    write(&Server::start(&options), "given-up");

    mount(one);
    unmount(other);
    assert_refused(&options, "is outdated");
    assert_refused(&without_witness, "cairn recover");
    write(
        &Server::start(&options.clone().args(&["--accept-outdated"])),
        "kept",
    );

    mount(other);
    let server = Server::start(&options);
    wait_until_safe(&server, 1);
    assert!(has(&server, "first") && has(&server, "kept") && !has(&server, "given-up"));
    assert!(fs::exists(other.join("meta.damaged-1/db")).unwrap());
}

#[test]
fn snapshot_of_all_directories_at_one_instant_has_every_acknowledged_write() {
    let mut rng = Rng::from_environment("snapshot");
    let runtime = runtime();
    let (_scratch, options) = serve(3);
    let (_other, copy) = serve(3);
    let (server, models) = start_with_models(&options);
    let load = Load::start(&runtime, &server.client(), models, &mut rng, SMALL_PERCENT);
    assert!(load.wait_for(20 + rng.below(30), TIMEOUT));
    kill_process(
        Pid::from_raw(server.pid().cast_signed()).unwrap(),
        Signal::STOP,
    )
    .unwrap();
    assert!(wait::until(TIMEOUT, || {
        let mut threads = fs::read_dir(format!("/proc/{}/task", server.pid())).unwrap();
        threads.all(|thread| {
            fs::read_to_string(thread.unwrap().path().join("stat"))
                .is_ok_and(|stat| stat.contains(") T "))
        })
    }));
    for (from, to) in options.disks.iter().zip(&copy.disks) {
        assert!(
            Command::new("cp")
                .arg("-aT")
                .args([from, to])
                .status()
                .unwrap()
                .success()
        );
    }
    server.kill();
    wait_until_safe(&start_and_check(&copy, &mut load.end(&runtime)), 1);
}

fn is_survivable(server: &Server, lost: &[PathBuf]) -> bool {
    let mut command = vec!["what-if", "lose"];
    command.extend(lost.iter().map(|disk| disk.to_str().unwrap()));
    let ran = server.admin(&command);
    assert!(
        ran.stdout.starts_with("now: survives the loss of"),
        "{}",
        ran.stderr
    );
    ran.status.success()
}

fn start_with_models(options: &Options) -> (Server, Vec<KeyModel>) {
    let server = Server::start(options);
    run(&server, &format!("bucket create {BUCKET}"), 0);
    (server, (0..2).map(|_| KeyModel::new(BUCKET)).collect())
}

fn start_and_check(options: &Options, models: &mut [KeyModel]) -> Server {
    let server = Server::start(options);
    let client = server.client();
    runtime().block_on(async {
        resolve_unknown(&client, models).await;
        check(&client, models).await;
    });
    server
}

/// Tries up to `limit` sets for each number of disks.
fn lose_sets(limit: usize) {
    let mut rng = Rng::from_environment("lost sets");
    let runtime = runtime();
    for (count, parity) in SIZES {
        let sets: Vec<u32> = (0..1 << count)
            .filter(|set: &u32| set.count_ones() as usize == parity)
            .collect();
        for set in rng.choose_some(&sets, limit.min(sets.len())) {
            println!("lost sets: {set:0count$b}");
            let (_scratch, options) = serve(count);
            let lost = (0..count).filter(|at| set >> at & 1 == 1);
            let lost: Vec<_> = lost.map(|at| options.disks[at].clone()).collect();
            let (server, models) = start_with_models(&options);
            let load = Load::start(&runtime, &server.client(), models, &mut rng, SMALL_PERCENT);
            assert!(load.wait_for(10 + rng.below(30), TIMEOUT));
            wait_until_safe(&server, parity);
            assert!(is_survivable(&server, &lost));
            server.kill();
            let mut models = load.end(&runtime);
            for disk in &lost {
                unmount(disk);
            }
            let server = start_and_check(&options, &mut models);
            write(&server, "later");
            assert!(has(&server, "later"));
            assert_eq!(run(&server, "status", 2)["survives"]["disks"], 0);
            assert!(
                lost.iter()
                    .all(|disk| fs::read_dir(disk).unwrap().count() == 0)
            );
        }
    }
}

/// Each round has a kill. A disk leaves before or after it, and returns while the server runs or before its start.
fn go_and_come_back(count: usize, rounds: usize) {
    let mut rng = Rng::from_environment("away and back");
    let runtime = runtime();
    let (_scratch, options) = serve(count);
    let (mut server, mut models) = start_with_models(&options);
    for round in 0..rounds {
        let disk = rng.choose(&options.disks);
        let leaves_early = round % 2 == 0;
        let returns_early = round % 4 >= 2;
        println!("away and back: round {round}, {}", disk.display());
        if !leaves_early {
            server.kill();
            unmount(disk);
            server = Server::start(&options);
        }
        let load = Load::start(&runtime, &server.client(), models, &mut rng, SMALL_PERCENT);
        if leaves_early {
            unmount(disk);
            wait_for_status(&server, |status| {
                status["problems"].to_string().contains("mount it again")
            });
        }
        assert!(
            load.wait_for(5 + rng.below(20), TIMEOUT),
            "{}",
            server.log_tail()
        );
        if leaves_early && !returns_early {
            mount(disk);
            wait_for_status(&server, |status| {
                status["server"]["directories"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .filter(|one| one["has_metadata"] == true)
                    .count()
                    == count.min(5)
            });
        }
        server.kill();
        models = load.end(&runtime);
        if returns_early {
            mount(disk);
        }
        server = start_and_check(&options, &mut models);
        if !leaves_early && !returns_early {
            mount(disk);
        }
        wait_until_safe(&server, (count / 2).min(2));
    }
}
