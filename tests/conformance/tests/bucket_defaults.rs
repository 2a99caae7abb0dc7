//! Reads of bucket configurations that were never set and have a default. Configurations without a default
//! are tested in `documented_errors`.

use cairn_conformance::{Bucket, endpoint};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

#[tokio::test]
async fn sdk_reads_empty_configurations() {
    let bucket = Bucket::create().await;
    let client = bucket.client();
    let name = bucket.name();
    let get = client.get_bucket_notification_configuration().bucket(name);
    assert_eq!(get.send().await.unwrap().queue_configurations, None);
    let list = client.list_bucket_analytics_configurations();
    let page = list.bucket(name).send().await.unwrap();
    assert_eq!(page.is_truncated, Some(false));
    let list = client.list_bucket_intelligent_tiering_configurations();
    let page = list.bucket(name).send().await.unwrap();
    assert_eq!(page.is_truncated, Some(false));
    let list = client.list_bucket_inventory_configurations();
    let page = list.bucket(name).send().await.unwrap();
    assert_eq!(page.is_truncated, Some(false));
    let list = client.list_bucket_metrics_configurations();
    let page = list.bucket(name).send().await.unwrap();
    assert_eq!(page.is_truncated, Some(false));
}

#[test]
fn defaults_are_shown_only_to_authorized_callers() {
    let bucket = Bucket::create_blocking();
    for (resource, element, text) in [
        ("abac", "Status", "Disabled"),
        ("default-storage-class", "DefaultStorageClass", "STANDARD"),
    ] {
        let get = Request::new("GET", format!("/{}", bucket.name())).query(resource, "");
        let response = endpoint().exchange(get.clone());
        assert_eq!(xml::texts(&response.body, element), [text]);
        let unsigned = get.host(&endpoint().host);
        assert_eq!(endpoint().connect().exchange(&unsigned).status, 403);
    }
}
