//! Static websites: the configuration of a bucket, its redirects, and error pages.

use bytes::Bytes;
use http::{HeaderValue, Method, Response, StatusCode, header};
use quick_xml::escape::escape;

use crate::error::S3Error;
use crate::uri::encode_path;

/// Website configuration of a bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Website {
    /// Every request is sent to another host. Only `host` and `protocol` are set.
    RedirectAll(Redirect),
    /// The bucket's public objects are served.
    Pages(Pages),
}

/// Configuration of a website that serves objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pages {
    /// Name that is appended to a path which ends with a slash.
    pub index: String,
    /// Key of the page for client errors.
    pub error: Option<String>,
    /// Rules, of which the first match applies.
    pub rules: Vec<RoutingRule>,
}

/// Redirect with its conditions. A missing condition matches every request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RoutingRule {
    /// Beginning of the requested key, before the index is appended.
    pub prefix: Option<String>,
    /// Status of the failed read. Without one, the rule applies before the read.
    pub error: Option<StatusCode>,
    /// Effect of the rule.
    pub redirect: Redirect,
}

/// Target of a redirect. Missing parts are those of the request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Redirect {
    /// `http` or `https`.
    pub protocol: Option<String>,
    /// Host name, which may be followed by a port and a path.
    pub host: Option<String>,
    /// Status, 301 by default. With 200, an extension, the new key is served in place of the requested one.
    pub status: Option<StatusCode>,
    /// Change of the key.
    pub key: Option<Replacement>,
}

/// Change of the requested key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Replacement {
    /// New key.
    Whole(String),
    /// Text in place of the rule's prefix.
    Prefix(String),
}

/// Requested URL.
#[derive(Debug, Clone, Copy)]
pub struct PageUrl<'a> {
    /// `http` or `https`.
    pub protocol: &'a str,
    /// Host with its port.
    pub host: &'a str,
    /// Decoded path without its first slash.
    pub key: &'a str,
    /// Query as it was sent; empty for none.
    pub query: &'a str,
}

impl Pages {
    /// Returns the first rule for `key`, before the read or after it has failed with `error`.
    pub fn rule(&self, key: &str, error: Option<StatusCode>) -> Option<&RoutingRule> {
        self.rules.iter().find(|rule| {
            // Without the permission to list, a missing page is forbidden.
            let covers_hidden = rule.redirect.is_rewrite()
                && rule.error == Some(StatusCode::NOT_FOUND)
                && error == Some(StatusCode::FORBIDDEN);
            (rule.error == error || covers_hidden)
                && key.starts_with(rule.prefix.as_deref().unwrap_or_default())
        })
    }
}

impl RoutingRule {
    /// Returns the rule of a single-page application, which serves `index` for every missing page.
    pub fn single_page(index: &str) -> Self {
        Self {
            prefix: None,
            error: Some(StatusCode::NOT_FOUND),
            redirect: Redirect {
                status: Some(StatusCode::OK),
                key: Some(Replacement::Whole(index.to_owned())),
                ..Redirect::default()
            },
        }
    }

    /// Splits the new key into the rule's own text and the part that stays of the requested `key`.
    pub fn new_key<'a>(&'a self, key: &'a str) -> [&'a str; 2] {
        match &self.redirect.key {
            None => ["", key],
            Some(Replacement::Whole(new)) => [new, ""],
            Some(Replacement::Prefix(new)) => [
                new,
                key.strip_prefix(self.prefix.as_deref().unwrap_or_default())
                    .unwrap_or(key),
            ],
        }
    }
}

impl Redirect {
    /// Whether the new key is served without a redirect.
    pub fn is_rewrite(&self) -> bool {
        self.status == Some(StatusCode::OK)
    }

    /// Redirects `url` to a key from [`RoutingRule::new_key`]. The rule's own text may begin a query or a fragment,
    /// as in `#!/`; otherwise the request's query is kept.
    pub fn response(&self, url: PageUrl<'_>, [own, rest]: [&str; 2]) -> Response<Bytes> {
        let protocol = self.protocol.as_deref().unwrap_or(url.protocol);
        let host = self
            .host
            .as_deref()
            .unwrap_or_else(|| match url.host.rsplit_once(':') {
                // The port belongs to the other protocol.
                Some((name, _)) if protocol != url.protocol => name,
                _ => url.host,
            });
        let host = host.trim_end_matches('/');
        let query = if own.contains(['?', '#']) {
            ""
        } else {
            url.query
        };
        let location = format!("{protocol}://{host}/{own}{}", encode_path(rest));
        redirect(
            self.status.unwrap_or(StatusCode::MOVED_PERMANENTLY),
            &location,
            query,
        )
    }
}

/// Returns a redirect. Encodes the characters that no URL can have.
pub fn redirect(status: StatusCode, location: &str, query: &str) -> Response<Bytes> {
    let mut url = String::new();
    let separator = (!query.is_empty()).then_some('?');
    for character in location.chars().chain(separator).chain(query.chars()) {
        if character.is_ascii_graphic() {
            url.push(character);
        } else {
            url += &encode_path(&character.to_string());
        }
    }
    let mut response = Response::new(Bytes::new());
    *response.status_mut() = status;
    response
        .headers_mut()
        .extend(HeaderValue::try_from(url).map(|url| (header::LOCATION, url)));
    response
}

/// Returns the built-in page for `error`. `document_error` is the reason why the website's own page is not served.
pub fn error_page(
    error: &S3Error,
    document_error: Option<&S3Error>,
    method: &Method,
    request_id: &str,
    host_id: &str,
) -> Response<Bytes> {
    let status = error.code().status();
    let mut page =
        format!("<html>\n<head><title>{status}</title></head>\n<body>\n<h1>{status}</h1>\n");
    add_list(
        &mut page,
        error,
        &[("RequestId", request_id), ("HostId", host_id)],
    );
    if let Some(error) = document_error {
        page += "<h3>An Error Occurred While Attempting to Retrieve a Custom Error Document</h3>\n";
        add_list(&mut page, error, &[]);
    }
    page += "<hr/>\n</body>\n</html>\n";
    let mut response = Response::new(if method == Method::HEAD {
        Bytes::new()
    } else {
        page.into()
    });
    response.headers_mut().insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("text/html; charset=utf-8"),
    );
    set_error(&mut response, error);
    response
}

/// Gives a page the status and the headers of `error`.
pub fn set_error<B>(response: &mut Response<B>, error: &S3Error) {
    let status = error.code().status();
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(
        "x-amz-error-code",
        HeaderValue::from_static(error.code().name()),
    );
    if let Ok(message) = HeaderValue::from_bytes(error.message().as_bytes()) {
        headers.insert("x-amz-error-message", message);
    }
    if status == StatusCode::METHOD_NOT_ALLOWED {
        headers.insert(
            header::ALLOW,
            HeaderValue::from_static("GET, HEAD, OPTIONS"),
        );
    }
}

fn add_list(page: &mut String, error: &S3Error, more: &[(&'static str, &str)]) {
    let first = [("Code", error.code().name()), ("Message", error.message())];
    let details = error
        .details()
        .iter()
        .map(|(name, value)| (*name, value.as_str()));
    *page += "<ul>\n";
    for (name, value) in first.into_iter().chain(details).chain(more.iter().copied()) {
        page.extend(["<li>", name, ": ", &escape(value), "</li>\n"]);
    }
    *page += "</ul>\n";
}
