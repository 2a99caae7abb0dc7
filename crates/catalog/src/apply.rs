//! Applies the commands of a group's log to the group's rows.

mod accounts;
mod blob;
mod bucket;
mod bucket_settings;
mod cluster_keys;
mod complete;
mod confirm_clock;
mod context;
mod data_groups;
mod data_keys;
mod digest;
mod directory;
mod feed;
mod identity;
mod import;
mod key_versions;
mod lifecycle;
mod limits;
mod maintenance;
mod meta_node;
mod object;
mod object_checksum;
mod object_settings;
mod order;
mod owner_quota;
mod quota;
mod read_ahead;
mod repair;
mod replication;
mod request;
mod sharing;
mod topology;
mod upload;
mod version;

use bytes::Bytes;
use cairn_types::cluster::Pool;
use cairn_types::id::GroupId;
use cairn_types::namespace::root::ClusterInfo;
use cairn_types::namespace::{
    Command, DataMutation, DataReply, Mutation, Refusal, Reply, RootMutation, RootReply,
};
use cairn_types::time::Timestamp;

use self::context::CommandContext;
use self::feed::changes::Cause;
use crate::error::Error;
use crate::record;
use crate::record::group::{Digested, GroupRow, StateHashRow};
use crate::store::{Store, StoreError, Txn};
use crate::{hash, key, query};

pub use self::read_ahead::read_ahead;
pub use self::version::adapt_to_version;
pub use cairn_types::namespace::APPLY_VERSION;

/// Limits for the cleanup that runs after every command except `RunCleanup`.
const REGULAR_CLEANUP: CleanupLimits = CleanupLimits {
    requests: 8,
    parts: 128,
    blobs: 128,
    entries: 128,
};

/// Higher limits for the cleanup that runs after a `RunCleanup` command, whose only purpose is that cleanup.
const REQUESTED_CLEANUP: CleanupLimits = CleanupLimits {
    requests: 1_000,
    parts: 1_000,
    blobs: 1_000,
    entries: 4_000,
};

/// Maximum number of items of each kind that the cleanup after one command removes.
#[derive(Debug, Clone, Copy)]
struct CleanupLimits {
    /// Expired request ids.
    requests: usize,
    /// Parts whose upload was aborted or whose object version was removed.
    parts: usize,
    /// Rows of condemned blobs older than the collection horizon.
    blobs: usize,
    /// Entries of feeds.
    entries: usize,
}

/// Result of a command that was processed, whether its mutation succeeded or was refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applied {
    /// Reply to the client. A refused mutation has no effect on the data, but its command still advances the
    /// group's clock and runs the cleanup. A refusal is stored for retries, except for `RequestTooOld` and
    /// `RequestTooNew`.
    pub result: Result<Reply, Refusal>,
}

/// Reason why a command cannot be applied on this node. The node must stop: skipping the command would make
/// this replica diverge from its peers.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    /// The command requires apply rules that this release does not implement.
    #[error(
        "unsupported apply version {version}: this release supports up to {APPLY_VERSION}, so use a newer one"
    )]
    UnknownApplyVersion {
        /// Apply version of the command.
        version: u32,
    },
    /// The rows cannot be read or are inconsistent.
    #[error("apply command")]
    Store(#[from] StoreError),
}

