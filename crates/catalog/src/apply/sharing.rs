//! Copies by reference and renames.
//!
//! A copy has rows of its own, also for its parts, and shares only blobs. The extents are read from the source's
//! rows in the same command, so no deletion or replacement can come in between.

mod part;
pub(super) mod slice;

use cairn_types::id::{BucketId, UploadId, VersionId};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::{
    Committed, MAX_SHARERS, Rename, RenameTarget, SharedCopy, SharingMutation, UploadKey, extents,
};
use cairn_types::namespace::{DataReply, Refusal};
use cairn_types::object::Content;
use cairn_types::settings::ObjectSettings;

use super::context::CommandContext;
use super::feed::changes::{Cause, Recorder};
use super::key_versions::{self, KeyVersions};
use super::lifecycle::schedule;
use super::quota::QuotaCheck;
use super::{blob, import, limits, object, object_settings, order, repair, request, upload};
use crate::error::Error;
use crate::key;
use crate::record::blob::BlobReferrer;
use crate::record::bucket::BucketRow;
use crate::record::object::{ObjectRow, VersionRow};
use crate::record::upload::UploadRow;
use crate::store::StoreError;

pub(super) fn change(
    context: &mut CommandContext<'_>,
    mutation: &SharingMutation,
) -> Result<DataReply, Error> {
    match mutation {
        SharingMutation::Copy(bucket, copy) => {
            copy_object(context, *bucket, copy).map(DataReply::Committed)
        }
        SharingMutation::CopyPart(shared) => part::copy(context, shared),
        SharingMutation::HoldSource(hold) => slice::hold(context, hold),
        SharingMutation::PutSlice(slice) => slice::put(context, slice),
        SharingMutation::Rename(bucket, rename) => {
            if let Some(token) = rename.token
                && let Some(reply) = request::find_token(context, token)?
            {
                return Ok(reply);
            }
            let reply = DataReply::Committed(rename_object(context, *bucket, rename)?);
            if let Some(token) = rename.token {
                request::remember_token(context, token, &reply)?;
            }
            Ok(reply)
        }
        SharingMutation::Replace { old, new, sharers } => {
            repair::replace(context, *old, new, Some(*sharers))
        }
    }
}

fn copy_object(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    copy: &SharedCopy,
) -> Result<Committed, Error> {
    let row = context.writable_bucket(bucket)?;
    limits::check_headers(&copy.headers)?;
    limits::check_tags(&copy.settings.tags)?;
    object_settings::check_initial_lock(&row, &copy.settings.lock)?;
    let link = Link::new(context, bucket, &row, &copy.from, &copy.to)?;
    link.versions.check_condition(&copy.condition)?;
    link.versions
        .check_announced_id(context, copy.announced_id)?;
    let source = find(context, bucket, &copy.from, copy.source)?.filter(|source| {
        source.archive.is_none()
            && source.headers.storage_class == copy.headers.storage_class
            && source.headers.encryption.is_some() == copy.headers.encryption.is_some()
            && copy.settings.replication.is_none()
    });
    let object = ObjectRow {
        last_modified: context.date(),
        headers: copy.headers.clone(),
        settings: ObjectSettings {
            lock: object_settings::initial_lock(row.lock, &copy.settings, context.date()),
            ..copy.settings.clone()
        },
        announced_id: copy.announced_id,
        ..source.ok_or(Refusal::NotShareable)?
    };
    let quota = QuotaCheck::begin(context, bucket, row.quota)?;
    let committed = link.add(context, object, MAX_SHARERS)?;
    quota.finish(context)?;
    Ok(committed)
}

