//! Order of a scrub: the cells of the index, sorted by their places on the disk.
//!
//! The index is ordered by blob, and all its cells would not fit into memory. So the scrub reads the index, keeps
//! the sixteenth of the cells that comes next on the disk, verifies those, and reads the index again. That costs
//! about 1 KiB of sequential reads and 3 bytes of memory per shard.

use std::collections::BinaryHeap;

use cairn_types::id::BlobId;

use super::STEP_CELLS;
use super::schedule::CellPosition;
use crate::index::rows::CellLocation;
use crate::shards::collector::RecordRun;
use crate::shards::damage::CellId;
use crate::shards::sweep::{GAP_LEN_MAX, read_joined};
use crate::shards::{Core, OutOfService, ReadError, reader};

/// Number of plans in a pass over a large disk, if the memory allows.
const PLANS_PER_PASS: u64 = 16;

/// Minimum capacity of a plan. It exceeds the cells of a shard, which may all have one position if they are missing.
const CELLS_MIN: usize = 20_000;

/// Number of cells after which a step reads no further row of the index.
const SEARCH_STEP_CELLS: usize = 50_000;

type PlannedCell = (CellLocation, CellId);

/// Cells of live shards that come next on the disk.
#[derive(Debug)]
pub(super) struct Plan {
    from: CellPosition,
    capacity: usize,
    /// Next row to read; `None` once the whole index is read.
    next_row: Option<(BlobId, u8)>,
    /// Nearest cells so far, while the index is read.
    nearest: BinaryHeap<PlannedCell>,
    /// Position of the first cell that is left to the next plan.
    end: Option<CellPosition>,
    /// Cells that remain to be verified, once the index is read.
    remaining: std::vec::IntoIter<PlannedCell>,
}

/// Result of a step.
#[derive(Default)]
pub(super) struct Step {
    pub(super) verified_bytes: u64,
    pub(super) damaged_cells: u64,
    /// Position of the next step; `None` at the end of the disk.
    pub(super) next: Option<CellPosition>,
    /// Plan for the next step; `None` if that needs a new one.
    pub(super) plan: Option<Plan>,
}

impl Plan {
    /// Begins a plan for the cells from `from` on. Blocks.
    pub(super) fn new(core: &Core, from: CellPosition) -> Self {
        // A long shard has a cell for each MiB.
        let cells =
            core.registry.index().estimated_rows() + (core.registry.totals().live_bytes >> 20);
        let wanted = usize::try_from(cells / PLANS_PER_PASS).unwrap_or(usize::MAX);
        let affordable = core.scrub.plan_bytes / size_of::<PlannedCell>();
        Self {
            from,
            capacity: wanted.min(affordable).max(CELLS_MIN),
            next_row: Some((BlobId::from_bits(0), 0)),
            nearest: BinaryHeap::new(),
            end: None,
            remaining: Vec::new().into_iter(),
        }
    }

    /// Reads a part of the index, or verifies the cells of one read. Blocks.
    pub(super) fn step(mut self, core: &Core) -> Result<Step, OutOfService> {
        core.check_in_service()?;
        if let Some(first) = self.next_row.take() {
            self.search(core, first)?;
        }
        let mut step = Step::default();
        let cells = self.take_neighbors();
        let ranges: Vec<RecordRun> = cells
            .iter()
            .map(|(location, _)| (*location).into())
            .collect();
        let read = |segment, offset, len| Ok(core.disk.read_medium(segment, offset, len)?.into());
        for ((location, cell), record) in
            cells
                .into_iter()
                .zip(read_joined(&ranges, GAP_LEN_MAX, &read))
        {
            step.verified_bytes += location.record_len();
            if reader::verify_record(core, cell, location, &record).is_some() {
                continue;
            }
            match reader::verify_on_medium(core, cell) {
                Err(ReadError::Damaged { .. }) => step.damaged_cells += 1,
                Err(ReadError::OutOfService(reason)) => return Err(OutOfService(reason)),
                // The other errors mean that the shard was removed or replaced meanwhile.
                Ok(()) | Err(ReadError::Missing | ReadError::OutOfRange) => {}
            }
        }
        (step.next, step.plan) = match self.remaining.as_slice().first() {
            Some((location, _)) => (Some((*location).into()), Some(self)),
            None if self.next_row.is_some() => (Some(self.from), Some(self)),
            None => (self.end, None),
        };
        Ok(step)
    }

    /// Reads the next rows of the index, and sorts the cells after the last.
    fn search(&mut self, core: &Core, first: (BlobId, u8)) -> Result<(), OutOfService> {
        let mut count = 0;
        let scanned = core
            .registry
            .index()
            .scan_shards(first, &mut |blob, shard, row| {
                if count >= SEARCH_STEP_CELLS {
                    self.next_row = Some((blob, shard));
                    return false;
                }
                count += row.cells.len();
                for (stripe, location) in (0..).zip(row.live_cells()) {
                    let cell = CellId {
                        blob,
                        shard,
                        sequence: row.sequence,
                        stripe,
                    };
                    self.offer(*location, cell);
                }
                true
            });
        scanned.map_err(|error| core.handle_index_error(&error))?;
        if self.next_row.is_none() {
            self.remaining = std::mem::take(&mut self.nearest)
                .into_sorted_vec()
                .into_iter();
        }
        Ok(())
    }

    fn offer(&mut self, location: CellLocation, cell: CellId) {
        let position = CellPosition::from(location);
        if position < self.from || self.end.is_some_and(|end| position >= end) {
            return;
        }
        self.nearest.push((location, cell));
        if self.nearest.len() > self.capacity {
            self.end = self.nearest.pop().map(|(farthest, _)| farthest.into());
        }
    }

    /// Takes the next cells that one read can fetch.
    fn take_neighbors(&mut self) -> Vec<PlannedCell> {
        let Some((first, later)) = self.remaining.as_slice().split_first() else {
            return Vec::new();
        };
        let mut joined = RecordRun::from(first.0);
        let later = later.iter().take(STEP_CELLS - 1);
        let count = 1 + later
            .take_while(|next| joined.join(next.0.into(), GAP_LEN_MAX))
            .count();
        self.remaining.by_ref().take(count).collect()
    }
}
