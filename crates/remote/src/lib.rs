//! HTTP client for servers outside the cluster.
//!
//! [`HttpClient`] sends requests to one server, directly or through a [`Proxy`]. A client for a URL
//! that a user gives needs an [`AddressGuard`].
//!
//! # Modules
//!
//! - `http_client` is the HTTP/1.1 client for one server.
//! - `tcp` connects to a host with several addresses, or through a proxy.
//! - `tls` verifies the certificates of servers.
//! - `guard` keeps a URL that a user gives from leading into internal networks.

mod guard;
mod http_client;
mod tcp;
#[cfg(test)]
mod tests;
mod tls;

pub use guard::AddressGuard;
pub use http_client::{ByteStream, HttpClient};
pub use tcp::{Proxy, connect};
pub use tls::{
    read_pem_file, start_tls, tls_algorithms, tls_config, tls_config_from_pem,
    tls_config_with_system,
};
