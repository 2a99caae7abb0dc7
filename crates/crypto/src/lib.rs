//! Encryption of secrets and of object data. The crate does no I/O.
//!
//! Processes with the master key seal (encrypt) a secret before it is stored in the metadata, and open
//! (decrypt) it when it is needed. The metadata only contains the sealed [`package`].
//!
//! A [`DataKey`] encrypts each [`body`] of one version, and is stored sealed by a [`WrappingKey`].

mod aead;
pub mod body;
mod data_key;
mod key_ring;
mod master_key;
pub mod package;

pub use data_key::{DataKey, WrappingKey};
pub use key_ring::{KeyRing, KeyRingError, parse_keys};
pub use master_key::{KeyId, MasterKey, MasterKeyError};
pub use package::{OpenError, Purpose};
