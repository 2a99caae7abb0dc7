//! Clients of servers outside the cluster: HTTP and S3.
//!
//! [`HttpClient`] sends requests to one server, [`Bucket`] adds the S3 protocol, and [`Volumes`] stores a stream
//! of any length in a bucket.

mod bucket;
mod http_client;
#[cfg(test)]
mod tests;
mod volumes;

pub use bucket::{Bucket, BucketConfig};
pub use http_client::HttpClient;
pub use volumes::{VolumeReader, VolumeWriter, Volumes};
