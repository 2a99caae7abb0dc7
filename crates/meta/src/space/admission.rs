//! Decides whether the disks of the voters have room for a mutation.
//!
//! A mutation is refused if even one voter's disk is full. If the other voters continued without it, that
//! voter would fall behind. After the next node failure, it could then not help to commit the deletions that
//! free space.

use cairn_types::id::BucketId;
use cairn_types::namespace::data::{KeyAction, LifecycleMutation};
use cairn_types::namespace::feed::FeedMutation;
use cairn_types::namespace::{
    DataMutation, DataQuery, DataView, MaintenanceMutation, Mutation, Query, RootMutation, View,
};
use cairn_types::replication::{ReplicatedChange, ReplicationMutation};
use cairn_types::settings::{DocumentKind, SettingChange};

use super::{Room, Space};
use crate::group::Group;
use crate::node::Node;

/// Number of times that a mutation is written to disk before it is acknowledged: once as a log entry and once
/// as rows.
const COPIES: u64 = 2;

/// Growth in bytes that a revocation can cause, such as the flag of a suspension.
const REVOCATION_GROWTH: usize = 8;

/// Growth in bytes that is enough for a denial, or for a lifecycle rule that makes room.
const LITTLE_GROWTH: usize = 4 * 1024;

/// Space reservation for an admitted mutation. The space counts as used until this value is dropped.
pub(crate) struct Admission<'a> {
    space: &'a Space,
    len: u64,
}

impl Drop for Admission<'_> {
    fn drop(&mut self) {
        self.space.state().pending_len -= self.len;
    }
}

/// Effect of a mutation on the disk.
enum Growth {
    /// Stores new data. Refused if a disk is full.
    Data,
    /// Stores little, and may be needed before data can be deleted. Refused if a disk is exhausted.
    Little,
    /// Deletes objects. Treated like `Little` in a versioned bucket, where it creates delete markers, and
    /// like `Essential` otherwise.
    Markers(BucketId),
    /// Replaces a setting or identity records. The number of added bytes decides, so that taking a right away
    /// is never refused.
    Replacement,
    /// Frees space or keeps the cluster working. Never refused.
    Essential,
}

/// Admits a mutation that has `len` bytes when encoded. Returns `None` if a voter has no room for it.
pub(crate) fn admit<'a>(
    node: &'a Node,
    group: &Group,
    mutation: &Mutation,
    len: usize,
) -> Option<Admission<'a>> {
    let space = node.space();
    let now = node.clock().monotonic();
    let len = u64::try_from(len).expect("a length") * COPIES * space.sharers;
    let pending_len = {
        let mut state = space.state();
        state.pending_len += len;
        state.pending_len
    };
    let admission = Admission { space, len };
    // The voters of the root group store every group, also those in which they have no vote.
    let root = node.root();
    let voters = root.as_deref().unwrap_or(group).voter_sets();
    let voters = voters.into_iter().flatten();
    let peers = voters.filter_map(|voter| node.peers().rooms().get(voter, now));
    let mut rooms = peers.chain([space.room()]);
    let lacks_room =
        |room: Room| room.is_full() || room.available.saturating_sub(pending_len) < room.floor;
    let is_refused = match growth(mutation) {
        Growth::Data => rooms.any(lacks_room),
        Growth::Replacement => match added_len(group, mutation) {
            Some(0..=REVOCATION_GROWTH) => false,
            Some(len) if len > LITTLE_GROWTH => rooms.any(lacks_room),
            _ => rooms.any(Room::is_exhausted),
        },
        Growth::Little => rooms.any(Room::is_exhausted),
        Growth::Markers(bucket) => rooms.any(Room::is_exhausted) && has_versioning(group, bucket),
        Growth::Essential => false,
    };
    (!is_refused).then_some(admission)
}

fn growth(mutation: &Mutation) -> Growth {
    let mutation = match mutation {
        Mutation::Root(
            RootMutation::ReserveBucket { .. }
            | RootMutation::Maintenance(MaintenanceMutation::AddDataGroups { .. }),
        ) => return Growth::Data,

        Mutation::Root(RootMutation::Identity(transaction)) if transaction.accounts.is_empty() => {
            return Growth::Replacement;
        }
        // These must never be refused, because processes register nodes, pools and users when they start,
        // and repair has to go on. The maintenance state, the work records and the cluster keys are bounded.
        Mutation::Root(_) => return Growth::Essential,
        Mutation::Data(mutation) => mutation,
    };
    match mutation {
        DataMutation::PutObject { .. }
        | DataMutation::CreateUpload { .. }
        | DataMutation::PutPart { .. }
        | DataMutation::ReplaceBlob { .. }
        | DataMutation::ProbeCommit(_)
        | DataMutation::Sharing(_)
        | DataMutation::Feed(FeedMutation::Append { .. })
        | DataMutation::ResealDataKeys(_) => Growth::Data,
        DataMutation::ChangeSettings { change, .. } => settings_growth(change),
        DataMutation::Replication(ReplicationMutation::Apply {
            change: ReplicatedChange::Delete { .. },
            ..
        }) => Growth::Essential,
        DataMutation::CompleteUpload { .. }
        | DataMutation::SetObjectTags { .. }
        | DataMutation::SetObjectAcl { .. }
        | DataMutation::SetRetention { .. }
        | DataMutation::SetLegalHold { .. }
        | DataMutation::Import(..)
        | DataMutation::Replication(_) => Growth::Little,
        DataMutation::DeleteObjects { bucket, targets }
            if targets.iter().all(|target| target.version.is_none()) =>
        {
            Growth::Markers(*bucket)
        }
        DataMutation::DeleteObjects { .. }
        | DataMutation::AbortUpload { .. }
        | DataMutation::OpenBucket { .. }
        | DataMutation::FenceBucket { .. }
        | DataMutation::PurgeBucket { .. }
        | DataMutation::UnfenceBucket { .. }
        | DataMutation::DrainBucket { .. }
        | DataMutation::CondemnBlobs { .. }
        | DataMutation::RaiseHorizon { .. }
        | DataMutation::ForgetBlobs { .. }
        | DataMutation::MarkRepaired { .. }
        | DataMutation::SetAllowance(_)
        | DataMutation::Feed(_)
        | DataMutation::ConfirmClock { .. }
        | DataMutation::RunCleanup => Growth::Essential,
        DataMutation::Lifecycle(mutation) => lifecycle_growth(mutation),
    }
}

