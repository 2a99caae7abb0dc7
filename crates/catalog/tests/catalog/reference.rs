//! Reference model of a data group: plain maps, from which every count and listing is recomputed.

mod listing;
mod purge;
mod repair;
mod settings;
mod uploads;

use std::collections::{BTreeMap, BTreeSet};

use cairn_types::account::CanonicalId;
use cairn_types::id::{BlobId, BucketId, GroupId, Order, RequestId, UploadId, VersionId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{
    Committed, CompletedPart, Counters, DeleteCondition, DeleteTarget, Deleted, FreedBlob,
    UploadKey, WriteCondition, extents,
};
use cairn_types::namespace::{Command, DataMutation, DataReply, Mutation, Refusal};
use cairn_types::object::{Content, Extent, NewObject, NewPart, NewUpload};
use cairn_types::settings::{BucketSettings, InitialSettings};
use cairn_types::time::Timestamp;
use cairn_types::version::{NamedVersion, Versioning};
use sha2::{Digest, Sha256};

use crate::group::{MutationResult, malformed};

const TEN_MINUTES_MS: u64 = 600_000;

#[derive(Debug, Clone)]
#[expect(clippy::struct_field_names, reason = "the same name as in cairn-types")]
pub(crate) struct Version {
    pub(crate) version: VersionId,
    pub(crate) is_null: bool,
    pub(crate) at: Timestamp,
    pub(crate) owner: Option<CanonicalId>,
    /// `None` for a delete marker.
    pub(crate) object: Option<Object>,
}

#[derive(Debug, Clone)]
pub(crate) struct Object {
    pub(crate) new: NewObject,
    /// Parts of a completed upload, by number.
    pub(crate) parts: BTreeMap<u16, NewPart>,
}

#[derive(Debug, Clone)]
pub(crate) struct Upload {
    pub(crate) initiated: Timestamp,
    /// Number of uploads created so far; `None` before apply version 9.
    pub(crate) sequence: Option<u64>,
    pub(crate) new: NewUpload,
    pub(crate) parts: BTreeMap<u16, (NewPart, Timestamp)>,
    /// Whether the upload was created under an apply version that detects concurrent writes to its key.
    detects_writes: bool,
    newest_at_creation: Option<VersionId>,
}

#[derive(Debug, Clone)]
pub(crate) struct Bucket {
    is_fenced: bool,
    is_purging: bool,
    pub(crate) epoch: u64,
    order: u64,
    /// Lowest 14 bits of the orders, once they follow the time.
    order_tag: Option<u64>,
    pub(crate) settings: BucketSettings,
    /// Versions of each key, newest last. Keys without versions have no entry.
    pub(crate) versions: BTreeMap<ObjectKey, Vec<Version>>,
    pub(crate) uploads: BTreeMap<(ObjectKey, UploadId), Upload>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Model {
    pub(crate) clock: Timestamp,
    pub(crate) horizon: Timestamp,
    pub(crate) buckets: BTreeMap<BucketId, Bucket>,
    freed: BTreeMap<BlobId, FreedBlob>,
    replaced_bytes: u64,
    pub(crate) condemned: BTreeSet<BlobId>,
    /// Degraded blobs that were marked as repaired.
    repaired: BTreeSet<BlobId>,
    drained: BTreeSet<BucketId>,
    /// Buckets with lower ids can no longer be opened.
    bucket_horizon: Option<BucketId>,
    replies: BTreeMap<RequestId, (Timestamp, MutationResult)>,
    /// Apply version of the latest command.
    apply_version: u32,
    created_uploads: u64,
}

impl Model {
    pub(crate) fn apply(&mut self, group: GroupId, command: &Command) -> MutationResult {
        self.clock = self.clock.max(command.proposed);
        self.apply_version = command.apply_version;
        let Mutation::Data(mutation) = &command.request.mutation else {
            panic!("the model covers data groups only");
        };
        if *mutation == DataMutation::RunCleanup {
            return Ok(DataReply::Done);
        }
        if let Some((until, outcome)) = self.replies.get(&command.request.request)
            && *until >= self.clock
        {
            return outcome.clone();
        }
        let id_created_at = command.request.id_created_at;
        if self.clock.millis_since(id_created_at) > TEN_MINUTES_MS {
            return Err(Refusal::RequestTooOld { clock: self.clock });
        }
        if id_created_at.millis_since(self.clock) > TEN_MINUTES_MS {
            return Err(Refusal::RequestTooNew { clock: self.clock });
        }
        let mut next = self.clone();
        let outcome = match command.request.guard {
            Some(guard) if !self.is_current(guard) => Err(Refusal::SettingsChanged),
            _ => next.mutate(group, mutation, command.random),
        };
        let outcome = outcome.and_then(|reply| self.check_quotas(&next).map(|()| reply));
        if outcome.is_ok() {
            let referenced = next.referenced();
            let counts =
                command.apply_version >= 9 && matches!(mutation, DataMutation::ReplaceBlob { .. });
            for (blob, extent) in self.referenced() {
                if !referenced.contains_key(&blob) {
                    let freed = next.clock;
                    let mut replaced_at = 0;
                    if counts {
                        let shard_len = extent.stored_len.div_ceil(extent.profile.k() as u64);
                        next.replaced_bytes += shard_len * extent.roots.len() as u64;
                        replaced_at = next.replaced_bytes;
                    }
                    next.freed.insert(
                        blob,
                        FreedBlob {
                            blob,
                            freed,
                            replaced_at,
                        },
                    );
                    next.repaired.remove(&blob);
                }
            }
            *self = next;
        }
        let until = self.clock.max(id_created_at).plus_millis(TEN_MINUTES_MS);
        let reply = (until, outcome.clone());
        self.replies.insert(command.request.request, reply);
        outcome
    }

    /// Returns all blobs to which a version or part refers.
    pub(crate) fn referenced(&self) -> BTreeMap<BlobId, Extent> {
        let buckets = self.buckets.values();
        let versions = buckets.clone().flat_map(|bucket| bucket.versions.values());
        let of_objects = versions
            .flatten()
            .filter_map(|version| version.object.as_ref());
        let of_parts = of_objects
            .clone()
            .flat_map(|object| object.parts.values().map(|part| &part.content));
        let uploads = buckets.flat_map(|bucket| bucket.uploads.values());
        let of_uploads = uploads
            .flat_map(|upload| upload.parts.values())
            .map(|(part, _)| &part.content);
        of_objects
            .map(|object| &object.new.content)
            .chain(of_parts)
            .chain(of_uploads)
            .flat_map(extents)
            .map(|extent| (extent.blob, extent.clone()))
            .collect()
    }

    pub(crate) fn is_replaced(&self, blob: BlobId) -> bool {
        self.freed.get(&blob).is_some_and(|row| row.replaced_at > 0)
    }

    pub(crate) fn freed(&self) -> Vec<FreedBlob> {
        let mut freed: Vec<_> = self.freed.values().cloned().collect();
        freed.sort_by_key(|row| (row.freed, row.blob));
        freed
    }

    pub(crate) fn counters(&self, bucket: BucketId) -> Option<Counters> {
        let bucket = self.buckets.get(&bucket)?;
        let versions = || bucket.versions.values().flatten();
        let objects = || bucket.versions.keys().filter_map(|key| bucket.current(key));
        let parts = || {
            let uploads = bucket.uploads.values();
            uploads.flat_map(|upload| upload.parts.values())
        };
        let lens = versions().filter_map(|version| version.object.as_ref());
        Some(Counters {
            objects: objects().count() as u64,
            bytes: objects().map(|(_, object)| object.new.len).sum(),
            versions: versions().count() as u64,
            version_bytes: lens.map(|object| object.new.len).sum(),
            uploads: bucket.uploads.len() as u64,
            parts: parts().count() as u64,
            part_bytes: parts().map(|(part, _)| part.len).sum(),
        })
    }

    fn mutate(&mut self, group: GroupId, mutation: &DataMutation, random: u128) -> MutationResult {
        match mutation {
            DataMutation::OpenBucket {
                bucket,
                epoch,
                initial,
                ..
            } => self.open(*bucket, epoch.get(), initial),
            DataMutation::FenceBucket { bucket, epoch } => {
                let id = *bucket;
                let bucket = self.bucket_for_step(id, epoch.get(), true)?;
                if bucket.epoch < epoch.get() && !bucket.versions.is_empty() {
                    return Err(Refusal::BucketNotEmpty);
                }
                bucket.is_purging &= bucket.epoch == epoch.get();
                bucket.is_fenced = true;
                bucket.epoch = epoch.get();
                Ok(DataReply::Done)
            }
            DataMutation::PurgeBucket { bucket, epoch } => self.purge(*bucket, epoch.get()),
            DataMutation::UnfenceBucket { bucket, epoch } => {
                let bucket = self.bucket_for_step(*bucket, epoch.get(), false)?;
                bucket.is_fenced = false;
                bucket.epoch = epoch.get();
                bucket.is_purging = false;
                Ok(DataReply::Done)
            }
            DataMutation::DrainBucket {
                bucket,
                epoch,
                opened_below,
                limit,
            } => self.drain(*bucket, epoch.get(), *opened_below, *limit),
            DataMutation::ChangeSettings {
                bucket,
                epoch,
                change,
            } => self.change_settings(*bucket, epoch.get(), change),
            DataMutation::SetObjectTags { .. }
            | DataMutation::SetObjectAcl { .. }
            | DataMutation::SetRetention { .. }
            | DataMutation::SetLegalHold { .. } => self.change_version(mutation),
            DataMutation::DeleteObjects { bucket, targets } => {
                self.delete(*bucket, targets, random)
            }
            DataMutation::CondemnBlobs { blobs } => self.condemn(group, blobs),
            DataMutation::RaiseHorizon { horizon } if *horizon > self.clock => Err(malformed()),
            DataMutation::RaiseHorizon { horizon } => {
                let horizon = self.horizon.max(*horizon);
                self.horizon = horizon;
                self.condemned
                    .retain(|blob| blob.time_ms() >= horizon.as_millis());
                Ok(DataReply::Done)
            }
            DataMutation::ForgetBlobs { blobs } => {
                for blob in blobs {
                    self.freed.remove(blob);
                }
                Ok(DataReply::Done)
            }
            DataMutation::MarkRepaired { blobs } => Ok(self.mark_repaired(blobs)),
            DataMutation::ReplaceBlob { old, new } => self.replace_blob(group, *old, new),
            mutation => self.write(group, mutation, random),
        }
    }

    fn write(&mut self, group: GroupId, mutation: &DataMutation, random: u128) -> MutationResult {
        match mutation {
            DataMutation::PutObject {
                bucket,
                key,
                object,
                condition,
            } => self.put(group, random, (*bucket, key), object, condition),
            DataMutation::CreateUpload {
                bucket,
                key,
                upload,
            } => {
                self.check_lock(*bucket, upload.settings.lock)?;
                self.check_condition((*bucket, key), &upload.condition)?;
                let initiated = self.clock;
                let id = UploadId::new(random);
                self.created_uploads += 1;
                let row = Upload {
                    initiated,
                    sequence: (self.apply_version >= 9).then_some(self.created_uploads),
                    new: upload.clone(),
                    parts: BTreeMap::new(),
                    detects_writes: self.apply_version >= 2,
                    newest_at_creation: self.bucket(*bucket)?.newest(key),
                };
                let uploads = &mut self.writable(*bucket)?.uploads;
                uploads.insert((key.clone(), id), row);
                Ok(DataReply::UploadCreated {
                    upload: id,
                    initiated,
                })
            }
            DataMutation::PutPart {
                upload,
                number,
                part,
            } => self.put_part(group, upload, *number, part),
            DataMutation::CompleteUpload {
                upload,
                parts,
                condition,
                checksum,
                declared_len,
                ..
            } => {
                let declared = (checksum.as_ref(), *declared_len);
                self.complete(random, upload, parts, condition, declared)
            }
            DataMutation::AbortUpload { upload } => {
                let uploads = &mut self.bucket(upload.bucket)?.uploads;
                match uploads.remove(&(upload.key.clone(), upload.upload)) {
                    Some(_) => Ok(DataReply::Done),
                    None => Err(Refusal::NoSuchUpload),
                }
            }
            other => panic!("{other:?} is handled by the caller"),
        }
    }

    fn open(&mut self, id: BucketId, epoch: u64, initial: &InitialSettings) -> MutationResult {
        let is_before_horizon = self.bucket_horizon.is_some_and(|below| id < below);
        match self.buckets.get(&id) {
            Some(bucket) if bucket.epoch > epoch => {
                return Err(Refusal::BucketInTransition { bucket: id });
            }
            Some(_) => return Ok(DataReply::Done),
            None if is_before_horizon || self.drained.contains(&id) => {
                return Err(Refusal::NoSuchBucket);
            }
            None => {}
        }
        let bucket = Bucket {
            is_fenced: false,
            is_purging: false,
            epoch,
            order: 0,
            order_tag: None,
            settings: settings::from_initial(initial),
            versions: BTreeMap::new(),
            uploads: BTreeMap::new(),
        };
        self.buckets.insert(id, bucket);
        Ok(DataReply::Done)
    }

    /// Returns the bucket for a request to fence or unfence it. Refuses a request with an outdated epoch.
    fn bucket_for_step(
        &mut self,
        id: BucketId,
        epoch: u64,
        is_fenced: bool,
    ) -> Result<&mut Bucket, Refusal> {
        let bucket = self.bucket(id)?;
        if bucket.epoch > epoch || bucket.epoch == epoch && bucket.is_fenced != is_fenced {
            return Err(Refusal::BucketInTransition { bucket: id });
        }
        Ok(bucket)
    }

    fn bucket(&mut self, bucket: BucketId) -> Result<&mut Bucket, Refusal> {
        self.buckets.get_mut(&bucket).ok_or(Refusal::NoSuchBucket)
    }

    fn writable(&mut self, bucket: BucketId) -> Result<&mut Bucket, Refusal> {
        match self.bucket(bucket)? {
            bucket if bucket.is_fenced => Err(Refusal::NoSuchBucket),
            bucket => Ok(bucket),
        }
    }

    fn drain(
        &mut self,
        bucket: BucketId,
        epoch: u64,
        opened_below: BucketId,
        limit: u32,
    ) -> MutationResult {
        let Some(row) = self.buckets.get_mut(&bucket) else {
            return Ok(DataReply::Drained { more: false });
        };
        if !row.is_fenced || row.epoch > epoch {
            return Err(Refusal::BucketInTransition { bucket });
        }
        row.epoch = epoch;
        for _ in 0..limit {
            if row.purge_one_version() {
                continue;
            }
            let uploads = row.uploads.iter();
            let first = uploads
                .min_by_key(|((key, id), upload)| {
                    (key.clone(), upload.sequence, upload.initiated, *id)
                })
                .map(|(name, _)| name.clone());
            let Some(name) = first else { break };
            let upload = row
                .uploads
                .get_mut(&name)
                .expect("the upload was found above");
            if upload.parts.pop_first().is_none() {
                row.uploads.remove(&name);
            }
        }
        let more = !row.uploads.is_empty() || !row.versions.is_empty();
        if !more {
            self.buckets.remove(&bucket);
            self.drained.insert(bucket);
            self.bucket_horizon = self.bucket_horizon.max(Some(opened_below));
        }
        Ok(DataReply::Drained { more })
    }

    fn check_blobs(&self, group: GroupId, content: &Content) -> Result<(), Refusal> {
        let referenced = self.referenced();
        let mut seen = BTreeSet::new();
        for extent in extents(content) {
            let blob = extent.blob;
            if blob.group() != group || !seen.insert(blob) {
                return Err(malformed());
            }
            let is_refused = blob.time_ms() < self.horizon.as_millis()
                || self.freed.contains_key(&blob)
                || self.condemned.contains(&blob);
            if is_refused {
                return Err(Refusal::BlobCondemned { blob });
            }
            if referenced.contains_key(&blob) {
                return Err(malformed());
            }
        }
        Ok(())
    }

    fn check_condition(
        &self,
        (bucket, key): (BucketId, &ObjectKey),
        condition: &WriteCondition,
    ) -> Result<(), Refusal> {
        let bucket = self.buckets.get(&bucket).ok_or(Refusal::NoSuchBucket)?;
        match (condition, bucket.current(key)) {
            (WriteCondition::IfMatch(_) | WriteCondition::IfPresent, None) => {
                Err(Refusal::NoSuchKey)
            }
            (WriteCondition::IfAbsent, Some(_)) => Err(Refusal::PreconditionFailed),
            (WriteCondition::IfNoneMatch(etag), Some((_, object))) if *etag == object.new.etag => {
                Err(Refusal::PreconditionFailed)
            }
            (WriteCondition::IfMatch(etag), Some((_, object))) if *etag != object.new.etag => {
                Err(Refusal::PreconditionFailed)
            }
            _ => Ok(()),
        }
    }

    fn put(
        &mut self,
        group: GroupId,
        random: u128,
        (bucket, key): (BucketId, &ObjectKey),
        new: &NewObject,
        condition: &WriteCondition,
    ) -> MutationResult {
        self.check_lock(bucket, new.settings.lock)?;
        self.check_condition((bucket, key), condition)?;
        self.check_blobs(group, &new.content)?;
        self.commit(random, (bucket, key), new.clone(), BTreeMap::new())
    }

    fn order_tag(&self, random: u128) -> Option<u64> {
        (self.apply_version >= 8).then(|| u64::try_from(random & 0x3fff).unwrap())
    }

    fn commit(
        &mut self,
        random: u128,
        (bucket, key): (BucketId, &ObjectKey),
        new: NewObject,
        parts: BTreeMap<u16, NewPart>,
    ) -> MutationResult {
        let at = self.clock;
        let tag = self.order_tag(random);
        let bucket = self.bucket(bucket)?;
        let mut new = new;
        new.settings.lock = bucket.initial_lock(new.settings.lock, at);
        let owner = new.settings.owner.clone();
        let object = Object { new, parts };
        let random = u64::try_from(random >> 64).expect("64 bits");
        let version = bucket.push(key, (random, at, tag), owner, Some(object));
        Ok(committed(&version).expect("the version is an object"))
    }

    fn delete(
        &mut self,
        bucket: BucketId,
        targets: &[DeleteTarget],
        random: u128,
    ) -> MutationResult {
        let at = self.clock;
        let tag = self.order_tag(random);
        let bucket = self.bucket(bucket)?;
        let names_no_version = targets.iter().any(|target| target.version.is_none());
        if bucket.is_fenced && bucket.settings.versioning.is_some() && names_no_version {
            return Err(Refusal::NoSuchBucket);
        }
        let mut deleted = Vec::new();
        for (index, target) in (0..).zip(targets) {
            let key = &target.key;
            let needs_object = target.condition.must_exist && target.version.is_none();
            if needs_object && bucket.current(key).is_none() {
                deleted.push(Deleted::Missing);
                continue;
            }
            if let Some(refusal) = bucket.deletion_refusal(target, at) {
                deleted.push(Deleted::Refused(refusal));
                continue;
            }
            deleted.push(match target.version {
                Some(version) => bucket.remove(key, |other| other.has_name(version)),
                None if bucket.settings.versioning.is_none() => bucket.remove(key, |_| true),
                // A deletion with a condition adds no delete marker to a missing key.
                None if target.condition != DeleteCondition::default()
                    && !bucket.versions.contains_key(key) =>
                {
                    Deleted::Missing
                }
                None => {
                    let owner = target.marker_owner.clone();
                    let bits = version_random(random, index);
                    let marker = bucket.push(key, (bits, at, tag), owner, None);
                    Deleted::Marked {
                        version: marker.version,
                        is_null: marker.is_null,
                    }
                }
            });
        }
        Ok(DataReply::Deleted(deleted))
    }

    fn condemn(&mut self, group: GroupId, blobs: &[BlobId]) -> MutationResult {
        let referenced = self.referenced();
        let mut unreferenced = Vec::new();
        for &blob in blobs {
            if blob.group() != group {
                return Err(malformed());
            }
            if self.is_replaced(blob) || referenced.contains_key(&blob) {
                continue;
            }
            unreferenced.push(blob);
            let is_before_horizon = blob.time_ms() < self.horizon.as_millis();
            if !is_before_horizon && !self.freed.contains_key(&blob) {
                self.condemned.insert(blob);
            }
        }
        Ok(DataReply::Condemned(unreferenced))
    }
}

impl Bucket {
    /// Returns the reply to a repeated completion with the same parts.
    fn completed(&self, upload: &UploadKey, list: &[CompletedPart]) -> Option<DataReply> {
        let version = self.version_of(upload)?;
        let object = version.object.as_ref()?;
        let stored = object.parts.iter();
        let stored = stored.map(|(&number, part)| (number, &part.etag));
        let is_same = stored.eq(list.iter().map(|part| (part.number, &part.etag)));
        is_same.then(|| committed(version)).flatten()
    }

    /// Returns the version that was created by completing an upload, if that version still exists.
    pub(crate) fn version_of(&self, upload: &UploadKey) -> Option<&Version> {
        let mut versions = self.versions.get(&upload.key)?.iter();
        versions.find(|version| {
            let content = version.object.as_ref().map(|object| &object.new.content);
            matches!(content, Some(Content::Parts { upload: id, .. }) if *id == upload.upload)
        })
    }

    fn newest(&self, key: &ObjectKey) -> Option<VersionId> {
        Some(self.versions.get(key)?.last()?.version)
    }

    /// Returns the newest version of a key, unless it is a delete marker.
    pub(crate) fn current(&self, key: &ObjectKey) -> Option<(&Version, &Object)> {
        let newest = self.versions.get(key)?.last()?;
        newest.object.as_ref().map(|object| (newest, object))
    }

    fn push(
        &mut self,
        key: &ObjectKey,
        (random, at, tag): (u64, Timestamp, Option<u64>),
        owner: Option<CanonicalId>,
        object: Option<Object>,
    ) -> Version {
        self.order_tag = self.order_tag.or(tag);
        self.order = match self.order_tag {
            None => self.order + 1,
            Some(tag) => (self.order + (1 << 14)).max((at.as_millis() << 21) + tag),
        };
        let is_null = self.settings.versioning != Some(Versioning::Enabled);
        let version = Version {
            version: VersionId::new(Order::new(self.order), random),
            is_null,
            at,
            owner,
            object,
        };
        let versions = self.versions.entry(key.clone()).or_default();
        versions.retain(|other| !(is_null && other.is_null));
        versions.push(version.clone());
        version
    }

    /// Removes the selected version of a key. At most one version may match.
    fn remove(&mut self, key: &ObjectKey, is_selected: impl Fn(&Version) -> bool) -> Deleted {
        let versions = self.versions.entry(key.clone()).or_default();
        let removed: Vec<_> = versions
            .extract_if(.., |version| is_selected(version))
            .collect();
        self.versions.retain(|_, versions| !versions.is_empty());
        match removed.as_slice() {
            [] => Deleted::Missing,
            [version] => Deleted::Removed {
                is_marker: version.object.is_none(),
            },
            several => panic!("several versions have the same name: {several:?}"),
        }
    }
}

impl Version {
    /// Whether `name` refers to this version.
    pub(crate) fn has_name(&self, name: NamedVersion) -> bool {
        self.name() == name || matches!(name, NamedVersion::Id(id) if self.version == id)
    }

    pub(crate) fn name(&self) -> NamedVersion {
        NamedVersion::of(self.version, self.is_null)
    }
}

/// Derives the random bits of a version id. `index` distinguishes the versions that one command creates.
fn version_random(random: u128, index: u32) -> u64 {
    let digest =
        Sha256::new_with_prefix([&random.to_be_bytes()[..], &index.to_be_bytes()].concat());
    let bits = match index {
        0 => random.to_be_bytes().to_vec(),
        _ => digest.finalize().to_vec(),
    };
    u64::from_be_bytes(bits[..8].try_into().expect("8 bytes"))
}

fn committed(version: &Version) -> Option<DataReply> {
    let object = version.object.as_ref()?;
    Some(DataReply::Committed(Committed {
        version: version.version,
        is_null: version.is_null,
        etag: object.new.etag.clone(),
        len: object.new.len,
        checksum: object.new.checksum.clone(),
        last_modified: version.at,
    }))
}
