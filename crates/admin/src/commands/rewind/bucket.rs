//! Access to the bucket of a rewind.

use cairn_access_admin::buckets::BucketAdmin;
use cairn_cluster_client::settings::BucketWithSettings;
use cairn_policy::ownership::Ownership;
use cairn_s3::xml::ownership_controls::parse_ownership_controls;
use cairn_s3_client::{Listing, ListingKind, Marker, Object, Request};
use cairn_types::name::BucketName;
use cairn_types::settings::DocumentKind;
use cairn_types::version::Versioning;

use super::caller::Caller;
use super::error::RewindError;

/// Bucket with versioning enabled, as one caller reaches it.
pub(super) struct Bucket<'a> {
    pub(super) caller: &'a Caller,
    pub(super) name: BucketName,
    /// Canonical id of the bucket's owner; `None` if ACLs are disabled.
    pub(super) acl_owner: Option<String>,
    pub(super) has_default_encryption: bool,
    records: &'a BucketAdmin,
}

impl<'a> Bucket<'a> {
    pub(super) async fn open(
        records: &'a BucketAdmin,
        caller: &'a Caller,
        name: BucketName,
        prefix: &str,
    ) -> Result<Self, RewindError> {
        let mut bucket = Self {
            caller,
            name,
            acl_owner: None,
            has_default_encryption: false,
            records,
        };
        // Authorizes the caller before an error can reveal a setting.
        let listing = Listing {
            limit: Some(1),
            ..bucket.versions(prefix)
        };
        caller
            .call(caller.client.list(&listing, &Marker::default()))
            .await?;
        let record = bucket.check_versioning().await?;
        let controls = record
            .settings
            .documents
            .get(&DocumentKind::OwnershipControls);
        let ownership =
            controls.and_then(|controls| parse_ownership_controls(controls.text()).ok());
        bucket.acl_owner = ownership
            .is_none_or(Ownership::has_acls)
            .then(|| record.bucket.owner.clone());
        bucket.has_default_encryption = record
            .settings
            .documents
            .contains_key(&DocumentKind::Encryption);
        Ok(bucket)
    }

    /// Returns the current settings. Fails if a write would replace a version.
    pub(super) async fn check_versioning(&self) -> Result<BucketWithSettings, RewindError> {
        let record = self.records.require(&self.name).await;
        // The cause may name nodes, and the caller need not be an operator.
        let record =
            record.map_err(|_| RewindError::unavailable("the bucket's settings cannot be read"))?;
        match record.settings.versioning {
            Some(Versioning::Enabled) => Ok(record),
            Some(Versioning::Suspended) => Err(RewindError::refused(
                "versioning is suspended, so restoring would overwrite versions: enable it first",
            )),
            None => Err(RewindError::refused(
                "the bucket has never had versioning, so it has no earlier versions",
            )),
        }
    }

    pub(super) fn versions<'b>(&'b self, prefix: &'b str) -> Listing<'b> {
        Listing {
            prefix: Some(prefix),
            ..Listing::new(self.name.as_str(), ListingKind::Versions)
        }
    }

    pub(super) fn object<'b>(&'b self, key: &'b str) -> Object<'b> {
        Object::new(self.name.as_str(), key)
    }

    /// Sends a request of which only the success matters.
    pub(super) async fn send(&self, request: Request) -> Result<(), RewindError> {
        let caller = self.caller;
        caller.call(caller.client.send(request)).await.map(drop)
    }
}
