//! Creation of a CA, and of certificates with it. Keys are ECDSA P-256. Times are durations since 1970.

use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use cairn_rpc::tls::{AUTHORITY_NAME, Holder, Validity};
use cairn_runtime::{random, text};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, SanType,
};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use x509_parser::extensions::GeneralName;

use super::files::{self, CA_CERTIFICATE, CA_KEY, CERTIFICATE, KEY, PUBLIC, SECRET};

/// Time for which a new certificate has been valid already, for machines whose clocks are behind.
const BACKDATING_GRACE: Duration = Duration::from_hours(1);

/// Maximum length in bytes of a file of the CA.
const FILE_LEN_MAX: u64 = 1024 * 1024;

/// Beginning of the URI by which the certificate of a CA names its cluster.
const SCHEME: &str = "cairn://";

/// Last line of a certificate in PEM.
const PEM_END: &str = "-----END CERTIFICATE-----";

/// CA that can issue certificates.
pub(crate) struct Authority {
    pub(crate) cluster: String,
    pub(crate) expiry: Duration,
    issuer: Issuer<'static, KeyPair>,
    /// Content of `ca.crt`. While a CA is being replaced, it has the certificates of both.
    pub(crate) trusted: String,
}

/// New certificate of a process with its private key, both in PEM.
pub(crate) struct IssuedCertificate {
    pub(crate) certificate: String,
    pub(crate) key: String,
    pub(crate) expiry: Duration,
}

impl Authority {
    /// Whether a directory has a CA. A key alone is left by an interrupted creation, and does not count.
    pub(super) fn exists(directory: &Path) -> Result<bool> {
        let path = directory.join(CA_CERTIFICATE);
        let exists = path.try_exists();
        exists.with_context(|| format!("read {}", path.display()))
    }

    /// Creates the files of a CA. An existing key is kept. Blocks.
    pub(super) fn create(directory: &Path, cluster: &str, period: Range<Duration>) -> Result<()> {
        Holder::check_cluster(cluster)?;
        if !directory.join(CA_KEY).exists() {
            files::write(directory, CA_KEY, SECRET, &generate_key()?)?;
        }
        let certificate = self_signed(&read_key(directory)?, cluster, period)?;
        files::write(directory, CA_CERTIFICATE, PUBLIC, &certificate)
    }

    /// Reads the CA in a directory, unless it has expired. Blocks.
    pub(super) fn open(directory: &Path, now: Duration) -> Result<Self> {
        let path = directory.join(CA_CERTIFICATE);
        ensure!(
            Self::exists(directory)?,
            "{} does not exist: correct --directory, or create a CA with `cairn admin ca init`",
            path.display()
        );
        let trusted = read(&path)?;
        let path = path.display().to_string();
        let authority = Self::new(trusted, read_key(directory)?, &path)?;
        ensure!(
            authority.expiry > now,
            "the CA in {path} has expired: create a new one in another directory, with --name {}",
            authority.cluster
        );
        Ok(authority)
    }

    /// Finds the CA of `key` among the certificates `trusted`. `path` names their file in errors.
    pub(crate) fn new(trusted: String, key: KeyPair, path: &str) -> Result<Self> {
        let certificates: Vec<_> = CertificateDer::pem_slice_iter(trusted.as_bytes())
            .collect::<Result<_, _>>()
            .ok()
            .with_context(|| format!("{path} is not a complete PEM file"))?;
        let own = certificates.iter().find(|der| has_key(der, &key));
        let own = own.with_context(|| format!("no certificate in {path} matches {CA_KEY}"))?;
        let cluster = cluster_of(own).with_context(|| {
            format!("{path} names no cluster: use a CA that `cairn admin ca init` has created")
        })?;
        Ok(Self {
            cluster,
            expiry: Validity::of(own).map_or(Duration::ZERO, |validity| validity.not_after),
            issuer: Issuer::from_ca_cert_der(own, key)?,
            trusted,
        })
    }

