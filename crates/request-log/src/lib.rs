//! Access logs of buckets, and the audit log.
//!
//! Both describe a [`RequestRecord`], and no request waits for them. `access` takes lines through a bucket's feed
//! to log objects. `audit` writes JSON lines to places outside the cluster. `redact` keeps secrets out of both.
//! `failures` keeps the latest failed requests for operators.

mod access;
mod audit;
mod failures;
mod queue;
mod record;
mod redact;

pub use access::{
    AccessLogConfig, AccessLogs, BucketLog, DeliveryError, EmptyLog, LogObject, LogRules,
    LogSource, LogStore, LoggedBucket,
};
pub use audit::{AuditConfig, AuditLog};
pub use failures::{FailedRequest, FailureCause, RecentFailures};
pub use record::{LOGGED_PARAMETERS, ObjectRecord, RequestRecord};
