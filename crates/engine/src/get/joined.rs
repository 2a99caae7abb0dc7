//! Requests that the reads of consecutive stripes share, so that a hard disk reads adjacent cells with one seek.
//!
//! Each stripe is still verified, hedged and decoded alone. A cell that its shared request does not yield is requested
//! alone, so an error counts only against the cell that has it.

use std::sync::{Arc, OnceLock};

use cairn_cluster_client::ShardClient;
use cairn_cluster_client::shards::{FrameCheck, FrameStream, RequestedFrames, ShardAddress};
use cairn_runtime::Mutex;
use cairn_types::id::DiskId;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};

use super::blob::BlobRead;

/// Slices that several reads of one blob need. Dropping this value cancels its requests.
pub(crate) struct JoinedReads {
    /// Data shards by cell index.
    shards: Vec<JoinedShard>,
    read_count: u32,
}

#[derive(Default)]
struct JoinedShard {
    slices: Vec<RequestedFrames>,
    /// Request for all slices, which the first read that needs one of them sends.
    request: OnceLock<JoinedRequest>,
}

struct JoinedRequest {
    disk: DiskId,
    check: FrameCheck,
    replies: Shared<BoxFuture<'static, Replies>>,
}

/// Replies to the first slices of a request; `None` for those that were taken.
type Replies = Arc<Mutex<Vec<Option<FrameStream>>>>;

impl JoinedReads {
    /// Makes consecutive reads of one blob share their requests. Leaves a single read as it is.
    pub(super) fn join(reads: &mut [BlobRead]) {
        let [first, _, ..] = &*reads else {
            return;
        };
        let mut shards = Vec::new();
        shards.resize_with(first.location.geometry.profile().k(), JoinedShard::default);
        for slice in reads.iter().flat_map(|read| &read.slices) {
            let shard = shards.get_mut(usize::from(slice.cell));
            shard
                .expect("a slice is in a data cell")
                .slices
                .push(RequestedFrames {
                    stripe: slice.stripe,
                    first_frame: slice.first_frame,
                    frame_count: slice.frame_count,
                });
        }
        let read_count = u32::try_from(reads.len()).expect("a blob has few stripes");
        let joined = Arc::new(Self { shards, read_count });
        for read in reads {
            read.joined = Some(Arc::clone(&joined));
        }
    }

    pub(super) const fn read_count(&self) -> u32 {
        self.read_count
    }

    /// Returns the reply to one slice of the cell with this index, or `None` if the caller must request it alone. Has no
    /// timeout. Cancel safe.
    pub(super) async fn take(
        &self,
        client: &ShardClient,
        index: usize,
        address: ShardAddress,
        slice: RequestedFrames,
        check: FrameCheck,
    ) -> Option<FrameStream> {
        let shard = self.shards.get(index)?;
        let position = shard.slices.iter().position(|other| *other == slice)?;
        let request = shard.request.get_or_init(|| {
            let replies = read_each(client.clone(), address, shard.slices.clone(), check);
            JoinedRequest {
                disk: address.disk,
                check,
                replies: replies.boxed().shared(),
            }
        });
        if request.disk != address.disk || request.check != check {
            return None;
        }
        let replies = request.replies.clone().await;
        replies.lock().get_mut(position)?.take()
    }
}

impl std::fmt::Debug for JoinedReads {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JoinedReads").finish_non_exhaustive()
    }
}

async fn read_each(
    client: ShardClient,
    address: ShardAddress,
    slices: Vec<RequestedFrames>,
    check: FrameCheck,
) -> Replies {
    let mut replies = Vec::new();
    if let Ok(mut stream) = client.read_shard(address, &slices, check).await {
        // The end of the stream is awaited too, because dropping the stream before would reset it.
        while let Ok(Some(reply)) = stream.split_next().await
            && replies.len() < slices.len()
        {
            replies.push(Some(reply));
        }
    }
    Arc::new(Mutex::new(replies))
}
