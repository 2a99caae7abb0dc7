//! Error cases for reading bucket configurations that Cairn does not let clients set.

use cairn_conformance::{Bucket, unique_name};

use super::{ErrorCase, ErrorsOf, bucket_request};

/// Operation, sub-resource, code and message of configurations without a default.
const MISSING: [(&str, &str, &str, &str); 2] = [
    (
        "GetBucketMetadataConfiguration",
        "metadataConfiguration",
        "MetadataConfigurationNotFound",
        "The metadata configuration was not found",
    ),
    (
        "GetBucketWebsite",
        "website",
        "NoSuchWebsiteConfiguration",
        "The specified bucket does not have a website configuration",
    ),
];

/// Operation and sub-resource of configurations that are addressed by id.
const BY_ID: [(&str, &str); 3] = [
    ("GetBucketAnalyticsConfiguration", "analytics"),
    (
        "GetBucketIntelligentTieringConfiguration",
        "intelligent-tiering",
    ),
    ("GetBucketInventoryConfiguration", "inventory"),
];

/// Operation and sub-resource of configurations with a default.
const WITH_DEFAULT: [(&str, &str); 5] = [
    ("GetBucketAbac", "abac"),
    ("GetBucketDefaultStorageClass", "default-storage-class"),
    ("ListBucketAnalyticsConfigurations", "analytics"),
    (
        "ListBucketIntelligentTieringConfigurations",
        "intelligent-tiering",
    ),
    ("ListBucketInventoryConfigurations", "inventory"),
];

pub(super) fn cases(bucket: &Bucket) -> Vec<ErrorCase> {
    let get = |resource| bucket_request("GET", bucket.name(), resource);
    let mut cases = Vec::new();
    for (operation, resource, code, message) in MISSING {
        cases.push(ErrorsOf(operation).error(get(resource), 404, code, message));
    }
    for (operation, resource) in BY_ID {
        let request = get(resource).query("id", "first");
        let message = "The specified configuration does not exist.";
        cases.push(ErrorsOf(operation).error(request, 404, "NoSuchConfiguration", message));
    }
    for (operation, resource) in WITH_DEFAULT {
        let request = bucket_request("GET", &unique_name(), resource);
        cases.push(ErrorsOf(operation).no_such_bucket(request));
    }
    cases
}
