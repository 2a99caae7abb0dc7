//! Server-side copies: reads an existing version as the `Source` of a new write.

mod sharers;

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_crypto::DataKey;
use cairn_types::checksum::{ChecksumKind, ObjectChecksum};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::{Extent, ObjectVersion};
use futures::future::BoxFuture;

use crate::engine::Engine;
use crate::error::ReadError;
use crate::get::RangeReader;
use crate::get::plan::ReadForm;
use crate::source::{DeclaredChecksums, Source};

/// Version or range to be copied.
#[derive(Debug, Clone)]
pub struct CopyFrom {
    /// Bucket of the version.
    pub bucket: Arc<BucketEntry>,
    /// Complete record of the version, not a `head` result.
    pub version: ObjectVersion,
    /// Bytes to be copied; `None` for all.
    pub range: Option<Range<u64>>,
    /// Data key of the version, if it is encrypted.
    pub key: Option<DataKey>,
}

/// `Source` that reads an existing version in order to copy it. Reads nothing until its bytes are requested.
#[derive(Debug)]
pub struct CopySource {
    reader: RangeReader,
    checksum: Option<ObjectChecksum>,
}

impl CopySource {
    /// Creates a source that declares no checksum.
    pub(crate) const fn new(reader: RangeReader) -> Self {
        Self {
            reader,
            checksum: None,
        }
    }

    /// Returns the number of bytes to be copied.
    #[expect(clippy::len_without_is_empty, reason = "it is no collection")]
    pub fn len(&self) -> u64 {
        self.reader.len()
    }
}

impl Source for CopySource {
    type Error = ReadError;

    const NEEDS_MEMORY: bool = true;

    async fn prepare(&mut self, timeout: Duration) -> Result<(), ReadError> {
        self.reader.prepare(timeout).await
    }

    async fn next(&mut self) -> Result<Option<Bytes>, ReadError> {
        self.reader.next().await
    }

    fn declared(&self) -> DeclaredChecksums {
        DeclaredChecksums {
            md5: None,
            checksum: self.checksum.clone(),
            default_checksum: None,
        }
    }
}

impl Engine {
    /// Opens an existing version for copying. Pass the result to `stage`.
    ///
    /// If the whole version is copied and it has a full-object checksum, the source declares that checksum.
    ///
    /// # Errors
    /// See `get`.
    pub fn copy_source<'a>(
        &'a self,
        from: &'a CopyFrom,
    ) -> BoxFuture<'a, Result<CopySource, ReadError>> {
        Box::pin(async move {
            let len = from.version.len;
            let range = from.range.clone().unwrap_or(0..len);
            let is_whole = range == (0..len);
            let form = ReadForm::clear(&from.version, from.key.as_ref())?;
            // Boxed to keep the caller's future small, because that future also has to hold the state of the
            // write.
            let reader = Box::pin(self.get_for_copy(&from.bucket, &from.version, range, form));
            let checksum = from.version.checksum.clone();
            Ok(CopySource {
                reader: reader.await?,
                checksum: checksum
                    .filter(|checksum| is_whole && checksum.kind == ChecksumKind::FullObject),
            })
        })
    }

    /// Opens the blobs of one body as a source, so that they can be copied as they are stored.
    pub(crate) async fn staged_source(&self, extents: &[Extent]) -> Result<CopySource, ReadError> {
        let reader = Box::pin(self.get_staged(extents)).await?;
        Ok(CopySource::new(reader))
    }
}
