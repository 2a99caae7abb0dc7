//! Previews of objects.
//!
//! The stored content type selects the preview, never the key. The browser loads the bytes from the S3
//! address, into elements that run no scripts. Only Parquet is decoded by the server, into cells of text.

mod decoder;
mod parquet;
mod pipe;

use askama::Template;
use cairn_s3_client::{Head, Request};
use http::Method;

pub use self::decoder::decode_parquet;
pub use self::parquet::PARQUET_COMMAND;
pub(crate) use self::parquet::parquet_slots;
use crate::{
    Context, Link, PageError, Response, Route, URL_LIFETIME, format, response, routes, text,
};

pub(crate) const ROUTES: &[Route] = routes![
    GET "preview" SignedIn => redirect_to_bytes,
    GET "parquet-head" SignedIn => parquet::head,
];

/// Larger images are not shown, because a browser loads them whole.
const MAX_IMAGE_LEN: u64 = 32 << 20;

/// Preview of one version, to be embedded in a page.
#[derive(Template)]
#[template(path = "preview/preview.html")]
pub(crate) struct Preview {
    label: String,
    view: Option<View>,
    size: u64,
    source: Link,
    parquet: Link,
}

impl Preview {
    pub(crate) fn new(
        bucket: &str,
        key: &str,
        version: Option<&str>,
        content_type: &str,
        size: u64,
    ) -> Self {
        let link = |route| {
            Link::to(route)
                .with("bucket", bucket)
                .with("key", key)
                .with_optional("version", version)
        };
        Self {
            label: text::preview::label(format::name(key)),
            view: View::of(&media_type(content_type)),
            size,
            source: link("preview"),
            parquet: link("parquet-head"),
        }
    }

    fn is_large_image(&self) -> bool {
        self.view == Some(View::Image) && self.size > MAX_IMAGE_LEN
    }
}

/// Way to display an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum View {
    Image,
    Audio,
    Video,
    Pdf,
    Text,
    Csv,
    Parquet,
}

impl View {
    fn of(media_type: &str) -> Option<Self> {
        Some(match media_type.split_once('/')? {
            ("image", "avif" | "bmp" | "gif" | "jpeg" | "png" | "svg+xml" | "webp") => Self::Image,
            ("audio", "aac" | "flac" | "mp4" | "mpeg" | "ogg" | "wav" | "webm" | "x-wav") => {
                Self::Audio
            }
            ("video", "mp4" | "ogg" | "quicktime" | "webm") => Self::Video,
            ("application", "pdf") => Self::Pdf,
            ("application", "parquet" | "vnd.apache.parquet" | "x-parquet") => Self::Parquet,
            ("text", "csv" | "tab-separated-values") => Self::Csv,
            ("text", "html") => return None,
            ("text", _)
            | ("application", "json" | "toml" | "x-ndjson" | "x-yaml" | "xml" | "yaml") => {
                Self::Text
            }
            _ => return None,
        })
    }

    /// Returns the identifier that `preview.js` uses.
    const fn name(self) -> &'static str {
        match self {
            Self::Image => "img",
            Self::Audio => "audio",
            Self::Video => "video",
            Self::Pdf => "pdf",
            Self::Text => "text",
            Self::Csv => "csv",
            Self::Parquet => "parquet",
        }
    }
}

/// Redirects to the object at the S3 address. If the URL is opened in a tab, only a PDF is displayed. Its type
/// is part of the signature, so that this also holds if the object is replaced.
async fn redirect_to_bytes(context: &Context) -> Result<Response, PageError> {
    let stored = Head::from(context.s3(object_request(context, Method::HEAD)?).await?);
    let media_type = media_type(stored.content_type().unwrap_or_default());
    let request =
        object_request(context, Method::GET)?.response_header("cache-control", "no-store");
    let request = if View::of(&media_type) == Some(View::Pdf) {
        request
            .response_header("content-type", &media_type)
            .response_header("content-disposition", "inline")
    } else {
        request.response_header("content-disposition", "attachment")
    };
    let url = context.presign_for_script(request, URL_LIFETIME)?;
    Ok(response::redirect(url))
}

/// Builds a request for the version in the query.
fn object_request(context: &Context, method: Method) -> Result<Request, PageError> {
    let request = Request::object(method, context.bucket()?.as_str(), context.key()?.as_str());
    Ok(request.version(context.optional("version")))
}

/// Returns a content type in lower case and without parameters.
fn media_type(content_type: &str) -> String {
    let essence = content_type.split(';').next().unwrap_or_default();
    essence.trim().to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::{View, media_type};

    #[test]
    fn only_listed_content_types_have_a_view() {
        for (content_type, view) in [
            ("IMAGE/PNG", Some(View::Image)),
            ("text/csv ; charset=utf-8", Some(View::Csv)),
            ("text/x-python", Some(View::Text)),
            ("Text/HTML; x=application/pdf", None),
            ("application/pdf, text/html", None),
            ("application/xhtml+xml", None),
            ("", None),
        ] {
            assert_eq!(View::of(&media_type(content_type)), view, "{content_type}");
        }
    }
}
