//! Error cases of the change feed and of the configurations that consume it.

use cairn_conformance::{Bucket, unique_name};

use super::{ErrorCase, ErrorsOf, bucket_request};

const RULES: &str = "<ReplicationConfiguration><Role/><Rule><Prefix/><Status>Enabled</Status>\
    <Destination><Bucket>arn:aws:s3:::copy</Bucket></Destination></Rule></ReplicationConfiguration>";

pub(super) fn cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let request = |method, resource| bucket_request(method, bucket.name(), resource);
    let replication = ErrorsOf("PutBucketReplication");
    let mut cases = vec![
        ErrorsOf("GetBucketReplication").error(
            request("GET", "replication"),
            404,
            "ReplicationConfigurationNotFoundError",
            "The replication configuration was not found",
        ),
        replication.malformed(request("PUT", "replication").body("<ReplicationConfiguration/>")),
        replication.error(
            request("PUT", "replication").body(RULES),
            400,
            "InvalidRequest",
            "Versioning must be 'Enabled' on the bucket to apply a replication configuration",
        ),
        ErrorsOf("PutBucketNotificationConfiguration")
            .malformed(request("PUT", "notification").body("<Other/>")),
    ];
    for (operation, method, resource) in [
        ("DeleteBucketChangeFeed", "DELETE", "change-feed"),
        ("DeleteBucketReplication", "DELETE", "replication"),
        ("GetBucketNotificationConfiguration", "GET", "notification"),
        ("PostBucketLogging", "POST", "logging"),
    ] {
        cases.push(ErrorsOf(operation).no_such_bucket(bucket_request(
            method,
            &unique_name(),
            resource,
        )));
    }
    cases.extend(change_feed_cases(bucket.name()));
    cases
}

fn change_feed_cases(bucket: &str) -> Vec<ErrorCase> {
    let list = ErrorsOf("ListBucketChanges");
    let put = ErrorsOf("PutBucketChangeFeed");
    let changes = |name, value| bucket_request("GET", bucket, "changes").query(name, value);
    let limits = |body: &'static str| bucket_request("PUT", bucket, "change-feed").body(body);
    vec![
        ErrorsOf("GetBucketChangeFeed").error(
            bucket_request("GET", bucket, "change-feed"),
            404,
            "NoSuchChangeFeed",
            "The change feed of the bucket is off. Turn it on with PUT /BUCKET?change-feed.",
        ),
        list.invalid(
            changes("after", "17"),
            "after must be a position from an earlier response, or now",
        ),
        list.invalid(
            changes("wait", "5s"),
            "wait must be a whole number of seconds",
        ),
        put.invalid(
            limits(r#"{"retention": 1}"#),
            "The only fields are retention_seconds and max_bytes",
        ),
        put.invalid(
            limits(r#"{"max_bytes": 1073741825}"#),
            "max_bytes must be a whole number from 65536 to 1073741824",
        ),
    ]
}
