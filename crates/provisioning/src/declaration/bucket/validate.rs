//! Description of a bucket in a provisioning file, and its validation.
//!
//! Each setting is validated by the same functions that the gateway calls for the corresponding S3 request.

use std::fmt::Write;
use std::num::NonZeroU32;

use cairn_policy::CannedPolicy;
use cairn_policy::policy::{Attachment, Policy, PolicyError};
use cairn_runtime::text;
use cairn_s3::code::Code;
use cairn_s3::cors::Rules;
use cairn_s3::dialect::Dialect;
use cairn_s3::error::S3Error;
use cairn_s3::input::{default_retention, tags_of_bucket};
use cairn_s3::website::{Pages, Redirect, RoutingRule, Website};
use cairn_s3::xml::cors::{parse_cors, write_cors};
use cairn_s3::xml::lock::{DefaultRetentionLine, PeriodUnit, parse_mode};
use cairn_s3::xml::tagging::write_tagging;
use cairn_s3::xml::website::{parse_website, write_website};
use cairn_s3::xml::writer::XmlWriter;
use cairn_types::lock::{BucketLock, DefaultRetention};
use cairn_types::name::BucketName;
use cairn_types::settings::{BucketPolicy, Document, DocumentKind, Quota};
use serde::{Deserialize, Serialize};

use super::desired::{DesiredBucket, DesiredLock, DesiredPolicy, VersioningSpec};
use crate::model::error::Conflict;

/// Bucket that must exist. A setting that is `None` is left as it is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BucketSpec {
    /// Name, by the naming rules of S3.
    pub name: String,
    /// Canonical id of the owner, or `root`. By default, a new bucket belongs to the root user.
    pub owner: Option<String>,
    /// Whether the bucket keeps old versions of its objects.
    pub versioning: Option<VersioningSpec>,
    /// Object Lock configuration.
    pub lock: Option<LockSpec>,
    /// Policy that replaces the current one.
    pub policy: Option<PolicySpec>,
    /// Policy for a bucket that has to be created. It is ignored if the bucket exists or `policy` is set.
    pub initial_policy: CannedPolicy,
    /// CORS rules that replace the current ones. An empty list removes them.
    pub cors: Option<Vec<CorsRule>>,
    /// Keys and values of the tags that replace the current ones. An empty list removes them.
    pub tags: Option<Vec<(String, String)>>,
    /// Limits that replace the current ones.
    pub quota: Option<QuotaLimits>,
    /// Website configuration that replaces the current one. Servers of earlier releases reject this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub website: Option<WebsiteSpec>,
}

/// Required website of a bucket. It grants no access.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum WebsiteSpec {
    /// The bucket has no website.
    Off,
    /// The bucket's public objects are served.
    Pages {
        /// Name of the page of each folder.
        index: String,
        /// Key of the page for client errors.
        error: Option<String>,
        /// Whether `index` is served for every missing page.
        single_page: bool,
    },
    /// Every request is redirected to this host, which may follow `http://` or `https://`.
    Redirect(String),
}

/// Required Object Lock configuration of a bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LockSpec {
    /// The bucket must not have Object Lock.
    Off,
    /// Object Lock is enabled, with or without a default retention.
    On(Option<RetentionSpec>),
}

/// Default retention of new versions. Exactly one of `days` and `years` must be set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RetentionSpec {
    /// `governance` or `compliance`, in any case.
    pub mode: String,
    /// Retention period in days.
    pub days: Option<i64>,
    /// Retention period in years.
    pub years: Option<i64>,
}

/// Required policy of a bucket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PolicySpec {
    /// Policy that is selected by its name.
    Canned(CannedPolicy),
    /// Policy document, as in the body of `PutBucketPolicy`.
    Json(String),
}

/// CORS rule that has not been validated yet.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CorsRule {
    /// Name of the rule. It has no effect on matching.
    pub id: Option<String>,
    /// Origins of the web pages that the rule applies to.
    pub allowed_origins: Vec<String>,
    /// Methods that web pages may use.
    pub allowed_methods: Vec<String>,
    /// Request headers that web pages may send.
    pub allowed_headers: Vec<String>,
    /// Response headers that web pages may read.
    pub expose_headers: Vec<String>,
    /// Time for which a browser may cache the preflight response.
    pub max_age_seconds: Option<u32>,
}

