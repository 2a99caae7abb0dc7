//! The worker under kills, long histories and stalled transfers, and its cost when nothing is due.

use std::fs;
use std::net::TcpListener;

use cairn_dev_tests::lifecycle::{EXPIRE_NOW, expire_after, prefix_rule, rule};
use cairn_dev_tests::wait;

use super::{DAY, Store, TIMEOUT, expire_noncurrent, object, put};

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
    store.wait_for("versions", "Key", &["stays"]);
    assert_eq!(store.counters(), [1, 4, 4]);
}

#[test]
fn long_history_shrinks_while_its_key_is_written() {
    let store = Store::start();
    store.set_versioning("Enabled");
    store.send_all((0..1100).map(|_| put("key")));
    store.set_rules(&[rule("", &expire_noncurrent(Some(2)))]);
    assert!(wait::until(TIMEOUT, || {
        store.send(put("key"));
        store.metric("actions") >= 1100
    }));
    let ids = [(); 3].map(|()| store.create_version(put("key")));
    store.wait_for("versions", "VersionId", &[&ids[2], &ids[1], &ids[0]]);
    assert_eq!(store.counters(), [1, 4, 12]);
}

#[test]
fn days_with_nothing_due_evaluate_no_key_and_write_nothing() {
    let mut store = Store::start();
    store.send_all((0..100).map(|number| put(&number.to_string())));
    store.set_rules(&[rule("", &expire_after(9999))]);
    store.wait_for_metric("evaluated_keys", 100);
    store.pass_days(1);
    // A new leader does not evaluate the keys again either.
    store = store.kill_and_restart();
    let has_worked = || store.metric("evaluated_keys") + store.metric("commands") > 0;
    assert!(!wait::until(5 * DAY, has_worked));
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
    store.admin(&["storage-class", "set", "GLACIER_IR", "--profile", "1+0"]);
    let cold = |number| put(&format!("cold/{number}")).header("x-amz-storage-class", "GLACIER");
    store.send_all((0..150).map(cold));
    let _unanswered = wait::poll(TIMEOUT, || tier.accept().ok()).unwrap();

    store.send(object("PUT", "warm").body(vec![7; 200_000]));
    let cool = "<Transition><Days>0</Days><StorageClass>GLACIER_IR</StorageClass></Transition>";
    store.set_rules(&[prefix_rule("warm", cool), prefix_rule("cold/", EXPIRE_NOW)]);
    store.wait_for("versions", "StorageClass", &["GLACIER_IR"]);
}
