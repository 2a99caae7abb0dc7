//! Upload of one shard to its disk.

use std::any::Any;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use cairn_rpc::bulk;
use cairn_rpc::channel::Channel;
use cairn_rpc::identity::CallerIdentity;
use cairn_rpc::proto::storage::{
    Cell as CellMessage, End as EndMessage, ShardHeader as HeaderMessage, WriteShardRequest,
    WriteShardResponse, write_shard_request,
};
use cairn_types::id::{BlobId, DiskId, Epoch};
use futures::Stream;
use futures::future::BoxFuture;
use tokio::sync::mpsc;
use tokio::time::Sleep;
use tonic::{Code, Status};

use super::{ShardClient, ShardError, blob_bytes, id_bytes};

/// Identity and destination of a shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShardHeader {
    /// Disk that stores the shard.
    pub disk: DiskId,
    /// Blob that the shard belongs to.
    pub blob: BlobId,
    /// Number of the shard in the blob: 0 … k+m-1.
    pub shard: u8,
    /// Epoch of the placement group in the writer's topology.
    pub epoch: Epoch,
}

/// Cell of a shard, as it is sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cell {
    /// Stripe of the cell.
    pub stripe: u32,
    /// Bytes of the cell, at most 1 MiB.
    pub data: Bytes,
    /// Hashes of the cell's frames: 16 bytes for each frame of 64 KiB.
    pub frame_hashes: Bytes,
    /// Whether another cell follows. If so, the disk stores this cell without waiting for the next message.
    /// Never set for the last cell.
    pub is_followed: bool,
}

/// Queue for the cells of one shard. Dropping it without `finish` aborts the upload, and the disk discards
/// the cells.
#[derive(Debug)]
pub struct CellSender {
    queue: mpsc::Sender<QueueItem>,
}

#[derive(Debug)]
enum QueueItem {
    Cell(Cell, DropToken),
    End,
}

/// Value that the caller attached to a cell, dropped once the cell has left this process.
type DropToken = Box<dyn Any + Send>;

/// Maximum number of cell bytes in one message over a socket. Each message costs system calls on both sides, and a
/// cell in several messages is copied; at 4+2, the cells of an encrypted object of 1 MiB fit into one. A message is
/// still less than the longest cell, because a busy disk holds one of each upload outside any memory budget.
const MESSAGE_LEN: usize = 320 * 1024;

/// Time after which the previous cell is assumed to be sent, measured from when the connection starts waiting
/// for the next one. This is a good estimate: the connection requests a new message when it has less than 1
/// MiB left to send, and normally sends that almost at once.
const SENT_TIMEOUT: Duration = Duration::from_millis(20);

/// Error returned when a cell is sent to an upload that has already ended. The future from `write_shard`
/// returns the reason why it ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the disk accepts no more cells")]
pub struct CellRefused;

impl CellSender {
    /// Queues the next cell in stripe order, and waits while the queue is full. Cancel safe: the cell is
    /// either queued or not.
    ///
    /// `token` is dropped when the send buffers no longer contain the cell, or when the upload ends.
    ///
    /// # Errors
    /// When the upload has ended.
    pub async fn send(&self, cell: Cell, token: impl Send + 'static) -> Result<(), CellRefused> {
        self.queue
            .send(QueueItem::Cell(cell, Box::new(token)))
            .await
            .map_err(|_| CellRefused)
    }

    /// Ends the shard: the disk syncs the cells and replies.
    ///
    /// # Errors
    /// When the upload has ended.
    pub async fn finish(self) -> Result<(), CellRefused> {
        let sent = self.queue.send(QueueItem::End).await;
        sent.map_err(|_| CellRefused)
    }
}

