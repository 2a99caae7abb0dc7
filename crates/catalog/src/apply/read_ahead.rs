//! Reads the rows that a command is likely to need, before its turn.

use cairn_types::id::BucketId;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::extents;
use cairn_types::namespace::{Command, DataMutation, Mutation};
use cairn_types::object::Content;

use crate::store::{Store, StoreError};
use crate::{key, record};

/// Reads those rows for [`apply`](super::apply) that differ from one frequent command to the next, and so are seldom
/// cached. A store that keeps what it has read can do this for many commands in parallel. The choice of rows affects
/// only speed.
///
/// # Errors
/// A row cannot be read.
pub fn read_ahead(store: &dyn Store, command: &Command) -> Result<(), StoreError> {
    store.get(key::request(command.request.request).as_bytes())?;
    match &command.request.mutation {
        Mutation::Data(DataMutation::PutObject {
            bucket,
            key,
            object,
            ..
        }) => {
            read_key(store, *bucket, key)?;
            read_blobs(store, &object.content)
        }
        Mutation::Data(DataMutation::DeleteObjects { bucket, targets }) => targets
            .iter()
            .try_for_each(|target| read_key(store, *bucket, &target.key)),
        Mutation::Data(DataMutation::PutPart {
            upload,
            number,
            part,
        }) => {
            store.get(key::data::upload(upload).as_bytes())?;
            store.get(key::data::part(upload, *number).as_bytes())?;
            read_blobs(store, &part.content)
        }
        _ => Ok(()),
    }
}

/// Reads the rows of a key, and the null version that a write or a deletion may replace.
fn read_key(store: &dyn Store, bucket: BucketId, key: &ObjectKey) -> Result<(), StoreError> {
    store.get(key::data::current_object(bucket, key.as_str()).as_bytes())?;
    let row = record::get(store, &key::data::object_key(bucket, key))?;
    if let Some(null) = row.and_then(|row| row.null) {
        store.get(key::data::version(bucket, key, null).as_bytes())?;
    }
    Ok(())
}

fn read_blobs(store: &dyn Store, content: &Content) -> Result<(), StoreError> {
    for extent in extents(content) {
        store.get(key::data::blob(extent.blob).as_bytes())?;
    }
    Ok(())
}
