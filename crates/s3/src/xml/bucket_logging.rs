//! `BucketLoggingStatus` document. Cairn does not support access logs, so it only accepts and returns
//! documents in which logging is off.

use crate::code::Code;
use crate::error::S3Error;
use crate::xml::reader::Element;
use crate::xml::writer::XmlWriter;

/// Maximum number of elements, enough to recognize a request to enable logging.
const ELEMENT_LIMIT: usize = 1024;

/// Accepts a document that turns logging off.
///
/// # Errors
/// `MissingRequestBodyError`, `MalformedXML`, `NotImplemented` for a document that enables logging.
pub fn parse_no_logging(document: &[u8]) -> Result<(), S3Error> {
    if document.is_empty() {
        return Err(Code::MissingRequestBodyError.into());
    }
    let root = Element::parse(document, "BucketLoggingStatus", ELEMENT_LIMIT)?;
    let children = root.children(&["LoggingEnabled"])?;
    if children.is_empty() {
        return Ok(());
    }
    Err(S3Error::with_message(
        Code::NotImplemented,
        "The element LoggingEnabled is not implemented",
    ))
}

/// Returns the document of a bucket without logging.
pub fn write_no_logging() -> String {
    let mut xml = XmlWriter::document();
    xml.open_root("BucketLoggingStatus");
    xml.close("BucketLoggingStatus");
    xml.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_disabled_logging_is_accepted() {
        assert_eq!(parse_no_logging(write_no_logging().as_bytes()), Ok(()));
        for (bad, code) in [
            ("", Code::MissingRequestBodyError),
            ("<Other/>", Code::MalformedXML),
            (
                "<BucketLoggingStatus><X/></BucketLoggingStatus>",
                Code::MalformedXML,
            ),
            (
                "<BucketLoggingStatus><LoggingEnabled><TargetBucket>b</TargetBucket></LoggingEnabled></BucketLoggingStatus>",
                Code::NotImplemented,
            ),
        ] {
            let error = parse_no_logging(bad.as_bytes()).unwrap_err();
            assert_eq!(error.code(), code, "{bad}");
        }
    }
}
