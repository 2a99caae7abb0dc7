//! Location of a server's admin API.

use std::net::SocketAddr;
use std::path::Path;
use std::{fmt, io};

use cairn_remote::HttpClient;
use cairn_rpc::tls::ConsoleTrust;
use http::Uri;

/// Console port of one server. `Display` prints its URL.
#[derive(Clone)]
pub struct Console {
    url: String,
    pub(super) client: HttpClient,
    /// Whether the server has to show a certificate of its cluster.
    has_cluster_tls: bool,
}

impl Console {
    /// Creates a console from an HTTP or HTTPS URL, whose host is resolved for each request. HTTPS trusts the
    /// certificates in `ca_file`, or those of the system if the path is empty. Blocks while it reads them.
    ///
    /// # Errors
    /// When the URL has another scheme, or no CA certificate can be read.
    pub fn new(url: Uri, ca_file: &Path) -> io::Result<Self> {
        Ok(Self {
            url: url.to_string().trim_end_matches('/').to_owned(),
            client: HttpClient::new(url, ca_file)?,
            has_cluster_tls: false,
        })
    }

    /// Creates the console of a cluster's process at `host:port`, which is called with TLS only.
    ///
    /// # Errors
    /// When `address` is malformed.
    pub fn of_cluster(address: &str, trust: &ConsoleTrust) -> io::Result<Self> {
        let url = format!("https://{address}");
        let endpoint = url.parse().map_err(io::Error::other)?;
        Ok(Self {
            client: HttpClient::with_tls(endpoint, Some(trust.config()))?,
            url,
            has_cluster_tls: true,
        })
    }

    /// Describes a failure of the connection.
    pub(super) fn describe(&self, error: &io::Error) -> String {
        // This is the kind of all errors of TLS.
        if self.has_cluster_tls && error.kind() == io::ErrorKind::InvalidData {
            let reason = "it shows no valid certificate of this cluster; if its certificate has expired, \
                          use `cairn admin` on its machine";
            return reason.to_owned();
        }
        error.to_string()
    }
}

impl From<SocketAddr> for Console {
    fn from(address: SocketAddr) -> Self {
        let url = format!("http://{address}");
        let endpoint = url.parse().expect("a socket address is an authority");
        let client = HttpClient::with_tls(endpoint, None).expect("the scheme is http");
        Self {
            url,
            client,
            has_cluster_tls: false,
        }
    }
}

impl fmt::Display for Console {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.url)
    }
}

impl fmt::Debug for Console {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.url)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_socket_address_makes_a_url() {
        for address in ["127.0.0.1:9001", "[::1]:9001", "[fe80::1%2]:9001"] {
            let console = Console::from(address.parse::<SocketAddr>().unwrap());
            assert_eq!(console.to_string(), format!("http://{address}"));
        }
    }
}
