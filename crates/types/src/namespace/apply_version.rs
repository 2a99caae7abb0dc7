//! Versions of the apply rules, and the version that a mutation requires.

use super::data::{LifecycleMutation, SharingMutation, WriteCondition, extents};
use super::feed::FeedMutation;
use super::{AccountMutation, Control, DataMutation, MaintenanceMutation, Mutation, RootMutation};
use crate::account::{Account, IssuedKey};
use crate::checksum::{Checksum, ChecksumAlgorithm, ObjectChecksum};
use crate::import::ImportMutation;
use crate::object::Extent;
use crate::replication::ReplicationMutation;
use crate::settings::{DocumentKind, ObjectSettings, SettingChange};
use crate::storage_class::StorageClass;
use crate::version::NamedVersion;

/// Newest version of the apply rules that this release implements.
///
/// The rules of a released version never change: any change to the effect of a command needs a new version.
/// Version 2 adds:
/// - storage classes, and the checksums SHA512, MD5, XXHASH64, XXHASH3 and XXHASH128
/// - tags and a public access block in the initial settings of a bucket
/// - deletions that require an existing object
/// - for uploads: a condition at creation, the detection of writes during the upload, the default checksum,
///   and objects above 5 TiB
///
/// Version 3 adds quotas of buckets, and the purge of a bucket.
///
/// Version 4 adds the resealing of secrets under another master key.
///
/// Version 5 adds the maintenance state, work records, and the repair and replacement of blobs.
///
/// Version 6 adds encryption with its cluster keys, the schedule for lifecycle rules, classes of disks, the
/// targets of storage classes, and archived versions.
///
/// Version 7 adds identity records, the roots of accounts, the list of recently changed accounts, the quotas of
/// owners, and limits on requests per second.
///
/// Version 8 adds feeds with their consumers, replicas, and version ids that are ordered by time.
///
/// Version 9 adds:
/// - a clock that does not follow steps of the system clock, and the confirmation of a step
/// - sequence numbers of uploads, by which the uploads of a key are listed
/// - retiring placement groups, which can be removed from any pool
/// - filled placement groups, batches of maintenance, and the list of recent changes of the topology
/// - the commit of the write probe
/// - digests of the blobs of each placement group
/// - changes of ACLs as changes that replication copies
/// - the document `MfaDelete`
/// - added data groups, and the choice of the least loaded one for a new bucket
/// - narrow blobs
/// - blobs that several versions share, and renames
/// - imports, foreign version ids, and access keys with `@` or `+`
/// - the count of replaced bytes, by which old copies are kept for a backup
///
/// Version 10 adds:
/// - quiet stores
/// - orders of versions that follow their dates after a stop
/// - locks that protect the copies of an import from that import
/// - versions that keep their id or their ETag from a backup
/// - the directories and devices of disks
/// - the flag of objects that were uploaded without a signature
/// - bucket policies that grant actions which only MinIO has there
/// - the proofs of imported versions
/// - parts that are copied by reference, and slices
///
/// Version 11 adds:
/// - TLS on the console ports, for requests between processes
/// - version ids that a response has announced before the commit
/// - completions that take over a held source although some of their parts are no slices
/// - settings that the store keeps
/// - limits on bytes per second, and metrics configurations
/// - the conditional replacement of a work record
///
/// A command of an older version can follow one of a newer version, because leaders of data groups learn of
/// the activation with a delay. Fields that a newer version has stored therefore keep their effect under all
/// versions. For example, a stored quota also limits a command of version 2.
pub const APPLY_VERSION: u32 = 11;

/// Newest apply version of the previous release.
///
/// A process that lacks this version is refused as an [`OlderPeer`], and a store serves nothing until the version is
/// active. So only the rules themselves depend on the versions up to this one.
pub const PREVIOUS_RELEASE_VERSION: u32 = 11;

/// Process of a release before the previous one, with its role and name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0} runs a release that is too old to run beside this one: upgrade one release at a time, or stop the whole \
     cluster and start all its processes with the new release"
)]
pub struct OlderPeer(String);

impl OlderPeer {
    /// Checks the newest apply version that a process reports to support.
    ///
    /// # Errors
    /// When the version is below [`PREVIOUS_RELEASE_VERSION`].
    pub fn check(role: &str, name: &str, supported: u32) -> Result<(), Self> {
        if supported < PREVIOUS_RELEASE_VERSION {
            return Err(Self(format!("the {role} process {name}")));
        }
        Ok(())
    }
}

