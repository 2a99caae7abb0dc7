//! Clients of servers outside the cluster: HTTP and S3.
//!
//! [`HttpClient`] sends requests to one server, [`Bucket`] adds the S3 protocol, and [`Volumes`] stores a stream
//! of any length in a bucket. A client for a URL that a user gives needs an [`AddressGuard`].

mod bucket;
mod guard;
mod http_client;
#[cfg(test)]
mod tests;
mod volumes;

pub use bucket::{Bucket, BucketConfig, Rejection, RemoteVersion, RemoteVersionPage};
pub use guard::AddressGuard;
pub use http_client::{ByteStream, HttpClient, InProcessServer, tls_config};
pub use volumes::{VolumeReader, VolumeWriter, Volumes};
