//! Policy documents in requests and responses.

use cairn_policy::policy::{self, Attachment, Policy};
use cairn_s3::xml::writer::XmlWriter;

use crate::query::{ErrorCode, QueryError};

/// Validates a document. Returns the policy, and its text without white space.
pub(crate) fn parse(
    text: &str,
    attachment: Attachment<'_>,
) -> Result<(Policy, String), QueryError> {
    let policy = Policy::parse(text.as_bytes(), attachment)
        .map_err(|error| QueryError::new(ErrorCode::MalformedPolicyDocument, error.to_string()))?;
    Ok((policy, policy::compact(text)))
}

/// Writes the element `name` with a percent-encoded document. Clients disagree on the meaning of a bare `+`.
pub(crate) fn write(xml: &mut XmlWriter, name: &str, document: &str) {
    xml.value(name, &cairn_s3::uri::encode(document));
}
