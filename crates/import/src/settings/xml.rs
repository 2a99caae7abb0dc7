//! Parts of the source's XML documents, and the reasons why this cluster rejects them.

use cairn_s3::error::{ErrorContext, ErrorFormat, S3Error};
use cairn_s3::xml::Element;
use cairn_s3::xml::writer::XmlWriter;
use http::{HeaderMap, Method};

/// Returns an element as text, with only the descendants for which `is_kept` holds.
pub(super) fn filtered(element: &Element, is_kept: &dyn Fn(&Element) -> bool) -> String {
    let mut xml = XmlWriter::fragment();
    write(&mut xml, element, is_kept);
    xml.finish()
}

fn write(xml: &mut XmlWriter, element: &Element, is_kept: &dyn Fn(&Element) -> bool) {
    xml.open(element.name());
    xml.characters(element.text());
    for child in element.elements().iter().filter(|child| is_kept(child)) {
        write(xml, child, is_kept);
    }
    xml.close(element.name());
}

/// Returns the most specific explanation that an error has.
pub(super) fn explain(error: &S3Error) -> String {
    let context = ErrorContext {
        format: &ErrorFormat::Control,
        request_id: "",
        host_id: "",
    };
    let response = error.to_response(&Method::PUT, context);
    // All errors of this code have the same message.
    let hint =
        hint(response.headers()).filter(|_| error.code() == cairn_s3::code::Code::MalformedXML);
    hint.unwrap_or(error.message())
        .trim_end_matches('.')
        .to_owned()
}

/// Returns the hint in an error response of this cluster.
pub(super) fn hint(headers: &HeaderMap) -> Option<&str> {
    headers.get("x-cairn-hint")?.to_str().ok()
}