/// Apply version that introduced the maintenance state. Once it is active, every process supports repair.
pub const MAINTENANCE_VERSION: u32 = 5;

/// Apply version that introduced encryption at rest.
pub const ENCRYPTION_VERSION: u32 = 6;

/// Apply version that introduced lifecycle rules and the targets of storage classes.
pub const LIFECYCLE_VERSION: u32 = 6;

/// Apply version that introduced identity records.
pub const IDENTITY_VERSION: u32 = 7;

/// Apply version that introduced feeds and replication.
pub const FEED_VERSION: u32 = 8;

/// Apply version from which commands have an uptime, and the clocks of groups resist steps.
pub const CLOCK_VERSION: u32 = 9;

/// Apply version that introduced the sequence numbers of uploads.
pub const UPLOAD_SEQUENCE_VERSION: u32 = 9;

/// Apply version that introduced the count of replaced bytes.
pub const REPLACED_BYTES_VERSION: u32 = 9;

/// Apply version that introduced the digests of blobs, and the query for the counters of all buckets.
pub const DIGEST_VERSION: u32 = 9;

/// Apply version that introduced retiring placement groups.
pub const RETIREMENT_VERSION: u32 = 9;

/// Apply version from which every process reads and repairs narrow blobs.
pub const NARROW_BLOB_VERSION: u32 = 9;

/// Apply version that introduced filled placement groups, batches of maintenance, and the list of recent changes
/// of the topology.
pub const LARGE_TOPOLOGY_VERSION: u32 = 9;

/// Apply version that introduced the write probe. Once it is active, every storage node supports its blobs.
pub const WRITE_PROBE_VERSION: u32 = 9;

/// Apply version from which a change of an ACL makes the copies of a version outdated.
pub const REPLICATED_ACL_VERSION: u32 = 9;

/// Apply version that introduced the limit on all feeds together.
pub const FEED_TOTAL_VERSION: u32 = 9;

/// Apply version that introduced `DocumentKind::MfaDelete`.
pub const MFA_DELETE_VERSION: u32 = 9;

/// Apply version from which data groups can be added, and new buckets go to the least loaded one.
pub const DATA_GROUPS_VERSION: u32 = 9;

/// Apply version that introduced imports, with the version ids and access keys of other servers.
pub const IMPORT_VERSION: u32 = 9;

/// Apply version that introduced copies by reference and renames.
pub const SHARING_VERSION: u32 = 9;

/// Apply version that introduced copies of parts by reference.
pub const PART_SHARING_VERSION: u32 = 10;

/// Apply version that introduced quiet stores.
pub const QUIET_VERSION: u32 = 10;

/// Apply version from which the order of a new version follows its date while the clock catches up after a stop.
pub const DATED_ORDER_VERSION: u32 = 10;

/// Apply version from which an import cannot remove a locked version.
pub const IMPORT_LOCK_VERSION: u32 = 10;

/// Apply version from which an imported version records how its bytes were verified.
pub const IMPORT_PROOF_VERSION: u32 = 10;

/// Apply version from which the registration of a disk has its directory and devices.
pub const DISK_SITE_VERSION: u32 = 10;

/// Apply version from which a version can have an id that was announced before its commit.
pub const ANNOUNCED_ID_VERSION: u32 = 11;

/// Apply version from which shared parts count like slices toward the whole of a held source.
pub const MIXED_COPY_VERSION: u32 = 11;

/// Apply version that introduced limits on bytes per second.
pub const BYTE_RATE_VERSION: u32 = 11;

/// Apply version that introduced `DocumentKind::Metrics`.
pub const METRICS_VERSION: u32 = 11;

/// Apply version that introduced `MaintenanceMutation::ReplaceWorkRecord`.
pub const RECORD_REPLACEMENT_VERSION: u32 = 11;

/// Apply version from which a version can keep its id or its ETag from a backup.
const RESTORED_VERSION: u32 = 10;

