//! Applies the steps of an import, and keeps the import and clients from changing each other's keys.

use cairn_types::checksum::ChecksumKind;
use cairn_types::id::{BucketId, VersionId};
use cairn_types::import::{ImportMutation, Proof};
use cairn_types::lock::{LegalHold, ObjectLock, Retention, RetentionMode};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{DeleteTarget, Deleted, UploadKey};
use cairn_types::namespace::feed::{ConsumerKind, FeedId, Stream};
use cairn_types::namespace::{DataReply, IMPORT_LOCK_VERSION, Refusal};
use cairn_types::replication::{Replica, ReplicatedChange, VersionOrigin};
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;

use super::context::CommandContext;
use super::feed::changes::Cause;
use super::replication::replica;
use super::{limits, object, object_settings, upload};
use crate::error::Error;
use crate::query::feed::consumer_rows;
use crate::record::bucket::{BucketRow, Scheduling};
use crate::record::import::AdoptionRow;
use crate::record::object::VersionRow;
use crate::record::upload::UploadRow;
use crate::store::StoreError;
use crate::{clock, key, record};

/// Maximum number of adoptions that one command removes.
const MAX_REMOVALS: usize = 1_000;

pub(super) fn change(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    mutation: &ImportMutation,
) -> Result<DataReply, Error> {
    let row = context.writable_bucket(bucket)?;
    match mutation {
        ImportMutation::Mirror {
            key,
            version,
            change,
        } => {
            check_writer(context, bucket, &row, key, Cause::Import)?;
            mirror(context, bucket, &row, key, *version, change)?;
        }
        ImportMutation::Adopt {
            key,
            newest,
            fingerprint,
        } => {
            if !is_adopted(context, bucket, &row, key)? {
                let found = context.get(&key::data::object_key(bucket, key))?;
                if found.map_or(0, |row| row.newest.get()) != newest.get() {
                    return Err(Refusal::ReplicaConflict.into());
                }
                context.put(
                    key::data::adoption(bucket, key.as_str()),
                    &AdoptionRow(*fingerprint),
                );
            }
        }
        ImportMutation::Prove {
            key,
            upload,
            proof,
            checksum_kind,
        } => {
            let upload = UploadKey {
                bucket,
                key: key.clone(),
                upload: *upload,
            };
            prove(context, &upload, *proof, *checksum_kind)?;
        }
        ImportMutation::End => {
            context.put(
                key::data::bucket(bucket),
                &BucketRow {
                    is_importing: false,
                    ..row
                },
            );
            let more = forget_adoptions(context, bucket)?;
            return Ok(DataReply::Drained { more });
        }
    }
    Ok(DataReply::Done)
}

/// Starts an import. The bucket must be empty, because the import removes whatever the source lacks.
pub(super) fn begin(
    context: &CommandContext<'_>,
    bucket: BucketId,
    row: &mut BucketRow,
) -> Result<(), Error> {
    let counters = context.range(bucket)?.counters;
    if counters.versions > 0 || counters.uploads > 0 {
        return Err(Refusal::BucketNotEmpty.into());
    }
    limits::require(
        row.scheduling != Scheduling::AllKeys,
        "the bucket has lifecycle rules, which would act on the imported versions",
    )?;
    row.is_importing = true;
    Ok(())
}

/// Refuses a change of a key that belongs to the other side. Reads nothing outside an import.
pub(super) fn check_writer(
    context: &CommandContext<'_>,
    bucket: BucketId,
    row: &BucketRow,
    key: &ObjectKey,
    cause: Cause,
) -> Result<(), Error> {
    match (
        cause == Cause::Import,
        is_adopted(context, bucket, row, key)?,
    ) {
        (true, true) => Err(Refusal::ReplicaConflict.into()),
        // Only a gateway with outdated settings omits the adoption.
        (false, false) => Err(Refusal::SettingsChanged.into()),
        _ => Ok(()),
    }
}

/// Whether an import has lost its consumer while the bucket holds nothing but copies.
pub(super) fn is_cancelled(
    context: &CommandContext<'_>,
    bucket: BucketId,
    row: &BucketRow,
) -> Result<bool, StoreError> {
    if !row.is_importing {
        return Ok(false);
    }
    let consumers = consumer_rows(
        context.rows(),
        FeedId {
            bucket,
            stream: Stream::Changes,
        },
    )?;
    let prefix = key::data::adoption_prefix(bucket, "");
    Ok(consumers
        .iter()
        .all(|(id, _)| id.kind != ConsumerKind::Import)
        && record::scan::<AdoptionRow>(context.rows(), &prefix, &prefix, 1)?.is_empty())
}

