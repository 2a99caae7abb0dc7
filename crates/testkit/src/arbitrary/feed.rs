//! Strategies for feeds and their consumers.

use std::net::IpAddr;

use bytes::Bytes;
use cairn_types::namespace::feed::{
    Batch, Change, ChangeKind, ChangeOrigin, Consumer, ConsumerId, ConsumerKind, ConsumerPage,
    ConsumerPeriod, Entry, Failure, FeedId, FeedLimits, FeedMutation, FeedPage, FeedQuery,
    FeedView, Payload, Position, Progress, Stream, Subscription,
};
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::{BoxedStrategy, Strategy, any, prop_compose, prop_oneof};
use proptest::sample::select;

use super::replication::copy_state;
use super::{bucket_id, bucket_name, etag, object_key, storage_class, text, timestamp, version_id};

/// All kinds of changes that have no fields.
pub const PLAIN_CHANGE_KINDS: [ChangeKind; 18] = [
    ChangeKind::Put,
    ChangeKind::Post,
    ChangeKind::Copy,
    ChangeKind::CompleteUpload,
    ChangeKind::Delete,
    ChangeKind::DeleteMarker,
    ChangeKind::Expire,
    ChangeKind::ExpireMarker,
    ChangeKind::PutTags,
    ChangeKind::DeleteTags,
    ChangeKind::PutAcl,
    ChangeKind::PutRetention,
    ChangeKind::PutLegalHold,
    ChangeKind::RestoreRequested,
    ChangeKind::RestoreExpired,
    ChangeKind::Get,
    ChangeKind::Head,
    ChangeKind::ReplicationFailed,
];

/// Generates mutations of feeds.
pub fn feed_mutation() -> BoxedStrategy<FeedMutation> {
    let append = (feed_id(), vec(payload(), 0..3))
        .prop_map(|(feed, payloads)| FeedMutation::Append { feed, payloads });
    let save = (consumer_id(), any::<u64>(), progress()).prop_map(|(id, revision, progress)| {
        FeedMutation::Save {
            id,
            revision,
            progress,
        }
    });
    let lease = any::<u64>().prop_map(|holder| FeedMutation::Lease { holder });
    let release = any::<u64>().prop_map(|holder| FeedMutation::Release { holder });
    let shorten = (feed_id(), any::<u64>())
        .prop_map(|(feed, max_bytes)| FeedMutation::Shorten { feed, max_bytes });
    prop_oneof![append, save, lease, release, shorten].boxed()
}

/// Generates queries of feeds.
pub fn feed_query() -> BoxedStrategy<FeedQuery> {
    let entries = (feed_id(), any::<u64>(), 0..1100_u32)
        .prop_map(|(feed, after, limit)| FeedQuery::Entries { feed, after, limit });
    let after = option::of(consumer_id());
    let consumers = (option::of(bucket_id()), any::<bool>(), after).prop_map(
        |(bucket, only_pending, after)| FeedQuery::Consumers {
            bucket,
            only_pending,
            after,
        },
    );
    let batch = (consumer_id(), 0..1100_u32).prop_map(|(id, limit)| FeedQuery::Batch { id, limit });
    prop_oneof![entries, consumers, batch].boxed()
}

/// Generates results of queries of feeds.
pub fn feed_view() -> BoxedStrategy<FeedView> {
    prop_oneof![
        feed_page().prop_map(FeedView::Entries),
        consumer_page().prop_map(FeedView::Consumers),
        option::of(batch().prop_map(Box::new)).prop_map(FeedView::Batch),
    ]
    .boxed()
}

pub(super) fn feed_limits() -> impl Strategy<Value = FeedLimits> {
    any::<(u32, u64)>().prop_map(|(retention_seconds, max_bytes)| FeedLimits {
        retention_seconds,
        max_bytes,
    })
}

pub(super) fn subscription() -> impl Strategy<Value = Subscription> {
    (consumer_id(), bytes()).prop_map(|(ConsumerId { kind, name, .. }, rules)| Subscription {
        kind,
        name,
        rules,
    })
}

