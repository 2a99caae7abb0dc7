//! `MetricsConfiguration` documents, and the list of them, which is also their stored form.
//!
//! Source: AWS, `PutBucketMetricsConfiguration` and "Creating a metrics configuration".

use cairn_types::name::ObjectKey;

use crate::code::Code;
use crate::error::S3Error;
use crate::xml::reader::{Element, invalid_text, known_children, malformed};
use crate::xml::writer::XmlWriter;

/// Maximum number of configurations of a bucket. It is the length of a page on AWS, so one page lists them all.
pub const CONFIGURATIONS_MAX: usize = 100;

/// Maximum length of an id.
const ID_LEN_MAX: usize = 64;

/// Maximum number of elements in a request, which leaves room for the tags that are refused by name.
const ELEMENT_LIMIT: usize = 64;

/// Maximum number of elements in a list: the root, `IsTruncated`, and four for each configuration.
const LIST_ELEMENT_LIMIT: usize = 2 + 4 * CONFIGURATIONS_MAX;

const ROOT: &str = "MetricsConfiguration";
const LIST_ROOT: &str = "ListMetricsConfigurationsResult";

/// Selection of a bucket's requests that get counters of their own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetricsConfiguration {
    /// Name within the bucket: 1 to 64 letters, digits, `.`, `-` and `_`, so a label needs no escapes.
    pub id: String,
    /// Beginning of the selected keys; `None` selects all requests, also those without a key.
    pub prefix: Option<String>,
}

impl MetricsConfiguration {
    /// Whether the configuration counts a request for `key`, or for the bucket itself.
    pub fn selects(&self, key: Option<&str>) -> bool {
        let prefix = self.prefix.as_deref();
        prefix.is_none_or(|prefix| key.is_some_and(|key| key.starts_with(prefix)))
    }

    fn parse(element: &Element) -> Result<Self, S3Error> {
        known_children(element, &["Id", "Filter"])?;
        let id = element.required("Id")?;
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
        if !(1..=ID_LEN_MAX).contains(&id.len()) || !id.bytes().all(is_allowed) {
            let expected = "1 to 64 letters, digits, periods, dashes and underscores";
            return Err(invalid_text("Id", id, expected));
        }
        let prefix = match element.optional_child("Filter")? {
            Some(filter) => parse_filter(filter)?,
            None => None,
        };
        Ok(Self {
            id: id.to_owned(),
            prefix,
        })
    }

    fn write_children(&self, xml: &mut XmlWriter) {
        xml.text("Id", &self.id);
        if let Some(prefix) = &self.prefix {
            xml.group("Filter", &[("Prefix", prefix)]);
        }
    }
}

/// Parses `MetricsConfiguration`.
///
/// # Errors
/// `MissingRequestBodyError`, `MalformedXML`; `NotImplemented` for a filter by tag or access point.
pub fn parse_metrics(document: &[u8]) -> Result<MetricsConfiguration, S3Error> {
    MetricsConfiguration::parse(&Element::parse_body(document, ROOT, ELEMENT_LIMIT)?)
}

/// Returns the `MetricsConfiguration` document.
pub fn write_metrics(configuration: &MetricsConfiguration) -> String {
    let mut xml = XmlWriter::with_root(ROOT);
    configuration.write_children(&mut xml);
    xml.finish()
}

/// Parses the result of [`write_metrics_list`].
///
/// # Errors
/// `MalformedXML`.
pub fn parse_metrics_list(document: &[u8]) -> Result<Vec<MetricsConfiguration>, S3Error> {
    let list = Element::parse(document, LIST_ROOT, LIST_ELEMENT_LIMIT)?;
    let elements = list.elements().iter();
    elements
        .filter(|element| element.name() == ROOT)
        .map(MetricsConfiguration::parse)
        .collect()
}

/// Returns the `ListMetricsConfigurationsResult` document.
pub fn write_metrics_list(configurations: &[MetricsConfiguration]) -> String {
    let mut xml = XmlWriter::with_root(LIST_ROOT);
    for configuration in configurations {
        xml.open(ROOT);
        configuration.write_children(&mut xml);
        xml.close(ROOT);
    }
    xml.text("IsTruncated", "false");
    xml.finish()
}

/// Returns the prefix of a filter; `None` if the filter is empty.
fn parse_filter(filter: &Element) -> Result<Option<String>, S3Error> {
    if !filter.find_all(&["Tag", "AccessPointArn"]).is_empty() {
        let message = "Metrics can be filtered only by prefix, not by tag or access point";
        return Err(S3Error::with_message(Code::NotImplemented, message));
    }
    if known_children(filter, &["Prefix", "And"])?.len() > 1 {
        return Err(malformed("Filter can contain only one element"));
    }
    let parent = filter.optional_child("And")?.unwrap_or(filter);
    known_children(parent, &["Prefix"])?;
    let prefix = parent.optional("Prefix")?.unwrap_or_default();
    if prefix.len() > ObjectKey::MAX_LEN {
        return Err(malformed("Prefix is longer than any key"));
    }
    Ok((!prefix.is_empty()).then(|| prefix.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(children: &str) -> Result<MetricsConfiguration, S3Error> {
        parse_metrics(format!("<{ROOT}>{children}</{ROOT}>").as_bytes())
    }

    #[test]
    fn filter_is_a_prefix_or_nothing() {
        for (filter, expected) in [
            ("", None),
            ("<Filter/>", None),
            ("<Filter><Prefix/></Filter>", None),
            ("<Filter><Prefix> a&amp;</Prefix></Filter>", Some(" a&")),
            ("<Filter><And><Prefix>a</Prefix></And></Filter>", Some("a")),
        ] {
            let parsed = parse(&format!("<Id>a.B-1_</Id>{filter}")).unwrap();
            assert_eq!(parsed.prefix.as_deref(), expected, "{filter}");
            assert_eq!(parsed.selects(None), expected.is_none(), "{filter}");
            let full = vec![parsed; CONFIGURATIONS_MAX];
            let list = write_metrics_list(&full);
            assert_eq!(parse_metrics_list(list.as_bytes()).unwrap(), full);
        }
    }

    #[test]
    fn configuration_that_would_count_other_requests_is_refused() {
        let tag = "<Tag><Key>a</Key><Value>b</Value></Tag>";
        for (filter, code) in [
            (tag, Code::NotImplemented),
            (&format!("<And><Prefix/>{tag}</And>"), Code::NotImplemented),
            ("<AccessPointArn>a</AccessPointArn>", Code::NotImplemented),
            ("<Prefx>a</Prefx>", Code::MalformedXML),
            ("<Prefix>a</Prefix><And/>", Code::MalformedXML),
            ("<And><And/></And>", Code::MalformedXML),
            (
                &format!("<Prefix>{}</Prefix>", "a".repeat(1025)),
                Code::MalformedXML,
            ),
        ] {
            let error = parse(&format!("<Id>a</Id><Filter>{filter}</Filter>")).unwrap_err();
            assert_eq!(error.code(), code, "{filter}");
        }
    }

    #[test]
    fn id_cannot_break_out_of_a_label() {
        for id in ["", "a\"b", "a\\", "a\nb", "a/b", &"a".repeat(65)] {
            let error = parse(&format!("<Id>{id}</Id>")).unwrap_err();
            assert_eq!(error.code(), Code::MalformedXML, "{id}");
        }
    }
}
