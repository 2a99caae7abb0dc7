//! `BucketLoggingStatus` document, with Ceph's elements for the roll time and the journal.

use cairn_policy::acl::Acl;
use cairn_types::name::BucketName;

use crate::code::Code;
use crate::dialect::Dialect;
use crate::error::S3Error;
use crate::xml::access_control::{NamedGrant, NamedGrantee, read_grant};
use crate::xml::reader::{Element, Malformed, invalid_text};
use crate::xml::writer::XmlWriter;

/// Maximum number of elements, of which a grant has up to 7.
const ELEMENT_LIMIT: usize = 32 + Acl::MAX_GRANTS * 7;

/// Maximum length of `TargetPrefix` and of a filter value. The rest of a log object's key needs room too.
const TEXT_LEN_MAX: usize = 512;

/// Maximum of `ObjectRollTime`: one day.
const ROLL_SECONDS_MAX: u32 = 86_400;

const ELEMENTS: &[&str] = &[
    "TargetBucket",
    "TargetPrefix",
    "TargetGrants",
    "TargetObjectKeyFormat",
    "ObjectRollTime",
    "LoggingType",
    "RecordsBatchSize",
    "Filter",
];

/// Logging configuration of a bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Logging {
    /// Bucket that receives the log objects.
    pub target: BucketName,
    /// Tenant of the target, if it is named as `tenant:bucket`.
    pub tenant: Option<String>,
    /// Start of the keys of the log objects.
    pub prefix: String,
    /// ACL of the log objects.
    pub grants: Vec<NamedGrant>,
    /// Form of the keys; `None` stands for `Simple`.
    pub key_format: Option<KeyFormat>,
    /// Time for which lines are collected in one log object; `None` for the server's default.
    pub roll_seconds: Option<u32>,
    /// Whether the log has the changes of objects instead of the requests.
    pub is_journal: bool,
    /// Start of the keys that a journal covers.
    pub key_prefix: String,
    /// End of the keys that a journal covers.
    pub key_suffix: String,
    /// Ceph's `RecordsBatchSize`, which is only returned: lines are batched by time.
    pub batch_size: u32,
}

/// Form of the keys of log objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyFormat {
    /// Prefix and time.
    Simple,
    /// Partitioned by account, region, bucket and the day of the delivery.
    DeliveryTime,
    /// Partitioned by account, region, bucket and the day of the lines.
    EventTime,
}

impl Logging {
    /// Whether the keys of the log objects name the logged bucket.
    pub fn is_partitioned(&self) -> bool {
        self.key_format
            .is_some_and(|format| format != KeyFormat::Simple)
    }
}

/// Parses a document. Returns `None` if it turns logging off.
///
/// # Errors
/// `MissingRequestBodyError`, `MalformedXML`, `InvalidArgument`, `InvalidTargetBucketForLogging`;
/// `NotImplemented` for a filter with a regular expression.
pub fn parse_logging(document: &[u8]) -> Result<Option<Logging>, S3Error> {
    let root = Element::parse_body(document, "BucketLoggingStatus", ELEMENT_LIMIT)?;
    root.children(&["LoggingEnabled"])?;
    root.optional_child("LoggingEnabled")?
        .map(read_enabled)
        .transpose()
}

/// Returns the document of a configuration, or of a bucket without logging.
pub fn write_logging(logging: Option<&Logging>, dialect: Dialect) -> String {
    let mut xml = XmlWriter::with_root("BucketLoggingStatus");
    if let Some(logging) = logging {
        xml.open("LoggingEnabled");
        write_enabled(&mut xml, logging, dialect.shows_logging_defaults());
        xml.close("LoggingEnabled");
    }
    xml.finish()
}

/// Returns the response document `root`, which names the log object that a request has closed.
pub fn write_flushed(root: &'static str, key: Option<&str>) -> String {
    let mut xml = XmlWriter::with_root(root);
    xml.text("FlushedLoggingObject", key.unwrap_or_default());
    xml.finish()
}

