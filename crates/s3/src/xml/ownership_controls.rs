//! `OwnershipControls`.

use cairn_policy::ownership::Ownership;

use crate::error::S3Error;
use crate::xml::reader::{Element, invalid_text};
use crate::xml::writer::XmlWriter;

/// Maximum number of elements. A valid document has three: the root, its rule and its setting.
const ELEMENT_LIMIT: usize = 4;

/// Parses the only rule of a document.
///
/// # Errors
/// `MissingRequestBodyError`, `MalformedXML`.
pub fn parse_ownership_controls(document: &[u8]) -> Result<Ownership, S3Error> {
    let root = Element::parse_body(document, "OwnershipControls", ELEMENT_LIMIT)?;
    root.children(&["Rule"])?;
    let rule = root.required_child("Rule")?;
    rule.children(&["ObjectOwnership"])?;
    let name = rule.required("ObjectOwnership")?.trim();
    let expected = "BucketOwnerEnforced, BucketOwnerPreferred or ObjectWriter";
    Ownership::parse(name).ok_or_else(|| invalid_text("ObjectOwnership", name, expected))
}

/// Returns the `OwnershipControls` document.
pub fn write_ownership_controls(ownership: Ownership) -> String {
    let mut xml = XmlWriter::with_root("OwnershipControls");
    xml.group("Rule", &[("ObjectOwnership", ownership.as_str())]);
    xml.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::code::Code;

    #[test]
    fn written_settings_can_be_parsed() {
        for ownership in Ownership::ALL {
            let text = write_ownership_controls(ownership);
            assert_eq!(parse_ownership_controls(text.as_bytes()), Ok(ownership));
        }
    }

    #[test]
    fn document_must_have_one_rule_with_a_known_setting() {
        let rule = "<Rule><ObjectOwnership>ObjectWriter</ObjectOwnership></Rule>";
        for bad in [
            "",
            "<Rule/>",
            "<Rule><ObjectOwnership/></Rule>",
            "<Rule><ObjectOwnership>objectwriter</ObjectOwnership></Rule>",
            "<ObjectOwnership>ObjectWriter</ObjectOwnership>",
            &rule.repeat(2),
        ] {
            let document = format!("<OwnershipControls>{bad}</OwnershipControls>");
            let read = parse_ownership_controls(document.as_bytes());
            assert_eq!(read.unwrap_err().code(), Code::MalformedXML, "{bad}");
        }
        let empty = parse_ownership_controls(b"").unwrap_err();
        assert_eq!(empty.code(), Code::MissingRequestBodyError);
    }
}
