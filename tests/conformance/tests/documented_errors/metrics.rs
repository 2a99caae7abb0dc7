//! Error cases of metrics configurations.

use cairn_conformance::{Bucket, unique_name};

use super::{ErrorCase, ErrorsOf, bucket_request};

pub(super) fn cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let request = |method, id| bucket_request(method, bucket.name(), "metrics").query("id", id);
    let document = |id| format!("<MetricsConfiguration><Id>{id}</Id></MetricsConfiguration>");
    let missing = |operation, method| {
        let message = "The specified configuration does not exist.";
        ErrorsOf(operation).error(request(method, "a"), 404, "NoSuchConfiguration", message)
    };
    let put = ErrorsOf("PutBucketMetricsConfiguration");
    let list = bucket_request("GET", &unique_name(), "metrics");
    vec![
        missing("GetBucketMetricsConfiguration", "GET"),
        missing("DeleteBucketMetricsConfiguration", "DELETE"),
        ErrorsOf("ListBucketMetricsConfigurations").no_such_bucket(list),
        put.malformed(request("PUT", "a").body("<MetricsConfiguration/>")),
        put.malformed(request("PUT", "a b").body(document("a b"))),
        put.invalid(
            request("PUT", "a").body(document("b")),
            "The Id in the document must equal the parameter id",
        ),
    ]
}
