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

/// Web pages of a gateway or of a single server. They respond with 503 until the gateway has started.
pub struct WebPages {
    proxies: TrustedProxies,
    has_public_url: bool,
    tls: OnceLock<Arc<Tls>>,
    pages: OnceLock<Arc<Pages>>,
}

impl WebPages {
    /// Adds the pages to `console`. Returns `None` if they are off.
    pub fn mount(config: &Config, console: &AdminListener) -> Option<Arc<Self>> {
        config.console.pages.then(|| {
            let pages = Arc::new(Self {
                proxies: trusted_proxies(&config.s3),
                has_public_url: config.console.public_url().is_some(),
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
        if browser.is_secure() || browser.is_behind_proxy() || self.has_public_url {
            return None;
        }
        let location = format!("https://{}{}", browser.host()?, uri.path_and_query()?);
        HeaderValue::from_bytes(location.as_bytes()).ok()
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
