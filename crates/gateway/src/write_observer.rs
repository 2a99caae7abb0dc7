//! Report of the requests that have changed an object, by which a quiet store notices that it is in use.

use std::sync::Arc;

use cairn_s3::operations::Operation;
use futures::future::BoxFuture;

use crate::Gateway;

/// Function that is called after a request has changed an object. The response waits for its future.
pub type WriteObserver = Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>;

impl Gateway {
    /// Makes the gateway report each change of an object to `observer`.
    #[must_use]
    pub fn with_write_observer(mut self, observer: WriteObserver) -> Self {
        self.write_observer = Some(observer);
        self
    }

    /// Reports a request that has succeeded, if its operation changes objects.
    pub(crate) async fn observe_write(&self, operation: Operation) {
        if let Some(observer) = &self.write_observer
            && changes_objects(operation)
        {
            observer().await;
        }
    }
}

/// The settings of buckets and `RestoreObject` do not count, because an operator needs them to try a restored store.
const fn changes_objects(operation: Operation) -> bool {
    matches!(
        operation,
        Operation::CompleteMultipartUpload
            | Operation::CopyObject
            | Operation::DeleteObject
            | Operation::DeleteObjectAnnotation
            | Operation::DeleteObjectTagging
            | Operation::DeleteObjects
            | Operation::PostObject
            | Operation::PutObject
            | Operation::PutObjectAcl
            | Operation::PutObjectAnnotation
            | Operation::PutObjectLegalHold
            | Operation::PutObjectRetention
            | Operation::PutObjectTagging
            | Operation::RenameObject
            | Operation::UpdateObjectEncryption
    )
}
