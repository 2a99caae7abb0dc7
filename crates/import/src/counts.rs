//! The source's own count of a bucket's versions, which can reveal keys that its listings hide.
//!
//! A count is requested before the listing that it is held against. Later writes then only add to the listing.

use std::collections::HashMap;

use cairn_s3::date::{parse_http_date, parse_iso8601};
use cairn_s3_client::{Error as RequestError, Request, Response};
use http::Method;
use serde::{Deserialize, Serialize};

use crate::source::Source;
use crate::{ImportError, Problem, Skip};

/// Limit of every comparison with MinIO. Source: measured on one drive and on four.
const HIDDEN_ON_MINIO: &str = "keys such as a/b beside a key a, also a deleted one: MinIO does not list them, and \
                               counts them only if it has a single drive";

/// Number of versions that a source reports for a bucket. It may leave out delete markers and null versions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceCount {
    /// Number of versions.
    pub versions: u64,
    /// Time of the count by the source's clock, in milliseconds since 1970; 0 before the first count.
    pub counted_ms: u64,
}

/// Part of the response of MinIO's `datausageinfo`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct MinioUsage {
    last_update: String,
    buckets_usage_info: Option<HashMap<String, MinioBucketUsage>>,
}

/// Counts of one bucket. Versions without an id count only as objects.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct MinioBucketUsage {
    objects_count: u64,
    versions_count: u64,
}

/// Result of a walk over a bucket, for the check of a count.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Listed {
    /// Number of versions that the count may include.
    pub(crate) versions: u64,
    /// Time of the bucket's last known change, in milliseconds since 1970.
    pub(crate) changed_ms: u64,
}

impl SourceCount {
    /// Whether the count was made after the bucket's last known change.
    pub(crate) const fn is_current(self, listed: Listed) -> bool {
        self.counted_ms >= listed.changed_ms
    }

    /// Holds the count against a later listing. A current count that is higher is a problem. If the import is to
    /// end (`is_final`), so are an older count that is higher, and a missing one: hidden keys would be lost.
    pub(crate) fn check(
        self,
        listed: Listed,
        is_final: bool,
        problems: &mut Vec<Problem>,
        unchecked: &mut Vec<String>,
    ) {
        let counted = self.versions;
        let shown = listed.versions;
        let mut report = |finding: &str| {
            problems.push(Problem {
                key: String::new(),
                version: None,
                reason: format!(
                    "{finding}; try again in a few minutes, and see \"Hidden keys\" in the manual; to go on and LOSE any \
                     hidden keys, {}",
                    Skip::ObjectCount.advice()
                ),
            });
        };
        if self.counted_ms == 0 {
            // Only a listed key can hide others.
            if shown > 0 && is_final {
                report(
                    "the source has not counted this bucket yet, so keys that its listings hide would be lost",
                );
            } else if shown > 0 {
                unchecked.push(
                    "keys that listings hide: the source has not counted this bucket yet"
                        .to_owned(),
                );
            }
        } else if counted > shown && (is_final || self.is_current(listed)) {
            report(&format!(
                "the source counts {counted} versions, but lists only {shown}: either its listings hide keys, such as \
                 a/b beside a key a, or its count still includes deleted ones"
            ));
        } else if !self.is_current(listed) {
            unchecked.push(format!(
                "keys that listings hide: the source's own count is older than the bucket's last change (counted \
                 {counted}, listed {shown})"
            ));
        }
    }
}

impl Source {
    /// Requests the source's count, and adds to `unchecked` what no count covers.
    pub(crate) async fn own_count(
        &self,
        is_minio: bool,
        unchecked: &mut Vec<String>,
    ) -> Result<Option<SourceCount>, ImportError> {
        unchecked.extend(is_minio.then(|| HIDDEN_ON_MINIO.to_owned()));
        let count = if self.skips.contains(&Skip::ObjectCount) {
            Err("the source's own count was passed over")
        } else if is_minio {
            self.count_of_minio().await?
        } else {
            self.count_of_ceph().await?
        };
        let note = |reason| unchecked.push(format!("keys that listings hide: {reason}"));
        Ok(count.map_err(note).ok())
    }

