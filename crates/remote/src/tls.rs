//! Verification of the certificates of servers.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use cairn_runtime::command_line_note::CommandLineNote;
use cairn_runtime::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, InvalidMessage, RootCertStore,
    SignatureScheme,
};

/// Maximum length of a PEM file in bytes. Debian's bundle of all public CAs has about 220 KiB.
const PEM_LEN_MAX: u64 = 4 << 20;

/// Returns the algorithms of TLS. They include no post-quantum key exchange.
#[expect(
    deprecated,
    reason = "the alternative, AWS-LC, would be a second library for cryptography"
)]
pub fn tls_algorithms() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Returns TLS settings that trust the certificates in `ca_file`, or those of the system if the path is empty.
/// Blocks while it reads them.
///
/// # Errors
/// When no CA certificate can be read.
pub fn tls_config(ca_file: &Path) -> io::Result<Arc<ClientConfig>> {
    trusting(if ca_file.as_os_str().is_empty() {
        rustls_native_certs::load_native_certs().certs
    } else {
        read_certificates(ca_file)?
    })
}

/// Like [`tls_config`], but always trusts the certificates of the system too: for a file that several servers share.
///
/// # Errors
/// When the file has no certificate, or no CA certificate can be read at all.
pub fn tls_config_with_system(ca_file: &Path) -> io::Result<Arc<ClientConfig>> {
    let mut certificates = Vec::new();
    if !ca_file.as_os_str().is_empty() {
        certificates = read_certificates(ca_file)?;
        if certificates.is_empty() {
            let reason = format!("{} has no certificate", ca_file.display());
            return Err(io::Error::other(reason));
        }
    }
    certificates.extend(rustls_native_certs::load_native_certs().certs);
    trusting(certificates)
}

/// Returns the bytes of a PEM file, whose comments may have any encoding. Blocks.
///
/// # Errors
/// When the file cannot be read, is too long, or is a device or a pipe, whose reading might never end. The error does
/// not name the file.
pub fn read_pem_file(file: &Path) -> io::Result<Vec<u8>> {
    if !fs::metadata(file)?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut bytes = Vec::new();
    let mut source = File::open(file)?.take(PEM_LEN_MAX + 1);
    source.read_to_end(&mut bytes)?;
    if source.limit() == 0 {
        let reason = format!("it is longer than {PEM_LEN_MAX} bytes");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, reason));
    }
    Ok(bytes)
}

fn read_certificates(file: &Path) -> io::Result<Vec<CertificateDer<'static>>> {
    let parse = |pem: Vec<u8>| {
        let certificates: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem).collect();
        certificates.map_err(io::Error::other)
    };
    read_pem_file(file)
        .and_then(parse)
        .map_err(|error| io::Error::other(format!("cannot read {}: {error}", file.display())))
}

/// Like [`tls_config`], with the text of the file. An empty text selects the certificates of the system.
///
/// # Errors
/// When no CA certificate can be read.
pub fn tls_config_from_pem(pem: &str) -> io::Result<Arc<ClientConfig>> {
    if pem.is_empty() {
        return tls_config(Path::new(""));
    }
    let certificates: Result<_, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    let failed = |error| io::Error::other(format!("cannot read the CA certificates: {error}"));
    trusting(certificates.map_err(failed)?)
}

fn trusting(certificates: Vec<CertificateDer<'static>>) -> io::Result<Arc<ClientConfig>> {
    let config = ClientConfig::builder_with_provider(tls_algorithms())
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Verifier::new(certificates)?))
        .with_no_client_auth();
    Ok(Arc::new(config))
}

/// Makes the TLS handshake with `host` on an open connection. Has no timeout.
///
/// # Errors
/// When the handshake fails, for example because the certificate is not trusted.
pub async fn start_tls(
    config: &Arc<ClientConfig>,
    host: &str,
    stream: TcpStream,
) -> io::Result<TlsStream<TcpStream>> {
    let name = host.trim_matches(['[', ']']).to_owned();
    let name = ServerName::try_from(name).map_err(io::Error::other)?;
    let connector = TlsConnector::from(Arc::clone(config));
    connector.connect(name, stream).await.map_err(with_remedy)
}

/// Adds the remedy to the error of a handshake with a server whose certificate is not trusted, or which has no TLS.
fn with_remedy(error: io::Error) -> io::Error {
    match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => io::Error::new(
            error.kind(),
            format!(
                "{error}: add the certificate or its CA to the trusted certificates{}",
                CommandLineNote("ca_file, or --ca-file where a command has it")
            ),
        ),
        Some(Error::InvalidMessage(InvalidMessage::InvalidContentType)) => io::Error::new(
            error.kind(),
            "the server does not use TLS on this port: check the scheme and the port of its URL",
        ),
        _ => error,
    }
}

/// Standard verifier that also lets a server present a trusted CA certificate as its own. `openssl req -x509` marks
/// every self-signed certificate as a CA.
#[derive(Debug)]
struct Verifier {
    standard: Arc<WebPkiServerVerifier>,
    trusted: Vec<CertificateDer<'static>>,
}

impl Verifier {
    fn new(trusted: Vec<CertificateDer<'static>>) -> io::Result<Self> {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted.iter().cloned());
        let provider = tls_algorithms();
        let standard = WebPkiServerVerifier::builder_with_provider(roots.into(), provider).build();
        let standard = standard.map_err(|_| io::Error::other("found no CA certificate"))?;
        Ok(Self { standard, trusted })
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self
            .standard
            .verify_server_cert(own, chain, name, ocsp, now)
        {
            // The library has checked the dates before it returns this error, but not the name.
            Err(Error::InvalidCertificate(CertificateError::Other(cause)))
                if cause.to_string() == "CaUsedAsEndEntity" =>
            {
                if !self.trusted.iter().any(|trusted| trusted == own) {
                    return Err(CertificateError::UnknownIssuer.into());
                }
                verify_server_name(&ParsedCertificate::try_from(own)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            result => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard
            .verify_tls12_signature(message, own, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard
            .verify_tls13_signature(message, own, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.standard.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, date_time_ymd};

    use super::*;

    #[test]
    fn file_of_certificates_must_be_regular_and_short() {
        let large = tempfile::NamedTempFile::new().unwrap();
        large.as_file().set_len(PEM_LEN_MAX + 1).unwrap();
        for (file, expected) in [
            (Path::new("/dev/zero"), "regular"),
            (large.path(), "longer"),
        ] {
            let error = tls_config(file).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn self_signed_ca_must_be_trusted_current_and_for_the_host() {
        let mut params = CertificateParams::new(["a.test".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_before = date_time_ymd(2020, 1, 1);
        params.not_after = date_time_ymd(2030, 1, 1);
        let issue = || params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        let trusted = issue();
        let other = issue();
        let verifier = Verifier::new(vec![trusted.der().clone()]).unwrap();
        for (own, name, year, expected) in [
            (&trusted, "a.test", 2025, "Ok"),
            (&other, "a.test", 2025, "UnknownIssuer"),
            (&trusted, "b.test", 2025, "NotValidForName"),
            (&trusted, "a.test", 2019, "NotValidYet"),
            (&trusted, "a.test", 2031, "Expired"),
        ] {
            let now = UnixTime::since_unix_epoch(Duration::from_hours((year - 1970) * 8766));
            let name = name.try_into().unwrap();
            let result = verifier.verify_server_cert(own.der(), &[], &name, &[], now);
            assert!(format!("{result:?}").contains(expected), "{result:?}");
        }
    }
}
