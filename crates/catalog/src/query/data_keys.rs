//! Lists the sealed data keys of a bucket. The position between two pages is the key of the next row.

use bytes::Bytes;
use cairn_types::id::BucketId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::DataView;
use cairn_types::namespace::data::{DataKeyHolder, HolderId, ListedDataKey};
use cairn_types::object::ObjectHeaders;

use super::{bucket, malformed};
use crate::error::Error;
use crate::record::object::VersionRow;
use crate::record::upload::UploadRow;
use crate::store::{Store, StoreError};
use crate::{key, record};

/// Maximum number of uploads and versions that a page visits, including those without a data key.
const MAX_VISITED: usize = 1_000;

/// Total length of the rows and their keys after which a page ends, in bytes.
const MAX_READ_LEN: usize = 2 << 20;

/// Returns the page that starts at `from`.
///
/// No page has both uploads and versions. If an upload is completed before the caller has resealed its key,
/// the new version thus appears in a later page.
pub(super) fn page(store: &dyn Store, bucket: BucketId, from: &[u8]) -> Result<DataView, Error> {
    bucket::check_exists(store, bucket)?;
    let uploads = key::data::upload_entry_prefix(bucket, "");
    let versions = key::data::version_prefix(bucket, "");
    let mut page = DataKeyPage {
        store,
        bucket,
        entries: Vec::new(),
        visited: 0,
        read_len: 0,
    };
    let next = if from.starts_with(&versions) {
        page.fill(&versions, from, DataKeyPage::visit_version)?
    } else if from.is_empty() || from.starts_with(&uploads) {
        match page.fill(&uploads, from.max(&uploads), |page, row_key, _| {
            page.visit_upload(row_key)
        })? {
            None if page.entries.is_empty() => {
                page.fill(&versions, &versions, DataKeyPage::visit_version)?
            }
            None => Some(versions.into()),
            next => next,
        }
    } else {
        return Err(malformed("the position is not from a listing of this bucket").into());
    };
    let entries = page.entries;
    Ok(DataView::DataKeys { entries, next })
}

/// Page that is being filled.
struct DataKeyPage<'a> {
    store: &'a dyn Store,
    bucket: BucketId,
    entries: Vec<ListedDataKey>,
    visited: usize,
    read_len: usize,
}

impl DataKeyPage<'_> {
    /// Visits the rows with `prefix`, beginning at `from`. Returns the key of the first row that did not fit.
    fn fill(
        &mut self,
        prefix: &[u8],
        from: &[u8],
        visit: impl Fn(&mut Self, &[u8], &[u8]) -> Result<(), StoreError>,
    ) -> Result<Option<Bytes>, StoreError> {
        let mut cursor = record::cursor_at(self.store, prefix, from)?;
        while let Some((row_key, value)) = cursor.current()
            && row_key.starts_with(prefix)
        {
            if self.visited >= MAX_VISITED || self.read_len >= MAX_READ_LEN {
                return Ok(Some(Bytes::copy_from_slice(row_key)));
            }
            self.visited += 1;
            self.read_len += row_key.len() + value.len();
            visit(self, row_key, value)?;
            cursor.next()?;
        }
        Ok(None)
    }

    fn visit_upload(&mut self, entry_key: &[u8]) -> Result<(), StoreError> {
        let (upload, _) = key::data::parse_upload_entry(entry_key)?;
        let value = self.store.get(key::data::upload(&upload).as_bytes())?;
        self.read_len += value.as_ref().map_or(0, Bytes::len);
        let Some(UploadRow::Open(info)) = value.map(record::decode).transpose()? else {
            return Err(StoreError::Inconsistent {
                reason: "a listed upload is not open",
            });
        };
        self.add(upload.key, HolderId::Upload(upload.upload), info.headers);
        Ok(())
    }

    fn visit_version(&mut self, row_key: &[u8], value: &[u8]) -> Result<(), StoreError> {
        if let VersionRow::Object(object) = record::decode(Bytes::copy_from_slice(value))? {
            let (key, order) = key::data::parse_version(row_key)?;
            let id = HolderId::Version(object.id(order));
            self.add(key, id, object.headers);
        }
        Ok(())
    }

    fn add(&mut self, key: ObjectKey, id: HolderId, headers: ObjectHeaders) {
        if let Some(encryption) = headers.encryption {
            let bucket = self.bucket;
            self.entries.push(ListedDataKey {
                holder: DataKeyHolder { bucket, key, id },
                encryption: *encryption,
            });
        }
    }
}
