//! Rights of the replication: the identities of its senders, and the checks of their transfers.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use cairn_identity::{Directory, Role};
use cairn_policy::authorization::trusts_service;
use cairn_policy::context::Value;
use cairn_policy::{CanonicalId, Identity, Subject};
use cairn_replication::{Actor, CopyError, Sender, SenderRights, Transfer};
use cairn_runtime::polling;
use cairn_s3::code::Code;
use cairn_s3::route::RequestTarget;
use cairn_s3_client::Client;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::namespace::root::BucketEntry;
use futures::future::BoxFuture;
use http::HeaderMap;

use crate::api_error::ApiError;
use crate::authorize::action::{REPLICATE_DELETE, REPLICATE_OBJECT};
use crate::authorize::context::{RequestEnvironment, environment_conditions};
use crate::authorize::{BucketAccess, RequestCaller};
use crate::origin::Encryption;
use crate::recheck::RECHECK_INTERVAL;
use crate::{Caller, Gateway};

/// Service that the role of replication rules must trust.
pub(crate) const S3_PRINCIPAL: &str = "s3.amazonaws.com";

impl SenderRights for Gateway {
    fn client(self: Arc<Self>, sender: Sender) -> Client {
        Gateway::client(&self, Caller::Replication(sender))
    }

    fn authorize<'a>(
        &'a self,
        sender: &'a Sender,
        transfer: Option<Transfer<'a>>,
    ) -> BoxFuture<'a, Result<(), CopyError>> {
        Box::pin(async move {
            // Rules without an actor were checked when they were stored.
            let Some(actor) = &sender.actor else {
                return Ok(());
            };
            let identity = self.actor_identity(actor, &sender.bucket).await;
            let identity = identity.map_err(|error| CopyError::Unavailable(error.to_string()))?;
            let Some(transfer) = transfer else {
                return Ok(());
            };
            let decided =
                self.authorize_transfer(identity, actor.is_role, &sender.bucket.name, transfer);
            decided.await.map_err(|error| {
                let message = error.s3_error.message();
                match error.code() {
                    Code::AccessDenied => {
                        CopyError::Refused(format!("AccessDenied at the source: {message}"))
                    }
                    _ => CopyError::Unavailable(message.to_owned()),
                }
            })
        })
    }

    fn revocation<'a>(
        &'a self,
        sender: &'a Sender,
        transfer: Transfer<'a>,
    ) -> BoxFuture<'a, CopyError> {
        Box::pin(async move {
            loop {
                polling::pause(RECHECK_INTERVAL).await;
                match self.authorize(sender, Some(transfer)).await {
                    Err(error @ CopyError::Refused(_)) => return error,
                    Err(error) if self.has_lost_actor(sender).await => return error,
                    _ => {}
                }
            }
        })
    }
}

impl Gateway {
    /// Returns a permission checker with the current rules of a bucket, for the replication of a key.
    pub(crate) async fn replication_access(
        &self,
        identity: Arc<Identity>,
        bucket: &BucketName,
        key: &ObjectKey,
    ) -> Result<Arc<BucketAccess>, ApiError> {
        let target = RequestTarget::Object(bucket.clone(), key.clone());
        let caller = RequestCaller::of_background_work(
            identity,
            target,
            self.own_environment(),
            self.config.compatibility,
        );
        self.fresh_access(&Arc::new(caller), bucket).await
    }

    /// Returns a permission checker with the current rules of a bucket, outside any request.
    pub(crate) async fn fresh_access(
        &self,
        caller: &Arc<RequestCaller>,
        bucket: &BucketName,
    ) -> Result<Arc<BucketAccess>, ApiError> {
        let access = self
            .authorizer
            .bucket_access(caller, bucket, &self.engine)
            .await?;
        access.refresh_rules().await?;
        Ok(access)
    }

    /// Whether a role lets S3 assume it for the replication of a bucket.
    pub(crate) fn is_trusted_by(
        &self,
        directory: &Directory,
        role: &Role,
        bucket: &BucketEntry,
    ) -> bool {
        let mut context = environment_conditions(&HeaderMap::new(), self.own_environment());
        let account = directory
            .account_root(&bucket.owner)
            .map_or(cairn_identity::DEFAULT_ACCOUNT, |_| &bucket.owner);
        context.add_text("aws:SourceArn", &format!("arn:aws:s3:::{}", bucket.name));
        context.add_text("aws:SourceAccount", account);
        context.add("aws:PrincipalIsAWSService", Value::Flag(true));
        directory
            .trust_policy(role)
            .is_ok_and(|policy| trusts_service(&policy, S3_PRINCIPAL, &context))
    }

