//! Refusal of a command that needs a newer metadata format than the active one.

use std::time::Duration;

use cairn_cluster_client::MetaClient;
use futures::future::BoxFuture;
use tokio::time::timeout;

use crate::error::ChangeError;

/// Timeout for the root group's report of the active format.
const FORMAT_TIMEOUT: Duration = Duration::from_secs(3);

/// Fails unless this metadata format or a newer one is active.
///
/// # Errors
/// `Refused` during an upgrade, or `Unavailable`.
pub fn require_format(meta: &MetaClient, format: u32) -> BoxFuture<'_, Result<(), ChangeError>> {
    Box::pin(async move {
        match timeout(FORMAT_TIMEOUT, meta.apply_version()).await {
            Ok(Ok(active)) if active >= format => Ok(()),
            Ok(Ok(_)) => Err(ChangeError::Refused(format!(
                "this command needs metadata format {format}, which becomes active when all processes run this release: \
                 finish the upgrade, and see `cairn admin status`"
            ))),
            Ok(Err(error)) => Err(error.into()),
            Err(_) => Err(ChangeError::Unavailable(
                "the root group has no reachable leader".to_owned(),
            )),
        }
    })
}
