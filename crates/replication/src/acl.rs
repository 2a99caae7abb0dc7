//! ACLs of copies, which are read and set by ordinary requests.
//!
//! The owner of a copy takes the place of the original's owner. Grants to other accounts stay within the cluster,
//! because the same id can belong to somebody else at a remote.

use std::collections::HashSet;

use cairn_policy::CanonicalId;
use cairn_s3::dialect::Dialect;
use cairn_s3::input::{GrantSource, resolve_grants};
use cairn_s3::replication::Rule;
use cairn_s3::xml::access_control::{parse_access_control, write_access_control};
use cairn_s3_client::{Error as RequestError, Request};
use cairn_types::acl::{Acl, Grant, Grantee};
use cairn_types::object::ObjectVersion;
use http::Method;

use crate::error::{CopyError, if_present};
use crate::link::Link;

/// Result of comparing the ACL of a copy with that of its original.
pub(crate) struct AclComparison {
    /// Document that the copy needs; `None` if the copy has all that it can get.
    pub(crate) update: Option<String>,
    /// Whether the copy can get all grants.
    pub(crate) is_complete: bool,
}

impl Link {
    /// Compares the ACL of a version with that of the copy `id`. Sends no request if the version never had an ACL.
    pub(crate) async fn compare_acl(
        &self,
        object: &ObjectVersion,
        rule: &Rule,
        id: &str,
    ) -> Result<AclComparison, CopyError> {
        let unchanged = |is_complete| {
            Ok(AclComparison {
                update: None,
                is_complete,
            })
        };
        let Some(acl) = object
            .settings
            .acl
            .as_ref()
            .filter(|_| self.source.has_acls)
        else {
            return unchanged(true);
        };
        let owner = object
            .settings
            .owning_account()
            .map_or(self.source.bucket.owner.as_str(), CanonicalId::as_str);
        let is_to_owner =
            |grant: &Grant| matches!(&grant.grantee, Grantee::Account(id) if id.as_str() == owner);
        let is_private = acl.grants().iter().all(is_to_owner);
        // An upgrade alone must not make copies public.
        if self.sender.actor.is_none() || rule.destination.overrides_owner {
            return unchanged(is_private);
        }
        let Some((new_owner, present)) = self.read_acl(object, id).await? else {
            return unchanged(is_private);
        };
        let translate = |grant: &Grant| match grant.grantee {
            _ if is_to_owner(grant) => Some(Grant::to(&new_owner, grant.permission)),
            Grantee::Account(_) if self.destination.remote.is_some() => None,
            _ => Some(grant.clone()),
        };
        let wanted = Acl::new(acl.grants().iter().filter_map(translate).collect())
            .expect("no grant was added");
        let is_complete = wanted.grants().len() == acl.grants().len();
        let [ours, theirs] =
            [&wanted, &present].map(|acl| acl.grants().iter().collect::<HashSet<_>>());
        if ours == theirs {
            return unchanged(is_complete);
        }
        let controls =
            Request::bucket(Method::GET, &self.destination.bucket).flag("ownershipControls");
        if let Ok(controls) = self.client.send(controls).await
            && controls.field("ObjectOwnership").as_deref() == Some("BucketOwnerEnforced")
        {
            return unchanged(is_private);
        }
        let update = Some(write_access_control(
            Dialect::Aws,
            &new_owner,
            &wanted,
            |_| None,
        ));
        Ok(AclComparison {
            update,
            is_complete,
        })
    }

    /// Brings the ACL of the copy `id` up to date, and returns whether the copy has got all grants.
    pub(crate) async fn send_acl(
        &self,
        object: &ObjectVersion,
        rule: &Rule,
        id: &str,
    ) -> Result<bool, CopyError> {
        let compared = self.compare_acl(object, rule, id).await?;
        if let Some(document) = compared.update {
            let request = self.version(&object.key, id).setting(Method::PUT, "acl");
            match self.client.send(request.body(document)).await {
                Err(error) if lacks_acls(&error) => return Ok(false),
                sent => if_present(sent)?,
            };
        }
        Ok(compared.is_complete)
    }

    /// Returns the owner and the ACL of a copy; `None` if the copy is gone, or the server keeps no ACLs.
    async fn read_acl(
        &self,
        object: &ObjectVersion,
        id: &str,
    ) -> Result<Option<(CanonicalId, Acl)>, RequestError> {
        let request = self.version(&object.key, id).setting(Method::GET, "acl");
        let response = match self.client.send(request).await {
            Err(error) if lacks_acls(&error) => None,
            read => if_present(read)?,
        };
        // MinIO returns a fixed document without ids.
        Ok(response.and_then(|response| {
            let document = parse_access_control(&response.body).ok()??;
            let acl = resolve_grants(&document.grants, GrantSource::Document, |_| true, |_| None);
            Some((CanonicalId::parse(&document.owner).ok()?, acl.ok()?))
        }))
    }
}

fn lacks_acls(error: &RequestError) -> bool {
    error.rejection().is_some_and(|rejection| {
        rejection.status() == 501 || rejection.code == "AccessControlListNotSupported"
    })
}
