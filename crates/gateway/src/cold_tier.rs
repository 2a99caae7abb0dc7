//! Availability of a version's bytes, as clients see it.

use cairn_s3::error::S3Error;
use cairn_s3::output::{not_restored, set_always_restored, set_restore};
use cairn_types::object::ObjectVersion;
use cairn_types::storage_class::StorageClass;
use http::HeaderMap;

use crate::Gateway;

impl Gateway {
    /// Whether clients expect objects of a class to need a restore, although the class has no cold tier. Such
    /// objects count as restored for ever, so that a client that waits for a restore goes on.
    pub(crate) fn is_always_restored(&self, class: StorageClass) -> bool {
        matches!(class, StorageClass::Glacier | StorageClass::DeepArchive)
            && !self.engine.has_tier(class)
    }

    /// Adds `x-amz-restore` if a version is restored, or being restored.
    pub(crate) fn report_restore(&self, headers: &mut HeaderMap, version: &ObjectVersion) {
        if let Some(archive) = &version.archive {
            set_restore(headers, archive.restore);
        } else if self.is_always_restored(version.headers.storage_class) {
            set_always_restored(headers);
        }
    }
}

/// Rejects reading the bytes of an archived version that is not restored.
pub(crate) fn check_readable(version: &ObjectVersion) -> Result<(), S3Error> {
    match &version.archive {
        Some(archive) if !archive.is_restored() => Err(not_restored(version.headers.storage_class)),
        Some(_) | None => Ok(()),
    }
}
