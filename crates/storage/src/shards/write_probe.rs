//! Shards of the write probe, with which gateways find out whether they can store objects.
//!
//! Such a shard is admitted and verified like any other. But it is synced to a place that the next one overwrites,
//! and never enters a segment or the index. So it needs no removal, and no list, count or crash reveals it.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use cairn_runtime::Mutex;
use cairn_types::id::BlobId;

use super::{CellFrames, CellSlice, Core, OutOfService, ReadError, Shards, WriteError, reader};

/// Maximum length of a shard with its hashes in bytes. It covers the highest inline limit in the shortest cells.
const SHARD_LEN_MAX: usize = 96 * 1024;

/// Number of shards that stay readable. A gateway reads its shard right after the write.
const SHARDS_KEPT: usize = 16;

/// Cells of a shard.
#[derive(Debug, Default)]
pub(super) struct ProbeShard {
    /// Data and frame hashes of each cell in turn.
    content: Vec<u8>,
    /// Length of the data and of the hashes of each cell.
    cell_lens: Vec<(usize, usize)>,
}

/// Latest shards of a disk, as they were read back from the medium.
#[derive(Debug, Default)]
pub(super) struct ProbeShards {
    latest: Mutex<VecDeque<((BlobId, u8), ProbeShard)>>,
    /// Locked from the write of a shard until it is read back.
    scratch: Mutex<()>,
}

impl ProbeShard {
    pub(super) fn push(&mut self, data: &[u8], hashes: &[u8]) -> Result<(), WriteError> {
        if self.content.len() + data.len() + hashes.len() > SHARD_LEN_MAX {
            return Err(WriteError::Invalid("the shard of a probe is too long"));
        }
        self.content.extend_from_slice(data);
        self.content.extend_from_slice(hashes);
        self.cell_lens.push((data.len(), hashes.len()));
        Ok(())
    }

    /// Returns the data and the frame hashes of a cell.
    fn cell(&self, stripe: u32) -> Option<(Bytes, Bytes)> {
        let (before, rest) = self.cell_lens.split_at_checked(stripe.try_into().ok()?)?;
        let start: usize = before.iter().map(|(data, hashes)| data + hashes).sum();
        let (data_len, hashes_len) = *rest.first()?;
        let cell = self.content.get(start..start + data_len + hashes_len)?;
        let mut data = Bytes::copy_from_slice(cell);
        let hashes = data.split_off(data_len);
        Some((data, hashes))
    }
}

impl Shards {
    /// Writes a shard to the medium, and keeps what the medium returns for `read_probe`.
    pub(super) async fn write_probe(
        &self,
        id: (BlobId, u8),
        shard: ProbeShard,
    ) -> Result<(), WriteError> {
        let core = Arc::clone(&self.core);
        let writing = self.threads.run(move || write(&core, id, shard));
        writing.await.map_err(OutOfService::from)?
    }

    /// Returns frames of a shard of the write probe. The gateway verifies them.
    pub(crate) fn read_probe(
        &self,
        id: (BlobId, u8),
        slice: CellSlice,
    ) -> Result<CellFrames, ReadError> {
        self.core.check_in_service()?;
        let latest = self.core.probe_shards.latest.lock();
        let found = latest.iter().find(|(known, _)| *known == id);
        let (_, shard) = found.ok_or(ReadError::Missing)?;
        let (data, hashes) = shard.cell(slice.stripe).ok_or(ReadError::OutOfRange)?;
        reader::select_frames(slice, &data, &hashes)
    }
}

fn write(core: &Core, id: (BlobId, u8), mut shard: ProbeShard) -> Result<(), WriteError> {
    let _scratch = core.probe_shards.scratch.lock();
    core.check_writable()?;
    let written = core.disk.write_scratch(&shard.content);
    written.map_err(|error| core.handle_write_error("sync the probe file", &error))?;
    // A bad sector under the probe file does not make the disk fail.
    let read = core.disk.read_scratch(shard.content.len());
    shard.content = read.map_err(|error| OutOfService(format!("read the probe file: {error}")))?;
    let mut latest = core.probe_shards.latest.lock();
    latest.truncate(SHARDS_KEPT - 1);
    latest.push_front((id, shard));
    Ok(())
}