/// Classifies a change of a setting. A feed shrinks only after its limits are lowered or its consumers removed.
/// The two documents that only switch access off or on have a few hundred bytes.
const fn settings_growth(change: &SettingChange) -> Growth {
    match change {
        SettingChange::Feed(_)
        | SettingChange::Subscribed { document: None, .. }
        | SettingChange::Document {
            kind: DocumentKind::PublicAccessBlock | DocumentKind::OwnershipControls,
            ..
        } => Growth::Essential,
        _ => Growth::Replacement,
    }
}

/// Classifies a change of the schedule. Expiration is a way out of a full disk, so none of its steps counts
/// as new data.
fn lifecycle_growth(mutation: &LifecycleMutation) -> Growth {
    match mutation {
        LifecycleMutation::RestoreBody { .. } => Growth::Data,
        LifecycleMutation::StartScan { .. }
        | LifecycleMutation::ContinueScan { .. }
        | LifecycleMutation::RequestRestore { .. }
        | LifecycleMutation::ReserveCopy(_) => Growth::Little,
        LifecycleMutation::Decide { bucket, decisions } => {
            let mut actions = decisions.iter().flat_map(|key| &key.actions).peekable();
            let is_expiration = |action: &KeyAction| matches!(action, KeyAction::ExpireCurrent(_));
            if actions.peek().is_some() && actions.all(is_expiration) {
                Growth::Markers(*bucket)
            } else {
                Growth::Essential
            }
        }
        LifecycleMutation::FreeCopies(_) | LifecycleMutation::ForgetCopies(_) => Growth::Essential,
    }
}

/// Returns the number of bytes that a `Growth::Replacement` adds; `None` if the replaced rows cannot be read.
fn added_len(group: &Group, mutation: &Mutation) -> Option<usize> {
    let rows = group.tables().freeze();
    match mutation {
        Mutation::Root(RootMutation::Identity(transaction)) => {
            cairn_catalog::identity_growth(&rows, transaction).ok()
        }
        Mutation::Data(DataMutation::ChangeSettings { bucket, change, .. }) => {
            let query = Query::Data(DataQuery::Settings { bucket: *bucket });
            match cairn_catalog::query(&rows, group.id(), &query) {
                Ok(Ok(View::Data(DataView::Settings(settings)))) => Some(settings.growth(change)),
                _ => None,
            }
        }
        _ => None,
    }
}

fn has_versioning(group: &Group, bucket: BucketId) -> bool {
    let query = Query::Data(DataQuery::Versioning { bucket });
    let view = cairn_catalog::query(&group.tables().freeze(), group.id(), &query);
    matches!(view, Ok(Ok(View::Data(DataView::Versioning(Some(_))))))
}

#[cfg(test)]
mod tests {
    use cairn_types::id::Epoch;
    use cairn_types::namespace::feed::{ConsumerId, ConsumerKind, FeedLimits, Progress};

    use super::*;

    #[test]
    fn feed_can_be_consumed_and_removed_on_a_full_disk_but_not_extended() {
        let bucket = BucketId::new(1);
        let epoch = Epoch::new(1);
        let id = ConsumerId {
            bucket,
            kind: ConsumerKind::AccessLog,
            name: String::new(),
        };
        let feed = id.feed();
        let payloads = Vec::new();
        let append = DataMutation::Feed(FeedMutation::Append { feed, payloads });
        assert!(matches!(growth(&Mutation::Data(append)), Growth::Data));

        let set = |change| DataMutation::ChangeSettings {
            bucket,
            epoch,
            change,
        };
        for mutation in [
            DataMutation::Feed(FeedMutation::Lease { holder: 1 }),
            DataMutation::Feed(FeedMutation::Save {
                id,
                revision: 1,
                progress: Progress::default(),
            }),
            set(SettingChange::Feed(Some(FeedLimits::default()))),
            set(SettingChange::Subscribed {
                kind: DocumentKind::Logging,
                document: None,
                subscriptions: Vec::new(),
            }),
        ] {
            let mutation = Mutation::Data(mutation);
            assert!(
                matches!(growth(&mutation), Growth::Essential),
                "{mutation:?}"
            );
        }
    }
}
