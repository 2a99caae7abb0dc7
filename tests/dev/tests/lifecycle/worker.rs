//! The worker under kills and stalled transfers.

use std::fs;
use std::net::TcpListener;

use cairn_dev_tests::lifecycle::{EXPIRE_NOW, prefix_rule};
use cairn_dev_tests::wait;

use super::{Store, TIMEOUT, object, put};

#[test]
fn expiry_continues_after_kills_with_exact_counters() {
    let mut store = Store::start();
    store.send_all((0..1500).map(|number| put(&format!("old/{number}"))));
    store.send(put("stays"));
    store.set_rules(&[prefix_rule("old/", EXPIRE_NOW)]);
    let mut previous = 1501;
    for kills_left in (0..3).rev() {
        let has_progress = wait::until(TIMEOUT, || {
            let [objects, bytes, stored] = store.counters();
            assert!(objects <= previous && [bytes, stored] == [4 * objects; 2]);
            objects < std::mem::replace(&mut previous, objects) || objects == 1
        });
        assert!(has_progress);
        if kills_left > 0 {
            store = store.kill_and_restart();
        }
    }
    store.wait_for("Key", &["stays"]);
    assert_eq!(store.counters(), [1, 4, 4]);
}

#[test]
fn stalled_tier_delays_neither_expiry_nor_other_transitions() {
    let tier = TcpListener::bind("127.0.0.1:0").unwrap();
    tier.set_nonblocking(true).unwrap();
    let store = Store::start_with(|scratch, options| {
        let secret = scratch.path().join("secret");
        fs::write(&secret, "secret-of-the-tier").unwrap();
        let endpoint = format!("http://{}", tier.local_addr().unwrap());
        options
            .env("CAIRN_TIERS_COLD_URL", "s3://cold/copies")
            .env("CAIRN_TIERS_COLD_ENDPOINT", &endpoint)
            .env("CAIRN_TIERS_COLD_ACCESS_KEY", "tier")
            .env("CAIRN_TIERS_COLD_SECRET_KEY_FILE", secret.to_str().unwrap())
    });
    store.admin(&["storage-class", "set", "GLACIER", "--tier", "cold"]);
    store.admin(&[
        "storage-class",
        "set",
        "GLACIER_IR",
        "--profile",
        "1+0",
        "--yes",
    ]);
    let cold = |number| put(&format!("cold/{number}")).header("x-amz-storage-class", "GLACIER");
    store.send_all((0..150).map(cold));
    let _unanswered = wait::poll(TIMEOUT, || tier.accept().ok()).unwrap();

    store.send(object("PUT", "warm").body(vec![7; 200_000]));
    let cool = "<Transition><Days>0</Days><StorageClass>GLACIER_IR</StorageClass></Transition>";
    store.set_rules(&[prefix_rule("warm", cool), prefix_rule("cold/", EXPIRE_NOW)]);
    store.wait_for("StorageClass", &["GLACIER_IR"]);
}
