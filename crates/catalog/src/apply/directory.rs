//! Bucket directory: names, states and key ranges of all buckets.

use cairn_types::id::{BucketId, Epoch, GroupId};
use cairn_types::name::BucketName;
use cairn_types::namespace::root::{BucketEntry, BucketState, KeyRange};
use cairn_types::namespace::{Refusal, RootReply};
use cairn_types::settings::InitialSettings;

use super::context::CommandContext;
use super::{data_groups, limits, topology};
use crate::error::Error;
use crate::key;
use crate::query::{directory, quota};
use crate::record::directory::{BucketNameRow, DirectoryRow, RangeLocationRow};
use crate::store::Store;

/// Maximum length of an owner's id, in bytes.
const MAX_OWNER_LEN: usize = 256;

/// Adds a bucket in state `Creating`, which reserves its name.
///
/// The least loaded of `candidates` stores all of its keys.
pub(super) fn reserve(
    context: &mut CommandContext<'_>,
    name: &BucketName,
    owner: &str,
    initial: &InitialSettings,
    candidates: &[(GroupId, u64)],
) -> Result<RootReply, Error> {
    let mut cluster = topology::cluster(context)?;
    if let Some(row) = context.get(&key::root::directory(name.as_str()))? {
        return Err(match row.state {
            BucketState::Active => Refusal::BucketExists.into(),
            BucketState::Creating | BucketState::Deleting | BucketState::Draining { .. } => {
                in_transition(row.bucket)
            }
        });
    }
    if owner.is_empty() || owner.len() > MAX_OWNER_LEN {
        return Err(limits::malformed("owner must have 1 to 256 bytes").into());
    }
    let bucket = BucketId::new(cluster.last_bucket.get() + 1);
    cluster.last_bucket = bucket;
    let row = DirectoryRow {
        bucket,
        owner: owner.to_owned(),
        created: context.date(),
        state: BucketState::Creating,
        epoch: Epoch::new(1),
        initial: InitialSettings {
            quota_owner: quota::limited_owner(context.rows(), owner)?,
            ..initial.clone()
        },
    };
    let location = RangeLocationRow {
        group: data_groups::assign(context.rows(), &mut cluster, bucket, candidates)?,
        epoch: Epoch::new(1),
    };
    let range = KeyRange {
        start: String::new(),
        group: location.group,
        epoch: location.epoch,
    };
    let entry = directory::entry(name.clone(), row.clone(), vec![range]);
    context.put(key::root::cluster(), &cluster);
    context.put(key::root::directory(name.as_str()), &row);
    context.put(
        key::root::bucket_name(bucket),
        &BucketNameRow { name: name.clone() },
    );
    context.put(key::root::range_location(bucket, ""), &location);
    context.put_index_row(key::root::pending_bucket(bucket));
    context.put_index_row(key::root::owned_bucket(owner, name.as_str()));
    Ok(RootReply::Bucket(entry))
}

/// Changes the state of a bucket from `Creating` to `Active`.
pub(super) fn activate(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    epoch: Epoch,
) -> Result<RootReply, Error> {
    let entry = entry_for_step(context, bucket, epoch)?;
    context.delete(key::root::pending_bucket(bucket));
    let from = BucketState::Creating;
    let to = BucketState::Active;
    change_state(context, entry, epoch, from, to)
}

/// Changes the state of a bucket from `Active` to `Deleting`.
pub(super) fn begin_delete(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    epoch: Epoch,
) -> Result<RootReply, Error> {
    let entry = entry_for_step(context, bucket, epoch)?;
    let from = BucketState::Active;
    let to = BucketState::Deleting;
    change_state(context, entry, epoch, from, to)
}

/// Changes the state of a bucket from `Deleting` back to `Active`.
pub(super) fn revive(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    epoch: Epoch,
) -> Result<RootReply, Error> {
    let entry = entry_for_step(context, bucket, epoch)?;
    let from = BucketState::Deleting;
    let to = BucketState::Active;
    change_state(context, entry, epoch, from, to)
}