/// Quota of a bucket or an owner. `None` means that there is no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotaLimits {
    /// Maximum total size of all versions and of the parts of open uploads.
    pub bytes: Option<u64>,
    /// Maximum number of current objects.
    pub objects: Option<u64>,
    /// Maximum rate of requests through all gateways together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests_per_second: Option<NonZeroU32>,
}

impl BucketSpec {
    /// Checks the description as far as possible without a cluster.
    ///
    /// # Errors
    /// The first setting that the corresponding S3 request would reject.
    pub fn check(&self, dialect: Dialect) -> Result<(), Conflict> {
        self.validate(dialect).map(drop)
    }

    /// Converts the settings to the form in which they are stored.
    pub(super) fn validate(&self, dialect: Dialect) -> Result<DesiredBucket, Conflict> {
        let name = bucket_name(&self.name)?;
        let lock = match &self.lock {
            None => None,
            Some(LockSpec::Off) => Some(DesiredLock::Off),
            Some(LockSpec::On(retention)) => {
                let default = retention.as_ref().map(|spec| spec.validate(dialect));
                let default = default.transpose()?;
                Some(DesiredLock::On(BucketLock { default }))
            }
        };
        let versioning = match (lock, self.versioning) {
            (Some(DesiredLock::On(_)), Some(VersioningSpec::Off | VersioningSpec::Suspended)) => {
                let reason = "a bucket with Object Lock must have versioning enabled";
                return Err(Conflict::of("versioning", reason));
            }
            (Some(DesiredLock::On(_)), _) => Some(VersioningSpec::Enabled),
            (_, versioning) => versioning,
        };
        let mut documents = Vec::new();
        if let Some(rules) = &self.cors {
            documents.push((DocumentKind::Cors, cors_document(rules)?));
        }
        if let Some(tags) = &self.tags {
            documents.push((DocumentKind::Tagging, tags_document(tags)?));
        }
        if let Some(website) = &self.website {
            documents.push((DocumentKind::Website, website.document()?));
        }
        let validate = |policy: &PolicySpec| policy.validate(&name, dialect);
        Ok(DesiredBucket {
            policy: self.policy.as_ref().map(validate).transpose()?,
            initial_policy: validate(&PolicySpec::Canned(self.initial_policy))?,
            quota: self.quota.map(Quota::from),
            name,
            versioning,
            lock,
            documents,
        })
    }
}

impl RetentionSpec {
    fn validate(&self, dialect: Dialect) -> Result<DefaultRetention, Conflict> {
        let mode = parse_mode(&self.mode.to_ascii_uppercase());
        let mode =
            mode.ok_or_else(|| Conflict::of("lock", "mode must be governance or compliance"))?;
        let (unit, count) = match (self.days, self.years) {
            (Some(days), None) => (PeriodUnit::Days, days),
            (None, Some(years)) => (PeriodUnit::Years, years),
            _ => {
                let reason = "a default retention must have either days or years";
                return Err(Conflict::of("lock", reason));
            }
        };
        default_retention(DefaultRetentionLine { mode, unit, count }, dialect)
            .map_err(|error| Conflict::of("lock", error.message()))
    }
}

impl PolicySpec {
    fn validate(&self, name: &BucketName, dialect: Dialect) -> Result<DesiredPolicy, Conflict> {
        let json = match self {
            Self::Canned(canned) => canned.to_json(name),
            Self::Json(json) => Some(json.clone()),
        };
        let Some(json) = json else {
            return Ok(DesiredPolicy::None);
        };
        let invalid = |error: PolicyError| Conflict::of("policy", error);
        let is_lax = dialect.accepts_lax_policies();
        let parsed = Policy::parse(json.as_bytes(), Attachment::Bucket { name, is_lax });
        let parsed = parsed.map_err(|error| Conflict::of("policy", explain(&error, &json)))?;
        parsed.check_keys().map_err(invalid)?;
        let stored = BucketPolicy {
            text: Document::new(json.into()).map_err(|_| invalid(PolicyError::Size))?,
            is_owner_locked_out: false,
        };
        Ok(DesiredPolicy::Some { stored, parsed })
    }
}

