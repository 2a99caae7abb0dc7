//! Ability to serve requests and to write objects.

use serde::{Deserialize, Serialize};

/// Result of a health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readiness {
    /// The process can serve requests.
    Ready,
    /// The process cannot serve requests.
    NotReady(NotReadyReason),
}

cairn_types::words! {
    /// Cause of a failed health check. Its word is the body of the response, for scripts.
    pub enum NotReadyReason {
        /// The process has not finished its start.
        Starting = "starting",
        /// The process is about to end.
        Stopping = "stopping",
        /// The process has not found or founded its cluster yet.
        NoCluster = "no-cluster",
        /// The metadata node has not been entered in the topology yet.
        NotRegisteredYet = "not-registered-yet",
        /// The gateway waits until a restore has written all objects.
        Restoring = "restoring",
        /// The cluster uses a metadata format that this release does not support.
        ReleaseTooOld = "release-too-old",
        /// The gateway waits until the store's metadata format is raised.
        FormatTooOld = "format-too-old",
        /// The gateway cannot decrypt the cluster's secrets.
        WrongMasterKey = "wrong-master-key",
        /// The storage node can use none of its disks.
        NoDiskInService = "no-disk-in-service",
        /// A Raft group has no reachable leader.
        NoMetadataLeader = "no-metadata-leader",
        /// The disk of a voter has only its reserve left.
        MetadataDiskFull = "metadata-disk-full",
        /// Too few disks accept shards.
        NoWriteQuorum = "no-write-quorum",
        /// The write probe of this process fails.
        WritesRefused = "writes-refused",
        /// The last check of the status has found a problem.
        Problem = "problem",
        /// No check of the status has ended lately.
        StaleCheck = "stale-check",
    }
}

/// Way in which objects that are not inline are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Writes {
    /// With all shards of their pool's profile.
    Full,
    /// Without some shards, or with a smaller profile.
    Reduced,
    /// Not at all.
    Stopped,
}
