//! Certificate, key and trusted CAs of a process, checked against each other.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use sha2::{Digest, Sha256};
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tokio_rustls::rustls::server::NoServerSessionStorage;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{
    self, CertificateError, ClientConfig, RootCertStore, ServerConfig, version,
};

use super::verifier::Verifier;
use super::{ConsoleTrust, Holder, HolderError, console};

/// Start of the common name of each CA that Cairn makes.
pub const AUTHORITY_NAME: &str = "Cairn CA";

/// Certificate, key and trusted CAs of a process.
pub struct Credentials {
    id: u64,
    own_authority_count: usize,
    holder: Holder,
    validity: Validity,
    pub(super) verifier: Arc<Verifier>,
    pub(super) client: Arc<ClientConfig>,
    pub(super) server: Arc<ServerConfig>,
    pub(super) console_trust: ConsoleTrust,
    pub(super) console_server: Arc<ServerConfig>,
}

/// Period in which a certificate is valid. Times are durations since 1970, in whole seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    /// First valid second.
    pub not_before: Duration,
    /// Last valid second.
    pub not_after: Duration,
}

/// Reason why a certificate, a key and CAs cannot be used together.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    /// The CAs cannot be read.
    #[error("the CA file is not a complete PEM file with one or more certificates")]
    MalformedCa,
    /// The certificate cannot be read.
    #[error("the certificate file is not a complete PEM file with one or more certificates")]
    MalformedCertificate,
    /// The key cannot be read, or has an unsupported type.
    #[error(
        "the key file is not a PEM file with an unencrypted key: RSA of 2048 to 4096 bits, ECDSA P-256 or \
         P-384, or Ed25519"
    )]
    MalformedKey,
    /// The key belongs to another certificate.
    #[error("the key does not match the certificate")]
    KeyMismatch,
    /// The certificate does not name a process.
    #[error(transparent)]
    Holder(#[from] HolderError),
    /// The certificate or one of its intermediate certificates has expired.
    #[error("the certificate has expired")]
    Expired,
    /// The certificate is valid only in the future.
    #[error("the certificate is not valid yet, according to the clock of this machine")]
    NotValidYet,
    /// No trusted CA has signed the certificate.
    #[error("the certificate is not signed by a CA in the CA file")]
    Untrusted,
    /// The certificate is for clients only, or for servers only.
    #[error("the certificate must have the usages server authentication and client authentication")]
    Usage,
    /// The certificate is invalid for another reason.
    #[error("the certificate is not accepted: {0}")]
    Invalid(rustls::Error),
}

impl Credentials {
    /// Reads the contents of three PEM files, and checks that a peer with the same CAs would accept the
    /// certificate now. `certificate` may continue with intermediate certificates.
    ///
    /// # Errors
    /// See [`CredentialsError`].
    pub fn new(ca: &[u8], certificate: &[u8], key: &[u8]) -> Result<Self, CredentialsError> {
        let provider = Arc::new(provider());
        let roots = roots(ca).ok_or(CredentialsError::MalformedCa)?;
        let own_authority_count = count_own_authorities(&roots);
        let chain = certificates(certificate).ok_or(CredentialsError::MalformedCertificate)?;
        let key = PrivateKeyDer::from_pem_slice(key).ok();
        let key = key.and_then(|key| provider.key_provider.load_private_key(key).ok());
        let key = key.ok_or(CredentialsError::MalformedKey)?;
        let validity = Validity::of_chain(&chain).ok_or(CredentialsError::MalformedCertificate)?;
        let holder = Holder::of_certificate(chain.first().map_or(&[], |leaf| leaf))?;
        let own = CertifiedKey::new(chain, key);
        own.keys_match()
            .map_err(|_| CredentialsError::KeyMismatch)?;
        let verifier = Verifier::new(roots, &provider).ok_or(CredentialsError::MalformedCa)?;
        verifier.verify_server(&own.cert, UnixTime::now())?;
        verifier.verify_client(&own.cert, UnixTime::now())?;

        let verifier = Arc::new(verifier);
        let own = Arc::new(SingleCertAndKey::from(own));
        let cluster = Some(holder.cluster().to_owned());
        let console_trust = ConsoleTrust::new(Arc::clone(&verifier), cluster)?;
        let console_server = console::server_config(own.clone())?;
        let mut client = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&version::TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(verifier.clone())
            .with_client_cert_resolver(own.clone());
        let mut server = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&version::TLS13])?
            .with_client_cert_verifier(verifier.clone())
            .with_cert_resolver(own);
        // A resumed session would skip the verification of certificates.
        client.resumption = Resumption::disabled();
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        client.enable_sni = false;
        client.alpn_protocols = vec![b"h2".to_vec()];
        server.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Self {
            id: id_of(ca, certificate),
            own_authority_count,
            holder,
            validity,
            verifier,
            client: Arc::new(client),
            server: Arc::new(server),
            console_trust,
            console_server,
        })
    }

    /// Returns a hash of the files with the CAs and the certificate, which shows whether a process has loaded them.
    pub const fn id(&self) -> u64 {
        self.id
    }

    /// Whether more than one of the trusted CAs was made by Cairn, as during the replacement of the CA.
    pub const fn is_between_authorities(&self) -> bool {
        self.own_authority_count > 1
    }

    /// Returns the process or processes that the certificate is for.
    pub const fn holder(&self) -> &Holder {
        &self.holder
    }

    /// Returns the period in which the certificate and its intermediate certificates are all valid.
    pub const fn validity(&self) -> Validity {
        self.validity
    }
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "credentials of {}", self.holder)
    }
}

