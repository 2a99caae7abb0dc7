//! Parallel upload of a blob's shards, each to its member of the placement group.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use cairn_cluster_client::shards::{Cell, CellSender, ShardHeader};
use cairn_cluster_client::{ShardError, ShardErrorKind};
use cairn_erasure::ShardRoot;
use cairn_runtime::phases;
use cairn_types::cluster::Profile;
use cairn_types::id::{BlobId, DiskId};
use cairn_types::storage_class::StorageClass;
use futures::stream::FuturesUnordered;
use tokio::sync::oneshot;

use super::stragglers::{ShardResults, await_shards};
use crate::budget::Reservation;
use crate::engine::SharedEngine;
use crate::fallback::has_placement_without;
use crate::placement::Placement;

/// Maximum number of cells queued for one disk. A disk can fall behind the others by this many cells, plus
/// whatever its connection buffers.
const QUEUE_LEN: usize = 1;

/// Blob that is being written.
pub(super) struct NewBlob {
    pub(super) id: BlobId,
    pub(super) profile: Profile,
    /// Shard numbers by cell index.
    pub(super) shards: Vec<u8>,
}

impl NewBlob {
    /// Returns the number of each shard, its disk, and whether that disk is unavailable, by cell index.
    pub(super) fn members(
        &self,
        placement: &Placement,
    ) -> impl Iterator<Item = (u8, DiskId, bool)> {
        self.shards.iter().map(|&shard| {
            let mut members = placement.group.members.iter().zip(&placement.unavailable);
            let (disk, is_unavailable) = members
                .nth(shard.into())
                .expect("the shards are chosen among the members");
            (shard, *disk, *is_unavailable)
        })
    }
}

/// Data and parity cells of one stripe, ready to be sent.
#[derive(Debug)]
pub(super) struct EncodedStripe {
    /// Number of the stripe in the blob, from 0.
    pub(super) number: u32,
    /// Each cell with its frame hashes, by cell index.
    pub(super) cells: Vec<(Bytes, Bytes)>,
    /// Memory reserved for each cell while it is in flight, by cell index.
    pub(super) cell_memory: Vec<Arc<Reservation>>,
    /// Whether this is the last stripe of the blob.
    pub(super) is_last: bool,
}

/// Result of uploading a blob, once enough disks have confirmed that their shards are durable.
#[derive(Debug)]
pub(super) struct DurableShards {
    /// Root hash of every shard, including the missing ones, by cell index.
    pub(super) roots: Vec<[u8; 16]>,
    /// Numbers of the shards that are not durable, in ascending order.
    pub(super) missing: Vec<u8>,
    /// Reason why the durable shards are no write quorum, so that the blob must not be committed.
    pub(super) shortfall: Option<NoQuorum>,
}

/// Error returned when fewer than a write quorum of disks accept or confirm their shards.
#[derive(Debug, thiserror::Error)]
#[error("fewer than the {quorum} required shards are available: {reason}")]
pub(super) struct NoQuorum {
    quorum: usize,
    reason: String,
    /// Whether the last error was a disk refusing its shard because the sender's topology is outdated.
    pub(super) is_stale: bool,
}

/// Uploads of all shards of one blob. Dropping this value aborts them, and the disks discard what they
/// received.
pub(super) struct ShardUploads<'a> {
    shared: &'a SharedEngine,
    class: StorageClass,
    uploads: Vec<ShardUpload>,
    /// Number of shards that a committed blob must have.
    write_quorum: usize,
    /// Number of shards with which the uploads go on. It may be below `write_quorum`.
    quorum: usize,
    last_error: Option<ShardError>,
    /// `EncodedStripe::cell_memory` of the last stripe, held until the shards are durable. A slow client cannot
    /// prolong this: once that stripe is sent, the write waits only for disks.
    last_cell_memory: Vec<Arc<Reservation>>,
}

struct ShardUpload {
    shard: u8,
    disk: DiskId,
    /// Hash of all cells so far.
    root: ShardRoot,
    /// Stream to the disk; `None` once the shard is left out of the write.
    stream: Option<UploadStream>,
    /// `false` if the placement has left the shard out.
    is_tried: bool,
    /// Reservation for the newest cell. It is alive only while that cell is in flight, so
    /// `leave_out_stalled` uses it to detect a stalled disk.
    in_flight: Weak<Reservation>,
}

