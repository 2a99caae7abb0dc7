//! Pass over the versions of a bucket that checks or deletes them, a page at a time.

use cairn_admin_api::ChangeError;
use cairn_admin_api::steps::Work;
use cairn_admin_api::units::Time;
use cairn_s3_client::{Client, Listing, ListingKind, Marker, Object, Request, Version};
use cairn_types::id::BucketId;
use cairn_types::name::BucketName;
use futures::future::try_join_all;
use http::StatusCode;

use super::{Position, Stage};
use crate::commands::Admin;

/// Maximum number of versions whose locks are read at the same time.
const CHECKS_MAX: usize = 32;

pub(super) struct Pass<'a> {
    admin: &'a Admin,
    client: &'a Client,
    bucket: &'a BucketName,
    /// Stage in which the step has begun, and with which it ends.
    stage: Stage,
    pub(super) position: Position,
}

impl<'a> Pass<'a> {
    pub(super) const fn new(
        admin: &'a Admin,
        client: &'a Client,
        bucket: &'a BucketName,
        position: Position,
    ) -> Self {
        Self {
            admin,
            client,
            bucket,
            stage: position.stage,
            position,
        }
    }

    /// Fails if a version is locked.
    async fn check(&self, version: &Version) -> Result<(), ChangeError> {
        if version.len.is_none() {
            return Ok(());
        }
        let key = &version.key;
        let object = Object::new(self.bucket.as_str(), key).version(Some(&version.id));
        let head = match self.client.head(object).await {
            Ok(head) => head,
            // The version is gone, or unreadable. If it is locked, its deletion is refused.
            Err(error)
                if error
                    .status()
                    .as_ref()
                    .is_some_and(StatusCode::is_client_error) =>
            {
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        };
        let now = self.admin.access.buckets.client().meta().clock().now();
        let lock = match head.retained_until().filter(|end| *end > now) {
            _ if head.has_legal_hold() => "has a legal hold".to_owned(),
            Some(end) => format!("is locked until {}", Time(end.as_millis())),
            None => return Ok(()),
        };
        Err(ChangeError::Refused(format!(
            "Object Lock protects bucket {}, so nothing was deleted: version {} of {key:?} {lock}",
            self.bucket, version.id
        )))
    }

    async fn delete(&self, versions: &[Version]) -> Result<(), ChangeError> {
        if versions.is_empty() {
            return Ok(());
        }
        let named = versions.iter().map(named_version);
        let request = Request::delete_objects(self.bucket.as_str(), named);
        // The listing is by name, so it may already be that of a new bucket.
        let request = request.extension(BucketId::new(self.position.bucket_id));
        match self.client.delete_objects(request).await?.first() {
            Some(refused) => Err(ChangeError::Refused(format!(
                "cannot delete {:?}: {}",
                refused.key, refused.message
            ))),
            None => Ok(()),
        }
    }
}

impl Work for Pass<'_> {
    type Error = ChangeError;

    async fn advance(&mut self) -> Result<(), ChangeError> {
        let listing = Listing::new(self.bucket.as_str(), ListingKind::Versions);
        let (key, version) = self.position.after.clone();
        let after = Marker {
            version,
            ..Marker::after(&key)
        };
        let page = self.client.list(&listing, &after).await?;
        let next_stage = if self.stage == Stage::Check {
            for batch in page.versions.chunks(CHECKS_MAX) {
                let checks: Vec<_> = batch.iter().map(|version| self.check(version)).collect();
                try_join_all(checks).await?;
            }
            Stage::Empty
        } else {
            self.delete(&page.versions).await?;
            Stage::Delete
        };
        let position = &mut self.position;
        if let Some(next) = page.next {
            position.passed = position.passed.saturating_add(page.versions.len() as u64);
            // A deleted null version has no place in its key any more, so deletions continue with the whole key.
            position.after = match self.stage {
                Stage::Check => (next.key, next.version),
                Stage::Empty | Stage::Delete => (key_before(&page.versions, &key), String::new()),
            };
        } else {
            position.stage = next_stage;
            position.passed = 0;
            position.after = Default::default();
        }
        Ok(())
    }

    fn is_finished(&self) -> bool {
        self.position.stage != self.stage
    }

    fn is_full(&self) -> bool {
        false
    }
}

fn named_version(version: &Version) -> (&str, Option<&str>) {
    (&version.key, Some(&version.id))
}

/// Returns the last key that certainly has all its versions in the page, or else `earlier`.
fn key_before(page: &[Version], earlier: &str) -> String {
    let last = page.last().map(|version| &version.key);
    let complete = page.iter().rfind(|version| Some(&version.key) != last);
    complete.map_or(earlier, |version| &version.key).to_owned()
}
