//! Built-in CORS rule that lets the console's pages use the URLs that the console has presigned for them.
//!
//! The rule needs a signature, so that it opens no public bucket to a page. A signature is not enough, because
//! any site could make one with the default key of `cairn dev`.

use std::net::IpAddr;

use cairn_s3::query::Query;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, header};

use crate::Gateway;
use crate::browser::host_name;

/// Parameter of a presigned URL that names the origin of the page for which it is meant.
pub const ORIGIN_PARAMETER: &str = "x-cairn-origin";

/// Origins that the console's pages can have: the host name of the S3 request or a loopback address with any
/// port, and the configured origin.
#[derive(Debug, Clone, Default)]
pub struct ConsoleOrigins {
    /// Origin of `console.public_url`.
    pub public: Option<String>,
}

impl ConsoleOrigins {
    fn contains(&self, origin: &str, parts: &Parts) -> bool {
        let host = parts.headers.get(header::HOST);
        let s3_name = host
            .and_then(|host| host_name(host.to_str().ok()?))
            .or(parts.uri.host())
            .map(|name| name.trim_end_matches('.'));
        let name = origin
            .split_once("://")
            .and_then(|(_, host)| host_name(host))
            .map(|name| name.trim_end_matches('.'));
        self.public.as_deref() == Some(origin)
            || name.is_some_and(|name| Some(name) == s3_name || is_loopback(name))
    }
}

impl Gateway {
    /// Returns the headers for a request or its preflight; `None` if the rule does not apply. The signature is not
    /// verified here: with a wrong one, the page can read only the error.
    pub(super) fn console_cors_headers(&self, parts: &Parts) -> Option<HeaderMap> {
        let origin = parts.headers.get(header::ORIGIN)?;
        let query = Query::parse(parts.uri.query()).ok()?;
        let named = query
            .get(ORIGIN_PARAMETER)
            .filter(|named| origin == named)?;
        let claim = self.authenticator.parse_claim(parts, &query).ok()?;
        // Only Version 4 signs all parameters. A form upload ignores a signature in the query.
        let is_presigned = claim.access_key().is_some()
            && query.contains("X-Amz-Algorithm")
            && matches!(
                parts.method,
                Method::GET | Method::HEAD | Method::PUT | Method::OPTIONS
            );
        if !is_presigned || !self.config.console.as_ref()?.contains(named, parts) {
            return None;
        }
        let mut headers = HeaderMap::new();
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone());
        let mut add = |name, value| headers.insert(name, HeaderValue::from_static(value));
        add(header::VARY, "Origin");
        if parts.method == Method::OPTIONS {
            add(header::ACCESS_CONTROL_ALLOW_METHODS, "GET, HEAD, PUT");
            add(header::ACCESS_CONTROL_ALLOW_HEADERS, "*");
        } else {
            add(header::ACCESS_CONTROL_EXPOSE_HEADERS, "*");
        }
        Some(headers)
    }
}

fn is_loopback(name: &str) -> bool {
    let address = name.trim_matches(['[', ']']).parse::<IpAddr>();
    name == "localhost" || address.is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use cairn_runtime::SystemClock;

    use super::*;
    use crate::test_gateway;

    #[tokio::test]
    async fn rule_needs_a_presigned_url_that_names_an_origin_of_the_console() {
        let mut gateway = test_gateway::without_metadata(&SystemClock::shared());
        let public = "https://console.example";
        let foreign = "https://localhost.example";
        gateway.config.console = Some(ConsoleOrigins {
            public: Some(public.to_owned()),
        });
        let signed = format!(
            "X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=root/20300101/us-east-1/s3/aws4_request&\
             X-Amz-Date=20300101T000000Z&X-Amz-Expires=60&X-Amz-SignedHeaders=host&X-Amz-Signature={:064}",
            0
        );
        let applies = |method: &str, origin: &str, named: &str, signature: &str| {
            let request = http::Request::builder()
                .method(method)
                .uri(format!(
                    "/bucket/key?{ORIGIN_PARAMETER}={named}&{signature}"
                ))
                .header("host", "s3.example:9000")
                .header("origin", origin);
            gateway
                .console_cors_headers(&request.body(()).unwrap().into_parts().0)
                .is_some()
        };
        for origin in [
            public,
            "http://s3.example:9001",
            "http://localhost:1",
            "http://[::1]:1",
        ] {
            assert!(applies("OPTIONS", origin, origin, &signed), "{origin}");
            assert!(applies("PUT", origin, origin, &signed), "{origin}");
        }
        assert!(!applies("GET", foreign, foreign, &signed));
        assert!(!applies("GET", foreign, public, &signed));
        assert!(!applies("GET", "null", "null", &signed));
        assert!(!applies("POST", public, public, &signed));
        for unsigned in ["", "X-Amz-Algorithm=x", "X-Amz-Signature=x"] {
            assert!(!applies("GET", public, public, unsigned), "{unsigned}");
        }
    }
}