impl Validity {
    /// Reads the validity of a certificate in DER. Returns `None` if the certificate is malformed.
    pub fn of(der: &[u8]) -> Option<Self> {
        let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
        let since_1970 = |seconds: i64| Duration::from_secs(seconds.try_into().unwrap_or(0));
        Some(Self {
            not_before: since_1970(certificate.validity().not_before.timestamp()),
            not_after: since_1970(certificate.validity().not_after.timestamp()),
        })
    }

    /// Returns the period in which all certificates are valid; `None` if there are none, or one is malformed.
    pub(super) fn of_chain(chain: &[CertificateDer<'_>]) -> Option<Self> {
        let (leaf, issuers) = chain.split_first()?;
        issuers.iter().try_fold(Self::of(leaf)?, |all, issuer| {
            let issuer = Self::of(issuer)?;
            Some(Self {
                not_before: all.not_before.max(issuer.not_before),
                not_after: all.not_after.min(issuer.not_after),
            })
        })
    }
}

impl From<rustls::Error> for CredentialsError {
    fn from(error: rustls::Error) -> Self {
        let rustls::Error::InvalidCertificate(reason) = &error else {
            return Self::Invalid(error);
        };
        match reason {
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => Self::Expired,
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
                Self::NotValidYet
            }
            CertificateError::UnknownIssuer | CertificateError::BadSignature => Self::Untrusted,
            CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
                Self::Usage
            }
            _ => Self::Invalid(error),
        }
    }
}

/// Counts the CAs that Cairn has made. An organization's own CA file may have several for other reasons.
fn count_own_authorities(roots: &RootCertStore) -> usize {
    let name = AUTHORITY_NAME.as_bytes();
    // A joined file may have the same certificate twice.
    let subjects: BTreeSet<&[u8]> = roots
        .roots
        .iter()
        .map(|anchor| &*anchor.subject)
        .filter(|subject| subject.windows(name.len()).any(|part| part == name))
        .collect();
    subjects.len()
}

fn id_of(ca: &[u8], certificate: &[u8]) -> u64 {
    let hash = Sha256::new().chain_update(ca).chain_update(certificate);
    let bytes = hash.finalize().into_iter().take(8);
    bytes.fold(0, |id, byte| (id << 8) | u64::from(byte))
}

/// Returns the algorithms. AES-128-GCM comes first, because it is the fastest on processors with AES
/// instructions.
#[expect(
    deprecated,
    reason = "the alternative, AWS-LC, would be a second library for cryptography"
)]
pub(super) fn provider() -> CryptoProvider {
    CryptoProvider {
        cipher_suites: vec![
            ring::cipher_suite::TLS13_AES_128_GCM_SHA256,
            ring::cipher_suite::TLS13_AES_256_GCM_SHA384,
            ring::cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
        ],
        ..ring::default_provider()
    }
}

pub(super) fn roots(pem: &[u8]) -> Option<RootCertStore> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(pem)? {
        roots.add(certificate).ok()?;
    }
    Some(roots)
}

/// Returns the certificates in a PEM file; `None` if it has none, or if one is incomplete.
pub(super) fn certificates(pem: &[u8]) -> Option<Vec<CertificateDer<'static>>> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    all.ok().filter(|all| !all.is_empty())
}