    /// Returns the result of MinIO's last scan, or the reason why it does not show it.
    async fn count_of_minio(&self) -> Result<Result<SourceCount, &'static str>, RequestError> {
        let request = Request::new(Method::GET, "minio/admin/v3/datausageinfo".to_owned());
        let response = self.optional(request).await?;
        let usage = response.and_then(|one| serde_json::from_slice::<MinioUsage>(&one.body).ok());
        let Some(usage) = usage else {
            return Ok(Err(
                "the source does not show its own count, which needs admin:DataUsageInfo",
            ));
        };
        let buckets = usage.buckets_usage_info.unwrap_or_default();
        let counted = buckets
            .get(&self.bucket)
            .zip(parse_iso8601(&usage.last_update));
        let count = counted.map(|(bucket, time)| SourceCount {
            versions: bucket.objects_count.max(bucket.versions_count),
            counted_ms: time.as_millis(),
        });
        Ok(Ok(count.unwrap_or_default()))
    }

    /// Returns the counter of Ceph's bucket index, or the reason why there is none.
    async fn count_of_ceph(&self) -> Result<Result<SourceCount, &'static str>, RequestError> {
        // Recent releases send the counter only with this parameter.
        let head = Request::bucket(Method::HEAD, &self.bucket).query("read-stats", "true");
        let count = self.optional(head).await?.and_then(|response| {
            Some(SourceCount {
                versions: response.header("x-rgw-object-count")?.parse().ok()?,
                // The header has whole seconds.
                counted_ms: parse_http_date(response.header("date")?)?.as_millis() + 999,
            })
        });
        let Some(count) = count else {
            return Ok(Err("the source offers no count of its own"));
        };
        let uploads = Request::bucket(Method::GET, &self.bucket).flag("uploads");
        let uploads = self.optional(uploads.query("max-uploads", 1)).await?;
        Ok(match uploads {
            Some(response) if response.field("UploadId").is_none() => Ok(count),
            _ => Err("the source's own count may include the parts of open uploads"),
        })
    }

    /// Sends a request that an import can do without. Returns `None` if the source rejects it.
    async fn optional(&self, request: Request) -> Result<Option<Response>, RequestError> {
        self.pacers.requests.take(1).await;
        match self.client.send(request).await {
            Err(error) if error.rejection().is_none() => Err(error),
            result => Ok(result.ok()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Listed, SourceCount};

    #[test]
    fn import_ends_only_with_a_count_that_its_listing_explains() {
        const PASSED: (usize, usize) = (0, 0);
        const PROBLEM: (usize, usize) = (1, 0);
        const UNCHECKED: (usize, usize) = (0, 1);
        let count = SourceCount {
            versions: 5,
            counted_ms: 100,
        };
        let missing = SourceCount::default();
        for (count, versions, changed_ms, earlier, at_end) in [
            (count, 5, 100, PASSED, PASSED),
            (count, 6, 100, PASSED, PASSED),
            (count, 4, 100, PROBLEM, PROBLEM),
            (count, 4, 101, UNCHECKED, PROBLEM),
            (count, 5, 101, UNCHECKED, UNCHECKED),
            (missing, 1, 100, UNCHECKED, PROBLEM),
            (missing, 0, 0, PASSED, PASSED),
        ] {
            let listed = Listed {
                versions,
                changed_ms,
            };
            let results = [false, true].map(|is_final| {
                let mut problems = Vec::new();
                let mut unchecked = Vec::new();
                count.check(listed, is_final, &mut problems, &mut unchecked);
                (problems.len(), unchecked.len())
            });
            assert_eq!(results, [earlier, at_end], "{count:?} {listed:?}");
        }
    }
}
