//! Tags of objects.

use cairn_s3::uri::encode_query;
use cairn_s3::xml::Element;
use cairn_s3::xml::tagging::write_tag_pairs;
use futures::future::BoxFuture;
use http::Method;

use crate::{Client, Error, Object, Request};

/// Keys and values of the tags of an object, in the server's order.
pub type Tags = Vec<(String, String)>;

impl Client {
    /// Reads the tags of an object or version.
    ///
    /// # Errors
    /// As for [`Self::send`]; `Malformed` if the response is not XML.
    pub fn tags(&self, object: Object<'_>) -> BoxFuture<'_, Result<Tags, Error>> {
        let request = object.setting(Method::GET, "tagging");
        Box::pin(async move {
            let tagging = self.document(request).await?;
            let text = |tag: &Element, name| tag.find(name).unwrap_or_default().to_owned();
            let tags = tagging.find_all(&["Tag"]).into_iter();
            Ok(tags
                .map(|tag| (text(tag, "Key"), text(tag, "Value")))
                .collect())
        })
    }
}

impl Object<'_> {
    /// Creates `PutObjectTagging`, which replaces all tags. The server checks keys and values.
    pub fn put_tags(self, tags: &[(&str, &str)]) -> Request {
        self.setting(Method::PUT, "tagging")
            .body(write_tag_pairs(tags.iter().copied()))
    }
}

impl Request {
    /// Gives a new object tags. An empty list sets no header, because the header needs a permission of its own.
    pub(crate) fn tags(self, tags: &[(String, String)]) -> Self {
        let pairs = tags.iter().map(|(key, value)| (key, value));
        let query = (!tags.is_empty()).then(|| encode_query(pairs));
        self.optional_header("x-amz-tagging", query)
    }
}
