//! Attributes of topics.

use cairn_identity::{IdentityService, PushEndpoint, Topic};
use cairn_policy::policy::Attachment;
use cairn_s3::xml::writer::XmlWriter;
use http::Uri;

use super::{Result, invalid};
use crate::document;
use crate::query::{Alphabet, Rule};

/// Maximum number of attributes in a call.
pub(super) const COUNT_MAX: usize = 20;

const POLICY: Rule = Rule::new(1, 30 * 1024, Alphabet::Latin1);
const TEXT: Rule = Rule::new(0, 1_024, Alphabet::Printable);
const URL: Rule = Rule::new(1, 2_048, Alphabet::Graphic);

/// Validated attributes of a call.
pub(super) struct Attributes(Vec<Attribute>);

enum Attribute {
    DisplayName(String),
    Endpoint(Option<PushEndpoint>),
    OpaqueData(String),
    Policy(String),
}

impl Attributes {
    /// Validates names and values, and seals the endpoint. An empty value removes an attribute.
    pub(super) async fn read(identities: &IdentityService, pairs: &[(&str, &str)]) -> Result<Self> {
        let mut attributes = Vec::new();
        for &(name, value) in pairs {
            attributes.push(match (name, value) {
                ("DisplayName", _) => Attribute::DisplayName(TEXT.check(name, value)?.to_owned()),
                ("OpaqueData", _) => Attribute::OpaqueData(TEXT.check(name, value)?.to_owned()),
                ("Policy", "") => Attribute::Policy(String::new()),
                ("Policy", _) => {
                    let (_, text) = document::parse(POLICY.check(name, value)?, Attachment::Topic)?;
                    Attribute::Policy(text)
                }
                ("push-endpoint", "") => Attribute::Endpoint(None),
                ("push-endpoint", _) => {
                    let server = server_of(URL.check(name, value)?)
                        .ok_or_else(|| invalid("push-endpoint must be an HTTP or HTTPS URL"))?;
                    Attribute::Endpoint(Some(identities.seal_endpoint(server, value).await?))
                }
                // Events are always stored before they are sent, and certificates always verified.
                ("persistent", "true" | "false") | ("verify-ssl", "true") => continue,
                _ => {
                    return Err(invalid(&format!(
                        "the attribute {name:.64} or its value is not supported"
                    )));
                }
            });
        }
        Ok(Self(attributes))
    }

    pub(super) fn applied_to(&self, mut topic: Topic) -> Topic {
        for attribute in &self.0 {
            match attribute {
                Attribute::DisplayName(text) => topic.display_name.clone_from(text),
                Attribute::Endpoint(endpoint) => topic.endpoint.clone_from(endpoint),
                Attribute::OpaqueData(text) => topic.opaque_data.clone_from(text),
                Attribute::Policy(text) => topic.policy.clone_from(text),
            }
        }
        topic
    }
}

/// Writes the result of `GetTopicAttributes`.
pub(super) fn write(xml: &mut XmlWriter, topic: &Topic) {
    let server = topic
        .endpoint
        .as_ref()
        .map_or("", |endpoint| &endpoint.server);
    xml.open("Attributes");
    for (name, value) in [
        ("TopicArn", topic.arn().as_str()),
        ("Name", &topic.entity.name),
        ("Owner", &topic.entity.account),
        ("DisplayName", &topic.display_name),
        ("OpaqueData", &topic.opaque_data),
        ("Policy", &topic.policy),
        ("push-endpoint", server),
    ] {
        xml.open("entry");
        xml.text("key", name);
        xml.text("value", value);
        xml.close("entry");
    }
    xml.close("Attributes");
}

/// Returns the scheme, host and port of a valid HTTP or HTTPS URL.
fn server_of(url: &str) -> Option<String> {
    let uri: Uri = url.parse().ok()?;
    let scheme = uri.scheme_str()?;
    let host = uri.host()?;
    let server = uri.authority()?.as_str().rsplit('@').next()?;
    let has_valid_port = server == host || uri.port_u16().is_some_and(|port| port != 0);
    (matches!(scheme, "http" | "https") && !host.is_empty() && has_valid_port)
        .then(|| format!("{scheme}://{server}"))
}
