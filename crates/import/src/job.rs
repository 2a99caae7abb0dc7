//! Order for the import of one bucket, stored as JSON in the bucket's settings.

use std::num::NonZeroU64;

use cairn_types::settings::{BucketSettings, DocumentKind};
use serde::{Deserialize, Serialize};

use crate::{Decision, ImportError, Pass, Skips, SourceTraits};

/// Import of the bucket with the same name on another server. Operators change it, and passes rarely do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    /// Server that has the bucket.
    pub source: StoredSource,
    /// Properties of that server, as of the start or the switch; the default once the bucket is an ordinary one.
    #[serde(default)]
    pub traits: SourceTraits,
    /// Value of `traits` before an operator made the bucket an ordinary one, for the way back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_traits: Option<SourceTraits>,
    /// Stage of the move.
    pub phase: Phase,
    /// Whether passes are suspended. Requests of clients are served all the same.
    pub is_paused: bool,
    /// Limits for the passes.
    pub throttle: Throttle,
    /// Latest comparison that an operator has requested.
    pub comparison: Option<Comparison>,
    /// Latest answer of an operator to a held removal.
    pub decision: Option<Decision>,
    /// Whether the passes keep copies that the source lacks. Clients then see these copies.
    #[serde(default)]
    pub keeps_copies: bool,
    /// Start, in milliseconds since 1970.
    pub started_ms: u64,
    /// Time of the switch, in milliseconds since 1970.
    pub switched_ms: Option<u64>,
    /// Time at which an operator has last added a name to pass over, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skipped_ms: Option<u64>,
    /// Settings of the bucket that were changed or left out, with the reasons.
    pub notes: Vec<String>,
    /// Comparison that has ended the import; set from [`Phase::Detaching`] on, unless the source was lost.
    pub report: Option<Pass>,
}

/// Address and keys of a source.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StoredSource {
    /// Scheme, host and port.
    pub url: String,
    /// Region in signatures.
    pub region: String,
    /// Id of the access key.
    pub access_key: String,
    /// Encrypted secret key; empty once the import has ended.
    pub sealed_secret: String,
    /// Encrypted session token of temporary keys; otherwise empty, like the secret key after the end.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub sealed_token: String,
    /// Trusted certificates in PEM format; empty for those of the system.
    pub certificates: String,
    /// Settings and checks that the import passes over.
    #[serde(default, skip_serializing_if = "Skips::is_empty")]
    pub skips: Skips,
}

/// Stage of an import. Until it is detached, the source decides about each key that no client has changed here.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Clients write to the source. This cluster serves reads, and refuses writes.
    Copying,
    /// Clients write to this cluster.
    Switched,
    /// The last comparison was accepted, and the records of the import are being removed.
    Detaching,
    /// The bucket no longer needs its source.
    Finished,
    /// The import was given up before the switch, and the bucket is being deleted.
    Cancelled,
}

/// Limits for each gateway, which all buckets with the same source and limits share.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Throttle {
    /// Rate of the bytes of objects.
    pub bytes_per_second: Option<NonZeroU64>,
    /// Rate of requests to the source.
    pub requests_per_second: Option<NonZeroU64>,
}

/// Request for a pass that also compares headers, checksums, tags and locks, and copies what differs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Comparison {
    /// Number that grows with each request.
    pub number: u64,
    /// Whether the bytes of both sides are read again.
    pub reads_bytes: bool,
    /// Whether a pass without changes and problems ends the import. After a pass with changes, up to two more
    /// follow. Has an effect only in [`Phase::Switched`].
    pub detaches: bool,
    /// Whether the import ends despite problems.
    pub accepts_problems: bool,
}

impl Job {
    /// Whether the import is finished or cancelled, and so cannot be started again.
    pub(crate) const fn has_ended(&self) -> bool {
        matches!(self.phase, Phase::Finished | Phase::Cancelled)
    }

    /// Whether a pass has problems from before the operator's latest `--skip`, which may have solved them.
    pub(crate) fn is_retrying(&self, pass: &Pass) -> bool {
        pass.problem_count > 0 && Some(pass.started_ms) < self.skipped_ms
    }

    /// Returns the job of a bucket, also a finished one.
    ///
    /// # Errors
    /// The stored document is malformed.
    pub fn of(settings: &BucketSettings) -> Result<Option<Self>, ImportError> {
        let document = settings.documents.get(&DocumentKind::Import);
        let job = document.map(|document| serde_json::from_slice(document.text()));
        job.transpose()
            .map_err(|error| ImportError::unavailable(&error))
    }
}
