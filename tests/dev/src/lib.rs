//! Harness of the black-box tests. It starts `cairn dev` as a process, sends S3 requests, and writes content
//! that can be checked from a seed alone. The harness and the product share no code.
//!
//! There are four clients:
//!
//! - [`connection`] sends bytes that no library would send.
//! - [`client`] is lean enough for load.
//! - [`caller`] blocks, and also calls IAM and STS.
//! - The conformance crate adds the AWS SDK, which customers use.

#![expect(
    clippy::disallowed_methods,
    reason = "tests see the server from outside: real clocks, their own environment, and no `runtime`"
)]

pub mod body;
pub mod caller;
pub mod checksum;
pub mod client;
pub mod connection;
pub mod fake_time;
pub mod inline;
pub mod key_model;
pub mod lifecycle;
pub mod metrics;
pub mod policy;
pub mod ports;
pub mod relay;
pub mod request;
pub mod rng;
pub mod scratch;
pub mod server;
pub mod sign;
mod signed_chunks;
pub mod skip;
pub mod small_disk;
pub mod tool;
pub mod wait;
pub mod webhook;
pub mod xml;
