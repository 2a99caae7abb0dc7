//! Writes one blob: cuts the body into stripes, encrypts and encodes them, and sends them to the disks of a
//! placement group.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cairn_erasure::geometry::{CELL_ALIGN, STRIPES_MAX};
use cairn_erasure::{BLOB_LEN_MAX, CodecError, codec, frame};
use cairn_runtime::phases;
use cairn_runtime::random;
use cairn_types::cluster::Profile;
use cairn_types::encryption::PACKAGE_LEN;
use cairn_types::id::BlobId;
use cairn_types::object::Extent;
use futures::FutureExt;
use futures::future::OptionFuture;
use tokio::sync::watch;

use super::body::{BodyFormat, BodyWriter};
use super::digest::Md5Digest;
use super::encrypt::StripeEncryptor;
use super::narrow;
use super::shard_uploads::{DurableShards, EncodedStripe, NewBlob, NoQuorum, ShardUploads};
use super::stripe::{BlobLength, ONGOING_BODY_TIMEOUT, PlainStripe, StripeCutter};
use crate::abandoned::UncommittedBlobs;
use crate::budget::{BudgetExhausted, Reservation};
use crate::engine::SharedEngine;
use crate::error::StageError;
use crate::fallback::find_placement;
use crate::placement::Placement;
use crate::source::Source;

/// Maximum length in bytes of a stripe that is encoded directly on the async thread. For so few bytes,
/// handing the work to the CPU pool costs more time than it saves. It covers an encrypted body of 64 KiB.
const ASYNC_ENCODING_LEN: usize = 65 * 1024;

/// Number of copies of a cell that are reserved while it is in flight: the cell itself, and one for the buffers of the
/// connection, or for the queue of a disk in this process.
const IN_FLIGHT_COPIES: usize = 2;

/// Interval at which a stripe that waits to be hashed together with those of other bodies checks whether it may go on
/// waiting.
const HASHING_INTERVAL: Duration = Duration::from_millis(50);

/// Maximum number of those intervals. The lanes are full only if a stripe waits until the next one has arrived, which
/// takes longest on a busy server.
const HASHING_INTERVALS_MAX: usize = 6;

/// Maximum number of attempts to write a blob. A retry is possible only while the bytes read so far are still
/// in memory.
///
/// The second attempt avoids the disks that failed in the first. The third covers a node whose connection
/// broke: at first only one of its disks is marked as unavailable, so the second attempt may have picked
/// another disk of the same node.
const ATTEMPTS: usize = 3;

// A blob of the maximum length ends with a package, whatever the length of its cells.
const _: () = assert!(
    BLOB_LEN_MAX.is_multiple_of(PACKAGE_LEN as u64)
        && ((CELL_ALIGN * STRIPES_MAX) as usize).is_multiple_of(PACKAGE_LEN)
);

/// Failure of one attempt to write a blob.
struct FailedAttempt<E: std::error::Error + Send + Sync + 'static> {
    error: StageError<E>,
    /// All bytes that were read for the blob, if they are still in memory and another attempt may succeed.
    retry: Option<Vec<Bytes>>,
}

impl<E: std::error::Error + Send + Sync + 'static> From<StageError<E>> for FailedAttempt<E> {
    fn from(error: StageError<E>) -> Self {
        Self { error, retry: None }
    }
}

impl<E: std::error::Error + Send + Sync + 'static> From<BudgetExhausted> for FailedAttempt<E> {
    fn from(error: BudgetExhausted) -> Self {
        StageError::Busy(error).into()
    }
}

/// Writes the next bytes of the body as one blob, durable on a write quorum of disks. The blob is shorter than
/// `length` if the pool's cells are so small that it would have too many stripes.
///
/// If too many disks fail while all bytes that were read for the blob are still in memory, the blob is
/// written again to other disks. For the failure of a disk after that, see `BodyWriter::weak_blobs`.
pub(super) async fn write<S: Source>(
    writer: &mut BodyWriter<'_, S>,
    length: BlobLength,
) -> Result<Extent, StageError<S::Error>> {
    let mut attempt = 1;
    let mut attempts_max = ATTEMPTS;
    loop {
        let placement = find_placement(writer.shared, writer.class)
            .await
            .map_err(|error| unavailable(&error))?;
        let mut md5 = writer.digest.fork();
        let length = limit_stripes(length, &placement);
        let narrow_len_max = narrow::len_max(writer.shared, &placement, &writer.format, length);
        if narrow_len_max > 0 {
            // A narrow blob meets only some of the group's failed disks, so it may take an attempt more to find all.
            attempts_max = ATTEMPTS + 1;
        }
        let may_fall_short = writer.weak_blobs.is_some() && attempt < attempts_max;
        let written = write_to(
            &placement,
            writer,
            length,
            narrow_len_max,
            may_fall_short,
            &mut md5,
        );
        let failed = match written.await {
            Ok(extent) => {
                writer.digest = md5;
                return Ok(extent);
            }
            Err(failed) => failed,
        };
        match failed.retry {
            Some(bytes) if attempt < attempts_max => {
                writer.uncommitted.abandon_last();
                writer.body.unread_for_retry(bytes);
            }
            Some(_) | None => return Err(failed.error),
        }
        attempt += 1;
    }
}

