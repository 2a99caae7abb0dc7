//! Selection of versions and changes by the rules of one destination.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_s3::error::S3Error;
use cairn_s3::replication::{Configuration, Rule};
use cairn_s3::xml::replication::{parse_replication, write_replication};
use cairn_types::encryption::EncryptionMode;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::feed::{Change, ChangeKind, ConsumerPeriod, Entry, Payload};
use cairn_types::object::ObjectVersion;
use serde::{Deserialize, Serialize};

use crate::error::CopyError;
use crate::headers::encryption_mode;
use crate::{Actor, Destination};

/// Enabled rules of one destination, highest priority first. A subscription stores them as XML, with the
/// [`Actor`] as the text of `Role`, which is empty in rules from before metadata format 9.
#[derive(Debug, Default)]
pub(crate) struct RuleSet(Configuration);

/// Reason why a version, a change or an attribute is left out on purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Omission {
    /// No filter matches the version.
    Filter,
    /// The version has SSE-KMS, and its rule lacks `SseKmsEncryptedObjects`.
    SseKms,
    /// The rule lacks `DeleteMarkerReplication`.
    DeleteMarker,
    /// The rule lacks `DeleteReplication`.
    Deletion,
    /// The version is a replica itself.
    Replica,
    /// The version is copied, but not all grants of its ACL.
    Acl,
}

/// Divides the enabled rules among their destinations.
pub(crate) fn by_destination(
    configuration: &Configuration,
) -> Result<BTreeMap<Destination, RuleSet>, S3Error> {
    let mut rules: Vec<_> = configuration.rules.iter().collect();
    rules.sort_by_key(|rule| Reverse(rule.priority));
    let mut sets = BTreeMap::<_, RuleSet>::new();
    for rule in rules {
        let arn = &rule.destination.bucket;
        let destination = Destination::parse(arn).ok_or_else(|| {
            S3Error::invalid_argument("Bucket", arn, "Invalid bucket ARN")
                .hint("use arn:aws:s3:::BUCKET or arn:aws:s3:::REMOTE/BUCKET")
        })?;
        if rule.is_enabled {
            sets.entry(destination)
                .or_default()
                .0
                .rules
                .push(rule.clone());
        }
    }
    Ok(sets)
}

impl RuleSet {
    /// Returns the newest rules of a consumer.
    pub(crate) fn of(periods: &[ConsumerPeriod]) -> Result<Self, CopyError> {
        let stored = periods.last().and_then(|period| period.rules.as_deref());
        let parsed = parse_replication(stored.unwrap_or_default());
        parsed
            .map(Self)
            .map_err(|error| CopyError::Unavailable(format!("parse the stored rules: {error}")))
    }

    pub(crate) fn actor(&self) -> Option<Actor> {
        Actor::parse(&self.0.role)
    }

    pub(crate) fn set_actor(&mut self, actor: &Actor) {
        self.0.role = actor.encode();
    }

    pub(crate) fn encode(&self) -> Bytes {
        write_replication(&self.0).into()
    }

    pub(crate) fn iter(&self) -> std::slice::Iter<'_, Rule> {
        self.0.rules.iter()
    }

    /// Returns the rules that can decide about a version of this key, depending on its tags.
    pub(crate) fn of_key(&self, key: &str) -> Vec<&Rule> {
        let mut rules = Vec::new();
        for rule in self
            .iter()
            .filter(|rule| key.starts_with(rule.filter.prefix()))
        {
            rules.push(rule);
            if rule.filter.tags.is_empty() {
                break;
            }
        }
        rules
    }

    /// Returns the rule by which a version is copied, if it is. `object` is `None` for a delete marker.
    pub(crate) fn of_version(
        &self,
        key: &ObjectKey,
        object: Option<&ObjectVersion>,
    ) -> Result<&Rule, Omission> {
        let Some(object) = object else {
            let rule = self.of_key(key.as_str()).pop().ok_or(Omission::Filter)?;
            return rule
                .replicates_markers()
                .then_some(rule)
                .ok_or(Omission::DeleteMarker);
        };
        let rule = self
            .iter()
            .find(|rule| rule.filter.matches(key.as_str(), &object.settings.tags))
            .ok_or(Omission::Filter)?;
        match encryption_mode(object) {
            Some(EncryptionMode::Kms(_)) if rule.kms_objects != Some(true) => Err(Omission::SseKms),
            _ => Ok(rule),
        }
    }

    /// Returns the reason why the new version or the deletion of an entry is not even looked at.
    pub(crate) fn omission(&self, entry: &Entry, destination: &str) -> Option<Omission> {
        let (Payload::Change(change), None) = (&entry.payload, self.relevant(entry, destination))
        else {
            return None;
        };
        match change.kind {
            kind if kind != ChangeKind::Delete && !creates_version(kind) => None,
            _ if self.of_key(change.key.as_str()).is_empty() => Some(Omission::Filter),
            _ if change.is_replicated => Some(Omission::Replica),
            ChangeKind::DeleteMarker => Some(Omission::DeleteMarker),
            _ => Some(Omission::Deletion),
        }
    }

    /// Returns the change of an entry with the rules that may send it, unless none does.
    pub(crate) fn relevant<'a>(
        &self,
        entry: &'a Entry,
        destination: &str,
    ) -> Option<(&'a Change, Vec<&Rule>)> {
        let Payload::Change(change) = &entry.payload else {
            return None;
        };
        // A replicated deletion is passed on to the copies made here, which may have crossed it on the way. That
        // cannot loop, because deleting an absent version writes no entry.
        let has_copy = change
            .copies
            .iter()
            .any(|copy| copy.destination == destination);
        if change.is_replicated && !has_copy {
            return None;
        }
        let mut rules = self.of_key(change.key.as_str());
        let deletes = |rule: &&Rule| rule.version_deletions == Some(true);
        match change.kind {
            ChangeKind::Put
            | ChangeKind::Post
            | ChangeKind::Copy
            | ChangeKind::CompleteUpload
            | ChangeKind::PutAcl
            | ChangeKind::PutTags
            | ChangeKind::DeleteTags
            | ChangeKind::PutRetention
            | ChangeKind::PutLegalHold => {}
            ChangeKind::DeleteMarker => rules.retain(|rule| rule.replicates_markers()),
            // An entry has no tags, so a copy stays if any rule that may have selected it keeps copies.
            ChangeKind::Delete if change.etag.is_some() && !rules.iter().all(deletes) => {
                return None;
            }
            ChangeKind::Delete => rules.retain(deletes),
            ChangeKind::Expire
            | ChangeKind::ExpireMarker
            | ChangeKind::Transition(_)
            | ChangeKind::RestoreRequested
            | ChangeKind::RestoreCompleted { .. }
            | ChangeKind::RestoreExpired
            | ChangeKind::Get
            | ChangeKind::Head
            | ChangeKind::ReplicationFailed => return None,
        }
        (!rules.is_empty()).then_some((change, rules))
    }
}

pub(crate) const fn creates_version(kind: ChangeKind) -> bool {
    matches!(
        kind,
        ChangeKind::Put
            | ChangeKind::Post
            | ChangeKind::Copy
            | ChangeKind::CompleteUpload
            | ChangeKind::DeleteMarker
    )
}
