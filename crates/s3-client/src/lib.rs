//! Client of S3, for other servers and for the gateway of this process.
//!
//! A [`Request`] is an unsigned value, which [`Object`], [`Upload`] and [`Listing`] build. A [`Client`] sends it
//! within its limits, and turns every failure into an [`Error`]. Below the client is a [`Transport`], which signs:
//! HTTP to an [`Endpoint`], or the gateway of this process in the name of a caller.
//!
//! [`Bucket`] stores named objects under a prefix, and [`Volumes`] a stream of any length.

mod bucket;
mod client;
mod credentials;
mod endpoint;
mod error;
mod keys;
mod layout;
mod listing;
mod multipart;
mod object;
mod request;
mod response;
#[cfg(test)]
mod tests;
mod transport;
mod version;
mod volumes;

pub use bucket::Bucket;
pub use cairn_remote::ByteStream;
pub use client::{Client, Retries};
pub use credentials::{Credentials, WebIdentity};
pub use endpoint::Endpoint;
pub use error::{Cause, Error, Outcome, Rejection};
pub use keys::{Keys, UNSIGNED_PAYLOAD, payload_hash};
pub use layout::{PART_LEN_MAX, PARTS_MAX, PartLayout, PartRange};
pub use listing::{Listing, ListingKind, Marker, Page, Walker};
pub use multipart::{Part, Upload};
pub use object::Object;
pub use request::Request;
pub use response::Response;
pub use transport::Transport;
pub use version::Version;
pub use volumes::{VolumeReader, VolumeWriter, Volumes};
