//! Location of a server's admin API.

use std::net::SocketAddr;
use std::path::Path;
use std::{fmt, io};

use cairn_remote::HttpClient;
use http::Uri;

/// Console port of one server. `Display` prints its URL.
#[derive(Clone)]
pub struct Console {
    url: String,
    pub(super) client: HttpClient,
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
        })
    }
}

impl From<SocketAddr> for Console {
    fn from(address: SocketAddr) -> Self {
        let url = format!("http://{address}");
        let endpoint = url.parse().expect("a socket address is an authority");
        let client = HttpClient::with_tls(endpoint, None).expect("the scheme is http");
        Self { url, client }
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
