//! Converts declared expiry rules to the lifecycle configuration of a bucket.

use cairn_access_admin::buckets::due::Expiry;
use cairn_s3::dialect::Dialect;
use cairn_s3::xml::lifecycle::parse_lifecycle;
use cairn_s3::xml::writer::XmlWriter;
use cairn_types::settings::Document;

use super::ExpiryRule;
use crate::conflict::Conflict;

/// Name of the setting in conflicts.
const KEY: &str = "expiry";

/// Largest number of days, and of kept versions, that S3 accepts.
const DAYS_MAX: u32 = i32::MAX.unsigned_abs();
const KEEP_VERSIONS_MAX: u32 = 100;

impl ExpiryRule {
    /// Start of the ids of the lifecycle rules that a declaration makes. Their position follows.
    pub(crate) const ID_PREFIX: &str = "expiry-";

    /// Checks the numbers of one rule, with messages in the words of the declaration instead of those of S3.
    pub(crate) fn check(&self) -> Result<(), Conflict> {
        for (name, count, max) in [
            ("days", self.days, DAYS_MAX),
            ("noncurrent_days", self.noncurrent_days, DAYS_MAX),
            ("keep_versions", self.keep_versions, KEEP_VERSIONS_MAX),
            ("upload_days", self.upload_days, DAYS_MAX),
        ] {
            if count.is_some_and(|count| !(1..=max).contains(&count)) {
                return Err(Conflict::of(KEY, format!("{name} must be 1 to {max}")));
            }
        }
        if self.keep_versions.is_some() && self.noncurrent_days.is_none() {
            return Err(Conflict::of(KEY, "keep_versions needs noncurrent_days"));
        }
        if self
            .days
            .or(self.noncurrent_days)
            .or(self.upload_days)
            .is_none()
        {
            return Err(Conflict::of(
                KEY,
                "a rule needs days, noncurrent_days or upload_days",
            ));
        }
        Ok(())
    }

    fn write(&self, xml: &mut XmlWriter, id: &str) {
        xml.open("Rule");
        xml.text("ID", id);
        xml.group("Filter", &[("Prefix", self.prefix.as_str())]);
        xml.text("Status", "Enabled");
        if let Some(days) = self.days {
            xml.open("Expiration");
            xml.value("Days", &days);
            xml.close("Expiration");
        } else if self.noncurrent_days.is_some() {
            // Otherwise each deleted object would leave its delete marker for ever. `Days` removes these too.
            xml.group("Expiration", &[("ExpiredObjectDeleteMarker", "true")]);
        }
        if let Some(days) = self.noncurrent_days {
            xml.open("NoncurrentVersionExpiration");
            xml.value("NoncurrentDays", &days);
            if let Some(count) = self.keep_versions {
                xml.value("NewerNoncurrentVersions", &count);
            }
            xml.close("NoncurrentVersionExpiration");
        }
        if let Some(days) = self.upload_days {
            xml.open("AbortIncompleteMultipartUpload");
            xml.value("DaysAfterInitiation", &days);
            xml.close("AbortIncompleteMultipartUpload");
        }
        xml.close("Rule");
    }
}

impl<'a> From<&'a ExpiryRule> for Expiry<'a> {
    fn from(rule: &'a ExpiryRule) -> Self {
        Self {
            prefix: &rule.prefix,
            days: rule.days,
            noncurrent_days: rule.noncurrent_days,
            keep_versions: rule.keep_versions.unwrap_or(0),
        }
    }
}

/// Returns the document that `PutBucketLifecycleConfiguration` would store; `None` if there are no rules. The ids
/// follow from the order, so that the same rules always make the same document.
pub(super) fn document(
    rules: &[ExpiryRule],
    dialect: Dialect,
) -> Result<Option<Document>, Conflict> {
    if rules.is_empty() {
        return Ok(None);
    }
    let mut xml = XmlWriter::with_root("LifecycleConfiguration");
    for (index, rule) in rules.iter().enumerate() {
        rule.check()?;
        rule.write(&mut xml, &format!("{}{}", ExpiryRule::ID_PREFIX, index + 1));
    }
    let parsed = parse_lifecycle(xml.finish().as_bytes(), None, dialect, 0);
    let configuration = parsed.map_err(|error| Conflict::of(KEY, error.message()))?;
    let stored = configuration.to_document();
    stored.map(Some).map_err(|error| Conflict::of(KEY, error))
}
