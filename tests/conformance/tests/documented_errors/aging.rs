//! Error cases of lifecycle configurations and of `RestoreObject`.

use cairn_conformance::{Bucket, unique_name};

use super::{ErrorCase, ErrorsOf, bucket_request, key_request};
use crate::upload_requests::succeed;

const RULE: &str = "<Rule><ID>id</ID><Filter/><Status>Enabled</Status><Expiration><Days>1</Days></Expiration></Rule>";

pub(super) fn cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let mut cases = lifecycle_cases(bucket.name());
    cases.extend(restore_cases(bucket));
    cases
}

fn lifecycle_cases(bucket: &str) -> Vec<ErrorCase> {
    let errors = ErrorsOf("PutBucketLifecycleConfiguration");
    let request = |method, bucket: &str| bucket_request(method, bucket, "lifecycle");
    let put = |bucket: &str, rules: &str| {
        request("PUT", bucket).body(format!(
            "<LifecycleConfiguration>{rules}</LifecycleConfiguration>"
        ))
    };
    vec![
        ErrorsOf("GetBucketLifecycleConfiguration").error(
            request("GET", bucket),
            404,
            "NoSuchLifecycleConfiguration",
            "The lifecycle configuration does not exist",
        ),
        ErrorsOf("DeleteBucketLifecycle").no_such_bucket(request("DELETE", &unique_name())),
        errors.no_such_bucket(put(&unique_name(), RULE)),
        errors.malformed(put(bucket, &RULE.replace("Enabled", "enabled"))),
        errors.invalid(
            put(bucket, &RULE.repeat(2)),
            "Rule ID must be unique. Found same ID for more than one rule",
        ),
    ]
}

fn restore_cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let errors = ErrorsOf("RestoreObject");
    succeed(bucket, key_request("PUT", bucket, "standard", ""));
    let restore = |key, days| {
        let document = format!("<RestoreRequest><Days>{days}</Days></RestoreRequest>");
        key_request("POST", bucket, key, "restore").body(document)
    };
    vec![
        errors.no_such_key(restore("absent", "1")),
        errors.malformed(restore("standard", "one")),
        errors.error(
            restore("standard", "1"),
            403,
            "InvalidObjectState",
            "Restore is not allowed for the object's current storage class",
        ),
    ]
}
