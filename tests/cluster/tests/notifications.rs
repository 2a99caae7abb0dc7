//! Notifications go on when the gateway that sends them is killed.

use cairn_cluster_tests::description::Role;
use cairn_dev_tests::caller::Caller;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::webhook::{Webhook, put_rules, rule};

use crate::fixture::start_cluster;

#[test]
fn other_gateway_continues_at_the_cursor_of_a_killed_one() {
    let hook = Webhook::start();
    let arguments = [
        "--meta=1",
        "--storage=1",
        "--gateways=2",
        "--profile=1+0",
        "--set=meta.data_groups=1",
        "--set=events.targets.hook.type=webhook",
        &format!("--set=events.targets.hook.url={}", hook.url),
    ];
    let cluster = start_cluster("notifications", &arguments);
    let roots = cluster.roots();
    let mut expected = Vec::new();
    let mut write = |through: &[Caller]| {
        for (root, key) in through.iter().cycle().zip(["a", "b", "c"].repeat(4)) {
            root.send(Request::key("PUT", "bucket", key)).ok();
            expected.push(format!("ObjectCreated:Put {key}"));
        }
        expected.len()
    };
    // The bucket goes to a group that is younger than the gateways.
    roots[0].send(Request::new("PUT", "/older")).ok();
    cluster.admin_stdout(&["metadata-group", "add", "--total=2"]);
    roots[0].send(Request::new("PUT", "/bucket")).ok();
    roots[0]
        .send(put_rules(
            "bucket",
            &[rule("arn:cairn:sqs::hook:webhook", "ObjectCreated:*", "")],
        ))
        .ok();
    hook.events(write(&roots));
    hook.reject(Some(""));
    write(&roots);
    hook.wait_for_rejections(1);

    let gateways = cluster.scrapes(Role::Gateway);
    let sender = (0..2)
        .max_by_key(|&index| gateways[index].1.count("cairn_events_sent_total", &[]))
        .unwrap();
    cluster.kill(&[&gateways[sender].0]);
    hook.reject(None);
    let count = write(&[roots[1 - sender].clone()]);

    assert_eq!(hook.events(count), expected);
    assert!(
        hook.posts().len() < count + 12,
        "acknowledged events were all sent again"
    );
    cluster.finish(&[]);
}
