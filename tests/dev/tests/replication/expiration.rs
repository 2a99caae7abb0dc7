//! Lifecycle rules in a bucket that is replicated.

use std::time::Duration;

use cairn_dev_tests::wait;

use super::{BUCKET, PEER, Site, configuration, object, rule, subresource, with_body};

const EXPIRE_ALL: &str = "<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/>\
    <Expiration><Days>1</Days></Expiration>\
    <NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>\
    </Rule></LifecycleConfiguration>";

#[test]
fn version_expires_only_after_its_copy() {
    let mut east = Site::new("expiration");
    let west = Site::new("expiration-west");
    east.options = east.options.env("CAIRN_LIFECYCLE_DAY", "200ms");
    let mut west = west.start(east.options.s3);
    let east = east.start(west.options.s3);
    let selected = rule(1, "<Prefix>selected</Prefix>", PEER, "");
    east.ok(configuration(BUCKET, &[selected]));
    east.put("skipped", "no rule selects it");
    east.catch_up();
    west.kill();
    east.put("selected", "content");
    let await_keys = |expected: &[&str]| {
        let is_reached = || east.listed(BUCKET, "Key") == expected;
        assert!(
            wait::until(Duration::from_mins(1), is_reached),
            "{}",
            east.listing()
        );
    };

    east.ok(with_body(
        subresource("PUT", BUCKET, "lifecycle"),
        EXPIRE_ALL,
    ));
    await_keys(&["selected"]);
    assert_eq!(east.status_of("selected"), "PENDING");

    west.restart();
    await_keys(&[]);
    assert_eq!(west.ok(object("GET", "selected")).text(), "content");
}
