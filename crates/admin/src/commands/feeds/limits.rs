//! Size and limits of a bucket's change feed.

use cairn_access_admin::buckets::{ATTEMPTS, bucket_name, keeps_changing};
use cairn_admin_api::ChangeError;
use cairn_admin_api::units::{Seconds, Size};
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_s3::change_feed::{BYTES_MIN, RETENTION_LIMIT};
use cairn_types::namespace::feed::{FeedId, FeedLimits, Stream};
use cairn_types::settings::SettingChange;
use serde::{Deserialize, Serialize};

use crate::commands::Admin;

/// Path of the endpoint that takes a [`FeedEdit`] and returns a [`FeedStatus`].
pub const EDIT_PATH: &str = "/admin/v1/edit-feed";

/// Request to show or change the limits of a feed. A limit that is `None` keeps its value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FeedEdit {
    /// Name of the bucket.
    pub bucket: String,
    /// New minimum time for which a change is kept.
    pub retention_seconds: Option<u32>,
    /// New maximum size of the feed.
    pub max_bytes: Option<u64>,
    /// Whether to remove the present limits first.
    #[serde(default)]
    pub clear: bool,
}

/// Change feed, in the format of `cairn admin bucket feed --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedStatus {
    /// Name of the bucket.
    pub bucket: String,
    /// Whether changes are recorded.
    pub is_on: bool,
    /// Whether limits are set, which keeps the feed on without consumers.
    pub has_limits: bool,
    /// Minimum time for which a change is kept.
    pub retention_seconds: u32,
    /// Limit on `stored_bytes`.
    pub max_bytes: u64,
    /// Number of stored changes.
    pub changes: u64,
    /// Size of these changes in the metadata.
    pub stored_bytes: u64,
}

impl FeedEdit {
    fn check(&self) -> Result<(), ChangeError> {
        let reason = if self.retention_seconds > Some(RETENTION_LIMIT) {
            format!(
                "--retention must be at most {}",
                Seconds(RETENTION_LIMIT.into())
            )
        } else if self.max_bytes.is_some_and(|bytes| bytes < BYTES_MIN) {
            format!("--max-bytes must be at least {}", Size(BYTES_MIN))
        } else {
            return Ok(());
        };
        Err(ChangeError::Refused(reason))
    }

    fn apply(&self, before: Option<FeedLimits>) -> Option<FeedLimits> {
        let kept = before.filter(|_| !self.clear);
        if self.retention_seconds.is_none() && self.max_bytes.is_none() {
            return kept;
        }
        let kept = kept.unwrap_or_default();
        Some(FeedLimits {
            retention_seconds: self.retention_seconds.unwrap_or(kept.retention_seconds),
            max_bytes: self.max_bytes.unwrap_or(kept.max_bytes),
        })
    }
}

pub(crate) async fn edit(admin: &Admin, edit: FeedEdit) -> Result<FeedStatus, ChangeError> {
    edit.check()?;
    let name = bucket_name(&edit.bucket)?;
    for _ in 0..ATTEMPTS {
        let current = admin.access.buckets.require(&name).await?;
        let limits = edit.apply(current.settings.feed);
        if limits == current.settings.feed {
            return describe(admin, &current).await;
        }
        if admin
            .access
            .buckets
            .store(&current, &[SettingChange::Feed(limits)])
            .await?
        {
            tracing::info!(
                bucket = edit.bucket,
                ?limits,
                "changed the limits of a feed"
            );
        }
    }
    Err(keeps_changing(&name))
}

async fn describe(admin: &Admin, current: &BucketWithSettings) -> Result<FeedStatus, ChangeError> {
    let feeds = admin.access.buckets.client().feeds();
    let group = current.bucket.group_of("");
    let feed = FeedId {
        bucket: current.bucket.bucket,
        stream: Stream::Changes,
    };
    let page = feeds.entries(group, feed, 0, 0).await?;
    let consumers = feeds
        .consumers(group, Some(feed.bucket), false)
        .await?
        .consumers;
    let has_limits = current.settings.feed.is_some();
    let limits = current.settings.feed.unwrap_or_default();
    Ok(FeedStatus {
        bucket: current.bucket.name.to_string(),
        is_on: has_limits || consumers.iter().any(|consumer| consumer.id.feed() == feed),
        has_limits,
        retention_seconds: limits.retention_seconds,
        max_bytes: limits.max_bytes,
        changes: page.head.sequence.saturating_sub(page.tail.sequence),
        stored_bytes: page.stored_bytes,
    })
}
