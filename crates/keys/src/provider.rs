//! Interface of the services that hold named keys.

use cairn_crypto::WrappingKey;
use futures::future::BoxFuture;

use crate::KeyError;

/// Source of wrapping keys. All futures are cancel safe.
pub(crate) trait KeyProvider: Send + Sync {
    /// Returns a wrapping key for new data keys, protected by the newest version of the named key.
    fn issue<'a>(&'a self, request: KeyRequest<'a>) -> BoxFuture<'a, Result<IssuedKey, KeyError>>;

    /// Returns the wrapping key that was issued with `reference`.
    fn recover<'a>(
        &'a self,
        request: KeyRequest<'a>,
        reference: &'a [u8],
    ) -> BoxFuture<'a, Result<WrappingKey, KeyError>>;

    /// Returns the version of the named key that `reference` depends on; `None` if it is malformed.
    fn version(&self, reference: &[u8]) -> Option<u32>;
}

/// Key that a call of a provider refers to.
#[derive(Debug, Clone, Copy)]
pub(crate) struct KeyRequest<'a> {
    /// Valid name of a key.
    pub(crate) name: &'a str,
    /// Whether an earlier reply of an external provider may be reused.
    pub(crate) may_reuse: bool,
}

/// Wrapping key, with the means to get it again.
#[derive(Debug, Clone)]
pub(crate) struct IssuedKey {
    pub(crate) key: WrappingKey,
    /// Up to `REFERENCE_LEN_MAX` bytes that are stored with each data key. They are not secret.
    pub(crate) reference: Vec<u8>,
}

/// Maximum length of a reference in bytes. Vault's longest ones, from RSA-4096 keys, have about 700.
pub(crate) const REFERENCE_LEN_MAX: usize = 1024;
