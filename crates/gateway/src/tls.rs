//! TLS for HTTPS: the certificate, and the protocol negotiation (ALPN).

use std::sync::Arc;

use arc_swap::ArcSwap;
use cairn_remote::tls_algorithms;
use cairn_runtime::net::TcpStream;
use futures::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::rustls::client::verify_server_name;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert};
use tokio_rustls::rustls::sign::{CertifiedKey, SigningKey, SingleCertAndKey};
use tokio_rustls::rustls::{self, InconsistentKeys, ServerConfig};
use tokio_rustls::server::TlsStream;
use tokio_rustls::{StartHandshake, TlsAcceptor};

use crate::origin::Encryption;

/// ALPN name of HTTP/2.
const HTTP_2: &[u8] = b"h2";
/// ALPN name of HTTP/1.1.
const HTTP_1: &[u8] = b"http/1.1";

/// Certificate and private key, which can be replaced while connections are accepted.
pub struct Tls {
    current: ArcSwap<ServerConfigs>,
}

/// Certificate chain with its private key.
#[derive(Debug, Clone)]
pub struct Certificate(Arc<CertifiedKey>);

/// Certificates, of which a client gets the first that is valid for the requested host name.
#[derive(Debug)]
struct ByHostName(Vec<Certificate>);

/// Error for a certificate or private key that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The certificate file is malformed.
    #[error("the certificate is not PEM: {0}")]
    Certificate(String),
    /// The key file contains no private key, or a malformed one.
    #[error("the private key is not PEM: {0}")]
    Key(String),
    /// The key is protected by a passphrase.
    #[error(
        "the private key is encrypted with a passphrase: decrypt it with `openssl pkey -in KEY -out PLAIN`"
    )]
    EncryptedKey,
    /// The key is damaged, or of an unsupported kind.
    #[error(
        "the private key is damaged, or is neither RSA of 2048 to 4096 bits, ECDSA on P-256 or P-384, nor Ed25519"
    )]
    UnsupportedKey,
    /// The first certificate has another public key.
    #[error(
        "the private key does not belong to the first certificate, which must be the server's own"
    )]
    Mismatch,
    /// The first certificate is malformed.
    #[error("the certificate and the private key cannot be used")]
    Unusable(#[from] rustls::Error),
}

/// HTTP versions offered to a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocols {
    /// HTTP/2 and HTTP/1.1.
    Both,
    /// HTTP/1.1 only.
    Http1,
}

struct ServerConfigs {
    both: Arc<ServerConfig>,
    http_1: Arc<ServerConfig>,
}

impl Tls {
    /// Parses a certificate chain, the server's certificate first, and its private key, both in PEM.
    ///
    /// # Errors
    /// See `TlsError`.
    pub fn new(certificate: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        Ok(Self {
            current: ArcSwap::from_pointee(ServerConfigs::single(certificate, key)?),
        })
    }

    /// Replaces certificate and key for new connections.
    ///
    /// # Errors
    /// See `TlsError`. The old certificate and key stay in use.
    pub fn replace(&self, certificate: &[u8], key: &[u8]) -> Result<(), TlsError> {
        self.current
            .store(Arc::new(ServerConfigs::single(certificate, key)?));
        Ok(())
    }

    /// Serves the first of `certificates` that is valid for the requested host name. Without one, the handshake fails.
    pub fn by_host_name(certificates: Vec<Certificate>) -> Self {
        Self {
            current: ArcSwap::from_pointee(ServerConfigs::new(Arc::new(ByHostName(certificates)))),
        }
    }

    /// Uses the certificates of `other` for new connections.
    pub fn replace_with(&self, other: Self) {
        self.current.store(other.current.into_inner());
    }

    /// Completes the handshake for a port that serves only HTTP/1.1. Also returns the version of TLS.
    ///
    /// # Errors
    /// The handshake or the connection fails.
    pub fn accept_http_1(
        &self,
        handshake: StartHandshake<TcpStream>,
    ) -> BoxFuture<'_, std::io::Result<(TlsStream<TcpStream>, &'static str)>> {
        Box::pin(async move {
            let config = Arc::clone(&self.current.load().http_1);
            let stream = handshake.into_stream(config).await?;
            let version = version(&stream);
            Ok((stream, version))
        })
    }

    /// Performs the TLS handshake with a client.
    pub(crate) async fn accept<S>(
        &self,
        stream: S,
        protocols: Protocols,
    ) -> std::io::Result<TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let current = self.current.load();
        let config = match protocols {
            Protocols::Both => Arc::clone(&current.both),
            Protocols::Http1 => Arc::clone(&current.http_1),
        };
        drop(current);
        TlsAcceptor::from(config).accept(stream).await
    }
}