/// Changes the state of a bucket from `Deleting` to `Draining`.
///
/// The new state contains `opened_below`, the lowest bucket id that a data group may still have to open.
/// Every bucket with a lower id has been opened already. If a data group does not have such a bucket, the
/// bucket must have been deleted, so the group refuses a delayed request to open it.
pub(super) fn commit_delete(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    epoch: Epoch,
) -> Result<RootReply, Error> {
    let entry = entry_for_step(context, bucket, epoch)?;
    let to = match entry.state {
        BucketState::Draining { .. } => entry.state,
        _ => BucketState::Draining {
            opened_below: first_unopened_bucket(context)?,
        },
    };
    change_state(context, entry, epoch, BucketState::Deleting, to)
}

/// Removes a draining bucket from the directory, which makes its name available again.
pub(super) fn release(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
) -> Result<RootReply, Error> {
    let Some(entry) = directory::entry_by_id(context.rows(), bucket)? else {
        return Ok(RootReply::Done);
    };
    match entry.state {
        BucketState::Draining { .. } => {}
        BucketState::Creating | BucketState::Active | BucketState::Deleting => {
            return Err(in_transition(bucket));
        }
    }
    context.delete(key::root::directory(entry.name.as_str()));
    context.delete(key::root::owned_bucket(&entry.owner, entry.name.as_str()));
    context.delete(key::root::bucket_name(bucket));
    for range in &entry.ranges {
        context.delete(key::root::range_location(bucket, &range.start));
        data_groups::release(context, range.group)?;
    }
    Ok(RootReply::Done)
}

/// Returns the directory entry of a bucket whose state is to be changed. `epoch` is the epoch at which the
/// caller read the entry.
///
/// Refused if the entry has changed more than once since then. A single change is accepted, because the
/// request may be a retry of that very change.
fn entry_for_step(
    context: &CommandContext<'_>,
    bucket: BucketId,
    epoch: Epoch,
) -> Result<BucketEntry, Error> {
    let entry = directory::entry_by_id(context.rows(), bucket)?.ok_or(Refusal::NoSuchBucket)?;
    if entry.epoch == epoch || entry.epoch == next(epoch) {
        Ok(entry)
    } else {
        Err(in_transition(bucket))
    }
}

/// Changes the state of a bucket from `from` to `to`. `epoch` is the epoch at which the caller saw the state
/// `from`.
///
/// Repeating the latest change has no effect. Any other request with an outdated epoch is refused.
fn change_state(
    context: &mut CommandContext<'_>,
    mut entry: BucketEntry,
    epoch: Epoch,
    from: BucketState,
    to: BucketState,
) -> Result<RootReply, Error> {
    let is_repeated = entry.epoch != epoch;
    if entry.state != if is_repeated { to } else { from } {
        return Err(in_transition(entry.bucket));
    }
    if !is_repeated {
        entry.state = to;
        entry.epoch = next(epoch);
        // Once the bucket has been created, the data groups store its settings.
        entry.initial = InitialSettings::default();
        let row = DirectoryRow {
            bucket: entry.bucket,
            owner: entry.owner.clone(),
            created: entry.created,
            state: entry.state,
            epoch: entry.epoch,
            initial: entry.initial.clone(),
        };
        context.put(key::root::directory(entry.name.as_str()), &row);
    }
    Ok(RootReply::Bucket(entry))
}

fn next(epoch: Epoch) -> Epoch {
    Epoch::new(epoch.get().saturating_add(1))
}

/// Returns the lowest id among the buckets in state `Creating`. If there are none, returns the id that the
/// next bucket will get.
fn first_unopened_bucket(context: &CommandContext<'_>) -> Result<BucketId, Error> {
    let mut cursor = context.rows().cursor();
    cursor.seek(&key::root::pending_buckets())?;
    let row = cursor.current();
    let first = row.map(|(row_key, _)| key::root::parse_pending_bucket(row_key));
    if let Some(bucket) = first.transpose()?.flatten() {
        return Ok(bucket);
    }
    let last = topology::cluster(context)?.last_bucket;
    Ok(BucketId::new(last.get() + 1))
}

fn in_transition(bucket: BucketId) -> Error {
    Refusal::BucketInTransition { bucket }.into()
}
