//! Order of versions, priorities of rules, outages and walks.

use cairn_types::namespace::feed::FeedLimits;
use cairn_types::settings::SettingChange;
use cairn_types::tag::Tags;
use serde_json::json;

use crate::peer::{Fault, Make};
use crate::site::Site;

const DELETIONS: &str = "<DeleteReplication><Status>Enabled</Status></DeleteReplication>";
const EXISTING: &str =
    "<ExistingObjectReplication><Status>Enabled</Status></ExistingObjectReplication>";

#[tokio::test(start_paused = true)]
async fn old_version_never_becomes_the_current_one_at_a_foreign_server() {
    let (east, west) = Site::with_peer(Make::Foreign).await;
    for number in 0..35 {
        east.put("key", &number.to_string()).await;
    }
    west.contents().fault = Some(Fault::FailingPuts);
    east.replicate(&[rule(1, "", EXISTING)]).await;
    east.put("key", "current").await;
    east.await_status(|status| status.error.is_some()).await;
    west.contents().fault = None;
    east.assert_in_sync().await;
    let etags = east.listed(|one| Some(one.object?.etag)).await;
    assert_eq!(etags, west.listed(|one| one.etag()));

    west.contents().versions.remove(1);
    east.resync().await;

    assert_eq!(east.catch_up().await.failed_versions, 1);
    assert_eq!(east.differences().await, ["missing key"]);
    assert_eq!(west.listed(|one| one.body.unwrap())[0], "current");
}

#[tokio::test(start_paused = true)]
async fn lower_rule_deletes_no_copy_that_a_higher_one_keeps() {
    let (east, west) = Site::with_peer(Make::Native).await;
    let keeping = rule(2, "<Tag><Key>keep</Key><Value>yes</Value></Tag>", "");
    east.replicate(&[rule(1, "", DELETIONS), keeping]).await;
    let tags = Tags::of_object(vec![("keep".to_owned(), "yes".to_owned())]).unwrap();
    let id = east.put_tagged("key", "data", tags).await;
    east.catch_up().await;
    east.delete_version("key", id).await;
    east.catch_up().await;
    assert_eq!(west.listed(|one| one.id), [id.to_string()]);
}

#[tokio::test(start_paused = true)]
async fn backlog_of_an_outage_is_counted_per_rule_and_a_resync_revives_nothing() {
    let (east, west) = Site::with_peer(Make::Native).await;
    let logs = rule(2, "<Prefix>logs/</Prefix>", "");
    let rules = east.replicate(&[rule(1, "", DELETIONS), logs]).await;
    let removed = east.put("removed", "1").await;
    east.put("hidden", "1").await;
    east.catch_up().await;

    west.contents().fault = Some(Fault::Down);
    east.delete_version("removed", removed).await;
    east.mark_deleted(&["hidden"]).await;
    east.put("new", "123").await;
    east.put("logs/1", "12345").await;
    let behind =
        east.await_status(|status| status.error.is_some() && status.rules[0].seconds_behind != 0);
    let status = json!(behind.await);

    let backlog = [&status, &status["rules"][0], &status["rules"][1]]
        .map(|of| json!([of["id"], of["pending_changes"], of["pending_bytes"]]));
    assert_eq!(
        json!(backlog),
        json!([[null, 4, 8], ["r2", 1, 5], ["r1", 3, 3]])
    );
    assert!(status["rules"][0]["seconds_behind"].is_u64());
    assert_eq!(east.status_of(&rules, "new").await, Some("PENDING"));
    east.resync().await;
    west.contents().fault = None;
    east.assert_in_sync().await;
    let keys = west.listed(|one| one.key);
    assert_eq!(keys, ["hidden", "hidden", "logs/1", "new"]);
    let originals = east.listed(|one| {
        let etag = one.object.map(|object| object.etag);
        (one.version, one.last_modified, etag)
    });
    let copies = west.listed(|one| {
        let replica = one.replica.unwrap();
        (replica.version, replica.last_modified, replica.etag)
    });
    assert_eq!(originals.await, copies);
}

