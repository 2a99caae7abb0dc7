//! Encryption of secrets and of object data. The crate does no I/O.
//!
//! Processes with the master key seal (encrypt) a secret before it is stored in the metadata, and
//! open (decrypt) it when it is needed. The metadata only contains the sealed [`package`].
//!
//! A [`DataKey`] encrypts each [`body`] of one version, and is stored sealed by a [`WrappingKey`].
//!
//! # Modules
//!
//! - `master_key` defines a master key and its text form.
//! - `key_ring` holds the master keys of a process, of which there are several during a rotation.
//! - `package` defines the format of sealed secrets.
//! - `data_key` defines data keys, and the keys that seal them.
//! - `body` encrypts object data in packages, each of which can be decrypted alone.
//! - `aead` applies AES-256-GCM to texts that are in memory as a whole.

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
