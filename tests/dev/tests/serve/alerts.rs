//! Alerts of one server, through webhooks, the heartbeat and the health path.

use cairn_dev_tests::connection::fetch;
use cairn_dev_tests::server::{Options, Server};
use cairn_dev_tests::wait;
use cairn_dev_tests::webhook::Webhook;

use super::backup::{restore, successor, with_backup};
use super::{
    TIMEOUT, mount, serve, start_with_objects, status_now, unmount, wait_for_status,
    wait_until_safe, write,
};
use crate::census::run;

/// Adds a webhook, and shortens all graces to a twentieth.
fn with_webhook(options: Options, name: &str, webhook: &Webhook) -> Options {
    options.env("CAIRN_TEST_POLLING_DIVISOR", "20").env(
        &format!("CAIRN_ALERTS_WEBHOOKS_{name}_URL"),
        &format!("{}/hush", webhook.url),
    )
}

#[track_caller]
fn wait_for_text(webhook: &Webhook, text: &str) {
    let received = || format!("{:?}", webhook.posts());
    assert!(
        wait::until(TIMEOUT, || received().contains(text)),
        "{text} in {}",
        received()
    );
}

/// Waits for this response of the health path, which has the result of the last check.
#[track_caller]
fn wait_for_health(server: &Server, status: u16, text: &str) {
    let health = || fetch(server.options().console, "/-/healthy", TIMEOUT).unwrap();
    let is_reached = wait::until(TIMEOUT, || {
        let response = health();
        response.status == status && response.text() == text
    });
    assert!(is_reached, "{}", health().text());
}

#[test]
fn pulled_disk_causes_one_message_across_a_restart_and_its_return_another() {
    let webhook = Webhook::start();
    let heartbeat = Webhook::start();
    let (_scratch, options) = serve(4);
    let options = with_webhook(options, "CHAT", &webhook)
        .env("CAIRN_ALERTS_SEVERITY", "problem")
        .env("CAIRN_ALERTS_HEARTBEAT_URL", &heartbeat.url);
    let server = start_with_objects(&options);
    wait_until_safe(&server, 2);
    wait_for_health(&server, 200, "healthy\n");

    let disk = &options.disks[1];
    unmount(disk);
    let message = webhook.alerts(1).remove(0);
    let subject = message["subject"].as_str().unwrap();
    assert!(
        subject.contains(&format!("Problem: Disk missing: {}", disk.display())),
        "{message}"
    );
    assert!(
        message.to_string().contains("cairn admin disk replace"),
        "{message}"
    );
    wait_for_health(&server, 503, "problem\n");

    // A heartbeat follows the record of the delivery, and after the restart a decision of the new process.
    let wait_for_heartbeats = |count: usize| {
        let total = heartbeat.posts().len() + count;
        assert!(wait::until(TIMEOUT, || heartbeat.posts().len() >= total));
    };
    wait_for_heartbeats(1);
    assert!(server.terminate(TIMEOUT).success());
    let server = Server::start(&options);
    wait_for_heartbeats(2);
    let report = run(&server, "alerts", 0);
    assert_eq!(report["open"][0]["title"], "Disk missing", "{report}");
    assert!(!report.to_string().contains("hush"), "{report}");

    mount(disk);
    let messages = webhook.alerts(2);
    let subject = messages[1]["subject"].as_str().unwrap();
    assert!(subject.contains("Resolved: Disk missing"), "{messages:?}");
    wait_until_safe(&server, 2);
    wait_for_health(&server, 200, "healthy\n");
}

#[test]
fn store_that_becomes_quiet_goes_on_sending_and_a_restored_one_begins_with_a_write() {
    let [of_original, of_trial] = [Webhook::start(), Webhook::start()];
    let (scratch, options) = with_backup(1);
    let (_new, new) = successor(&options, 1);
    let options = with_webhook(options, "CHAT", &of_original);
    let original = start_with_objects(&options);
    run(&original, "backup now --wait", 0);
    restore(&new, &[], 0);
    let new = with_webhook(new, "CHAT", &of_trial).env("CAIRN_ALERTS_HEARTBEAT_URL", &of_trial.url);
    let trial = Server::start(&new);

    let status = status_now(&original);
    let file = format!("backup/promotion-{}", status["cluster"].as_str().unwrap());
    let promotion = r#"{"time_ms": 1, "server": "spare"}"#;
    std::fs::write(scratch.path().join(file), promotion).unwrap();
    wait_for_text(&of_original, "other-copy");
    assert!(original.terminate(TIMEOUT).success());
    let original = Server::start(&options);
    write(&original, "later");
    wait_for_text(&of_original, "quiet-in-use");

    assert_eq!(run(&original, "alerts", 0)["is_quiet"], false);
    assert_eq!(run(&trial, "alerts", 0)["is_quiet"], true);
    assert!(trial.admin(&["alerts", "test"]).stderr.contains("--real"));
    assert!(of_trial.posts().is_empty(), "{:?}", of_trial.posts());

    write(&trial, "trial");
    wait_for_health(&trial, 503, "problem\n");
    let ready = fetch(new.console, "/-/ready", TIMEOUT).unwrap();
    assert_eq!(ready.status, 200);
    wait_for_text(&of_trial, "quiet-in-use");
    assert_eq!(run(&trial, "alerts", 0)["is_quiet"], false);
}

#[test]
fn failing_channel_is_a_warning_and_gets_what_it_has_missed() {
    let working = Webhook::start();
    let failing = Webhook::start();
    failing.reject(Some(""));
    let (_scratch, options) = serve(4);
    let options = with_webhook(options, "A", &working).env("CAIRN_ALERTS_SEVERITY", "problem");
    let options = with_webhook(options, "B", &failing);
    let server = Server::start(&options);
    let results = run(&server, "alerts test", 2);
    assert!(
        results[0]["error"].is_null() && results[1]["error"].is_string(),
        "{results}"
    );

    unmount(&options.disks[1]);
    wait_for_status(&server, |status| {
        status["findings"].to_string().contains("alerts-failing")
    });
    run(&server, "alerts", 2);
    wait_for_text(&working, "Disk missing");
    wait_for_text(&working, "webhook b");

    failing.reject(None);
    run(&server, "alerts test", 0);
    wait_for_text(&failing, "Disk missing");
    wait_for_status(&server, |status| {
        !status["findings"].to_string().contains("alerts-failing")
    });
}

#[test]
fn status_shows_the_lack_of_channels_and_dev_ignores_its_channels() {
    let (_scratch, options) = serve(1);
    let server = Server::start(&options);
    assert!(
        server
            .admin(&["status"])
            .stdout
            .contains("nobody is notified")
    );
    assert!(
        server
            .admin(&["alerts", "test"])
            .stderr
            .contains("no channel is set")
    );
    drop(server);

    let webhook = Webhook::start();
    let (_scratch, options) = serve(1);
    let options = Options {
        subcommand: "dev",
        ..with_webhook(options, "CHAT", &webhook)
    };
    let server = Server::start(&options);
    assert!(
        !server
            .admin(&["status"])
            .stdout
            .contains("nobody is notified")
    );
    assert!(
        server
            .admin(&["alerts", "test"])
            .stderr
            .contains("sends no alerts")
    );
}