prop_compose! {
    pub(super) fn origin()(
        [principal, request_id, host_id] in [text(), text(), text()],
        source_ip in any::<Option<IpAddr>>(),
        created_by in option::of(change_kind()),
    ) -> ChangeOrigin {
        ChangeOrigin { principal, source_ip, request_id, host_id, created_by }
    }
}

prop_compose! {
    fn change()(
        (kind, key, version) in (change_kind(), object_key(), version_id()),
        (is_null, len, is_replicated) in any::<(bool, u64, bool)>(),
        etag in option::of(etag()),
        origin in option::of(origin().boxed()),
        copies in vec(copy_state(), 0..2),
    ) -> Change {
        Change { kind, key, version, is_null, len, etag, is_replicated, origin, copies }
    }
}

prop_compose! {
    fn progress()(
        (cursor, state) in (position(), bytes()),
        (missed, is_busy) in any::<(u64, bool)>(),
        failure in option::of((timestamp(), text())),
    ) -> Progress {
        let failure = failure.map(|(since, message)| Failure { since, message });
        Progress { cursor, missed, failure, state, is_busy }
    }
}

prop_compose! {
    fn consumer()(
        (id, bucket_name, progress) in (consumer_id(), bucket_name(), progress()),
        (revision, is_draining) in any::<(u64, bool)>(),
        (head, tail) in (position(), position()),
        oldest_pending in option::of(timestamp()),
    ) -> Consumer {
        Consumer { id, bucket_name, revision, progress, head, tail, oldest_pending, is_draining }
    }
}

prop_compose! {
    fn feed_page()(
        (entries, tail, head) in (entries(), position(), position()),
        stored_bytes in any::<u64>(),
    ) -> FeedPage {
        FeedPage { entries, tail, head, stored_bytes }
    }
}

prop_compose! {
    fn consumer_page()(
        consumers in vec(consumer(), 0..3),
        next in option::of(consumer_id()),
        lease in option::of((any::<u64>(), timestamp())),
        stamp in any::<u64>(),
    ) -> ConsumerPage {
        ConsumerPage { consumers, next, lease, stamp }
    }
}

fn batch() -> impl Strategy<Value = Batch> {
    let period = (any::<u64>(), option::of(bytes()))
        .prop_map(|(after, rules)| ConsumerPeriod { after, rules });
    (consumer(), vec(period, 1..3), entries()).prop_map(|(consumer, periods, entries)| Batch {
        consumer,
        periods,
        entries,
    })
}

fn entries() -> impl Strategy<Value = Vec<Entry>> {
    let entry = (position(), timestamp(), payload()).prop_map(|(position, time, payload)| Entry {
        position,
        time,
        payload,
    });
    vec(entry, 0..3)
}

fn payload() -> BoxedStrategy<Payload> {
    let change = change().prop_map(Box::new).prop_map(Payload::Change);
    prop_oneof![change, bytes().prop_map(Payload::Lines)].boxed()
}

fn change_kind() -> impl Strategy<Value = ChangeKind> {
    prop_oneof![
        8 => select(PLAIN_CHANGE_KINDS.as_slice()),
        1 => storage_class().prop_map(ChangeKind::Transition),
        1 => (storage_class(), timestamp())
            .prop_map(|(class, expires)| ChangeKind::RestoreCompleted { class, expires }),
    ]
}

fn feed_id() -> impl Strategy<Value = FeedId> {
    let stream = select([Stream::Changes, Stream::Requests].as_slice());
    (bucket_id(), stream).prop_map(|(bucket, stream)| FeedId { bucket, stream })
}

fn consumer_id() -> impl Strategy<Value = ConsumerId> {
    use ConsumerKind::{AccessLog, Journal, Notification, Replication};
    let kind = select([Notification, Replication, Journal, AccessLog].as_slice());
    (bucket_id(), kind, text()).prop_map(|(bucket, kind, name)| ConsumerId { bucket, kind, name })
}

fn position() -> impl Strategy<Value = Position> {
    any::<(u64, u64)>().prop_map(|(sequence, bytes)| Position { sequence, bytes })
}

fn bytes() -> impl Strategy<Value = Bytes> {
    text().prop_map(Bytes::from)
}
