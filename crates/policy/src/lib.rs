//! Authentication data and authorization: identities, credentials, ACLs and policies.
//!
//! All authorization decisions are made in [`authorization`], whatever the protocol. The crate is
//! pure: it uses no I/O, clock or randomness.
//!
//! # Modules
//!
//! Rules of access:
//!
//! - `authorization` decides a request from all the rules below, in the order of AWS.
//! - `policy` parses and evaluates the policies of buckets, identities and roles.
//! - `acl` evaluates access control lists.
//! - `ownership` determines the owner of a bucket's objects, and whether ACLs are in effect.
//! - `public_access` defines the blocks that override a bucket's policy and ACLs.
//! - `grants` defines the right to read or to write in one folder of one bucket.
//! - `managed` has the built-in policies with the names of AWS's managed policies.
//! - `canned_policy` has the named bucket policies for anonymous access, such as `download`.
//!
//! Descriptions of a request:
//!
//! - `identity` describes the user, role or session that has signed a request.
//! - `credential` pairs a secret key with its identity.
//! - `requester` presents the sender of a request to policies and ACLs.
//! - `action` names actions as policies spell them.
//! - `resource` names the resources that actions apply to.
//! - `context` holds the condition keys that policies can test and use as variables.
//!
//! Values in policies:
//!
//! - `arn` parses and formats account numbers and the ARNs of IAM and STS.
//! - `user_names` defines the names by which policies refer to a user.
//! - `decimal` has exact decimal numbers for numeric conditions.
//! - `moment` parses the points in time of date conditions.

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
