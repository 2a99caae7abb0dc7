//! `ObjectLockConfiguration`, `Retention` and `LegalHold`.

use cairn_types::lock::{BucketLock, LegalHold, Retention, RetentionMode, RetentionPeriod};

use crate::date::{format_iso8601, parse_iso8601};
use crate::error::S3Error;
use crate::xml::reader::{Element, Malformed, invalid_text};
use crate::xml::writer::XmlWriter;

/// Maximum number of XML elements. The largest valid document, an `ObjectLockConfiguration`, has six.
const ELEMENT_LIMIT: usize = 16;

/// Default retention in a request. The length of the period is not checked yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DefaultRetentionLine {
    /// Governance or compliance.
    pub mode: RetentionMode,
    /// Unit of `count`.
    pub unit: PeriodUnit,
    /// Length of the period; may be out of range.
    pub count: i64,
}

/// Unit of a retention period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeriodUnit {
    /// 24 hours.
    Days,
    /// 365 days.
    Years,
}

/// Returns the name of a retention mode in documents and headers.
pub const fn mode_name(mode: RetentionMode) -> &'static str {
    match mode {
        RetentionMode::Governance => "GOVERNANCE",
        RetentionMode::Compliance => "COMPLIANCE",
    }
}

/// Parses `GOVERNANCE` or `COMPLIANCE`.
pub fn parse_mode(name: &str) -> Option<RetentionMode> {
    [RetentionMode::Governance, RetentionMode::Compliance]
        .into_iter()
        .find(|mode| mode_name(*mode) == name)
}

/// Returns the name of a legal hold status in documents and headers.
pub const fn hold_name(hold: LegalHold) -> &'static str {
    match hold {
        LegalHold::On => "ON",
        LegalHold::Off => "OFF",
    }
}

/// Parses the name of a legal hold status.
pub fn parse_hold(name: &str) -> Option<LegalHold> {
    [LegalHold::On, LegalHold::Off]
        .into_iter()
        .find(|hold| hold_name(*hold) == name)
}

/// Parses `ObjectLockConfiguration` and returns the default retention of new versions, or `None` if there is
/// no default.
///
/// # Errors
/// - `MissingRequestBodyError`
/// - `MalformedXML` if the document is malformed, or has both days and years
pub fn parse_object_lock(document: &[u8]) -> Result<Option<DefaultRetentionLine>, S3Error> {
    let root = Element::parse_body(document, "ObjectLockConfiguration", ELEMENT_LIMIT)?;
    root.children(&["ObjectLockEnabled", "Rule"])?;
    let state = root.required("ObjectLockEnabled")?.trim();
    if state != "Enabled" {
        return Err(invalid_text("ObjectLockEnabled", state, "Enabled"));
    }
    let Some(rule) = root.optional_child("Rule")? else {
        return Ok(None);
    };
    rule.children(&["DefaultRetention"])?;
    let retention = rule.required_child("DefaultRetention")?;
    Ok(Some(read_default(retention)?))
}

/// Returns the `ObjectLockConfiguration` document of a bucket.
pub fn write_object_lock(lock: &BucketLock) -> String {
    let mut xml = XmlWriter::with_root("ObjectLockConfiguration");
    xml.text("ObjectLockEnabled", "Enabled");
    if let Some(default) = lock.default {
        xml.open("Rule");
        xml.open("DefaultRetention");
        xml.text("Mode", mode_name(default.mode));
        match default.period {
            RetentionPeriod::Days(days) => xml.value("Days", &days),
            RetentionPeriod::Years(years) => xml.value("Years", &years),
        }
        xml.close("DefaultRetention");
        xml.close("Rule");
    }
    xml.finish()
}