impl Mutation {
    /// Returns the lowest apply version that supports every feature that the mutation uses.
    ///
    /// `OpenBucket` needs no check, because its settings come from a `ReserveBucket` that the cluster has
    /// already accepted.
    pub fn min_apply_version(&self) -> u32 {
        if let Some(version) = version_above_9(self) {
            return version;
        }
        if has_foreign_parts(self) {
            return IMPORT_VERSION;
        }
        if new_extents(self).iter().any(Extent::is_narrow) {
            return NARROW_BLOB_VERSION;
        }
        if let Self::Data(DataMutation::Feed(FeedMutation::Shorten { .. })) = self {
            return FEED_TOTAL_VERSION;
        }
        if matches!(self, Self::Data(mutation) if needs_version_8(mutation)) {
            return FEED_VERSION;
        }
        if uses_new_quotas(self) {
            return IDENTITY_VERSION;
        }
        if needs_version_6(self) {
            return 6;
        }
        let needs_version_2 = match self {
            Self::Root(RootMutation::ReserveBucket { initial, .. }) => {
                initial.tags.is_some() || initial.public_access_block.is_some()
            }
            Self::Root(RootMutation::Account(AccountMutation::ResealKeys { .. })) => return 4,
            Self::Root(
                RootMutation::Identity(_)
                | RootMutation::Account(AccountMutation::Put {
                    account:
                        Account {
                            is_account_root: true,
                            ..
                        },
                    ..
                }),
            ) => return IDENTITY_VERSION,
            Self::Root(RootMutation::Maintenance(mutation)) => {
                return version_of_maintenance(mutation);
            }
            Self::Data(DataMutation::MarkRepaired { .. } | DataMutation::ReplaceBlob { .. }) => {
                return MAINTENANCE_VERSION;
            }
            Self::Data(DataMutation::Sharing(_)) => return SHARING_VERSION,
            Self::Data(DataMutation::ProbeCommit(_)) => return WRITE_PROBE_VERSION,
            Self::Data(DataMutation::ChangeSettings {
                change:
                    SettingChange::Document {
                        kind: DocumentKind::MfaDelete,
                        ..
                    },
                ..
            }) => return MFA_DELETE_VERSION,
            Self::Root(_) => false,
            Self::Data(DataMutation::ConfirmClock { .. }) => return CLOCK_VERSION,
            Self::Data(
                DataMutation::PurgeBucket { .. }
                | DataMutation::ChangeSettings {
                    change: SettingChange::Quota(_),
                    ..
                },
            ) => return 3,
            Self::Data(mutation) => needs_version_2(mutation),
        };
        if needs_version_2 { 2 } else { 1 }
    }
}

fn version_above_9(mutation: &Mutation) -> Option<u32> {
    match mutation {
        _ if has_announced_id(mutation) => Some(ANNOUNCED_ID_VERSION),
        _ if has_byte_rate(mutation) => Some(BYTE_RATE_VERSION),
        Mutation::Data(DataMutation::ChangeSettings {
            change: SettingChange::Document { kind, .. } | SettingChange::Subscribed { kind, .. },
            ..
        }) if *kind == DocumentKind::Metrics => Some(METRICS_VERSION),
        Mutation::Data(DataMutation::Import(_, ImportMutation::Prove { .. })) => {
            Some(IMPORT_PROOF_VERSION)
        }
        Mutation::Data(DataMutation::Sharing(
            SharingMutation::CopyPart(_)
            | SharingMutation::HoldSource(_)
            | SharingMutation::PutSlice(_),
        )) => Some(PART_SHARING_VERSION),
        Mutation::Data(DataMutation::PutPart { part, .. }) if part.replaces_slice.is_some() => {
            Some(PART_SHARING_VERSION)
        }
        Mutation::Data(DataMutation::CompleteUpload { slices, .. }) if !slices.is_empty() => {
            Some(PART_SHARING_VERSION)
        }
        _ if is_restored(mutation) => Some(RESTORED_VERSION),
        _ => has_disk_sites(mutation).then_some(DISK_SITE_VERSION),
    }
}

fn has_announced_id(mutation: &Mutation) -> bool {
    let Mutation::Data(mutation) = mutation else {
        return false;
    };
    match mutation {
        DataMutation::PutObject { object, .. } => object.announced_id.is_some(),
        DataMutation::CompleteUpload { announced_id, .. } => announced_id.is_some(),
        DataMutation::Sharing(SharingMutation::Copy(_, copy)) => copy.announced_id.is_some(),
        _ => false,
    }
}

