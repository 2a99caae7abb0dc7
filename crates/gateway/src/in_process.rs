//! S3 requests of the replication to a bucket of the same cluster.
//!
//! They take the same path as those of clients, so policies, encryption, quotas and logs apply to them.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use cairn_policy::{CanonicalId, Credential, Identity, SecretKey};
use cairn_replication::LocalGateway;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::header::CONNECTION;
use http::{HeaderValue, Request};
use hyper::body::Incoming;
use hyper::service::service_fn;
use tokio::io::DuplexStream;
use tokio::sync::watch;

use crate::body_drain::DrainedBody;
use crate::origin::Encryption;
use crate::request_body::UnreadFlag;
use crate::{Gateway, TrustedProxies, listen};

/// Request extension that takes the place of the lookup of an access key. No request from the network has it.
#[derive(Clone)]
pub(crate) struct InProcessCaller(pub(crate) Credential);

impl LocalGateway for Gateway {
    fn serve_as(
        self: Arc<Self>,
        owner: String,
        secret: SecretKey,
        connection: DuplexStream,
    ) -> BoxFuture<'static, ()> {
        let unread = UnreadFlag::default();
        let flag = unread.clone();
        let service = service_fn(move |request: Request<Incoming>| {
            let (gateway, unread) = (Arc::clone(&self), flag.clone());
            let (owner, secret) = (owner.clone(), secret.clone());
            async move {
                let identity = gateway.owner_identity(&owner).await?;
                let mut request = request.map(|body| {
                    gateway.request_body(DrainedBody::without_drain(body), unread.clone())
                });
                request
                    .extensions_mut()
                    .insert(InProcessCaller(Credential { secret, identity }));
                // The bytes cross no network, which satisfies a policy that requires a secure transport.
                let peer = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
                let source =
                    TrustedProxies::default().connection_source(peer, None, Encryption::Tls(None));
                let mut response = gateway
                    .serve(request, &source)
                    .await
                    .map_err(io::Error::other)?;
                if unread.get() {
                    response
                        .headers_mut()
                        .insert(CONNECTION, HeaderValue::from_static("close"));
                }
                Ok::<_, io::Error>(response)
            }
            .boxed()
        });
        Box::pin(async move {
            let (_running, shutdown) = watch::channel(());
            if let Err(error) = listen::drive(connection, service, &unread, shutdown).await {
                tracing::debug!(%error, "connection within the process failed");
            }
        })
    }
}

impl Gateway {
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
