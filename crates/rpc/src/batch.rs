//! `Meta.Batch`: concurrent queries and mutations for one node in one gRPC call.
//!
//! A call costs more CPU time than the lookup of an object. The items of a batch share only the transport: each
//! has its own checks, timeout and result, and none waits for the result of another.

mod client;
mod server;

use tonic::metadata::MetadataMap;
use tonic::{Code, Status};

use crate::proto::meta::BatchFailure;
pub use client::BatchingClient;
pub use server::{BatchResponses, serve};

/// Maximum number of items in a batch.
const ITEMS_MAX: usize = 64;

fn to_failure(status: &Status) -> BatchFailure {
    let headers: &http::HeaderMap = status.metadata().as_ref();
    let metadata = headers
        .iter()
        .filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.to_owned())));
    BatchFailure {
        code: status.code().into(),
        message: status.message().to_owned(),
        metadata: metadata.collect(),
    }
}

/// Drops malformed metadata, which leaves the outcome unknown.
fn from_failure(failure: BatchFailure) -> Status {
    let headers: http::HeaderMap = (&failure.metadata).try_into().unwrap_or_default();
    let metadata = MetadataMap::from_headers(headers);
    Status::with_metadata(Code::from(failure.code), failure.message, metadata)
}
