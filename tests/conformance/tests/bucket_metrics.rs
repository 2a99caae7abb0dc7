//! Metrics configurations of buckets.

use aws_sdk_s3::types::{MetricsConfiguration, MetricsFilter, Tag};
use cairn_conformance::{Bucket, assert_refused, refusal};
use futures::future::join_all;

fn configuration(id: &str, filter: Option<MetricsFilter>) -> MetricsConfiguration {
    let builder = MetricsConfiguration::builder().id(id).set_filter(filter);
    builder.build().unwrap()
}

/// Stores a configuration, or returns the status and the code of the error.
async fn put(bucket: &Bucket, configuration: &MetricsConfiguration) -> Result<(), (u16, String)> {
    let put = bucket.client().put_bucket_metrics_configuration();
    let put = put.bucket(bucket.name()).id(configuration.id());
    match put
        .metrics_configuration(configuration.clone())
        .send()
        .await
    {
        Ok(_) => Ok(()),
        failed => Err(refusal(failed)),
    }
}

async fn list(bucket: &Bucket) -> Vec<MetricsConfiguration> {
    let list = bucket.client().list_bucket_metrics_configurations();
    let page = list.bucket(bucket.name()).send().await.unwrap();
    assert_eq!(page.is_truncated, Some(false));
    page.metrics_configuration_list.unwrap_or_default()
}

#[tokio::test]
async fn configurations_are_added_replaced_listed_by_id_and_deleted() {
    let bucket = Bucket::create().await;
    let prefix = |text: &str| Some(MetricsFilter::Prefix(text.to_owned()));
    let whole = configuration("EntireBucket", None);
    let logs = configuration("logs", prefix("logs/ <&>"));
    for stored in [&configuration("logs", prefix("old/")), &whole, &logs] {
        put(&bucket, stored).await.unwrap();
    }
    assert_eq!(list(&bucket).await, [whole.clone(), logs.clone()]);
    let get = bucket.client().get_bucket_metrics_configuration();
    let get = get.bucket(bucket.name()).id("logs");
    let read = get.clone().send().await.unwrap();
    assert_eq!(read.metrics_configuration, Some(logs));

    let delete = bucket.client().delete_bucket_metrics_configuration();
    let delete = delete.bucket(bucket.name());
    delete.clone().id("logs").send().await.unwrap();
    assert_refused(get.send().await, 404, "NoSuchConfiguration");
    assert_eq!(list(&bucket).await, [whole]);
    delete.id("EntireBucket").send().await.unwrap();
    assert_eq!(list(&bucket).await, []);
}

#[tokio::test]
async fn filter_by_tag_is_refused() {
    let bucket = Bucket::create().await;
    let tag = Tag::builder().key("team").value("a").build().unwrap();
    let refused = put(&bucket, &configuration("a", Some(MetricsFilter::Tag(tag)))).await;
    assert_eq!(refused, Err((501, "NotImplemented".to_owned())));
    assert_eq!(list(&bucket).await, []);
}

#[tokio::test]
async fn concurrent_configurations_are_all_kept_up_to_the_limit() {
    let bucket = Bucket::create().await;
    let all: Vec<_> = (100..200)
        .map(|number| configuration(&number.to_string(), None))
        .collect();
    for group in all.chunks(4) {
        let results = join_all(group.iter().map(|stored| put(&bucket, stored))).await;
        assert!(results.iter().all(Result::is_ok), "{results:?}");
    }
    let refused = put(&bucket, &configuration("200", None)).await;
    assert_eq!(refused, Err((400, "TooManyConfigurations".to_owned())));
    put(&bucket, &all[0]).await.unwrap();
    assert_eq!(list(&bucket).await, all);
}
