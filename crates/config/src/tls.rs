//! Section `[tls]`: the certificates with which the processes of a cluster identify each other.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::ConfigError;
use crate::declaration::section;

section! {
    /// The section `[tls]`: certificates for the connections between roles.
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize, Default)]
    #[serde(deny_unknown_fields, default)]
    pub struct TlsSection {
        /// PEM file with the certificates of the CAs that this process trusts.
        #[setting(Node, Public)]
        pub ca_file: PathBuf,
        /// PEM file with the certificate of this process, followed by its intermediate certificates.
        #[setting(Node, Public)]
        pub certificate_file: PathBuf,
        /// PEM file with the private key of `tls.certificate_file`.
        #[setting(Node, SecretFile)]
        pub key_file: PathBuf,
    }
}

impl TlsSection {
    /// Whether connections between roles use TLS.
    pub fn is_enabled(&self) -> bool {
        !self.certificate_file.as_os_str().is_empty()
    }

    /// Checks that all files are set, or none.
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let files = [
            ("tls.ca_file", &self.ca_file),
            ("tls.certificate_file", &self.certificate_file),
            ("tls.key_file", &self.key_file),
        ];
        let set = files.iter().find(|(_, path)| !path.as_os_str().is_empty());
        let unset = files.iter().find(|(_, path)| path.as_os_str().is_empty());
        match set.zip(unset) {
            None => Ok(()),
            Some(((setting, _), (missing, _))) => Err(ConfigError::value(
                setting,
                format!(
                    "is set, but {missing} is missing: TLS between roles needs a CA, a certificate and a key; for \
                     HTTPS, use s3.tls_certificate_file and s3.tls_key_file instead"
                ),
            )),
        }
    }
}
