//! Lifecycle configurations, and the response headers that follow from them.

use aws_sdk_s3::primitives::{DateTime, DateTimeFormat};
use aws_sdk_s3::types::{
    BucketLifecycleConfiguration, ExpirationStatus, LifecycleExpiration, LifecycleRule,
    LifecycleRuleAndOperator, LifecycleRuleFilter, NoncurrentVersionExpiration,
    NoncurrentVersionTransition, Transition, TransitionDefaultMinimumObjectSize,
    TransitionStorageClass,
};
use cairn_conformance::{Bucket, Dialect, assert_refused};
use cairn_dev_tests::lifecycle::{expire_after, prefix_rule, put_rules, rule};
use cairn_dev_tests::request::Request;
use cairn_dev_tests::xml;

use crate::bucket_tagging::tagging;
use crate::upload_requests::{
    Upload, copying, creation, element, fail, object, succeed, upload_listing,
};

const EXPIRATION: &str = "x-amz-expiration";
const MINIMUM_SIZE: &str = "x-amz-transition-default-minimum-object-size";
const DAY_SECONDS: i64 = 86_400;

fn configuration(method: &'static str, bucket: &Bucket) -> Request {
    Request::new(method, format!("/{}", bucket.name())).query("lifecycle", "")
}

fn named(id: &str, rule: &str) -> String {
    rule.replace("<Rule>", &format!("<Rule><ID>{id}</ID>"))
}

/// Returns the HTTP date of the first midnight that is more than `days` days after `time`.
fn midnight_after(time: &str, format: DateTimeFormat, days: i64) -> String {
    let day = DateTime::from_str(time, format).unwrap().secs() / DAY_SECONDS;
    let midnight = DateTime::from_secs((day + days + 1) * DAY_SECONDS);
    midnight.fmt(DateTimeFormat::HttpDate).unwrap()
}

fn sdk_rules() -> Vec<LifecycleRule> {
    let and = LifecycleRuleAndOperator::builder()
        .prefix("logs/é &")
        .set_tags(Some(tagging(&[("b", "1"), ("a", "")]).tag_set))
        .object_size_greater_than(0)
        .object_size_less_than(1 << 40);
    let current = Transition::builder()
        .days(0)
        .storage_class(TransitionStorageClass::Glacier);
    let noncurrent = NoncurrentVersionTransition::builder()
        .noncurrent_days(30)
        .newer_noncurrent_versions(2)
        .storage_class(TransitionStorageClass::StandardIa);
    let removal = NoncurrentVersionExpiration::builder().noncurrent_days(90);
    let full = LifecycleRule::builder()
        .id("full")
        .status(ExpirationStatus::Enabled)
        .filter(LifecycleRuleFilter::builder().and(and.build()).build())
        .transitions(current.build())
        .expiration(LifecycleExpiration::builder().days(365).build())
        .noncurrent_version_transitions(noncurrent.build())
        .noncurrent_version_expiration(removal.build());
    let past = LifecycleExpiration::builder().date(DateTime::from_secs(17_000 * DAY_SECONDS));
    let dated = LifecycleRule::builder()
        .id("dated")
        .status(ExpirationStatus::Disabled)
        .filter(LifecycleRuleFilter::builder().build())
        .expiration(past.build());
    vec![full.build().unwrap(), dated.build().unwrap()]
}

#[tokio::test]
async fn rules_are_returned_as_written_until_deleted() {
    let bucket = Bucket::create().await;
    let client = bucket.client();
    let name = bucket.name();
    let get = || client.get_bucket_lifecycle_configuration().bucket(name);
    let rules = BucketLifecycleConfiguration::builder().set_rules(Some(sdk_rules()));
    let minimum = Some(TransitionDefaultMinimumObjectSize::VariesByStorageClass);
    let put = client
        .put_bucket_lifecycle_configuration()
        .bucket(name)
        .lifecycle_configuration(rules.build().unwrap())
        .set_transition_default_minimum_object_size(minimum.clone());
    let written = put.send().await.unwrap();
    let read = get().send().await.unwrap();
    assert_eq!(read.rules(), sdk_rules());
    assert_eq!(written.transition_default_minimum_object_size, minimum);
    assert_eq!(read.transition_default_minimum_object_size, minimum);
    for _ in 0..2 {
        let delete = client.delete_bucket_lifecycle().bucket(name);
        delete.send().await.unwrap();
        assert_refused(get().send().await, 404, "NoSuchLifecycleConfiguration");
    }
}