fn read_enabled(enabled: &Element) -> Result<Logging, S3Error> {
    enabled.children(ELEMENTS)?;
    let named = enabled.required("TargetBucket")?.trim();
    let split = named.split_once(':');
    let target = BucketName::parse(split.map_or(named, |(_, name)| name)).map_err(|_| {
        let message = "TargetBucket must be the name of a bucket";
        S3Error::with_message(Code::InvalidTargetBucketForLogging, message)
    })?;
    let grants = match enabled.optional_child("TargetGrants")? {
        Some(list) => list.children(&["Grant"])?,
        None => &[],
    };
    let format = enabled.optional_child("TargetObjectKeyFormat")?;
    let [key_prefix, key_suffix] = read_filter(enabled.optional_child("Filter")?)?;
    Ok(Logging {
        target,
        tenant: split.map(|(tenant, _)| tenant.to_owned()),
        prefix: short_text(enabled, "TargetPrefix")?,
        grants: grants.iter().map(read_grant).collect::<Result<_, _>>()?,
        key_format: format.map(read_key_format).transpose()?,
        roll_seconds: number(enabled, "ObjectRollTime", 1, ROLL_SECONDS_MAX)?,
        is_journal: match enabled.optional("LoggingType")?.map(str::trim) {
            None | Some("Standard") => false,
            Some("Journal") => true,
            Some(other) => return Err(invalid_text("LoggingType", other, "Standard or Journal")),
        },
        key_prefix,
        key_suffix,
        batch_size: number(enabled, "RecordsBatchSize", 0, u32::MAX)?.unwrap_or(0),
    })
}

fn short_text(parent: &Element, name: &'static str) -> Result<String, S3Error> {
    let text = parent.optional(name)?.unwrap_or_default();
    if text.len() > TEXT_LEN_MAX {
        let message = format!("{name} can have at most {TEXT_LEN_MAX} bytes");
        return Err(S3Error::with_message(Code::InvalidArgument, message));
    }
    Ok(text.to_owned())
}

fn number(parent: &Element, name: &str, min: u32, max: u32) -> Result<Option<u32>, S3Error> {
    let parse = |text: &str| {
        let number = text
            .trim()
            .parse()
            .ok()
            .filter(|number| (min..=max).contains(number));
        number.ok_or_else(|| invalid_text(name, text, &format!("a number from {min} to {max}")))
    };
    parent.optional(name)?.map(parse).transpose()
}

fn read_key_format(element: &Element) -> Result<KeyFormat, S3Error> {
    let [format] = element.children(&["SimplePrefix", "PartitionedPrefix"])? else {
        return Err(Malformed.into());
    };
    if format.name() == "SimplePrefix" {
        format.children(&[])?;
        return Ok(KeyFormat::Simple);
    }
    format.children(&["PartitionDateSource"])?;
    match format.optional("PartitionDateSource")?.map(str::trim) {
        None | Some("DeliveryTime") => Ok(KeyFormat::DeliveryTime),
        Some("EventTime") => Ok(KeyFormat::EventTime),
        Some(other) => Err(invalid_text(
            "PartitionDateSource",
            other,
            "DeliveryTime or EventTime",
        )),
    }
}

/// Returns the prefix and the suffix.
fn read_filter(filter: Option<&Element>) -> Result<[String; 2], S3Error> {
    let mut prefix = None;
    let mut suffix = None;
    for key in filter.map_or(Ok(&[][..]), |filter| filter.children(&["S3Key"]))? {
        for rule in key.children(&["FilterRule"])? {
            rule.children(&["Name", "Value"])?;
            let value = match rule.required("Name")?.trim().to_ascii_lowercase().as_str() {
                "prefix" => &mut prefix,
                "suffix" => &mut suffix,
                "regex" => {
                    let message = "A filter rule with a regular expression is not implemented";
                    return Err(S3Error::with_message(Code::NotImplemented, message));
                }
                other => return Err(invalid_text("Name", other, "prefix or suffix")),
            };
            if value.replace(short_text(rule, "Value")?).is_some() {
                let message = "A filter can have one prefix and one suffix";
                return Err(S3Error::with_message(Code::InvalidArgument, message));
            }
        }
    }
    Ok([prefix, suffix].map(Option::unwrap_or_default))
}

