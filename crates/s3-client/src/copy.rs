//! Copies of an object within one server, whole or in parts. The bytes never pass through the client.
//!
//! `CopyObject` may join the parts of its source, which changes the ETag and a composite checksum. A copy in parts
//! keeps the parts, has no limit on the length, and can be spread over many steps.

mod parts;
mod properties;
#[cfg(test)]
mod tests;

use cairn_s3::uri::{encode, encode_path};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};

pub use self::parts::CopyProgress;
pub use self::properties::Properties;
use crate::{Client, Condition, Error, Object, Request};

/// Source and target of a copy, with the conditions that protect both.
#[derive(Debug, Clone, Copy)]
pub struct ObjectCopy<'a> {
    /// Client of a caller who may read the source and write the target.
    pub client: &'a Client,
    /// Object or version to be read.
    pub source: Object<'a>,
    /// ETag that the source must have in every request. `None` suffices for a version that cannot be replaced.
    pub source_etag: Option<&'a str>,
    /// Key to be written, without a version. May be the source's key.
    pub target: Object<'a>,
    /// State that the target must have when the copy becomes visible.
    pub condition: Condition<'a>,
    /// Length in bytes above which a part of the source is split, to limit the time of a request. The copy then gets
    /// another ETag.
    pub part_len_max: u64,
}

impl ObjectCopy<'_> {
    /// Copies a source of up to [`PART_LEN_MAX`](crate::PART_LEN_MAX) bytes with one request. The server takes
    /// metadata, tags and the checksum's algorithm from the source.
    ///
    /// # Errors
    /// As for [`Client::send`], also if a condition is not met.
    pub fn whole(&self, properties: &Properties) -> BoxFuture<'_, Result<(), Error>> {
        let request = self.reading_source(self.target.put());
        let request = properties.for_any_copy(request).only_if(self.condition);
        self.client.send(request).map_ok(drop).boxed()
    }

    /// Turns a request that writes an object or a part into a copy.
    fn reading_source(&self, write: Request) -> Request {
        write
            .copy_source(self.source)
            .only_if_source_matches(self.source_etag)
    }
}

impl Request {
    /// Turns `PutObject` into `CopyObject`, and `UploadPart` into `UploadPartCopy`.
    pub fn copy_source(self, source: Object<'_>) -> Self {
        let mut name = encode_path(&format!("{}/{}", source.bucket, source.key));
        if let Some(version) = source.version {
            name.extend(["?versionId=", &encode(version)]);
        }
        self.header("x-amz-copy-source", name)
    }

    /// Makes `CopyObject` take the [`Self::metadata`] of the request instead of the source's.
    pub fn replacing_metadata(self) -> Self {
        self.header("x-amz-metadata-directive", "REPLACE")
    }
}