    /// Returns the environment of work that no client has requested.
    pub(crate) fn own_environment(&self) -> RequestEnvironment<'_> {
        RequestEnvironment {
            client: Some(Ipv4Addr::UNSPECIFIED.into()),
            encryption: Encryption::Tls(None),
            region: &self.config.region,
            now: self.clock.now(),
        }
    }

    async fn authorize_transfer(
        &self,
        identity: Arc<Identity>,
        is_role: bool,
        source: &BucketName,
        transfer: Transfer<'_>,
    ) -> Result<(), ApiError> {
        let Transfer {
            destination,
            key,
            object,
        } = transfer;
        let access = self.replication_access(identity, source, key).await?;
        access.authorize_source(key, object, is_role)?;
        if destination.remote.is_some() {
            let action = object.map_or(REPLICATE_DELETE, |_| REPLICATE_OBJECT);
            access.authorize_remote(action, destination, key)?;
        }
        object.map_or(Ok(()), |object| self.authorize_source_key(&access, object))
    }

    /// Whether the role or the author of a bucket's rules can certainly no longer act.
    async fn has_lost_actor(&self, sender: &Sender) -> bool {
        let Some(actor) = &sender.actor else {
            return false;
        };
        let identity = self.actor_identity(actor, &sender.bucket).await;
        identity.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
    }

    /// Returns the identity that the role or the author of a bucket's rules has now.
    async fn actor_identity(
        &self,
        actor: &Actor,
        bucket: &BucketEntry,
    ) -> io::Result<Arc<Identity>> {
        let service = &self.identities.service;
        let arn = &actor.arn;
        let directory = service.current().await.map_err(io::Error::other)?;
        let identity = service
            .delegated(&directory, &actor.delegation)
            .ok_or_else(|| {
                let first = if actor.is_role {
                    "create the role again or name another one"
                } else {
                    "check their destination"
                };
                io::Error::new(io::ErrorKind::PermissionDenied, format!(
                    "the rules act as {arn}, which is deleted or suspended: {first}, then store them again. \
                     Without a role, they get the rights of whoever stores them"
                ))
            })?;
        if let (true, Subject::Role(role)) = (actor.is_role, identity.subject())
            && !directory
                .get(&role.id)
                .is_some_and(|role| self.is_trusted_by(&directory, role, bucket))
        {
            return Err(io::Error::new(
                io::ErrorKind::PermissionDenied,
                format!("the role {arn} no longer trusts {S3_PRINCIPAL}"),
            ));
        }
        Ok(Arc::new(identity))
    }

    /// Returns the identity that writes to a destination. The root user's rules write as the owner of their source,
    /// so that the copies belong to that owner, and end with the destination's grant.
    pub(crate) async fn writer_identity(&self, sender: &Sender) -> io::Result<Arc<Identity>> {
        if let Some(actor) = &sender.actor {
            let identity = self.actor_identity(actor, &sender.bucket).await?;
            if !identity.acts_for_cluster_root() || identity.has_policies() {
                return Ok(identity);
            }
        }
        self.owner_identity(&sender.bucket.owner).await
    }

    /// Returns the identity of a bucket's owner, unless the owner is suspended.
    async fn owner_identity(&self, owner: &str) -> io::Result<Arc<Identity>> {
        let service = &self.identities.service;
        let root = &service.config().root.identity;
        if owner == root.id.as_str() {
            // The root also owns the buckets of its IAM users, whose rules must end with the destination's grant.
            return Ok(Arc::new(root.without_cluster_access()));
        }
        let directory = service.current().await.map_err(io::Error::other)?;
        let owner = CanonicalId::parse(owner).map_err(io::Error::other)?;
        let user = directory
            .stored_user(&owner)
            .filter(|user| !user.is_suspended);
        let user =
            user.ok_or_else(|| io::Error::other("the bucket's owner is suspended or removed"))?;
        service
            .user_identity(&directory, user)
            .map(Arc::new)
            .map_err(io::Error::other)
    }
}
