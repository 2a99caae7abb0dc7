//! Expires versions and delete markers.

use cairn_types::id::VersionId;
use cairn_types::name::ObjectKey;
use cairn_types::version::{NamedVersion, Versioning};

use crate::apply::context::CommandContext;
use crate::apply::feed::changes::Recorder;
use crate::apply::key_versions::KeyVersions;
use crate::record::object::VersionRow;
use crate::store::StoreError;

/// Key with versions to expire. Each method returns whether its precondition held; otherwise it has no effect.
#[derive(Clone, Copy)]
pub(super) struct ExpiringKey<'a> {
    pub(super) recorder: Recorder,
    /// Setting of the bucket.
    pub(super) versioning: Option<Versioning>,
    pub(super) key: &'a ObjectKey,
}

impl ExpiringKey<'_> {
    /// Deletes the key if `id` is its current object. `index` is the action's position in the command.
    ///
    /// No lock is checked: a bucket with object lock has versioning enabled, so it only gets a delete marker.
    pub(super) fn expire_current(
        self,
        context: &mut CommandContext<'_>,
        id: VersionId,
        index: u32,
    ) -> Result<bool, StoreError> {
        let versions = KeyVersions::read(context, self.recorder, self.versioning, self.key)?;
        let row = context.version(self.recorder.bucket, self.key, id)?;
        if versions.newest_order() != id.order() || !matches!(row, Some(VersionRow::Object(_))) {
            return Ok(false);
        }
        match self.versioning {
            Some(_) => versions.add_delete_marker(context, index, None)?,
            None => versions.remove_unversioned(context)?,
        };
        Ok(true)
    }

    /// Removes a version or delete marker that is neither the newest one nor locked.
    pub(super) fn remove_noncurrent(
        self,
        context: &mut CommandContext<'_>,
        id: VersionId,
    ) -> Result<bool, StoreError> {
        let versions = KeyVersions::read(context, self.recorder, self.versioning, self.key)?;
        let Some(row) = context.version(self.recorder.bucket, self.key, id)? else {
            return Ok(false);
        };
        if context.is_locked(&row, false)? || versions.newest_order() == id.order() {
            return Ok(false);
        }
        versions.remove_version(context, NamedVersion::Id(id))?;
        Ok(true)
    }

    /// Removes a delete marker that is the key's only version.
    pub(super) fn remove_marker(
        self,
        context: &mut CommandContext<'_>,
        id: VersionId,
    ) -> Result<bool, StoreError> {
        let versions = KeyVersions::read(context, self.recorder, self.versioning, self.key)?;
        let row = context.version(self.recorder.bucket, self.key, id)?;
        let is_expired = matches!(row, Some(VersionRow::DeleteMarker(_)))
            && versions.newest_order() == id.order()
            && versions.next_older(context, id.order())?.is_none();
        if is_expired {
            versions.remove_version(context, NamedVersion::Id(id))?;
        }
        Ok(is_expired)
    }
}
