//! Random histories. A step refers to earlier results by position ("the third upload so far"), so that it
//! stays meaningful when proptest shrinks a failing history.

mod settings;
mod strategies;

use bytes::Bytes;
use cairn_catalog::adapt_to_version;
use cairn_types::account::CanonicalId;
use cairn_types::acl::Acl;
use cairn_types::checksum::{ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::cluster::Profile;
use cairn_types::etag::ETag;
use cairn_types::id::{
    BlobId, BucketId, Epoch, GroupId, PlacementGroupId, RequestId, UploadId, VersionId,
};
use cairn_types::lock::LegalHold;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::data::{
    CompletedPart, DeleteTarget, UploadKey, VersionTarget, WriteCondition,
};
use cairn_types::namespace::{Command, DataMutation, Mutation, MutationRequest, SettingsGuard};
use cairn_types::object::{Content, Extent, NewObject, NewPart, NewUpload, ObjectHeaders};
use cairn_types::settings::{InitialSettings, ObjectSettings, SettingChange};
use cairn_types::tag::Tags;
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;
use proptest::collection::vec;
use proptest::prelude::{Just, Strategy, prop_oneof};
use proptest::sample::Index;

use self::settings::{DeletionOptions, RetentionPlan, SettingsPlan};
use crate::bodies::{self, Body};
use crate::group::GROUP;
use crate::reference::{Model, Version};

/// Keys that share prefixes, sort in unexpected ways, or hit edge cases of the key encoding.
pub(crate) const KEYS: [&str; 10] = [
    "a",
    "a\0",
    "a/",
    "a/b",
    "a/b/c",
    "a/c",
    "a→b",
    "a→c",
    "b",
    "\u{10ffff}",
];

const START_MS: u64 = 1_700_000_000_000;

/// One step of a history. It becomes a command only when it is applied, because its values are relative to
/// the state at that time.
#[derive(Debug, Clone)]
pub(crate) struct Step {
    action: Action,
    /// Time since the previous step on the proposer's clock, negative if the clock went back.
    elapsed_ms: i64,
    /// Age of the request when it is proposed, negative if the client's clock is ahead.
    age_ms: i64,
    random: u64,
    /// Settings guard, given as a bucket and an offset from that bucket's current settings epoch.
    guard: Option<(u64, i64)>,
    apply_version: u32,
}

/// Mutation that a step performs. A leading `u64` in a variant is the bucket id. An `i64` after it is the
/// offset of the request's epoch from the bucket's current epoch.
#[derive(Debug, Clone)]
enum Action {
    Open(u64, i64, InitialSettings),
    Fence(u64, i64),
    Purge(u64, i64),
    Unfence(u64, i64),
    /// The third field is the new bucket horizon.
    Drain(u64, i64, u64, u32),
    Put(u64, Index, NewContent, Condition, SettingsPlan),
    ChangeSettings(u64, i64, SettingChange),
    Delete(u64, Vec<(Index, VersionChoice, DeletionOptions)>),
    ChangeVersion(u64, Index, VersionChoice, VersionChange),
    CreateUpload(
        u64,
        Index,
        Option<(ChecksumAlgorithm, ChecksumKind)>,
        SettingsPlan,
        Option<CanonicalId>,
        Condition,
    ),
    PutPart(Index, u16, Body, Vec<Blob>, Option<ChecksumAlgorithm>),
    Complete(Index, Completion),
    Abort(Index),
    Condemn(Vec<Blob>),
    RaiseHorizon(i64),
    Forget(Vec<Index>),
    MarkRepaired(Vec<Index>),
    /// Replaces a blob, usually a referenced one, by blobs of the same total length.
    Replace(Index, Vec<Blob>),
    Expire,
    Retry(Index),
}

#[derive(Debug, Clone)]
enum VersionChange {
    Tags(Tags),
    Acl(Option<Acl>),
    Retention(Option<RetentionPlan>, bool),
    LegalHold(LegalHold),
}

/// Target of a deletion or change.
#[derive(Debug, Clone)]
enum VersionChoice {
    Key,
    Null,
    /// An existing version. If there is none, the target is the key without a version.
    Version(Index),
    /// Version id with the commit sequence number of an existing version, but with wrong random bits.
    Forged(Index),
}

#[derive(Debug, Clone)]
enum NewContent {
    Inline(u8),
    Blobs(Vec<Blob>),
}

#[derive(Debug, Clone)]
enum Blob {
    /// New blob that was created this many milliseconds ago.
    New(u64),
    /// Like `New`, with a missing shard.
    Degraded(u64),
    /// Blob that an earlier step named, in any state.
    Old(Index),
    OfAnotherGroup,
}

#[derive(Debug, Clone)]
enum Condition {
    Always,
    IfAbsent,
    IfPresent,
    IfSame,
    IfOther,
    IfNotSame,
    IfNotOther,
}

#[derive(Debug, Clone)]
struct Completion {
    /// Bit n is set if part n is omitted.
    omit: u8,
    flaw: Flaw,
    condition: Condition,
    names_checksums: bool,
    declares: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flaw {
    None,
    Order,
    ETag,
    Checksum,
    Len,
    Whole,
    Unknown,
}

/// Generates histories of up to `len` commands. Two additional commands at the start of each history create
/// buckets. The first bucket sometimes has object lock.
pub(crate) fn steps(len: usize) -> impl Strategy<Value = Vec<Step>> {
    let open = |bucket, is_lock_enabled| Step {
        action: Action::Open(
            bucket,
            0,
            InitialSettings {
                is_lock_enabled,
                ..InitialSettings::default()
            },
        ),
        elapsed_ms: 0,
        age_ms: 0,
        random: 0,
        guard: None,
        apply_version: 1,
    };
    let is_locked = prop_oneof![3 => Just(false), 1 => Just(true)];
    (vec(strategies::step(), 1..len), is_locked).prop_map(move |(steps, is_locked)| {
        let beginning = [open(1, is_locked), open(2, false)].into_iter();
        beginning.chain(steps).collect()
    })
}

/// Returns steps that purge the first bucket, and then drain it with four commands that each remove `limit`
/// items. A bucket with more items is left half drained.
pub(crate) fn purge_steps(limit: u32) -> impl Iterator<Item = Step> {
    let drains = std::iter::repeat_n(Action::Drain(1, 0, 0, limit), 4);
    let actions = [Action::Purge(1, 1)].into_iter().chain(drains);
    actions.map(|action| Step {
        action,
        elapsed_ms: 0,
        age_ms: 0,
        random: 0,
        guard: None,
        apply_version: 3,
    })
}

/// Converts the steps of a history to commands.
#[derive(Default)]
pub(crate) struct Script {
    now_ms: u64,
    commands: Vec<Command>,
    pub(crate) uploads: Vec<UploadKey>,
    pub(crate) blobs: Vec<BlobId>,
}

impl Script {
    /// Returns the command of a step, or `None` if the step refers to something that does not exist yet.
    pub(crate) fn command(&mut self, step: &Step, model: &Model) -> Option<Command> {
        let now_ms = self.now_ms.max(START_MS);
        self.now_ms = now_ms.saturating_add_signed(step.elapsed_ms);
        let proposed = Timestamp::from_millis(self.now_ms);
        // Keeps the random bits of all commands different, even if proptest simplifies `step.random`.
        let serial = self.commands.len() as u128 + 1;
        let random = u128::from(step.random) << 64 | serial;
        let command = if let Action::Retry(index) = &step.action {
            let before = pick(*index, &self.commands)?.clone();
            Command {
                proposed,
                uptime: None,
                random,
                ..before
            }
        } else {
            let id_created_at = self.now_ms.saturating_add_signed(-step.age_ms);
            let mut mutation = Mutation::Data(self.mutation(&step.action, random, model)?);
            let apply_version = step.apply_version.max(mutation.min_apply_version());
            adapt_to_version(&mut mutation, apply_version).expect("the version is high enough");
            Command {
                apply_version,
                request: MutationRequest {
                    request: RequestId::new(serial),
                    id_created_at: Timestamp::from_millis(id_created_at),
                    guard: step
                        .guard
                        .map(|(bucket, offset)| guard(bucket, offset, model)),
                    mutation,
                    origin: None,
                },
                proposed,
                uptime: None,
                random,
            }
        };
        self.commands.push(command.clone());
        Some(command)
    }

    fn mutation(&mut self, action: &Action, random: u128, model: &Model) -> Option<DataMutation> {
        Some(match action {
            Action::Open(..)
            | Action::Fence(..)
            | Action::Purge(..)
            | Action::Unfence(..)
            | Action::Drain(..) => bucket_step(action, model)?,
            Action::Put(bucket, key, content, condition, settings) => {
                let target = (BucketId::new(*bucket), object_key(*key));
                DataMutation::PutObject {
                    object: self.object(
                        content,
                        settings.headers(),
                        settings.at(self.now_ms, target.0, model),
                    ),
                    condition: write_condition(condition, model, &target),
                    bucket: target.0,
                    key: target.1,
                }
            }
            Action::ChangeSettings(bucket, offset, change) => DataMutation::ChangeSettings {
                bucket: BucketId::new(*bucket),
                epoch: epoch(*bucket, *offset, model),
                change: change.clone(),
            },
            Action::ChangeVersion(bucket, key, choice, change) => {
                let target = version_target(BucketId::new(*bucket), *key, choice, model);
                change_version(target, change, self.now_ms)
            }
            Action::Delete(bucket, targets) => delete(BucketId::new(*bucket), targets, model),
            Action::CreateUpload(bucket, key, checksum, settings, initiator, condition) => {
                let target = (BucketId::new(*bucket), object_key(*key));
                let upload = NewUpload {
                    headers: settings.headers(),
                    condition: write_condition(condition, model, &target),
                    checksum: *checksum,
                    settings: settings.at(self.now_ms, target.0, model),
                    initiator: initiator.clone(),
                };
                self.create(random, *bucket, *key, upload)
            }
            Action::PutPart(upload, number, body, blobs, other) => DataMutation::PutPart {
                upload: self.upload(*upload, model)?,
                number: *number,
                part: self.part(*upload, *body, blobs, *other, model),
            },
            Action::Complete(upload, plan) => complete(&self.upload(*upload, model)?, plan, model),
            Action::Abort(upload) => DataMutation::AbortUpload {
                upload: self.upload(*upload, model)?,
            },
            Action::Condemn(_) | Action::RaiseHorizon(_) | Action::Forget(_) | Action::Expire => {
                self.maintenance(action)?
            }
            Action::MarkRepaired(blobs) => {
                let blobs = blobs.iter().map(|index| self.committed(*index, model));
                let blobs = blobs.collect::<Option<_>>()?;
                DataMutation::MarkRepaired { blobs }
            }
            Action::Replace(old, new) => self.replace(self.committed(*old, model)?, new, model),
            Action::Retry(_) => return None,
        })
    }

    fn maintenance(&mut self, action: &Action) -> Option<DataMutation> {
        Some(match action {
            Action::Condemn(blobs) => DataMutation::CondemnBlobs {
                blobs: blobs.iter().map(|blob| self.blob(blob)).collect(),
            },
            Action::RaiseHorizon(age_ms) => DataMutation::RaiseHorizon {
                horizon: Timestamp::from_millis(self.now_ms.saturating_add_signed(-age_ms)),
            },
            Action::Forget(blobs) => DataMutation::ForgetBlobs {
                blobs: blobs
                    .iter()
                    .filter_map(|index| pick(*index, &self.blobs).copied())
                    .chain([BlobId::from_bits(0)])
                    .collect(),
            },
            Action::Expire => DataMutation::RunCleanup,
            _ => return None,
        })
    }

    /// Selects a blob: mostly a referenced one, sometimes any blob that was ever named.
    fn committed(&self, index: Index, model: &Model) -> Option<BlobId> {
        let referenced: Vec<BlobId> = model.referenced().into_keys().collect();
        match index.index(35) % 5 {
            0 => pick(index, &self.blobs).copied(),
            _ => pick(index, &referenced).copied(),
        }
    }

    fn replace(&mut self, old: BlobId, new: &[Blob], model: &Model) -> DataMutation {
        let len = model.referenced().get(&old).map_or(1, |old| old.plain_len);
        let mut new = self.extents(new, 1);
        // The lengths do not add up if the old blob has fewer bytes than there are new blobs.
        let rest = len.saturating_sub(new.len() as u64 - 1).max(1);
        new[0].plain_len = rest;
        new[0].stored_len = rest;
        DataMutation::ReplaceBlob { old, new }
    }

    /// Selects an upload: mostly an open one, sometimes any upload that was ever created.
    fn upload(&self, index: Index, model: &Model) -> Option<UploadKey> {
        let is_open = |upload: &&UploadKey| {
            let bucket = model.buckets.get(&upload.bucket);
            let name = (upload.key.clone(), upload.upload);
            bucket.is_some_and(|bucket| bucket.uploads.contains_key(&name))
        };
        let open: Vec<UploadKey> = self.uploads.iter().filter(is_open).cloned().collect();
        let from = match index.index(5) {
            0 => &self.uploads,
            _ if open.is_empty() => &self.uploads,
            _ => &open,
        };
        pick(index, from).cloned()
    }

    fn create(&mut self, random: u128, bucket: u64, key: Index, upload: NewUpload) -> DataMutation {
        let bucket = BucketId::new(bucket);
        let key = object_key(key);
        self.uploads.push(UploadKey {
            bucket,
            key: key.clone(),
            upload: UploadId::new(random),
        });
        DataMutation::CreateUpload {
            bucket,
            key,
            upload,
        }
    }

    fn object(
        &mut self,
        content: &NewContent,
        headers: ObjectHeaders,
        settings: ObjectSettings,
    ) -> NewObject {
        let content = match content {
            NewContent::Inline(byte) => {
                Content::Inline(Bytes::from(vec![*byte; usize::from(*byte)]))
            }
            NewContent::Blobs(blobs) => Content::Extents(self.extents(blobs, 10)),
        };
        let len = match &content {
            Content::Inline(bytes) => bytes.len() as u64,
            Content::Extents(extents) => extents.iter().map(|extent| extent.plain_len).sum(),
            Content::Parts { .. } | Content::Archived => {
                unreachable!("new objects have inline bytes or blobs")
            }
        };
        let body = Body { byte: 0, len };
        NewObject {
            len,
            etag: body.etag(),
            checksum: None,
            headers,
            settings,
            content,
            announced_id: None,
        }
    }

    fn part(
        &mut self,
        upload: Index,
        body: Body,
        blobs: &[Blob],
        other: Option<ChecksumAlgorithm>,
        model: &Model,
    ) -> NewPart {
        let upload = self.upload(upload, model);
        let spec = upload.and_then(|upload| {
            let bucket = model.buckets.get(&upload.bucket)?;
            bucket
                .uploads
                .get(&(upload.key, upload.upload))?
                .new
                .checksum
        });
        let algorithm = other.or(spec.map(|(algorithm, _)| algorithm));
        let content = if body.len < 3 {
            let len = usize::try_from(body.len).expect("at most two");
            Content::Inline(Bytes::from(vec![body.byte; len]))
        } else {
            // Every blob except the first holds one byte, and the first holds the rest. The rest is never
            // empty, because a body has at least three bytes and at most two blobs.
            let mut extents = self.extents(blobs, 1);
            let rest = body.len - (extents.len() as u64 - 1);
            let first = extents.first_mut().expect("at least one blob");
            first.plain_len = rest;
            first.stored_len = rest;
            Content::Extents(extents)
        };
        NewPart {
            len: body.len,
            etag: body.etag(),
            checksum: algorithm.map(|algorithm| ObjectChecksum {
                checksum: bodies::checksum(algorithm, &[body]),
                kind: ChecksumKind::FullObject,
            }),
            content,
            default_checksum: spec
                .is_none()
                .then(|| bodies::checksum(ChecksumAlgorithm::DEFAULT, &[body])),
            key_fingerprint: None,
            replaces_slice: None,
        }
    }

    fn extents(&mut self, blobs: &[Blob], len: u64) -> Vec<Extent> {
        let profile = Profile::new(2, 2).expect("the profile is supported");
        let blobs = blobs.iter();
        blobs
            .map(|blob| Extent {
                blob: self.blob(blob),
                plain_len: len,
                stored_len: len,
                profile,
                cell_len: 64,
                erasure_code: 1,
                codec: 0,
                cipher: 0,
                narrow_shards: Vec::new(),
                roots: vec![[7; 16]; profile.width()],
                missing_shards: match blob {
                    Blob::Degraded(_) => vec![3],
                    _ => Vec::new(),
                },
            })
            .collect()
    }

    fn blob(&mut self, blob: &Blob) -> BlobId {
        let serial = u32::try_from(self.blobs.len()).expect("few blobs");
        let new = |group, age_ms| {
            let begun = self.now_ms - age_ms;
            BlobId::new(PlacementGroupId::new(serial % 3), group, begun, serial)
        };
        let id = match blob {
            Blob::Old(index) => match pick(*index, &self.blobs) {
                Some(blob) => *blob,
                None => new(GROUP, 0),
            },
            Blob::New(age_ms) | Blob::Degraded(age_ms) => new(GROUP, *age_ms),
            Blob::OfAnotherGroup => new(GroupId::new(4), 0),
        };
        self.blobs.push(id);
        id
    }
}

/// Returns the mutation of an action that is a step in creating or deleting a bucket.
fn bucket_step(action: &Action, model: &Model) -> Option<DataMutation> {
    Some(match action {
        Action::Open(bucket, offset, initial) => DataMutation::OpenBucket {
            initial: initial.clone(),
            bucket: BucketId::new(*bucket),
            name: BucketName::parse(&format!("bucket-{bucket}")).expect("the name is valid"),
            epoch: epoch(*bucket, *offset, model),
        },
        Action::Fence(bucket, offset) => DataMutation::FenceBucket {
            bucket: BucketId::new(*bucket),
            epoch: epoch(*bucket, *offset, model),
        },
        Action::Purge(bucket, offset) => DataMutation::PurgeBucket {
            bucket: BucketId::new(*bucket),
            epoch: epoch(*bucket, *offset, model),
        },
        Action::Unfence(bucket, offset) => DataMutation::UnfenceBucket {
            bucket: BucketId::new(*bucket),
            epoch: epoch(*bucket, *offset, model),
        },
        Action::Drain(bucket, offset, below, limit) => DataMutation::DrainBucket {
            bucket: BucketId::new(*bucket),
            epoch: epoch(*bucket, *offset, model),
            opened_below: BucketId::new(*below),
            limit: *limit,
        },
        _ => return None,
    })
}

fn epoch(bucket: u64, offset: i64, model: &Model) -> Epoch {
    let bucket = model.buckets.get(&BucketId::new(bucket));
    let latest = bucket.map_or(1, |bucket| bucket.epoch);
    Epoch::new(latest.saturating_add_signed(offset))
}

fn pick<T>(index: Index, from: &[T]) -> Option<&T> {
    (!from.is_empty()).then(|| index.get(from))
}

fn object_key(index: Index) -> ObjectKey {
    ObjectKey::parse(index.get::<&str>(&KEYS)).expect("the keys are valid")
}

fn guard(bucket: u64, offset: i64, model: &Model) -> SettingsGuard {
    let bucket = BucketId::new(bucket);
    let row = model.buckets.get(&bucket);
    let latest = row.map_or(1, |row| row.settings.epoch.get());
    SettingsGuard {
        bucket,
        settings: Epoch::new(latest.saturating_add_signed(offset)),
    }
}

fn version_target(
    bucket: BucketId,
    key: Index,
    choice: &VersionChoice,
    model: &Model,
) -> VersionTarget {
    let (key, version) = choose_version(bucket, key, choice, model);
    VersionTarget {
        bucket,
        key,
        version,
    }
}

fn change_version(target: VersionTarget, change: &VersionChange, now_ms: u64) -> DataMutation {
    match change.clone() {
        VersionChange::Tags(tags) => DataMutation::SetObjectTags { target, tags },
        VersionChange::Acl(acl) => DataMutation::SetObjectAcl { target, acl },
        VersionChange::Retention(retention, bypass_governance) => DataMutation::SetRetention {
            target,
            retention: retention.map(|retention| retention.at(now_ms)),
            bypass_governance,
        },
        VersionChange::LegalHold(legal_hold) => DataMutation::SetLegalHold { target, legal_hold },
    }
}

fn delete(
    bucket: BucketId,
    targets: &[(Index, VersionChoice, DeletionOptions)],
    model: &Model,
) -> DataMutation {
    let targets = targets.iter().map(|(key, choice, options)| {
        let (key, version) = choose_version(bucket, *key, choice, model);
        DeleteTarget {
            condition: options.condition(model, (bucket, &key), version),
            key,
            version,
            bypass_governance: options.bypass_governance,
            marker_owner: options.owner.clone(),
        }
    });
    DataMutation::DeleteObjects {
        bucket,
        targets: targets.collect(),
    }
}

fn choose_version(
    bucket: BucketId,
    key: Index,
    choice: &VersionChoice,
    model: &Model,
) -> (ObjectKey, Option<NamedVersion>) {
    let key_index = key;
    let key = object_key(key);
    let row = model.buckets.get(&bucket);
    // Ignores `key` and selects a key that has versions, so that the selected version exists.
    let existing = |index: &Index| {
        let row = row?;
        let keys: Vec<_> = row.versions.keys().cloned().collect();
        let key = pick(*index, &keys)?.clone();
        let version = pick(*index, &row.versions[&key])?.version;
        Some((key, version))
    };
    match choice {
        VersionChoice::Key => (key, None),
        VersionChoice::Null => {
            // Null delete markers are rare, so a key that has one is preferred.
            let is_null_marker = |version: &Version| version.is_null && version.object.is_none();
            let mut keys = row.into_iter().flat_map(|row| &row.versions);
            let key = match keys.find(|(_, versions)| versions.iter().any(is_null_marker)) {
                Some((key, _)) => key.clone(),
                None => existing(&key_index).map_or(key, |(key, _)| key),
            };
            (key, Some(NamedVersion::Null))
        }
        VersionChoice::Version(index) => match existing(index) {
            Some((key, id)) => (key, Some(NamedVersion::Id(id))),
            None => (key, None),
        },
        VersionChoice::Forged(index) => match existing(index) {
            Some((key, id)) => {
                let forged = VersionId::new(id.order(), !id.random());
                (key, Some(NamedVersion::Id(forged)))
            }
            None => (key, None),
        },
    }
}

fn write_condition(
    condition: &Condition,
    model: &Model,
    (bucket, key): &(BucketId, ObjectKey),
) -> WriteCondition {
    let current = model.buckets.get(bucket).and_then(|row| row.current(key));
    let other = ETag::from_md5([9; 16]);
    let same = || current.map_or(other.clone(), |(_, object)| object.new.etag.clone());
    match condition {
        Condition::Always => WriteCondition::Always,
        Condition::IfAbsent => WriteCondition::IfAbsent,
        Condition::IfPresent => WriteCondition::IfPresent,
        Condition::IfSame => WriteCondition::IfMatch(same()),
        Condition::IfOther => WriteCondition::IfMatch(other),
        Condition::IfNotSame => WriteCondition::IfNoneMatch(same()),
        Condition::IfNotOther => WriteCondition::IfNoneMatch(other),
    }
}

/// Returns the parts of an open or completed upload.
fn stored_parts(upload: &UploadKey, model: &Model) -> Vec<(u16, NewPart)> {
    let bucket = model.buckets.get(&upload.bucket);
    let open = bucket.and_then(|row| row.uploads.get(&(upload.key.clone(), upload.upload)));
    let done = bucket.and_then(|row| row.version_of(upload));
    let done = done.and_then(|version| version.object.as_ref());
    match (open, done) {
        (Some(open), _) => {
            let parts = open.parts.iter();
            parts.map(|(n, (part, _))| (*n, part.clone())).collect()
        }
        (None, Some(object)) => {
            let parts = object.parts.iter();
            parts.map(|(n, part)| (*n, part.clone())).collect()
        }
        (None, None) => Vec::new(),
    }
}

fn complete(upload: &UploadKey, completion: &Completion, model: &Model) -> DataMutation {
    let bucket = model.buckets.get(&upload.bucket);
    let open = bucket.and_then(|row| row.uploads.get(&(upload.key.clone(), upload.upload)));
    let stored = stored_parts(upload, model);
    let named: Vec<_> = stored
        .iter()
        .filter(|(number, _)| completion.omit >> number & 1 == 0)
        .collect();
    let mut parts: Vec<CompletedPart> = named
        .iter()
        .map(|(number, part)| CompletedPart {
            number: *number,
            etag: part.etag.clone(),
            checksum: part
                .checksum
                .clone()
                .map(|sum| sum.checksum)
                .filter(|_| completion.names_checksums),
        })
        .collect();
    if parts.is_empty() || completion.flaw == Flaw::Unknown {
        parts.push(CompletedPart {
            number: 9,
            etag: ETag::from_md5([1; 16]),
            checksum: None,
        });
    }
    let first = parts.first_mut().expect("the list has at least one part");
    let wrong = bodies::checksum(ChecksumAlgorithm::Crc32, &[Body { byte: 9, len: 9 }]);
    match completion.flaw {
        Flaw::ETag => first.etag = ETag::from_md5([2; 16]),
        Flaw::Checksum => first.checksum = Some(wrong.clone()),
        Flaw::Order => parts.reverse(),
        Flaw::None | Flaw::Len | Flaw::Whole | Flaw::Unknown => {}
    }
    let bodies: Vec<_> = named
        .iter()
        .map(|(_, part)| bodies::of_part(part))
        .collect();
    let spec = open.and_then(|open| open.new.checksum);
    let whole = spec.map(|(algorithm, kind)| match kind {
        ChecksumKind::FullObject => bodies::checksum(algorithm, &bodies),
        ChecksumKind::Composite => bodies::checksum_of_checksums(algorithm, &bodies),
    });
    let checksum = match completion.flaw {
        Flaw::Whole => Some(spec.map_or(wrong, |(algorithm, _)| {
            bodies::checksum(algorithm, &[Body { byte: 9, len: 9 }])
        })),
        _ => whole.filter(|_| completion.declares),
    };
    let len: u64 = named.iter().map(|(_, part)| part.len).sum();
    let declared_len = match completion.flaw {
        Flaw::Len => Some(len + 1),
        _ => completion.declares.then_some(len),
    };
    let target = (upload.bucket, upload.key.clone());
    DataMutation::CompleteUpload {
        upload: upload.clone(),
        parts,
        condition: write_condition(&completion.condition, model, &target),
        checksum,
        declared_len,
        slices: Vec::new(),
        announced_id: None,
    }
}
