//! gRPC transport between Cairn processes. Independent of the content of the messages.
//!
//! The crate `cluster-client` calls the services in `meta::service` and `storage::service`. `meta`
//! also calls other metadata nodes, for Raft. Calls travel over sockets, or reach the same services
//! within one process (`in_process`). Those that carry object data have a codec of their own
//! (`bulk`).
//!
//! # Modules
//!
//! Connections:
//!
//! - `server` configures gRPC servers, with their windows, limits and keepalive.
//! - `channel` is the caller's end of a connection, over a socket or within a process.
//! - `socket` carries calls over TCP, with or without TLS.
//! - `connector` opens TCP connections, and reports a failed attempt to all waiting calls.
//! - `in_process` carries calls between the roles of one process, without HTTP/2.
//! - `tls` authenticates both ends of a connection by their certificates.
//! - `certificate_check` checks the caller's certificate for every call.
//! - `identity` adds cluster, node and role to each call, and rejects calls that are meant for
//!   another receiver.
//! - `warnings` logs unreachable or rejected peers, without repetitions.
//! - `metrics` counts and times the calls that a process serves.
//!
//! Calls and messages:
//!
//! - `proto` is generated from the services in `proto/`.
//! - `boxed` hides the type of a service, so that only the crate that implements it compiles its
//!   codecs.
//! - `batch` combines concurrent metadata requests for one node in one call.
//! - `bulk` sends object data without the copies of tonic's codec.
//! - `status` adds to an error whether the call may have taken effect, and which node to try
//!   instead.
//! - `bytes` converts 128-bit identifiers to and from their wire format.
//! - `compute` converts reductions and their results to and from messages.
//! - `turns` lets the nodes of one role query each other's progress towards a stop.

pub mod batch;
mod boxed;
pub mod bulk;
pub mod bytes;
mod certificate_check;
pub mod channel;
pub mod compute;
mod connector;
pub mod identity;
pub mod in_process;
mod metrics;
pub mod server;
pub mod socket;
pub mod status;
pub mod tls;
pub mod turns;
mod warnings;

/// Code generated from `proto/`.
#[allow(
    clippy::all,
    clippy::pedantic,
    clippy::indexing_slicing,
    clippy::allow_attributes_without_reason,
    missing_docs,
    unreachable_pub,
    reason = "generated from proto/"
)]
pub mod proto {
    /// `proto/cairn/storage/v1/storage.proto`, `compute.proto` and `repair.proto`
    pub mod storage {
        tonic::include_proto!("cairn.storage.v1");
    }
    /// `proto/cairn/meta/v1/meta.proto` and `reports.proto`
    pub mod meta {
        tonic::include_proto!("cairn.meta.v1");
    }
    /// `proto/cairn/backup/v1/pieces.proto`
    pub mod backup {
        tonic::include_proto!("cairn.backup.v1");
    }
    /// `proto/cairn/disks/v1/disks.proto`
    pub mod disks {
        tonic::include_proto!("cairn.disks.v1");
    }
    /// `proto/cairn/stop/v1/stop.proto`
    pub mod stop {
        tonic::include_proto!("cairn.stop.v1");
    }
    /// `proto/cairn/raft/v1/raft.proto`
    pub mod raft {
        tonic::include_proto!("cairn.raft.v1");
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;

    use super::proto::meta::{ListedProcess, ProcessList, ProcessReport};
    use super::proto::storage::{DescribeResponse, DiskSummary};

    #[test]
    fn reports_of_100_nodes_with_24_disks_stay_far_below_a_mebibyte() {
        let text = |len| "x".repeat(len);
        let disk = DiskSummary {
            path: text(255),
            reason: text(1_000),
            health_reason: text(1_000),
            ..DiskSummary::default()
        };
        let node = DescribeResponse {
            disks: vec![disk; 24],
            ..DescribeResponse::default()
        };
        // The id and the numbers of a disk take less than 256 bytes.
        assert!(node.encoded_len() + 24 * 256 < 64 << 10);

        let report = ProcessReport {
            name: text(255),
            release: text(64),
            master_keys: vec![u64::MAX; 16],
            address: text(255),
            admin_address: text(255),
            tiers: vec![text(63); 16],
            write_failure: text(400),
            restart_obstacle: text(400),
            ..ProcessReport::default()
        };
        let process = ListedProcess {
            node: u64::MAX,
            role: text(7),
            report: Some(report),
            is_caller: true,
        };
        // Each node also runs a gateway, and five run a metadata node.
        let list = ProcessList {
            processes: vec![process; 205],
            ..ProcessList::default()
        };
        assert!(list.encoded_len() < 1 << 20);
    }
}
