//! TLS on the console ports of a cluster, for the admin API.
//!
//! Only the server shows a certificate, because the root keys sign each request. The port may also serve web pages
//! with a certificate for browsers, so a client selects that of the cluster by the name of its protocol (ALPN).

use std::sync::Arc;

use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, ServerConfig, SignatureScheme,
    version,
};

use super::credentials::{certificates, provider, roots};
use super::verifier::Verifier;
use super::{CredentialsError, Holder, Tls};
use crate::identity::{META_CALLERS, Role};

/// Name of the protocol in the handshake. The connection carries HTTP/1.1.
const PROTOCOL: &[u8] = b"cairn-admin";

/// Roles that run an operator's commands. A storage node must not pose as one of them, because it could read the secrets
/// in a command, and pass the signed request on.
const COMMAND_ROLES: &[Role] = &[Role::Gateway, Role::Meta];

/// TLS settings of a client that accepts only the console ports of one cluster.
#[derive(Debug, Clone)]
pub struct ConsoleTrust(Arc<ClientConfig>);

/// Verifier that accepts the certificate of any process of a cluster that has one of some roles.
#[derive(Debug)]
struct MemberVerifier {
    chains: Arc<Verifier>,
    /// `None` if the CAs sign for one cluster only.
    cluster: Option<String>,
    roles: &'static [Role],
}

impl ConsoleTrust {
    /// Trusts the gateways and metadata nodes whose certificates the CAs in a PEM file have signed. If these sign for
    /// several clusters, `member` selects one: it is the certificate of any of its processes, and may have expired.
    ///
    /// # Errors
    /// When a file is malformed.
    pub fn from_pem(ca: &[u8], member: Option<&[u8]>) -> Result<Self, CredentialsError> {
        let chains = roots(ca).and_then(|roots| Verifier::new(roots, &Arc::new(provider())));
        let chains = chains.ok_or(CredentialsError::MalformedCa)?;
        let cluster = member.map(cluster_of).transpose()?;
        Ok(Self::of_roles(Arc::new(chains), cluster, COMMAND_ROLES)?)
    }

    /// Trusts the processes of all roles.
    pub(super) fn new(chains: Arc<Verifier>, cluster: Option<String>) -> Result<Self, Error> {
        Self::of_roles(chains, cluster, META_CALLERS)
    }

    fn of_roles(
        chains: Arc<Verifier>,
        cluster: Option<String>,
        roles: &'static [Role],
    ) -> Result<Self, Error> {
        let mut config = ClientConfig::builder_with_provider(Arc::new(provider()))
            .with_protocol_versions(&[&version::TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(MemberVerifier {
                chains,
                cluster,
                roles,
            }))
            .with_no_client_auth();
        config.resumption = Resumption::disabled();
        config.alpn_protocols = vec![PROTOCOL.to_vec()];
        Ok(Self(Arc::new(config)))
    }

    /// Returns the settings for rustls.
    pub fn config(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.0)
    }
}

impl Tls {
    /// Returns the settings with which this process calls the console ports of the others.
    pub fn console_trust(&self) -> ConsoleTrust {
        self.credentials().console_trust.clone()
    }

    /// Returns the settings for a handshake on the console port; `None` if the client has no [`ConsoleTrust`].
    pub fn console_server(&self, hello: &ClientHello<'_>) -> Option<Arc<ServerConfig>> {
        let is_requested = hello.alpn()?.any(|name| name == PROTOCOL);
        is_requested.then(|| Arc::clone(&self.credentials().console_server))
    }
}

/// Returns the settings of a console port that shows the certificate `own`.
pub(super) fn server_config(own: Arc<dyn ResolvesServerCert>) -> Result<Arc<ServerConfig>, Error> {
    let mut config = ServerConfig::builder_with_provider(Arc::new(provider()))
        .with_protocol_versions(&[&version::TLS13])?
        .with_no_client_auth()
        .with_cert_resolver(own);
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config.alpn_protocols = vec![PROTOCOL.to_vec()];
    Ok(Arc::new(config))
}

fn cluster_of(pem: &[u8]) -> Result<String, CredentialsError> {
    let chain = certificates(pem).ok_or(CredentialsError::MalformedCertificate)?;
    let holder = Holder::of_certificate(chain.first().map_or(&[], |leaf| leaf))?;
    Ok(holder.cluster().to_owned())
}

impl ServerCertVerifier for MemberVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let is_member = Holder::of_certificate(leaf).is_ok_and(|holder| {
            let expected = self.cluster.as_deref();
            self.roles.contains(&holder.role())
                && expected.is_none_or(|cluster| cluster == holder.cluster())
        });
        if !is_member {
            return Err(CertificateError::NotValidForName.into());
        }
        self.chains
            .verify_server_cert(leaf, issuers, host, ocsp_response, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains
            .verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains
            .verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}
