//! Settings of the console, and the addresses at which a browser reaches it and the S3 API.

use cairn_config::BaseUrl;
use cairn_gateway::Browser;

/// Settings of the pages.
#[derive(Debug, Clone)]
pub struct Config {
    /// Address of the console for browsers; `None` takes it from each request.
    pub public_url: Option<BaseUrl>,
    /// Address of the S3 API for browsers; `None` means the console's host with `s3_port`.
    pub s3_url: Option<BaseUrl>,
    /// Port on which this process serves S3.
    pub s3_port: u16,
    /// Whether `s3_port` requires TLS.
    pub s3_has_tls: bool,
    /// Whether policies can open the pages about the cluster.
    pub has_operator_policies: bool,
    /// Region in signatures.
    pub region: String,
    /// Distinguishes the cookies of clusters on one host, because browsers send cookies to all ports.
    pub cluster_id: String,
}

impl Config {
    /// Returns the addresses of the console and of the S3 API; `None` if the request lacks a valid host.
    pub(crate) fn addresses(&self, browser: &Browser) -> Option<(BaseUrl, BaseUrl)> {
        let console = self.public_url.clone().or_else(|| {
            let scheme = if browser.is_secure() { "https" } else { "http" };
            BaseUrl::parse_origin(&format!("{scheme}://{}", browser.host()?)).ok()
        })?;
        let beside = || console.beside(self.s3_has_tls, self.s3_port);
        let s3 = self.s3_url.clone().unwrap_or_else(beside);
        Some((console, s3))
    }
}