/// Applies one command to the rows of a group.
///
/// - Exactly once: a repeated request is not executed again, but gets the remembered reply. A request is
///   refused if it is so old that its reply may already have been deleted.
/// - Atomic: a refused mutation leaves none of its writes behind.
/// - Deterministic: the same commands write the same rows on every replica.
///
/// When this function returns, `txn` contains all effects including the new state hash. After an error, `txn`
/// is unchanged.
///
/// Cost: a few point reads for most commands. Of the frequent commands, these need a seek as well:
/// - completing or aborting a multipart upload
/// - removing a multipart object, or the newest version of a key
/// - removing the last version of a scheduled key, if the bucket has open uploads
/// - saving the cursor of a consumer, and trimming a feed that is due
/// - deleting expired requests, which about every eighth command does under load
///
/// Never waits, except for reads of the store.
///
/// # Errors
/// Every [`ApplyError`] is fatal.
pub fn apply(txn: &mut dyn Txn, group: GroupId, command: &Command) -> Result<Applied, ApplyError> {
    if !(1..=APPLY_VERSION).contains(&command.apply_version) {
        return Err(ApplyError::UnknownApplyVersion {
            version: command.apply_version,
        });
    }
    let store = &*txn;
    let mut row: GroupRow = record::get(store, &key::group())?.unwrap_or_default();
    row.advance(group, command.proposed, command.uptime);
    let mut context = CommandContext::new(store, group, row, command);
    let result = execute(&mut context, command)?;
    let limits = if is_cleanup_only(command) {
        REQUESTED_CLEANUP
    } else {
        REGULAR_CLEANUP
    };
    upload::run_cleanups(&mut context, limits.parts)?;
    blob::forget_condemned_before_horizon(&mut context, limits.blobs)?;
    digest::build(&mut context, is_cleanup_only(command))?;
    feed::cleanup::run(&mut context, limits.entries)?;
    request::expire(&mut context, limits.requests)?;

    let writes = context.into_writes();
    let hash = hash::chain(hash::state_hash(store)?, &writes);
    for (key, value) in writes {
        match value {
            Some(value) => txn.put(key, value),
            None => txn.delete(key),
        }
    }
    let hash: Bytes = record::encode(&StateHashRow { hash });
    txn.put(key::state_hash().into_bytes(), hash);
    Ok(Applied { result })
}

/// Whether a cleanup at `now` may find work to do. Every group's leader checks this regularly, and
/// proposes `RunCleanup` if it is true.
///
/// # Errors
/// The rows cannot be read.
pub fn has_pending_cleanup(store: &dyn Store, now: Timestamp) -> Result<bool, StoreError> {
    let row: GroupRow = record::get(store, &key::group())?.unwrap_or_default();
    Ok(row.pending_upload_cleanups > 0
        || row.has_condemned_to_forget
        || matches!(row.digested, Digested::Before(_))
        || row.first_due_feed.is_some_and(|due| due <= now)
        || request::has_expired(store, &row, now)?)
}

/// Returns the result of a command. A retry gets the stored result of the first attempt. A new request is
/// executed unless its id is too old or too far in the future. `RunCleanup` always succeeds, and its result
/// is not stored.
fn execute(
    context: &mut CommandContext<'_>,
    command: &Command,
) -> Result<Result<Reply, Refusal>, StoreError> {
    let request = &command.request;
    // The result of a cleanup is not remembered. Repeating a cleanup is harmless, and a remembered request
    // id would later need a cleanup itself.
    if is_cleanup_only(command) {
        return Ok(Ok(Reply::Data(DataReply::Done)));
    }
    if let Some(result) = request::find_reply(context, request.request)? {
        return Ok(result);
    }
    if let Err(refusal) = request::check_time(context.clock(), request.id_created_at) {
        return Ok(Err(refusal));
    }
    let result = match mutate(context, command) {
        Ok(reply) => Ok(reply),
        Err(Error::Refused(refusal)) => {
            context.discard();
            Err(refusal)
        }
        Err(Error::Store(error)) => return Err(error),
    };
    request::remember(context, request.request, request.id_created_at, &result);
    Ok(result)
}

/// Whether the command is `RunCleanup`, which only raises the limits of the cleanup that follows.
fn is_cleanup_only(command: &Command) -> bool {
    let mutation = &command.request.mutation;
    matches!(mutation, Mutation::Data(DataMutation::RunCleanup))
}

