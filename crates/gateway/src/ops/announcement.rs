//! Version ids in responses that begin before their commit.
//!
//! A version's own id contains its place among the versions of its key, which only the commit decides. So a response
//! that begins early announces another id, and the commit makes that the id which all clients see. The version is
//! still the newest one at its commit, and conditions are still checked there. A fast request announces nothing.

use std::sync::Arc;

use cairn_runtime::random;
use cairn_s3::output::set_version;
use cairn_types::id::UploadId;
use cairn_types::import::ForeignId;
use cairn_types::namespace::data::Committed;
use cairn_types::version::{NamedVersion, Versioning};
use http::HeaderMap;
use tokio::sync::{Mutex, OwnedMutexGuard};

use crate::api_error::{ApiError, UnavailableReason};
use crate::authorize::BucketAccess;
use crate::rules::BucketRules;

/// Agreement between the response and the commit of one request about the id of the new version. Clones share it.
#[derive(Clone)]
pub(super) struct Announcement {
    /// Id to announce in a bucket with versioning.
    id: ForeignId,
    /// Whether the response names the null version while versioning is suspended.
    names_null_version: bool,
    /// Version that the response has named. The lock is held during a commit, so that no id is announced while a
    /// commit without it is in flight.
    announced: Arc<Mutex<Option<NamedVersion>>>,
}

/// One attempt to commit. The response does not begin while it exists.
pub(super) struct CommitAttempt(OwnedMutexGuard<Option<NamedVersion>>);

impl Announcement {
    /// Creates the announcement of a `CopyObject`.
    pub(super) fn of_copy() -> Self {
        Self {
            id: ForeignId::announced(random::u128()),
            names_null_version: true,
            announced: Arc::default(),
        }
    }

    /// Creates the announcement of a `CompleteMultipartUpload`. Its repetitions announce the same id, because any of
    /// them may be the one that commits.
    pub(super) fn of_completion(upload: UploadId) -> Self {
        Self {
            id: ForeignId::announced(upload.get()),
            names_null_version: false,
            announced: Arc::default(),
        }
    }

    /// Returns the header with the version id, which binds all later commits. There is none in a bucket without
    /// versioning.
    pub(super) async fn publish(&self, access: &BucketAccess) -> HeaderMap {
        let mut announced = self.announced.lock().await;
        *announced = match access.rules().settings.versioning {
            Some(Versioning::Enabled) => Some(NamedVersion::Id(self.id.into())),
            Some(Versioning::Suspended) if self.names_null_version => Some(NamedVersion::Null),
            Some(_) | None => None,
        };
        let mut headers = HeaderMap::new();
        if let Some(version) = *announced {
            set_version(&mut headers, version);
        }
        headers
    }

    /// Begins an attempt to commit under `rules`, which must not be older than the settings guard of that commit.
    ///
    /// # Errors
    /// The bucket's versioning has changed, so that the version could not have the announced id.
    pub(super) async fn attempt(&self, rules: &BucketRules) -> Result<CommitAttempt, ApiError> {
        let announced = Arc::clone(&self.announced).lock_owned().await;
        let creates_null_version = rules.settings.versioning != Some(Versioning::Enabled);
        if announced.is_some_and(|version| (version == NamedVersion::Null) != creates_null_version)
        {
            return Err(overtaken(
                "the bucket's versioning changed after the version id was sent",
            ));
        }
        Ok(CommitAttempt(announced))
    }
}

impl CommitAttempt {
    /// Returns the id that the commit must give to the version.
    pub(super) fn announced_id(&self) -> Option<ForeignId> {
        match (*self.0)? {
            NamedVersion::Id(id) => id.foreign(),
            NamedVersion::Null => None,
        }
    }

    /// Checks the result of a completion, which may be the version that a faster repetition has committed.
    ///
    /// # Errors
    /// The version has another id than the announced one. The client's retry returns the right id.
    pub(super) fn confirm(&self, committed: &Committed) -> Result<(), ApiError> {
        match self.announced_id() {
            Some(id) if committed.version.foreign() != Some(id) => Err(overtaken(
                "another request completed the upload after the version id was sent",
            )),
            Some(_) | None => Ok(()),
        }
    }
}

fn overtaken(cause: &str) -> ApiError {
    ApiError::unavailable(UnavailableReason::Overtaken, &cause)
}

#[cfg(test)]
mod tests;
