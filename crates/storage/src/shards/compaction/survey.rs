//! Scan of a sealed segment that merges its dead records and finds its live shards.

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};

use cairn_runtime::io_fault::is_full;
use cairn_types::id::{BlobId, Epoch};

use crate::index::rows::CellLocation;
use crate::record::{HEADER_LEN, Header, RecordKind};
use crate::scan::{ScanRange, scan_before};
use crate::shards::collector::{RecordRun, free_space};
use crate::shards::{Core, OutOfService};

/// Bytes of a segment that one step scans.
const STEP_LEN: u64 = 4 << 20;

/// Live shard with a cell in the segment.
#[derive(Debug, Clone, Copy)]
pub(super) struct LiveShard {
    pub(super) blob: BlobId,
    pub(super) shard: u8,
    pub(super) sequence: u64,
    pub(super) epoch: Epoch,
    pub(super) stripe_count: u32,
    /// Bytes of all its records, in any segment.
    pub(super) len: u64,
}

/// Position and results of a scan.
#[derive(Debug)]
pub(super) struct Survey {
    segment: u32,
    /// Offset at which the next step starts.
    from: u64,
    /// Offset before which all records were visited.
    limit: u64,
    /// Sequence numbers of the write attempts whose cells were visited.
    seen: BTreeSet<u64>,
    shards: Vec<LiveShard>,
}

impl Survey {
    pub(super) fn new(segment: u32) -> Self {
        Self {
            segment,
            from: 0,
            limit: 0,
            seen: BTreeSet::new(),
            shards: Vec::new(),
        }
    }

    pub(super) fn segment(&self) -> u32 {
        self.segment
    }

    /// Returns the live shards in the order of their first cells in the segment.
    pub(super) fn into_shards(self) -> Vec<LiveShard> {
        self.shards
    }

    /// Processes the next part of the segment, and returns whether another part follows. The scan ends early
    /// if the segment is deleted or cannot be read. Blocks.
    pub(super) fn advance(&mut self, core: &Core) -> Result<bool, OutOfService> {
        let Some(sealed) = core.registry.sealed_segment(self.segment) else {
            return Ok(false);
        };
        let (records, has_more) = match self.read_records(core) {
            Ok(read) => read,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
            Err(error) => {
                let handled = core.handle_read_error(self.segment, self.from, &error);
                return handled.map(|()| false);
            }
        };
        let mut runs: Vec<RecordRun> = Vec::new();
        let mut drops_tombstones = false;
        for (start, header) in records {
            let end = start + header.record_len();
            self.from = end;
            match header.kind {
                RecordKind::Cell | RecordKind::LastCell => self.note_cell(core, &header)?,
                RecordKind::Seal => {}
                RecordKind::Tombstone if sealed.has_tombstones => {}
                RecordKind::Tombstone | RecordKind::Dead => {
                    drops_tombstones |= header.kind == RecordKind::Tombstone;
                    let segment = self.segment;
                    RecordRun::append(
                        &mut runs,
                        RecordRun {
                            segment,
                            start,
                            end,
                        },
                    );
                }
            }
        }
        self.limit = self.limit.max(self.from);
        // Start the next step with the last run if that may continue.
        let open_run = runs.last().filter(|run| run.end == self.limit);
        self.from = open_run.map_or(self.limit, |run| run.start);
        runs.retain(|run| !run.hole().is_empty());
        if drops_tombstones && !runs.is_empty() {
            // Otherwise a crash could restore an older index, in which the removed shards are still live.
            let synced = core.registry.index().sync();
            synced.map_err(|error| core.handle_index_error(&error))?;
        }
        match free_space(core, &runs) {
            Ok(()) => Ok(has_more),
            Err(error) if error.kind() == ErrorKind::NotFound || is_full(&error) => Ok(false),
            Err(error) => Err(core.handle_io_error("free space", &error)),
        }
    }

    /// Returns offset and header of the next records, and whether more follow.
    fn read_records(&mut self, core: &Core) -> io::Result<(Vec<(u64, Header)>, bool)> {
        self.limit += STEP_LEN;
        let range = ScanRange {
            segment: self.segment,
            from: self.from,
            verify_from: u64::MAX,
        };
        let mut records = Vec::new();
        let summary = scan_before(&*core.disk, core.seed, range, self.limit, |record| {
            records.push((record.offset, record.header));
        })?;
        let len = core.disk.segment_len(self.segment)?;
        let has_more = self.limit.max(summary.end) + HEADER_LEN as u64 <= len;
        Ok((records, has_more))
    }

    fn note_cell(&mut self, core: &Core, header: &Header) -> Result<(), OutOfService> {
        if !self.seen.insert(header.sequence) {
            return Ok(());
        }
        let row = core.registry.index().shard(header.blob, header.shard);
        let row = row.map_err(|error| core.handle_index_error(&error))?;
        let live = row.filter(|row| row.sequence == header.sequence && row.removed_at.is_none());
        self.shards.extend(live.map(|row| LiveShard {
            blob: header.blob,
            shard: header.shard,
            sequence: row.sequence,
            epoch: row.epoch,
            stripe_count: u32::try_from(row.cells.len()).expect("at most 16384 cells"),
            len: row.cells.iter().map(CellLocation::record_len).sum(),
        }));
        Ok(())
    }
}
