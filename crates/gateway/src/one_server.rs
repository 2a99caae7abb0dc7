//! Options of the gateway in `cairn serve` and `cairn dev`, where one process runs all roles.

use std::sync::Arc;

use cairn_s3::cors::Pattern;

use crate::ControlHandler;
use crate::api_error::{ApiError, UnavailableReason};
use crate::faults::Faults;

/// Settings and handlers that the gateways of a cluster do not have.
#[derive(Clone)]
pub struct OneServerOptions {
    /// Reports whether the server is ready. While it returns `false`, the health paths respond with 503.
    pub is_ready: Arc<dyn Fn() -> bool + Send + Sync>,
    /// Whether `CreateBucket` accepts a `LocationConstraint` other than the server's region.
    pub accepts_any_location: bool,
    /// Whether a signed request for a missing bucket creates that bucket.
    pub creates_missing_buckets: bool,
    /// Origins of the web pages that may use buckets without CORS rules.
    pub cors_origins: Vec<Pattern>,
    /// Whether the server keeps all data in memory instead of on disks.
    pub is_in_memory: bool,
    /// Rules that make selected requests fail on purpose.
    pub faults: Faults,
    /// Handler of the test controls below `/_cairn/`.
    pub controls: ControlHandler,
}

impl OneServerOptions {
    /// Replaces the message of an error about full disks if the server keeps its data in memory, because such a
    /// server has no disks.
    pub(crate) fn explain_full_memory(&self, error: &mut ApiError) {
        let is_full = matches!(
            error.reason,
            Some(
                UnavailableReason::MetadataDiskFull
                    | UnavailableReason::StorageDiskFull
                    | UnavailableReason::NoWriteQuorum
            )
        );
        if self.is_in_memory && is_full {
            let message = "The server's memory is full. Objects can be read and deleted, but not added. \
                           Delete objects, or start the server with a higher memory limit.";
            error.s3_error = error.s3_error.clone().replace_message(message);
        }
    }
}

impl std::fmt::Debug for OneServerOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("OneServerOptions")
            .field("accepts_any_location", &self.accepts_any_location)
            .field("creates_missing_buckets", &self.creates_missing_buckets)
            .field("is_in_memory", &self.is_in_memory)
            .finish_non_exhaustive()
    }
}
