//! Stored rules of a consumer.

use bytes::Bytes;
use cairn_s3::notification::Rule;
use cairn_s3::xml::notification::parse_notification;
use serde::{Deserialize, Serialize};

use crate::Author;

/// Bucket as the sender of events to one receiver. It is stored as JSON, so the names of the fields must stay.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Subscriber {
    pub(crate) bucket: String,
    /// Canonical id of the bucket's owner.
    pub(crate) owner: String,
    /// Number of the owner's account.
    pub(crate) account: String,
    /// Whether the caller who stored the rules had `sns:Publish` on the topic.
    pub(crate) is_by_publisher: bool,
    /// Author of rules for a topic; `None` for a target, the root keys, and rules from before metadata format 9.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) author: Option<Author>,
    /// `NotificationConfiguration` with the rules for this receiver.
    pub(crate) document: String,
}

impl Subscriber {
    pub(crate) fn encode(&self) -> Bytes {
        serde_json::to_vec(self)
            .expect("all keys are strings")
            .into()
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
