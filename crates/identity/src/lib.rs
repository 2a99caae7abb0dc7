//! Users, groups, roles and sessions of a cluster, and the permissions that they have.
//!
//! The [`IdentityService`] keeps a [`Directory`] of all identities current, changes it by a [`Transaction`],
//! and finds the [`Signer`] of a request. It authorizes nothing: `cairn_policy` decides.

mod cache;
mod directory;
mod error;
mod key_pair;
mod limits;
mod record;
mod resolve;
mod service;
mod token;
mod topic;
mod transaction;
mod vacant_name;

pub use directory::{AWS_ACCOUNT, DEFAULT_ACCOUNT, Directory, PolicyUsage};
pub use error::{IdentityError, LookupError};
pub use key_pair::KeyPair;
pub use limits::Limits;
pub use record::minio;
pub use record::{
    AccessKey, Entity, Group, IamRecord, KeyTerms, Kind, LastUse, ManagedPolicy, OidcProvider,
    Permissions, PolicyHolder, PolicyVersion, Record, Role, StoredGrant, Tag, Trust, User,
    UserKind,
};
pub use service::{
    EndedGrants, IdentityConfig, IdentityService, IssuedSession, SessionSource, SessionSubject,
    Signer,
};
pub use token::{FederatedOrigin, SessionDetails};
pub use topic::{PushEndpoint, Topic};
pub use transaction::Transaction;
