//! Repair and replacement of blobs in the reference model.

use cairn_types::id::{BlobId, GroupId};
use cairn_types::namespace::data::{BlobEntry, BlobHolder, extents};
use cairn_types::namespace::{DataReply, Refusal};
use cairn_types::object::{Content, Extent};

use super::Model;
use crate::group::{MutationResult, malformed};

impl Model {
    /// Returns all referenced blobs in the order of their ids.
    pub(crate) fn blob_entries(&self) -> Vec<BlobEntry> {
        let mut entries = Vec::new();
        for (&bucket, row) in &self.buckets {
            let mut holders = Vec::new();
            for (key, versions) in &row.versions {
                for one in versions {
                    let Some(object) = &one.object else { continue };
                    let version = one.version;
                    let is_null = one.is_null;
                    let holder = BlobHolder::Version { version, is_null };
                    let class = object.new.headers.storage_class;
                    holders.push((key, holder, &object.new.content, class));
                    if let Content::Parts { upload, .. } = object.new.content {
                        holders.extend(object.parts.iter().map(|(&number, part)| {
                            let holder = BlobHolder::Part {
                                upload,
                                number,
                                is_completed: true,
                            };
                            (key, holder, &part.content, class)
                        }));
                    }
                }
            }
            for ((key, upload), open) in &row.uploads {
                holders.extend(open.parts.iter().map(|(&number, (part, _))| {
                    let holder = BlobHolder::Part {
                        upload: *upload,
                        number,
                        is_completed: false,
                    };
                    (key, holder, &part.content, open.new.headers.storage_class)
                }));
            }
            for (key, holder, content, storage_class) in holders {
                let is_version = matches!(holder, BlobHolder::Version { .. });
                entries.extend(extents(content).iter().map(|extent| BlobEntry {
                    extent: self.as_repaired(extent),
                    bucket,
                    key: key.clone(),
                    holder,
                    sharers: Vec::new(),
                    is_only_blob: is_version && extents(content).len() == 1,
                    storage_class,
                }));
            }
        }
        entries.sort_by_key(|entry| entry.extent.blob);
        entries
    }

    fn as_repaired(&self, extent: &Extent) -> Extent {
        let mut extent = extent.clone();
        if self.repaired.contains(&extent.blob) {
            extent.missing_shards.clear();
        }
        extent
    }

    pub(super) fn mark_repaired(&mut self, blobs: &[BlobId]) -> DataReply {
        let referenced = self.referenced();
        let marked = blobs.iter().filter(|blob| referenced.contains_key(blob));
        self.repaired.extend(marked);
        DataReply::Done
    }

    pub(super) fn replace_blob(
        &mut self,
        group: GroupId,
        old: BlobId,
        new: &[Extent],
    ) -> MutationResult {
        if new.iter().any(|extent| !extent.missing_shards.is_empty()) {
            return Err(malformed());
        }
        let referenced = self.referenced();
        let Some(replaced) = referenced.get(&old) else {
            let is_done = new.iter().all(|new| referenced.contains_key(&new.blob));
            return is_done
                .then_some(DataReply::Done)
                .ok_or(Refusal::NoSuchVersion);
        };
        self.check_blobs(group, &Content::Extents(new.to_vec()))?;
        if new.iter().map(|extent| extent.plain_len).sum::<u64>() != replaced.plain_len {
            return Err(malformed());
        }
        let replace_in = |content: &mut Content| {
            if let Content::Extents(extents) = content
                && let Some(at) = extents.iter().position(|extent| extent.blob == old)
            {
                *extents = [&extents[..at], new, &extents[at + 1..]].concat();
            }
        };
        for bucket in self.buckets.values_mut() {
            let versions = bucket.versions.values_mut().flatten();
            for object in versions.filter_map(|version| version.object.as_mut()) {
                replace_in(&mut object.new.content);
                for part in object.parts.values_mut() {
                    replace_in(&mut part.content);
                }
            }
            let uploads = bucket.uploads.values_mut();
            for (part, _) in uploads.flat_map(|upload| upload.parts.values_mut()) {
                replace_in(&mut part.content);
            }
        }
        Ok(DataReply::Done)
    }
}