/// Whether a new version of this origin is an imported null version.
pub(super) fn is_null(origin: &VersionOrigin) -> bool {
    matches!(origin, VersionOrigin::Imported { identity, .. } if identity.version.foreign().is_none())
}

/// Removes some adoptions, and returns whether more may remain.
pub(super) fn forget_adoptions(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
) -> Result<bool, StoreError> {
    let prefix = key::data::adoption_prefix(bucket, "");
    let rows = record::scan::<AdoptionRow>(context.rows(), &prefix, &prefix, MAX_REMOVALS)?;
    for (suffix, _) in &rows {
        context.delete(key::data::scanned_adoption(bucket, suffix));
    }
    Ok(rows.len() == MAX_REMOVALS)
}

fn is_adopted(
    context: &CommandContext<'_>,
    bucket: BucketId,
    row: &BucketRow,
    key: &ObjectKey,
) -> Result<bool, StoreError> {
    Ok(!row.is_importing
        || context
            .get(&key::data::adoption(bucket, key.as_str()))?
            .is_some())
}

fn prove(
    context: &mut CommandContext<'_>,
    upload: &UploadKey,
    proof: Proof,
    kind: Option<ChecksumKind>,
) -> Result<(), Error> {
    let mut info = upload::find_open(context, upload)?.ok_or(Refusal::NoSuchUpload)?;
    let state = info.settings.replication.as_mut();
    let Some(VersionOrigin::Imported { proof: stored, .. }) = state.map(|state| &mut state.origin)
    else {
        return Err(Refusal::NoSuchUpload.into());
    };
    *stored = Some(proof);
    // The algorithm stays, because the parts have checksums only in that one.
    let algorithm = info.checksum.map(|(algorithm, _)| algorithm);
    info.checksum = algorithm
        .zip(kind)
        .filter(|(algorithm, kind)| algorithm.supports(*kind));
    context.put(key::data::upload(upload), &UploadRow::Open(info));
    Ok(())
}

fn mirror(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    row: &BucketRow,
    key: &ObjectKey,
    version: VersionId,
    change: &ReplicatedChange,
) -> Result<(), Error> {
    match *change {
        ReplicatedChange::Marker { last_modified, .. } => {
            let identity = Replica {
                version,
                last_modified,
                etag: None,
            };
            let origin = VersionOrigin::Imported {
                identity,
                proof: None,
            };
            replica::insert_marker(context, bucket, key, origin, None)
        }
        ReplicatedChange::Delete { .. } => {
            // A newer copy may have the same foreign id.
            let exact = NamedVersion::Id(version.with_foreign(None));
            let target = DeleteTarget::version(key.clone(), exact);
            match object::delete(context, bucket, &[target], Cause::Import)?.as_slice() {
                [Deleted::Refused(_)] => Err(Refusal::ObjectLocked.into()),
                _ => Ok(()),
            }
        }
        ReplicatedChange::Settings {
            changed,
            ref tags,
            lock,
            ..
        } => {
            let lock = lock.unwrap_or_default();
            limits::check_tags(tags)?;
            object_settings::check_initial_lock(row, &lock)?;
            let found = context
                .version(bucket, key, version)?
                .and_then(VersionRow::into_object);
            let mut object = found.ok_or(Refusal::NoSuchVersion)?;
            if context.apply_version() >= IMPORT_LOCK_VERSION {
                let stored =
                    clock::true_lock(context.rows(), object.last_modified, object.settings.lock)?;
                if is_weaker(lock, stored, context.earliest()) {
                    return Err(Refusal::ObjectLocked.into());
                }
            }
            let state = object.settings.replication.get_or_insert_default();
            if changed < state.settings_changed {
                return Err(Refusal::ReplicaConflict.into());
            }
            state.settings_changed = changed;
            object.settings.tags = tags.clone();
            object.settings.lock = lock;
            context.put(
                key::data::version(bucket, key, version.order()),
                &VersionRow::Object(object),
            );
            Ok(())
        }
    }
}

/// Whether `new` lacks some of the protection that `old` gives at `now`.
fn is_weaker(new: ObjectLock, old: ObjectLock, now: Timestamp) -> bool {
    let is_held = |lock: ObjectLock| lock.legal_hold == Some(LegalHold::On);
    let is_covered = |old: Retention| {
        new.retention.is_some_and(|new| {
            new.until >= old.until
                && (new.mode == old.mode || new.mode == RetentionMode::Compliance)
        })
    };
    let retention = old.retention.filter(|old| old.is_in_force(now, false));
    (is_held(old) && !is_held(new)) || !retention.is_none_or(is_covered)
}
