//! State of the consumers of all feeds. It is read from the metadata, so it does not depend on any gateway.

pub mod cursor;
pub mod limits;

use cairn_access_admin::buckets::bucket_name;
use cairn_admin_api::ChangeError;
use cairn_admin_api::status::ConsumerStatus;
use cairn_status::inspect::feeds::all;
use cairn_types::id::GroupId;
use cairn_types::namespace::feed::Consumer;
use serde::{Deserialize, Serialize};

use super::Admin;

/// Path of the endpoint that takes a [`Selection`] and returns a list of [`ConsumerStatus`].
pub const CONSUMERS_PATH: &str = "/admin/v1/consumers";

/// One bucket, or all.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Selection {
    /// Name of the bucket; `None` for all.
    pub bucket: Option<String>,
}

pub(crate) async fn list(
    admin: &Admin,
    selection: Selection,
) -> Result<Vec<ConsumerStatus>, ChangeError> {
    let consumers = select(admin, selection.bucket.as_deref()).await?;
    let now = admin.manager.meta.clock().now();
    Ok(consumers
        .iter()
        .map(|(_, consumer)| ConsumerStatus::new(consumer, now))
        .collect())
}

/// Returns the consumers of the buckets that have or had a name, or those of all buckets.
pub(crate) async fn select(
    admin: &Admin,
    bucket: Option<&str>,
) -> Result<Vec<(GroupId, Consumer)>, ChangeError> {
    let mut consumers = all(admin.access.buckets.client()).await?;
    if let Some(name) = bucket.map(bucket_name).transpose()? {
        consumers.retain(|(_, consumer)| consumer.bucket_name == name);
        if consumers.is_empty() {
            admin.access.buckets.require(&name).await?;
        }
    }
    Ok(consumers)
}
