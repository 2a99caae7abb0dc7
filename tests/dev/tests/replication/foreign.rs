//! Destination that assigns its own version ids: a server behind a relay that hides its make.

use cairn_dev_tests::relay::disguise;
use serde_json::json;
use tokio::runtime::Runtime;

use super::versions::check_changes_of_settings;
use super::{DELETIONS, Site, object, version};
use crate::fixture::{BUCKET, runtime};

#[test]
fn lost_responses_double_no_version_and_deletions_hit_the_right_one() {
    let (east, west, _relay) = disguised_pair("foreign");
    east.replicate(DELETIONS);
    let operations = ["PutObject", "DeleteObject", "CompleteMultipartUpload"];
    west.set_faults(
        &operations.map(|name| json!({"action": "lose-response", "operation": name, "times": 1})),
    );

    let old = east.put("key", "1");
    east.put_parts("key", vec!["22".into()]);
    let markers = [(); 2].map(|()| east.write(object("DELETE", "key")));
    east.assert_in_sync();
    assert_eq!(west.listed(BUCKET, "Key").len(), 4);
    assert!(!west.listing().contains(&old));

    for id in markers.iter().chain([&old]) {
        east.ok(version("DELETE", "key", id));
    }
    east.admin("replication resync bucket");
    check_changes_of_settings(&east, &west, "key");
    assert_eq!(west.listed(BUCKET, "Key").len(), 1);
    assert_eq!(west.ok(object("GET", "key")).text(), "22");

    east.ok(super::secrets::with_customer_key(object("PUT", "secret")));
    assert!(
        east.catch_up()["last_failure"]
            .to_string()
            .contains("SSE-C")
    );
    assert_eq!(east.differences(""), ["missing secret"]);
}

fn disguised_pair(label: &str) -> (Site, Site, Runtime) {
    let runtime = runtime();
    let west = Site::new(&format!("{label}-west"));
    let address = disguise(&runtime, west.options.s3, "Other");
    (
        Site::new(label).start(address),
        west.start(address),
        runtime,
    )
}
