//! Requests and responses of a bucket's change feed, an extension of Cairn. All documents are JSON.

use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use cairn_types::namespace::feed::{Change, ChangeKind, Entry, FeedLimits, FeedPage, Payload};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::version::NamedVersion;
use http::Response;
use serde_json::{Map, Value, json};

use crate::code::Code;
use crate::date::format_iso8601;
use crate::error::S3Error;
use crate::input::page_len;
use crate::output::json_document;
use crate::query::Query;

/// Maximum wait in seconds. It is below the idle timeouts of common load balancers, as in SQS.
const WAIT_LIMIT: u64 = 20;
/// Maximum retention in seconds.
pub const RETENTION_LIMIT: u32 = 365 * 24 * 3600;
/// Minimum value of `max_bytes`.
pub const BYTES_MIN: u64 = 64 * 1024;

/// Place in a change feed as clients see it: 32 hexadecimal digits, which sort in the order of the changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChangePosition {
    /// Number that distinguishes the bucket from its namesakes, also from those in other clusters.
    incarnation: u64,
    /// Sequence number of the last entry before the place.
    pub sequence: u64,
}

/// Place at which a listing of changes starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangesStart {
    /// Before the oldest stored change.
    Oldest,
    /// After the newest change.
    Now,
    /// At a position from an earlier response.
    After(ChangePosition),
}

/// Input of `ListBucketChanges`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListChangesInput {
    /// Value of `after`.
    pub start: ChangesStart,
    /// Prefix that the keys must have.
    pub prefix: String,
    /// Maximum number of changes, 0 to 1,000.
    pub limit: u32,
    /// Maximum time to wait for the first change.
    pub wait: Duration,
}

/// Result of `ListBucketChanges`.
#[derive(Debug)]
pub struct ChangeList {
    changes: Vec<Value>,
    /// Start of the next listing. It also passes the entries that were left out.
    pub next: ChangePosition,
    /// Whether the feed has entries after `next`.
    pub is_truncated: bool,
}

impl ChangePosition {
    /// Returns the place after the entry with this sequence number.
    pub fn new(bucket: &BucketEntry, sequence: u64) -> Self {
        let incarnation = bucket.created.as_millis() ^ bucket.bucket.get().rotate_left(44);
        Self {
            incarnation,
            sequence,
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let (incarnation, sequence) = text.split_at_checked(16)?;
        let position = Self {
            incarnation: u64::from_str_radix(incarnation, 16).ok()?,
            sequence: u64::from_str_radix(sequence, 16).ok()?,
        };
        (position.to_string() == text).then_some(position)
    }
}

impl fmt::Display for ChangePosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}{:016x}", self.incarnation, self.sequence)
    }
}

impl ListChangesInput {
    /// Parses the input.
    ///
    /// # Errors
    /// `InvalidArgument` for a malformed position or number.
    pub fn parse(query: &Query) -> Result<Self, S3Error> {
        let start = match query.get_nonempty("after") {
            None => ChangesStart::Oldest,
            Some("now") => ChangesStart::Now,
            Some(text) => ChangesStart::After(ChangePosition::parse(text).ok_or_else(|| {
                S3Error::invalid_argument(
                    "after",
                    text,
                    "after must be a position from an earlier response, or now",
                )
            })?),
        };
        let wait = query.get("wait").unwrap_or("0");
        let seconds: u64 = wait.parse().map_err(|_| {
            S3Error::invalid_argument("wait", wait, "wait must be a whole number of seconds")
        })?;
        Ok(Self {
            start,
            prefix: query.get("prefix").unwrap_or_default().to_owned(),
            limit: page_len(query, "max-changes")?,
            wait: Duration::from_secs(seconds.min(WAIT_LIMIT)),
        })
    }

    /// Selects the requested changes from `page`, whose entries must follow the start.
    ///
    /// # Errors
    /// `PositionExpired` if changes after the start may be missing.
    pub fn select(&self, bucket: &BucketEntry, page: &FeedPage) -> Result<ChangeList, S3Error> {
        let position = |sequence| ChangePosition::new(bucket, sequence);
        let tail = page.tail.sequence;
        let head = page.head.sequence;
        let mut next = match self.start {
            ChangesStart::Oldest => position(tail),
            ChangesStart::Now => position(head),
            ChangesStart::After(start) => start,
        };
        if next != position(next.sequence) || next.sequence > head {
            let message = "The position is not from this bucket's change feed. The bucket may have been created again or restored.";
            return Err(S3Error::with_message(Code::PositionExpired, message));
        }
        if next.sequence < tail {
            return Err(Code::PositionExpired.into());
        }
        let mut changes = Vec::new();
        for entry in &page.entries {
            if changes.len() == self.limit as usize {
                break;
            }
            next = position(entry.position.sequence);
            if let Payload::Change(change) = &entry.payload
                && change.key.as_str().starts_with(&self.prefix)
            {
                changes.extend(describe(next, entry, change));
            }
        }
        Ok(ChangeList {
            changes,
            next,
            is_truncated: next.sequence < head,
        })
    }
}

