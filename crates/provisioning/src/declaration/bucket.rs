//! Settings that a declaration can require of a bucket.

mod expiry;
pub(crate) mod validate;

use cairn_access_admin::buckets::QuotaLimits;
use cairn_policy::CannedPolicy;
use serde::{Deserialize, Serialize};

/// Bucket that must exist. A setting that is `None` is left as it is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BucketSpec {
    /// Name, by the naming rules of S3.
    pub name: String,
    /// Canonical id of the owner, or `root`. By default, a new bucket belongs to the root user.
    pub owner: Option<String>,
    /// Whether the bucket keeps old versions of its objects.
    pub versioning: Option<VersioningSpec>,
    /// Object Lock, which includes versioning and cannot be turned off again.
    pub lock: Option<LockSpec>,
    /// Policy that replaces the current one.
    pub policy: Option<PolicySpec>,
    /// Policy for a bucket that has to be created. It is ignored if the bucket exists or `policy` is set.
    pub initial_policy: CannedPolicy,
    /// CORS rules that replace the current ones. An empty list removes them.
    pub cors: Option<Vec<CorsRule>>,
    /// Keys and values of the tags that replace the current ones. An empty list removes them.
    pub tags: Option<Vec<(String, String)>>,
    /// Limits that replace the current ones.
    pub quota: Option<QuotaLimits>,
    /// Website configuration that replaces the current one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub website: Option<WebsiteSpec>,
    /// Rules that replace all lifecycle rules. An empty list removes them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expiry: Option<Vec<ExpiryRule>>,
}

/// Lifecycle rule that deletes, and has not been validated yet. It needs at least one of the periods.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ExpiryRule {
    /// Start of the keys that the rule applies to; empty for all.
    pub prefix: String,
    /// Age at which an object is deleted.
    pub days: Option<u32>,
    /// Time after which a version that is no longer current is deleted.
    pub noncurrent_days: Option<u32>,
    /// Number of an object's newest old versions that `noncurrent_days` does not delete.
    pub keep_versions: Option<u32>,
    /// Age at which an unfinished upload is aborted.
    pub upload_days: Option<u32>,
}

/// Required versioning state of a bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VersioningSpec {
    /// The bucket keeps old versions.
    Enabled,
    /// Versioning is suspended, even if it was never enabled.
    Suspended,
    /// Versioning is suspended if it is enabled. S3 has no way back to the state of a new bucket.
    Off,
}

/// Required website of a bucket. A website grants no access by itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum WebsiteSpec {
    /// The bucket has no website.
    Off,
    /// The bucket's public objects are served.
    Pages {
        /// Name of the page of each folder.
        index: String,
        /// Key of the page for client errors.
        error: Option<String>,
        /// Whether `index` is served for every missing page.
        single_page: bool,
    },
    /// Every request is redirected to this host, which may follow `http://` or `https://`.
    Redirect(String),
}

/// Required Object Lock configuration of a bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LockSpec {
    /// The bucket must not have Object Lock.
    Off,
    /// Object Lock is enabled, with or without a default retention.
    On(Option<RetentionSpec>),
}

/// Default retention of new versions. Exactly one of `days` and `years` must be set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RetentionSpec {
    /// `governance` or `compliance`, in any case.
    pub mode: String,
    /// Period in days; `None` if `years` is set.
    pub days: Option<i64>,
    /// Period in years; `None` if `days` is set.
    pub years: Option<i64>,
}

/// Required policy of a bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PolicySpec {
    /// Policy that is selected by its name.
    Canned(CannedPolicy),
    /// Policy document, as in the body of `PutBucketPolicy`.
    Json(String),
}

/// CORS rule that has not been validated yet.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CorsRule {
    /// Name of the rule, which has no effect on matching.
    pub id: Option<String>,
    /// Origins of the web pages that the rule applies to.
    pub allowed_origins: Vec<String>,
    /// Methods that web pages may use.
    pub allowed_methods: Vec<String>,
    /// Request headers that web pages may send.
    pub allowed_headers: Vec<String>,
    /// Response headers that web pages may read.
    pub expose_headers: Vec<String>,
    /// Time for which a browser may cache the preflight response.
    pub max_age_seconds: Option<u32>,
}
