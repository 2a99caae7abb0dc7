//! Access to the bucket of a rewind.

use std::time::Duration;

use bytes::Bytes;
use cairn_client::settings::BucketWithSettings;
use cairn_policy::ownership::Ownership;
use cairn_s3::xml::ownership_controls::parse_ownership_controls;
use cairn_types::name::BucketName;
use cairn_types::settings::DocumentKind;
use cairn_types::version::Versioning;
use http::{Method, Response};

use super::requests::{Caller, RewindError, S3Call, document};
use crate::buckets::BucketAdmin;

/// Pause before a request that has met a rate limit is sent again.
const THROTTLE_INTERVAL: Duration = Duration::from_millis(500);

/// Maximum number of such pauses for one request. A whole batch gets through at one request per second.
const THROTTLE_PAUSES_MAX: usize = 400;

/// Bucket with versioning enabled, as one caller reaches it.
pub(super) struct Bucket<'a> {
    pub(super) caller: &'a dyn Caller,
    pub(super) name: BucketName,
    /// Canonical id of the bucket's owner; `None` if ACLs are disabled.
    pub(super) acl_owner: Option<String>,
    pub(super) has_default_encryption: bool,
    records: &'a BucketAdmin,
}

impl<'a> Bucket<'a> {
    pub(super) async fn open(
        records: &'a BucketAdmin,
        caller: &'a dyn Caller,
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
        bucket
            .send(bucket.versions(prefix).query("max-keys", 1))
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

    pub(super) fn versions(&self, prefix: &str) -> S3Call {
        let call = S3Call {
            path: self.name.to_string(),
            ..S3Call::default()
        };
        call.query("versions", "")
            .query("prefix", prefix)
            .query("encoding-type", "url")
    }

    pub(super) fn object(&self, method: Method, key: &str) -> S3Call {
        S3Call {
            method,
            path: format!("{}/{key}", self.name),
            ..S3Call::default()
        }
    }

    /// Sends a request, and waits for rate limits. Every response but a success is an error.
    pub(super) async fn send(&self, call: S3Call) -> Result<Response<Bytes>, RewindError> {
        let mut response = self.caller.send(call.clone()).await?;
        for _ in 0..THROTTLE_PAUSES_MAX {
            if response
                .headers()
                .get("x-cairn-reason")
                .is_none_or(|reason| reason != "rate-limit")
            {
                break;
            }
            tokio::time::sleep(THROTTLE_INTERVAL).await;
            response = self.caller.send(call.clone()).await?;
        }
        if !response.status().is_success()
            || !call.method.is_safe() && document(&response).name() == "Error"
        {
            return Err(RewindError::of_response(&response));
        }
        Ok(response)
    }
}
