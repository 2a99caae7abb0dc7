//! Reduction of an array that is compressed or shuffled. One process must decode all of it, in order.

use std::collections::BTreeMap;
use std::iter::once;
use std::time::Duration;

use cairn_cluster_client::shards::{CellRange, Decoding, ShardAddress};
use cairn_cluster_client::{Decoder, ShardClient, ShardError};
use cairn_compute::{DecodeError, Output};
use cairn_crypto::body::PackageRun;
use cairn_runtime::phases;
use cairn_types::id::{DiskId, NodeId};
use futures::future::Either;
use tokio::sync::mpsc;

use super::batches::{Batches, cell_range};
use super::reads::{BufferUse, PendingRead, start_reads};
use super::{NodeAccess, ReduceCost, ReduceError, Run, output_len, payload_len};
use crate::budget::Reservation;
use crate::get::plan::{ReadPlan, Section};

/// First guess of the decoded length of an array without a shape: `GUESS_FACTOR` times the stored length, and
/// at least `GUESS_LEN_MIN` bytes. Each further guess is `GUESS_FACTOR` times the one before.
const GUESS_FACTOR: u64 = 8;
const GUESS_LEN_MIN: u64 = 1 << 20;

/// Length in bytes up to which an output is always worth a call, and the maximum length for a call.
const OUTPUT_LEN_SMALL: u64 = 64;
const OUTPUT_LEN_MAX: u64 = 1 << 20;

/// Bytes of two of the widest stripes: one is decoded while the next is read.
const STRIPES_LEN_MAX: u64 = 16 << 20;

/// Timeout of a call to a node that is alive: enough to inflate gigabytes at low priority.
const CALL_TIMEOUT: Duration = Duration::from_mins(5);

/// Call that makes a node decode an array.
struct Assignment {
    /// A disk of the node that holds most of the stored bytes.
    disk: DiskId,
    pieces: Vec<(ShardAddress, CellRange)>,
    /// Packages that the pieces consist of, if they are encrypted.
    runs: Vec<PackageRun>,
}

/// Decodes and reduces the array that `plan` locates.
///
/// Without a shape, the memory may depend on a length that is not known yet. Reserving for the limit would let
/// few requests run at once. So the length is guessed, and decoding starts again if the guess was too low.
pub(super) async fn reduce(
    run: &Run,
    plan: &ReadPlan,
    mut decoding: Decoding,
) -> Result<(Output, Reservation), ReduceError> {
    decoding.encoding.check()?;
    let limit = decoding.decoded_len_max;
    match decoding.reduction.array_len() {
        Some(len) if len > limit => return Err(DecodeError::TooLarge { limit }.into()),
        Some(_) => {}
        None => decoding.decoded_len_max = next_guess(run, &decoding, decoding.stored_len),
    }
    loop {
        run.reductions().memory.check(memory_len(&decoding))?;
        let result = match decode_on_node(run, plan, &decoding).await.transpose() {
            Some(result) => result,
            None => decode_here(run, plan, &decoding).await,
        };
        let guess = decoding.decoded_len_max;
        match result {
            Err(ReduceError::Decode(DecodeError::TooLarge { .. })) if guess < limit => {
                decoding.decoded_len_max = limit;
                decoding.decoded_len_max = next_guess(run, &decoding, guess);
            }
            result => return result,
        }
    }
}

/// Returns the memory for decoding in this process.
fn memory_len(decoding: &Decoding) -> u64 {
    let stripes_len = decoding.stored_len.min(STRIPES_LEN_MAX);
    decoding.memory_len().saturating_add(stripes_len)
}

/// Returns the limit of the decoded length for the next attempt. It is above `known_len`, unless that exceeds
/// the limit in `decoding`.
fn next_guess(run: &Run, decoding: &Decoding, known_len: u64) -> u64 {
    let limit = decoding.decoded_len_max;
    let needed = |decoded_len_max| {
        let guessed = Decoding {
            decoded_len_max,
            ..decoding.clone()
        };
        memory_len(&guessed)
    };
    let guess = known_len.saturating_mul(GUESS_FACTOR);
    let guess = guess.max(GUESS_LEN_MIN).min(limit);
    let fits = |len| run.reductions().memory.check(needed(len)).is_ok();
    if fits(limit) && needed(limit) / 2 <= needed(guess) {
        return limit;
    }
    if fits(guess) {
        return guess;
    }
    // Search for the longest array that fits. If none does, the result makes the caller fail.
    let mut fitting = known_len.min(guess);
    let mut excessive = guess;
    while excessive - fitting > 1 {
        let middle = fitting.midpoint(excessive);
        if fits(middle) {
            fitting = middle;
        } else {
            excessive = middle;
        }
    }
    if fitting > known_len {
        fitting
    } else {
        excessive
    }
}

