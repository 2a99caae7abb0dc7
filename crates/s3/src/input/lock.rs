//! Object lock settings in headers and XML documents.

use std::num::NonZeroU32;

use cairn_types::lock::{BucketLock, DefaultRetention, ObjectLock, Retention, RetentionPeriod};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;
use http::HeaderMap;

use super::request::Request;
use crate::code::Code;
use crate::date::{format_iso8601, parse_iso8601};
use crate::dialect::Dialect;
use crate::error::S3Error;
use crate::xml::lock::{DefaultRetentionLine, PeriodUnit, parse_hold, parse_mode};

const MODE: &str = "x-amz-object-lock-mode";
const UNTIL: &str = "x-amz-object-lock-retain-until-date";
const HOLD: &str = "x-amz-object-lock-legal-hold";
/// Maximum default retention, a hundred years, in days.
const DAYS_LIMIT: i64 = 36_500;
const YEARS_LIMIT: i64 = 100;

/// Input of `PutObjectLockConfiguration`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutObjectLockInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// New object lock configuration of the bucket.
    pub lock: BucketLock,
}

/// Input of `PutObjectRetention`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutRetentionInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// Key that the request addresses.
    pub key: ObjectKey,
    /// Requested version, or `None` for the newest version.
    pub version: Option<NamedVersion>,
    /// New retention, or `None` to remove the retention. Its end date is checked later, by
    /// `check_retention_is_in_future`.
    pub retention: Option<Retention>,
    /// Whether the request overrides a governance-mode retention.
    pub bypass_governance: bool,
}

impl PutObjectLockInput {
    /// Parses the input. `default` is the result of `parse_object_lock`.
    ///
    /// # Errors
    /// `Dialect::retention_below_one` for less than a day, `InvalidArgument` for more than a hundred years.
    pub fn parse(
        request: &Request<'_>,
        default: Option<DefaultRetentionLine>,
    ) -> Result<Self, S3Error> {
        let default = default.map(|line| default_retention(line, request.dialect()));
        Ok(Self {
            bucket: request.bucket()?,
            lock: BucketLock {
                default: default.transpose()?,
            },
        })
    }
}

impl PutRetentionInput {
    /// Parses the input. `retention` is the result of `parse_retention`.
    ///
    /// # Errors
    /// `InvalidArgument` for a malformed version id.
    pub fn parse(request: &Request<'_>, retention: Option<Retention>) -> Result<Self, S3Error> {
        let (bucket, key) = request.object()?;
        Ok(Self {
            bucket,
            key,
            version: request.version()?,
            retention,
            bypass_governance: bypasses_governance(request.headers()),
        })
    }
}

/// Returns whether the request has the header that bypasses governance-mode retention. The gateway checks
/// separately that the caller is allowed to do so.
pub fn bypasses_governance(headers: &HeaderMap) -> bool {
    headers
        .get("x-amz-bypass-governance-retention")
        .is_some_and(|value| value.as_bytes().eq_ignore_ascii_case(b"true"))
}

/// Parses the lock of a new object or a replica from the headers. Does not check that its retention ends in the future.
///
/// # Errors
/// `InvalidArgument` for unknown values, and for a mode without a date or a date without a mode.
pub fn object_lock(request: &Request<'_>) -> Result<ObjectLock, S3Error> {
    let mode = request.header(MODE)?;
    let until = request.header(UNTIL)?;
    let retention = match (mode, until) {
        (None, None) => None,
        (Some(mode), Some(until)) => Some(Retention {
            mode: parse_mode(&mode).ok_or_else(|| {
                S3Error::invalid_argument(MODE, &mode, "Unknown wormMode directive.")
            })?,
            until: parse_iso8601(&until).ok_or_else(|| {
                S3Error::invalid_argument(
                    UNTIL,
                    &until,
                    "The retain until date must be provided in ISO 8601 format",
                )
            })?,
        }),
        (mode, _) => {
            let missing = if mode.is_some() { UNTIL } else { MODE };
            return Err(S3Error::with_message(
                Code::InvalidArgument,
                format!("{UNTIL} and {MODE} must both be supplied"),
            )
            .detail("ArgumentName", missing));
        }
    };
    let hold = request.header(HOLD)?;
    let hold = hold.map(|text| {
        parse_hold(&text).ok_or_else(|| {
            S3Error::invalid_argument(HOLD, &text, "Legal Hold must be either of 'ON' or 'OFF'")
        })
    });
    Ok(ObjectLock {
        retention,
        legal_hold: hold.transpose()?,
    })
}

/// Checks that a requested retention ends in the future.
///
/// # Errors
/// `InvalidArgument` if it has already ended.
pub fn check_retention_is_in_future(retention: Retention, now: Timestamp) -> Result<(), S3Error> {
    if retention.until > now {
        return Ok(());
    }
    Err(S3Error::invalid_argument(
        "RetainUntilDate",
        &format_iso8601(retention.until),
        "The retain until date must be in the future!",
    ))
}

/// Validates the default retention of a bucket.
///
/// # Errors
/// The period is shorter than one day or longer than 100 years.
pub fn default_retention(
    line: DefaultRetentionLine,
    dialect: Dialect,
) -> Result<DefaultRetention, S3Error> {
    let (name, limit) = match line.unit {
        PeriodUnit::Days => ("Days", DAYS_LIMIT),
        PeriodUnit::Years => ("Years", YEARS_LIMIT),
    };
    let invalid = |code, message| {
        S3Error::with_message(code, message)
            .detail("ArgumentName", name)
            .detail("ArgumentValue", line.count.to_string())
    };
    if line.count > limit {
        return Err(invalid(
            Code::InvalidArgument,
            "Default retention period value is too large",
        ));
    }
    let count = u32::try_from(line.count).ok().and_then(NonZeroU32::new);
    let count = count.ok_or_else(|| {
        invalid(
            dialect.retention_below_one(),
            "Default retention period must be a positive integer value.",
        )
    })?;
    Ok(DefaultRetention {
        mode: line.mode,
        period: match line.unit {
            PeriodUnit::Days => RetentionPeriod::Days(count),
            PeriodUnit::Years => RetentionPeriod::Years(count),
        },
    })
}
