//! Policy documents in requests and responses.

use cairn_policy::policy::{self, Attachment, Policy};
use cairn_s3::xml::writer::XmlWriter;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::query::{ErrorCode, QueryError};

/// All characters except the unreserved ones of RFC 3986. Clients disagree on the meaning of a bare `+`.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// Validates a document. Returns the policy, and its text without white space.
pub(crate) fn parse(
    text: &str,
    attachment: Attachment<'_>,
) -> Result<(Policy, String), QueryError> {
    let policy = Policy::parse(text.as_bytes(), attachment)
        .map_err(|error| QueryError::new(ErrorCode::MalformedPolicyDocument, error.to_string()))?;
    Ok((policy, policy::compact(text)))
}

/// Writes the element `name` with a percent-encoded document.
pub(crate) fn write(xml: &mut XmlWriter, name: &str, document: &str) {
    xml.value(name, &utf8_percent_encode(document, ENCODED));
}
