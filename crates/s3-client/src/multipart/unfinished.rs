//! Listings of the uploads that are neither completed nor aborted.

use cairn_s3::date::parse_iso8601;
use cairn_s3::xml::Element;
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;
use http::Method;

use super::Upload;
use crate::listing::KeyEncoding;
use crate::{Client, Error, Request};

/// Position after which a listing of uploads continues. The default is the start.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UploadMarker {
    /// Full key, not encoded.
    pub key: String,
    /// Id of an upload of that key; empty to continue after all of them.
    pub id: String,
}

/// Page of `ListMultipartUploads`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UploadPage {
    /// Uploads in the order of their keys.
    pub uploads: Vec<ListedUpload>,
    /// Start of the next page; `None` on the last page.
    pub next: Option<UploadMarker>,
}

/// Unfinished upload in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedUpload {
    /// Full key, not encoded.
    pub key: String,
    /// Id that the server has returned for the creation.
    pub id: String,
    /// `None` if the server has listed no valid time.
    pub started: Option<Timestamp>,
    /// Display name of the user who has created the upload; may be empty.
    pub initiator: String,
}

/// Space that an unfinished upload takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UploadSize {
    /// Bytes in the first 1,000 parts.
    pub len: u64,
    /// Whether there are further parts.
    pub has_more: bool,
}

impl Client {
    /// Lists up to `limit` unfinished uploads of a bucket.
    ///
    /// # Errors
    /// As for [`Self::send`]; `Malformed` if the response is not XML.
    pub fn list_uploads(
        &self,
        bucket: &str,
        after: &UploadMarker,
        limit: u32,
    ) -> BoxFuture<'_, Result<UploadPage, Error>> {
        let mut request = Request::bucket(Method::GET, bucket)
            .flag("uploads")
            .query("encoding-type", "url")
            .query("max-uploads", limit);
        for (name, value) in [("key-marker", &after.key), ("upload-id-marker", &after.id)] {
            if !value.is_empty() {
                request = request.query(name, value);
            }
        }
        Box::pin(async move { Ok(UploadPage::read(&self.document(request).await?)) })
    }

    /// Adds up the first page of an upload's parts.
    ///
    /// # Errors
    /// As for [`Self::list_uploads`], also if the upload no longer exists.
    pub fn upload_size(&self, upload: Upload<'_>) -> BoxFuture<'_, Result<UploadSize, Error>> {
        let request = upload.request(Method::GET);
        Box::pin(async move {
            let page = self.document(request).await?;
            let sizes = page.find_all(&["Size"]).into_iter();
            let lengths = sizes.filter_map(|size| size.text().parse::<u64>().ok());
            Ok(UploadSize {
                len: lengths.sum(),
                has_more: page.find("IsTruncated") == Some("true"),
            })
        })
    }
}

impl UploadPage {
    fn read(page: &Element) -> Self {
        let keys = KeyEncoding::of(page);
        let read = |row: &Element| {
            let initiators = row.find_all(&["Initiator"]);
            let initiator = initiators.first().and_then(|user| user.find("DisplayName"));
            ListedUpload {
                key: keys.decode(row.find("Key").unwrap_or_default()),
                id: row.find("UploadId").unwrap_or_default().to_owned(),
                started: row.find("Initiated").and_then(parse_iso8601),
                initiator: initiator.unwrap_or_default().to_owned(),
            }
        };
        let next = UploadMarker {
            key: keys.decode(page.find("NextKeyMarker").unwrap_or_default()),
            id: page
                .find("NextUploadIdMarker")
                .unwrap_or_default()
                .to_owned(),
        };
        Self {
            uploads: page.find_all(&["Upload"]).into_iter().map(read).collect(),
            next: (page.find("IsTruncated") == Some("true")).then_some(next),
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_s3::xml::Reply;

    use super::*;

    #[test]
    fn page_has_decoded_keys_and_names_the_initiator_instead_of_the_owner() {
        let xml = b"<R><EncodingType>url</EncodingType><IsTruncated>true</IsTruncated>\
            <NextKeyMarker>a+%2B</NextKeyMarker><NextUploadIdMarker>1</NextUploadIdMarker>\
            <Upload><Key>a+%2B</Key><UploadId>1</UploadId><Owner><DisplayName>root</DisplayName></Owner>\
            <Initiator><DisplayName>ann</DisplayName></Initiator></Upload></R>";
        let page = UploadPage::read(&Reply::parse(xml).into_root().unwrap());
        assert_eq!(page.uploads[0].key, "a +");
        assert_eq!(page.uploads[0].initiator, "ann");
        assert_eq!(page.next.unwrap().key, "a +");
    }
}
