//! Connects the web pages with the console's port, which opens long before the gateway that they need.

use std::io;
use std::sync::{Arc, OnceLock};

use cairn_admin::listener::{self, AdminListener, Handshake, PageBody, Peer, Transport, page_body};
use cairn_config::Config;
use cairn_console::Pages;
use cairn_gateway::{Browser, Tls, TrustedProxies};
use futures::future::BoxFuture;
use http::{HeaderValue, Request, Response, StatusCode, Uri, header};
use hyper::body::Incoming;

use crate::gateway::trusted_proxies;
use crate::system::open_files;

/// Response to a browser on another machine that uses plain HTTP.
const NEEDS_HTTPS: &str = "\
This connection is not encrypted, so the console takes no keys over it. Choose one of these:

- Turn on HTTPS, in Cairn or in a proxy that s3.trusted_proxies lists.
- Forward the ports, as with `ssh -L 9000:127.0.0.1:9000 -L 9001:127.0.0.1:9001 MACHINE`, and open http://127.0.0.1:9001.
- In a network that you trust, put the address of this page into the setting console.public_url.
";

/// Web pages of a gateway or of a single server. They respond with 503 until the gateway has started.
pub struct WebPages {
    proxies: TrustedProxies,
    has_public_url: bool,
    /// Whether other machines get no pages over plain HTTP, unless a setting allows that.
    guards_plain_http: bool,
    tls: OnceLock<Arc<Tls>>,
    pages: OnceLock<Arc<Pages>>,
}

impl WebPages {
    /// Adds the pages to `console`. Returns `None` if they are off.
    pub fn mount(config: &Config, console: &AdminListener) -> Option<Arc<Self>> {
        let guards_plain_http = !config.mode().serves_pages_without_tls();
        config.console.pages.then(|| {
            let pages = Arc::new(Self {
                proxies: trusted_proxies(&config.s3),
                has_public_url: config.console.public_url().is_some(),
                guards_plain_http,
                tls: OnceLock::new(),
                pages: OnceLock::new(),
            });
            let slots = open_files::browser_connections(open_files::raise());
            console.mount(Arc::<Self>::clone(&pages), slots);
            pages
        })
    }

    /// Enables HTTPS besides HTTP.
    pub fn use_certificate(&self, tls: &Arc<Tls>) {
        self.tls.get_or_init(|| Arc::clone(tls));
    }

    /// Begins to serve `pages`.
    pub(crate) fn open(&self, pages: Arc<Pages>) {
        self.pages.get_or_init(|| pages);
    }

    /// Returns the HTTPS form of a plain request's URL if the server has a certificate, so that nobody types a
    /// secret into a plain page. Behind a proxy, the proxy has to redirect.
    fn secure_location(&self, browser: &Browser, uri: &Uri) -> Option<HeaderValue> {
        self.tls.get()?;
        if !self.is_plain_by_default(browser) {
            return None;
        }
        let location = format!("https://{}{}", browser.host()?, uri.path_and_query()?);
        HeaderValue::from_bytes(location.as_bytes()).ok()
    }

    /// Whether a browser uses plain HTTP, and neither a proxy nor `console.public_url` has chosen that.
    fn is_plain_by_default(&self, browser: &Browser) -> bool {
        !browser.is_secure() && !browser.is_behind_proxy() && !self.has_public_url
    }

    /// Whether a browser gets no page, because what it enters would cross the network in the clear.
    fn refuses(&self, browser: &Browser) -> bool {
        let address = browser.address();
        let is_local = address.is_some_and(|address| address.to_canonical().is_loopback());
        self.guards_plain_http && !is_local && self.is_plain_by_default(browser)
    }
}

impl listener::Pages for WebPages {
    fn respond(&self, request: Request<Incoming>, peer: Peer) -> BoxFuture<'_, Response<PageBody>> {
        Box::pin(async move {
            let browser = self
                .proxies
                .browser(peer.address, peer.tls_version, request.headers());
            if let Some(location) = self.secure_location(&browser, request.uri()) {
                let mut response = listener::text(StatusCode::SEE_OTHER, "use HTTPS\n");
                response.headers_mut().insert(header::LOCATION, location);
                return response.map(page_body);
            }
            if self.refuses(&browser) {
                return listener::text(StatusCode::FORBIDDEN, NEEDS_HTTPS).map(page_body);
            }
            let Some(pages) = self.pages.get() else {
                let reason =
                    "The server is starting, and is not ready yet. /-/ready shows the reason.\n";
                return listener::text(StatusCode::SERVICE_UNAVAILABLE, reason).map(page_body);
            };
            Arc::clone(pages).respond(request, browser).await
        })
    }

    fn accept_tls(
        &self,
        handshake: Handshake,
    ) -> BoxFuture<'_, io::Result<(Box<dyn Transport>, &'static str)>> {
        Box::pin(async move {
            let missing = || io::Error::other("the server has no certificate");
            let tls = self.tls.get().ok_or_else(missing)?;
            let (stream, version) = tls.accept_http_1(handshake).await?;
            Ok((Box::new(stream) as Box<dyn Transport>, version))
        })
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderMap;

    use super::*;

    #[test]
    fn plain_http_from_other_machines_is_refused_by_default() {
        for (peer, tls_version, has_public_url, is_refused) in [
            ("192.0.2.7:1", None, false, true),
            ("192.0.2.7:1", Some("1.3"), false, false),
            ("192.0.2.7:1", None, true, false),
            ("127.0.0.1:1", None, false, false),
            ("[::ffff:127.0.0.1]:1", None, false, false),
        ] {
            let pages = WebPages {
                proxies: trusted_proxies(&Config::default().s3),
                has_public_url,
                guards_plain_http: true,
                tls: OnceLock::new(),
                pages: OnceLock::new(),
            };
            let peer = peer.parse().unwrap();
            let browser = pages.proxies.browser(peer, tls_version, &HeaderMap::new());
            assert_eq!(pages.refuses(&browser), is_refused, "{peer}");
        }
    }
}