fn has_byte_rate(mutation: &Mutation) -> bool {
    match mutation {
        Mutation::Root(RootMutation::PutLedger(ledger)) => ledger.quota.bytes_per_second.is_some(),
        Mutation::Data(DataMutation::ChangeSettings {
            change: SettingChange::Quota(quota),
            ..
        }) => quota.bytes_per_second.is_some(),
        _ => false,
    }
}

fn has_disk_sites(mutation: &Mutation) -> bool {
    let Mutation::Root(RootMutation::RegisterStorage { disks, .. }) = mutation else {
        return false;
    };
    disks.iter().any(|disk| disk.site.is_some())
}

/// Returns the blobs that a mutation commits.
fn new_extents(mutation: &Mutation) -> &[Extent] {
    let Mutation::Data(mutation) = mutation else {
        return &[];
    };
    match mutation {
        DataMutation::PutObject { object, .. } => extents(&object.content),
        DataMutation::PutPart { part, .. } => extents(&part.content),
        DataMutation::Lifecycle(LifecycleMutation::RestoreBody { content, .. }) => extents(content),
        DataMutation::ReplaceBlob { new, .. } => new,
        _ => &[],
    }
}

/// Whether a mutation adds a version or an upload with attributes from a backup.
fn is_restored(mutation: &Mutation) -> bool {
    let Mutation::Data(mutation) = mutation else {
        return false;
    };
    let settings = match mutation {
        DataMutation::PutObject { object, .. } => &object.settings,
        DataMutation::CreateUpload { upload, .. } => &upload.settings,
        DataMutation::Replication(ReplicationMutation::RestoreMarker { .. }) => return true,
        _ => return false,
    };
    settings.origin().is_restored()
}

/// Whether a mutation belongs to an import, or has an id that older releases cannot decode.
fn has_foreign_parts(mutation: &Mutation) -> bool {
    let is_foreign = |named| matches!(named, Some(NamedVersion::Id(id)) if id.foreign().is_some());
    let is_imported = |settings: &ObjectSettings| {
        let origin = settings.origin();
        let identity = origin.identity();
        origin.is_imported()
            || identity.is_some_and(|identity| identity.version.foreign().is_some())
    };
    let has_foreign_key = |change: &AccountMutation| match change {
        AccountMutation::PutKey {
            key: IssuedKey { id, .. },
            ..
        }
        | AccountMutation::DeleteKey { id } => id.as_str().contains(['@', '+']),
        _ => false,
    };
    match mutation {
        Mutation::Root(RootMutation::Account(change)) => has_foreign_key(change),
        Mutation::Root(RootMutation::Identity(transaction)) => {
            transaction.accounts.iter().any(has_foreign_key)
        }
        Mutation::Root(_) => false,
        Mutation::Data(mutation) => match mutation {
            DataMutation::Import(..) => true,
            DataMutation::ChangeSettings {
                change:
                    SettingChange::Document { kind, .. } | SettingChange::Subscribed { kind, .. },
                ..
            } => *kind == DocumentKind::Import,
            DataMutation::PutObject { object, .. } => is_imported(&object.settings),
            DataMutation::CreateUpload { upload, .. } => is_imported(&upload.settings),
            DataMutation::DeleteObjects { targets, .. } => {
                targets.iter().any(|target| is_foreign(target.version))
            }
            DataMutation::SetObjectTags { target, .. }
            | DataMutation::SetObjectAcl { target, .. }
            | DataMutation::SetRetention { target, .. }
            | DataMutation::SetLegalHold { target, .. } => is_foreign(target.version),
            DataMutation::Replication(ReplicationMutation::Apply { version, .. }) => {
                version.foreign().is_some()
            }
            _ => false,
        },
    }
}

const fn version_of_maintenance(mutation: &MaintenanceMutation) -> u32 {
    match mutation {
        MaintenanceMutation::RetirePlacementGroups { .. } => RETIREMENT_VERSION,
        MaintenanceMutation::SetFilled { .. } | MaintenanceMutation::Batch(_) => {
            LARGE_TOPOLOGY_VERSION
        }
        MaintenanceMutation::AddDataGroups { .. } | MaintenanceMutation::OpenDataGroups { .. } => {
            DATA_GROUPS_VERSION
        }
        MaintenanceMutation::SetControl(Control::Quiet(_)) => QUIET_VERSION,
        MaintenanceMutation::ReplaceWorkRecord { .. } => RECORD_REPLACEMENT_VERSION,
        _ => MAINTENANCE_VERSION,
    }
}

