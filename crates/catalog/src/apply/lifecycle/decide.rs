//! Applies the decisions of the lifecycle worker.

use cairn_types::id::{BucketId, UploadId, VersionId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{KeyAction, KeyDecision, UploadKey};
use cairn_types::version::Versioning;

use super::archive::StoredObject;
use super::expire::ExpiringKey;
use super::schedule::{self, ScheduleEntry};
use crate::apply::context::CommandContext;
use crate::apply::feed::changes::{Cause, Recorder};
use crate::apply::{limits, upload};
use crate::error::Error;
use crate::store::StoreError;

/// Number of visited parts after which a command skips the actions that would visit more. Their keys stay
/// due. Without this limit, a thousand actions on ten thousand parts each would block the group.
const MAX_VISITED_PARTS: usize = 10_000;

/// Applies decisions for the keys of one bucket, and returns for each action whether it was applied.
pub(super) fn apply_all(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    decisions: &[KeyDecision],
) -> Result<Vec<bool>, Error> {
    let row = context.bucket(bucket)?;
    limits::check_item_count(decisions.len())?;
    let action_count: usize = decisions.iter().map(|one| one.actions.len()).sum();
    let reason = "a request can have at most 1000 actions";
    limits::require(action_count <= limits::MAX_ITEMS, reason)?;
    let mut batch = DecisionBatch {
        bucket,
        recorder: Recorder::new(bucket, &row, Cause::Lifecycle),
        versioning: row.versioning,
        visited_parts: 0,
        applied: Vec::with_capacity(action_count),
    };
    for decision in decisions {
        batch.apply_decision(context, decision)?;
    }
    schedule::advance_start(context)?;
    Ok(batch.applied)
}

/// Progress through the decisions of one command.
struct DecisionBatch {
    bucket: BucketId,
    recorder: Recorder,
    versioning: Option<Versioning>,
    visited_parts: usize,
    /// Whether each action so far was applied.
    applied: Vec<bool>,
}

impl DecisionBatch {
    fn apply_decision(
        &mut self,
        context: &mut CommandContext<'_>,
        decision: &KeyDecision,
    ) -> Result<(), StoreError> {
        let entry = ScheduleEntry::read(context, self.bucket, &decision.key)?;
        let is_valid = entry.accepts_actions(decision.stamp);
        let mut are_all_applied = true;
        for action in &decision.actions {
            let is_applied = is_valid && self.apply_action(context, &decision.key, action)?;
            self.applied.push(is_applied);
            are_all_applied &= is_applied;
        }
        if !decision.actions.is_empty() && entry.is_key_empty(context)? {
            entry.remove(context);
        } else if are_all_applied && entry.is_unchanged_since(decision.stamp) {
            match decision.next {
                Some(next) => entry.postpone(context, next),
                None => entry.remove(context),
            }
        } else {
            // The key needs another evaluation, after the keys that are due already.
            let now = context.clock();
            entry.postpone(context, now);
        }
        Ok(())
    }

    /// Applies an action if its precondition holds, and returns whether it did.
    fn apply_action(
        &mut self,
        context: &mut CommandContext<'_>,
        key: &ObjectKey,
        action: &KeyAction,
    ) -> Result<bool, StoreError> {
        let bucket = self.bucket;
        let expiring = ExpiringKey {
            recorder: self.recorder,
            versioning: self.versioning,
            key,
        };
        match *action {
            KeyAction::ExpireCurrent(version) => {
                let index = u32::try_from(self.applied.len()).expect("at most 1000 actions");
                expiring.expire_current(context, version, index)
            }
            KeyAction::RemoveNoncurrent(version) => expiring.remove_noncurrent(context, version),
            KeyAction::RemoveExpiredMarker(version) => expiring.remove_marker(context, version),
            KeyAction::AbortUpload(upload) => self.abort_upload(context, key, upload),
            KeyAction::SetClass { version, class } => {
                let Some(object) = StoredObject::find(context, bucket, key, version)? else {
                    return Ok(false);
                };
                object.set_class(context, class).map(|()| true)
            }
            KeyAction::Archive {
                version,
                class,
                copy,
                digest,
            } => {
                let object = self.find_within_limit(context, key, version)?;
                object.map_or(Ok(false), |object| {
                    object.archive(context, class, copy, digest)
                })
            }
            KeyAction::BeginRestore { version, attempt } => {
                let object = StoredObject::find(context, bucket, key, version)?;
                Ok(object.is_some_and(|object| object.begin_restore(context, attempt)))
            }
            KeyAction::FinishRestore {
                version,
                attempt,
                until,
            } => {
                let object = self.find_within_limit(context, key, version)?;
                object.map_or(Ok(false), |object| {
                    object.finish_restore(context, attempt, until)
                })
            }
            KeyAction::EndRestore(version) => {
                let object = self.find_within_limit(context, key, version)?;
                object.map_or(Ok(false), |object| object.end_restore(context))
            }
        }
    }

    fn abort_upload(
        &mut self,
        context: &mut CommandContext<'_>,
        key: &ObjectKey,
        upload: UploadId,
    ) -> Result<bool, StoreError> {
        let upload = UploadKey {
            bucket: self.bucket,
            key: key.clone(),
            upload,
        };
        match upload::find_open(context, &upload)? {
            Some(info) if self.visited_parts < MAX_VISITED_PARTS => {
                self.visited_parts += upload::remove_with_parts(context, &upload, &info)?;
                Ok(true)
            }
            Some(_) | None => Ok(false),
        }
    }

    /// Returns an object and counts its parts as visited. Returns `None` if the object does not exist, or if
    /// the command has visited too many parts.
    fn find_within_limit<'k>(
        &mut self,
        context: &CommandContext<'_>,
        key: &'k ObjectKey,
        version: VersionId,
    ) -> Result<Option<StoredObject<'k>>, StoreError> {
        if self.visited_parts >= MAX_VISITED_PARTS {
            return Ok(None);
        }
        let object = StoredObject::find(context, self.bucket, key, version)?;
        self.visited_parts += object.as_ref().map_or(0, StoredObject::part_count);
        Ok(object)
    }
}
