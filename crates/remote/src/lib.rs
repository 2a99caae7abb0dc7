//! Clients of servers outside the cluster: HTTP and S3.
//!
//! [`HttpClient`] sends requests to one server, [`Bucket`] adds the S3 protocol, and [`Volumes`] stores a stream
//! of any length in a bucket. A client for a URL that a user gives needs an [`AddressGuard`].

mod bucket;
mod credentials;
mod guard;
mod http_client;
mod tcp;
#[cfg(test)]
mod tests;
mod tls;
mod volumes;

pub use bucket::{Bucket, BucketConfig, Rejection, RemoteVersion, RemoteVersionPage};
pub use credentials::{Credentials, WebIdentity};
pub use guard::AddressGuard;
pub use http_client::{ByteStream, HttpClient, InProcessServer};
pub use tcp::{Proxy, connect};
pub use tls::{tls_config, tls_config_from_pem};
pub use volumes::{VolumeReader, VolumeWriter, Volumes};
