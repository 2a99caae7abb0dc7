//! Copies whose data is lost: a comparison names them, and a resync replaces the data in place.

use cairn_dev_tests::body::Pattern;
use cairn_dev_tests::checksum::Algorithm;
use cairn_dev_tests::request::Request;
use cairn_dev_tests::rng::Rng;
use serde_json::json;

use super::secrets::{self, with_customer_key};
use super::versions::kms_rule;
use super::{PEER, Site, configuration, object, version, with_body};
use crate::damage::flip_bits;
use crate::fixture::{BUCKET, KIB, MIB};
use crate::shared_data::copy_in_parts;

const LEN: u64 = 200 * KIB;

impl Site {
    /// Damages all data on the site's only disk, and keeps the metadata.
    fn lose_data(&mut self) {
        self.kill();
        flip_bits(
            &self.options.disks,
            8 * KIB,
            &mut Rng::from_environment("lost copies"),
        );
        self.restart();
    }
}

fn put(key: &str) -> Request {
    object("PUT", key).body(Pattern::of(key, 1, LEN).bytes())
}

/// Returns a request that offers other bytes for the lost data of a version.
fn forgery(key: &str, id: &str) -> Request {
    object("PUT", key)
        .header("x-amz-cairn-replica-version", id)
        .header("x-amz-cairn-replica-modified", "1")
        .header("x-amz-cairn-replica-refill", "replace=0,0")
        .body(Pattern::of("forged", 1, LEN).bytes())
}

#[test]
fn resync_replaces_lost_data_under_a_lock_in_both_directions_and_only_by_the_same_bytes() {
    let (mut east, mut west) = Site::pair("refill");
    for site in [&east, &west] {
        site.admin("key create far");
        site.ok(configuration(BUCKET, &[kms_rule(PEER, "far")]));
    }
    let locked = east.write(put("locked"));
    let retention = "<Retention><Mode>COMPLIANCE</Mode><RetainUntilDate>2099-01-01T00:00:00Z</RetainUntilDate></Retention>";
    east.ok(with_body(
        object("PUT", "locked").query("retention", ""),
        retention,
    ));
    east.ok(put("kms").header("x-amz-server-side-encryption", "aws:kms"));
    east.ok(with_customer_key(put("sse-c")));
    east.put_parts(
        "parts",
        Pattern::of("parts", 1, 5 * MIB + LEN).parts(5 * MIB),
    );
    secrets::put_parts(&east, "sse-c-parts", LEN, Some(Algorithm::Sha256));
    // Clients and the replica see other parts than those that are stored.
    east.put_parts(
        "sliced/old",
        Pattern::of("moved", 1, 6 * MIB + LEN).parts(5 * MIB),
    );
    copy_in_parts(east.server(), "sliced/old", "sliced");
    east.assert_in_sync();
    let listing = west.listing();
    let refusal = |site: &Site| site.send(forgery("locked", &locked)).text();
    assert!(refusal(&west).contains("is readable"));

    west.lose_data();
    let keys = [
        "kms",
        "locked",
        "parts",
        "sliced",
        "sliced/old",
        "sse-c",
        "sse-c-parts",
    ];
    assert_eq!(
        east.differences("--content"),
        keys.map(|key| format!("unreadable {key}"))
    );
    assert!(refusal(&west).contains("not provably the same"));
    east.admin("replication resync bucket");
    east.assert_in_sync();

    east.lose_data();
    // Here, the two versions share their data. Each part comes back through one while the other is sending it.
    east.set_faults(&[("sliced/old", "600ms"), ("sliced", "800ms")].map(|(key, duration)| {
        json!({"action": "delay", "duration": duration, "operation": "PutObject", "key": key})
    }));
    west.admin("replication resync bucket --replicas");
    west.assert_in_sync();
    for site in [&east, &west] {
        assert_eq!(site.listing(), listing);
        assert_eq!(site.send(version("DELETE", "locked", &locked)).status, 403);
        let read = site.ok(with_customer_key(object("GET", "sse-c")));
        assert!(read.body == Pattern::of("sse-c", 1, LEN).bytes());
    }
}
