use cairn_access_admin::users::Subject;

use super::preview::{Effect, preview};
use super::{apply, check};
use crate::test_cluster::TestCluster;

const ALL_KINDS: &str = "users:
  - {id: alice, access_key: ALICE1, secret_key: first-secret, quota: 1GiB}
accounts:
  - {id: '111122223333', name: sales, access_key: SALES1, secret_key: sales-secret}
keys:
  - {user: alice, access_key: ALICE2, secret_key: second-secret, name: laptop}
buckets:
  - {name: photos, versioning: true, tags: {team: a}}
  - {name: mail, owner: alice, lock: true, expiry: [{prefix: tmp/, days: 7}]}
grants:
  - {user: alice, bucket: photos, access: write}
";

/// Checks and applies a file, and returns the subjects of the entries that changed something. Asserts that the
/// preview has announced exactly these.
async fn changed_by(cluster: &TestCluster, text: &str) -> Vec<String> {
    let entries = cluster.plan(text).declarations;
    assert_eq!(check(&cluster.admin, &entries).await, Ok(None));
    let mut announced = preview(&cluster.admin, &entries).await.unwrap();
    announced.retain(|entry| entry.effect != Effect::None);
    let mut subjects = Vec::new();
    for entry in &entries {
        if apply(&cluster.admin, entry).await.unwrap().is_changed() {
            subjects.push(entry.subject());
        }
    }
    assert!(
        announced.iter().map(|entry| &entry.subject).eq(&subjects),
        "{announced:?}"
    );
    subjects
}

#[tokio::test(start_paused = true)]
async fn preview_names_each_setting_and_no_secret() {
    let cluster = TestCluster::start().await;
    changed_by(&cluster, ALL_KINDS).await;
    let text = ALL_KINDS
        .replace("-secret", "-other")
        .replace("days: 7", "days: 1");
    let entries = cluster
        .plan(&text.replace("team: a", "team: b"))
        .declarations;

    let previews = preview(&cluster.admin, &entries).await.unwrap();

    let mut lines: Vec<String> = previews
        .into_iter()
        .flat_map(|entry| entry.changes)
        .collect();
    lines.sort();
    assert_eq!(
        lines,
        [
            "access key ALICE1: another secret",
            "access key ALICE2: another secret",
            "access key SALES1: another secret",
            "expiry under \"tmp/\": objects after 1 day; 0 objects due now",
            "tags: team=b",
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn only_entries_that_differ_from_the_cluster_change_it() {
    let cluster = TestCluster::start().await;
    assert_eq!(changed_by(&cluster, ALL_KINDS).await.len(), 6);
    assert_eq!(changed_by(&cluster, ALL_KINDS).await, [""; 0]);

    let mut text = ALL_KINDS.to_owned();
    for (from, to, subject) in [
        ("first-secret", "other-secret", "user alice"),
        ("1GiB", "2GiB", "user alice"),
        ("name: sales", "name: trade", "account 111122223333"),
        ("laptop", "desktop", "an access key of user alice"),
        ("team: a", "team: b", "bucket photos"),
        ("days: 7", "days: 8", "bucket mail"),
        ("[{prefix: tmp/, days: 8}]", "none", "bucket mail"),
        (
            "access: write",
            "access: read",
            "the grant of alice for photos/",
        ),
    ] {
        text = text.replace(from, to);
        assert_eq!(changed_by(&cluster, &text).await, [subject], "{to}");
    }
}

#[tokio::test(start_paused = true)]
async fn owner_is_deleted_after_its_bucket_and_only_once() {
    let cluster = TestCluster::start().await;
    changed_by(&cluster, ALL_KINDS).await;
    let text = "users: [{id: alice, absent: true}]\nbuckets: [{name: mail, absent: true}]";

    assert_eq!(
        changed_by(&cluster, text).await,
        ["bucket mail", "user alice"]
    );
    assert_eq!(changed_by(&cluster, text).await, [""; 0]);

    assert_eq!(cluster.bucket_names().await, ["photos"]);
    let directory = cluster.admin.users.directory().await.unwrap();
    assert!(Subject::User.find(&directory, "alice").is_err());
}

#[tokio::test(start_paused = true)]
async fn conflicts_with_the_cluster_name_their_key() {
    let cluster = TestCluster::start().await;
    changed_by(&cluster, ALL_KINDS).await;
    for (text, key, reason) in [
        (
            "buckets: [{name: mail, owner: root}]",
            "owner",
            "belongs to alice",
        ),
        (
            "buckets: [{name: new, owner: bob}]",
            "owner",
            "user bob does not exist",
        ),
        (
            "buckets: [{name: mail, lock: false}]",
            "lock",
            "cannot be disabled",
        ),
        (
            "users: [{id: alice, absent: true}]",
            "absent",
            "owns bucket mail",
        ),
        (
            "users: [{id: bob, access_key: ALICE1, secret_key: bobs-secret}]",
            "access_key",
            "already in use",
        ),
        (
            "grants: [{user: alice, bucket: new}]",
            "bucket",
            "does not exist",
        ),
    ] {
        let entries = cluster.plan(text).declarations;
        let rejection = check(&cluster.admin, &entries).await.unwrap().expect(text);
        assert_eq!(rejection.conflict.key.as_deref(), Some(key), "{text}");
        assert!(rejection.conflict.reason.contains(reason), "{rejection:?}");
    }
}
