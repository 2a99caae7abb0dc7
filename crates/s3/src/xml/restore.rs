//! `RestoreRequest` documents.

use crate::code::Code;
use crate::error::S3Error;
use crate::xml::reader::{Element, invalid_text};

/// Maximum number of elements. It leaves room for a SELECT request, so that this gets its own error.
const ELEMENT_LIMIT: usize = 256;

/// Elements of the requests that run a query on an archived object.
const SELECT_ELEMENTS: [&str; 3] = ["Type", "SelectParameters", "OutputLocation"];

/// Longest lifetime of a temporary copy: 100 years.
const DAYS_MAX: u32 = 36_500;

/// Parses the request and returns the lifetime of the temporary copy in days. The retrieval tier is checked,
/// but has no effect: each restore starts at once.
///
/// # Errors
/// `MissingRequestBodyError`, `MalformedXML`, `InvalidArgument` for days out of range, `NotImplemented` for a
/// SELECT request.
pub fn parse_restore(document: &[u8]) -> Result<u32, S3Error> {
    let root = Element::parse_body(document, "RestoreRequest", ELEMENT_LIMIT)?;
    for name in SELECT_ELEMENTS {
        if root.optional_child(name)?.is_some() {
            let message = format!("Restore requests with {name} are not implemented");
            return Err(S3Error::with_message(Code::NotImplemented, message));
        }
    }
    root.children(&["Days", "Description", "GlacierJobParameters", "Tier"])?;
    check_tier(&root)?;
    if let Some(parameters) = root.optional_child("GlacierJobParameters")? {
        parameters.children(&["Tier"])?;
        check_tier(parameters)?;
    }
    let text = root.optional("Days")?.map_or("", str::trim);
    let Ok(days) = text.parse::<i64>() else {
        return Err(invalid_text("Days", text, "an integer"));
    };
    if let Ok(days @ 1..=DAYS_MAX) = u32::try_from(days) {
        return Ok(days);
    }
    let message = format!("Days must be between 1 and {DAYS_MAX}");
    Err(S3Error::invalid_argument("Days", text, message))
}

fn check_tier(parent: &Element) -> Result<(), S3Error> {
    match parent.optional("Tier")?.map(str::trim) {
        None | Some("Standard" | "Bulk" | "Expedited") => Ok(()),
        Some(other) => Err(invalid_text("Tier", other, "Standard, Bulk or Expedited")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_needs_days_in_range_and_a_known_tier() {
        let job = "<Days>2</Days><GlacierJobParameters><Tier>Bulk</Tier></GlacierJobParameters>";
        for (content, expected) in [
            ("<Days> 1 </Days>", Ok(1)),
            (job, Ok(2)),
            ("<Days>0</Days>", Err(Code::InvalidArgument)),
            ("<Days>-1</Days>", Err(Code::InvalidArgument)),
            ("<Days>36501</Days>", Err(Code::InvalidArgument)),
            ("", Err(Code::MalformedXML)),
            ("<Days>1</Days><Tier>Fast</Tier>", Err(Code::MalformedXML)),
            ("<Type>SELECT</Type>", Err(Code::NotImplemented)),
        ] {
            let document = format!("<RestoreRequest>{content}</RestoreRequest>");
            let parsed = parse_restore(document.as_bytes());
            assert_eq!(parsed.map_err(|error| error.code()), expected, "{content}");
        }
    }
}
