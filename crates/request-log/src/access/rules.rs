//! Stored form of a logging configuration, and the keys of its log objects.

use std::sync::Arc;

use bytes::Bytes;
use cairn_runtime::random;
use cairn_s3::dialect::Dialect;
use cairn_s3::xml::bucket_logging::{KeyFormat, Logging, parse_logging, write_logging};
use cairn_types::id::GroupId;
use cairn_types::namespace::feed::{ConsumerId, ConsumerKind, Subscription};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::settings::{BucketSettings, DocumentKind};
use cairn_types::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::line::format_time;
use super::{DeliveryError, EmptyLog};

pub(super) const DAY_MS: u64 = 86_400_000;

/// Configuration with all that a delivery needs, also after the logged bucket is gone. Its JSON form is both the
/// bucket's document and the rules of its consumer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogRules {
    /// Configuration that the client has sent.
    pub logging: Logging,
    /// Logged bucket.
    pub source: LogSource,
    /// Owner of the target at the time of the configuration. No later owner of its name receives logs.
    pub target_owner: String,
    /// Time of the last change.
    pub modified: Timestamp,
}

/// Names of a logged bucket, for lines, keys and policies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogSource {
    /// Name of the bucket.
    pub bucket: String,
    /// Canonical id of its owner.
    pub owner: String,
    /// Id of the owner's account.
    pub account: String,
    /// Region of the cluster.
    pub region: String,
}

#[derive(Serialize, Deserialize)]
struct StoredRules {
    xml: String,
    source: LogSource,
    target_owner: String,
    modified_ms: u64,
}

/// Log of an existing bucket.
#[derive(Debug)]
pub struct BucketLog {
    pub(super) group: GroupId,
    pub(super) consumer: ConsumerId,
    /// Configuration of the log.
    pub rules: LogRules,
}

impl BucketLog {
    /// Returns how the log is closed before its removal. Ceph's log of requests is never empty then, because it has
    /// the removing request.
    pub const fn at_removal(&self) -> EmptyLog {
        if self.rules.logging.is_journal {
            EmptyLog::Skipped
        } else {
            EmptyLog::Written
        }
    }

    /// Returns the log that a bucket's settings call for, if any.
    ///
    /// # Errors
    /// The stored document is malformed.
    pub fn of(
        bucket: &BucketEntry,
        settings: &BucketSettings,
    ) -> Result<Option<Arc<Self>>, DeliveryError> {
        let Some(document) = settings.documents.get(&DocumentKind::Logging) else {
            return Ok(None);
        };
        let rules = LogRules::decode(document.text())?;
        let (kind, name) = rules.consumer();
        Ok(Some(Arc::new(Self {
            group: bucket.group_of(""),
            consumer: ConsumerId {
                bucket: bucket.bucket,
                kind,
                name,
            },
            rules,
        })))
    }
}

impl LogRules {
    /// Returns the text of the bucket's document.
    pub fn encode(&self) -> String {
        let stored = StoredRules {
            xml: write_logging(Some(&self.logging), Dialect::Aws),
            source: self.source.clone(),
            target_owner: self.target_owner.clone(),
            modified_ms: self.modified.as_millis(),
        };
        serde_json::to_string(&stored).expect("all keys are strings")
    }

    /// Returns the consumer that writes the log objects.
    pub fn subscription(&self) -> Subscription {
        let (kind, name) = self.consumer();
        Subscription {
            kind,
            name,
            rules: Bytes::from(self.encode()),
        }
    }

    /// Returns a new key for a log object whose first line is from `opened`. Keys of one day sort by time.
    ///
    /// Source: AWS, "Logging requests with server access logging", "Log object key format".
    pub fn new_key(&self, opened: Timestamp, now: Timestamp) -> String {
        let (time, pattern) = match self.logging.key_format {
            None | Some(KeyFormat::Simple) => (now, "%F-%H-%M-%S"),
            Some(KeyFormat::DeliveryTime) => (now, "%Y/%m/%d/%F-%H-%M-%S"),
            Some(KeyFormat::EventTime) => (opened, "%Y/%m/%d/%F-00-00-00"),
        };
        let order = time.as_millis() % DAY_MS;
        let unique = random::u64() >> 28;
        format!(
            "{}{}-{order:07X}{unique:09X}",
            self.key_start(),
            format_time(time, pattern)
        )
    }

    /// Returns the common start of the keys of all log objects.
    pub(super) fn key_start(&self) -> String {
        let LogSource {
            account,
            region,
            bucket,
            ..
        } = &self.source;
        let prefix = &self.logging.prefix;
        if self.logging.is_partitioned() {
            format!("{prefix}{account}/{region}/{bucket}/")
        } else {
            prefix.clone()
        }
    }

    pub(super) fn decode(json: &[u8]) -> Result<Self, DeliveryError> {
        let malformed =
            || DeliveryError::Failed("the stored logging configuration is malformed".to_owned());
        let stored: StoredRules = serde_json::from_slice(json).map_err(|_| malformed())?;
        let logging = parse_logging(stored.xml.as_bytes()).ok().flatten();
        Ok(Self {
            logging: logging.ok_or_else(malformed)?,
            source: stored.source,
            target_owner: stored.target_owner,
            modified: Timestamp::from_millis(stored.modified_ms),
        })
    }

    fn consumer(&self) -> (ConsumerKind, String) {
        if self.logging.is_journal {
            (ConsumerKind::Journal, "journal".to_owned())
        } else {
            (ConsumerKind::AccessLog, "access-log".to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Document of metadata format 8, which must stay readable.
    const STORED: &str = concat!(
        r#"{"xml":"<BucketLoggingStatus><LoggingEnabled><TargetBucket>logs</TargetBucket>"#,
        r#"<TargetPrefix>p/</TargetPrefix></LoggingEnabled></BucketLoggingStatus>","target_owner":"ann","#,
        r#""source":{"bucket":"data","owner":"ann","account":"7","region":"eu"},"modified_ms":1}"#,
    );

    #[test]
    fn keys_have_the_configured_format() {
        let mut rules = LogRules::decode(STORED.as_bytes()).unwrap();
        let [opened, now] = [DAY_MS - 1, DAY_MS + 3_723_000].map(Timestamp::from_millis);
        for (format, start) in [
            (KeyFormat::Simple, "p/1970-01-02-01-02-03-"),
            (
                KeyFormat::DeliveryTime,
                "p/7/eu/data/1970/01/02/1970-01-02-01-02-03-",
            ),
            (
                KeyFormat::EventTime,
                "p/7/eu/data/1970/01/01/1970-01-01-00-00-00-",
            ),
        ] {
            rules.logging.key_format = Some(format);
            let key = rules.new_key(opened, now);
            assert_eq!(key.strip_prefix(start).map(str::len), Some(16), "{key}");
            assert!(key < rules.new_key(opened.plus_millis(1), now.plus_millis(1)));
        }
    }
}
