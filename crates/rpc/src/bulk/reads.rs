//! `Storage.ReadShards`: reads of single cells from one disk in a call that stays open.
//!
//! A call costs more CPU time than the read of a short cell, and a noticeable share for the longest. The reads of a call
//! share only the transport: each has its own result, and none waits for another. Unlike `Meta.Batch`, the call also
//! takes requests after it has begun, because the reads of a gateway are spread over many disks, so few of them are
//! ready at the same time.

mod client;
mod server;

pub use client::SharedReads;
pub use server::{ReadResponses, serve_reads};

/// Maximum number of reads in a call.
const READS_MAX: usize = 1024;

#[cfg(test)]
mod tests;