#[test]
fn thousand_rules_get_ids_and_survive_rejected_replacements() {
    let bucket = &Bucket::create_blocking();
    let put = |rules: &[String]| put_rules(bucket.name(), rules);
    let numbered = |number| prefix_rule(&format!("tenants/{number:0150}/"), &expire_after(30));
    let rules: Vec<_> = (0..1001).map(numbered).collect();
    succeed(bucket, put(&rules[..1000]));
    for (request, code) in [
        (put(&rules), "InvalidRequest"),
        (put(&rules[..1]).header(MINIMUM_SIZE, "1"), "InvalidRequest"),
        (put(&[rule("", "")]), "InvalidRequest"),
        (put(&[rule("", &expire_after(0))]), "InvalidArgument"),
        (put(&[rule("<Suffix/>", &expire_after(1))]), "MalformedXML"),
    ] {
        fail(bucket, request, 400, code);
    }
    let read = succeed(bucket, configuration("GET", bucket));
    let mut ids = xml::texts(&read.body, "ID");
    ids.sort();
    ids.dedup();
    assert_eq!(ids.len(), 1000);
    let default = (bucket.endpoint().dialect == Dialect::Aws).then_some("all_storage_classes_128K");
    assert_eq!(read.header(MINIMUM_SIZE), default);
}

#[test]
fn writes_and_reads_of_the_current_version_report_its_expiration() {
    let bucket = &Bucket::versioned_blocking();
    let rules = [("late", 900), ("early", 300)];
    let rules = rules.map(|(id, days)| named(id, &rule("", &expire_after(days))));
    succeed(bucket, put_rules(bucket.name(), &rules));
    let first = succeed(bucket, object("PUT", bucket).body("first"));
    for write in [
        object("PUT", bucket).body("body"),
        copying(bucket, object("PUT", bucket)).header("x-amz-metadata-directive", "REPLACE"),
        Upload::create(bucket, &[]).fill(b"body", None),
    ] {
        let requests = [write, object("GET", bucket), object("HEAD", bucket)];
        let responses = requests.map(|request| succeed(bucket, request));
        let modified = responses[2].header("last-modified").unwrap();
        let date = midnight_after(modified, DateTimeFormat::HttpDate, 300);
        let expected = format!("expiry-date=\"{date}\", rule-id=\"early\"");
        for response in &responses {
            assert_eq!(response.header(EXPIRATION), Some(&*expected));
        }
    }
    let id = first.header("x-amz-version-id").unwrap();
    let old = succeed(bucket, object("HEAD", bucket).query("versionId", id));
    assert_eq!(old.header(EXPIRATION), None);
}

#[test]
fn expiration_header_follows_tags_size_and_the_removal_of_rules() {
    let bucket = &Bucket::create_blocking();
    let conditions = "<And><Tag><Key>k</Key><Value>v</Value></Tag>\
        <ObjectSizeGreaterThan>3</ObjectSizeGreaterThan></And>";
    succeed(
        bucket,
        put_rules(bucket.name(), &[rule(conditions, &expire_after(300))]),
    );
    let expires = |request| succeed(bucket, request).header(EXPIRATION).is_some();
    for (tags, body, expected) in [
        ("k=w", "long", false),
        ("k=v", "s", false),
        ("k=v", "long", true),
    ] {
        let put = object("PUT", bucket).header("x-amz-tagging", tags);
        assert_eq!(expires(put.body(body)), expected);
        let upload = Upload::create(bucket, &[("x-amz-tagging", tags)]);
        assert_eq!(expires(upload.fill(body.as_bytes(), None)), expected);
        let range = object("GET", bucket).header("range", "bytes=0-0");
        let range = bucket.endpoint().exchange(range);
        assert_eq!(range.header(EXPIRATION).is_some(), expected);
    }
    let deleted = bucket.endpoint().exchange(configuration("DELETE", bucket));
    assert_eq!(deleted.status, 204);
    assert!(!expires(object("HEAD", bucket)));
}

#[test]
fn upload_reports_the_date_of_its_abort() {
    let bucket = &Bucket::create_blocking();
    let abort = "<AbortIncompleteMultipartUpload><DaysAfterInitiation>70</DaysAfterInitiation>\
        </AbortIncompleteMultipartUpload>";
    succeed(
        bucket,
        put_rules(bucket.name(), &[named("uploads", &rule("", abort))]),
    );
    let created = succeed(bucket, creation(bucket));
    let parts = object("GET", bucket).query("uploadId", element(&created, "UploadId"));
    let initiated = element(&succeed(bucket, upload_listing(bucket)), "Initiated");
    let date = midnight_after(&initiated, DateTimeFormat::DateTime, 70);
    for response in [created, succeed(bucket, parts)] {
        assert_eq!(response.header("x-amz-abort-date"), Some(&*date));
        assert_eq!(response.header("x-amz-abort-rule-id"), Some("uploads"));
    }
}
