//! `VersioningConfiguration`.

use cairn_types::version::Versioning;

use crate::code::Code;
use crate::error::S3Error;
use crate::xml::reader::{Element, invalid_text};

/// Maximum number of elements. A valid document has at most three: the root, `Status` and `MfaDelete`.
const ELEMENT_LIMIT: usize = 4;

/// Parses the new versioning status of a bucket. Also returns whether the document has `MfaDelete`.
///
/// # Errors
/// `MissingRequestBodyError`, `MalformedXML`, `IllegalVersioningConfigurationException` without a `Status`,
/// `NotImplemented` for MFA delete.
pub fn parse_versioning(document: &[u8]) -> Result<(Versioning, bool), S3Error> {
    let root = Element::parse_body(document, "VersioningConfiguration", ELEMENT_LIMIT)?;
    root.children(&["Status", "MfaDelete"])?;
    let mfa_delete = root.optional("MfaDelete")?;
    match mfa_delete.map(str::trim) {
        None | Some("Disabled") => {}
        Some("Enabled") => {
            return Err(S3Error::with_message(
                Code::NotImplemented,
                "The element MfaDelete is not implemented",
            ));
        }
        Some(other) => return Err(invalid_text("MfaDelete", other, "Disabled")),
    }
    match root.optional("Status")?.map(str::trim) {
        Some("Enabled") => Ok((Versioning::Enabled, mfa_delete.is_some())),
        Some("Suspended") => Ok((Versioning::Suspended, mfa_delete.is_some())),
        Some(other) => Err(invalid_text("Status", other, "Enabled or Suspended")),
        None => Err(S3Error::with_message(
            Code::IllegalVersioningConfigurationException,
            "The Versioning element must be specified",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_is_parsed_and_other_settings_are_rejected() {
        let parse = |inner: &str| {
            let document = format!("<VersioningConfiguration>{inner}</VersioningConfiguration>");
            parse_versioning(document.as_bytes())
                .map(|(status, _)| status)
                .map_err(|error| error.code())
        };
        let enabled = "<Status>Enabled</Status>";
        assert_eq!(parse(enabled), Ok(Versioning::Enabled));
        let mfa = "<MfaDelete>Disabled</MfaDelete><Status> Suspended </Status>";
        assert_eq!(parse(mfa), Ok(Versioning::Suspended));
        for (inner, code) in [
            ("", Code::IllegalVersioningConfigurationException),
            (
                "<MfaDelete>Disabled</MfaDelete>",
                Code::IllegalVersioningConfigurationException,
            ),
            ("<Status>enabled</Status>", Code::MalformedXML),
            ("<Status/>", Code::MalformedXML),
            ("<Other/>", Code::MalformedXML),
            (&enabled.repeat(2), Code::MalformedXML),
            (
                "<Status>Enabled</Status><MfaDelete>Enabled</MfaDelete>",
                Code::NotImplemented,
            ),
            (
                "<Status>Enabled</Status><MfaDelete>1</MfaDelete>",
                Code::MalformedXML,
            ),
        ] {
            assert_eq!(parse(inner), Err(code), "{inner}");
        }
        let empty = parse_versioning(b"").map_err(|error| error.code());
        assert_eq!(empty, Err(Code::MissingRequestBodyError));
    }
}
