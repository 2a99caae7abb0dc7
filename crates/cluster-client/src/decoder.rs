//! Decoding of an array in steps on threads of low priority, for gateways and storage nodes alike.

use std::time::Duration;

use bytes::Bytes;
use cairn_compute::{DecodeError, DecodingReducer, Output, Step};
use cairn_runtime::metrics::Histogram;
use cairn_runtime::{LowPriorityPool, timer_now};

use crate::shards::Decoding;

/// Stored bytes that are collected before they are decoded, so that short pieces share a job.
const QUEUE_LEN: usize = 256 * 1024;

/// Running reduction of an encoded array. Each step is a job of its own, so requests take turns.
#[derive(Debug)]
pub struct Decoder {
    pool: LowPriorityPool,
    /// Boxed, because it moves to another thread and back for each step.
    reducer: Box<DecodingReducer>,
    queued_len: usize,
    is_done: bool,
    busy: Duration,
}

impl Decoding {
    /// Returns an upper bound of the memory that a `Decoder` and its output need, in bytes. Saturates.
    pub fn memory_len(&self) -> u64 {
        let element_size = self.reduction.spec().data_type.size();
        let longest = self.decoded_len_max - self.decoded_len_max % element_size;
        let decoded_len = self.reduction.array_len().unwrap_or(longest);
        let reduction = self.reduction.with_array_len(decoded_len);
        let reduction = reduction.expect("the length is the shape's, or whole elements");
        // A piece is at most a cell long.
        let queue_len = self.stored_len.min(QUEUE_LEN as u64 + (1 << 20));
        let buffers_len = self.encoding.memory_len(self.stored_len, decoded_len);
        let lens = [reduction.memory_len(), buffers_len, queue_len];
        lens.into_iter().fold(0, u64::saturating_add)
    }
}

impl Decoder {
    /// Starts to decode. The caller has reserved `Decoding::memory_len`.
    ///
    /// # Errors
    /// The description contradicts itself or the limit.
    pub async fn start(pool: &LowPriorityPool, decoding: &Decoding) -> Result<Self, DecodeError> {
        let Decoding {
            reduction,
            encoding,
            stored_len,
            decoded_len_max,
        } = decoding.clone();
        let create =
            move || DecodingReducer::new(&reduction, &encoding, stored_len, decoded_len_max);
        Ok(Self {
            pool: pool.clone(),
            reducer: Box::new(pool.run(create).await?),
            queued_len: 0,
            is_done: false,
            busy: Duration::ZERO,
        })
    }

    /// Returns whether the array has ended, so that no further stored bytes are needed.
    pub fn is_done(&self) -> bool {
        self.is_done
    }

    /// Adds the next stored bytes.
    ///
    /// # Errors
    /// The stored bytes are not the described array.
    pub async fn push(mut self, stored: Bytes) -> Result<Self, DecodeError> {
        self.queued_len += stored.len();
        self.reducer.push(stored);
        if self.queued_len < QUEUE_LEN {
            return Ok(self);
        }
        self.decode_queued().await
    }

    /// Returns the result, and records the time of all steps in `seconds`.
    ///
    /// # Errors
    /// The stored bytes are not the described array.
    pub async fn finish(self, seconds: &Histogram) -> Result<Output, DecodeError> {
        let decoder = self.decode_queued().await?;
        seconds.observe(decoder.busy.as_secs_f64());
        let reducer = decoder.reducer;
        decoder.pool.run(move || reducer.finish()).await
    }

    async fn decode_queued(mut self) -> Result<Self, DecodeError> {
        self.queued_len = 0;
        while !self.is_done {
            let mut reducer = self.reducer;
            let job = move || {
                let start = timer_now();
                let step = reducer.step()?;
                Ok::<_, DecodeError>((reducer, step, timer_now() - start))
            };
            let (reducer, step, time) = self.pool.run(job).await?;
            self.reducer = reducer;
            self.busy += time;
            self.is_done = step == Step::Done;
            if step == Step::NeedsInput {
                break;
            }
        }
        Ok(self)
    }
}
