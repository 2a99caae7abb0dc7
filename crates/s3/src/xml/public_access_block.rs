//! `PublicAccessBlockConfiguration`.

use cairn_policy::public_access::PublicAccessBlock;

use crate::error::S3Error;
use crate::xml::reader::{Element, Malformed};
use crate::xml::writer::XmlWriter;

/// Maximum number of elements. A valid document has at most five: the root and its four settings.
const ELEMENT_LIMIT: usize = 6;

const ROOT: &str = "PublicAccessBlockConfiguration";
const ACLS: &str = "BlockPublicAcls";
const IGNORE: &str = "IgnorePublicAcls";
const POLICY: &str = "BlockPublicPolicy";
const RESTRICT: &str = "RestrictPublicBuckets";

/// Parses the four settings. A missing setting is off.
///
/// # Errors
/// `MissingRequestBodyError`, `MalformedXML`.
pub fn parse_public_access_block(document: &[u8]) -> Result<PublicAccessBlock, S3Error> {
    read_block(&Element::parse_body(document, ROOT, ELEMENT_LIMIT)?)
}

/// Like `parse_public_access_block`, for the body of `PutPublicAccessBlock`.
///
/// # Errors
/// Also `InvalidRequest` for a document without any setting, which would turn all four off.
pub fn parse_requested_block(document: &[u8]) -> Result<PublicAccessBlock, S3Error> {
    let root = Element::parse_body(document, ROOT, ELEMENT_LIMIT)?;
    if root.elements().is_empty() {
        return Err(S3Error::invalid_request(
            "Must specify at least one configuration.",
        ));
    }
    read_block(&root)
}

fn read_block(root: &Element) -> Result<PublicAccessBlock, S3Error> {
    root.children(&[ACLS, IGNORE, POLICY, RESTRICT])?;
    let switch = |name| match root.optional(name)?.map(str::trim) {
        None => Ok(false),
        Some(text) if text.eq_ignore_ascii_case("true") => Ok(true),
        Some(text) if text.eq_ignore_ascii_case("false") => Ok(false),
        Some(_) => Err(Malformed),
    };
    Ok(PublicAccessBlock {
        block_public_acls: switch(ACLS)?,
        ignore_public_acls: switch(IGNORE)?,
        block_public_policy: switch(POLICY)?,
        restrict_public_buckets: switch(RESTRICT)?,
    })
}

/// Returns the `PublicAccessBlockConfiguration` document.
pub fn write_public_access_block(block: PublicAccessBlock) -> String {
    let mut xml = XmlWriter::with_root(ROOT);
    xml.value(ACLS, &block.block_public_acls);
    xml.value(IGNORE, &block.ignore_public_acls);
    xml.value(POLICY, &block.block_public_policy);
    xml.value(RESTRICT, &block.restrict_public_buckets);
    xml.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::code::Code;

    #[test]
    fn all_combinations_can_be_written_and_parsed() {
        for bits in 0..16 {
            let block = PublicAccessBlock {
                block_public_acls: bits & 1 != 0,
                ignore_public_acls: bits & 2 != 0,
                block_public_policy: bits & 4 != 0,
                restrict_public_buckets: bits & 8 != 0,
            };
            let text = write_public_access_block(block);
            assert_eq!(parse_public_access_block(text.as_bytes()), Ok(block));
        }
    }

    #[test]
    fn missing_settings_are_off_and_invalid_values_are_rejected() {
        let parse = |inner: &str| {
            let root = "PublicAccessBlockConfiguration";
            parse_public_access_block(format!("<{root}>{inner}</{root}>").as_bytes())
                .map_err(|error| error.code())
        };
        assert_eq!(parse(""), Ok(PublicAccessBlock::default()));
        let one = parse("<BlockPublicPolicy>TRUE</BlockPublicPolicy>").unwrap();
        assert!(one.block_public_policy && !one.block_public_acls);
        for bad in [
            "<BlockPublicPolicy>1</BlockPublicPolicy>",
            "<BlockPublicPolicy/>",
            "<Other>true</Other>",
            "<BlockPublicPolicy>true</BlockPublicPolicy><BlockPublicPolicy>true</BlockPublicPolicy>",
        ] {
            assert_eq!(parse(bad), Err(Code::MalformedXML), "{bad}");
        }
        let empty = parse_public_access_block(b"").unwrap_err();
        assert_eq!(empty.code(), Code::MissingRequestBodyError);
    }
}
