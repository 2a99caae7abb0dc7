//! Stored rules of a consumer.

use bytes::Bytes;
use cairn_s3::notification::Rule;
use cairn_s3::xml::notification::parse_notification;
use serde::{Deserialize, Serialize};

/// Bucket as the sender of events to one receiver. It is stored as JSON, so the names of the fields must stay.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Subscriber {
    pub(crate) bucket: String,
    /// Canonical id of the bucket's owner.
    pub(crate) owner: String,
    /// Number of the owner's account.
    pub(crate) account: String,
    /// Whether the caller who stored the rules had `sns:Publish` on the topic.
    pub(crate) is_by_publisher: bool,
    /// `NotificationConfiguration` with the rules for this receiver.
    pub(crate) document: String,
}

impl Subscriber {
    pub(crate) fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("texts and a flag").into()
    }

    pub(crate) fn decode(stored: &[u8]) -> Option<(Self, Vec<Rule>)> {
        let subscriber: Self = serde_json::from_slice(stored).ok()?;
        let rules = parse_notification(subscriber.document.as_bytes()).ok()?;
        Some((subscriber, rules))
    }

    pub(crate) fn bucket_arn(&self) -> String {
        format!("arn:aws:s3:::{}", self.bucket)
    }
}
