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
//! `output` builds successful responses. `error` builds error responses from the codes defined in `code`. The
//! crate does no I/O, reads no clock and has no access to the cluster.

pub mod auth;
pub mod body;
pub mod change_feed;
pub mod checksum;
pub mod code;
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
