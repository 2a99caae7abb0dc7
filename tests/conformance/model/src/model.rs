//! Expected state of S3: buckets, versions and uploads in plain ordered maps.
//!
//! The model uses no code of the product. Values that only the server can choose (ids of versions and
//! uploads, times) are taken from its first response and must be the same in all later ones.

mod object;
mod page;
mod upload;

pub(crate) use object::{Body, Checksum, ChecksumForm, Encryption, Object, Settings};
pub(crate) use page::{Entry, Page, Pattern, Position};
pub(crate) use upload::{Part, Upload};

use std::collections::BTreeMap;

use crate::observed_time::ObservedTime;

/// Id of the version that a write creates in a bucket whose versioning is not enabled.
pub(crate) const NULL: &str = "null";

/// Number of removed versions, and of closed uploads, that a bucket remembers for later requests.
const MAX_REMEMBERED: usize = 16;

/// Maximum length of a listing page.
pub(crate) const MAX_PAGE_LEN: usize = 1_000;

/// Expected state of all buckets of a run.
#[derive(Debug)]
pub(crate) struct Model {
    /// Common prefix of the bucket names; other runs on the same cluster use other prefixes.
    pub(crate) bucket_prefix: String,
    pub(crate) buckets: BTreeMap<String, Bucket>,
    pub(crate) stage: Stage,
    commits: u64,
}

/// Stage of an import of the buckets, which limits the choice of calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// No import is planned or running.
    Ordinary,
    /// The buckets will be imported, which keeps neither SSE-KMS nor SSE-C.
    Source,
    /// The buckets are being imported, so they cannot be deleted.
    Switched,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Versioning {
    Never,
    Enabled,
    Suspended,
}

#[derive(Debug)]
pub(crate) struct Bucket {
    pub(crate) versioning: Versioning,
    pub(crate) has_lock: bool,
    /// Versions of each key, newest first; never an empty list. S3 sorts keys by their UTF-8 bytes, as
    /// `BTreeMap` sorts strings.
    pub(crate) keys: BTreeMap<String, Vec<Version>>,
    /// Open uploads of each key, oldest first; never an empty list.
    pub(crate) uploads: BTreeMap<String, Vec<Upload>>,
    /// Removed versions except null versions, in the order of their removal.
    pub(crate) removed_versions: Vec<RemovedVersion>,
    /// Aborted and completed uploads, in the order in which they were closed.
    pub(crate) closed_uploads: Vec<ClosedUpload>,
    pub(crate) created: ObservedTime,
    /// Whether the run empties the bucket in order to delete it.
    pub(crate) is_draining: bool,
}

/// Version of a key: an object or a delete marker.
#[derive(Clone, Debug)]
pub(crate) struct Version {
    /// Id that the server returned; [`NULL`] for the null version.
    pub(crate) id: String,
    /// Number of the commit that created the version; increases over all keys.
    pub(crate) sequence: u64,
    /// `None` for a delete marker.
    pub(crate) object: Option<Object>,
    pub(crate) modified: ObservedTime,
}

#[derive(Clone, Debug)]
pub(crate) struct RemovedVersion {
    pub(crate) key: String,
    pub(crate) id: String,
    pub(crate) sequence: u64,
}

/// Upload that was aborted or completed.
#[derive(Clone, Debug)]
pub(crate) struct ClosedUpload {
    pub(crate) key: String,
    pub(crate) id: String,
    /// If the upload was completed: the sequence number of the created version, and the parts in the request.
    /// `None` if it was aborted.
    pub(crate) completed: Option<(u64, Vec<(u16, String)>)>,
}

/// Result of looking up a key and an optional version.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Lookup<'a> {
    Object(&'a Version, &'a Object),
    Marker(&'a Version),
    NoKey,
    NoVersion,
}

impl Model {
    pub(crate) fn new(bucket_prefix: &str) -> Self {
        Self {
            bucket_prefix: bucket_prefix.to_owned(),
            buckets: BTreeMap::new(),
            stage: Stage::Ordinary,
            commits: 0,
        }
    }

    /// Forgets all that an import does not carry over.
    pub(crate) fn switch(&mut self) {
        self.stage = Stage::Switched;
        for bucket in self.buckets.values_mut() {
            bucket.uploads.clear();
            bucket.closed_uploads.clear();
            bucket.removed_versions.clear();
            bucket.created = ObservedTime::default();
        }
    }

    /// Adds a version as the newest of its key. A new null version replaces the existing one.
    pub(crate) fn commit(
        &mut self,
        bucket: &str,
        key: &str,
        id: &str,
        object: Option<Object>,
    ) -> u64 {
        self.commits += 1;
        let sequence = self.commits;
        if let Some(bucket) = self.buckets.get_mut(bucket) {
            if id == NULL {
                bucket.remove(key, NULL);
            }
            let version = Version {
                id: id.to_owned(),
                sequence,
                object,
                modified: ObservedTime::default(),
            };
            let versions = bucket.keys.entry(key.to_owned()).or_default();
            versions.insert(0, version);
        }
        sequence
    }

