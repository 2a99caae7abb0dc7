//! Versioning state of buckets, and the version ids that clients use.

use std::fmt;

use crate::id::{ParseIdError, VersionId};
use crate::import::ForeignId;

/// Versioning state of a bucket: whether old versions are kept when an object is overwritten or deleted. A
/// bucket whose state was never set keeps no old versions. Once set, the state can be changed but not unset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Versioning {
    /// Each write creates a new version.
    Enabled,
    /// Existing versions are kept. A write creates the null version, which replaces the previous null
    /// version.
    Suspended,
}

/// Version that a client refers to, for example in the `versionId` query parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum NamedVersion {
    /// Null version: written while versioning was not enabled. A key has at most one.
    Null,
    /// Version with the id that its commit returned.
    Id(VersionId),
}

impl NamedVersion {
    /// Returns the name by which clients refer to a version: `Null` for the null version, otherwise its id.
    pub const fn of(version: VersionId, is_null: bool) -> Self {
        if is_null {
            Self::Null
        } else {
            Self::Id(version)
        }
    }

    /// Parses `null` or a version id, as written by `Display`.
    ///
    /// # Errors
    /// `text` has another format.
    pub fn parse(text: &str) -> Result<Self, ParseIdError> {
        match text {
            "null" => Ok(Self::Null),
            text => VersionId::parse(text)
                .or_else(|error| ForeignId::parse(text).map(Into::into).ok_or(error))
                .map(Self::Id),
        }
    }
}

impl fmt::Display for NamedVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Id(version) => version.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Order;

    #[test]
    fn named_version_round_trips_as_id_or_null() {
        let id = VersionId::new(Order::new(5), 0xab);
        for (name, text) in [
            (NamedVersion::of(id, true), "null"),
            (
                NamedVersion::of(id, false),
                "000000000000000500000000000000ab",
            ),
        ] {
            assert_eq!(name.to_string(), text);
            assert_eq!(NamedVersion::parse(text), Ok(name));
        }
        for bad in ["", "Null", "NULL", "null ", "5"] {
            assert!(NamedVersion::parse(bad).is_err(), "{bad}");
        }
    }
}