impl ShardClient {
    /// Checks in one round trip that the disk would accept this shard now. Stores nothing.
    ///
    /// # Errors
    /// When the disk is unavailable or full, or has recorded a newer epoch.
    pub fn offer_shard(&self, header: ShardHeader) -> BoxFuture<'_, Result<(), ShardError>> {
        Box::pin(async move {
            // An offer is an upload that ends after its header, which nodes of all releases understand.
            let (_, no_cells) = mpsc::channel(1);
            let messages = ShardMessages::new(header, no_cells);
            match send_messages(self.route_to(header.disk)?, messages).await {
                Err(status) if status.code() == Code::Aborted => Ok(()),
                Err(status) => Err(self.record_failure(header.disk, &status)),
                Ok(_) => Err(ShardError::malformed(header.disk, "a shard without cells")),
            }
        })
    }

    /// Creates the upload of a shard. Returns a sender, which queues at most `queue_len` cells, and a future.
    /// The future resolves to the shard's root hash (the hash of all frame hashes in order) once all cells
    /// are on stable storage.
    ///
    /// The transfer may pause while the future is not polled. Dropping the future aborts the upload.
    pub fn write_shard(
        &self,
        header: ShardHeader,
        queue_len: usize,
    ) -> (
        CellSender,
        impl Future<Output = Result<[u8; 16], ShardError>> + Send + 'static,
    ) {
        self.health.record_use();
        let (queue, cells) = mpsc::channel(queue_len);
        let client = self.clone();
        let upload = async move {
            let route = client.route_to(header.disk)?;
            let mut messages = ShardMessages::new(header, cells);
            messages.splits_cells = !route.0.is_in_process();
            let is_aborted = Arc::clone(&messages.is_aborted);
            let reply = send_messages(route, messages).await.map_err(|status| {
                // A disk must not be avoided because it has rejected an upload that the sender gave up.
                if is_aborted.load(Ordering::SeqCst) {
                    ShardError::from_status(header.disk, &status)
                } else {
                    client.record_failure(header.disk, &status)
                }
            })?;
            <[u8; 16]>::try_from(reply.root.as_ref())
                .map_err(|_| ShardError::malformed(header.disk, "the root of a shard"))
        };
        (CellSender { queue }, upload)
    }
}

async fn send_messages(
    route: (Channel, CallerIdentity),
    messages: ShardMessages,
) -> Result<WriteShardResponse, Status> {
    let replies = bulk::call(route, bulk::WRITE_SHARD, messages).await?;
    replies.single().await
}

/// Messages of one upload: the header, the cells, the end. If the upload is aborted, the disk gets no end
/// message, and discards the shard.
struct ShardMessages {
    /// Header to send first.
    header: Option<ShardHeader>,
    cells: mpsc::Receiver<QueueItem>,
    has_ended: bool,
    /// Whether the messages have ended because the `CellSender` was dropped.
    is_aborted: Arc<AtomicBool>,
    /// Whether long cells are sent in several messages, which the receiver then has to copy.
    splits_cells: bool,
    /// Unsent rest of the current cell.
    rest: Option<Cell>,
    /// `DropToken` of the newest cell, held until that cell has been sent.
    in_flight: Option<DropToken>,
    /// Timer that runs while the connection waits for the next cell.
    sent_timer: Option<Pin<Box<Sleep>>>,
}

impl Stream for ShardMessages {
    type Item = WriteShardRequest;

    fn poll_next(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<WriteShardRequest>> {
        if let Some(header) = self.header.take() {
            let message = write_shard_request::Message::Header(HeaderMessage {
                disk: id_bytes(header.disk),
                blob: blob_bytes(&header.blob),
                shard: header.shard.into(),
                epoch: header.epoch.get(),
            });
            return Poll::Ready(Some(WriteShardRequest {
                message: Some(message),
            }));
        }
        if self.has_ended {
            return Poll::Ready(None);
        }
        if let Some(message) = self.next_cell_message() {
            return Poll::Ready(Some(message));
        }
        match self.cells.poll_recv(cx) {
            Poll::Ready(item) => {
                self.sent_timer = None;
                self.is_aborted.store(item.is_none(), Ordering::SeqCst);
                Poll::Ready(item.and_then(|item| self.message_for(item)))
            }
            Poll::Pending => {
                self.drop_token_when_sent(cx);
                Poll::Pending
            }
        }
    }
}

impl ShardMessages {
    fn new(header: ShardHeader, cells: mpsc::Receiver<QueueItem>) -> Self {
        Self {
            header: Some(header),
            cells,
            has_ended: false,
            is_aborted: Arc::default(),
            splits_cells: true,
            rest: None,
            in_flight: None,
            sent_timer: None,
        }
    }

    /// Returns the next part of the current cell, or `None` if all of it was returned.
    fn next_cell_message(&mut self) -> Option<WriteShardRequest> {
        let cell = self.rest.as_mut()?;
        let len_max = if self.splits_cells {
            MESSAGE_LEN
        } else {
            usize::MAX
        };
        let data = cell.data.split_to(cell.data.len().min(len_max));
        let message = CellMessage {
            stripe: cell.stripe,
            data,
            frame_hashes: std::mem::take(&mut cell.frame_hashes),
            rest_len: u32::try_from(cell.data.len()).expect("a cell is at most 1 MiB"),
            is_followed: cell.is_followed,
        };
        if message.rest_len == 0 {
            self.rest = None;
        }
        Some(WriteShardRequest {
            message: Some(write_shard_request::Message::Cell(message)),
        })
    }

    fn message_for(&mut self, item: QueueItem) -> Option<WriteShardRequest> {
        let message = match item {
            QueueItem::Cell(cell, token) => {
                self.in_flight = Some(token);
                self.rest = Some(cell);
                return self.next_cell_message();
            }
            QueueItem::End => {
                self.has_ended = true;
                write_shard_request::Message::End(EndMessage {})
            }
        };
        Some(WriteShardRequest {
            message: Some(message),
        })
    }