struct UploadStream {
    header: ShardHeader,
    cells: CellSender,
    /// Root hash that the disk computed. It arrives once the shard is durable.
    reply: oneshot::Receiver<Result<[u8; 16], ShardError>>,
}

impl<'a> ShardUploads<'a> {
    /// Starts the upload of every shard whose disk `placement` does not mark as unavailable.
    ///
    /// With `may_fall_short`, the uploads go on while `k` shards remain, even if the write quorum needs more. The
    /// caller then writes the blob again, which is faster than waiting for a disk that hangs. Late disks are left
    /// out only if other disks can take a blob of `class`.
    pub(super) fn start(
        shared: &'a SharedEngine,
        placement: &Placement,
        blob: &NewBlob,
        class: StorageClass,
        may_fall_short: bool,
    ) -> Self {
        let write_quorum = blob.profile.k() + placement.spare_shards;
        let members = blob.members(placement);
        let uploads = members.map(|(shard, disk, is_unavailable)| {
            let header = ShardHeader {
                disk,
                blob: blob.id,
                shard,
                epoch: placement.group.epoch,
            };
            ShardUpload {
                shard,
                disk,
                root: ShardRoot::new(),
                stream: (!is_unavailable).then(|| open_stream(shared, header)),
                is_tried: !is_unavailable,
                in_flight: Weak::new(),
            }
        });
        Self {
            shared,
            class,
            uploads: uploads.collect(),
            write_quorum,
            quorum: if may_fall_short {
                blob.profile.k()
            } else {
                write_quorum
            },
            last_error: None,
            last_cell_memory: Vec::new(),
        }
    }

    /// Waits until the disks have agreed to take their shards. Leaves out the others, and stragglers. Fails
    /// unless a write quorum remains.
    pub(super) async fn await_accepted(&mut self) -> Result<(), NoQuorum> {
        let expected: Vec<u8> = self.remaining_shards().collect();
        let shards = &self.shared.shards;
        let pending: FuturesUnordered<_> = self
            .uploads
            .iter()
            .filter_map(|upload| {
                let header = upload.stream.as_ref()?.header;
                Some(async move {
                    let _waiting = phases::wait_for_disk(header.disk);
                    (header.shard, shards.offer_shard(header).await)
                })
            })
            .collect();
        let accepted = self.await_step(pending, &expected).await;
        for upload in &mut self.uploads {
            if !accepted.has_succeeded(upload.shard) {
                upload.stream = None;
            }
        }
        if let Some((_, error)) = accepted.failed.into_iter().next() {
            self.last_error = Some(error);
        }
        self.check_quorum()?;
        let remaining: Vec<u8> = self.remaining_shards().collect();
        self.shortfall(&remaining).map_or(Ok(()), Err)
    }

    /// Queues the next stripe for every disk. Waits while disks are behind, and leaves out stragglers.
    pub(super) async fn send(&mut self, stripe: EncodedStripe) -> Result<(), NoQuorum> {
        for (upload, (_, hashes)) in self.uploads.iter_mut().zip(&stripe.cells) {
            upload.root.update(hashes);
        }
        for (upload, memory) in self.uploads.iter_mut().zip(&stripe.cell_memory) {
            upload.in_flight = Arc::downgrade(memory);
        }
        if stripe.is_last {
            self.last_cell_memory.clone_from(&stripe.cell_memory);
        }
        let sends: FuturesUnordered<_> = self
            .uploads
            .iter()
            .zip(stripe.cells.into_iter().zip(stripe.cell_memory))
            .filter_map(|(upload, ((data, frame_hashes), memory))| {
                let stream = upload.stream.as_ref()?;
                let cell = Cell {
                    stripe: stripe.number,
                    data,
                    frame_hashes,
                    is_followed: !stripe.is_last,
                };
                Some(async move {
                    let _waiting = phases::wait_for_disk(upload.disk);
                    (upload.shard, stream.cells.send(cell, memory).await)
                })
            })
            .collect();
        let expected: Vec<u8> = self.remaining_shards().collect();
        let sent = self.await_step(sends, &expected).await;
        for upload in &mut self.uploads {
            let Some(stream) = &mut upload.stream else {
                continue;
            };
            if sent.has_succeeded(upload.shard) {
                continue;
            }
            // The disk's reply contains the reason why it accepts no more cells.
            if let Ok(Err(error)) = stream.reply.try_recv() {
                self.last_error = Some(error);
            }
            upload.stream = None;
        }
        self.check_quorum()
    }

