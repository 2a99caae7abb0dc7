//! Alerts of a cluster: one sender, across a change of the leader, and without gateways and a majority.

use cairn_cluster_tests::cluster::Cluster;
use cairn_cluster_tests::description::Role;
use cairn_cluster_tests::status::Status;
use cairn_dev_tests::webhook::Webhook;

use crate::fixture::start_cluster_with_environment;

fn leader(cluster: &Cluster) -> String {
    let status = cluster.wait_for_status("all groups have a leader", Status::is_led);
    status.group(0).unwrap().leader.clone().unwrap()
}

/// Waits for the message with this number, and checks that it is the last one and contains `text`.
#[track_caller]
fn expect_message(webhook: &Webhook, number: usize, text: &str) {
    let messages = webhook.alerts(number);
    assert_eq!(messages.len(), number, "{messages:?}");
    assert!(
        messages[number - 1].to_string().contains(text),
        "{text} in {messages:?}"
    );
}

#[test]
fn each_change_is_announced_once_whoever_leads_and_also_without_a_majority() {
    let webhook = Webhook::start();
    let url = format!("--set=alerts.webhooks.chat.url={}", webhook.url);
    let arguments = [
        "--meta=3",
        "--storage=1",
        "--gateways=1",
        "--set=meta.data_groups=1",
        "--set=alerts.severity=problem",
        &url,
    ];
    let faster = |_: &_| vec![("CAIRN_TEST_POLLING_DIVISOR".to_owned(), "10".to_owned())];
    let cluster = start_cluster_with_environment("alerts", &arguments, faster);
    cluster.admin_stdout(&["alerts", "test"]);
    expect_message(&webhook, 1, "Test");

    cluster.control("kill", &["gateway-1"]);
    expect_message(&webhook, 2, "Problem: No gateway");
    let first = leader(&cluster);
    cluster.admin_stdout(&["metadata-group", "transfer-leader", "0"]);
    assert_ne!(leader(&cluster), first);

    // The node that is left has never led, or leads no more.
    let mut lost = cluster.description().names(Role::Meta);
    let second = leader(&cluster);
    lost.retain(|name| *name == first || *name == second);
    cluster.control("start", &["gateway-1"]);
    expect_message(&webhook, 3, "Resolved: No gateway");

    cluster.control("kill", &["gateway-1"]);
    cluster.control("kill", &lost);
    expect_message(&webhook, 4, "no-leader");

    // A restart of the last node too must not lose the end.
    let all = cluster.description().names(Role::Meta);
    let survivor = all.iter().find(|name| !lost.contains(name)).unwrap();
    assert!(
        cluster
            .admin_stdout(&["alerts"])
            .contains(&format!("sent by {survivor}"))
    );
    cluster.control("stop", &[survivor]);
    cluster.control(
        "start",
        &[all.as_slice(), &["gateway-1".to_owned()]].concat(),
    );
    expect_message(&webhook, 5, "Resolved");
    cluster.finish(&[]);
}