    /// Writes a new key, its certificate and the trusted CAs to `out`. Returns the expiry time. Blocks.
    pub(super) fn issue(
        &self,
        holder: &Holder,
        period: Range<Duration>,
        out: &Path,
    ) -> Result<Duration> {
        let issued = self.certify(holder, period)?;
        files::write(out, CA_CERTIFICATE, PUBLIC, &self.trusted)?;
        files::write(out, KEY, SECRET, &issued.key)?;
        files::write(out, CERTIFICATE, PUBLIC, &issued.certificate)?;
        Ok(issued.expiry)
    }

    /// Creates a key and its certificate, which ends with that of the CA at the latest.
    pub(crate) fn certify(
        &self,
        holder: &Holder,
        period: Range<Duration>,
    ) -> Result<IssuedCertificate> {
        let expiry = period.end.min(self.expiry);
        let subject = format!("Cairn {}", holder.role().name());
        let mut params = params(&subject, &holder.to_string(), period.start..expiry)?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        let key = KeyPair::generate()?;
        Ok(IssuedCertificate {
            certificate: params.signed_by(&key, &self.issuer)?.pem(),
            key: key.serialize_pem(),
            expiry,
        })
    }
}

/// Returns a new private key in PEM.
pub(crate) fn generate_key() -> Result<String> {
    Ok(KeyPair::generate()?.serialize_pem())
}

/// Parses a private key. `path` names its file in errors.
pub(crate) fn parse_key(pem: &str, path: &str) -> Result<KeyPair> {
    KeyPair::from_pem(pem).with_context(|| format!("{path} is not a private key in PKCS #8"))
}

/// Returns the certificate of a new CA in PEM.
pub(crate) fn self_signed(key: &KeyPair, cluster: &str, period: Range<Duration>) -> Result<String> {
    // The random part distinguishes two CAs of the same cluster.
    let subject = format!("{AUTHORITY_NAME} {:08x}", random::u32());
    let mut params = params(&subject, &format!("{SCHEME}{cluster}"), period)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params.self_signed(key)?.pem())
}

/// Returns the certificate of `key` from a PEM file with any number of certificates, as a file of its own.
pub(crate) fn certificate_of(key: &KeyPair, trusted: &str) -> Option<String> {
    let own = trusted.split_inclusive(PEM_END).find(|pem| {
        CertificateDer::from_pem_slice(pem.as_bytes()).is_ok_and(|der| has_key(&der, key))
    });
    own.map(|pem| format!("{}\n", pem.trim()))
}

fn params(subject: &str, uri: &str, period: Range<Duration>) -> Result<CertificateParams> {
    let epoch = rcgen::date_time_ymd(1970, 1, 1);
    let mut params = CertificateParams::default();
    params.not_before = epoch + period.start.saturating_sub(BACKDATING_GRACE);
    params.not_after = epoch + period.end;
    params.subject_alt_names = vec![SanType::URI(uri.try_into()?)];
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, subject);
    Ok(params)
}

fn has_key(der: &[u8], key: &KeyPair) -> bool {
    x509_parser::parse_x509_certificate(der).is_ok_and(|(_, certificate)| {
        *certificate.public_key().subject_public_key.data == *key.public_key_raw()
    })
}

fn cluster_of(der: &[u8]) -> Option<String> {
    let (_, certificate) = x509_parser::parse_x509_certificate(der).ok()?;
    let names = certificate.subject_alternative_name().ok()??;
    names
        .value
        .general_names
        .iter()
        .find_map(|name| match name {
            GeneralName::URI(uri) => uri.strip_prefix(SCHEME).map(str::to_owned),
            _ => None,
        })
}

fn read_key(directory: &Path) -> Result<KeyPair> {
    let path = directory.join(CA_KEY);
    parse_key(&read(&path)?, &path.display().to_string())
}

fn read(path: &Path) -> Result<String> {
    text::read_file(path, FILE_LEN_MAX).with_context(|| format!("read {}", path.display()))
}
