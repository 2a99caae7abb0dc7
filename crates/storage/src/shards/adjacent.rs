//! Reading of several cells of one shard, with one pass over those that are adjacent on the disk.

use std::future::ready;
use std::sync::Arc;

use bytes::Bytes;
use cairn_cluster_client::shards::FrameCheck;
use cairn_types::id::BlobId;
use futures::{Stream, StreamExt, stream};

use super::collector::RecordRun;
use super::reader::{self, Finder};
use super::recent_reads::CacheUse;
use super::sweep::{GAP_LEN_MAX, read_joined};
use super::{CellFrames, CellSlice, Core, LocatedShard, ReadError, Shards};

/// Maximum number of slices of a request that are read in one job, and so are in memory at once.
const JOB_SLICES_MAX: usize = 4;

impl Shards {
    /// Reads slices of a shard for a client, and yields them in the given order. The stream ends after an error. With
    /// `FrameCheck::Tags`, the frames may be unverified.
    pub fn read_slices(
        self: Arc<Self>,
        blob: BlobId,
        shard: u8,
        slices: Vec<CellSlice>,
        check: FrameCheck,
    ) -> impl Stream<Item = Result<CellFrames, ReadError>> + Send {
        let run_job = move |slices: Vec<CellSlice>| {
            let shards = Arc::clone(&self);
            let core = Arc::clone(&self.core);
            let job = move || match reader::locate(&core, blob, shard) {
                Ok(located) => read_slices(&core, &located, &slices, check),
                Err(error) => vec![Err(error)],
            };
            async move {
                shards.record_client_use();
                let results = shards.threads.run(job).await;
                results.unwrap_or_else(|closed| vec![Err(closed.into())])
            }
        };
        let results = stream::iter(slices)
            .chunks(JOB_SLICES_MAX)
            .then(run_job)
            .flat_map(stream::iter);
        results.scan(false, |has_failed, result| {
            let is_after_error = std::mem::replace(has_failed, result.is_err());
            ready((!is_after_error).then_some(result))
        })
    }
}

fn read_slices(
    core: &Core,
    located: &LocatedShard,
    slices: &[CellSlice],
    check: FrameCheck,
) -> Vec<Result<CellFrames, ReadError>> {
    let read_alone = |slice| reader::read_as(Finder::Read, check, core, located, slice);
    // A joined read of cached cells would save no seek, but cost a copy.
    let read_cached = |slice: &CellSlice| {
        let cell = located.cell(slice.stripe);
        reader::read_cached(check, core, cell.blob, cell.shard, *slice)
    };
    let mut cells: Vec<_> = slices.iter().map(read_cached).collect();
    read_whole_cells(core, located, slices, &mut cells);
    cells
        .into_iter()
        .zip(slices)
        .map(|(cell, slice)| cell.map_or_else(|| read_alone(*slice), Ok))
        .collect()
}

/// Fills the empty entries of `cells` whose slices are whole, intact cells. Reads them in the order of the disk, and
/// records no damage.
fn read_whole_cells(
    core: &Core,
    located: &LocatedShard,
    slices: &[CellSlice],
    cells: &mut [Option<CellFrames>],
) {
    let mut found = Vec::new();
    let mut bypasses_cache = true;
    for (slice, cell) in slices.iter().zip(cells) {
        if cell.is_none()
            && let Ok(location) = located.location(slice.stripe)
            && slice.is_whole(location.data_len)
        {
            let len = location.data_len as usize;
            bypasses_cache &= core
                .recent_reads
                .record(located.cell(slice.stripe), location, len)
                == CacheUse::Bypass;
            found.push((location, slice.stripe, cell));
        }
    }
    found.sort_unstable_by_key(|(location, ..)| *location);
    let locations = found.iter().map(|(location, ..)| *location);
    let ranges: Vec<RecordRun> = locations.map(RecordRun::from).collect();
    let read = |segment, offset, len| {
        if bypasses_cache {
            reader::measure(core, || core.disk.read_in_one_pass(segment, offset, len))
        } else {
            reader::measure(core, || Ok(core.disk.read(segment, offset, len)?.into()))
        }
    };
    let records = read_joined(&ranges, GAP_LEN_MAX, &read);
    for ((location, stripe, cell), record) in found.into_iter().zip(records) {
        // Without the copy, a slow client's cell would keep the whole read in memory, outside of any budget.
        let record = Bytes::copy_from_slice(&record);
        *cell = reader::verify_record(core, located.cell(stripe), location, &record);
    }
}