/// Like `write`, for a short blob, in a single attempt on all available members of this placement.
pub(super) async fn write_once<S: Source>(
    placement: &Placement,
    writer: &mut BodyWriter<'_, S>,
    len: u64,
) -> Result<Extent, StageError<S::Error>> {
    let mut md5 = writer.digest.fork();
    let written = write_to(
        placement,
        writer,
        BlobLength::Exactly(len),
        0,
        false,
        &mut md5,
    )
    .await;
    written.map_err(|failed| failed.error)
}

/// Shortens `length` to `STRIPES_MAX` stripes of this placement.
fn limit_stripes(length: BlobLength, placement: &Placement) -> BlobLength {
    let stripe_len = u64::from(placement.cell_len) * placement.profile.k() as u64;
    let len_max = stripe_len * u64::from(STRIPES_MAX);
    match length {
        BlobLength::Exactly(len) => BlobLength::Exactly(len.min(len_max)),
        BlobLength::UpTo(len) => BlobLength::UpTo(len.min(len_max)),
    }
}

/// Writes the next bytes of the body as one blob with this placement. The blob is narrow if its stored length
/// is at most `narrow_len_max`. See `ShardUploads::start` for `may_fall_short`.
///
/// Four independent steps take most of the time and run concurrently: reading the next stripe; and for the current
/// one, hashing its signed chunks, encoding and sending it, and adding it to the digest.
async fn write_to<S: Source>(
    placement: &Placement,
    writer: &mut BodyWriter<'_, S>,
    length: BlobLength,
    narrow_len_max: u64,
    may_fall_short: bool,
    digest: &mut Md5Digest,
) -> Result<Extent, FailedAttempt<S::Error>> {
    let shared = writer.shared;
    let mut encryptor = writer.format.encryptor(writer.body.read_len());
    let stripes = StripeCutter::new(
        shared,
        &mut writer.body,
        placement,
        length,
        encryptor.is_some(),
        narrow_len_max,
    );
    let mut stripes = stripes.map_err(|error| unavailable(&error))?;
    let first = stripes.read(0).await?;
    // A blob can be retried only while all bytes read so far are in memory, which ends when its second stripe
    // is read. So the second stripe is read only after a quorum of disks has accepted the shards, by which
    // time unavailable disks and an outdated topology have been detected.
    let whole_blob = first.is_last.then(|| first.received.clone());
    let profile = stripes.profile();
    let blob = new_blob(shared, placement, profile, &mut writer.uncommitted);
    let mut uploads = ShardUploads::start(shared, placement, &blob, writer.class, may_fall_short);
    if whole_blob.is_none()
        && let Err(error) = uploads.await_accepted().await
    {
        // Only the first stripe has been read, so another attempt can begin with it.
        return Err(without_quorum(shared, error, Some(&first.received)).await);
    }
    let mut blob_len = 0;
    let mut current = Some(first);
    while let Some(stripe) = current.take() {
        let plain_bytes = stripe.received.clone();
        blob_len += stripe.stored_len as u64;
        let chunks = writer.chunks.job(stripes.body(), &stripe.received);
        let chunks = OptionFuture::from(chunks.map(|job| job.run(&shared.cpu))).map(Ok);
        let next_is_read = watch::Sender::new(false);
        let next = (!stripe.is_last).then_some(stripe.number + 1);
        let read_next = async {
            let stripe = OptionFuture::from(next.map(|next| stripes.read(next))).await;
            next_is_read.send_replace(true);
            stripe.transpose().map_err(FailedAttempt::from)
        };
        let encode_and_send = async {
            let memory = reserve_transfer(shared, profile, &stripe, &mut uploads).await?;
            let encoded = encode(shared, Arc::clone(&blob), stripe, memory, &mut encryptor).await;
            let encoded = encoded.map_err(|error| unavailable(&error))?;
            if let Err(error) = uploads.send(encoded).await {
                return Err(without_quorum(shared, error, whole_blob.as_ref()).await);
            }
            phases::settle_overlap(*next_is_read.borrow());
            // If the client is slow to send the next stripe, drop the stalled disks after a timeout.
            // Otherwise their cells would stay in memory until that stripe arrives.
            if !is_set_within(&next_is_read, shared.config.stragglers.quorum_timeout).await {
                uploads.leave_out_stalled();
            }
            Ok(())
        };
        let hash = hash_stripe(shared, digest, plain_bytes, &next_is_read).map(Ok);
        let (chunks, following, (), ()) =
            futures::try_join!(chunks, read_next, encode_and_send, hash)?;
        if let Some(chunks) = chunks {
            writer.chunks.verify(stripes.body(), chunks)?;
        }
        current = following;
    }
    let finished = hash_rest_during(shared, digest, uploads.finish()).await;
    let durable = check_durable(writer, blob.id, finished, whole_blob.as_ref()).await?;
    Ok(extent(placement, &blob, &writer.format, blob_len, durable))
}

