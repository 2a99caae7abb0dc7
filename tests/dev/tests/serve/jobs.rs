//! `cairn admin activity` lists the periodic jobs of a server.

use std::fs;

use cairn_dev_tests::server::Server;
use cairn_dev_tests::{fake_time, ports, wait};
use serde_json::Value;

use super::{TIMEOUT, finding, serve, start_with_objects, wait_for_status};
use crate::census::run;

const RELOAD: &str = "reload master keys";

/// Waits until a job of this name is listed in a state for which `holds` returns `true`.
fn wait_for_job(server: &Server, name: &str, holds: impl Fn(&Value) -> bool) -> Value {
    let found = wait::poll(TIMEOUT, || {
        let activity = run(server, "activity", 0);
        let mut jobs = activity["jobs"].as_array().unwrap().iter();
        jobs.find(|job| job["name"] == name && holds(job)).cloned()
    });
    found.unwrap_or_else(|| panic!("{name}: {}", run(server, "activity", 0)["jobs"]))
}

#[test]
fn jobs_are_listed_with_their_last_run_and_error() {
    let (scratch, options) = serve(2);
    let file = scratch.path().join("keys/master.key");
    let options = options.env("CAIRN_CLUSTER_MASTER_KEY_FILE", file.to_str().unwrap());
    let server = start_with_objects(&options);
    let has_run = |job: &Value| job["last_run_ms"].is_u64();
    for name in ["apply lifecycle rules", "check the directories", RELOAD] {
        wait_for_job(&server, name, has_run);
    }
    assert!(server.admin(&["scrub", "start", "--wait"]).status.success());
    let is_idle = |job: &Value| has_run(job) && job["is_running"] == false;
    let scrub = wait_for_job(&server, "scrub disks", is_idle);
    assert_eq!(scrub["needs_disks"], true);
    let topology = wait_for_job(&server, "refresh the topology", has_run);
    assert_eq!(topology["watches_metadata"], true);

    let key = fs::read(&file).unwrap();
    fs::write(&file, "not a key\n").unwrap();
    wait_for_job(&server, RELOAD, |job| job["is_failing"] == true);
    let text = server.admin(&["activity"]).stdout;
    let mut lines = text.lines().map(str::trim);
    let line = lines.find(|line| line.starts_with(RELOAD)).unwrap();
    assert!(line.contains("last run "), "{text}");
    assert!(lines.next().unwrap().starts_with("failing: "), "{text}");
    assert!(!text.contains("scrub disks"), "{text}");
    let all = server.admin(&["activity", "--jobs"]).stdout;
    assert!(all.contains("scrub disks"), "{all}");

    fs::write(&file, key).unwrap();
    let recovered = wait_for_job(&server, RELOAD, |job| job["is_failing"] == false);
    assert!(recovered["last_error"]["message"].is_string());
    // A look that finds nothing to scrub is no run.
    assert_eq!(
        wait_for_job(&server, "scrub disks", has_run)["runs"],
        scrub["runs"]
    );
    let metrics = server.scrape();
    for metric in ["cairn_job_runs_total", "cairn_job_failures_total"] {
        assert!(metrics.count(metric, &[("name", RELOAD)]) > 0, "{metric}");
    }
}

#[test]
fn job_that_keeps_failing_is_a_finding_until_it_succeeds() {
    let (scratch, options) = serve(1);
    let directory = scratch.path().join("websites");
    for folder in ["empty", "lost+found"] {
        fs::create_dir_all(directory.join(folder)).unwrap();
    }
    let certificates = directory.to_str().unwrap();
    let options = options
        .env("CAIRN_TEST_POLLING_DIVISOR", "20")
        .env("CAIRN_WEBSITE_TLS_ADDRESS", &ports::free().to_string())
        .env("CAIRN_WEBSITE_CERTIFICATE_DIRECTORY", certificates);
    let server = Server::start(&options);

    let status = wait_for_status(&server, |status| finding(status, "job-failing").is_some());
    let message = finding(&status, "job-failing").unwrap();
    for part in ["reload certificates of websites", "websites/empty"] {
        assert!(message.contains(part), "{message}");
    }

    fs::remove_dir(directory.join("empty")).unwrap();
    wait_for_status(&server, |status| finding(status, "job-failing").is_none());
}

#[test]
fn census_is_repeated_after_the_clock_has_jumped_ahead() {
    let (scratch, mut options) = serve(1);
    let offset = scratch.path().join("offset");
    fs::write(&offset, "-13h").unwrap();
    for (name, value) in fake_time::following(&offset) {
        options = options.env(&name, &value);
    }
    let server = Server::start(&options);
    let has_counted = || server.scrape().count("cairn_census_passes_total", &[]) > 0;
    assert!(wait::until(TIMEOUT, has_counted));

    fs::write(offset.with_extension("new"), "+0").unwrap();
    fs::rename(offset.with_extension("new"), &offset).unwrap();
    wait_for_status(&server, |status| {
        let age_ms = status["census"]["age_ms"].as_u64();
        age_ms.is_some_and(|age_ms| age_ms < 3_600_000)
    });
}
