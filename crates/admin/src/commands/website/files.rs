//! Upload of a website's files through the admin API, with the content types that browsers need.

use bytes::Bytes;
use cairn_access_admin::buckets::bucket_name;
use cairn_admin_api::ChangeError;
use cairn_s3_client::{Object, Retries};
use serde::{Deserialize, Serialize};

use crate::commands::Admin;

/// Path of the endpoint that takes the result of [`FileHead::with_content`], and returns the [`FileHead`].
pub const UPLOAD_PATH: &str = "/admin/v1/publish-file";

/// Maximum length of a file in bytes. The command and the gateway hold a file in memory.
pub const FILE_LEN_MAX: usize = 32 << 20;

/// Content types, each with its extensions.
const CONTENT_TYPES: &[(&str, &[&str])] = &[
    ("text/html; charset=utf-8", &["html", "htm"]),
    ("text/css; charset=utf-8", &["css"]),
    ("text/javascript; charset=utf-8", &["js", "mjs"]),
    ("text/plain; charset=utf-8", &["txt", "asc"]),
    ("text/markdown; charset=utf-8", &["md"]),
    ("text/csv; charset=utf-8", &["csv"]),
    ("text/calendar; charset=utf-8", &["ics"]),
    ("text/vtt; charset=utf-8", &["vtt"]),
    ("application/json", &["json", "map"]),
    ("application/manifest+json", &["webmanifest"]),
    ("application/xml", &["xml", "xsl"]),
    ("application/xhtml+xml", &["xhtml"]),
    ("application/rss+xml", &["rss"]),
    ("application/atom+xml", &["atom"]),
    ("application/wasm", &["wasm"]),
    ("application/pdf", &["pdf"]),
    ("application/zip", &["zip"]),
    ("application/gzip", &["gz", "tgz"]),
    ("image/svg+xml", &["svg"]),
    ("image/png", &["png"]),
    ("image/jpeg", &["jpg", "jpeg"]),
    ("image/gif", &["gif"]),
    ("image/webp", &["webp"]),
    ("image/avif", &["avif"]),
    ("image/x-icon", &["ico"]),
    ("font/woff2", &["woff2"]),
    ("font/woff", &["woff"]),
    ("font/ttf", &["ttf"]),
    ("font/otf", &["otf"]),
    ("audio/mpeg", &["mp3"]),
    ("audio/mp4", &["m4a"]),
    ("audio/ogg", &["ogg", "opus"]),
    ("audio/wav", &["wav"]),
    ("video/mp4", &["mp4"]),
    ("video/webm", &["webm"]),
];

/// Destination of a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FileHead {
    /// Name of the bucket.
    pub bucket: String,
    /// Key of the object, whose extension selects the content type.
    pub key: String,
}

impl FileHead {
    /// Returns the body of a request: one line of JSON, and then the content.
    pub fn with_content(&self, content: &[u8]) -> Bytes {
        let head = serde_json::to_vec(self).expect("the head has only strings");
        [head.as_slice(), b"\n", content].concat().into()
    }
}

/// Stores a file as the root user.
pub(crate) async fn upload(admin: &Admin, body: &[u8]) -> Result<FileHead, ChangeError> {
    let mut parts = body.splitn(2, |byte| *byte == b'\n');
    let head = serde_json::from_slice::<FileHead>(parts.next().unwrap_or_default());
    let (head, content) = head.ok().zip(parts.next()).ok_or_else(|| {
        ChangeError::refused("the body must be a line of JSON with bucket and key, and the content")
    })?;
    let bucket = bucket_name(&head.bucket)?;
    // The body is copied, because the router only lends it.
    let request = Object::new(bucket.as_str(), &head.key)
        .put()
        .header("content-type", content_type(&head.key))
        .plain_body(Bytes::copy_from_slice(content));
    let client = admin.outbound()?.s3.clone();
    let client = client.with_retries(Retries::RateLimits);
    client.send(request).await?;
    Ok(head)
}

fn content_type(key: &str) -> &'static str {
    let (_, extension) = key.rsplit_once('.').unwrap_or_default();
    let extension = extension.to_ascii_lowercase();
    let mut types = CONTENT_TYPES.iter();
    let found = types.find(|(_, extensions)| extensions.contains(&extension.as_str()));
    found.map_or("application/octet-stream", |(name, _)| name)
}
