//! S3 protocol: converts HTTP requests to typed S3 requests, and typed results to HTTP responses.
//!
//! A request passes these modules in order:
//! 1. `route` selects the operation from the table in `operations`.
//! 2. `auth` verifies the signature, `query_headers` adds the headers that the query carries, and
//!    `empty_values` removes the options that are not set.
//! 3. `unsupported` rejects unsupported headers and parameters.
//! 4. `input` parses the head into one typed value.
//! 5. `body` verifies the bytes while they are streamed.
//!
//! `output` builds successful responses. `error` builds error responses from the codes defined in
//! `code`. The crate does no I/O, reads no clock and has no access to the cluster.
//!
//! # Modules
//!
//! Requests:
//!
//! - `operations` is the table of all S3 operations, with their permissions and limits.
//! - `route` finds the operation, the bucket and the key of a request.
//! - `auth` verifies signatures of versions 4 and 2, in headers, queries and forms.
//! - `query` parses the query string.
//! - `query_headers` extracts the headers that a presigned URL carries in its query.
//! - `empty_values` removes the headers and parameters for which an empty value means none.
//! - `unsupported` rejects requests that use unsupported features.
//! - `input` parses the typed input of each operation, and checks it against the limits of S3.
//! - `new_key` checks the key of a new object.
//! - `body` verifies the length, chunk signatures and checksums of a body while it is streamed.
//! - `form` decodes uploads from HTML forms, and checks the policies that authorize them.
//!
//! Responses:
//!
//! - `output` builds the response of each operation.
//! - `error` builds error responses.
//! - `code` defines the name, HTTP status and default message of each error code.
//! - `dialect` has one function for each decision in which AWS and Ceph differ.
//! - `compatibility` has the decisions that also depend on the mode, the bucket's origin or the
//!   client.
//!
//! Formats:
//!
//! - `xml` parses, checks and writes XML documents.
//! - `checksum` computes object checksums, and encodes them for headers and XML.
//! - `date` parses and formats the dates of HTTP, signatures and XML.
//! - `uri` does percent-encoding as S3 reads and signs it.
//! - `encoded_word` encodes metadata that is not printable ASCII for headers.
//! - `endpoint` parses the host and port of an S3 API.
//! - `list_token` encodes the continuation tokens of listings.
//!
//! Features of buckets and objects:
//!
//! - `cors` matches requests against a bucket's CORS rules.
//! - `encryption` defines the headers of server-side encryption, and a bucket's default.
//! - `notification` defines the rules that select changes for a receiver of events.
//! - `replication` defines replication rules, and the headers of replicas between two Cairns.
//! - `website` defines the configuration of a static website, with its redirects and error pages.
//! - `change_feed` defines the requests and responses of the change feed, an extension of Cairn.

pub mod auth;
pub mod body;
pub mod change_feed;
pub mod checksum;
pub mod code;
pub mod compatibility;
pub mod cors;
pub mod date;
pub mod dialect;
pub mod empty_values;
pub mod encoded_word;
pub mod encryption;
pub mod endpoint;
pub mod error;
pub mod form;
pub mod input;
pub mod list_token;
pub mod new_key;
pub mod notification;
pub mod operations;
pub mod output;
pub mod query;
pub mod query_headers;
pub mod replication;
pub mod route;
pub mod unsupported;
pub mod uri;
pub mod website;
pub mod xml;
