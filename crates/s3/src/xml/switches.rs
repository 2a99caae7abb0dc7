//! `RequestPaymentConfiguration` and `AccelerateConfiguration` documents, which have a single value each.

use crate::error::S3Error;
use crate::xml::reader::{Element, invalid_text};
use crate::xml::writer::XmlWriter;

/// Maximum number of elements. A valid document has two: the root and its value.
const ELEMENT_LIMIT: usize = 3;

/// Account that pays for requests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Payer {
    /// Owner of the bucket, which is the default.
    #[default]
    BucketOwner,
    /// Requester, who must accept the charges in each request.
    Requester,
}

/// Status of transfer acceleration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Acceleration {
    /// Transfer acceleration is on.
    Enabled,
    /// Transfer acceleration was enabled earlier and is now turned off.
    Suspended,
}

impl Payer {
    /// Returns the value in the document.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::BucketOwner => "BucketOwner",
            Self::Requester => "Requester",
        }
    }
}

impl Acceleration {
    /// Returns the value in the document.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Enabled => "Enabled",
            Self::Suspended => "Suspended",
        }
    }
}

/// Parses `RequestPaymentConfiguration`.
///
/// # Errors
/// `MissingRequestBodyError`, `MalformedXML`.
pub fn parse_request_payment(document: &[u8]) -> Result<Payer, S3Error> {
    let name = only_text(document, "RequestPaymentConfiguration", "Payer")?;
    let payers = [Payer::BucketOwner, Payer::Requester];
    let payer = payers.into_iter().find(|payer| payer.as_str() == name);
    payer.ok_or_else(|| invalid_text("Payer", &name, "BucketOwner or Requester"))
}

/// Returns the `RequestPaymentConfiguration` document.
pub fn write_request_payment(payer: Payer) -> String {
    let mut xml = XmlWriter::with_root("RequestPaymentConfiguration");
    xml.text("Payer", payer.as_str());
    xml.finish()
}

/// Parses `AccelerateConfiguration`.
///
/// # Errors
/// `MissingRequestBodyError`, `MalformedXML`.
pub fn parse_accelerate(document: &[u8]) -> Result<Acceleration, S3Error> {
    let name = only_text(document, "AccelerateConfiguration", "Status")?;
    let states = [Acceleration::Enabled, Acceleration::Suspended];
    let state = states.into_iter().find(|state| state.as_str() == name);
    state.ok_or_else(|| invalid_text("Status", &name, "Enabled or Suspended"))
}

/// Returns the `AccelerateConfiguration` document. If acceleration was never configured (`None`), the
/// document has no status.
pub fn write_accelerate(acceleration: Option<Acceleration>) -> String {
    let mut xml = XmlWriter::with_root("AccelerateConfiguration");
    xml.optional_text("Status", acceleration.map(Acceleration::as_str));
    xml.finish()
}

fn only_text(document: &[u8], root: &str, element: &str) -> Result<String, S3Error> {
    let root = Element::parse_body(document, root, ELEMENT_LIMIT)?;
    root.children(&[element])?;
    Ok(root.required(element)?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::code::Code;

    #[test]
    fn written_values_can_be_parsed() {
        for payer in [Payer::BucketOwner, Payer::Requester] {
            let text = write_request_payment(payer);
            assert_eq!(parse_request_payment(text.as_bytes()), Ok(payer));
        }
        for state in [Acceleration::Enabled, Acceleration::Suspended] {
            let text = write_accelerate(Some(state));
            assert_eq!(parse_accelerate(text.as_bytes()), Ok(state));
        }
        let never = write_accelerate(None);
        assert!(
            never.ends_with("2006-03-01/\"></AccelerateConfiguration>"),
            "{never}"
        );
    }

    #[test]
    fn other_values_are_rejected() {
        for bad in [
            "",
            "<Payer>requester</Payer>",
            "<Payer/>",
            "<Other>Requester</Other>",
        ] {
            let text = format!("<RequestPaymentConfiguration>{bad}</RequestPaymentConfiguration>");
            let error = parse_request_payment(text.as_bytes()).unwrap_err();
            assert_eq!(error.code(), Code::MalformedXML, "{bad}");
        }
        for bad in [
            "",
            "<Status>Disabled</Status>",
            "<Status>Enabled</Status><Status>Enabled</Status>",
        ] {
            let text = format!("<AccelerateConfiguration>{bad}</AccelerateConfiguration>");
            let error = parse_accelerate(text.as_bytes()).unwrap_err();
            assert_eq!(error.code(), Code::MalformedXML, "{bad}");
        }
        let empty = parse_accelerate(b"").unwrap_err();
        assert_eq!(empty.code(), Code::MissingRequestBodyError);
    }
}
