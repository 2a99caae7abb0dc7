//! Status of both kinds, its condition `Ready`, and the events that follow from its changes.

use std::collections::BTreeMap;

use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Type of the only condition, and its reason while it is true.
const READY: &str = "Ready";

/// Message of the condition while it is true. A warning may follow.
const MATCHES: &str = "Cairn matches the resource";

/// Longest message in characters. Kubernetes recommends 1 KiB for events.
const MESSAGE_LEN_MAX: usize = 1_000;

/// Status of a `Bucket` or a `BucketAccess`. It has no value that changes by itself, such as the usage.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Status {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) controller: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    observed_generation: Option<i64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    conditions: Vec<Condition>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) bucket_name: Option<String>,
    /// Names of the granted buckets, with commas between them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) buckets: Option<String>,
    /// Names in S3 by `NAMESPACE/NAME` of their resources. The Secret keeps the name of a bucket that it has lost.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) known_buckets: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) secret_name: Option<String>,
    /// Resource version of the Secret after the controller's last write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) secret_version: Option<String>,
    /// Start of the hash of that write; `None` after a failed write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) secret_digest: Option<String>,
    /// Key in the Secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) access_key: Option<String>,
    /// Number of valid keys besides that of the current generation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) old_keys: Option<usize>,
    /// Role in the Secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) role_arn: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Condition {
    r#type: String,
    status: String,
    observed_generation: i64,
    last_transition_time: String,
    reason: String,
    message: String,
}

/// Cause of a condition `Ready` that is false. Users see the names of the variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reason {
    InvalidSpec,
    LimitReached,
    NamespaceSuspended,
    NameInUse,
    Refused,
    StoreUnavailable,
    BucketNameTaken,
    PublicAccessNotAllowed,
    LockNotAllowed,
    BucketNotFound,
    BucketNotShared,
    SecretConflict,
    SecretNotWritten,
    TooManyKeys,
    PodIdentityDisabled,
    ServiceAccountNotFound,
    AccessEnded,
    RevocationPending,
}

/// Obstacle to a resource's readiness.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Problem {
    pub(crate) reason: Reason,
    /// Cause and cure. The text is the same in each pass, and discloses nothing about other namespaces.
    pub(crate) message: String,
}

/// Event about a resource.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Event {
    pub(crate) is_warning: bool,
    pub(crate) reason: String,
    pub(crate) message: String,
}

impl Problem {
    pub(crate) fn new(reason: Reason, message: impl AsRef<str>) -> Self {
        let message = shortened(message.as_ref());
        Self { reason, message }
    }

    pub(crate) fn bucket_taken(name: &str) -> Self {
        let message = format!(
            "the name {name} belongs to somebody else: create the resource again with another spec.bucketName"
        );
        Self::new(Reason::BucketNameTaken, message)
    }

    pub(crate) fn revocation_pending() -> Self {
        Self::new(
            Reason::RevocationPending,
            "this access may still have rights or keys that must end: the request to Cairn failed, and is repeated; if this lasts, the administrator finds the cause in the controller's log",
        )
    }

    pub(crate) fn store_unavailable() -> Self {
        Self::new(
            Reason::StoreUnavailable,
            "the request to Cairn failed, and is repeated; if this lasts, the administrator finds the cause in the controller's log",
        )
    }
}

impl Event {
    fn normal(reason: &str, message: String) -> Self {
        Self {
            is_warning: false,
            reason: reason.to_owned(),
            message,
        }
    }
}

impl Status {
    /// Whether the condition `Ready` is true for this generation of the resource.
    pub(crate) fn is_ready(&self, generation: i64) -> bool {
        self.ready()
            .is_some_and(|ready| ready.reason == READY && ready.observed_generation == generation)
    }

    /// Whether the resource has got a bucket, a key or a role in Cairn.
    pub(crate) fn is_applied(&self) -> bool {
        self.bucket_name.is_some()
            || self.buckets.is_some()
            || self.old_keys.is_some()
            || self.role_arn.is_some()
    }

    /// Sets the condition `Ready` from a problem, or from a success that may have a warning about a prefix. An outage of
    /// Cairn is no news about a resource that is ready already.
    pub(crate) fn conclude(
        &mut self,
        generation: i64,
        outcome: Result<Option<String>, Problem>,
        now: Timestamp,
    ) {
        let (status, reason, message) = match outcome {
            Ok(None) => ("True", READY.to_owned(), MATCHES.to_owned()),
            Ok(Some(warning)) => (
                "True",
                READY.to_owned(),
                shortened(&format!("{MATCHES}, but {warning}")),
            ),
            Err(Problem {
                reason: Reason::StoreUnavailable,
                ..
            }) if self.is_ready(generation) => return,
            Err(Problem { reason, message }) => ("False", format!("{reason:?}"), message),
        };
        let last_transition_time = match self.ready() {
            Some(before) if before.status == status => before.last_transition_time.clone(),
            _ => time_text(now),
        };
        self.observed_generation = Some(generation);
        self.conditions = vec![Condition {
            r#type: READY.to_owned(),
            status: status.to_owned(),
            observed_generation: generation,
            last_transition_time,
            reason,
            message,
        }];
    }

