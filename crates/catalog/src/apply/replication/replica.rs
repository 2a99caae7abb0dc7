//! Rules for versions that keep the id from their source.

use cairn_types::account::CanonicalId;
use cairn_types::id::{BucketId, Order};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::Committed;
use cairn_types::replication::{Replica, ReplicationState, RestoredAs, VersionOrigin};
use cairn_types::time::Timestamp;
use cairn_types::version::Versioning;

use crate::apply::context::CommandContext;
use crate::apply::feed::changes::{Cause, Recorder};
use crate::apply::key_versions::{KeyVersions, committed_object};
use crate::apply::lifecycle::schedule::{self, KeyChange};
use crate::apply::{import, limits};
use crate::error::Error;
use crate::key;
use crate::record::bucket::BucketRow;
use crate::record::object::{DeleteMarkerRow, ObjectRow, VersionRow};

/// Maximum time by which a replica may be ahead of the group's clock, in milliseconds. Later versions of the
/// bucket get higher orders, so without a limit one replica could use up all of them.
const MAX_LEAD_MS: u64 = 2 * 3600 * 1000;

/// Returns the cause of a new version or upload of this origin.
pub(in crate::apply) const fn cause_of(origin: &VersionOrigin) -> Cause {
    match origin {
        VersionOrigin::Written | VersionOrigin::Restored(RestoredAs::NewVersion { .. }) => {
            Cause::Request
        }
        VersionOrigin::Replicated(_) => Cause::Replication,
        VersionOrigin::Imported { .. } => Cause::Import,
        VersionOrigin::Restored(RestoredAs::SameVersion { .. }) => Cause::Restore,
    }
}

/// Checks the replication state of a new version or upload, and returns its identity. Only a version that is restored
/// as a new one has none, and its state must consist of the origin alone.
pub(in crate::apply) fn check<'a>(
    bucket: &BucketRow,
    state: &'a ReplicationState,
    now: Timestamp,
) -> Result<Option<&'a Replica>, Refusal> {
    let is_new_version = matches!(
        state.origin,
        VersionOrigin::Restored(RestoredAs::NewVersion { .. })
    );
    if is_new_version && *state == ReplicationState::new(state.origin.clone()) {
        return Ok(None);
    }
    check_identity(bucket, state, now).map(Some)
}

/// Like `check`, for a state that must have an identity.
fn check_identity<'a>(
    bucket: &BucketRow,
    state: &'a ReplicationState,
    now: Timestamp,
) -> Result<&'a Replica, Refusal> {
    let is_new = state.change == 0 && state.copies.is_empty();
    let Some(replica) = state.origin.identity().filter(|_| is_new) else {
        return Err(limits::malformed(
            "a new version cannot have the replication state of another one",
        ));
    };
    let fits_versioning = if state.origin.is_imported() {
        bucket.versioning.is_some() || replica.version.foreign().is_none()
    } else {
        bucket.versioning == Some(Versioning::Enabled)
    };
    if !fits_versioning {
        return Err(Refusal::InvalidBucketState);
    }
    let order = replica.version.order();
    limits::require(
        order.get() > 0,
        "the id of a replica must not start with 16 zeros",
    )?;
    check_time(replica.last_modified.max(state.settings_changed), now)?;
    if is_from_future(order, now) {
        return Err(Refusal::ReplicaFromFuture);
    }
    Ok(replica)
}

/// Whether a bucket at `now` refuses a replica with this order.
pub(in crate::apply) fn is_from_future(order: Order, now: Timestamp) -> bool {
    order > Order::first_at(now.plus_millis(MAX_LEAD_MS))
}

pub(super) fn check_time(time: Timestamp, now: Timestamp) -> Result<(), Refusal> {
    if time.millis_since(now) > MAX_LEAD_MS {
        return Err(Refusal::ReplicaFromFuture);
    }
    Ok(())
}

/// Gives a new object the attributes from its source, if it is a replica. Returns the existing version if the key
/// has the replica already; the caller then discards the new content.
pub(in crate::apply) fn adopt_identity(
    context: &CommandContext<'_>,
    bucket: BucketId,
    row: &BucketRow,
    key: &ObjectKey,
    object: &mut ObjectRow,
) -> Result<Option<Committed>, Error> {
    let Some(state) = &object.settings.replication else {
        return Ok(None);
    };
    if let Some(etag) = state.origin.kept_etag() {
        object.etag = etag.clone();
    }
    let Some(replica) = check(row, state, context.date())? else {
        return Ok(None);
    };
    object.random = replica.version.random();
    object.is_null = import::is_null(&state.origin);
    object.last_modified = replica.last_modified;
    let order = replica.version.order();
    match context.get(&key::data::version(bucket, key, order))? {
        None => check_name(context, bucket, key, &state.origin).map(|()| None),
        Some(VersionRow::Object(stored))
            if (stored.random, stored.len) == (object.random, object.len)
                && (state.origin.kept_etag().is_none() || stored.etag == object.etag) =>
        {
            Ok(Some(committed_object(order, &stored)))
        }
        Some(_) => Err(Refusal::ReplicaConflict.into()),
    }
}

/// Inserts a delete marker, unless the key has it already.
pub(in crate::apply) fn insert_marker(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    key: &ObjectKey,
    origin: VersionOrigin,
    owner: Option<CanonicalId>,
) -> Result<(), Error> {
    let row = context.writable_bucket(bucket)?;
    let state = ReplicationState::new(origin);
    let replica = check_identity(&row, &state, context.date())?;
    let id = replica.version;
    let last_modified = replica.last_modified;
    let cause = cause_of(&state.origin);
    match context.get(&key::data::version(bucket, key, id.order()))? {
        None => check_name(context, bucket, key, &state.origin)?,
        Some(VersionRow::DeleteMarker(stored)) if stored.random == id.random() => return Ok(()),
        Some(_) => return Err(Refusal::ReplicaConflict.into()),
    }
    let mut marker = VersionRow::DeleteMarker(DeleteMarkerRow {
        random: id.random(),
        is_null: import::is_null(&state.origin),
        last_modified,
        owner,
        replication: Some(Box::new(state)),
    });
    let recorder = Recorder::new(bucket, &row, cause);
    KeyVersions::read(context, recorder, row.versioning, key)?.add(context, &mut marker)?;
    schedule::record_change(context, bucket, &row, key, KeyChange::Invalidating)?;
    Ok(())
}

/// Refuses a new version if the key has one with the same foreign id, or if both are null versions.
fn check_name(
    context: &CommandContext<'_>,
    bucket: BucketId,
    key: &ObjectKey,
    origin: &VersionOrigin,
) -> Result<(), Error> {
    let is_taken = match origin
        .identity()
        .and_then(|identity| identity.version.foreign())
    {
        Some(id) => context
            .get(&key::data::foreign_id(bucket, key, id.as_str()))?
            .is_some(),
        None => {
            import::is_null(origin)
                && context
                    .get(&key::data::object_key(bucket, key))?
                    .is_some_and(|row| row.null.is_some())
        }
    };
    if is_taken {
        return Err(Refusal::ReplicaConflict.into());
    }
    Ok(())
}
