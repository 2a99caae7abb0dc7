//! Credentials: secret keys and the identities that use them.

use std::fmt;
use std::sync::Arc;

use crate::identity::Identity;

/// Secret half of a credential. `Debug` prints `***`. The type does not implement `PartialEq`, because
/// authentication compares signatures, not secrets.
#[derive(Clone)]
pub struct SecretKey(Arc<str>);

impl SecretKey {
    /// Wraps a secret.
    pub fn new(secret: &str) -> Self {
        Self(secret.into())
    }

    /// Returns the secret as plain text. Never log the result.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// Secret and identity of an access key.
#[derive(Debug, Clone)]
pub struct Credential {
    /// Secret key with which clients sign requests.
    pub secret: SecretKey,
    /// Identity that the access key belongs to.
    pub identity: Arc<Identity>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_is_not_printed_by_debug() {
        let secret = SecretKey::new("swordfish");
        assert_eq!(format!("{secret:?}"), "***");
        assert_eq!(secret.expose(), "swordfish");
    }
}