/// Copies by reference and deletes the source. That raises no counter, so the quota needs no check.
fn rename_object(
    context: &mut CommandContext<'_>,
    bucket: BucketId,
    rename: &Rename,
) -> Result<Committed, Error> {
    let row = context.writable_bucket(bucket)?;
    if row.versioning.is_some() {
        return Err(Refusal::InvalidBucketState.into());
    }
    let is_expected = match rename.target {
        RenameTarget::Any => true,
        RenameTarget::Absent => context
            .get(&key::data::object_key(bucket, &rename.to))?
            .is_none(),
        RenameTarget::Is(id) => find(context, bucket, &rename.to, id)?.is_some(),
    };
    let id = rename.source.filter(|_| is_expected);
    let id = id.ok_or(Refusal::PreconditionFailed)?;
    let mut source = find(context, bucket, &rename.from, id)?.ok_or(Refusal::PreconditionFailed)?;
    if rename.from == rename.to {
        return Ok(key_versions::committed_object(id.order(), &source));
    }
    if source.archive.is_some() {
        return Err(Refusal::InvalidObjectState.into());
    }
    if let (Some(encryption), Some(sealed)) = (&mut source.headers.encryption, &rename.sealed_key) {
        limits::check_sealed_key(sealed)?;
        encryption.sealed_key = sealed.clone();
    }
    // The identity of an imported version belongs to its old key.
    source.settings.replication = None;
    let link = Link::new(context, bucket, &row, &rename.from, &rename.to)?;
    let committed = link.add(context, source.clone(), MAX_SHARERS + 1)?;
    // Parts that were left to the cleanup would keep their blobs above the limit.
    if let Content::Parts { upload, parts, .. } = &source.content {
        let old = upload_key(bucket, &rename.from, *upload);
        for part in upload::stored_parts(context, &old, parts.len())? {
            upload::remove_part(context, &old, &part)?;
        }
    }
    object::delete(
        context,
        bucket,
        &[rename.from.clone().into()],
        Cause::Request,
    )?;
    Ok(committed)
}

/// Addition of a version to the key `to`, with the blobs of a version of `from`.
struct Link<'a> {
    bucket: BucketId,
    row: &'a BucketRow,
    from: &'a ObjectKey,
    to: &'a ObjectKey,
    versions: KeyVersions<'a>,
}

impl<'a> Link<'a> {
    fn new(
        context: &CommandContext<'_>,
        bucket: BucketId,
        row: &'a BucketRow,
        from: &'a ObjectKey,
        to: &'a ObjectKey,
    ) -> Result<Self, Error> {
        import::check_writer(context, bucket, row, to, Cause::Request)?;
        let recorder = Recorder::of_copy(bucket, row);
        let versions = KeyVersions::read(context, recorder, row.versioning, to)?;
        Ok(Self {
            bucket,
            row,
            from,
            to,
            versions,
        })
    }

    /// Adds `object`, which has the content of the source and no replication state, under a new id. `limit` is the
    /// maximum number of referrers of a blob.
    fn add(
        self,
        context: &mut CommandContext<'_>,
        mut object: ObjectRow,
        limit: usize,
    ) -> Result<Committed, Error> {
        let bucket = self.bucket;
        object.random = key_versions::version_random(context, 0);
        object.is_null = self.versions.creates_null_version();
        // References come before the version, which may replace the source and would then free the blobs.
        let mut range = context.range(bucket)?;
        let order = order::next(context, &mut range, self.versions.newest_order());
        if let Content::Parts { upload, parts, .. } = &mut object.content {
            let old = upload_key(bucket, self.from, *upload);
            *upload = UploadId::new(context.random());
            let new = upload_key(bucket, self.to, *upload);
            let is_unused = context.get(&key::data::upload(&new))?.is_none();
            limits::require(is_unused, "an upload with this id exists already")?;
            for span in &*parts {
                let part = context.get(&key::data::part(&old, span.number))?;
                let part = part.ok_or(Refusal::NotShareable)?;
                let referrer = BlobReferrer::part(&new, span.number);
                blob::share(context, &referrer, extents(&part.content), limit)?;
                context.put(key::data::part(&new, span.number), &part);
            }
            context.put(key::data::upload(&new), &UploadRow::Completed { order });
        } else {
            let key = self.to.clone();
            let referrer = BlobReferrer::Version { bucket, key, order };
            blob::share(context, &referrer, extents(&object.content), limit)?;
        }
        let class = object.headers.storage_class;
        let change = self.versions.change_by_new_version();
        let committed = self.versions.add_object(context, object)?;
        let is_referrer = committed.version.order() == order;
        limits::require(is_referrer, "a copy must get the next order")?;
        schedule::record_new_object(context, bucket, self.row, self.to, class, change)?;
        Ok(committed)
    }
}

fn find(
    context: &CommandContext<'_>,
    bucket: BucketId,
    key: &ObjectKey,
    id: VersionId,
) -> Result<Option<ObjectRow>, StoreError> {
    let row = context.version(bucket, key, id)?;
    Ok(row.and_then(VersionRow::into_object))
}

fn upload_key(bucket: BucketId, key: &ObjectKey, upload: UploadId) -> UploadKey {
    UploadKey {
        bucket,
        key: key.clone(),
        upload,
    }
}