    /// Leaves out the disks that have not received the newest stripe, provided that the uploads can go on
    /// without them.
    ///
    /// Call this while the next stripe cannot be sent, because memory is short or the client is slow.
    /// Otherwise late disks would be detected only by the next `send`, and their cells may be holding the
    /// memory that is needed.
    pub(super) fn leave_out_stalled(&mut self) {
        let is_stalled =
            |upload: &ShardUpload| upload.stream.is_some() && upload.in_flight.strong_count() > 0;
        let is_prompt = |upload: &ShardUpload| upload.stream.is_some() && !is_stalled(upload);
        let mut stalled = self.uploads.iter().filter(|upload| is_stalled(upload));
        // On a busy store, any disk may be the last. That does not justify writing the blob again.
        let prompt = self.uploads.iter().filter(|upload| is_prompt(upload));
        let is_justified = prompt.count() >= self.write_quorum
            || stalled.all(|upload| self.shared.shards.is_late(upload.disk));
        if !is_justified || !self.may_go_on_with(is_prompt) {
            return;
        }
        for upload in self.uploads.iter_mut().filter(|upload| is_stalled(upload)) {
            upload.stream = None;
            self.shared.shards.report_late_write(upload.disk);
            phases::leave_out(upload.disk);
        }
    }

    /// Ends all uploads and waits until the shards are durable. Leaves out stragglers, and any shard whose
    /// root hash on the disk differs from the one computed here.
    pub(super) async fn finish(mut self) -> Result<DurableShards, NoQuorum> {
        let expected: Vec<u8> = self.remaining_shards().collect();
        let pending: FuturesUnordered<_> = self
            .uploads
            .iter_mut()
            .filter_map(|upload| {
                let stream = upload.stream.take()?;
                let shard = upload.shard;
                let disk = upload.disk;
                let root = upload.root.finish();
                Some(async move { (shard, await_durable(stream, disk, root).await) })
            })
            .collect();
        let durable = self.await_step(pending, &expected).await;
        let succeeded: Vec<u8> = durable.succeeded.iter().map(|(shard, ())| *shard).collect();
        let mut missing: Vec<u8> = self
            .uploads
            .iter()
            .map(|upload| upload.shard)
            .filter(|shard| !durable.has_succeeded(*shard))
            .collect();
        missing.sort_unstable();
        if let Some((_, error)) = durable.failed.into_iter().next() {
            self.last_error = Some(error);
        }
        if succeeded.len() < self.quorum {
            return Err(self.no_quorum());
        }
        let left_out = u64::try_from(missing.len()).expect("at most 12 shards");
        self.shared.counters.left_out_shards.inc_by(left_out);
        let roots = self.uploads.iter().map(|upload| upload.root.finish());
        Ok(DurableShards {
            roots: roots.collect(),
            missing,
            shortfall: self.shortfall(&succeeded),
        })
    }

    /// Waits for one step of the `expected` shards, and reports the disks of stragglers.
    async fn await_step<E, F>(
        &self,
        pending: FuturesUnordered<F>,
        expected: &[u8],
    ) -> ShardResults<(), E>
    where
        F: Future<Output = (u8, Result<(), E>)>,
    {
        let suspects = self.suspects(expected);
        let limits = &self.shared.config.stragglers;
        let clock = &self.shared.clock;
        let may_go_on = |results: &ShardResults<(), E>| {
            self.may_go_on_with(|upload| results.has_succeeded(upload.shard))
        };
        let results = await_shards(pending, self.quorum, &suspects, limits, clock, may_go_on).await;
        self.report_stragglers(expected, &results);
        results
    }

    /// Whether the selected uploads are a write quorum, or suffice to write the blob again without the other disks.
    fn may_go_on_with(&self, is_selected: impl Fn(&ShardUpload) -> bool) -> bool {
        let others = self.uploads.iter().filter(|upload| !is_selected(upload));
        let others: Vec<DiskId> = others.map(|upload| upload.disk).collect();
        let count = self.uploads.len() - others.len();
        count >= self.write_quorum
            || (count >= self.quorum && has_placement_without(self.shared, self.class, &others))
    }

