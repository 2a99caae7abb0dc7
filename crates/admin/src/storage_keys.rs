//! Keys that a storage node can have in place of the root keys.
//!
//! A storage node checks signatures only for requests about its own process: its stop, its activity and its log level.
//! A one-way function derives the keys for these from the root's secret key. So every holder of the root keys can call
//! a storage node, whereas the storage keys open no gateway and no metadata node.
//!
//! The function is part of the manual, because the tools that set up machines and pods apply it too.

use cairn_admin_api::peer::Signer;
use cairn_policy::SecretKey;
use sha2::{Digest, Sha256};

/// Access key of the storage keys.
pub const ACCESS_KEY: &str = "cairn-storage";

/// Returns the secret key of the storage keys that belong to the root's secret key.
pub fn secret_key(root_secret_key: &str) -> String {
    hex::encode(Sha256::digest(format!("{ACCESS_KEY}:{root_secret_key}")))
}

/// Returns the signer with the storage keys that belong to the keys of `root`.
pub fn signer(root: &Signer) -> Signer {
    Signer {
        access_key: ACCESS_KEY.to_owned(),
        secret_key: SecretKey::new(&secret_key(root.secret_key.expose())),
        region: root.region.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_key_is_the_hash_that_the_manual_describes() {
        // printf cairn-storage:%s a-long-secret | sha256sum
        assert_eq!(
            secret_key("a-long-secret"),
            "5f996fb9e52e97c01568555740822f03bf8fe51aab7baa9ff19f912fc6198e45"
        );
    }
}
