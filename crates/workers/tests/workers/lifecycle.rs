//! Actions of the lifecycle worker, long histories, and its cost when nothing is due. To show that a version
//! stays, a test waits for one that is due later.

mod store;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use cairn_cluster_client::TopologyCache;
use cairn_dev_tests::lifecycle::{EXPIRE_NOW, expire_after, prefix_rule, rule};
use cairn_runtime::{Metrics, Tasks};
use cairn_testkit::wait::until;
use cairn_types::lock::{BucketLock, LegalHold, Retention, RetentionMode};
use cairn_types::namespace::data::{UploadKey, WriteCondition};
use cairn_types::namespace::{Control, MaintenanceMutation};
use cairn_types::object::{NewPart, NewUpload, ObjectHeaders};
use cairn_types::settings::{ObjectSettings, SettingChange};
use cairn_types::tag::Tags;
use cairn_types::version::{NamedVersion, Versioning};
use cairn_workers::UploadExpiry;
use tokio::time::sleep;

use self::store::{DAY, Store, key, object};

const TAG: &str = "<Tag><Key>temporary</Key><Value>yes</Value></Tag>";
const REMOVE_MARKERS: &str =
    "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>";
const ABORT_UPLOADS: &str = "<AbortIncompleteMultipartUpload>\
    <DaysAfterInitiation>1</DaysAfterInitiation></AbortIncompleteMultipartUpload>";
const VERSIONED: SettingChange = SettingChange::Versioning(Versioning::Enabled);

#[tokio::test(start_paused = true)]
async fn tags_count_as_they_are_when_the_object_is_due() {
    let store = Store::start().await;
    let temporary = Tags::of_object(vec![("temporary".to_owned(), "yes".to_owned())]).unwrap();
    let mut tagged = object("body");
    tagged.settings.tags = temporary.clone();
    let set_tags = async |name, tags| {
        let key = key(name);
        let changed = store.objects.set_tags(&store.bucket, &key, None, &tags);
        changed.await.unwrap();
    };
    store.set_rules(&[rule(TAG, &expire_after(6))]).await;
    store.put("tagged-later").await;
    store.put_object("untagged", tagged.clone()).await;
    store.wait_for_metric("evaluated_keys", 2).await;
    set_tags("untagged", Tags::default()).await;
    store.put_object("last", tagged).await;
    let remaining = ["tagged-later", "untagged"];
    store.wait_for(Store::keys, &remaining).await;
    set_tags("tagged-later", temporary).await;
    store.wait_for(Store::keys, &["untagged"]).await;
}

#[tokio::test(start_paused = true)]
async fn changed_and_removed_rules_apply_to_scheduled_objects() {
    let store = Store::start().await;
    let set_days = async |a, b| {
        let rules = [("a", a), ("b", b)].map(|(key, days)| prefix_rule(key, &expire_after(days)));
        store.set_rules(&rules).await;
    };
    let put_and_schedule = async |key| {
        let evaluated = store.metric("evaluated_keys");
        store.put(key).await;
        store.wait_for_metric("evaluated_keys", evaluated + 1).await;
    };
    set_days(6, 9999).await;
    put_and_schedule("a").await;
    put_and_schedule("b").await;
    set_days(9999, 7).await;
    store.wait_for(Store::keys, &["a"]).await;

    put_and_schedule("b").await;
    store.set_rules(&[]).await;
    store.pass_days(8).await;
    assert_eq!(store.keys().await, ["a", "b"]);
}