impl WebsiteSpec {
    fn document(&self) -> Result<Option<Document>, Conflict> {
        let website = match self {
            Self::Off => return Ok(None),
            Self::Pages {
                index,
                error,
                single_page,
            } => Website::Pages(Pages {
                index: index.clone(),
                error: error.clone(),
                rules: single_page
                    .then(|| RoutingRule::single_page(index))
                    .into_iter()
                    .collect(),
            }),
            Self::Redirect(target) => {
                let (protocol, host) = target.split_once("://").unzip();
                Website::RedirectAll(Redirect {
                    protocol: protocol.map(str::to_ascii_lowercase),
                    host: Some(host.unwrap_or(target).trim_end_matches('/').to_owned()),
                    ..Redirect::default()
                })
            }
        };
        let text = write_website(&website);
        parse_website(text.as_bytes())
            .map_err(|error| Conflict::of("website", with_details(&error)))?;
        document("website", text).map(Some)
    }
}

impl CorsRule {
    /// Checks this rule alone, so that an error can be reported at the rule's position in a file.
    ///
    /// # Errors
    /// When `PutBucketCors` would reject the rule.
    pub fn check(&self) -> Result<(), Conflict> {
        parse_rules(std::slice::from_ref(self)).map(drop)
    }

    fn write(&self, xml: &mut XmlWriter) {
        xml.open("CORSRule");
        xml.optional_text("ID", self.id.as_deref());
        for (element, values) in [
            ("AllowedOrigin", &self.allowed_origins),
            ("AllowedMethod", &self.allowed_methods),
            ("AllowedHeader", &self.allowed_headers),
            ("ExposeHeader", &self.expose_headers),
        ] {
            for value in values {
                xml.text(element, value);
            }
        }
        if let Some(seconds) = self.max_age_seconds {
            xml.value("MaxAgeSeconds", &seconds);
        }
        xml.close("CORSRule");
    }
}

pub(super) fn bucket_name(name: &str) -> Result<BucketName, Conflict> {
    BucketName::parse(name).map_err(|error| Conflict::of("name", error))
}

/// Returns the message for an invalid policy. For a syntax error, the message points out that the position
/// refers to the policy, not to the file around it.
fn explain(error: &PolicyError, json: &str) -> String {
    let PolicyError::Json { line, .. } = error else {
        return error.to_string();
    };
    let hint = text::hint(json, *line).map(|hint| format!("; {hint}"));
    let hint = hint.unwrap_or_default();
    format!("{error} (counted from the start of the policy){hint}")
}

/// Validates CORS rules. It writes them as the body of a `PutBucketCors` request and parses that body.
fn parse_rules(rules: &[CorsRule]) -> Result<Rules, Conflict> {
    let mut xml = XmlWriter::document();
    xml.open_root("CORSConfiguration");
    for rule in rules {
        rule.write(&mut xml);
    }
    xml.close("CORSConfiguration");
    parse_cors(xml.finish().as_bytes()).map_err(|error| {
        // S3's message for this code is about XML, which the user has not written.
        let reason = if error.code() == Code::MalformedXML {
            "each rule needs allowed_origins and allowed_methods, and expose_headers must contain valid header names"
        } else {
            error.message()
        };
        Conflict::of("cors", reason)
    })
}

/// Returns the document that stores CORS rules; `None` if there are no rules.
fn cors_document(rules: &[CorsRule]) -> Result<Option<Document>, Conflict> {
    if rules.is_empty() {
        return Ok(None);
    }
    document("cors", write_cors(&parse_rules(rules)?)).map(Some)
}

/// Returns the document that stores tags; `None` if there are no tags.
fn tags_document(pairs: &[(String, String)]) -> Result<Option<Document>, Conflict> {
    let tags = tags_of_bucket(pairs.to_vec());
    let tags = tags.map_err(|error| Conflict::of("tags", with_details(&error)))?;
    if tags.is_empty() {
        return Ok(None);
    }
    document("tags", write_tagging(&tags)).map(Some)
}

fn document(key: &str, text: String) -> Result<Document, Conflict> {
    Document::new(text.into()).map_err(|error| Conflict::of(key, error))
}

/// Returns the message of an S3 error, followed by the values that caused it.
fn with_details(error: &S3Error) -> String {
    let mut text = error.message().to_owned();
    for (name, value) in error.details() {
        write!(text, "; {name} is {value:?}").expect("writing to a string cannot fail");
    }
    text
}

impl From<Quota> for QuotaLimits {
    fn from(quota: Quota) -> Self {
        Self {
            bytes: quota.bytes,
            objects: quota.objects,
            requests_per_second: quota.requests_per_second,
        }
    }
}

impl From<QuotaLimits> for Quota {
    fn from(limits: QuotaLimits) -> Self {
        Self {
            bytes: limits.bytes,
            objects: limits.objects,
            requests_per_second: limits.requests_per_second,
        }
    }
}
