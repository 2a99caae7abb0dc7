//! Disks that storage nodes offer to a restore. The node opens the connection, and the restore sends the requests.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use cairn_crypto::KeyRing;
use cairn_rpc::bytes::from_u128;
use cairn_rpc::channel::Channel;
use cairn_rpc::identity::{Role, holder};
use cairn_rpc::proto::backup::recovery_client::RecoveryClient;
use cairn_rpc::proto::backup::recovery_server::{Recovery, RecoveryServer};
use cairn_rpc::proto::backup::{PieceReply, PieceRequest};
use cairn_rpc::server::{self, MAX_PIECE_MESSAGE_LEN};
use cairn_rpc::socket::Incoming;
use cairn_runtime::{Metrics, Tasks, threads};
use cairn_storage::OfflineDisk;
use cairn_types::id::DiskId;
use futures::future::BoxFuture;
use futures::{Stream, StreamExt};
use tokio::sync::{Mutex, mpsc};
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use crate::places::disks::found::FoundDisks;
use crate::places::disks::service::Disks;

/// Pause between two offers of a disk to one address.
const OFFER_INTERVAL: Duration = Duration::from_secs(1);

/// Time for which a restore waits for the first offer.
const FIRST_OFFER_TIMEOUT: Duration = Duration::from_secs(40);

/// Time for which a restore waits for each further offer.
const NEXT_OFFER_TIMEOUT: Duration = Duration::from_secs(4);

/// Timeout of a request, which may scan several segments.
const REQUEST_TIMEOUT: Duration = Duration::from_mins(5);

/// Both directions of one offer.
type Link = (mpsc::Sender<PieceRequest>, Streaming<PieceReply>);

/// Offered disks. A link is dropped at its first failure, so that no late reply passes for the next one.
struct Offered(BTreeMap<DiskId, Mutex<Option<Link>>>);

struct RecoveryService(mpsc::Sender<(DiskId, Link)>);

/// Offers a disk to any restore that runs at the other end of `channel`. Runs forever.
pub fn offer(channel: Channel, disk: Arc<OfflineDisk>) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        loop {
            if let Err(error) = answer_requests(channel.clone(), &disk).await {
                tracing::debug!(%error, "no restore reads the disk");
            }
            tokio::time::sleep(OFFER_INTERVAL).await;
        }
    })
}

/// Accepts offers until no more arrive. The listener stays open until `tasks` stops.
pub fn collect_offers(
    incoming: Incoming,
    keys: KeyRing,
    tasks: &Tasks,
) -> BoxFuture<'_, FoundDisks> {
    Box::pin(async move {
        let (sender, mut offers) = mpsc::channel(1);
        let service = RecoveryServer::new(RecoveryService(sender))
            .max_decoding_message_size(MAX_PIECE_MESSAGE_LEN);
        let serving = server::serve(
            server::builder(&Metrics::new()).add_service(service),
            incoming,
        );
        // A failure of the listener shows as missing disks.
        tasks.spawn("accept offers", async move { drop(serving.await) });
        let mut links = BTreeMap::new();
        let mut patience = FIRST_OFFER_TIMEOUT;
        while let Ok(Some((disk, link))) = timeout(patience, next_disk(&mut offers, &links)).await {
            links.insert(disk, Mutex::new(Some(link)));
            patience = NEXT_OFFER_TIMEOUT;
        }
        let ids: Vec<_> = links.keys().copied().collect();
        FoundDisks::scan(Arc::new(Offered(links)), &ids, keys).await
    })
}

/// Waits for the offer of a disk that is not in `known`.
async fn next_disk<T>(
    offers: &mut mpsc::Receiver<(DiskId, Link)>,
    known: &BTreeMap<DiskId, T>,
) -> Option<(DiskId, Link)> {
    loop {
        let offer = offers.recv().await?;
        if !known.contains_key(&offer.0) {
            return Some(offer);
        }
    }
}

async fn answer_requests(channel: Channel, disk: &Arc<OfflineDisk>) -> io::Result<()> {
    let (replies, outgoing) = mpsc::channel(1);
    let first = PieceReply {
        disk: from_u128(disk.id().get()),
        ..PieceReply::default()
    };
    replies.send(first).await.map_err(io::Error::other)?;
    let offered = RecoveryClient::new(channel)
        .offer_disk(ReceiverStream::new(outgoing))
        .await;
    let mut requests = offered.map_err(io::Error::other)?.into_inner();
    while let Some(request) = requests.message().await.map_err(io::Error::other)? {
        let disk = Arc::clone(disk);
        let reply = threads::spawn_blocking(move || disk.answer(&request)).await?;
        replies.send(reply).await.map_err(io::Error::other)?;
    }
    Ok(())
}

#[tonic::async_trait]
impl Recovery for RecoveryService {
    type OfferDiskStream = Pin<Box<dyn Stream<Item = Result<PieceRequest, Status>> + Send>>;

    async fn offer_disk(
        &self,
        request: Request<Streaming<PieceReply>>,
    ) -> Result<Response<Self::OfferDiskStream>, Status> {
        if holder(&request).is_some_and(|holder| holder.role() != Role::Storage) {
            return Err(Status::permission_denied("only storage nodes offer disks"));
        }
        let mut replies = request.into_inner();
        let disk = cairn_rpc::bytes::disk(&replies.message().await?.unwrap_or_default().disk)?;
        let (requests, outgoing) = mpsc::channel(1);
        let accepted = self.0.send((disk, (requests, replies))).await;
        accepted.map_err(|_| Status::unavailable("the restore has begun without this disk"))?;
        Ok(Response::new(ReceiverStream::new(outgoing).map(Ok).boxed()))
    }
}

#[tonic::async_trait]
impl Disks for Offered {
    async fn send(&self, disk: DiskId, request: PieceRequest) -> io::Result<PieceReply> {
        let gone = || io::Error::other("its node no longer responds");
        let mut link = self.0.get(&disk).ok_or_else(gone)?.lock().await;
        let (requests, mut replies) = link.take().ok_or_else(gone)?;
        requests.send(request).await.map_err(|_| gone())?;
        let reply = timeout(REQUEST_TIMEOUT, replies.message()).await?;
        let reply = reply.ok().flatten().ok_or_else(gone)?;
        *link = Some((requests, replies));
        Ok(reply)
    }
}
