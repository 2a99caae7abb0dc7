//! Identity of the peer of a connection: read once in the handshake, and checked again for each call.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use cairn_types::id::NodeId;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use tonic::Status;

use super::handshake::describe_certificate;
use super::{Credentials, Holder, Tls, Validity};
use crate::identity::{Role, claimed_identity};
use crate::status::refused;

/// Process that a channel is meant to reach.
#[derive(Debug, Clone)]
pub(crate) enum ExpectedServer {
    /// Process with this role and name.
    Named(Role, String),
    /// Node with this role and id. Its name is checked as soon as it is known.
    Node(Role, NodeId),
}

/// Server at the other end of a dialed connection.
#[derive(Debug)]
pub(crate) struct ServerSession {
    holder: Holder,
    /// Credentials of this process at the time of the handshake.
    credentials: Arc<Credentials>,
    /// Last second in which the connection takes new calls, since 1970.
    usable_until: Duration,
}

/// Client at the other end of an accepted connection.
#[derive(Debug)]
pub(crate) struct ClientSession {
    tls: Tls,
    holder: Arc<Holder>,
    chain: Vec<CertificateDer<'static>>,
    expiry: Duration,
    /// Credentials of this process with which the chain was last verified.
    verified_with: ArcSwap<Credentials>,
}

impl ExpectedServer {
    fn check(&self, tls: &Tls, holder: &Holder) -> Result<(), String> {
        match self {
            Self::Named(role, name) if !holder.covers(*role, name) => Err(format!(
                "expected {} node {name}, but the peer's certificate is for {holder}",
                role.name()
            )),
            Self::Node(role, _) if holder.role() != *role => Err(format!(
                "expected a {} node, but the peer's certificate is for {holder}",
                role.name()
            )),
            Self::Named(..) => Ok(()),
            Self::Node(_, node) => tls.check_node(holder, *node),
        }
    }
}

impl ServerSession {
    /// Checks the name in a chain that the handshake has verified with `credentials`.
    pub(super) fn new(
        tls: &Tls,
        credentials: Arc<Credentials>,
        chain: &[CertificateDer<'_>],
        expected: &ExpectedServer,
    ) -> Result<Self, String> {
        let (holder, expiry) = identify(&credentials, chain)?;
        expected.check(tls, &holder)?;
        // A client cannot see that the server has renewed its certificate. So it connects again after half of
        // the remaining time, and thereby more and more often as long as it gets the same certificate.
        let now = now();
        Ok(Self {
            holder,
            credentials,
            usable_until: now + expiry.saturating_sub(now) / 2,
        })
    }

    /// Whether new calls need a new connection: the credentials of this process have changed, the server's
    /// certificate approaches its expiry, or the server has turned out to be another node.
    pub(crate) fn is_outdated(&self, tls: &Tls, expected: &ExpectedServer) -> bool {
        !tls.is_current(&self.credentials)
            || now() > self.usable_until
            || expected.check(tls, &self.holder).is_err()
    }
}

impl ClientSession {
    /// Checks the name in a chain that the handshake has verified with `credentials`.
    pub(super) fn new(
        tls: &Tls,
        credentials: Arc<Credentials>,
        chain: &[CertificateDer<'static>],
    ) -> Result<Self, String> {
        let (holder, expiry) = identify(&credentials, chain)?;
        Ok(Self {
            tls: tls.clone(),
            holder: Arc::new(holder),
            chain: chain.to_vec(),
            expiry,
            verified_with: ArcSwap::new(credentials),
        })
    }

    pub(crate) const fn holder(&self) -> &Arc<Holder> {
        &self.holder
    }

    /// Checks that the certificate is still valid, and that it covers the role and the node in the headers
    /// of a call. Verifies signatures only in the first call after the credentials have changed.
    pub(crate) fn check_call(&self, headers: &http::HeaderMap) -> Result<(), Status> {
        // `UNAVAILABLE`, because the same call succeeds once the client has a new certificate.
        self.check_certificate()
            .map_err(|reason| refused(Status::unavailable(reason)))?;
        let (role, node) = claimed_identity(headers);
        if let Some(role) = role.filter(|role| *role != self.holder.role()) {
            return Err(self.holder.deny(&format!("call as role {}", role.name())));
        }
        match node {
            Some(node) => self.tls.check_node(&self.holder, node),
            None if role.is_some() => Err("the call does not name its node".to_owned()),
            None => Ok(()),
        }
        .map_err(|reason| refused(Status::permission_denied(reason)))
    }

    fn check_certificate(&self) -> Result<(), String> {
        if now() > self.expiry {
            return Err(format!("the certificate for {} has expired", self.holder));
        }
        if !self.tls.is_current(&self.verified_with.load()) {
            let credentials = self.tls.credentials();
            let verifier = &credentials.verifier;
            verifier
                .verify_client(&self.chain, UnixTime::now())
                .map_err(|error| {
                    let problem = describe_certificate(error);
                    format!("the certificate for {} {problem}", self.holder)
                })?;
            self.verified_with.store(credentials);
        }
        Ok(())
    }
}

/// Returns the holder and the expiry time of a peer's chain, if it belongs to the cluster of `own`.
fn identify(own: &Credentials, chain: &[CertificateDer<'_>]) -> Result<(Holder, Duration), String> {
    let (leaf, validity) = chain
        .first()
        .zip(Validity::of_chain(chain))
        .ok_or("the peer's certificate is malformed")?;
    let holder = Holder::of_certificate(leaf)
        .map_err(|error| format!("the peer is not a process of a cluster: {error}"))?;
    let cluster = own.holder().cluster();
    if holder.cluster() != cluster {
        return Err(format!(
            "the peer's certificate is for {holder}, but this process belongs to cluster {cluster}"
        ));
    }
    Ok((holder, validity.not_after))
}

/// Returns the whole seconds since 1970, on the clock that rustls verifies certificates with.
fn now() -> Duration {
    Duration::from_secs(UnixTime::now().as_secs())
}
