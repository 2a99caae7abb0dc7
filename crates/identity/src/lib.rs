//! Users, groups, roles and sessions of a cluster, and the permissions that they have.
//!
//! The [`IdentityService`] keeps a [`Directory`] of all identities current, changes it by a
//! [`Transaction`], and finds the [`Signer`] of a request. It authorizes nothing: `cairn_policy`
//! decides.
//!
//! # Modules
//!
//! - `service` is the entry through which a process reads and changes identities, and issues
//!   sessions.
//! - `directory` is an immutable snapshot of all identities, with lookups by name and ARN.
//! - `transaction` collects changes against one snapshot, and applies them atomically.
//! - `replaced_policy` makes the write of a policy conditional on its present document.
//! - `record` defines users, groups, roles, policies and providers, and their stored form.
//! - `topic` defines SNS topics, which are receivers of events that users create.
//! - `resolve` turns a user, role or session into the identity that `cairn_policy` decides about.
//! - `cache` keeps parsed policies, within a limit in bytes.
//! - `token` seals and opens session tokens.
//! - `key_pair` generates access keys, and seals their secrets.
//! - `vacant_name` removes the names of deleted users, roles and accounts from policies and ACLs.
//! - `limits` defines the limits on the number and the size of identities.
//! - `error` defines errors, none of which contains a secret or a token.

mod cache;
mod directory;
mod error;
mod key_pair;
mod limits;
mod record;
mod replaced_policy;
mod resolve;
mod service;
mod token;
mod topic;
mod transaction;
mod vacant_name;

pub use directory::{AWS_ACCOUNT, DEFAULT_ACCOUNT, Directory, PolicyUsage, owner_name};
pub use error::{IdentityError, LookupError};
pub use key_pair::KeyPair;
pub use limits::Limits;
pub use record::{
    AccessKey, Entity, Group, IamRecord, KeyTerms, Kind, LastUse, ManagedPolicy, OidcProvider,
    Permissions, PolicyHolder, PolicyVersion, Record, Role, StoredGrant, Tag, Trust, User,
    UserKind,
};
pub use record::{managed, minio};
pub use replaced_policy::ReplacedPolicy;
pub use service::{
    EndedGrants, IdentityConfig, IdentityService, IssuedSession, SessionSource, SessionSubject,
    Signer,
};
pub use token::{FederatedProvenance, SessionDetails};
pub use topic::{PushEndpoint, Topic};
pub use transaction::Transaction;
