//! Applies the changes that arrive from other buckets, and records the states of a bucket's own copies.

pub(super) mod replica;
mod settings;

use cairn_types::id::{BucketId, VersionId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{DeleteTarget, Deleted};
use cairn_types::namespace::feed::ChangeKind;
use cairn_types::namespace::{DataReply, Refusal};
use cairn_types::replication::{
    CopyState, RecordedCopy, Replica, ReplicatedChange, ReplicationMutation, ReplicationState,
    RestoredAs, VersionOrigin,
};
use cairn_types::version::NamedVersion;

use self::settings::ReplicatedSettings;
use super::context::CommandContext;
use super::feed::changes::{Cause, Recorder};
use super::{import, limits, object};
use crate::error::Error;
use crate::key;

pub(super) fn change(
    context: &mut CommandContext<'_>,
    mutation: &ReplicationMutation,
) -> Result<DataReply, Error> {
    match mutation {
        ReplicationMutation::Apply {
            bucket,
            key,
            version,
            change,
        } => {
            receive(context, *bucket, key, *version, change)?;
            Ok(DataReply::Done)
        }
        ReplicationMutation::RecordCopies { bucket, copies } => {
            let recorder = Recorder::new(*bucket, &context.bucket(*bucket)?, Cause::Request);
            limits::check_item_count(copies.len())?;
            let found = copies
                .iter()
                .map(|copy| record_copy(context, recorder, copy));
            found.collect::<Result<_, _>>().map(DataReply::Decided)
        }
        ReplicationMutation::RestoreMarker {
            bucket,
            key,
            identity,
            owner,
        } => {
            let row = context.bucket(*bucket)?;
            import::check_writer(context, *bucket, &row, key, Cause::Restore)?;
            let origin = VersionOrigin::Restored(RestoredAs::SameVersion {
                identity: identity.clone(),
                etag: None,
            });
            replica::insert_marker(context, *bucket, key, origin, owner.clone())?;
            Ok(DataReply::Done)
        }
    }
}

fn receive(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    key: &ObjectKey,
    version: VersionId,
    change: &ReplicatedChange,
) -> Result<(), Error> {
    import::check_writer(
        context,
        bucket,
        &context.bucket(bucket)?,
        key,
        Cause::Replication,
    )?;
    match *change {
        ReplicatedChange::Marker {
            last_modified,
            ref owner,
        } => {
            let replica = Replica {
                version,
                last_modified,
                etag: None,
            };
            let origin = VersionOrigin::Replicated(replica);
            replica::insert_marker(context, bucket, key, origin, owner.clone())
        }
        ReplicatedChange::Delete { bypass_governance } => {
            let target = DeleteTarget {
                bypass_governance,
                ..DeleteTarget::version(key.clone(), NamedVersion::Id(version))
            };
            match object::delete(context, bucket, &[target], Cause::Replication)?.as_slice() {
                [Deleted::Refused(_)] => Err(Refusal::ObjectLocked.into()),
                _ => Ok(()),
            }
        }
        ReplicatedChange::Settings {
            changed,
            ref tags,
            lock,
            bypass_governance,
        } => {
            let settings = ReplicatedSettings {
                changed,
                tags,
                lock,
                bypass_governance,
            };
            settings.apply(context, bucket, key, version)
        }
    }
}

/// Stores the state of a copy, and returns whether the version exists. Only the first failure of a change gets an
/// entry in the feed.
fn record_copy(
    context: &mut CommandContext<'_>,
    recorder: Recorder,
    copy: &RecordedCopy,
) -> Result<bool, Error> {
    let key = &copy.key;
    let order = copy.version.order();
    let new = &copy.state;
    let mut texts = new
        .foreign_version
        .iter()
        .chain(&new.failure)
        .chain([&new.destination]);
    limits::require(
        texts.all(|text| text.len() <= CopyState::MAX_TEXT_LEN),
        "each text in the state of a copy can have at most 1 KiB",
    )?;
    let Some(mut version) = context.version(recorder.bucket, key, copy.version)? else {
        return Ok(false);
    };
    let state = version.replication_mut();
    let old = state.copy(&new.destination);
    if old.is_some_and(|old| old == new || old.change > new.change) {
        return Ok(true);
    }
    let has_failed_before =
        old.is_some_and(|old| old.failure.is_some() && old.change == new.change);
    state
        .copies
        .retain(|old| old.destination != new.destination);
    if state.copies.len() >= ReplicationState::MAX_COPIES {
        state.copies.remove(0);
    }
    state.copies.push(new.clone());
    if new.failure.is_some() && !has_failed_before {
        recorder.record(
            context,
            ChangeKind::ReplicationFailed,
            key,
            order,
            &mut version,
        )?;
    }
    context.put(key::data::version(recorder.bucket, key, order), &version);
    Ok(true)
}
