//! Metadata and tags of listed objects: MinIO's extension `metadata=true`, with which `mc find` filters.
//!
//! Source: `generateListObjectsV2Response` in MinIO's `cmd/api-response.go`.

use cairn_types::object::ObjectHeaders;
use cairn_types::tag::Tags;

use super::object::DEFAULT_TYPE;
use crate::uri::encode_query;
use crate::xml::writer::XmlWriter;

/// Metadata and tags of a listed version, as far as the caller may read them.
#[derive(Debug, Clone, Default)]
pub struct ListedMetadata {
    /// Stored headers; `None` if they are not shown.
    pub headers: Option<ObjectHeaders>,
    /// Tags; empty if they are not shown.
    pub tags: Tags,
}

/// Writes `UserMetadata` and `UserTags`, unless they would be empty.
pub(super) fn write_metadata(xml: &mut XmlWriter, listed: Option<&ListedMetadata>) {
    let Some(listed) = listed else { return };
    if let Some(headers) = &listed.headers {
        xml.open("UserMetadata");
        write_headers(xml, headers);
        xml.close("UserMetadata");
    }
    if !listed.tags.is_empty() {
        xml.text("UserTags", &encode_query(listed.tags.iter()));
    }
}

fn write_headers(xml: &mut XmlWriter, headers: &ObjectHeaders) {
    let content_type = headers.content_type.as_deref().unwrap_or(DEFAULT_TYPE);
    write_header(xml, "content-type", content_type);
    for (name, value) in [
        ("content-encoding", &headers.content_encoding),
        ("content-language", &headers.content_language),
        ("content-disposition", &headers.content_disposition),
        ("cache-control", &headers.cache_control),
        ("expires", &headers.expires),
    ] {
        if let Some(value) = value {
            write_header(xml, name, value);
        }
    }
    for (name, value) in &headers.user {
        write_header(xml, &capitalized(&format!("x-amz-meta-{name}")), value);
    }
}

/// Writes a header as an element of its name. Leaves out one that XML cannot express, which would spoil the whole page.
fn write_header(xml: &mut XmlWriter, name: &str, value: &str) {
    let fits_name = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    let fits_text = |letter: char| matches!(letter, '\t' | ' '..='\u{fffd}' | '\u{10000}'..);
    if name.chars().all(fits_name) && value.chars().all(fits_text) {
        xml.text(name, value);
    }
}

/// Returns a name as Go spells headers, which `mc` compares exactly.
fn capitalized(name: &str) -> String {
    let mut spelled = String::with_capacity(name.len());
    for letter in name.chars() {
        let starts_word = spelled.is_empty() || spelled.ends_with('-');
        spelled.push(if starts_word {
            letter.to_ascii_uppercase()
        } else {
            letter
        });
    }
    spelled
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_are_spelled_as_in_minio_and_cannot_spoil_the_document() {
        let pair = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
        let user = [("my-note", "<\u{e9}>"), ("a&b", "1"), ("bell", "\u{7}")];
        let listed = ListedMetadata {
            headers: Some(ObjectHeaders {
                user: user.map(pair).into(),
                ..ObjectHeaders::default()
            }),
            tags: Tags::of_object([("a b", "1+1"), ("c", "")].map(pair).into()).unwrap(),
        };
        let mut xml = XmlWriter::fragment();
        write_metadata(&mut xml, Some(&listed));
        write_metadata(&mut xml, Some(&ListedMetadata::default()));
        assert_eq!(
            xml.finish(),
            "<UserMetadata><content-type>binary/octet-stream</content-type>\
             <X-Amz-Meta-My-Note>&lt;\u{e9}&gt;</X-Amz-Meta-My-Note></UserMetadata>\
             <UserTags>a%20b=1%2B1&amp;c=</UserTags>"
        );
    }
}
