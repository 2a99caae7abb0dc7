//! Secrets and certificates of a target. Each connection reads the files again, so a rotation needs no restart.

use std::fmt::Display;
use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use cairn_config::event_target::{SettingError, TargetSettings, invalid};
use cairn_remote::tls_config;
use cairn_runtime::{Secret, text};
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};

/// Maximum length of a file with a secret, a key or a certificate chain in bytes.
const FILE_LEN_MAX: u64 = 32 * 1024;

/// Contents of the files that the settings of a target name.
pub(crate) struct Credentials {
    /// Password, token or secret key: valid settings have at most one.
    pub(crate) secret: Option<Secret<String>>,
    /// `None` for a connection without TLS.
    pub(crate) tls: Option<Arc<ClientConfig>>,
}

impl Credentials {
    /// Reads the files. Blocks.
    pub(crate) fn read(settings: &TargetSettings, has_tls: bool) -> Result<Self, SettingError> {
        let keys = ["password_file", "token_file", "secret_key_file"];
        let secret = match keys.into_iter().find(|key| settings.has(key)) {
            Some(key) => Some(read_secret(settings, key)?),
            None => settings.secret().cloned(),
        };
        let tls = has_tls.then(|| read_tls(settings)).transpose()?;
        Ok(Self { secret, tls })
    }
}

fn read_secret(
    settings: &TargetSettings,
    key: &'static str,
) -> Result<Secret<String>, SettingError> {
    let content = read_file(settings, key)?;
    let secret = text::trim(&content);
    if secret.is_empty() || secret.contains(char::is_control) {
        return Err(invalid(key, "must name a file with one line"));
    }
    Ok(Secret::new(secret.to_owned()))
}

fn read_tls(settings: &TargetSettings) -> Result<Arc<ClientConfig>, SettingError> {
    let anonymous = match settings.get("ca_file") {
        Some(path) => tls_config(Path::new(path)),
        None => system_tls(),
    };
    let anonymous = anonymous.map_err(|error| unusable("ca_file", error))?;
    if !settings.has("cert_file") {
        return Ok(anonymous);
    }
    let chain: Vec<_> =
        CertificateDer::pem_slice_iter(read_file(settings, "cert_file")?.as_bytes())
            .collect::<Result<_, _>>()
            .unwrap_or_default();
    if chain.is_empty() {
        return Err(invalid(
            "cert_file",
            "must name a PEM file with certificates",
        ));
    }
    // The error of the parser can quote the file.
    let key = PrivateKeyDer::from_pem_slice(read_file(settings, "key_file")?.as_bytes()).map_err(
        |_| {
            invalid(
                "key_file",
                "must name a PEM file with an unencrypted private key",
            )
        },
    )?;
    let identity = CertifiedKey::from_der(chain, key, anonymous.crypto_provider())
        .map_err(|error| unusable("key_file", error))?;
    let mut config = Arc::unwrap_or_clone(anonymous);
    config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(identity));
    // No other target may resume a session with this identity.
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}

/// Returns settings that trust the CAs of the system. These are hundreds of files, so they are read once.
fn system_tls() -> io::Result<Arc<ClientConfig>> {
    static LOADED: OnceLock<Arc<ClientConfig>> = OnceLock::new();
    if let Some(config) = LOADED.get() {
        return Ok(Arc::clone(config));
    }
    let config = tls_config(Path::new(""))?;
    Ok(Arc::clone(LOADED.get_or_init(|| config)))
}

/// Reads the file of a setting. The error omits the path, which may be a secret that was entered by mistake.
fn read_file(settings: &TargetSettings, key: &'static str) -> Result<String, SettingError> {
    let path = Path::new(settings.text(key));
    text::read_file(path, FILE_LEN_MAX).map_err(|error| unusable(key, error))
}

fn unusable(key: &'static str, cause: impl Display) -> SettingError {
    invalid(key, format!("cannot be used: {cause}"))
}
