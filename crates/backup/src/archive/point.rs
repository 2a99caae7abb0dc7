//! File of a point, in JSON. The module `points` makes and uses points.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::layout::{Tree, VolumeSize, key_of};

/// State of a store that can be restored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Point {
    /// Name of the point's file, which orders the points of a history. It equals `time_ms`, unless the clock has
    /// gone back since an earlier point.
    #[serde(skip)]
    pub(crate) number: u64,
    /// Time before which all acknowledged changes are included, in milliseconds since 1970.
    pub(crate) time_ms: u64,
    /// Bytes that a restore needs.
    pub(crate) len_bytes: u64,
    /// Number of objects just before `time_ms`; `None` in points of earlier releases.
    pub(crate) objects: Option<u64>,
    /// Bytes that were sent for this point.
    pub(crate) sent_bytes: u64,
    /// Number of blobs that the server could not read, and that the point therefore lacks.
    pub(crate) unreadable_blobs: u64,
    /// Number of further blobs that the point lacks, and that an operator has given up.
    #[serde(default)]
    pub(crate) given_up_blobs: u64,
    /// Keys and sources that the state depends on; `None` in points of earlier releases.
    pub(crate) dependencies: Option<Dependencies>,
    /// Origin of the point's history; empty in points of earlier releases.
    #[serde(default)]
    pub(crate) lineage: Lineage,
    /// Protection by Object Lock, which `Archive::commit` enters.
    #[serde(default)]
    pub(crate) lock: Lock,
    /// Value of `backup.retention` at the point's writer; `None` in points of earlier releases.
    pub(crate) retention_ms: Option<u64>,
    /// Value of `backup.keep` at the point's writer.
    #[serde(default)]
    pub(crate) kept_periods: KeptPeriods,
    /// Time for which a new point will stay, in milliseconds. Its lock lasts that long, if that exceeds the retention.
    #[serde(skip)]
    pub(crate) lifetime_ms: u64,
    /// Bytes of the history's volumes and packs when the point was written; `None` in points of earlier releases.
    pub(crate) place_bytes: Option<u64>,
    /// Rows and places of blobs; `None` in points of earlier releases.
    pub(crate) contents: Option<Contents>,
    /// Files of the metadata's backup, which points of earlier releases have in place of `contents`.
    pub(crate) metadata_files: BTreeSet<String>,
    pub(crate) volumes: BTreeSet<String>,
    /// Sizes of `volumes`. Points of earlier releases get them from `Inventory::check`.
    #[serde(default)]
    pub(crate) sizes: BTreeMap<String, VolumeSize>,
}

/// Numbers of the most recent days, weeks and months whose first point stays.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KeptPeriods {
    /// Number of days.
    pub daily: u16,
    /// Number of weeks.
    pub weekly: u16,
    /// Number of months.
    pub monthly: u16,
}

/// Metadata of a point.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Contents {
    /// Descriptions of the metadata groups, indexed by group.
    pub(crate) groups: Vec<GroupContents>,
    /// Rows of all groups. Each key begins with the number of its group (u16, big endian).
    pub(crate) rows: Tree,
    /// Encoded `ItemPosition` of each blob, by the blob's id (u128, big endian).
    pub(crate) blobs: Tree,
    /// Volumes with the nodes of the two trees. They contain no blobs.
    pub(crate) metadata_volumes: BTreeSet<String>,
    /// Those of `metadata_volumes` that are mostly unused, or tiny. The next point stores their nodes again.
    pub(crate) sparse_volumes: BTreeSet<String>,
}

/// Description of one metadata group in a point.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct GroupContents {
    /// Hexadecimal form of the group's entry in `FrozenMetadata::positions`.
    pub(crate) position: String,
    pub(crate) row_count: u64,
}

/// Things outside a server that its state depends on.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Dependencies {
    /// Ids of the first master key, and of those that seal stored secrets.
    pub(crate) master_keys: BTreeSet<String>,
    /// Buckets of which some objects may be only at the source of an import.
    pub(crate) open_imports: BTreeSet<String>,
    /// Start of each import that has ended, by bucket, in milliseconds since 1970.
    pub(crate) finished_imports: BTreeMap<String, u64>,
}

/// Facts that distinguish the histories of a server.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Lineage {
    /// Host name and first directory of the server.
    pub(crate) server: String,
    /// Name of the event that has begun the history; `None` for the first one.
    pub(crate) cause: Option<String>,
    /// Newest point of another history that this history includes.
    pub(crate) parent: Option<PointId>,
}

/// Name of a point among all points of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PointId {
    /// Beginning of the point's history in milliseconds since 1970; 0 for the first history.
    pub(crate) history_ms: u64,
    /// Name of the point's file: see `Point::number`.
    pub(crate) number: u64,
}

/// Protection of a point against whoever has the key of the place.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Lock {
    /// Time before which the locks on the files of the point do not end, in milliseconds since 1970; `None` if it is not locked.
    pub(crate) until_ms: Option<u64>,
    /// Sentence about what an operator has to mend at a place that has, or may have, Object Lock.
    pub(crate) obstacle: Option<String>,
    /// Time at which a place with Object Lock has received the point, on its own clock.
    #[serde(skip)]
    pub(crate) received_ms: Option<u64>,
}

impl Point {
    /// Returns the ids of the master keys that a restore needs.
    pub(crate) fn master_keys(&self) -> BTreeSet<String> {
        let of_secrets = self.dependencies.iter().flat_map(|all| &all.master_keys);
        let of_files = self.volumes.iter().map(|volume| key_of(volume));
        let ids: BTreeSet<_> = of_secrets.map(String::as_str).chain(of_files).collect();
        ids.into_iter().map(str::to_owned).collect()
    }

    /// Returns the id and the bytes of each volume.
    pub(crate) fn volumes(&self) -> impl Iterator<Item = (&str, u64)> {
        self.volumes.iter().map(|id| {
            let len = self.sizes.get(id).map_or(0, |size| size.items_len);
            (id.as_str(), len as u64)
        })
    }
}

pub(crate) fn point_name(number: u64) -> String {
    format!("points/{number:013}")
}
