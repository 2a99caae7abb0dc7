//! Requests that list, create and delete buckets.

use cairn_s3::date::parse_iso8601;
use cairn_s3::xml::Element;
use cairn_s3::xml::writer::XmlWriter;
use cairn_types::time::Timestamp;
use futures::future::BoxFuture;
use http::Method;

use crate::{Client, Error, Request};

/// Page of `ListBuckets`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketPage {
    /// Names in ascending order, with the times of creation.
    pub buckets: Vec<(String, Option<Timestamp>)>,
    /// Whether further buckets follow.
    pub is_truncated: bool,
    /// Whether Cairn may have left out buckets that the caller can use.
    pub is_partial: bool,
}

impl Client {
    /// Lists up to `limit` buckets whose names begin with `prefix`, from a continuation token on.
    ///
    /// # Errors
    /// As for [`Self::send`]; `Malformed` if the response is not XML.
    pub fn list_buckets(
        &self,
        prefix: &str,
        token: &str,
        limit: u32,
    ) -> BoxFuture<'_, Result<BucketPage, Error>> {
        let request = Request::service()
            .query("prefix", prefix)
            .query("max-buckets", limit)
            .query("continuation-token", token);
        Box::pin(async move {
            let response = self.send(request).await?;
            let page = response.root();
            let page = page.ok_or_else(|| Error::not_xml(Method::GET))?;
            let read = |bucket: &Element| {
                let name = bucket.find("Name").unwrap_or_default().to_owned();
                (name, bucket.find("CreationDate").and_then(parse_iso8601))
            };
            Ok(BucketPage {
                buckets: page.find_all(&["Bucket"]).into_iter().map(read).collect(),
                is_truncated: !page.find_all(&["ContinuationToken"]).is_empty(),
                is_partial: response.header("x-cairn-partial").is_some(),
            })
        })
    }
}

impl Request {
    /// Creates `CreateBucket` in the server's region. Object Lock also enables versioning.
    pub fn create_bucket(bucket: &str, has_lock: bool) -> Self {
        let lock = has_lock.then_some(true);
        Self::bucket(Method::PUT, bucket).optional_header("x-amz-bucket-object-lock-enabled", lock)
    }

    /// Creates `PutBucketVersioning` with the status `Enabled`.
    pub fn enable_versioning(bucket: &str) -> Self {
        let document = XmlWriter::flat("VersioningConfiguration", &[("Status", "Enabled")]);
        Self::bucket(Method::PUT, bucket)
            .flag("versioning")
            .body(document)
    }

    /// Creates `DeleteBucket`, which fails unless the bucket is empty.
    pub fn delete_bucket(bucket: &str) -> Self {
        Self::bucket(Method::DELETE, bucket)
    }
}
