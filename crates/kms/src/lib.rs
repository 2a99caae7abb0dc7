//! Encryption of secrets under a master key.
//!
//! Processes with the master key seal (encrypt) a secret before it is stored in the metadata, and open
//! (decrypt) it when it is needed. The metadata only contains the sealed [`package`].

mod aead;
mod key_ring;
mod master_key;
pub mod package;

pub use key_ring::{KeyRing, KeyRingError, parse_keys};
pub use master_key::{KeyId, MasterKey, MasterKeyError};
pub use package::{OpenError, Purpose};
