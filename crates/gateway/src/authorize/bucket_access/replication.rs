//! Permissions of replication: to read a source, to use a remote, and to store replicas.

use cairn_policy::authorization::{Decision, Request as IamRequest, is_granted_by_name};
use cairn_policy::{Action, Resource, Subject};
use cairn_replication::Destination;
use cairn_s3::code::Code;
use cairn_s3::error::S3Error;
use cairn_types::name::ObjectKey;
use cairn_types::object::ObjectVersion;
use cairn_types::version::NamedVersion;

use super::BucketAccess;
use crate::api_error::ApiError;
use crate::authorize::PermissionCheck;
use crate::authorize::action::{REPLICATE_DELETE, REPLICATE_OBJECT, REPLICATE_TAGS};

const GET: Action = Action::new("s3:GetObject");
const GET_VERSION: Action = Action::new("s3:GetObjectVersion");
const GET_FOR_REPLICATION: Action = Action::new("s3:GetObjectVersionForReplication");

impl BucketAccess {
    /// Authorizes reading a version for its copy, or without `object` passing on the name of a key. No way to read
    /// the version may be denied explicitly.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub(crate) fn authorize_source(
        &self,
        key: &ObjectKey,
        object: Option<&ObjectVersion>,
        is_role: bool,
    ) -> Result<(), ApiError> {
        let check = |action| {
            let check = PermissionCheck::on_object(action, key);
            match object {
                Some(object) => check
                    .with_version(Some(NamedVersion::of(object.version, object.is_null)))
                    .with_object(object, &self.rules().owner),
                None => check,
            }
        };
        let mut actions = vec![GET_VERSION, GET, GET_FOR_REPLICATION];
        if object.is_some_and(|object| !object.settings.tags.is_empty()) {
            actions.extend(["s3:GetObjectTagging", "s3:GetObjectVersionTagging"].map(Action::new));
        }
        if object.is_some_and(|object| object.settings.acl.is_some()) {
            actions.extend(["s3:GetObjectAcl", "s3:GetObjectVersionAcl"].map(Action::new));
        }
        let is_granted = is_role && self.decide(&check(GET_FOR_REPLICATION)).0.is_allowed();
        let narrowest = check(if is_role {
            GET_FOR_REPLICATION
        } else {
            GET_VERSION
        });
        for check in actions.into_iter().map(check) {
            if let Decision::Deny(reason) = self.decide(&check).0
                && (reason.is_final() || (check.action == GET_VERSION && !is_granted))
            {
                let named = if reason.is_final() {
                    &check
                } else {
                    &narrowest
                };
                return Err(self.denied(named, &reason));
            }
        }
        Ok(())
    }

    /// Authorizes sending a change of this bucket to a remote. The operator has opened the remote to the bucket's
    /// owner. Others of its account need a policy that names the action on `arn:aws:s3:::REMOTE/BUCKET/KEY`.
    ///
    /// # Errors
    /// `AccessDenied`.
    pub(crate) fn authorize_remote(
        &self,
        action: Action,
        destination: &Destination,
        key: &ObjectKey,
    ) -> Result<(), ApiError> {
        let identity = self.caller.identity.as_deref().ok_or(Code::AccessDenied)?;
        let rules = self.rules();
        let arn = format!("arn:aws:s3:::{destination}/{}", key.as_str());
        let request = IamRequest {
            requester: &self.caller.requester(),
            action,
            resource: Resource::Arn(&arn),
            bucket: None,
            object: None,
            context: self.caller.all_conditions(),
        };
        let is_owner = identity.id == rules.owner
            && !matches!(identity.subject(), Subject::User(_) | Subject::Role(_));
        let is_allowed = if is_owner || identity.acts_for_cluster_root() {
            self.caller.decide(&request).is_allowed()
        } else {
            *identity.account() == rules.account && is_granted_by_name(&request)
        };
        if is_allowed {
            return Ok(());
        }
        let message = format!(
            "{} needs a policy of the bucket's account that allows {action} by name on arn:aws:s3:::{destination}/*",
            identity.arn()
        );
        Err(S3Error::with_message(Code::AccessDenied, message).into())
    }

    /// Checks that the caller is trusted with the ids, times and ETags of versions: it is this cluster's replication
    /// or its root user, or a policy grants it the action of `check` by name.
    ///
    /// # Errors
    /// `InvalidBucketState`, which senders of all releases retry without end; or those of `fresh_rules`.
    pub(crate) async fn authorize_sender(&self, check: &PermissionCheck) -> Result<(), ApiError> {
        if self.caller.is_replication
            || self
                .caller
                .identity
                .as_ref()
                .is_some_and(|identity| identity.is_root)
        {
            return Ok(());
        }
        self.fresh_rules().await?;
        let is_named = |request: &IamRequest<'_>, _| {
            is_granted_by_name(request) || (check.action == REPLICATE_TAGS && is_implied(request))
        };
        if self.with_request(check, is_named) {
            return Ok(());
        }
        let message = format!(
            "The bucket accepts no replicas from this sender. Allow it {} by name in a policy; s3:* is not enough.",
            check.action
        );
        Err(S3Error::with_message(Code::InvalidBucketState, message).into())
    }
}

/// Whether a copy within the cluster needs no grant of its own for a request. As on AWS, the actions of replication
/// include the ordinary ones, but not those that destroy data. Only operators see what is read about the bucket.
pub(super) fn is_implied(request: &IamRequest<'_>) -> bool {
    let action = match (request.action.as_str(), request.resource) {
        (
            "s3:GetBucketVersioning"
            | "s3:GetBucketObjectLockConfiguration"
            | "s3:GetBucketOwnershipControls"
            | "s3:ListBucket"
            | "s3:ListBucketVersions",
            _,
        ) => return true,
        ("s3:DeleteObjectVersion" | "s3:BypassGovernanceRetention" | "s3:ReplicateDelete", _)
        | (_, Resource::Bucket(_)) => return false,
        ("s3:DeleteObject", _) => REPLICATE_DELETE,
        _ => REPLICATE_OBJECT,
    };
    is_granted_by_name(&IamRequest { action, ..*request })
}
