//! First rows of a Parquet file, decoded by a child process.
//!
//! A damaged file can make the Parquet library allocate gigabytes or overflow its stack. Either would end the
//! gateway. The child gets no credentials: the gateway reads ranges for it, with the person's permissions.

use std::process::Stdio;
use std::time::Duration;

use cairn_runtime::slots::Slots;
use cairn_s3_client::{Condition, Head, Request};
use http::{Method, StatusCode};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::object_request;
use super::pipe::{MAX_READ_LEN, Message, Table};
use crate::{Context, PageError, Response, format, response, text};

/// Subcommand with which the running program must call [`decode_parquet`](crate::decode_parquet).
pub const PARQUET_COMMAND: &str = "parquet-head";

pub(super) const DECODE_TIMEOUT: Duration = Duration::from_secs(20);
const QUEUE_TIMEOUT: Duration = Duration::from_secs(25);
/// Limits on the ranges that are read for one preview.
const MAX_READS: usize = 2000;
const MAX_TOTAL_READ_LEN: u64 = 256 << 20;
/// Limit on all messages of one decoder together.
const MAX_OUTPUT_LEN: u64 = 8 << 20;

/// Creates the slots for decoders. Users take turns with one, which bounds the memory.
pub(crate) fn parquet_slots() -> Slots {
    Slots::new(1, 1)
}

pub(super) async fn head(context: &Context) -> Result<Response, PageError> {
    let stored = Head::from(context.s3(object_request(context, Method::HEAD)?).await?);
    let len = stored.size();
    let request = object_request(context, Method::GET)?.only_if(Condition::Matches(stored.etag()));

    let claimant = context.session()?.signer.claimant();
    let waiting = context.state().parquet_slots.take(&claimant);
    let Ok(_slot) = timeout(QUEUE_TIMEOUT, waiting).await else {
        return Err(PageError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            text::preview::parquet_busy(),
        ));
    };
    let mut decoder = start_decoder().map_err(PageError::internal)?;
    let table = timeout(DECODE_TIMEOUT, serve(context, &mut decoder, &request, len)).await;
    decoder.kill().await.map_err(PageError::internal)?;
    Ok(response::json(&table.map_err(|_| over_limit())??))
}

fn start_decoder() -> std::io::Result<Child> {
    // Unlike the path of the program, this link stays valid when an upgrade replaces the file.
    Command::new("/proc/self/exe")
        .arg0("cairn")
        .arg(PARQUET_COMMAND)
        .env_clear()
        // By default, the allocator reserves 1 GiB before the decoder can limit its memory.
        .env("MIMALLOC_ARENA_RESERVE", "32MiB")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
}

/// Passes ranges of the object to the decoder until it reports its result. A closed pipe means that the
/// decoder has crashed or exceeded a limit.
async fn serve(
    context: &Context,
    decoder: &mut Child,
    request: &Request,
    object_len: u64,
) -> Result<Table, PageError> {
    let mut input = decoder.stdin.take().expect("started with a pipe");
    let output = decoder.stdout.take().expect("started with a pipe");
    let mut lines = BufReader::new(output.take(MAX_OUTPUT_LEN)).lines();
    input
        .write_u64(object_len)
        .await
        .map_err(|_| over_limit())?;
    let mut budget = MAX_TOTAL_READ_LEN;
    for _ in 0..MAX_READS {
        let line = lines.next_line().await.ok().flatten().unwrap_or_default();
        match serde_json::from_str(&line).map_err(|_| over_limit())? {
            Message::Table(table) => return Ok(table),
            Message::Invalid { reason } => {
                let message = text::preview::parquet_invalid(format::name(reason));
                return Err(PageError::invalid(message));
            }
            Message::Read { offset, len } if (1..=MAX_READ_LEN.min(budget)).contains(&len) => {
                budget -= len;
                // A range at the end of all offsets must not become empty.
                let start = offset.min(u64::MAX - len);
                let read = context
                    .s3(request.clone().range(start..start + len))
                    .await?;
                input
                    .write_all(&read.body)
                    .await
                    .map_err(|_| over_limit())?;
            }
            Message::Read { .. } => break,
        }
    }
    Err(over_limit())
}

fn over_limit() -> PageError {
    PageError::invalid(text::preview::parquet_limit())
}
