//! Settings of encryption at rest: the sections `[encryption]` and `[vault]`.

use std::path::PathBuf;

use cairn_types::account::CanonicalId;
use cairn_types::encryption::KmsParameters;
use cairn_types::key_names::key_name;
use http::Uri;
use serde::{Deserialize, Serialize};

use crate::declaration::section;
use crate::remote_bucket::invalid;
use crate::{ConfigError, values};

section! {
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct EncryptionSection {
        /// Whether objects are encrypted if neither the request nor the bucket calls for it.
        #[setting(Node, Public)]
        pub enabled: bool,
        /// Name, alias or ARN of the key for SSE-KMS requests that name none; empty for the built-in key.
        #[setting(Node, Public)]
        pub default_kms_key: String,
        /// Entries `KEY=OWNER`, each of which gives a key to an account, a standalone user, or `*`.
        #[setting(Node, Public)]
        pub key_owners: Vec<String>,
    }
}

section! {
    #[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    pub struct VaultSection {
        /// URL of the server; empty if there is none.
        #[setting(Node, Public)]
        address: String,
        /// File with the token, which is read for each call.
        #[setting(Node, SecretFile)]
        pub token_file: PathBuf,
        /// Path of the transit engine.
        #[setting(Node, Public)]
        mount: String,
        /// Namespace of the engine; empty for none.
        #[setting(Node, Public)]
        namespace: String,
        /// File with the CA certificates of the server; empty for those of the system.
        #[setting(Node, Public)]
        pub ca_file: PathBuf,
    }
}

impl Default for EncryptionSection {
    fn default() -> Self {
        Self {
            enabled: true,
            default_kms_key: String::new(),
            key_owners: Vec::new(),
        }
    }
}

impl Default for VaultSection {
    fn default() -> Self {
        Self {
            address: String::new(),
            token_file: PathBuf::new(),
            mount: "transit".to_owned(),
            namespace: String::new(),
            ca_file: PathBuf::new(),
        }
    }
}

impl EncryptionSection {
    /// Returns `encryption.key_owners` as pairs of a key's name and an owner.
    pub fn owners_by_key(&self) -> Vec<(String, String)> {
        self.key_owners
            .iter()
            .filter_map(|entry| key_and_owner(entry))
            .collect()
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        if let Some(entry) = self
            .key_owners
            .iter()
            .find(|entry| key_and_owner(entry).is_none())
        {
            let expected = "KEY=OWNER, with the number of an account, the id of a user, or *";
            return Err(invalid("encryption.key_owners", expected, entry));
        }
        let id = &self.default_kms_key;
        // Responses carry the id in a header.
        let fits = id.len() <= KmsParameters::KEY_ID_LEN_MAX
            && id.bytes().all(|byte| byte.is_ascii_graphic());
        if id.is_empty() || (fits && key_name(id).is_some()) {
            return Ok(());
        }
        let expected = "the name, alias or ARN of a key";
        Err(invalid("encryption.default_kms_key", expected, id))
    }
}

impl VaultSection {
    /// Checks all settings, and returns the URL of the server; `None` if Vault is not configured.
    pub fn server(&self) -> Result<Option<Uri>, ConfigError> {
        let has_token = !self.token_file.as_os_str().is_empty();
        if self.address.is_empty() && !has_token {
            return Ok(None);
        }
        let Some(server) = values::server_url(&self.address) else {
            let expected = "the URL of the server, such as https://vault.example.com:8200";
            return Err(invalid("vault.address", expected, &self.address));
        };
        if !has_token {
            return Err(invalid("vault.token_file", "the file with the token", ""));
        }
        let expected = "a path of letters, digits, -, _ and .";
        if !values::is_plain_path(self.mount()) {
            return Err(invalid("vault.mount", expected, &self.mount));
        }
        if !self.namespace().is_empty() && !values::is_plain_path(self.namespace()) {
            return Err(invalid("vault.namespace", expected, &self.namespace));
        }
        Ok(Some(server))
    }

    /// Returns the path of the engine without the slash that Vault's tools print after it.
    pub fn mount(&self) -> &str {
        self.mount.trim_matches('/')
    }

    /// Returns the namespace without slashes around it.
    pub fn namespace(&self) -> &str {
        self.namespace.trim_matches('/')
    }
}

fn key_and_owner(entry: &str) -> Option<(String, String)> {
    let (key, owner) = entry.split_once('=')?;
    let name = key_name(key)?;
    (owner == "*" || CanonicalId::parse(owner).is_ok()).then(|| (name.to_owned(), owner.to_owned()))
}

#[cfg(test)]
mod tests {
    use crate::tests::load;

    #[test]
    fn each_invalid_setting_is_named() {
        let file = "[vault]\naddress = 'http://vault.invalid'\ntoken_file = 't'\nmount = 'a/b/'";
        assert_eq!(load(file, &[]).unwrap().vault.mount(), "a/b");
        for (name, value) in [
            ("CAIRN_VAULT_ADDRESS", ""),
            ("CAIRN_VAULT_ADDRESS", "vault.invalid:8200"),
            ("CAIRN_VAULT_ADDRESS", "http://vault.invalid/v1"),
            ("CAIRN_VAULT_TOKEN_FILE", ""),
            ("CAIRN_VAULT_MOUNT", "../sys"),
            ("CAIRN_VAULT_NAMESPACE", "a b"),
            ("CAIRN_ENCRYPTION_DEFAULT_KMS_KEY", "a/b"),
        ] {
            let error = load(file, &[(name, value)]).unwrap_err().to_string();
            assert!(error.contains(name), "{error}");
        }
    }
}
