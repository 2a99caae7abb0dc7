use cairn_conformance::{Bucket, assert_refused, endpoint, sdk_client, unique_name};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

async fn bucket_with(keys: &[&str]) -> Bucket {
    let bucket = Bucket::create().await;
    for key in keys {
        bucket.put(key, b"x".to_vec()).await;
    }
    bucket
}

#[tokio::test]
async fn pages_are_continued_with_last_key_as_marker() {
    let all = ["a", "b/1", "b/2", "c", "d/1", "e"];
    let bucket = bucket_with(&all).await;
    for max_keys in 1..=6 {
        let mut keys = Vec::new();
        let mut marker = String::new();
        loop {
            let list = bucket.list_objects().max_keys(max_keys).marker(&marker);
            let page = list.send().await.unwrap();
            assert_eq!(page.marker(), Some(marker.as_str()));
            keys.extend(
                page.contents()
                    .iter()
                    .filter_map(|one| one.key().map(str::to_owned)),
            );
            if page.is_truncated() == Some(false) {
                break;
            }
            // Without a delimiter there is no NextMarker, and the last key is the next marker.
            marker = keys.last().unwrap().clone();
        }
        assert_eq!(keys, all, "{max_keys}");
    }
}

#[tokio::test]
async fn next_marker_with_delimiter_may_be_common_prefix() {
    let bucket = bucket_with(&["a", "b/1", "b/2", "c", "d/1", "e"]).await;
    for max_keys in 1..=5 {
        let mut names = Vec::new();
        let mut marker = None;
        loop {
            let list = bucket.list_objects();
            let list = list.delimiter("/").max_keys(max_keys).set_marker(marker);
            let page = list.send().await.unwrap();
            let keys = page.contents().iter().filter_map(|one| one.key());
            let common = page.common_prefixes().iter().filter_map(|one| one.prefix());
            let mut both: Vec<String> = keys.chain(common).map(str::to_owned).collect();
            both.sort();
            names.extend(both);
            marker = page.next_marker;
            assert_eq!(page.is_truncated, Some(marker.is_some()));
            if marker.is_none() {
                break;
            }
            assert_eq!(marker.as_ref(), names.last());
        }
        assert_eq!(names, ["a", "b/", "c", "d/", "e"], "{max_keys}");
    }
}

#[tokio::test]
async fn prefix_and_delimiter_select_one_level() {
    let bucket = bucket_with(&["p/a", "p/q/b", "p/q/c", "p/r/d", "q/e"]).await;
    let list = bucket.list_objects();
    let page = list.prefix("p/").delimiter("/").send().await.unwrap();
    let keys: Vec<&str> = page.contents().iter().filter_map(|one| one.key()).collect();
    assert_eq!(keys, ["p/a"]);
    let common = page.common_prefixes().iter().filter_map(|one| one.prefix());
    assert_eq!(common.collect::<Vec<_>>(), ["p/q/", "p/r/"]);
    assert_eq!(page.prefix(), Some("p/"));
    assert_eq!(page.delimiter(), Some("/"));
}

#[test]
fn page_contains_owner_and_request_parameters() {
    let bucket = Bucket::create_blocking();
    let put = Request::key("PUT", bucket.name(), "key").body("body");
    assert_eq!(endpoint().exchange(put).status, 200);
    let list = Request::new("GET", format!("/{}", bucket.name()));
    let response = endpoint().exchange(list.query("max-keys", "7"));
    assert_eq!(response.status, 200);
    let element = |name: &str| xml::text(&response.body, name);
    assert_eq!(element("Name").as_deref(), Some(bucket.name()));
    assert_eq!(element("MaxKeys").as_deref(), Some("7"));
    assert_eq!(element("IsTruncated").as_deref(), Some("false"));
    assert_eq!(element("Size").as_deref(), Some("4"));
    assert!(!element("ID").unwrap().is_empty());
    // Only `ListObjectsV2` returns this element.
    assert_eq!(element("KeyCount"), None);
}

#[tokio::test]
async fn list_of_missing_bucket_returns_no_such_bucket() {
    let list = sdk_client().list_objects().bucket(unique_name());
    assert_refused(list.send().await, 404, "NoSuchBucket");
}
