//! Bucket settings for request payment, transfer acceleration and server access logging.

use aws_sdk_s3::types::{
    AccelerateConfiguration, BucketAccelerateStatus, ObjectCannedAcl, Payer,
    RequestPaymentConfiguration,
};
use cairn_conformance::{Bucket, assert_refused, endpoint, sdk_client, unique_name};
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use crate::bucket_acl::bucket_with_acls;

fn put(bucket: &Bucket, resource: &str, document: &str) -> Response {
    let put = Request::new("PUT", format!("/{}", bucket.name()));
    endpoint().exchange(put.query(resource, "").body(document.to_owned()))
}

#[tokio::test]
async fn bucket_owner_pays_until_payer_is_changed() {
    let bucket = Bucket::create().await;
    let payer = || async {
        let get = bucket.get_bucket_request_payment();
        get.send().await.unwrap().payer.unwrap()
    };
    assert_eq!(payer().await, Payer::BucketOwner);
    for expected in [Payer::Requester, Payer::BucketOwner] {
        let configuration = RequestPaymentConfiguration::builder().payer(expected.clone());
        let put = bucket.put_bucket_request_payment();
        let put = put.request_payment_configuration(configuration.build().unwrap());
        put.send().await.unwrap();
        assert_eq!(payer().await, expected);
    }
    let get = sdk_client()
        .get_bucket_request_payment()
        .bucket(unique_name());
    assert_refused(get.send().await, 404, "NoSuchBucket");
}

#[tokio::test]
async fn requester_pays_bucket_rejects_anonymous_requests() {
    let bucket = bucket_with_acls().await;
    let write = bucket.put_object("key");
    let write = write.acl(ObjectCannedAcl::PublicRead).send();
    write.await.unwrap();
    let anonymous = || {
        let get = Request::key("GET", bucket.name(), "key").host(&endpoint().host);
        let get = get.header("x-amz-request-payer", "requester");
        endpoint().connect().exchange(&get).status
    };
    assert_eq!(anonymous(), 200);
    let pays = |payer: &str| {
        let inner = format!("<Payer>{payer}</Payer>");
        let root = "RequestPaymentConfiguration";
        put(
            &bucket,
            "requestPayment",
            &format!("<{root}>{inner}</{root}>"),
        )
    };
    assert_eq!(pays("Requester").status, 200);
    assert_eq!(anonymous(), 403);
    // The owner needs no `x-amz-request-payer` header.
    assert!(bucket.has("key").await);
    assert_eq!(pays("BucketOwner").status, 200);
    assert_eq!(anonymous(), 200);
}

#[tokio::test]
async fn acceleration_status_is_empty_until_set() {
    let bucket = Bucket::create().await;
    let status = || async {
        bucket
            .get_bucket_accelerate_configuration()
            .send()
            .await
            .unwrap()
            .status
    };
    assert_eq!(status().await, None);
    for expected in [
        BucketAccelerateStatus::Enabled,
        BucketAccelerateStatus::Suspended,
    ] {
        let configuration = AccelerateConfiguration::builder().status(expected.clone());
        let put = bucket.put_bucket_accelerate_configuration();
        let put = put.accelerate_configuration(configuration.build());
        put.send().await.unwrap();
        assert_eq!(status().await, Some(expected));
    }
}

#[tokio::test]
async fn access_logging_is_off_at_first_and_needs_an_existing_target() {
    let bucket = Bucket::create().await;
    let get = bucket.get_bucket_logging();
    assert_eq!(get.send().await.unwrap().logging_enabled, None);
    assert_eq!(
        put(&bucket, "logging", "<BucketLoggingStatus/>").status,
        200
    );
    let enabled = "<BucketLoggingStatus><LoggingEnabled><TargetBucket>absent-target</TargetBucket><TargetPrefix/></LoggingEnabled></BucketLoggingStatus>";
    let response = put(&bucket, "logging", enabled);
    assert_eq!(
        response.status_and_code(),
        (400, "InvalidTargetBucketForLogging".to_owned())
    );
    let get = sdk_client().get_bucket_logging().bucket(unique_name());
    assert_refused(get.send().await, 404, "NoSuchBucket");
}

#[test]
fn invalid_configuration_documents_are_rejected() {
    let bucket = Bucket::create_blocking();
    for (resource, document) in [
        (
            "requestPayment",
            "<RequestPaymentConfiguration><Payer>Nobody</Payer></RequestPaymentConfiguration>",
        ),
        ("requestPayment", "<RequestPaymentConfiguration/>"),
        (
            "accelerate",
            "<AccelerateConfiguration><Status>On</Status></AccelerateConfiguration>",
        ),
        ("logging", "<Logging/>"),
    ] {
        let response = put(&bucket, resource, document);
        assert_eq!(
            response.status_and_code(),
            (400, "MalformedXML".to_owned()),
            "{document}"
        );
    }
}
