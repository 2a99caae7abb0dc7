//! Changes the storage class of versions, moves them to a cold tier and restores them.
//!
//! A version keeps its length wherever its bytes are, so no counter of the bucket changes.

use std::mem;

use cairn_types::archive::{Archive, RestoreState};
use cairn_types::id::{BucketId, Order, VersionId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{UploadKey, VersionTarget, extents};
use cairn_types::namespace::feed::ChangeKind;
use cairn_types::object::Content;
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;

use super::copies;
use super::schedule::{KeyChange, ScheduleEntry};
use crate::apply::context::CommandContext;
use crate::apply::feed::changes::{Cause, Recorder};
use crate::apply::limits::{self, BodyForm};
use crate::apply::{blob, upload};
use crate::error::Error;
use crate::record::blob::BlobReferrer;
use crate::record::object::{CurrentObjectRow, ObjectRow, VersionRow};
use crate::store::StoreError;
use crate::{key, query};

/// Starts a restore, or sets the end of a finished one. Returns the previous state.
pub(super) fn request_restore(
    context: &mut CommandContext<'_>,
    target: &VersionTarget,
    days: u32,
    until: Timestamp,
) -> Result<RestoreState, Error> {
    let bucket = target.bucket;
    let key = &target.key;
    context.writable_bucket(bucket)?;
    limits::require(days > 0, "a restore must last at least 1 day")?;
    let (order, row) = query::object::find(context.rows(), bucket, key, target.version)?;
    let before = row.restore_state().ok_or(Refusal::InvalidObjectState)?;
    let state = match before {
        RestoreState::NotRequested => RestoreState::Ongoing { days },
        RestoreState::Ongoing { .. } => return Ok(before),
        RestoreState::Restored { .. } => RestoreState::Restored { until },
    };
    let object = StoredObject {
        bucket,
        key,
        order,
        row,
    };
    object.set_restore_state(context, state, ChangeKind::RestoreRequested)?;
    // The bucket has the schedule enabled, because only a scheduled key can be archived.
    ScheduleEntry::read(context, bucket, key)?.make_due(context, KeyChange::Invalidating);
    Ok(before)
}

/// Version that is not a delete marker, as read by a command. The methods that return a `bool` report
/// whether their precondition held; otherwise they have no effect.
pub(super) struct StoredObject<'a> {
    bucket: BucketId,
    key: &'a ObjectKey,
    order: Order,
    row: ObjectRow,
}

impl<'a> StoredObject<'a> {
    pub(super) fn find(
        context: &CommandContext<'_>,
        bucket: BucketId,
        key: &'a ObjectKey,
        id: VersionId,
    ) -> Result<Option<Self>, StoreError> {
        let row = context.version(bucket, key, id)?;
        Ok(row.and_then(VersionRow::into_object).map(|row| Self {
            bucket,
            key,
            order: id.order(),
            row,
        }))
    }

    pub(super) fn part_count(&self) -> usize {
        match &self.row.content {
            Content::Parts { parts, .. } => parts.len(),
            Content::Inline(_) | Content::Extents(_) | Content::Archived => 0,
        }
    }

    /// Changes the class, also in the row that listings of objects read.
    pub(super) fn set_class(
        mut self,
        context: &mut CommandContext<'_>,
        class: StorageClass,
    ) -> Result<(), StoreError> {
        let before = mem::replace(&mut self.row.headers.storage_class, class);
        let key_row = context.get(&key::data::object_key(self.bucket, self.key))?;
        if key_row.is_some_and(|row| row.newest == self.order) {
            let current = key::data::current_object(self.bucket, self.key.as_str());
            context.put(current, &CurrentObjectRow::of(&self.row));
        }
        if before != class {
            return self.record_and_write(context, ChangeKind::Transition(class));
        }
        self.write(context);
        Ok(())
    }

    /// Replaces the bodies by a reserved copy, unless the version is archived already.
    pub(super) fn archive(
        mut self,
        context: &mut CommandContext<'_>,
        class: StorageClass,
        copy: u128,
        digest: [u8; 32],
    ) -> Result<bool, StoreError> {
        if self.row.archive.is_some() {
            return Ok(false);
        }
        let Some(copy) = copies::add_reference(context, copy)? else {
            return Ok(false);
        };
        self.row.archive = Some(Box::new(Archive {
            copy,
            digest,
            restore: RestoreState::NotRequested,
        }));
        self.free_bodies(context)?;
        self.set_class(context, class)?;
        Ok(true)
    }

    /// Makes `attempt` the only one that may continue an ongoing restore.
    pub(super) fn begin_restore(mut self, context: &mut CommandContext<'_>, attempt: u64) -> bool {
        let is_ongoing = matches!(self.row.restore_state(), Some(RestoreState::Ongoing { .. }));
        if !is_ongoing || attempt == 0 {
            return false;
        }
        self.row.restore_attempt = attempt;
        self.write(context);
        true
    }

