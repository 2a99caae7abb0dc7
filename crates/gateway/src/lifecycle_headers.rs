//! Response headers that announce what the lifecycle rules of a bucket will do.

use cairn_s3::xml::lifecycle::{abort_headers, expiration_header};
use cairn_types::name::ObjectKey;
use cairn_types::tag::Tags;
use cairn_types::time::Timestamp;
use http::{HeaderMap, HeaderValue};

use crate::rules::BucketRules;

impl BucketRules {
    /// Adds `x-amz-expiration` if a rule expires the current version of `key`, which has these attributes.
    pub(crate) fn report_expiration(
        &self,
        headers: &mut HeaderMap,
        key: &ObjectKey,
        len: u64,
        tags: &Tags,
        last_modified: Timestamp,
    ) {
        if let Some(rules) = &self.lifecycle
            && let Some(text) = expiration_header(rules, key.as_str(), len, tags, last_modified)
        {
            headers.insert("x-amz-expiration", value(text));
        }
    }

    /// Adds `x-amz-abort-date` and `x-amz-abort-rule-id` if a rule aborts an upload of `key`.
    pub(crate) fn report_abort(
        &self,
        headers: &mut HeaderMap,
        key: &ObjectKey,
        initiated: Timestamp,
    ) {
        if let Some(rules) = &self.lifecycle
            && let Some((date, rule_id)) = abort_headers(rules, key.as_str(), initiated)
        {
            headers.insert("x-amz-abort-date", value(date));
            headers.insert("x-amz-abort-rule-id", value(rule_id));
        }
    }
}

fn value(text: String) -> HeaderValue {
    HeaderValue::try_from(text).expect("dates and URL-encoded ids are header text")
}