/// Parses a `Retention` document. Returns `None` if the root element is empty, which is a request to remove
/// the retention.
///
/// # Errors
/// `MalformedXML` if the document is malformed or empty.
pub fn parse_retention(document: &[u8]) -> Result<Option<Retention>, S3Error> {
    let root = Element::parse(document, "Retention", ELEMENT_LIMIT)?;
    root.children(&["Mode", "RetainUntilDate"])?;
    let mode = root.optional("Mode")?.map(str::trim);
    let until = root.optional("RetainUntilDate")?.map(str::trim);
    match (mode, until) {
        (None, None) => Ok(None),
        (Some(mode), Some(until)) => Ok(Some(Retention {
            mode: read_mode(mode)?,
            until: parse_iso8601(until).ok_or_else(|| {
                invalid_text(
                    "RetainUntilDate",
                    until,
                    "a time such as 2030-01-31T00:00:00Z",
                )
            })?,
        })),
        (Some(_), None) | (None, Some(_)) => Err(Malformed.into()),
    }
}

/// Returns the `Retention` document.
pub fn write_retention(retention: Retention) -> String {
    let mut xml = XmlWriter::with_root("Retention");
    xml.text("Mode", mode_name(retention.mode));
    xml.text("RetainUntilDate", &format_iso8601(retention.until));
    xml.finish()
}

/// Parses `LegalHold`.
///
/// # Errors
/// `MalformedXML` if the document is malformed or empty.
pub fn parse_legal_hold(document: &[u8]) -> Result<LegalHold, S3Error> {
    let root = Element::parse(document, "LegalHold", ELEMENT_LIMIT)?;
    root.children(&["Status"])?;
    let status = root.required("Status")?.trim();
    parse_hold(status).ok_or_else(|| invalid_text("Status", status, "ON or OFF"))
}

/// Returns the `LegalHold` document.
pub fn write_legal_hold(hold: LegalHold) -> String {
    let mut xml = XmlWriter::with_root("LegalHold");
    xml.text("Status", hold_name(hold));
    xml.finish()
}

fn read_mode(text: &str) -> Result<RetentionMode, S3Error> {
    parse_mode(text).ok_or_else(|| invalid_text("Mode", text, "GOVERNANCE or COMPLIANCE"))
}

