//! Digests of the shards of a disk.

use std::time::Duration;

use cairn_rpc::bytes::{blob, to_u128};
use cairn_rpc::proto::storage::{
    DigestShardsRequest, digest_shards_request, digest_shards_response,
};
use cairn_types::digest::{Selection, ShardDigest};
use cairn_types::id::DiskId;
use futures::future::BoxFuture;

use super::{ShardClient, ShardError, blob_bytes, id_bytes};

/// Timeout of a request, on which a node works for about two seconds at most.
const DIGEST_TIMEOUT: Duration = Duration::from_secs(5);

impl ShardClient {
    /// Returns the digest of a disk's shards with the number `shard` in each selection, or `None` where the rows must
    /// be read. Returns no entries while the disk builds its digests; the next call continues that.
    ///
    /// # Errors
    /// When the disk did not reply.
    pub fn digests<'a>(
        &'a self,
        disk: DiskId,
        shard: u8,
        selections: &'a [Selection],
    ) -> BoxFuture<'a, Result<Vec<Option<ShardDigest>>, ShardError>> {
        Box::pin(async move {
            let request = DigestShardsRequest {
                disk: id_bytes(disk),
                shard: shard.into(),
                selections: selections.iter().map(encode).collect(),
            };
            let mut stub = self.stub_of(disk)?;
            let reply = tokio::time::timeout(DIGEST_TIMEOUT, stub.digest_shards(request)).await;
            let reply = self.record_reply(disk, reply.map_err(|_| ShardError::late(disk))?)?;
            Ok(reply.digests.iter().map(decode).collect())
        })
    }
}

fn encode(selection: &Selection) -> digest_shards_request::Selection {
    digest_shards_request::Selection {
        recent_from: blob_bytes(&selection.recent_from),
        recent: selection.recent.iter().map(blob_bytes).collect(),
        ignored: selection.ignored.iter().map(blob_bytes).collect(),
    }
}

fn decode(message: &digest_shards_response::Digest) -> Option<ShardDigest> {
    let surplus = message.surplus.iter().map(|id| blob(id).ok());
    Some(ShardDigest {
        sum: to_u128("sum", &message.sum).ok()?,
        surplus: surplus.collect::<Option<_>>()?,
        has_other_shards: message.has_other_shards,
    })
}
