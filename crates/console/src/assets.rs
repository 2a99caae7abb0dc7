//! Stylesheet, scripts and images, which the build embeds in the binary.

use http::{HeaderMap, HeaderValue, header};

use crate::{Response, response};

struct Asset {
    name: &'static str,
    url: &'static str,
    content_type: &'static str,
    plain: &'static [u8],
    gzip: &'static [u8],
}

static ASSETS: &[Asset] = include!(concat!(env!("OUT_DIR"), "/assets.rs"));

/// Returns the relative URL of a file in the folder `assets`. Panics if there is no such file.
pub(crate) fn url(name: &str) -> &'static str {
    find(name).expect("templates name existing files").url
}

/// Returns the file at a relative URL.
///
/// During an upgrade, a page may come from one gateway and its files from another. So a URL with another hash
/// is served too, but not cached.
pub(crate) fn respond(path: &str, request: &HeaderMap) -> Option<Response> {
    let asset = find(path.strip_prefix("assets/")?.split_once('/')?.1)?;
    let mut response = response::with_type(asset.content_type, asset.plain);
    if accepts_gzip(request) {
        *response.body_mut() = asset.gzip.into();
        response
            .headers_mut()
            .insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    let headers = response.headers_mut();
    headers.insert(header::VARY, header::ACCEPT_ENCODING.into());
    if path == asset.url {
        let forever = HeaderValue::from_static("public, max-age=31536000, immutable");
        headers.insert(header::CACHE_CONTROL, forever);
    }
    Some(response)
}

fn find(name: &str) -> Option<&'static Asset> {
    ASSETS.iter().find(|asset| asset.name == name)
}

fn accepts_gzip(request: &HeaderMap) -> bool {
    let accepted = response::header_text(request, "accept-encoding").unwrap_or_default();
    accepted.split(',').any(|coding| coding.trim() == "gzip")
}
