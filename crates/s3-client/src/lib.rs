//! Client of S3, for other servers and for the gateway of this process.
//!
//! A [`Request`] is an unsigned value, which [`Object`], [`Upload`] and [`Listing`] build. A
//! [`Client`] sends it within its limits, and turns every failure into an [`Error`]. Below the
//! client is a [`Transport`], which signs: HTTP to an [`Endpoint`], or the gateway of this process
//! in the name of a caller.
//!
//! [`Bucket`] stores named objects under a prefix, and [`ObjectSeries`] a stream of any length.
//! [`ObjectCopy`] copies an object within a server, and [`Presigner`] lets a browser send a
//! request.
//!
//! # Modules
//!
//! Sending:
//!
//! - `client` sends requests over any transport, with timeouts and retries.
//! - `retries` decides whether a failed request is sent again, and when.
//! - `transport` is the interface of the ways to an S3 server.
//! - `endpoint` is the transport over HTTP.
//! - `keys` signs requests.
//! - `credentials` provides fixed keys, keys from a file that is renewed, or sessions of a role.
//! - `presign` creates URLs with a signature in the query.
//! - `request` defines unsigned requests.
//! - `response` holds a response with its whole body.
//! - `error` defines failures, and whether a failed request may have had an effect.
//!
//! Typed requests and their results:
//!
//! - `service` lists, creates and deletes buckets.
//! - `listing` lists objects and versions, one page or page after page.
//! - `version` describes the versions and delete markers in listings.
//! - `object` builds the requests for an object or one of its versions.
//! - `head` holds the properties that `HeadObject` returns.
//! - `condition` keeps a request from acting on another object than the expected one.
//! - `multipart` builds the requests of multipart uploads.
//! - `deletion` deletes many objects with one request.
//! - `acl` handles the access control lists of objects.
//! - `tags` handles the tags of objects.
//! - `lock` handles the retention and legal hold of versions.
//! - `retrieval` handles objects whose bytes are in a cold tier.
//!
//! Work that takes several requests:
//!
//! - `bucket` stores named objects under one prefix, for backups and cold tiers.
//! - `series` stores a stream of any length as a series of objects.
//! - `copy` copies an object within one server, whole or in parts.
//! - `layout` divides an object into parts, within the limits of S3.

mod acl;
mod bucket;
mod client;
mod condition;
mod copy;
mod credentials;
mod deletion;
mod endpoint;
mod error;
mod head;
mod keys;
mod layout;
mod listing;
mod lock;
mod multipart;
mod object;
mod presign;
mod request;
mod response;
mod retries;
mod retrieval;
mod series;
mod service;
mod tags;
#[cfg(test)]
mod tests;
mod transport;
mod version;

pub use acl::{Acl, Grant};
pub use bucket::{Bucket, LockSettings, Space, StoredRetention, VersionRules};
pub use cairn_remote::ByteStream;
pub use client::Client;
pub use condition::Condition;
pub use copy::{CopyProgress, ObjectCopy, Properties};
pub use credentials::{Credentials, WebIdentity};
pub use deletion::Undeleted;
pub use endpoint::Endpoint;
pub use error::{Cause, Error, Rejection, is_key_refusal};
pub use head::{Head, Storage, USER_METADATA_PREFIX, is_metadata};
pub use keys::{Keys, UNSIGNED_PAYLOAD, payload_hash};
pub use layout::{PART_LEN_MAX, PARTS_MAX, PartLayout, PartRange};
pub use listing::{Listing, ListingKind, Marker, Page, Walker};
pub use lock::Retention;
pub use multipart::{ListedUpload, Part, Upload, UploadMarker, UploadPage, UploadSize};
pub use object::Object;
pub use presign::{PresignError, Presigner};
pub use request::Request;
pub use response::Response;
pub use retries::{Retries, promptly};
pub use series::{ObjectSeries, SeriesReader, SeriesWriter};
pub use service::BucketPage;
pub use tags::Tags;
pub use transport::Transport;
pub use version::Version;
