//! `WebsiteConfiguration`.

use cairn_types::name::ObjectKey;
use http::StatusCode;
use http::uri::Authority;

use crate::error::S3Error;
use crate::website::{Pages, Redirect, Replacement, RoutingRule, Website};
use crate::xml::reader::{Element, Malformed};
use crate::xml::writer::XmlWriter;

const RULES_MAX: usize = 50;
/// Maximum number of elements. It lets a document with too many rules get its own error.
const ELEMENT_LIMIT: usize = 10_000;

/// Parses the website configuration of a bucket.
///
/// # Errors
/// `MissingRequestBodyError`, `MalformedXML`, `InvalidArgument`, `InvalidRequest`.
pub fn parse_website(document: &[u8]) -> Result<Website, S3Error> {
    let root = Element::parse_body(document, "WebsiteConfiguration", ELEMENT_LIMIT)?;
    let parts = root.children(&[
        "RedirectAllRequestsTo",
        "IndexDocument",
        "ErrorDocument",
        "RoutingRules",
    ])?;
    if let Some(all) = root.optional_child("RedirectAllRequestsTo")? {
        if parts.len() > 1 {
            return Err(S3Error::invalid_argument(
                "RedirectAllRequestsTo",
                "not null",
                "RedirectAllRequestsTo cannot be provided in conjunction with other Routing Rules.",
            ));
        }
        all.children(&["HostName", "Protocol"])?;
        all.required("HostName")?;
        return read_redirect(all).map(Website::RedirectAll);
    }
    let index = read_name(&root, "IndexDocument", "Suffix")?.ok_or_else(|| {
        S3Error::invalid_argument(
            "IndexDocument",
            "null",
            "A value for IndexDocument Suffix must be provided if RedirectAllRequestsTo is empty",
        )
    })?;
    Ok(Website::Pages(Pages {
        index,
        error: read_name(&root, "ErrorDocument", "Key")?,
        rules: root
            .optional_child("RoutingRules")?
            .map(read_rules)
            .transpose()?
            .unwrap_or_default(),
    }))
}

/// Returns the `WebsiteConfiguration` document.
pub fn write_website(website: &Website) -> String {
    let mut xml = XmlWriter::with_root("WebsiteConfiguration");
    match website {
        Website::RedirectAll(redirect) => {
            xml.open("RedirectAllRequestsTo");
            xml.optional_text("HostName", redirect.host.as_deref());
            xml.optional_text("Protocol", redirect.protocol.as_deref());
            xml.close("RedirectAllRequestsTo");
        }
        Website::Pages(pages) => {
            xml.group("IndexDocument", &[("Suffix", &pages.index)]);
            if let Some(key) = &pages.error {
                xml.group("ErrorDocument", &[("Key", key)]);
            }
            if !pages.rules.is_empty() {
                xml.open("RoutingRules");
                for rule in &pages.rules {
                    write_rule(&mut xml, rule);
                }
                xml.close("RoutingRules");
            }
        }
    }
    xml.finish()
}

fn write_rule(
    xml: &mut XmlWriter,
    RoutingRule {
        prefix,
        error,
        redirect,
    }: &RoutingRule,
) {
    xml.open("RoutingRule");
    if prefix.is_some() || error.is_some() {
        xml.open("Condition");
        xml.optional_text("KeyPrefixEquals", prefix.as_deref());
        xml.optional_text(
            "HttpErrorCodeReturnedEquals",
            error.as_ref().map(StatusCode::as_str),
        );
        xml.close("Condition");
    }
    xml.open("Redirect");
    xml.optional_text("Protocol", redirect.protocol.as_deref());
    xml.optional_text("HostName", redirect.host.as_deref());
    xml.optional_text(
        "HttpRedirectCode",
        redirect.status.as_ref().map(StatusCode::as_str),
    );
    match &redirect.key {
        Some(Replacement::Whole(key)) => xml.text("ReplaceKeyWith", key),
        Some(Replacement::Prefix(prefix)) => xml.text("ReplaceKeyPrefixWith", prefix),
        None => {}
    }
    xml.close("Redirect");
    xml.close("RoutingRule");
}

fn read_name(
    root: &Element,
    document: &'static str,
    field: &str,
) -> Result<Option<String>, S3Error> {
    let Some(element) = root.optional_child(document)? else {
        return Ok(None);
    };
    element.children(&[field])?;
    let name = read_text(element, field)?.ok_or(Malformed)?;
    if name.is_empty() || (field == "Suffix" && name.contains('/')) {
        return Err(S3Error::invalid_argument(
            document,
            &name,
            format!("The {document} {field} is not well formed"),
        ));
    }
    Ok(Some(name))
}

