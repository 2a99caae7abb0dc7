//! Properties that a rewind restores, and the comparison of two versions.

use std::collections::BTreeSet;

use cairn_s3_client::{Acl, Grant, Head, Object, Properties, Tags, Version};
use http::StatusCode;

use super::bucket::Bucket;
use super::error::RewindError;
use super::key_states::KeyStates;

/// Version with its properties, as far as the caller may read them.
pub(super) struct Description<'a> {
    pub(super) version: &'a Version,
    pub(super) object: Object<'a>,
    head: Head,
    /// Sorted by key.
    tags: Tags,
    /// ACL that gives a new object the same grants.
    acl: Acl,
}

impl<'a> Description<'a> {
    pub(super) async fn read(
        bucket: &'a Bucket<'_>,
        version: &'a Version,
    ) -> Result<Self, RewindError> {
        let caller = bucket.caller;
        let object = bucket.object(&version.key).version(Some(&version.id));
        let head = caller.call(caller.client.head(object)).await;
        let head = head.map_err(explain_head)?;
        let mut tags = Tags::new();
        if head.has_tags() {
            tags = caller.call(caller.client.tags(object)).await?;
            tags.sort();
        }
        let acl = match &bucket.acl_owner {
            Some(owner) => read_acl(bucket, owner, object).await?,
            None => Acl::Private,
        };
        Ok(Self {
            version,
            object,
            head,
            tags,
            acl,
        })
    }

    /// Returns the properties that a copy of the version gets.
    pub(super) fn properties(&self) -> Properties {
        let mut properties = Properties::of(&self.head);
        properties.tags.clone_from(&self.tags);
        properties.acl.clone_from(&self.acl);
        // Of the encryption, only the form and the KMS key are restored.
        properties.storage.has_bucket_key = None;
        if self.head.has_retrieval() {
            // The copy of a retrieved version must stay readable.
            properties.storage.class = None;
        }
        properties
    }

    /// Whether the key's current version is equal to a copy of this one. Storage classes are not compared, because
    /// lifecycle rules change them.
    pub(super) async fn is_current(
        &self,
        bucket: &Bucket<'_>,
        key_states: &KeyStates,
    ) -> Result<bool, RewindError> {
        let Some(current) = key_states
            .current
            .as_ref()
            .filter(|current| current.len == self.version.len)
        else {
            return Ok(false);
        };
        let current = match Description::read(bucket, current).await {
            Err(error) if error.status.is_client_error() => return Ok(false),
            result => result?,
        };
        let storage = self.head.storage();
        let current_kms_key = current.head.storage().kms_key;
        // With SSE-KMS, each copy has another ETag.
        let has_same_content = current.version.etag == self.version.etag
            || current_kms_key.is_some()
                && self.head.checksum().is_some()
                && current.head.checksum() == self.head.checksum();
        // The copy of a version that names no encryption gets the bucket's default.
        let has_same_key = storage.encryption.is_none() && bucket.has_default_encryption
            || current_kms_key == storage.kms_key;
        Ok(has_same_content
            && has_same_key
            && current.head.metadata() == self.head.metadata()
            && current.tags == self.tags
            && current.acl == self.acl)
    }

    /// Fails if the version is archived or its KMS key is unusable, which only a read reveals.
    pub(super) async fn check_readable(&self, bucket: &Bucket<'_>) -> Result<(), RewindError> {
        let storage = self.head.storage();
        if self.head.size() > 0 && (storage.class.is_some() || storage.kms_key.is_some()) {
            bucket.send(self.object.probe()).await?;
        }
        Ok(())
    }
}

/// Returns the grants of a version and full control for the caller, who will own the copy. The ACL is private if
/// nobody else has a grant, or if the caller may not read the grants.
async fn read_acl(
    bucket: &Bucket<'_>,
    bucket_owner: &str,
    version: Object<'_>,
) -> Result<Acl, RewindError> {
    let caller = bucket.caller;
    let mut grants = match caller.call(caller.client.grants(version)).await {
        Err(error) if error.status == StatusCode::FORBIDDEN => return Ok(Acl::Private),
        result => result?,
    };
    grants.insert(Grant::full_control(&caller.id));
    let of_both_owners =
        BTreeSet::from([caller.id.as_str(), bucket_owner].map(Grant::full_control));
    Ok(if grants.len() == 1 {
        Acl::Private
    } else if grants == of_both_owners {
        Acl::BucketOwnerFullControl
    } else {
        Acl::Grants(grants)
    })
}

/// Adds the message that the response to a HEAD request lacks.
fn explain_head(error: RewindError) -> RewindError {
    RewindError::refused(match error.status {
        StatusCode::BAD_REQUEST => {
            "the earlier version is encrypted with a client's key (SSE-C): copy it with that key"
        }
        StatusCode::FORBIDDEN => {
            "reading the earlier version is denied: it needs s3:GetObjectVersion"
        }
        StatusCode::NOT_FOUND => "the earlier version has just been removed",
        _ => return error,
    })
}
