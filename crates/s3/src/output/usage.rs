//! Quotas and statistics, an extension of Ceph's gateway.

use bytes::Bytes;
use cairn_types::namespace::data::Counters;
use cairn_types::settings::Quota;
use http::{HeaderMap, HeaderName, HeaderValue, Response};

use super::document;
use crate::xml::writer::XmlWriter;

/// Limit on buckets per user that responses report. It is the default of Ceph's gateway, and Cairn does not
/// enforce it.
const BUCKETS_LIMIT: u32 = 1000;

/// Returns the response to `GET /?usage`, with the `quota` of the caller's account. -1 means no limit.
pub fn account_usage(quota: Quota) -> Response<Bytes> {
    let limit = |limit: Option<u64>| limit.map_or(-1, i128::from);
    let mut xml = XmlWriter::document();
    xml.open("Usage");
    xml.text("Entries", "");
    xml.open("Summary");
    xml.value("QuotaMaxBytes", &limit(quota.bytes));
    xml.value("QuotaMaxBuckets", &BUCKETS_LIMIT);
    xml.value("QuotaMaxObjCount", &limit(quota.objects));
    xml.text("QuotaMaxBytesPerBucket", "-1");
    xml.text("QuotaMaxObjCountPerBucket", "-1");
    xml.close("Summary");
    xml.close("Usage");
    document(xml)
}

/// Sets the headers with the number and size of a bucket's versions, and with the limit on buckets per user.
pub fn set_statistics(headers: &mut HeaderMap, counters: &Counters) {
    let rows = [
        ("x-rgw-object-count", counters.versions),
        ("x-rgw-bytes-used", counters.version_bytes),
        ("x-rgw-quota-max-buckets", u64::from(BUCKETS_LIMIT)),
    ];
    for (name, value) in rows {
        headers.insert(HeaderName::from_static(name), HeaderValue::from(value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_reported_with_minus_one_for_none() {
        let quota = Quota {
            objects: Some(7),
            ..Quota::default()
        };
        let body = account_usage(quota).into_body();
        let text = std::str::from_utf8(&body).unwrap();
        assert!(text.contains("<Usage><Entries/><Summary><QuotaMaxBytes>-1</QuotaMaxBytes>"));
        assert!(text.contains("<QuotaMaxBuckets>1000</QuotaMaxBuckets>"));
        assert!(text.contains("<QuotaMaxObjCount>7</QuotaMaxObjCount>"));
    }

    #[test]
    fn statistics_count_all_versions() {
        let counters = Counters {
            objects: 1,
            bytes: 3,
            versions: 2,
            version_bytes: 9,
            ..Counters::default()
        };
        let mut headers = HeaderMap::new();
        set_statistics(&mut headers, &counters);
        assert_eq!(headers["x-rgw-object-count"], "2");
        assert_eq!(headers["x-rgw-bytes-used"], "9");
        assert_eq!(headers["x-rgw-quota-max-buckets"], "1000");
    }
}
