//! Key management: the providers that seal the data keys of objects.
//!
//! [`Keys`] generates and opens data keys. A data key is sealed by a *wrapping key*, which comes
//! from the customer or from a provider: the [`ClusterKeys`] in the root group, or the transit
//! engine of Vault. The stored *envelope* names the provider, so a change of the configuration does
//! not affect existing objects.
//!
//! # Modules
//!
//! - `keys` generates and opens data keys.
//! - `envelope` defines the stored form of a data key.
//! - `provider` is the interface of the services that hold named keys.
//! - `cluster` is the built-in provider, whose keys the root group stores sealed by a master key.
//! - `vault` is the provider that calls Vault.
//! - `reseal` seals stored data keys with the newest version of their key, after a rotation.
//! - `error` defines errors, none of which contains key material.

mod cluster;
mod envelope;
mod error;
mod keys;
mod provider;
mod reseal;
mod vault;

pub use cluster::{ClusterKeys, IdentityKey, MasterKeys};
pub use error::KeyError;
pub use keys::{KeyAdmission, Keys, KeysConfig};
pub use reseal::ResealedPage;
pub use vault::{TokenTrouble, VaultConfig};