#[tokio::test(start_paused = true)]
async fn changes_that_the_feed_has_dropped_are_found_by_a_walk() {
    let (east, west) = Site::with_peer(Make::Native).await;
    east.put("z-before", "").await;
    east.replicate(&[rule(1, "<Prefix>z</Prefix>", "")]).await;
    let limits = FeedLimits {
        max_bytes: 1 << 20,
        ..FeedLimits::default()
    };
    east.change(SettingChange::Feed(Some(limits))).await;
    west.contents().fault = Some(Fault::WrongClock);
    east.put("z-dropped", "").await;
    let is_skewed = |error: &String| error.contains("RequestTimeTooSkewed");
    east.await_status(|status| status.error.as_ref().is_some_and(is_skewed))
        .await;

    // The markers overflow the feed, and fill more than a page of the walk.
    let keys: Vec<_> = (0..400).map(|number| format!("{number:01000}")).collect();
    for _ in 0..3 {
        east.mark_deleted(&keys).await;
    }
    east.await_status(|status| status.resync.is_some()).await;
    west.contents().fault = None;

    east.catch_up().await;
    assert_eq!(west.listed(|one| one.key), ["z-dropped"]);
}

#[tokio::test(start_paused = true)]
async fn destination_that_refuses_every_write_fails_no_version_even_as_it_recovers() {
    for make in [Make::Foreign, Make::Native] {
        let (east, west) = Site::with_peer(make).await;
        let rules = east.replicate(&[rule(1, "<Prefix>k</Prefix>", "")]).await;
        west.contents().fault = Some(Fault::Full);
        for (key, body) in [("key", "1"), ("other", ""), ("key", "2")] {
            east.put(key, body).await;
        }
        let status = east.await_status(|status| status.error.is_some()).await;
        assert!(status.error.unwrap().contains("refuses every write"));
        assert_eq!(east.status_of(&rules, "key").await, Some("PENDING"));
        west.contents().fault = None;
        east.catch_up().await;

        west.contents().fault = Some(Fault::FullOnce);
        east.put("key", "3").await;
        east.assert_in_sync().await;
        assert_eq!(west.listed(|one| one.body.unwrap()), ["3", "2", "1"]);
        assert_eq!(json!(east.catch_up().await.skipped), json!({"filter": 1}));
    }
}

#[tokio::test(start_paused = true)]
async fn resync_downloads_only_on_request_and_then_fails_until_the_copies_are_readable() {
    for make in [Make::Foreign, Make::Native] {
        let (east, west) = Site::with_peer(make).await;
        east.replicate(&[rule(1, "", "")]).await;
        east.put("one", "1").await;
        east.put("two", "2").await;
        east.assert_in_sync().await;

        west.contents().fault = Some(Fault::LostData);
        east.resync().await;
        assert_eq!(east.catch_up().await.failed_versions, 0);
        let options = cairn_replication::ResyncOptions {
            includes_replicas: false,
            downloads_copies: true,
        };
        east.resync_with(options).await;
        assert_eq!(east.catch_up().await.failed_versions, 2);
        east.resync().await;
        let status = east.catch_up().await;
        assert_eq!(status.failed_versions, 2);
        assert!(
            status
                .last_failure
                .unwrap()
                .contains("cannot read its copy")
        );
        assert_eq!(
            east.differences().await,
            ["unreadable one", "unreadable two"]
        );

        west.contents().fault = None;
        east.resync().await;
        east.assert_in_sync().await;
        assert_eq!(west.listed(|one| one.key), ["one", "two"]);
    }
}

/// Returns a rule for the peer, which replicates delete markers unless its filter has a tag.
fn rule(priority: u32, filter: &str, options: &str) -> String {
    let markers = if filter.contains("<Tag>") {
        "Disabled"
    } else {
        "Enabled"
    };
    format!(
        "<Rule><ID>r{priority}</ID><Status>Enabled</Status><Priority>{priority}</Priority><Filter>{filter}</Filter>\
         <DeleteMarkerReplication><Status>{markers}</Status></DeleteMarkerReplication>{options}\
         <Destination><Bucket>arn:aws:s3:::peer/bucket</Bucket></Destination></Rule>"
    )
}