    /// Drops the newest cell's `DropToken` once the connection has been waiting for the next cell for
    /// `SENT_TIMEOUT`.
    fn drop_token_when_sent(&mut self, cx: &mut Context<'_>) {
        if self.in_flight.is_none() {
            return;
        }
        let timer = self
            .sent_timer
            .get_or_insert_with(|| Box::pin(tokio::time::sleep(SENT_TIMEOUT)));
        if timer.as_mut().poll(cx).is_ready() {
            self.sent_timer = None;
            self.in_flight = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;

    use super::*;

    fn messages() -> (CellSender, ShardMessages) {
        let (queue, cells) = mpsc::channel(4);
        let header = ShardHeader {
            disk: DiskId::new(1),
            blob: BlobId::from_bits(2),
            shard: 3,
            epoch: Epoch::new(4),
        };
        let messages = ShardMessages::new(header, cells);
        (CellSender { queue }, messages)
    }

    fn cell() -> Cell {
        Cell {
            stripe: 0,
            data: Bytes::from_static(b"x"),
            frame_hashes: Bytes::from_static(&[0; 16]),
            is_followed: false,
        }
    }

    fn is_end(message: &WriteShardRequest) -> bool {
        matches!(
            message.message,
            Some(write_shard_request::Message::End(EndMessage {}))
        )
    }

    #[tokio::test]
    async fn finished_upload_is_a_header_the_cells_and_the_end() {
        let (sender, messages) = messages();
        sender.send(cell(), ()).await.unwrap();
        sender.finish().await.unwrap();
        let sent: Vec<_> = messages.collect().await;
        assert_eq!(sent.len(), 3);
        assert!(sent.iter().all(|message| message.message.is_some()));
        assert_eq!(sent.iter().position(is_end), Some(2));
    }

    #[tokio::test]
    async fn long_cell_is_sent_in_several_messages() {
        let (sender, messages) = messages();
        let data: Bytes = (0_u32..700_000).map(|at| at.to_be_bytes()[2]).collect();
        let frame_hashes: Bytes = (0..11 * 16).collect();
        let long = Cell {
            stripe: 7,
            data: data.clone(),
            frame_hashes: frame_hashes.clone(),
            is_followed: false,
        };
        sender.send(long, ()).await.unwrap();
        sender.finish().await.unwrap();
        let sent: Vec<_> = messages.collect().await;
        let pieces: Vec<_> = sent
            .into_iter()
            .filter_map(|message| match message.message {
                Some(write_shard_request::Message::Cell(piece)) => Some(piece),
                _ => None,
            })
            .collect();
        let lens: Vec<_> = pieces.iter().map(|piece| piece.data.len()).collect();
        assert_eq!(lens, [327_680, 327_680, 44_640]);
        let rests: Vec<_> = pieces.iter().map(|piece| piece.rest_len).collect();
        assert_eq!(rests, [372_320, 44_640, 0]);
        let joined: Vec<u8> = pieces
            .iter()
            .flat_map(|piece| piece.data.to_vec())
            .collect();
        let hashes: Vec<u8> = pieces
            .iter()
            .flat_map(|piece| piece.frame_hashes.to_vec())
            .collect();
        assert!(joined == data && hashes == frame_hashes);
    }

    #[tokio::test]
    async fn aborted_upload_has_no_end() {
        let (sender, messages) = messages();
        sender.send(cell(), ()).await.unwrap();
        drop(sender);
        let sent: Vec<_> = messages.collect().await;
        assert_eq!(sent.len(), 2);
        assert!(!sent.iter().any(is_end));
    }

    #[tokio::test]
    async fn token_of_a_cell_is_dropped_when_that_cell_is_sent() {
        let (sender, mut messages) = messages();
        let first = Arc::new(());
        let second = Arc::new(());
        sender.send(cell(), Arc::clone(&first)).await.unwrap();
        sender.send(cell(), Arc::clone(&second)).await.unwrap();
        messages.next().await.unwrap();
        messages.next().await.unwrap();
        assert_eq!(
            (Arc::strong_count(&first), Arc::strong_count(&second)),
            (2, 2)
        );
        messages.next().await.unwrap();
        assert_eq!(
            (Arc::strong_count(&first), Arc::strong_count(&second)),
            (1, 2)
        );
        // The second token is dropped after a timeout, even though no third cell arrives.
        let waiting = async {
            let _ = messages.next().await;
        };
        let dropped = async {
            while Arc::strong_count(&second) > 1 {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::select! {
            () = waiting => panic!("there is no third cell"),
            () = dropped => {}
        }
    }
}
