//! Limits on transitions: the order of storage classes, and the minimum size of objects.
//!
//! Source: AWS, "Transitioning objects using Amazon S3 Lifecycle".

use cairn_types::storage_class::StorageClass;

/// Length in bytes below which [`MinimumSize`] can prevent a transition.
const MINIMUM_LEN: u64 = 128 * 1024;

/// Change of a version's storage class.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Transition<T> {
    /// Time or age from which the transition is due.
    pub when: T,
    /// New class.
    pub class: StorageClass,
}

/// Treatment of objects below 128 KiB by rules without a size condition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum MinimumSize {
    /// Small objects keep their class.
    #[default]
    AllClasses,
    /// Small objects only move to `GLACIER` and `DEEP_ARCHIVE`.
    VariesByClass,
    /// Small objects move like all others.
    Unlimited,
}

/// Changes of the storage class that rules can cause.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Direction {
    /// Only changes to a colder class. Of several due transitions, the one to the coldest class applies.
    #[default]
    Colder,
    /// All changes. Of several due transitions, the one that became due last applies.
    Any,
}

impl MinimumSize {
    /// Whether an object of `len` bytes may move to `class`.
    pub(crate) fn allows(self, len: u64, class: StorageClass) -> bool {
        let is_exempt = match self {
            Self::AllClasses => false,
            Self::VariesByClass => coldness(class) >= coldness(StorageClass::Glacier),
            Self::Unlimited => true,
        };
        is_exempt || len >= MINIMUM_LEN
    }
}

impl Direction {
    /// Whether a version may change its class in this way.
    pub(crate) fn allows(self, from: StorageClass, to: StorageClass) -> bool {
        let is_excluded = (from, to) == (StorageClass::OnezoneIa, StorageClass::GlacierIr);
        self == Self::Any || (coldness(to) > coldness(from) && !is_excluded)
    }
}

/// Returns the position of a class in AWS's order of transitions; 0 for `STANDARD`.
pub const fn coldness(class: StorageClass) -> u8 {
    match class {
        StorageClass::Standard => 0,
        StorageClass::ReducedRedundancy => 1,
        StorageClass::StandardIa => 2,
        StorageClass::IntelligentTiering => 3,
        StorageClass::OnezoneIa => 4,
        StorageClass::GlacierIr => 5,
        StorageClass::Glacier => 6,
        StorageClass::DeepArchive => 7,
    }
}