fn read_rules(rules: &Element) -> Result<Vec<RoutingRule>, S3Error> {
    let rules = rules.children(&["RoutingRule"])?;
    match rules.len() {
        0 => Err(Malformed.into()),
        1..=RULES_MAX => rules.iter().map(read_rule).collect(),
        count => Err(S3Error::invalid_request(format!(
            "{count} routing rules provided, the number of routing rules in a website configuration is limited to {RULES_MAX}."
        ))),
    }
}

fn read_rule(element: &Element) -> Result<RoutingRule, S3Error> {
    element.children(&["Condition", "Redirect"])?;
    let mut rule = RoutingRule {
        redirect: read_redirect(element.required_child("Redirect")?)?,
        ..RoutingRule::default()
    };
    let Some(condition) = element.optional_child("Condition")? else {
        return Ok(rule);
    };
    if condition
        .children(&["KeyPrefixEquals", "HttpErrorCodeReturnedEquals"])?
        .is_empty()
    {
        return Err(S3Error::invalid_request(
            "Condition cannot be empty. To redirect all requests without a condition, the condition element shouldn't be present.",
        ));
    }
    rule.prefix = read_text(condition, "KeyPrefixEquals")?;
    if let Some(text) = read_text(condition, "HttpErrorCodeReturnedEquals")? {
        rule.error = parse_status(&text).filter(|status| matches!(status.as_u16(), 400..600));
        if rule.error.is_none() {
            return Err(S3Error::invalid_request(format!(
                "The provided HTTP error code ({text}) is not valid. Valid codes are 4XX or 5XX."
            )));
        }
    }
    Ok(rule)
}

fn read_redirect(element: &Element) -> Result<Redirect, S3Error> {
    let fields = element.children(&[
        "Protocol",
        "HostName",
        "HttpRedirectCode",
        "ReplaceKeyWith",
        "ReplaceKeyPrefixWith",
    ])?;
    let whole = read_text(element, "ReplaceKeyWith")?;
    let prefix = read_text(element, "ReplaceKeyPrefixWith")?;
    let has_both = whole.is_some() && prefix.is_some();
    let code = read_text(element, "HttpRedirectCode")?;
    let redirect = Redirect {
        protocol: read_text(element, "Protocol")?,
        host: read_text(element, "HostName")?,
        status: code
            .as_deref()
            .and_then(parse_status)
            .filter(|status| matches!(status.as_u16(), 200 | 301..=305 | 307 | 308)),
        key: whole
            .map(Replacement::Whole)
            .or(prefix.map(Replacement::Prefix)),
    };
    let message = if let (Some(code), None) = (code, redirect.status) {
        &format!(
            "The provided HTTP redirect code ({code}) is not valid. Valid codes are 3XX except 300."
        )
    } else if fields.is_empty() {
        "Redirect cannot be empty."
    } else if has_both {
        "You can only define ReplaceKeyPrefix or ReplaceKey but not both."
    } else if !matches!(redirect.protocol.as_deref(), None | Some("http" | "https")) {
        "Invalid protocol, protocol can be http or https. If not defined the protocol will be selected automatically."
    } else if !redirect.host.as_deref().is_none_or(is_host) {
        "HostName must be a name such as example.com, without a protocol."
    } else if redirect.is_rewrite() && (redirect.key.is_none() || fields.len() > 2) {
        "The code 200 needs ReplaceKeyWith or ReplaceKeyPrefixWith, and allows neither HostName nor Protocol."
    } else if redirect.is_rewrite() && fields.iter().any(|field| field.text().starts_with('/')) {
        "The code 200 needs a key without a leading slash."
    } else {
        return Ok(redirect);
    };
    Err(S3Error::invalid_request(message.to_owned()))
}

/// Accepts a path after the name, as S3 does.
fn is_host(text: &str) -> bool {
    let name = text.split_once('/').map_or(text, |(name, _)| name);
    !name.ends_with(':') && name.parse::<Authority>().is_ok()
}

fn parse_status(text: &str) -> Option<StatusCode> {
    text.trim().parse().ok()
}

fn read_text(parent: &Element, name: &str) -> Result<Option<String>, S3Error> {
    match parent.optional(name)? {
        Some(text) if text.len() > ObjectKey::MAX_LEN => Err(S3Error::invalid_request(format!(
            "{name} can have at most {} bytes.",
            ObjectKey::MAX_LEN
        ))),
        text => Ok(text.map(str::to_owned)),
    }
}
