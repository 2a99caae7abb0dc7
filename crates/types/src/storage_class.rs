//! Storage classes of objects.

use std::fmt;

use crate::id::PoolId;
use crate::word::Word;

/// Place to which an operator has mapped a storage class.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClassTarget {
    /// Pool that the blobs of the class are written to.
    Pool(PoolId),
    /// Name of the cold tier that versions of the class are moved to, in the format of a node's name.
    Tier(String),
}

/// Storage class that S3 offers in general purpose buckets. It is only a label, unless it has a
/// [`ClassTarget`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum StorageClass {
    /// S3 Standard.
    #[default]
    Standard,
    /// Reduced Redundancy Storage.
    ReducedRedundancy,
    /// S3 Standard-Infrequent Access.
    StandardIa,
    /// S3 One Zone-Infrequent Access.
    OnezoneIa,
    /// S3 Intelligent-Tiering.
    IntelligentTiering,
    /// S3 Glacier Instant Retrieval.
    GlacierIr,
    /// S3 Glacier Flexible Retrieval.
    Glacier,
    /// S3 Glacier Deep Archive.
    DeepArchive,
}

impl StorageClass {
    /// All storage classes.
    pub const ALL: [Self; 8] = [
        Self::Standard,
        Self::ReducedRedundancy,
        Self::StandardIa,
        Self::OnezoneIa,
        Self::IntelligentTiering,
        Self::GlacierIr,
        Self::Glacier,
        Self::DeepArchive,
    ];

    /// Returns the name in headers and XML, such as `STANDARD_IA`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Standard => "STANDARD",
            Self::ReducedRedundancy => "REDUCED_REDUNDANCY",
            Self::StandardIa => "STANDARD_IA",
            Self::OnezoneIa => "ONEZONE_IA",
            Self::IntelligentTiering => "INTELLIGENT_TIERING",
            Self::GlacierIr => "GLACIER_IR",
            Self::Glacier => "GLACIER",
            Self::DeepArchive => "DEEP_ARCHIVE",
        }
    }

    /// Returns the storage class with exactly this name.
    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|class| class.name() == name)
    }
}

impl fmt::Display for StorageClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Word for StorageClass {
    fn from_word(word: &str) -> Option<Self> {
        Self::parse(word)
    }
}
