//! Authentication data and authorization: identities, credentials, ACLs and policies.
//!
//! All authorization decisions are made in [`authorization`], whatever the protocol. The inputs are
//! policies ([`policy`]), access control lists ([`acl`]), object ownership ([`ownership`]) and public access
//! blocks ([`public_access`]). The crate is pure: it uses no I/O, clock or randomness.

pub mod acl;
pub mod authorization;
pub mod context;
pub mod grants;
pub mod managed;
pub mod ownership;
pub mod policy;
pub mod public_access;
pub mod requester;
pub mod user_names;

mod action;
mod arn;
mod canned_policy;
mod credential;
mod decimal;
mod identity;
mod moment;
mod resource;
#[cfg(test)]
mod testing;

pub use action::Action;
pub use arn::{AccountNumber, AccountNumberError, Arn, ArnKind, Convention};
pub use cairn_types::account::{AccessKeyId as AccessKey, AccessKeyIdError as AccessKeyError};
pub use canned_policy::CannedPolicy;
pub use credential::{Credential, SecretKey};
pub use identity::{
    AccountFacts, CanonicalId, CanonicalIdError, Entity, Identity, NamedPolicy, Permissions,
    Provider, Session, SessionKind, Subject, WebIdentity,
};
pub use resource::Resource;