/// Fails an attempt that lacks its write quorum, unless the blob is readable and can only be rewritten from the disks.
/// `whole_blob` holds its bytes, if they are still in memory.
async fn check_durable<S: Source>(
    writer: &mut BodyWriter<'_, S>,
    blob: BlobId,
    finished: Result<DurableShards, NoQuorum>,
    whole_blob: Option<&Vec<Bytes>>,
) -> Result<DurableShards, FailedAttempt<S::Error>> {
    let mut durable = match finished {
        Ok(durable) => durable,
        Err(error) => return Err(without_quorum(writer.shared, error, whole_blob).await),
    };
    if let Some(error) = durable.shortfall.take() {
        let failed = without_quorum(writer.shared, error, whole_blob).await;
        match &mut writer.weak_blobs {
            Some(weak) if whole_blob.is_none() => weak.push(blob),
            Some(_) | None => return Err(failed),
        }
    }
    Ok(durable)
}

/// Chooses the id and the shards of a blob, and puts it under the drop guard, as it must be before the first side
/// effect.
fn new_blob(
    shared: &SharedEngine,
    placement: &Placement,
    profile: Profile,
    uncommitted: &mut UncommittedBlobs,
) -> Arc<NewBlob> {
    let id = BlobId::new(
        placement.group.id,
        uncommitted.group(),
        shared.clock.now().as_millis(),
        random::u32(),
    );
    let blob = Arc::new(NewBlob {
        id,
        profile,
        shards: narrow::choose_shards(shared, placement, profile),
    });
    uncommitted.add(id, target_disks(placement, &blob));
    blob
}

/// Adds a stripe to the digest. While other bodies may take it along, leaves it queued until the next stripe has
/// arrived, unless that could be waiting for its memory.
async fn hash_stripe(
    shared: &SharedEngine,
    digest: &mut Md5Digest,
    stripe: Vec<Bytes>,
    next_is_read: &watch::Sender<bool>,
) {
    digest.push(&shared.hash_queue, &shared.cpu, stripe).await;
    if !await_in_company(shared, digest, 1, next_is_read).await {
        digest.flush(&shared.cpu).await;
    }
}

/// Hashes the last stripe while `finish` waits for the disks, and returns its result.
///
/// If there are more bodies than threads to hash them, the stripe is left for other bodies to take along until the disks
/// are done. That saves CPU time, but may delay the response by the time to hash one stripe.
async fn hash_rest_during<T>(
    shared: &SharedEngine,
    digest: &mut Md5Digest,
    finish: impl Future<Output = T>,
) -> T {
    let is_finished = watch::Sender::new(false);
    let finish = finish.inspect(|_| {
        is_finished.send_replace(true);
    });
    let hash = async {
        await_in_company(shared, digest, shared.cpu.thread_count(), &is_finished).await;
        digest.flush(&shared.cpu).await;
    };
    futures::join!(finish, hash).0
}

/// Waits for a flag while at least `others_min` other bodies are being hashed, the CPU pool is busy and memory is
/// not scarce, for a limited time. Returns whether the flag is set.
async fn await_in_company(
    shared: &SharedEngine,
    digest: &Md5Digest,
    others_min: usize,
    flag: &watch::Sender<bool>,
) -> bool {
    for _ in 0..HASHING_INTERVALS_MAX {
        if digest.other_count() < others_min
            || !shared.cpu.is_busy()
            || shared.stripe_budget.common().is_scarce()
            || is_set_within(flag, HASHING_INTERVAL).await
        {
            break;
        }
    }
    *flag.borrow()
}

/// Waits for a flag, for `timeout` at most. Returns whether it is set.
async fn is_set_within(flag: &watch::Sender<bool>, timeout: Duration) -> bool {
    let mut flag = flag.subscribe();
    tokio::time::timeout(timeout, flag.wait_for(|is_set| *is_set))
        .await
        .is_ok()
}

fn extent(
    placement: &Placement,
    blob: &NewBlob,
    format: &BodyFormat,
    stored_len: u64,
    durable: DurableShards,
) -> Extent {
    let (cipher, plain_len) = format.describe_blob(stored_len);
    Extent {
        blob: blob.id,
        plain_len,
        stored_len,
        profile: blob.profile,
        cell_len: placement.cell_len,
        erasure_code: codec::REED_SOLOMON,
        codec: 0,
        cipher,
        narrow_shards: if blob.profile == placement.profile {
            Vec::new()
        } else {
            blob.shards.clone()
        },
        roots: durable.roots,
        missing_shards: durable.missing,
    }
}