/// Checks the settings guard of the request and executes the mutation.
fn mutate(context: &mut CommandContext<'_>, command: &Command) -> Result<Reply, Error> {
    if let Some(guard) = command.request.guard
        && !query::settings::is_current(context.rows(), guard)?
    {
        return Err(Refusal::SettingsChanged.into());
    }
    match &command.request.mutation {
        Mutation::Root(mutation) if context.group() == GroupId::ROOT => {
            let reply = mutate_root(context, mutation)?;
            topology::record_changes(context)?;
            Ok(Reply::Root(reply))
        }
        Mutation::Data(mutation) if context.group() != GroupId::ROOT => {
            limits::check_origin(context.origin())?;
            let reply = mutate_data(context, mutation)?;
            owner_quota::charge(context)?;
            Ok(Reply::Data(reply))
        }
        Mutation::Root(_) | Mutation::Data(_) => {
            Err(limits::malformed("the mutation is for another kind of group").into())
        }
    }
}

/// Executes a mutation of the root group. For `Genesis`, the command's apply version becomes the initial
/// apply version of the cluster.
#[expect(
    clippy::too_many_lines,
    reason = "a flat match with one arm per mutation"
)]
fn mutate_root(
    context: &mut CommandContext<'_>,
    mutation: &RootMutation,
) -> Result<RootReply, Error> {
    match mutation {
        RootMutation::Genesis {
            cluster,
            data_group_count,
            region,
            members,
        } => {
            let info = ClusterInfo {
                cluster: *cluster,
                data_group_count: *data_group_count,
                region: region.clone(),
                created: context.date(),
                apply_version: context.apply_version(),
            };
            topology::genesis(context, info, members)
        }
        RootMutation::RegisterStorage { node, disks } => topology::register(context, node, disks),
        RootMutation::RetireStorage { node } => topology::retire(context, *node),
        RootMutation::RegisterMeta { node } => meta_node::register(context, node),
        RootMutation::SetMetaVoter { node, is_voter } => {
            meta_node::set_voter(context, *node, *is_voter)
        }
        RootMutation::RetireMeta { node } => meta_node::retire(context, *node),
        RootMutation::CreatePool {
            id,
            name,
            profile,
            cell_len,
            is_fallback,
            disk_class,
        } => {
            let pool = Pool {
                id: *id,
                name: name.clone(),
                profile: *profile,
                cell_len: *cell_len,
                is_fallback: *is_fallback,
                disk_class: disk_class.clone(),
            };
            topology::create_pool(context, pool)
        }
        RootMutation::SetWritePool { pool } => topology::set_write_pool(context, *pool),
        RootMutation::CreatePlacementGroups {
            pool,
            topology_epoch,
            members,
        } => topology::create_placement_groups(context, *pool, *topology_epoch, members),
        RootMutation::ReserveBucket {
            name,
            owner,
            initial,
            candidates,
        } => directory::reserve(context, name, owner, initial, candidates),
        RootMutation::ActivateBucket { bucket, epoch } => {
            directory::activate(context, *bucket, *epoch)
        }
        RootMutation::BeginDeleteBucket { bucket, epoch } => {
            directory::begin_delete(context, *bucket, *epoch)
        }
        RootMutation::ReviveBucket { bucket, epoch } => directory::revive(context, *bucket, *epoch),
        RootMutation::CommitDeleteBucket { bucket, epoch } => {
            directory::commit_delete(context, *bucket, *epoch)
        }
        RootMutation::ReleaseBucket { bucket } => directory::release(context, *bucket),
        RootMutation::ActivateApplyVersion { version } => {
            topology::activate_apply_version(context, *version)
        }
        RootMutation::Account(mutation) => accounts::change(context, mutation),
        RootMutation::Maintenance(mutation) => maintenance::change(context, mutation),
        RootMutation::MapStorageClass { class, target } => {
            topology::map_storage_class(context, *class, target.as_ref())
        }
        RootMutation::PutLedger(ledger) => owner_quota::put_ledger(context, ledger),
        RootMutation::PutClusterKey(key) => cluster_keys::put(context, key),
        RootMutation::Identity(transaction) => identity::commit(context, transaction),
    }
}

