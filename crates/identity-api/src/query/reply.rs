//! Successful responses.

use bytes::Bytes;
use cairn_s3::xml::writer::XmlWriter;
use http::{HeaderValue, Response, StatusCode, header};

use super::Service;

/// Output of an action: the content of its `Result` element. It has no `Debug`, because it may contain secrets.
pub(crate) struct Reply(Option<String>);

impl Reply {
    /// Reply of an action without output, which has no `Result` element.
    pub(crate) const EMPTY: Self = Self(None);

    /// Creates a reply from the elements that `write` writes.
    pub(crate) fn new(write: impl FnOnce(&mut XmlWriter)) -> Self {
        let mut xml = XmlWriter::fragment();
        write(&mut xml);
        Self(Some(xml.finish()))
    }

    /// Builds the response to the action named `action`.
    pub(crate) fn into_response(
        self,
        service: Service,
        action: &str,
        request_id: &str,
    ) -> Response<Bytes> {
        let result = self
            .0
            .map(|content| format!("<{action}Result>{content}</{action}Result>"));
        let document = format!(
            "<{action}Response xmlns=\"{}\">{}<ResponseMetadata><RequestId>{request_id}</RequestId>\
             </ResponseMetadata></{action}Response>",
            service.namespace(),
            result.unwrap_or_default()
        );
        xml_response(StatusCode::OK, document, request_id)
    }
}

/// Writes the element `name` with one `member` element per item.
pub(crate) fn write_list<T>(
    xml: &mut XmlWriter,
    name: &str,
    items: impl IntoIterator<Item = T>,
    mut write: impl FnMut(&mut XmlWriter, T),
) {
    xml.open(name);
    for item in items {
        xml.open("member");
        write(xml, item);
        xml.close("member");
    }
    xml.close(name);
}

/// Replaces the characters that would make a client's XML parser fail.
pub(super) fn printable(text: &str) -> String {
    text.replace(|character| !is_printable(character), "\u{fffd}")
}

pub(super) fn is_printable(character: char) -> bool {
    !character.is_control() && !matches!(character, '\u{fffe}' | '\u{ffff}')
}

pub(super) fn xml_response(
    status: StatusCode,
    document: String,
    request_id: &str,
) -> Response<Bytes> {
    let mut response = Response::new(Bytes::from(document));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/xml"));
    // Responses contain secret keys, and an action can be called with GET.
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if let Ok(id) = HeaderValue::from_str(request_id) {
        headers.insert("x-amzn-requestid", id);
    }
    response
}
