//! Conversion of the consumers of feeds.

use cairn_types::id::BucketId;
use cairn_types::namespace::feed::{
    Consumer, ConsumerId, ConsumerKind, ConsumerPeriod, Failure, Position, Progress, Subscription,
};
use cairn_types::time::Timestamp;

use crate::field::{DecodeError, Field};
use crate::proto::{self, consumer_progress};

impl From<&ConsumerId> for proto::ConsumerId {
    fn from(id: &ConsumerId) -> Self {
        Self {
            bucket: id.bucket.get(),
            kind: kind_number(id.kind),
            name: id.name.clone(),
        }
    }
}

impl TryFrom<proto::ConsumerId> for ConsumerId {
    type Error = DecodeError;

    fn try_from(message: proto::ConsumerId) -> Result<Self, DecodeError> {
        Ok(Self {
            bucket: BucketId::new(message.bucket),
            kind: kind(Field::new("ConsumerId", "kind"), message.kind)?,
            name: message.name,
        })
    }
}

impl From<&Subscription> for proto::Subscription {
    fn from(subscription: &Subscription) -> Self {
        Self {
            kind: kind_number(subscription.kind),
            name: subscription.name.clone(),
            rules: subscription.rules.clone(),
        }
    }
}

impl TryFrom<proto::Subscription> for Subscription {
    type Error = DecodeError;

    fn try_from(message: proto::Subscription) -> Result<Self, DecodeError> {
        Ok(Self {
            kind: kind(Field::new("Subscription", "kind"), message.kind)?,
            name: message.name,
            rules: message.rules,
        })
    }
}

impl From<&ConsumerPeriod> for proto::ConsumerPeriod {
    fn from(period: &ConsumerPeriod) -> Self {
        Self {
            after: period.after,
            rules: period.rules.clone(),
        }
    }
}

impl From<proto::ConsumerPeriod> for ConsumerPeriod {
    fn from(proto::ConsumerPeriod { after, rules }: proto::ConsumerPeriod) -> Self {
        Self { after, rules }
    }
}

impl From<&Progress> for proto::ConsumerProgress {
    fn from(progress: &Progress) -> Self {
        let failure = progress.failure.as_ref();
        Self {
            cursor_sequence: progress.cursor.sequence,
            cursor_bytes: progress.cursor.bytes,
            missed: progress.missed,
            failure: failure.map(|failure| consumer_progress::Failure {
                since_ms: failure.since.as_millis(),
                message: failure.message.clone(),
            }),
            state: progress.state.clone(),
            is_busy: progress.is_busy,
        }
    }
}

impl From<proto::ConsumerProgress> for Progress {
    fn from(message: proto::ConsumerProgress) -> Self {
        Self {
            cursor: Position {
                sequence: message.cursor_sequence,
                bytes: message.cursor_bytes,
            },
            missed: message.missed,
            failure: message.failure.map(|failure| Failure {
                since: Timestamp::from_millis(failure.since_ms),
                message: failure.message,
            }),
            state: message.state,
            is_busy: message.is_busy,
        }
    }
}

impl From<&Consumer> for proto::Consumer {
    fn from(consumer: &Consumer) -> Self {
        Self {
            id: Some((&consumer.id).into()),
            bucket_name: consumer.bucket_name.as_str().to_owned(),
            revision: consumer.revision,
            progress: Some((&consumer.progress).into()),
            head: Some((&consumer.head).into()),
            tail: Some((&consumer.tail).into()),
            oldest_pending_ms: consumer.oldest_pending.map(Timestamp::as_millis),
            is_draining: consumer.is_draining,
        }
    }
}

impl TryFrom<proto::Consumer> for Consumer {
    type Error = DecodeError;

    fn try_from(message: proto::Consumer) -> Result<Self, DecodeError> {
        let at = |name| Field::new("Consumer", name);
        Ok(Self {
            id: at("id").decode(message.id)?,
            bucket_name: at("bucket_name").bucket_name(&message.bucket_name)?,
            revision: message.revision,
            progress: at("progress").required(message.progress)?.into(),
            head: at("head").required(message.head)?.into(),
            tail: at("tail").required(message.tail)?.into(),
            oldest_pending: message.oldest_pending_ms.map(Timestamp::from_millis),
            is_draining: message.is_draining,
        })
    }
}

fn kind_number(kind: ConsumerKind) -> i32 {
    match kind {
        ConsumerKind::Notification => proto::ConsumerKind::Notification,
        ConsumerKind::Import => proto::ConsumerKind::Import,
        ConsumerKind::Replication => proto::ConsumerKind::Replication,
        ConsumerKind::Journal => proto::ConsumerKind::Journal,
        ConsumerKind::AccessLog => proto::ConsumerKind::AccessLog,
    }
    .into()
}

fn kind(at: Field, number: i32) -> Result<ConsumerKind, DecodeError> {
    match at.value(number)? {
        proto::ConsumerKind::Unspecified => Err(at.unknown_value(number)),
        proto::ConsumerKind::Notification => Ok(ConsumerKind::Notification),
        proto::ConsumerKind::Import => Ok(ConsumerKind::Import),
        proto::ConsumerKind::Replication => Ok(ConsumerKind::Replication),
        proto::ConsumerKind::Journal => Ok(ConsumerKind::Journal),
        proto::ConsumerKind::AccessLog => Ok(ConsumerKind::AccessLog),
    }
}