#[expect(
    clippy::too_many_lines,
    reason = "a flat match with one arm per mutation"
)]
fn mutate_data(
    context: &mut CommandContext<'_>,
    mutation: &DataMutation,
) -> Result<DataReply, Error> {
    match mutation {
        DataMutation::OpenBucket {
            bucket,
            name,
            epoch,
            initial,
        } => bucket::open(context, *bucket, name, *epoch, initial),
        DataMutation::FenceBucket { bucket, epoch } => bucket::fence(context, *bucket, *epoch),
        DataMutation::PurgeBucket { bucket, epoch } => bucket::purge(context, *bucket, *epoch),
        DataMutation::UnfenceBucket { bucket, epoch } => bucket::unfence(context, *bucket, *epoch),
        DataMutation::DrainBucket {
            bucket,
            epoch,
            opened_below,
            limit,
        } => bucket::drain(context, *bucket, *epoch, *opened_below, *limit),
        DataMutation::PutObject {
            bucket,
            key,
            object,
            condition,
        } => object::put(context, *bucket, key, object, condition),
        DataMutation::ChangeSettings {
            bucket,
            epoch,
            change,
        } => bucket_settings::change(context, *bucket, *epoch, change),
        DataMutation::SetObjectTags { .. }
        | DataMutation::SetObjectAcl { .. }
        | DataMutation::SetRetention { .. }
        | DataMutation::SetLegalHold { .. } => object_settings::change(context, mutation),
        DataMutation::DeleteObjects { bucket, targets } => {
            object::delete(context, *bucket, targets, Cause::Request).map(DataReply::Deleted)
        }
        DataMutation::CreateUpload {
            bucket,
            key,
            upload,
        } => upload::create(context, *bucket, key, upload),
        DataMutation::PutPart {
            upload,
            number,
            part,
        } => upload::put_part(context, upload, *number, part),
        DataMutation::CompleteUpload {
            upload,
            parts,
            condition,
            checksum,
            declared_len,
            slices,
            announced_id,
        } => {
            let completion = complete::Completion {
                upload,
                parts,
                condition,
                checksum: checksum.as_ref(),
                declared_len: *declared_len,
                slices,
                announced_id: *announced_id,
            };
            complete::complete(context, &completion)
        }
        DataMutation::AbortUpload { upload } => upload::abort(context, upload),
        DataMutation::CondemnBlobs { blobs } => blob::condemn(context, blobs),
        DataMutation::RaiseHorizon { horizon } => blob::raise_horizon(context, *horizon),
        DataMutation::ForgetBlobs { blobs } => blob::forget(context, blobs),
        DataMutation::RunCleanup => Ok(DataReply::Done),
        DataMutation::ConfirmClock { today, was_behind } => {
            confirm_clock::confirm(context, *today, *was_behind)
        }
        DataMutation::MarkRepaired { blobs } => repair::mark_repaired(context, blobs),
        DataMutation::ReplaceBlob { old, new } => repair::replace(context, *old, new, None),
        DataMutation::Sharing(mutation) => sharing::change(context, mutation),
        DataMutation::ProbeCommit(extent) => {
            blob::check_new(context, std::slice::from_ref(extent)).map(|()| DataReply::Done)
        }
        DataMutation::ResealDataKeys(keys) => data_keys::reseal(context, keys),
        DataMutation::SetAllowance(change) => owner_quota::set_allowance(context, change),
        DataMutation::Replication(mutation) => replication::change(context, mutation),
        DataMutation::Import(bucket, mutation) => import::change(context, *bucket, mutation),
        DataMutation::Feed(mutation) => feed::change(context, mutation),
        DataMutation::Lifecycle(mutation) => lifecycle::change(context, mutation),
    }
}