impl std::fmt::Debug for Tls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Tls(***)")
    }
}

impl Certificate {
    /// Parses a certificate chain, the server's certificate first, and its private key, both in PEM.
    ///
    /// # Errors
    /// See `TlsError`.
    pub fn parse(certificate: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(certificate).collect();
        let chain = chain.map_err(|error| TlsError::Certificate(error.to_string()))?;
        if chain.is_empty() {
            let reason = "the file has no CERTIFICATE section";
            return Err(TlsError::Certificate(reason.to_owned()));
        }
        let certified = CertifiedKey::new(chain, signing_key(key)?);
        match certified.keys_match() {
            Err(rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => {
                Err(TlsError::Mismatch)
            }
            Ok(()) | Err(rustls::Error::InconsistentKeys(_)) => Ok(Self(Arc::new(certified))),
            Err(error) => Err(error.into()),
        }
    }

    fn check_name(&self, name: &ServerName<'_>) -> Result<(), rustls::Error> {
        verify_server_name(
            &ParsedCertificate::try_from(self.0.end_entity_cert()?)?,
            name,
        )
    }
}

impl ResolvesServerCert for ByHostName {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let name = ServerName::try_from(hello.server_name()?).ok()?;
        let found = self.0.iter().find(|one| one.check_name(&name).is_ok())?;
        Some(Arc::clone(&found.0))
    }
}

impl ServerConfigs {
    fn single(certificate: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        Ok(Self::new(Arc::new(SingleCertAndKey::from(
            Certificate::parse(certificate, key)?.0,
        ))))
    }

    fn new(certificates: Arc<dyn ResolvesServerCert>) -> Self {
        let provider = tls_algorithms();
        let mut http_1 = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("the provider supports the default versions")
            .with_no_client_auth()
            .with_cert_resolver(certificates);
        let mut both = http_1.clone();
        http_1.alpn_protocols = vec![HTTP_1.to_vec()];
        both.alpn_protocols = vec![HTTP_2.to_vec(), HTTP_1.to_vec()];
        Self {
            both: Arc::new(both),
            http_1: Arc::new(http_1),
        }
    }
}

fn signing_key(pem: &[u8]) -> Result<Arc<dyn SigningKey>, TlsError> {
    let text = String::from_utf8_lossy(pem);
    let marks = ["BEGIN ENCRYPTED PRIVATE KEY", "Proc-Type: 4,ENCRYPTED"];
    let key = PrivateKeyDer::from_pem_slice(pem).map_err(|error| {
        if marks.iter().any(|mark| text.contains(mark)) {
            TlsError::EncryptedKey
        } else {
            TlsError::Key(error.to_string())
        }
    })?;
    let loaded = tls_algorithms().key_provider.load_private_key(key);
    loaded.map_err(|_| TlsError::UnsupportedKey)
}

/// Returns the encryption of a connection after its handshake.
pub(crate) fn encryption<S>(stream: &TlsStream<S>) -> Encryption {
    Encryption::Tls(Some(version(stream)))
}

fn version<S>(stream: &TlsStream<S>) -> &'static str {
    match stream.get_ref().1.protocol_version() {
        Some(rustls::ProtocolVersion::TLSv1_3) => "1.3",
        _ => "1.2",
    }
}

/// Returns the name of the cipher suite that the handshake has selected.
pub(crate) fn cipher_suite<S>(stream: &TlsStream<S>) -> Option<&'static str> {
    let selected = stream.get_ref().1.negotiated_cipher_suite()?;
    selected.suite().as_str()
}

/// Whether the handshake has selected HTTP/2.
pub(crate) fn is_http_2<S>(stream: &TlsStream<S>) -> bool {
    stream.get_ref().1.alpn_protocol() == Some(HTTP_2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unusable_key_has_its_true_reason() {
        let traditional = "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\nAAAA";
        for (label, body, reason) in [
            ("ENCRYPTED PRIVATE KEY", "AAAA", "passphrase"),
            ("RSA PRIVATE KEY", traditional, "passphrase"),
            ("PRIVATE KEY", "AAAA", "P-256 or P-384"),
            ("PUBLIC KEY", "AAAA", "not PEM"),
        ] {
            let pem = format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n");
            let error = signing_key(pem.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(reason), "{label}: {error}");
        }
    }
}
