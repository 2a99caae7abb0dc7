//! Rows and their encoding: one byte for the format version, followed by a message of the schema.
//!
//! Decoding checks all values, because stored bytes may be damaged. When the format of a row type changes,
//! decoding accepts the old and the new version, and encoding writes the new one. `tests/golden` contains
//! rows in every released format.

pub(crate) mod account;
pub(crate) mod blob;
pub(crate) mod bucket;
pub(crate) mod cluster;
pub(crate) mod directory;
pub(crate) mod feed;
pub(crate) mod group;
pub(crate) mod identity;
pub(crate) mod import;
pub(crate) mod lifecycle;
pub(crate) mod maintenance;
pub(crate) mod object;
pub(crate) mod quota;
pub(crate) mod settings;
pub(crate) mod upload;

#[cfg(test)]
mod tests;

use bytes::Bytes;
use cairn_schema::DecodeError;
use cairn_schema::field::Field;
use prost::Message;

use crate::key::{self, RowKey};
use crate::store::{BoxedCursor, Store, StoreError};

/// Format version of all row types.
const FORMAT_VERSION: u8 = 1;

/// Type of the rows of a table.
pub(crate) trait Record: Sized {
    /// Name of the row type in error messages.
    const KIND: &'static str;
    /// Protobuf message in which the row is stored.
    type Message: Message + Default;

    fn to_message(&self) -> Self::Message;

    /// Converts the stored message and checks its values.
    fn from_message(message: Self::Message) -> Result<Self, DecodeError>;
}

pub(crate) fn encode<R: Record>(row: &R) -> Bytes {
    let message = row.to_message();
    let mut encoded = Vec::with_capacity(1 + message.encoded_len());
    encoded.push(FORMAT_VERSION);
    message.encode(&mut encoded).expect("a Vec grows as needed");
    encoded.into()
}

/// Decodes a row. Inline content shares memory with `bytes`.
pub(crate) fn decode<R: Record>(bytes: Bytes) -> Result<R, StoreError> {
    decode_row(bytes).map_err(|source| StoreError::Record {
        kind: R::KIND,
        source,
    })
}

fn decode_row<R: Record>(mut bytes: Bytes) -> Result<R, DecodeError> {
    let format = Field::new(R::KIND, "format");
    match bytes.first().copied() {
        None => Err(DecodeError::Missing { at: format }),
        Some(0) => Err(format.invalid("versions start at 1")),
        Some(FORMAT_VERSION) => {
            let _version = bytes.split_to(1);
            R::from_message(R::Message::decode(bytes)?)
        }
        Some(version) => Err(DecodeError::NewerFormat {
            what: R::KIND,
            version,
            known: FORMAT_VERSION,
        }),
    }
}

pub(crate) fn get<R: Record>(store: &dyn Store, key: &RowKey<R>) -> Result<Option<R>, StoreError> {
    store.get(key.as_bytes())?.map(decode).transpose()
}

/// Returns a cursor at the first row from `from` on, for a caller that stops at the first key without `prefix`.
pub(crate) fn cursor_at<'a>(
    store: &'a dyn Store,
    prefix: &[u8],
    from: &[u8],
) -> Result<BoxedCursor<'a>, StoreError> {
    let mut cursor = store.cursor_before(&key::after_prefix(prefix.to_vec()));
    cursor.seek(from)?;
    Ok(cursor)
}

/// Like [`cursor_at`], for a caller that stops at the end of the table to which `from` belongs.
pub(crate) fn table_cursor_at<'a>(
    store: &'a dyn Store,
    from: &[u8],
) -> Result<BoxedCursor<'a>, StoreError> {
    let table = from.get(..1).expect("a key starts with its table's tag");
    cursor_at(store, table, from)
}

/// Returns all rows whose keys start with `prefix`.
pub(crate) fn all<R: Record>(store: &dyn Store, prefix: &[u8]) -> Result<Vec<R>, StoreError> {
    let rows = scan(store, prefix, prefix, usize::MAX)?;
    Ok(rows.into_iter().map(|(_, row)| row).collect())
}

/// Returns at most `limit` rows whose keys start with `prefix`, beginning at `from`. Each row is paired with
/// the rest of its key after `prefix`.
pub(crate) fn scan<R: Record>(
    store: &dyn Store,
    prefix: &[u8],
    from: &[u8],
    limit: usize,
) -> Result<Vec<(Vec<u8>, R)>, StoreError> {
    let mut rows = Vec::new();
    let mut cursor = cursor_at(store, prefix, from)?;
    while rows.len() < limit {
        let Some((key, value)) = cursor.current() else {
            break;
        };
        let Some(suffix) = key.strip_prefix(prefix) else {
            break;
        };
        rows.push((suffix.to_vec(), decode(Bytes::copy_from_slice(value))?));
        cursor.next()?;
    }
    Ok(rows)
}