    /// Stores the body of the version, or of its part `number`, and frees the previous content of that body.
    pub(super) fn restore_body(
        mut self,
        context: &mut CommandContext<'_>,
        attempt: u64,
        number: u16,
        body: &Content,
    ) -> Result<(), Error> {
        if !self.is_latest_attempt(attempt) {
            return Err(Refusal::InvalidObjectState.into());
        }
        let form = BodyForm::of(&self.row.headers, context.apply_version());
        let no_such_part = || limits::malformed("the version has no part with this number");
        let (referrer, replaced) = if let Some(upload) = self.upload() {
            let row_key = key::data::part(&upload, number);
            let mut part = context.get(&row_key)?.ok_or_else(no_such_part)?;
            limits::check_content(part.len, body, form)?;
            let replaced = mem::replace(&mut part.content, body.clone());
            context.put(row_key, &part);
            (BlobReferrer::Part { upload, number }, replaced)
        } else if number == 0 {
            limits::check_content(self.row.len, body, form)?;
            let referrer = self.referrer();
            let replaced = mem::replace(&mut self.row.content, body.clone());
            self.write(context);
            (referrer, replaced)
        } else {
            return Err(no_such_part().into());
        };
        // A repetition must succeed, because the caller removes the shards of blobs that are refused.
        if replaced != *body {
            blob::check_new(context, extents(body))?;
            blob::free_replaced(context, &referrer, extents(&replaced))?;
            blob::add_references(context, &referrer, extents(body))?;
        }
        Ok(())
    }

    /// Makes the version readable, if `attempt` is the latest one and all bodies are back.
    pub(super) fn finish_restore(
        self,
        context: &mut CommandContext<'_>,
        attempt: u64,
        until: Timestamp,
    ) -> Result<bool, StoreError> {
        let is_finished = self.is_latest_attempt(attempt) && self.has_all_bodies(context)?;
        if is_finished {
            let kind = ChangeKind::RestoreCompleted {
                class: self.row.headers.storage_class,
                expires: until,
            };
            self.set_restore_state(context, RestoreState::Restored { until }, kind)?;
        }
        Ok(is_finished)
    }

    /// Frees the bodies of a restored version whose temporary copy has expired.
    pub(super) fn end_restore(
        mut self,
        context: &mut CommandContext<'_>,
    ) -> Result<bool, StoreError> {
        match self.row.restore_state() {
            Some(RestoreState::Restored { until }) if until <= context.clock() => {
                self.free_bodies(context)?;
                self.set_restore_state(
                    context,
                    RestoreState::NotRequested,
                    ChangeKind::RestoreExpired,
                )?;
                Ok(true)
            }
            Some(_) | None => Ok(false),
        }
    }

    fn referrer(&self) -> BlobReferrer {
        BlobReferrer::Version {
            bucket: self.bucket,
            key: self.key.clone(),
            order: self.order,
        }
    }

    fn is_latest_attempt(&self, attempt: u64) -> bool {
        attempt != 0 && attempt == self.row.restore_attempt
    }

    /// Returns the upload under which the parts are stored; `None` if the version has no parts.
    fn upload(&self) -> Option<UploadKey> {
        let Content::Parts { upload, .. } = self.row.content else {
            return None;
        };
        Some(UploadKey {
            bucket: self.bucket,
            key: self.key.clone(),
            upload,
        })
    }

    fn has_all_bodies(&self, context: &CommandContext<'_>) -> Result<bool, StoreError> {
        let Some(upload) = self.upload() else {
            return Ok(self.row.content != Content::Archived);
        };
        let parts = upload::stored_parts(context, &upload, self.part_count())?;
        Ok(parts
            .iter()
            .all(|part| part.row.content != Content::Archived))
    }

    /// Marks all bodies as archived and frees their blobs. The caller writes the version's row.
    fn free_bodies(&mut self, context: &mut CommandContext<'_>) -> Result<(), StoreError> {
        let Some(upload) = self.upload() else {
            let body = mem::replace(&mut self.row.content, Content::Archived);
            return blob::free_replaced(context, &self.referrer(), extents(&body));
        };
        for mut part in upload::stored_parts(context, &upload, self.part_count())? {
            let body = mem::replace(&mut part.row.content, Content::Archived);
            let referrer = BlobReferrer::part(&upload, part.number);
            blob::free_replaced(context, &referrer, extents(&body))?;
            context.put(key::data::part(&upload, part.number), &part.row);
        }
        Ok(())
    }

    /// Changes the state of an archived version, which ends any attempt to restore it.
    fn set_restore_state(
        mut self,
        context: &mut CommandContext<'_>,
        state: RestoreState,
        kind: ChangeKind,
    ) -> Result<(), StoreError> {
        if let Some(archive) = &mut self.row.archive {
            archive.restore = state;
        }
        self.row.restore_attempt = 0;
        self.record_and_write(context, kind)
    }

    fn record_and_write(
        self,
        context: &mut CommandContext<'_>,
        kind: ChangeKind,
    ) -> Result<(), StoreError> {
        let bucket = self.bucket;
        let key = self.key;
        let order = self.order;
        let mut version = VersionRow::Object(self.row);
        if let Some(row) = context.get(&key::data::bucket(bucket))? {
            let recorder = Recorder::new(bucket, &row, Cause::Lifecycle);
            recorder.record(context, kind, key, order, &mut version)?;
        }
        context.put(key::data::version(bucket, key, order), &version);
        Ok(())
    }

    fn write(self, context: &mut CommandContext<'_>) {
        let row_key = key::data::version(self.bucket, self.key, self.order);
        context.put(row_key, &VersionRow::Object(self.row));
    }
}
