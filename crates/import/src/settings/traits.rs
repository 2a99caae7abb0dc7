//! Habits of a source on which its clients may rely, and the notes about what becomes of them.

use cairn_s3::compatibility::BucketOrigin;
use serde::{Deserialize, Serialize};

use super::read::{Reading, Setting, SourceSettings};
use super::translation::Translation;

/// Properties of the server that a bucket has come from. They stay with the bucket after the import, until an
/// operator makes it an ordinary one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SourceTraits {
    /// Whether the server is a MinIO. The bucket then accepts some requests that only MinIO accepts.
    pub is_minio: bool,
    /// Whether the bucket has accepted uploads with an ACL without having ownership controls. While ACLs are
    /// disabled here, such uploads are accepted too, and their ACLs are dropped.
    pub accepts_acls: bool,
}

impl SourceTraits {
    pub(super) fn of(source: &SourceSettings) -> Self {
        let ownership = source.readings.get(&Setting::Ownership);
        Self {
            is_minio: source.is_minio,
            accepts_acls: !matches!(ownership, Some(Reading::Present(_, root)) if root.find("ObjectOwnership").is_some()),
        }
    }

    /// Returns the origin of a bucket that has come from this server.
    #[must_use]
    pub const fn origin(self) -> BucketOrigin {
        BucketOrigin::Imported {
            is_minio: self.is_minio,
            accepts_acls: self.accepts_acls,
        }
    }

    /// Adds notes about the requests that are answered differently here.
    pub(super) fn describe(self, translation: &mut Translation<'_>) {
        if self.is_minio {
            translation.note(
                "requests: ACLs of uploads are ignored, as on MinIO; but a wrong expected owner, an invalid redirect \
                 location, tags that begin with aws:, and response-content-type without a signature are refused",
            );
        } else if self.accepts_acls {
            translation.note(
                "ACL: those of objects are left out, and those of uploads are ignored while the bucket here has ACLs \
                 disabled; give access by a policy",
            );
        }
    }
}