fn write_enabled(xml: &mut XmlWriter, logging: &Logging, shows_defaults: bool) {
    match &logging.tenant {
        Some(tenant) => xml.text("TargetBucket", &format!("{tenant}:{}", logging.target)),
        None => xml.text("TargetBucket", logging.target.as_str()),
    }
    xml.text("TargetPrefix", &logging.prefix);
    if !logging.grants.is_empty() {
        write_grants(xml, &logging.grants);
    }
    if let Some(format) = logging
        .key_format
        .or(shows_defaults.then_some(KeyFormat::Simple))
    {
        let (name, source) = match format {
            KeyFormat::Simple => ("SimplePrefix", None),
            KeyFormat::DeliveryTime => ("PartitionedPrefix", Some("DeliveryTime")),
            KeyFormat::EventTime => ("PartitionedPrefix", Some("EventTime")),
        };
        xml.open("TargetObjectKeyFormat");
        xml.open(name);
        xml.optional_text("PartitionDateSource", source);
        xml.close(name);
        xml.close("TargetObjectKeyFormat");
    }
    if let Some(seconds) = logging.roll_seconds {
        xml.value("ObjectRollTime", &seconds);
    }
    let kind = logging.is_journal.then_some("Journal");
    xml.optional_text("LoggingType", kind.or(shows_defaults.then_some("Standard")));
    if shows_defaults || logging.batch_size > 0 {
        xml.value("RecordsBatchSize", &logging.batch_size);
    }
    let mut rules = vec![
        ("prefix", &logging.key_prefix),
        ("suffix", &logging.key_suffix),
    ];
    rules.retain(|(_, value)| !value.is_empty());
    if !rules.is_empty() {
        xml.open("Filter");
        xml.open("S3Key");
        for (name, value) in rules {
            xml.group("FilterRule", &[("Name", name), ("Value", value)]);
        }
        xml.close("S3Key");
        xml.close("Filter");
    }
}

fn write_grants(xml: &mut XmlWriter, grants: &[NamedGrant]) {
    xml.open("TargetGrants");
    for grant in grants {
        let (kind, name, value) = match &grant.grantee {
            NamedGrantee::Id(id) => ("CanonicalUser", "ID", id),
            NamedGrantee::Email(address) => ("AmazonCustomerByEmail", "EmailAddress", address),
            NamedGrantee::Uri(uri) => ("Group", "URI", uri),
        };
        xml.open("Grant");
        xml.open_of_type("Grantee", kind);
        xml.text(name, value);
        xml.close("Grantee");
        xml.text("Permission", grant.permission.as_str());
        xml.close("Grant");
    }
    xml.close("TargetGrants");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(elements: &str) -> Result<Option<Logging>, S3Error> {
        let enabled = format!(
            "<LoggingEnabled><TargetBucket>t:logs</TargetBucket>{elements}</LoggingEnabled>"
        );
        parse_logging(format!("<BucketLoggingStatus>{enabled}</BucketLoggingStatus>").as_bytes())
    }

    fn filter(names: &[&str]) -> String {
        let rule = |name| format!("<FilterRule><Name>{name}</Name><Value>v</Value></FilterRule>");
        let rules: Vec<_> = names.iter().map(rule).collect();
        format!("<Filter><S3Key>{}</S3Key></Filter>", rules.concat())
    }

    #[test]
    fn all_elements_are_written_as_they_were_read() {
        let elements = format!(
            "<TargetPrefix>a&amp;b </TargetPrefix><TargetObjectKeyFormat><PartitionedPrefix>\
             <PartitionDateSource>EventTime</PartitionDateSource></PartitionedPrefix></TargetObjectKeyFormat>\
             <ObjectRollTime>7</ObjectRollTime><LoggingType>Journal</LoggingType>\
             <RecordsBatchSize>3</RecordsBatchSize>{}",
            filter(&["prefix", "suffix"])
        );
        let logging = parse(&elements).unwrap();
        assert!(write_logging(logging.as_ref(), Dialect::Aws).contains(&elements));
        for logging in [logging, parse("").unwrap(), None] {
            let written = write_logging(logging.as_ref(), Dialect::Aws);
            assert_eq!(parse_logging(written.as_bytes()), Ok(logging));
        }
    }

    #[test]
    fn invalid_documents_are_rejected() {
        let long = format!("<TargetPrefix>{}</TargetPrefix>", "a".repeat(513));
        for (bad, code) in [
            ("<X/>", Code::MalformedXML),
            ("<TargetObjectKeyFormat/>", Code::MalformedXML),
            ("<ObjectRollTime>0</ObjectRollTime>", Code::MalformedXML),
            ("<LoggingType>All</LoggingType>", Code::MalformedXML),
            (&long, Code::InvalidArgument),
            (&filter(&["prefix", "Prefix"]), Code::InvalidArgument),
            (&filter(&["regex"]), Code::NotImplemented),
        ] {
            assert_eq!(parse(bad).unwrap_err().code(), code, "{bad}");
        }
        for (bad, code) in [
            ("", Code::MissingRequestBodyError),
            ("<Other/>", Code::MalformedXML),
            (
                "<BucketLoggingStatus><X/></BucketLoggingStatus>",
                Code::MalformedXML,
            ),
        ] {
            assert_eq!(
                parse_logging(bad.as_bytes()).unwrap_err().code(),
                code,
                "{bad}"
            );
        }
    }
}
