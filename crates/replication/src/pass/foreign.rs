//! Creation of versions at a destination that assigns its own ids.
//!
//! The id of a copy is stored before the key's next version is sent. So only the destination's newest version of
//! a key can be one whose response was lost.

use cairn_s3::replication::Rule;
use cairn_s3_client::{Marker, Version as RemoteVersion};
use cairn_types::id::VersionId;
use cairn_types::name::ObjectKey;
use cairn_types::object::ObjectVersion;
use cairn_types::replication::CopyState;

use super::Pass;
use crate::error::CopyError;
use crate::headers;
use crate::source::Version;

impl Pass {
    /// Creates the copy unless an earlier attempt has done so, and returns its id.
    pub(super) async fn create_foreign(
        &self,
        version: &Version,
        rule: &Rule,
    ) -> Result<Option<String>, CopyError> {
        if version
            .object
            .as_deref()
            .and_then(headers::sealed)
            .is_some()
        {
            let reason = "only another Cairn can take a version with SSE-C without its key";
            return Err(CopyError::Refused(reason.to_owned()));
        }
        if let Some(newest) = self.newest(&version.key).await? {
            match self.original_id(version, &newest).await? {
                Some(id) if id.with_foreign(version.id.foreign()) == version.id => {
                    return usable(version, Some(&newest.id));
                }
                Some(id) if id.order() > version.id.order() => {
                    if self.link.has_copy_without_id(version) {
                        return Ok(None);
                    }
                    let reason =
                        "the destination has a newer version, and cannot insert this one below it";
                    return Err(CopyError::Refused(reason.to_owned()));
                }
                _ => {}
            }
        }
        let response = self.create(version, rule).await?;
        usable(version, headers::text(&response, "x-amz-version-id"))
    }

    async fn newest(&self, key: &ObjectKey) -> Result<Option<RemoteVersion>, CopyError> {
        let page = self.link.list(key.as_str(), &Marker::default(), 1).await?;
        Ok(page
            .versions
            .into_iter()
            .find(|listed| listed.key == key.as_str() && listed.is_latest))
    }

    /// Returns the id of the source version of which `newest` is a copy.
    async fn original_id(
        &self,
        sending: &Version,
        newest: &RemoteVersion,
    ) -> Result<Option<VersionId>, CopyError> {
        if newest.len.is_some() {
            let found = self
                .link
                .head(&sending.key, &newest.id, None)
                .await?
                .unwrap_or_default();
            return Ok(headers::text(&found, headers::SOURCE_VERSION)
                .and_then(|id| VersionId::parse(id).ok()));
        }
        // A delete marker has no metadata. One that belongs to no version serves as the copy of any marker.
        let original = self.link.original(&sending.key, &newest.id).await?;
        let unclaimed = (sending.object.is_none() && newest.id != "null").then_some(sending.id);
        Ok(original.map(|original| original.version).or(unclaimed))
    }
}

/// Returns the id of a new copy, unless a later request could address another version with it.
///
/// Some servers store no delete marker for an absent key, and MinIO keeps no versions of folders. Such copies have
/// no id.
fn usable(version: &Version, id: Option<&str>) -> Result<Option<String>, CopyError> {
    let id = id.filter(|id| *id != "null" && (1..=CopyState::MAX_TEXT_LEN).contains(&id.len()));
    let needs_id = |object: &ObjectVersion| object.len > 0 || !object.key.as_str().ends_with('/');
    if id.is_none() && version.object.as_deref().is_some_and(needs_id) {
        return Err(CopyError::Refused(
            "the destination has returned no version id".to_owned(),
        ));
    }
    Ok(id.map(str::to_owned))
}