    /// Versions of a key, newest first.
    pub(crate) fn versions(&self, bucket: &str, key: &str) -> &[Version] {
        let bucket = self.buckets.get(bucket);
        let versions = bucket.and_then(|bucket| bucket.keys.get(key));
        versions.map_or(&[], Vec::as_slice)
    }

    /// Sequence number of a key's newest version.
    pub(crate) fn newest_sequence(&self, bucket: &str, key: &str) -> Option<u64> {
        Some(self.versions(bucket, key).first()?.sequence)
    }

    /// Looks up the named version, or the newest one if `version` is `None`. A missing bucket has no keys.
    pub(crate) fn find(&self, bucket: &str, key: &str, version: Option<&str>) -> Lookup<'_> {
        let versions = self.versions(bucket, key);
        let found = match version {
            None => versions.first(),
            Some(id) => versions.iter().find(|version| version.id == id),
        };
        match found {
            Some(version) => match &version.object {
                Some(object) => Lookup::Object(version, object),
                None => Lookup::Marker(version),
            },
            None if version.is_some() => Lookup::NoVersion,
            None => Lookup::NoKey,
        }
    }

    /// Like [`Model::find`], but returns a mutable version.
    pub(crate) fn find_mut(
        &mut self,
        bucket: &str,
        key: &str,
        version: Option<&str>,
    ) -> Option<&mut Version> {
        let versions = self.buckets.get_mut(bucket)?.keys.get_mut(key)?;
        match version {
            None => versions.first_mut(),
            Some(id) => versions.iter_mut().find(|version| version.id == id),
        }
    }

    /// Object that a read without a version id returns.
    pub(crate) fn current(&self, bucket: &str, key: &str) -> Option<&Object> {
        match self.find(bucket, key, None) {
            Lookup::Object(_, object) => Some(object),
            _ => None,
        }
    }

    pub(crate) fn upload(&self, bucket: &str, key: &str, id: &str) -> Option<&Upload> {
        let uploads = self.buckets.get(bucket)?.uploads.get(key)?;
        uploads.iter().find(|upload| upload.id == id)
    }

    pub(crate) fn upload_mut(&mut self, bucket: &str, key: &str, id: &str) -> Option<&mut Upload> {
        let uploads = self.buckets.get_mut(bucket)?.uploads.get_mut(key)?;
        uploads.iter_mut().find(|upload| upload.id == id)
    }

    pub(crate) fn close_upload(
        &mut self,
        bucket: &str,
        key: &str,
        id: &str,
        completed: Option<(u64, Vec<(u16, String)>)>,
    ) {
        let Some(bucket) = self.buckets.get_mut(bucket) else {
            return;
        };
        if let Some(uploads) = bucket.uploads.get_mut(key) {
            uploads.retain(|upload| upload.id != id);
            if uploads.is_empty() {
                bucket.uploads.remove(key);
            }
        }
        let closed = ClosedUpload {
            key: key.to_owned(),
            id: id.to_owned(),
            completed,
        };
        remember(&mut bucket.closed_uploads, closed);
    }
}

impl Bucket {
    pub(crate) fn new(has_lock: bool) -> Self {
        Self {
            versioning: if has_lock {
                Versioning::Enabled
            } else {
                Versioning::Never
            },
            has_lock,
            keys: BTreeMap::new(),
            uploads: BTreeMap::new(),
            removed_versions: Vec::new(),
            closed_uploads: Vec::new(),
            created: ObservedTime::default(),
            is_draining: false,
        }
    }

    /// Removes a version and returns it, if it existed.
    pub(crate) fn remove(&mut self, key: &str, id: &str) -> Option<Version> {
        let versions = self.keys.get_mut(key)?;
        let at = versions.iter().position(|version| version.id == id)?;
        let removed = versions.remove(at);
        if versions.is_empty() {
            self.keys.remove(key);
        }
        let entry = RemovedVersion {
            key: key.to_owned(),
            id: id.to_owned(),
            sequence: removed.sequence,
        };
        if id != NULL {
            remember(&mut self.removed_versions, entry);
        }
        Some(removed)
    }

    /// Number of versions including delete markers.
    pub(crate) fn version_count(&self) -> usize {
        self.keys.values().map(Vec::len).sum()
    }
}

fn remember<Item>(items: &mut Vec<Item>, item: Item) {
    if items.len() == MAX_REMEMBERED {
        items.remove(0);
    }
    items.push(item);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(model: &Model) -> Vec<&str> {
        let versions = model.versions("bucket", "key").iter();
        versions.map(|version| version.id.as_str()).collect()
    }

    #[test]
    fn new_null_version_replaces_old_one_and_keeps_named_versions() {
        let mut model = Model::new("model");
        let bucket = Bucket::new(false);
        model.buckets.insert("bucket".to_owned(), bucket);
        for id in [NULL, "v1", NULL, "v2"] {
            model.commit("bucket", "key", id, None);
        }
        assert_eq!(ids(&model), ["v2", NULL, "v1"]);
        let bucket = model.buckets.get_mut("bucket").unwrap();
        assert_eq!(bucket.remove("key", "v2").unwrap().sequence, 4);
        assert!(bucket.remove("key", "v2").is_none());
        assert_eq!(bucket.removed_versions.len(), 1);
        assert_eq!(ids(&model), [NULL, "v1"]);
    }
}