#[tokio::test(start_paused = true)]
async fn versioned_key_gets_a_marker_then_loses_its_versions_and_the_marker() {
    let store = Store::start().await;
    store.change(VERSIONED).await;
    store.put("key").await;
    let second = store.put("key").await;
    let third = store.put("key").await;
    let keep_one = rule("", &expire_noncurrent(Some(1)));
    store.set_rules(&[keep_one]).await;
    store.wait_for(Store::ids, &[third, second]).await;
    store.set_rules(&[rule("", &expire_after(1))]).await;
    store.wait_for(Store::keys, &["key"; 3]).await;
    assert_eq!(store.counters().await, [0, 0, 8]);
    let remove_all = rule("", &(expire_noncurrent(None) + REMOVE_MARKERS));
    store.set_rules(&[remove_all]).await;
    store.wait_for(Store::keys, &[""; 0]).await;
    store.buckets.delete(&store.bucket.name).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn expiration_under_suspended_versioning_replaces_only_the_null_version() {
    let store = Store::start().await;
    store.change(VERSIONED).await;
    let old = store.put("key").await;
    let suspended = SettingChange::Versioning(Versioning::Suspended);
    store.change(suspended).await;
    store.put_object("key", object("null version")).await;
    store.set_rules(&[rule("", &expire_after(1))]).await;
    let sizes = async |store: &Store| {
        let versions = store.versions().await.into_iter();
        versions.map(|one| Some(one.object?.len)).collect()
    };
    store.wait_for(sizes, &[None, Some(4_u64)]).await;
    let versions = store.versions().await.into_iter();
    let names = versions.map(|one| NamedVersion::of(one.version, one.is_null).to_string());
    assert_eq!(names.collect::<Vec<_>>(), ["null", &old.to_string()]);
}

#[tokio::test(start_paused = true)]
async fn locked_versions_stay_until_their_locks_end() {
    let store = Store::start().await;
    store.change(VERSIONED).await;
    let lock = SettingChange::Lock(BucketLock::default());
    store.change(lock).await;
    store.set_rules(&[rule("", &expire_noncurrent(None))]).await;
    let mut held = object("body");
    let mut retained = object("body");
    held.settings.lock.legal_hold = Some(LegalHold::On);
    let held = store.put_object("key", held).await;
    let clock = store.meta.clock();
    let mode = RetentionMode::Governance;
    let until = clock.now().plus_millis(3000);
    retained.settings.lock.retention = Some(Retention { mode, until });
    store.put_object("key", retained).await;
    let current = store.put("key").await;
    store.wait_for(Store::ids, &[current, held]).await;
    assert!(clock.now() >= until);

    let key = key("key");
    let held = Some(NamedVersion::of(held, false));
    let objects = &store.objects;
    let release = objects.set_legal_hold(&store.bucket, &key, held, LegalHold::Off);
    release.await.unwrap();
    store.wait_for(Store::ids, &[current]).await;
}

#[tokio::test(start_paused = true)]
async fn uploads_and_objects_are_removed_only_while_the_collector_is_on() {
    let store = Store::start().await;
    let set_collector_off = async |is_off| {
        let control = MaintenanceMutation::SetControl(Control::CollectorOff(is_off));
        store.meta.maintain(control).await.unwrap();
    };
    create_upload(&store, "other").await;
    // One evaluation sees only 100 uploads of a key.
    for _ in 0..110 {
        create_upload(&store, "tmp").await;
    }
    let upload = create_upload(&store, "tmp").await;
    let body = object("body");
    let part = NewPart {
        len: body.len,
        etag: body.etag,
        checksum: None,
        content: body.content,
        default_checksum: None,
        key_fingerprint: None,
        replaces_slice: None,
    };
    let stored = store.uploads.put_part(&store.bucket, &upload, 1, &part);
    stored.await.unwrap();
    set_collector_off(true).await;
    store.put("tmp").await;
    let rules = [prefix_rule("tmp", ABORT_UPLOADS), rule("", EXPIRE_NOW)];
    store.set_rules(&rules).await;
    sleep(40 * DAY).await;
    assert_eq!(store.metric("actions"), 0);
    assert_eq!(store.upload_keys().await.len(), 112);
    set_collector_off(false).await;
    store.wait_for(Store::upload_keys, &["other"]).await;
    store.wait_for(Store::keys, &[""; 0]).await;
    assert_eq!(store.counters().await, [0, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn default_time_of_forgotten_uploads_applies_only_where_nobody_may_rely_on_a_longer_one() {
    let store = Store::start().await;
    create_upload(&store, "forgotten").await;
    create_upload(&store, "ruled").await;
    let in_a_year = ABORT_UPLOADS.replace(">1<", ">365<");
    store.set_rules(&[prefix_rule("ruled", &in_a_year)]).await;
    let expiry = UploadExpiry {
        is_responsible: Arc::new(|_| true),
        meta: store.meta.clone(),
        topology: TopologyCache::load(store.meta.clone()).await.unwrap(),
        metrics: Metrics::new(),
        abort_after: 7 * DAY,
        is_default: true,
    };
    let tasks = Tasks::new();
    tasks.spawn("abort uploads", expiry.run());
    sleep(40 * DAY).await;
    assert_eq!(store.upload_keys().await, ["forgotten", "ruled"]);
    UploadExpiry::enable_default(&store.meta).await.unwrap();
    store.wait_for(Store::upload_keys, &["ruled"]).await;

    UploadExpiry::end_default(&store.meta).await.unwrap();
    UploadExpiry::enable_default(&store.meta).await.unwrap();
    create_upload(&store, "kept").await;
    sleep(40 * DAY).await;
    assert_eq!(store.upload_keys().await, ["kept", "ruled"]);
}

#[tokio::test(start_paused = true)]
async fn long_history_shrinks_while_its_key_is_written() {
    let store = Store::start().await;
    store.change(VERSIONED).await;
    for _ in 0..1100 {
        store.put("key").await;
    }
    let keep_two = rule("", &expire_noncurrent(Some(2)));
    store.set_rules(&[keep_two]).await;
    until("the old versions are removed", async || {
        // These writes leave no pause between a read of the worker and its decision.
        for _ in 0..100 {
            store.put("key").await;
        }
        store.metric("actions") >= 1100
    })
    .await;
    let mut newest = Vec::new();
    for _ in 0..3 {
        newest.insert(0, store.put("key").await);
    }
    store.wait_for(Store::ids, &newest).await;
    assert_eq!(store.counters().await, [1, 4, 12]);
}

#[tokio::test(start_paused = true)]
async fn job_fails_without_a_break_while_the_work_on_a_key_is_repeated() {
    let store = Store::start().await;
    store.change(VERSIONED).await;
    for _ in 0..1100 {
        store.put("key").await;
    }
    let refuses_actions = &store.metadata.refuses_actions;
    refuses_actions.store(true, Ordering::SeqCst);
    store.set_rules(&[rule("", &expire_noncurrent(None))]).await;
    until("the job fails", async || store.has_failing_job().await).await;
    for _ in 0..20 {
        sleep(DAY / 10).await;
        assert!(store.has_failing_job().await);
    }

    refuses_actions.store(false, Ordering::SeqCst);
    until("the job works", async || !store.has_failing_job().await).await;
}

#[tokio::test(start_paused = true)]
async fn days_with_nothing_due_evaluate_no_key_and_write_nothing() {
    let mut store = Store::start().await;
    for number in 0..100 {
        store.put(&number.to_string()).await;
    }
    store.set_rules(&[rule("", &expire_after(9999))]).await;
    store.wait_for_metric("evaluated_keys", 100).await;
    store.pass_days(1).await;
    // A new leader does not evaluate the keys again either.
    store.restart_worker().await;
    sleep(40 * DAY).await;
    let work = ["evaluated_keys", "commands"].map(|name| store.metric(name));
    assert_eq!(work, [0, 0]);
}

async fn create_upload(store: &Store, name: &str) -> UploadKey {
    let new = NewUpload {
        headers: ObjectHeaders::default(),
        checksum: None,
        settings: ObjectSettings::default(),
        initiator: None,
        condition: WriteCondition::Always,
    };
    let created = store.uploads.create(&store.bucket, &key(name), &new).await;
    UploadKey {
        bucket: store.bucket.bucket,
        key: key(name),
        upload: created.unwrap().value.upload,
    }
}

/// Formats an action that removes noncurrent versions after a day, except for the `kept` newest ones.
fn expire_noncurrent(kept: Option<u32>) -> String {
    let kept =
        kept.map(|kept| format!("<NewerNoncurrentVersions>{kept}</NewerNoncurrentVersions>"));
    let age = format!(
        "<NoncurrentDays>1</NoncurrentDays>{}",
        kept.unwrap_or_default()
    );
    format!("<NoncurrentVersionExpiration>{age}</NoncurrentVersionExpiration>")
}