    /// Returns an error if the shards in `succeeded` are no write quorum. The next attempt must then avoid the other
    /// disks, even after a failure that the shard client does not hold against a disk.
    fn shortfall(&self, succeeded: &[u8]) -> Option<NoQuorum> {
        if succeeded.len() >= self.write_quorum {
            return None;
        }
        let error = self.no_quorum();
        let shards = &self.shared.shards;
        for upload in self.uploads.iter().filter(|_| !error.is_stale) {
            // For a late disk, this renews the doubt about the others of its node.
            let counts = shards.is_writable(upload.disk) || shards.is_late(upload.disk);
            if upload.is_tried && !succeeded.contains(&upload.shard) && counts {
                shards.report_late_write(upload.disk);
            }
        }
        Some(error)
    }

    /// Returns the shards that are not left out.
    fn remaining_shards(&self) -> impl Iterator<Item = u8> {
        let rest = self.uploads.iter().filter(|upload| upload.stream.is_some());
        rest.map(|upload| upload.shard)
    }

    /// Returns those of the `expected` shards that are on suspect disks. A slow disk counts unless the write quorum
    /// needs all shards, because a short delay does not justify writing the blob again.
    fn suspects(&self, expected: &[u8]) -> Vec<u8> {
        let shards = &self.shared.shards;
        let has_spare = expected.len() > self.write_quorum;
        let uploads = self.uploads.iter();
        uploads
            .filter(|upload| expected.contains(&upload.shard))
            .filter(|upload| {
                shards.is_late(upload.disk) || (has_spare && shards.is_slow(upload.disk))
            })
            .map(|upload| upload.shard)
            .collect()
    }

    /// Reports the disks of stragglers as late, so that the next writes avoid them. `expected` lists the
    /// shards that took part in this step.
    fn report_stragglers<E>(&self, expected: &[u8], results: &ShardResults<(), E>) {
        if !results.has_stragglers {
            return;
        }
        for upload in &self.uploads {
            let shard = upload.shard;
            let is_finished = results.has_succeeded(shard) || results.has_failed(shard);
            if expected.contains(&shard) && !is_finished {
                self.shared.shards.report_late_write(upload.disk);
                phases::leave_out(upload.disk);
            }
        }
    }

    fn check_quorum(&self) -> Result<(), NoQuorum> {
        if self.remaining_shards().count() < self.quorum {
            return Err(self.no_quorum());
        }
        Ok(())
    }

    fn no_quorum(&self) -> NoQuorum {
        NoQuorum {
            quorum: self.write_quorum,
            reason: self.last_error.as_ref().map_or_else(
                || "the disks do not reply in time".to_owned(),
                ToString::to_string,
            ),
            is_stale: self
                .last_error
                .as_ref()
                .is_some_and(|error| error.kind == ShardErrorKind::Stale),
        }
    }
}

/// Starts the upload of one shard on a task of its own, which ends when the returned stream is dropped.
fn open_stream(shared: &SharedEngine, header: ShardHeader) -> UploadStream {
    let (cells, write) = shared.shards.write_shard(header, QUEUE_LEN);
    let (mut sender, reply) = oneshot::channel();
    shared.tasks.spawn("write shard", async move {
        let result = tokio::select! {
            result = write => result,
            () = sender.closed() => return,
        };
        // Sending fails if the shard was left out.
        let _ = sender.send(result);
    });
    UploadStream {
        header,
        cells,
        reply,
    }
}

/// Ends the stream, and waits until the disk confirms all cells under the expected root hash.
async fn await_durable(
    mut stream: UploadStream,
    disk: DiskId,
    root: [u8; 16],
) -> Result<(), ShardError> {
    let _waiting = phases::wait_for_disk(disk);
    // If the disk accepts no more cells, its reply contains the reason.
    let _ = stream.cells.finish().await;
    if await_reply(&mut stream.reply, disk).await? == root {
        return Ok(());
    }
    let reason = "the root hash from the disk differs from the one computed here";
    Err(damaged(disk, reason))
}

async fn await_reply(
    reply: &mut oneshot::Receiver<Result<[u8; 16], ShardError>>,
    disk: DiskId,
) -> Result<[u8; 16], ShardError> {
    reply.await.unwrap_or_else(|_| {
        Err(ShardError {
            disk,
            kind: ShardErrorKind::Unknown,
            reason: "the process is stopping".to_owned(),
        })
    })
}

fn damaged(disk: DiskId, reason: &str) -> ShardError {
    ShardError {
        disk,
        kind: ShardErrorKind::Damaged,
        reason: reason.to_owned(),
    }
}
