//! Headers of objects for MinIO's records. Feeds do not store them, so they are read at delivery.

use cairn_cluster_client::{Objects, QueryError};
use cairn_types::name::BucketName;
use cairn_types::object::ObjectHeaders;
use cairn_types::version::NamedVersion;
use futures::future::try_join_all;

use crate::Notifier;
use crate::record::Event;

/// Number of objects that one consumer reads at the same time.
const READS_AT_ONCE: usize = 32;

impl Notifier {
    /// Returns one item per event; `None` if its record has no headers, or its version no longer exists.
    pub(crate) async fn read_headers(
        &self,
        bucket: &str,
        events: &[Event<'_>],
    ) -> Result<Vec<Option<ObjectHeaders>>, QueryError> {
        let mut all = Vec::with_capacity(events.len());
        for batch in events.chunks(READS_AT_ONCE) {
            let reads: Vec<_> = batch
                .iter()
                .map(|event| self.headers_of(bucket, event))
                .collect();
            all.extend(try_join_all(reads).await?);
        }
        Ok(all)
    }

    async fn headers_of(
        &self,
        bucket: &str,
        event: &Event<'_>,
    ) -> Result<Option<ObjectHeaders>, QueryError> {
        let Some(Ok(name)) = event.has_headers().then(|| BucketName::parse(bucket)) else {
            return Ok(None);
        };
        let change = event.change;
        let reading = Box::pin(async {
            let bucket = self.buckets.lookup(&name).await?;
            let version = NamedVersion::of(change.version, change.is_null);
            let objects = Objects::new(self.buckets.clone());
            objects.head(&bucket, &change.key, Some(version)).await
        });
        match reading.await {
            Ok(object) if object.value.version == change.version => Ok(Some(object.value.headers)),
            Ok(_) | Err(QueryError::Refused(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}
