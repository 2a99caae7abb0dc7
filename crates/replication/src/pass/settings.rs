//! Changes of the tags and the lock of an existing copy.

use cairn_s3::xml::lock::{write_legal_hold, write_retention};
use cairn_s3::xml::tagging::write_tagging;
use cairn_s3_client::Request;
use cairn_types::lock::{ObjectLock, RetentionMode};
use cairn_types::settings::ObjectSettings;
use http::Method;

use super::Pass;
use crate::error::{CopyError, if_present};
use crate::source::Version;
use crate::{headers, native};

impl Pass {
    /// Sends tags and lock. A copy that was deleted at the destination stays deleted.
    pub(super) async fn send_settings(
        &self,
        version: &Version,
        settings: &ObjectSettings,
        id: &str,
    ) -> Result<(), CopyError> {
        let link = &self.link;
        let capabilities = self.link.capabilities;
        let mut present = ObjectLock::default();
        if capabilities.has_lock {
            let found = link.head(&version.key, id, version.object.as_deref());
            present = headers::lock(&found.await?.unwrap_or_default());
        }
        let mut lock = self.lock_in_force(settings.lock);
        let present = self.lock_in_force(present);
        if capabilities.has_default_retention {
            lock.retention = lock.retention.or(present.retention);
        }
        // The other site may have extended the retention meanwhile, and would refuse tags and hold with a shorter one.
        let binding = present.retention.filter(|held| {
            capabilities.is_native
                && held.mode == RetentionMode::Compliance
                && !held.allows_change_to(lock.retention, link.source.now(), false)
        });
        lock.retention = binding.or(lock.retention);
        let bypasses = present.retention.is_some_and(|present| {
            present.mode == RetentionMode::Governance
                && !present.allows_change_to(lock.retention, self.link.source.now(), false)
        });
        let copy = link.version(&version.key, id);
        let request = |name: &str| copy.setting(Method::PUT, name);
        let bypass = bypasses.then_some("true");
        let bypassing =
            |request: Request| request.optional_header("x-amz-bypass-governance-retention", bypass);
        let tags = write_tagging(&settings.tags);
        if capabilities.is_native {
            let request = native::settings(
                bypassing(request("tagging")),
                version,
                capabilities.has_lock.then_some(lock),
            );
            return self.put_document(request, tags).await;
        }
        if let Some(hold) = lock
            .legal_hold
            .filter(|hold| present.legal_hold != Some(*hold))
        {
            self.put_document(request("legal-hold"), write_legal_hold(hold))
                .await?;
        }
        if lock.retention != present.retention {
            let document = lock
                .retention
                .map_or_else(|| "<Retention/>".to_owned(), write_retention);
            self.put_document(bypassing(request("retention")), document)
                .await?;
        }
        if settings.tags.is_empty() {
            let removal = copy.setting(Method::DELETE, "tagging");
            if_present(link.client.send(removal).await)?;
            return Ok(());
        }
        self.put_document(request("tagging"), tags).await
    }

    /// Returns a lock without an expired retention, which S3 servers reject.
    pub(super) fn lock_in_force(&self, lock: ObjectLock) -> ObjectLock {
        let retention = lock
            .retention
            .filter(|retention| retention.until > self.link.source.now());
        ObjectLock { retention, ..lock }
    }

    async fn put_document(&self, request: Request, document: String) -> Result<(), CopyError> {
        if_present(self.link.client.send(request.body(document)).await)?;
        Ok(())
    }
}
