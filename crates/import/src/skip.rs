//! Settings and checks that an operator has allowed an import to pass over.

use std::collections::BTreeSet;
use std::fmt;

use cairn_runtime::command_line_note::CommandLineNote;
use serde::{Deserialize, Serialize};

/// Names that an import passes over. They are stored with its source.
pub type Skips = BTreeSet<Skip>;

/// Setting or check that can be passed over. That has an effect only where it would stop a bucket or a version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Skip {
    /// Versioning of the bucket.
    Versioning,
    /// Object Lock of the bucket.
    ObjectLock,
    /// Rule for the owner of new objects, which also turns ACLs on or off.
    OwnershipControls,
    /// Four switches that forbid public ACLs and policies.
    PublicAccessBlock,
    /// Labels of the bucket itself, not of its objects.
    BucketTags,
    /// Bucket policy.
    Policy,
    /// Default encryption.
    Encryption,
    /// CORS rules.
    Cors,
    /// Event notifications.
    Notifications,
    /// Lifecycle rules.
    Lifecycle,
    /// Tags of objects, where the source does not return them.
    ObjectTags,
    /// Comparison with the ETag. After a mismatch, a second read decides.
    Etag,
    /// Comparison with the checksum. After a mismatch, a second read decides, and the copy lacks that checksum.
    Checksum,
    /// Comparison of the listing with the source's own count.
    ObjectCount,
}

impl Skip {
    /// All values, in the order of the manual.
    pub const ALL: [Self; 14] = [
        Self::Versioning,
        Self::ObjectLock,
        Self::OwnershipControls,
        Self::PublicAccessBlock,
        Self::BucketTags,
        Self::Policy,
        Self::Encryption,
        Self::Cors,
        Self::Notifications,
        Self::Lifecycle,
        Self::ObjectTags,
        Self::Etag,
        Self::Checksum,
        Self::ObjectCount,
    ];

    /// Returns the name on the command line and in JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Versioning => "versioning",
            Self::ObjectLock => "object-lock",
            Self::OwnershipControls => "ownership-controls",
            Self::PublicAccessBlock => "public-access-block",
            Self::BucketTags => "bucket-tags",
            Self::Policy => "policy",
            Self::Encryption => "encryption",
            Self::Cors => "cors",
            Self::Notifications => "notifications",
            Self::Lifecycle => "lifecycle",
            Self::ObjectTags => "object-tags",
            Self::Etag => "etag",
            Self::Checksum => "checksum",
            Self::ObjectCount => "object-count",
        }
    }

    /// Returns the instruction for passing over this. A new command would lack the buckets and limits of the first one.
    pub(crate) fn advice(self) -> String {
        format!(
            "start the import again, and pass over {}{note}",
            self.name(),
            note = CommandLineNote(format_args!(
                "add {self} to your `cairn admin import start`"
            ))
        )
    }
}

/// Writes the option as an operator types it.
impl fmt::Display for Skip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "--skip {}", self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::Skip;

    #[test]
    fn names_are_the_same_in_json() {
        for skip in Skip::ALL {
            assert_eq!(serde_json::to_value(skip).unwrap(), skip.name());
        }
    }
}
