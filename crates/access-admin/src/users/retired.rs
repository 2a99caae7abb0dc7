//! Ids of deleted standalone users and accounts that something may still name.
//!
//! The grants in a bucket's settings are removed with their holder. The owners and ACLs of objects are too many for
//! that, and `encryption.key_owners` is in the operator's files, so such an id is retired instead.

use cairn_identity::Directory;
use cairn_policy::ownership::Ownership;
use cairn_s3::xml::ownership_controls::parse_ownership_controls;
use cairn_types::account::CanonicalId;
use cairn_types::settings::DocumentKind;
use futures::TryStreamExt;
use futures::future::BoxFuture;

use super::Users;

const IN_OBJECTS: &str = "objects in buckets with ACLs may still have this id as owner or grantee";

impl Users {
    /// Describes what a new holder of an id would inherit from a deleted one; `None` if there is nothing.
    pub fn inheritance<'a>(
        &'a self,
        directory: &'a Directory,
        id: &'a CanonicalId,
    ) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            if !directory.is_retired(id) {
                return None;
            }
            // ACLs that are disabled now count again once they are enabled.
            let places = self.references(id).await.unwrap_or(IN_OBJECTS);
            let subject = self.subject;
            Some(format!(
                "{id} is the id of a deleted {subject}, and {places}"
            ))
        })
    }

    /// Describes where an id may be named after its holder is deleted; `None` if there is no such place.
    /// Cost: one query per bucket.
    pub(super) async fn references(&self, id: &CanonicalId) -> Option<&'static str> {
        if self.service.keys().has_owner(id.as_str()) {
            return Some("encryption.key_owners still reserves a key for this id");
        }
        let has_acls = self.may_have_object_acls().await;
        has_acls.then_some(IN_OBJECTS)
    }

    /// Whether ACLs are enabled in any bucket, or that cannot be determined.
    async fn may_have_object_acls(&self) -> bool {
        let buckets = self.service.buckets();
        let found = buckets.all_settings(None).try_any(|read| {
            let documents = &read.settings.documents;
            let controls = documents.get(&DocumentKind::OwnershipControls);
            let ownership =
                controls.and_then(|document| parse_ownership_controls(document.text()).ok());
            std::future::ready(ownership != Some(Ownership::BucketOwnerEnforced))
        });
        found.await.unwrap_or(true)
    }
}