/// Reserves memory for the data and parity cells of a stripe, for as long as they are in flight.
///
/// This memory is released only as disks accept data. If too little is free after `StragglerLimits::grace`,
/// the disks that have stalled in this write are left out, because their cells may be holding the memory. The
/// function then waits again.
async fn reserve_transfer(
    shared: &SharedEngine,
    profile: Profile,
    stripe: &PlainStripe,
    uploads: &mut ShardUploads<'_>,
) -> Result<Reservation, BudgetExhausted> {
    shared.adapt_budgets();
    let needed = stripe.cell_len * IN_FLIGHT_COPIES * profile.width();
    let limits = &shared.config.stragglers;
    let timeout = limits.grace + ONGOING_BODY_TIMEOUT;
    let mut taking = std::pin::pin!(shared.transfer_budget.take(needed, timeout));
    let mut interval = limits.grace;
    loop {
        if let Ok(result) = tokio::time::timeout(interval, &mut taking).await {
            return result;
        }
        uploads.leave_out_stalled();
        interval = limits.min_grace;
    }
}

/// Encrypts a stripe if there is an encryptor, and computes its parity cells and the hashes of all its frames.
/// Does so on the CPU pool if the stripe is long. `memory` comes from `reserve_transfer`.
async fn encode(
    shared: &SharedEngine,
    blob: Arc<NewBlob>,
    mut stripe: PlainStripe,
    memory: Reservation,
    encryptor: &mut Option<StripeEncryptor>,
) -> Result<EncodedStripe, CodecError> {
    let k = blob.profile.k();
    let is_short = k * stripe.cell_len <= ASYNC_ENCODING_LEN;
    let mut lent = encryptor.take();
    let job = move || {
        if let Some(encryptor) = &mut lent {
            stripe.cells = encryptor.encrypt(&stripe.received, k, stripe.cell_len);
        }
        (encode_blocking(&blob, stripe, memory), lent)
    };
    let (encoded, lent) = if is_short {
        job()
    } else {
        shared.cpu.run(job).await
    };
    *encryptor = lent;
    encoded
}

fn encode_blocking(
    blob: &NewBlob,
    stripe: PlainStripe,
    mut memory: Reservation,
) -> Result<EncodedStripe, CodecError> {
    let cell_len = stripe.cell_len;
    let mut cells = stripe.cells;
    let mut tables = vec![Vec::<u8>::new(); blob.shards.len()];
    let parity = codec(blob.profile).encode_frames(&cells, &mut |number, row| {
        for ((table, shard), bytes) in tables.iter_mut().zip(&blob.shards).zip(row) {
            let hash = frame::frame_hash(blob.id, stripe.number, *shard, number, bytes);
            table.extend_from_slice(&hash);
        }
    })?;
    cells.extend(parity);
    let tables = tables.into_iter().map(Bytes::from);
    let cells: Vec<_> = cells.into_iter().zip(tables).collect();
    let cell_memory = cells
        .iter()
        .map(|_| Arc::new(memory.split(IN_FLIGHT_COPIES * cell_len)));
    Ok(EncodedStripe {
        number: stripe.number,
        cell_memory: cell_memory.collect(),
        cells,
        is_last: stripe.is_last,
    })
}

/// Returns the disks that the blob's shards are sent to.
fn target_disks(placement: &Placement, blob: &NewBlob) -> Vec<cairn_types::id::DiskId> {
    blob.members(placement)
        .filter_map(|(_, disk, is_unavailable)| (!is_unavailable).then_some(disk))
        .collect()
}

/// Converts a `NoQuorum` error into a failed attempt. If a disk reported that the cached topology is
/// outdated, refreshes it first.
///
/// `ShardClient` has recorded the disks that failed, so the next attempt of any write avoids them.
/// `read_bytes` holds the bytes read so far for the blob, if they are all still in memory.
async fn without_quorum<E: std::error::Error + Send + Sync + 'static>(
    shared: &SharedEngine,
    error: NoQuorum,
    read_bytes: Option<&Vec<Bytes>>,
) -> FailedAttempt<E> {
    if error.is_stale
        && let Err(error) = shared.topology.refresh().await
    {
        tracing::debug!(%error, "failed to refresh the topology");
    }
    FailedAttempt {
        error: unavailable(&error),
        retry: read_bytes.cloned(),
    }
}

fn unavailable<E: std::error::Error + Send + Sync + 'static>(
    reason: &impl std::fmt::Display,
) -> StageError<E> {
    StageError::Unavailable {
        reason: reason.to_string(),
    }
}