fn read_default(retention: &Element) -> Result<DefaultRetentionLine, S3Error> {
    retention.children(&["Mode", "Days", "Years"])?;
    let mode = retention.required("Mode")?.trim();
    let days = retention.optional("Days")?;
    let years = retention.optional("Years")?;
    let (unit, count) = match (days, years) {
        (Some(days), None) => (PeriodUnit::Days, days),
        (None, Some(years)) => (PeriodUnit::Years, years),
        (Some(_), Some(_)) | (None, None) => return Err(Malformed.into()),
    };
    Ok(DefaultRetentionLine {
        mode: read_mode(mode)?,
        unit,
        count: count
            .trim()
            .parse()
            .map_err(|_| invalid_text("Days or Years", count, "a whole number"))?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::code::Code;
    use cairn_types::lock::DefaultRetention;
    use cairn_types::time::Timestamp;
    use std::num::NonZeroU32;

    fn lock(inner: &str) -> Result<Option<DefaultRetentionLine>, Code> {
        let document = format!(
            "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>{inner}</ObjectLockConfiguration>"
        );
        parse_object_lock(document.as_bytes()).map_err(|error| error.code())
    }

    fn rule(inner: &str) -> String {
        format!("<Rule><DefaultRetention>{inner}</DefaultRetention></Rule>")
    }

    #[test]
    fn object_lock_configuration_is_parsed_with_its_default() {
        assert_eq!(lock(""), Ok(None));
        let days = lock(&rule("<Mode>GOVERNANCE</Mode><Days>7</Days>"));
        let expected = DefaultRetentionLine {
            mode: RetentionMode::Governance,
            unit: PeriodUnit::Days,
            count: 7,
        };
        assert_eq!(days, Ok(Some(expected)));
        let years = lock(&rule("<Years>-1</Years><Mode>COMPLIANCE</Mode>"));
        let years = years.unwrap().unwrap();
        assert_eq!((years.unit, years.count), (PeriodUnit::Years, -1));
    }

    #[test]
    fn invalid_object_lock_configurations_are_rejected() {
        for bad in [
            "<Rule/>".to_owned(),
            rule(""),
            rule("<Mode>GOVERNANCE</Mode>"),
            rule("<Mode>governance</Mode><Days>1</Days>"),
            rule("<Mode>GOVERNANCE</Mode><Days>1</Days><Years>1</Years>"),
            rule("<Mode>GOVERNANCE</Mode><Days>x</Days>"),
            rule("<Days>1</Days>"),
            "<Other/>".to_owned(),
        ] {
            assert_eq!(lock(&bad), Err(Code::MalformedXML), "{bad}");
        }
        for bad in [
            "<ObjectLockConfiguration/>",
            "<ObjectLockConfiguration><ObjectLockEnabled>Disabled</ObjectLockEnabled></ObjectLockConfiguration>",
        ] {
            let error = parse_object_lock(bad.as_bytes()).unwrap_err();
            assert_eq!(error.code(), Code::MalformedXML, "{bad}");
        }
        let empty = parse_object_lock(b"").unwrap_err();
        assert_eq!(empty.code(), Code::MissingRequestBodyError);
    }

    #[test]
    fn written_object_lock_configuration_can_be_parsed() {
        assert!(!write_object_lock(&BucketLock::default()).contains("Rule"));
        for (period, inner) in [
            (RetentionPeriod::Days(NonZeroU32::MIN), "<Days>1</Days>"),
            (RetentionPeriod::Years(NonZeroU32::MIN), "<Years>1</Years>"),
        ] {
            let default = DefaultRetention {
                mode: RetentionMode::Compliance,
                period,
            };
            let text = write_object_lock(&BucketLock {
                default: Some(default),
            });
            let expected = rule(&format!("<Mode>COMPLIANCE</Mode>{inner}"));
            assert!(text.contains(&expected), "{text}");
            assert!(parse_object_lock(text.as_bytes()).unwrap().is_some());
        }
    }

    #[test]
    fn retention_requires_mode_and_date_together() {
        let parse = |inner: &str| {
            parse_retention(format!("<Retention>{inner}</Retention>").as_bytes())
                .map_err(|error| error.code())
        };
        let retention = Retention {
            mode: RetentionMode::Governance,
            until: Timestamp::from_millis(1_893_456_000_000),
        };
        let text = write_retention(retention);
        assert!(
            text.contains("<RetainUntilDate>2030-01-01T00:00:00.000Z<"),
            "{text}"
        );
        assert_eq!(parse_retention(text.as_bytes()), Ok(Some(retention)));
        assert_eq!(parse(""), Ok(None));
        for bad in [
            "<Mode>GOVERNANCE</Mode>",
            "<RetainUntilDate>2030-01-01T00:00:00Z</RetainUntilDate>",
            "<Mode>abc</Mode><RetainUntilDate>2030-01-01T00:00:00Z</RetainUntilDate>",
            "<Mode>GOVERNANCE</Mode><RetainUntilDate>tomorrow</RetainUntilDate>",
        ] {
            assert_eq!(parse(bad), Err(Code::MalformedXML), "{bad}");
        }
    }

    #[test]
    fn legal_hold_must_be_on_or_off() {
        for hold in [LegalHold::On, LegalHold::Off] {
            let text = write_legal_hold(hold);
            assert_eq!(parse_legal_hold(text.as_bytes()), Ok(hold));
        }
        for bad in [
            "<LegalHold/>",
            "<LegalHold><Status>abc</Status></LegalHold>",
        ] {
            let error = parse_legal_hold(bad.as_bytes()).unwrap_err();
            assert_eq!(error.code(), Code::MalformedXML, "{bad}");
        }
    }
}