impl ChangeList {
    /// Whether no change was selected.
    pub const fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Returns the response.
    pub fn into_response(self) -> Response<Bytes> {
        let fields = [
            ("changes", Value::Array(self.changes)),
            ("is_truncated", self.is_truncated.into()),
            ("next", self.next.to_string().into()),
        ];
        json_document(format!("{}\n", Value::from_iter(fields)))
    }
}

/// Returns the limits after `PutBucketChangeFeed`. Fields that the document lacks keep their `current` values.
/// Only an operator can raise `max_bytes` above its default, because feeds share the metadata's disks.
///
/// # Errors
/// `InvalidArgument` for malformed JSON, an unknown field or a value out of range.
pub fn parse_feed_limits(document: &[u8], current: FeedLimits) -> Result<FeedLimits, S3Error> {
    let byte_order_mark = "\u{feff}".as_bytes();
    let document = document.strip_prefix(byte_order_mark).unwrap_or(document);
    let fields: Map<String, Value> = match document.trim_ascii() {
        [] => Map::new(),
        text => serde_json::from_slice(text)
            .map_err(|error| invalid(format!("The body must be a JSON object: {error}")))?,
    };
    let bytes = BYTES_MIN..=current.max_bytes.max(FeedLimits::default().max_bytes);
    let mut limits = current;
    for (name, value) in &fields {
        match name.as_str() {
            "retention_seconds" => {
                limits.retention_seconds = number(name, value, &(0..=RETENTION_LIMIT))?;
            }
            "max_bytes" => limits.max_bytes = number(name, value, &bytes)?,
            _ => {
                return Err(invalid(
                    "The only fields are retention_seconds and max_bytes".to_owned(),
                ));
            }
        }
    }
    Ok(limits)
}

/// Returns the response of `GetBucketChangeFeed`. `limits` is `None` if only consumers keep the feed on.
pub fn feed_status(
    bucket: &BucketEntry,
    limits: Option<FeedLimits>,
    page: &FeedPage,
) -> Response<Bytes> {
    let tail = page.tail.sequence;
    let head = page.head.sequence;
    let effective = limits.unwrap_or_default();
    let document = json!({
        "is_configured": limits.is_some(),
        "retention_seconds": effective.retention_seconds,
        "max_bytes": effective.max_bytes,
        "stored_bytes": page.stored_bytes,
        "oldest": ChangePosition::new(bucket, tail).to_string(),
        "newest": ChangePosition::new(bucket, head).to_string(),
    });
    json_document(format!("{document}\n"))
}

fn number<T: TryFrom<u64> + PartialOrd + fmt::Display>(
    name: &str,
    value: &Value,
    range: &RangeInclusive<T>,
) -> Result<T, S3Error> {
    let number = value.as_u64().and_then(|number| T::try_from(number).ok());
    number
        .filter(|number| range.contains(number))
        .ok_or_else(|| {
            invalid(format!(
                "{name} must be a whole number from {} to {}",
                range.start(),
                range.end()
            ))
        })
}

fn invalid(message: String) -> S3Error {
    S3Error::with_message(Code::InvalidArgument, message)
}

/// Describes a change; `None` for a read. Neither reads nor callers are shown, because the permission to list
/// versions does not cover the access log.
fn describe(position: ChangePosition, entry: &Entry, change: &Change) -> Option<Value> {
    let operation = match change.kind {
        ChangeKind::Get | ChangeKind::Head => return None,
        ChangeKind::Put => "put",
        ChangeKind::Post => "post",
        ChangeKind::Copy => "copy",
        ChangeKind::CompleteUpload => "complete-upload",
        ChangeKind::Delete => "delete",
        ChangeKind::DeleteMarker => "delete-marker",
        ChangeKind::Expire => "expire",
        ChangeKind::ExpireMarker => "expire-marker",
        ChangeKind::Transition(_) => "transition",
        ChangeKind::PutTags => "put-tags",
        ChangeKind::DeleteTags => "delete-tags",
        ChangeKind::PutAcl => "put-acl",
        ChangeKind::PutRetention => "put-retention",
        ChangeKind::PutLegalHold => "put-legal-hold",
        ChangeKind::RestoreRequested => "restore-requested",
        ChangeKind::RestoreCompleted { .. } => "restore-completed",
        ChangeKind::RestoreExpired => "restore-expired",
        ChangeKind::ReplicationFailed => "replication-failed",
    };
    Some(json!({
        "position": position.to_string(),
        "sequence": position.sequence,
        "time": format_iso8601(entry.time),
        "operation": operation,
        "key": change.key.as_str(),
        "version_id": NamedVersion::of(change.version, change.is_null).to_string(),
        "size": change.len,
        "etag": change.etag.as_ref().map(ToString::to_string),
        "is_replicated": change.is_replicated,
        "request_id": change.origin.as_ref().map(|origin| &origin.request_id),
    }))
}
