//! Access logs of buckets, the audit log, and the recent requests of a process.
//!
//! All three describe a [`RequestRecord`], and no request waits for them.
//!
//! # Modules
//!
//! - `access` takes the lines of access logs and journals through a bucket's feed to log objects.
//! - `audit` writes one JSON line per request to places outside the cluster.
//! - `recorder` traces requests for operators, keeps slow and failed ones, and counts the busiest
//!   callers.
//! - `record` describes a request that has ended.
//! - `queue` buffers records between the requests and the task that writes their log.
//! - `redact` removes credentials from URLs and headers, and shortens texts that clients choose.

mod access;
mod audit;
mod queue;
mod record;
mod recorder;
mod redact;

pub use access::{
    AccessLogConfig, AccessLogs, BucketLog, DeliveryError, EmptyLog, LogObject, LogRules,
    LogSource, LogStore, LoggedBucket,
};
pub use audit::{AuditConfig, AuditLog};
pub use cairn_runtime::phases::{Phase, Phases};
pub use record::{LOGGED_PARAMETERS, ObjectRecord, RequestRecord};
pub use recorder::{
    BUSIEST_LEN_MAX, BUSIEST_WINDOW_MAX, Busiest, Busy, FailedRequest, FailureCause, InvalidStatus,
    Recorder, Registration, RunningRequest, SUBSCRIBERS_MAX, SlowestDisk, StatusRange,
    Subscription, TooManySubscribers, TraceFilter, TracedRequest, Usage, UsageNames,
};
pub use redact::redacted_headers;
