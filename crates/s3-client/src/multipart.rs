//! Requests of multipart uploads.

mod unfinished;

use std::collections::BTreeMap;

use cairn_s3::checksum;
use cairn_s3::xml::Reply;
use cairn_s3::xml::writer::XmlWriter;
use cairn_types::checksum::ChecksumAlgorithm;
use futures::future::BoxFuture;
use http::Method;

pub use self::unfinished::{ListedUpload, UploadMarker, UploadPage, UploadSize};
use crate::{Client, Error, Request};

/// Address of an open multipart upload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Upload<'a> {
    /// Name of the bucket.
    pub bucket: &'a str,
    /// Full key, not encoded.
    pub key: &'a str,
    /// Id that the server has returned for the creation.
    pub id: &'a str,
}

/// Stored part, as the completion of its upload names it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Part {
    /// From 1 to [`PARTS_MAX`](crate::PARTS_MAX).
    pub number: u16,
    /// ETag that the server has returned, with or without quotes.
    pub etag: String,
    /// Algorithm and Base64 value; required if the upload was created with an algorithm.
    pub checksum: Option<(ChecksumAlgorithm, String)>,
}

impl Upload<'_> {
    /// Creates `UploadPart`, still without a body.
    pub fn put_part(self, number: u16) -> Request {
        self.request(Method::PUT).query("partNumber", number)
    }

    /// Creates `CompleteMultipartUpload`. The numbers of the parts must ascend.
    pub fn complete(self, parts: &[Part]) -> Request {
        let mut xml = XmlWriter::with_root("CompleteMultipartUpload");
        for part in parts {
            xml.open("Part");
            xml.value("PartNumber", &part.number);
            xml.text("ETag", &part.etag);
            if let Some((algorithm, value)) = &part.checksum {
                xml.text(checksum::element_name(*algorithm), value);
            }
            xml.close("Part");
        }
        self.request(Method::POST)
            .plain_body(xml.finish())
            .completing_upload()
    }

    /// Creates `AbortMultipartUpload`.
    pub fn abort(self) -> Request {
        self.request(Method::DELETE)
    }

    fn request(self, method: Method) -> Request {
        Request::object(method, self.bucket, self.key).query("uploadId", self.id)
    }
}

impl Client {
    /// Sends a request of [`Object::create_upload`](crate::Object::create_upload), and returns the id of the upload.
    /// A repeated attempt may leave another upload behind.
    ///
    /// # Errors
    /// As for [`Self::send`]; `Malformed` if the response has no id.
    pub fn create_upload(&self, request: Request) -> BoxFuture<'_, Result<String, Error>> {
        Box::pin(async move {
            let id = self.send(request).await?.field("UploadId");
            id.ok_or_else(|| Error::malformed(Method::POST, "the response has no upload id"))
        })
    }

    /// Returns the ETags of all parts that an upload has, by number. Cost: one request per 1,000 parts.
    ///
    /// # Errors
    /// As for [`Self::send`], also if the upload no longer exists.
    pub fn stored_parts<'a>(
        &'a self,
        upload: Upload<'a>,
    ) -> BoxFuture<'a, Result<BTreeMap<u16, String>, Error>> {
        Box::pin(async move {
            let mut stored = BTreeMap::<u16, String>::new();
            loop {
                let known = stored.len();
                let last = stored.keys().next_back().copied().unwrap_or(0);
                let request = upload.request(Method::GET);
                let response = self.send(request.query("part-number-marker", last)).await?;
                let page = Reply::parse(&response.body).document;
                let numbers = page.find_all(&["PartNumber"]);
                let etags = page.find_all(&["ETag"]);
                stored.extend(std::iter::zip(numbers, etags).filter_map(|(number, etag)| {
                    Some((number.text().parse::<u16>().ok()?, etag.text().to_owned()))
                }));
                if stored.len() == known || page.find("IsTruncated") != Some("true") {
                    return Ok(stored);
                }
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn completion_names_each_part_with_its_checksum() {
        let upload = Upload {
            bucket: "b",
            key: "k",
            id: "1+",
        };
        let part = Part {
            number: 7,
            etag: "a<b".to_owned(),
            checksum: Some((ChecksumAlgorithm::Crc32c, "AAAAAA==".to_owned())),
        };
        let host = HeaderValue::from_static("host");
        let request = upload.complete(&[part]).into_http(host).unwrap();
        assert_eq!(request.uri(), "/b/k?uploadId=1%2B");
        let root = Reply::parse(request.body()).into_root().unwrap();
        let texts = ["PartNumber", "ETag", "ChecksumCRC32C"].map(|name| root.find(name));
        assert_eq!(texts, ["7", "a<b", "AAAAAA=="].map(Some));
    }
}