/// Decodes on a storage node. Returns `None` if that is not useful, or has failed for any reason but invalid
/// data.
async fn decode_on_node(
    run: &Run,
    plan: &ReadPlan,
    decoding: &Decoding,
) -> Result<Option<(Output, Reservation)>, ReduceError> {
    let Some(output_len) = output_len(&decoding.reduction) else {
        return Ok(None);
    };
    let Some(Assignment { disk, pieces, runs }) = assign(run, plan, output_len) else {
        return Ok(None);
    };
    let shards = &run.shared.shards;
    let call = match &run.access {
        NodeAccess::Plain => Either::Left(shards.decode_cells(disk, decoding, &pieces)),
        NodeAccess::Key(key) => {
            Either::Right(shards.decode_encrypted_cells(disk, decoding, &pieces, &runs, key))
        }
        NodeAccess::Withheld => return Ok(None),
    };
    // The output exists as a message and as a value.
    let memory = run.reserve(2 * output_len).await?;
    let _waiting = phases::wait_for_disk(disk);
    let reply = tokio::time::timeout(CALL_TIMEOUT, call).await;
    let reply = match reply.unwrap_or_else(|_| Err(ShardError::late(disk))) {
        Ok(reply) => reply,
        Err(error) => {
            tracing::debug!(%error, "failed to decode an array on a storage node");
            run.reductions().metrics.fallbacks.inc();
            return Ok(None);
        }
    };
    let sent_len = reply.output.as_ref().map_or(0, payload_len);
    let is_reduced = reply.output.is_ok();
    run.cost.add_pushed_down(ReduceCost {
        read_bytes: reply.read_bytes,
        moved_bytes: reply.peer_bytes.saturating_add(sent_len as u64),
        pushed_down_bytes: if is_reduced { decoding.stored_len } else { 0 },
    });
    Ok(Some((reply.output?, memory)))
}

/// Chooses the node that holds most of the stored bytes. Returns `None` if some of them are not on a readable
/// disk, or if the output is about as long as the bytes that would not have to be sent.
fn assign(run: &Run, plan: &ReadPlan, output_len: u64) -> Option<Assignment> {
    let layout = run.shared.topology.current();
    let mut pieces = Vec::new();
    let mut runs = Vec::new();
    let mut held: BTreeMap<NodeId, (u64, DiskId)> = BTreeMap::new();
    for section in plan.progress().0.iter() {
        let Section::Blob { location, range } = section else {
            return None;
        };
        let (stored, packages) = location.stored(range.clone());
        runs.extend(packages);
        for slice in location.geometry.slices(stored) {
            let address = location.address(&run.shared, slice.cell);
            if pieces.len() == ShardClient::PIECES_MAX
                || !run.shared.shards.is_readable(address.disk)
            {
                return None;
            }
            let node = layout.disk(address.disk)?.node;
            held.entry(node).or_insert((0, address.disk)).0 += slice.take as u64;
            pieces.push((address, cell_range(&slice)));
        }
    }
    let (held_len, disk) = held.into_values().max()?;
    let is_useful = output_len <= (held_len / 2).clamp(OUTPUT_LEN_SMALL, OUTPUT_LEN_MAX);
    is_useful.then_some(Assignment { disk, pieces, runs })
}

async fn decode_here(
    run: &Run,
    plan: &ReadPlan,
    decoding: &Decoding,
) -> Result<(Output, Reservation), ReduceError> {
    let reductions = run.reductions();
    let memory = run.reserve(memory_len(decoding)).await?;
    let mut decoder = Decoder::start(&reductions.pool, decoding).await?;
    // Decoding one stripe may take seconds, so its bytes must not occupy the shared buffers.
    let (queue, mut reads) = mpsc::channel::<PendingRead>(1);
    let reading = async move {
        for batch in Batches::new(plan, once(0..decoding.stored_len)) {
            start_reads(run, batch, &queue, BufferUse::UntilReceived).await?;
        }
        drop(queue);
        std::future::pending().await
    };
    let feeding = async move {
        while !decoder.is_done()
            && let Some(read) = reads.recv().await
        {
            let fetched = read.await?;
            for (_, bytes) in &fetched.pieces {
                decoder = decoder.push(bytes.clone()).await?;
            }
        }
        Ok::<_, ReduceError>(decoder)
    };
    // The array may end before the stored bytes do. The remaining reads are then dropped.
    let decoder = tokio::select! {
        biased;
        decoder = feeding => decoder?,
        error = reading => return error,
    };
    let output = decoder.finish(&reductions.metrics.decode_seconds).await?;
    Ok((output, memory))
}
