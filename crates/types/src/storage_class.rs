//! Storage classes of objects, and the classes of disks that they are mapped to.

use std::fmt;

use crate::cluster::is_node_name;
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

/// Returns the name by which operators refer to a class of disks. The topology stores `default` as empty.
pub fn disk_class_name(class: &str) -> &str {
    if class.is_empty() { "default" } else { class }
}

/// Returns the name of a class of disks as the topology stores it; `None` if the name is not valid.
pub fn parse_disk_class(typed: &str) -> Option<&str> {
    if typed.is_empty() || typed == disk_class_name("") {
        return Some("");
    }
    is_node_name(typed).then_some(typed)
}