fn needs_version_8(mutation: &DataMutation) -> bool {
    match mutation {
        DataMutation::Feed(_)
        | DataMutation::Replication(_)
        | DataMutation::ChangeSettings {
            change: SettingChange::Feed(_) | SettingChange::Subscribed { .. },
            ..
        } => true,
        DataMutation::PutObject { object, .. } => object.settings.replication.is_some(),
        DataMutation::CreateUpload { upload, .. } => upload.settings.replication.is_some(),
        _ => false,
    }
}

/// Whether a mutation refers to the quota of an owner, or to a limit on requests per second.
fn uses_new_quotas(mutation: &Mutation) -> bool {
    match mutation {
        Mutation::Root(RootMutation::PutLedger(_))
        | Mutation::Data(DataMutation::SetAllowance(_)) => true,
        Mutation::Data(DataMutation::ChangeSettings {
            change: SettingChange::Quota(quota),
            ..
        }) => quota.requests_per_second.is_some(),
        _ => false,
    }
}

/// Encrypted parts and replacement blobs need no check, because they belong to an upload or a version that
/// the group has already accepted.
fn needs_version_6(mutation: &Mutation) -> bool {
    match mutation {
        Mutation::Root(RootMutation::RegisterStorage { disks, .. }) => {
            disks.iter().any(|disk| !disk.class.is_empty())
        }
        Mutation::Root(RootMutation::CreatePool { disk_class, .. }) => disk_class.is_some(),
        Mutation::Data(DataMutation::PutObject { object, .. }) => {
            object.headers.encryption.is_some()
        }
        Mutation::Data(DataMutation::CreateUpload { upload, .. }) => {
            upload.headers.encryption.is_some()
        }
        Mutation::Root(RootMutation::MapStorageClass { .. } | RootMutation::PutClusterKey(_))
        | Mutation::Data(
            DataMutation::ResealDataKeys(_)
            | DataMutation::Lifecycle(_)
            | DataMutation::ChangeSettings {
                change:
                    SettingChange::Document {
                        kind: DocumentKind::Encryption | DocumentKind::Lifecycle,
                        document: Some(_),
                    },
                ..
            },
        ) => true,
        _ => false,
    }
}

fn needs_version_2(mutation: &DataMutation) -> bool {
    let is_new = |sum: &ObjectChecksum| is_from_version_2(sum.checksum.algorithm());
    match mutation {
        DataMutation::PutObject { object, .. } => {
            object.headers.storage_class != StorageClass::Standard
                || object.checksum.as_ref().is_some_and(is_new)
        }
        DataMutation::CreateUpload { upload, .. } => {
            let algorithm = upload.checksum.map(|(algorithm, _)| algorithm);
            upload.headers.storage_class != StorageClass::Standard
                || upload.condition != WriteCondition::Always
                || algorithm.is_some_and(is_from_version_2)
        }
        DataMutation::PutPart { part, .. } => part.checksum.as_ref().is_some_and(is_new),
        DataMutation::CompleteUpload {
            parts, checksum, ..
        } => {
            let of_parts = parts.iter().filter_map(|part| part.checksum.as_ref());
            of_parts
                .chain(checksum)
                .map(Checksum::algorithm)
                .any(is_from_version_2)
        }
        _ => false,
    }
}

const fn is_from_version_2(algorithm: ChecksumAlgorithm) -> bool {
    match algorithm {
        ChecksumAlgorithm::Crc32
        | ChecksumAlgorithm::Crc32c
        | ChecksumAlgorithm::Crc64Nvme
        | ChecksumAlgorithm::Sha1
        | ChecksumAlgorithm::Sha256 => false,
        ChecksumAlgorithm::Sha512
        | ChecksumAlgorithm::Md5
        | ChecksumAlgorithm::XxHash64
        | ChecksumAlgorithm::XxHash3
        | ChecksumAlgorithm::XxHash128 => true,
    }
}

/// Apply version from which identity records have a reserve for revocations beyond their limits.
pub const IDENTITY_RESERVE_VERSION: u32 = 10;
