//! Deletion of many objects with one request.

use cairn_s3::xml::Element;
use cairn_s3::xml::writer::XmlWriter;
use futures::future::BoxFuture;
use http::Method;

use crate::{Client, Error, Request};

/// Object or version that `DeleteObjects` has left in place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Undeleted {
    /// Full key, not encoded.
    pub key: String,
    /// Explanation by the server.
    pub message: String,
}

impl Request {
    /// Creates `DeleteObjects` for up to 1,000 keys with optional version ids, to be sent with
    /// [`Client::delete_objects`].
    pub fn delete_objects<'a>(
        bucket: &str,
        objects: impl IntoIterator<Item = (&'a str, Option<&'a str>)>,
    ) -> Self {
        let mut xml = XmlWriter::with_root("Delete");
        xml.text("Quiet", "true");
        for (key, version) in objects {
            xml.open("Object");
            xml.text("Key", key);
            xml.optional_text("VersionId", version);
            xml.close("Object");
        }
        Self::bucket(Method::POST, bucket)
            .flag("delete")
            .body(xml.finish())
    }
}

impl Client {
    /// Sends a request of [`Request::delete_objects`], and returns the entries that were refused.
    ///
    /// # Errors
    /// As for [`Self::send`]; `Malformed` if the response is not XML.
    pub fn delete_objects(&self, request: Request) -> BoxFuture<'_, Result<Vec<Undeleted>, Error>> {
        Box::pin(async move {
            let result = self.document(request).await?;
            let read = |error: &Element| Undeleted {
                key: error.find("Key").unwrap_or_default().to_owned(),
                message: error.find("Message").unwrap_or_default().to_owned(),
            };
            Ok(result.find_all(&["Error"]).into_iter().map(read).collect())
        })
    }
}