    /// Returns the events that describe the change from `before` to this status. `has_warning` is whether the resource has
    /// a warning about a prefix.
    pub(crate) fn events_since(&self, before: &Self, has_warning: bool) -> Vec<Event> {
        let mut events = Vec::new();
        if let Some(key) = &self.access_key
            && self.access_key != before.access_key
        {
            let advice = if self.old_keys > Some(0) {
                "; restart the pods, and then raise spec.revokeKeysBefore"
            } else {
                ""
            };
            let message = format!("created the access key {key}{advice}");
            events.push(Event::normal("KeyCreated", message));
        }
        if let Some(name) = &self.secret_name
            && self.secret_version != before.secret_version
        {
            let message = format!("wrote the Secret {name}");
            events.push(Event::normal("SecretWritten", message));
        }
        if self.old_keys < before.old_keys {
            let message = "revoked earlier access keys".to_owned();
            events.push(Event::normal("KeysRevoked", message));
        }
        if let Some(ready) = self.ready()
            && (before.ready())
                .is_none_or(|old| old.reason != ready.reason || old.message != ready.message)
        {
            let is_doubtful = ready.reason == READY && has_warning;
            let reason = if is_doubtful {
                "DoubtfulPrefix"
            } else {
                ready.reason.as_str()
            };
            events.push(Event {
                is_warning: reason != READY,
                reason: reason.to_owned(),
                message: ready.message.clone(),
            });
        }
        events
    }

    fn ready(&self) -> Option<&Condition> {
        self.conditions.iter().find(|one| one.r#type == READY)
    }
}

fn shortened(message: &str) -> String {
    message.chars().take(MESSAGE_LEN_MAX).collect()
}

/// Formats a time in whole seconds, the precision that Kubernetes keeps.
pub(crate) fn time_text(time: Timestamp) -> String {
    let seconds = i64::try_from(time.as_secs()).unwrap_or_default();
    let time = jiff::Timestamp::from_second(seconds).unwrap_or_default();
    time.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn concluded(before: &Status, generation: i64, problem: Option<Problem>) -> Status {
        let mut status = before.clone();
        let now = Timestamp::from_millis(1_500 * generation.unsigned_abs());
        status.conclude(generation, problem.map_or(Ok(None), Err), now);
        status
    }

    #[test]
    fn new_generation_with_the_same_outcome_is_neither_transition_nor_event() {
        let first = concluded(&Status::default(), 1, None);
        assert_eq!(first.events_since(&Status::default(), false).len(), 1);
        let second = concluded(&first, 2, None);
        assert!(second.is_ready(2));
        let time = &second.conditions[0].last_transition_time;
        assert_eq!(time, "1970-01-01T00:00:01Z");
        assert!(second.events_since(&first, false).is_empty());
    }

    #[test]
    fn doubtful_prefix_leaves_a_resource_ready_with_one_warning() {
        let mut status = Status::default();
        status.conclude(
            1,
            Ok(Some("the prefix is odd".to_owned())),
            Timestamp::from_millis(0),
        );
        assert!(status.is_ready(1));
        let expected = Event {
            is_warning: true,
            reason: "DoubtfulPrefix".to_owned(),
            message: "Cairn matches the resource, but the prefix is odd".to_owned(),
        };
        assert_eq!(status.events_since(&Status::default(), true), [expected]);
        assert!(status.events_since(&status, true).is_empty());
    }

    #[test]
    fn outage_of_the_store_shows_only_on_resources_that_wait_for_it() {
        let ready = concluded(&Status::default(), 1, None);
        let outage = Some(Problem::store_unavailable());
        assert_eq!(concluded(&ready, 1, outage.clone()), ready);
        let events = concluded(&ready, 2, outage).events_since(&ready, false);
        assert_eq!(events[0].reason, "StoreUnavailable");
        assert!(events[0].is_warning);
    }

    #[test]
    fn pending_revocation_shows_even_on_a_resource_that_was_ready() {
        let ready = concluded(&Status::default(), 1, None);
        let pending = concluded(&ready, 1, Some(Problem::revocation_pending()));
        assert!(!pending.is_ready(1));
        assert_eq!(
            pending.events_since(&ready, false)[0].reason,
            "RevocationPending"
        );
        assert!(concluded(&pending, 1, None).is_ready(1));
    }
}
