//! Choice of the reads that a download starts: ahead of its client within its shares, or else in its turn.

use std::time::Duration;

use cairn_runtime::phases::{self, Phase};

use super::blob::{BlobRead, ReadSize};
use super::joined::JoinedReads;
use super::plan::ReadStep;
use super::window::{BlobShape, ReadWindow};
use super::{Consumer, ONGOING_DOWNLOAD_TIMEOUT, RangeReader};
use crate::budget::{BudgetExhausted, GrantedRead, InFlightLimit};

/// Number of started reads from which a download starts no further ones: HTTP/2 takes thousands of small requests at
/// once for a flood, and closes the connection.
const READS_AHEAD_MAX: usize = 64;

/// Time beyond the hedge delay after which a turn that waits for memory counts as blocked. Memory that is at the disks
/// or with fast clients returns sooner.
const MEMORY_GRACE: Duration = Duration::from_millis(100);

impl RangeReader {
    /// Starts the next reads of a blob for a client that is waiting. Cancel safe.
    ///
    /// # Errors
    /// When neither the download's turn has come in time, nor memory for a frame.
    pub(super) async fn start_in_turn(&mut self) -> Result<(), BudgetExhausted> {
        let Some(blob) = self.blob_shape() else {
            return Ok(());
        };
        let budget = self.shared.stripe_budget.reads();
        let len_max = if self.consumer == Consumer::Client {
            self.window.turn_len(blob, budget.shares())
        } else {
            0
        };
        let reads = self.plan.peek_within(len_max);
        let len = total_len(&reads);
        if self.turn.is_none()
            && let Some(granted) = budget.try_take(self.limit(), len)
        {
            self.start_reads(blob, reads, granted);
            return Ok(());
        }
        let waited = if self.has_begun {
            ONGOING_DOWNLOAD_TIMEOUT
        } else {
            self.shared.config.budget_timeout
        };
        let granted = tokio::time::timeout(waited, self.await_turn(len)).await;
        let granted = granted.map_err(|_| BudgetExhausted {
            wanted_bytes: len,
            waited,
        })?;
        // A frame, or a turn that was requested at an earlier position, has another length.
        let reads = self.plan.peek_within(granted.memory.len_bytes());
        self.start_reads(blob, reads, granted);
        Ok(())
    }

    /// Starts further reads, as far as the download's window and shares allow. Never waits. Does nothing for a copy or a
    /// slow client.
    pub(super) fn read_ahead(&mut self) {
        if self.share.is_none() || self.turn.is_some() {
            return;
        }
        while self.reads.len() < READS_AHEAD_MAX {
            if let Some(blob) = self.blob_shape() {
                let Some((reads, granted)) = self.try_reserve_ahead(blob) else {
                    return;
                };
                self.start_reads(blob, reads, granted);
            } else if let Some(inline) = self.plan.peek(ReadSize::Stripe) {
                self.start_read(inline, None);
            } else {
                return;
            }
        }
    }

    /// Returns whether the download keeps memory from others: it has more than its share, or a place in the queue, or
    /// memory is scarce.
    pub(super) fn hinders_others(&self) -> bool {
        let budget = self.shared.stripe_budget.reads();
        self.turn.is_some() || budget.is_scarce() || self.held_len() > budget.shares().memory
    }

    /// Frees all memory of the download, which from now on reads each frame on demand.
    pub(super) fn slow_down(&mut self) {
        self.rewind();
        self.consumer = Consumer::SlowClient;
        self.share = None;
    }

    /// Undoes `slow_down`. The client's speed is measured anew.
    pub(super) fn speed_up(&mut self) {
        self.window = ReadWindow::new(self.shared.config.read_ahead_bytes);
        self.consumer = Consumer::Client;
        self.share = Some(self.shared.stripe_budget.reads().add_download());
    }

    /// Waits for the turn to read `len` bytes, or for the memory of a frame if that is enough or the turns are blocked.
    /// Cancel safe.
    async fn await_turn(&mut self, len: usize) -> GrantedRead {
        let frame_len = self.next_read_len(ReadSize::Frames(1));
        let is_frame = len <= frame_len;
        let limit = self.limit();
        let budget = self.shared.stripe_budget.reads();
        let patience = self.shared.read_latency.hedge_after() + MEMORY_GRACE;
        let new_turn = || budget.turn(limit, len, patience);
        let turn = self.turn.get_or_insert_with(new_turn);
        let frame = async {
            if is_frame {
                budget.take_frame(frame_len).await
            } else {
                budget.take_frame_if_blocked(frame_len).await
            }
        };
        let _waiting = budget.add_waiting_download();
        let _queued = phases::wait(Phase::Queue);
        let (granted, keeps_turn) = tokio::select! {
            biased;
            granted = turn => (granted, false),
            granted = frame => (granted, !is_frame),
        };
        if !keeps_turn {
            self.turn = None;
        }
        granted
    }

    /// Returns the next reads with their memory, if they are to start before the client needs them.
    fn try_reserve_ahead(&self, blob: BlobShape) -> Option<(Vec<BlobRead>, GrantedRead)> {
        let budget = self.shared.stripe_budget.reads();
        let shares = budget.shares();
        let batch_len = self.window.batch_len(blob, shares);
        let before_last_stripe = self.reading_bytes + batch_len - blob.stripe_len;
        let depth = self.window.depth(blob, shares);
        let is_due = before_last_stripe < depth && self.window.reads_whole_stripes(blob);
        let is_fair = self.reading_bytes < shares.in_flight
            && self.held_len() < shares.memory
            && batch_len <= shares.memory;
        if !is_due || !is_fair {
            return None;
        }
        let reads = self.plan.peek_within(batch_len);
        let granted = budget.try_take(InFlightLimit::Later, total_len(&reads))?;
        Some((reads, granted))
    }

    fn start_reads(&mut self, blob: BlobShape, mut reads: Vec<BlobRead>, mut granted: GrantedRead) {
        if blob.is_on_hard_disks {
            JoinedReads::join(&mut reads);
        }
        for read in reads {
            let granted = granted.split(read.len());
            self.start_read(ReadStep::Stripe(read), Some(granted));
        }
    }

    /// Returns the shape of the blob at the position, or `None` for inline bytes and at the end.
    fn blob_shape(&self) -> Option<BlobShape> {
        let location = self.plan.blob()?;
        let geometry = &location.geometry;
        let cell_len = geometry.cell_len(0);
        // The next stripe needs more memory than its cells if packages straddle them.
        let next_len = self.next_read_len(ReadSize::Stripe);
        Some(BlobShape {
            cell_len,
            stripe_len: next_len.max(geometry.profile().k() * cell_len),
            is_on_hard_disks: geometry.stripe_count() > 1
                && location.holders.has_hard_disk(&self.shared),
        })
    }

    fn held_len(&self) -> usize {
        self.reading_bytes + self.window.consuming_len()
    }

    pub(super) const fn limit(&self) -> InFlightLimit {
        if self.has_begun {
            InFlightLimit::Later
        } else {
            InFlightLimit::First
        }
    }
}

fn total_len(reads: &[BlobRead]) -> usize {
    reads.iter().map(BlobRead::len).sum()
}
