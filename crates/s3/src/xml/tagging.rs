//! XML documents for object and bucket tags: `Tagging` and its counterparts in the S3 Control API.

use cairn_types::tag::Tags;

use crate::error::S3Error;
use crate::xml::reader::{Element, Malformed};
use crate::xml::writer::XmlWriter;

/// Maximum number of tags that the parser accepts. It is above S3's limits, so that a request with too many
/// tags gets a tag error instead of `MalformedXML`.
const TAG_LIMIT: usize = 1000;
/// Maximum number of elements: the root, the tag set, and 3 for each tag.
const ELEMENT_LIMIT: usize = 2 + TAG_LIMIT * 3;

const CONTROL_NAMESPACE: &str = "http://awss3control.amazonaws.com/doc/2018-08-20/";

/// Parses keys and values in document order. They are not checked.
///
/// # Errors
/// `MissingRequestBodyError`, `MalformedXML`.
pub fn parse_tagging(document: &[u8]) -> Result<Vec<(String, String)>, S3Error> {
    let root = Element::parse_body(document, "Tagging", ELEMENT_LIMIT)?;
    root.children(&["TagSet"])?;
    Ok(read_tags(root.optional_child("TagSet")?)?)
}

/// Returns the `Tagging` document.
pub fn write_tagging(tags: &Tags) -> String {
    write_tag_pairs(tags.iter())
}

/// Returns the `Tagging` document for tags whose keys may repeat.
pub fn write_tag_pairs<'a>(tags: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let mut xml = XmlWriter::with_root("Tagging");
    write_tags(&mut xml, "TagSet", tags);
    xml.finish()
}

/// Parses the keys and values of `TagResourceRequest` in document order. They are not checked.
///
/// # Errors
/// `MalformedXML`.
pub fn parse_tag_resource(document: &[u8]) -> Result<Vec<(String, String)>, S3Error> {
    let root = Element::parse(document, "TagResourceRequest", ELEMENT_LIMIT)?;
    root.children(&["Tags"])?;
    Ok(read_tags(Some(root.required_child("Tags")?))?)
}

/// Returns the `ListTagsForResourceResult` document.
pub fn write_resource_tags(tags: &Tags) -> String {
    let mut xml = XmlWriter::document();
    xml.open_in_namespace("ListTagsForResourceResult", CONTROL_NAMESPACE);
    write_tags(&mut xml, "Tags", tags.iter());
    xml.close("ListTagsForResourceResult");
    xml.finish()
}

fn write_tags<'a>(xml: &mut XmlWriter, list: &str, tags: impl Iterator<Item = (&'a str, &'a str)>) {
    xml.open(list);
    for (key, value) in tags {
        xml.group("Tag", &[("Key", key), ("Value", value)]);
    }
    xml.close(list);
}

/// Parses a list of `Tag` elements. A missing list has no tags.
pub(crate) fn read_tags(list: Option<&Element>) -> Result<Vec<(String, String)>, Malformed> {
    let tags = list.map(|list| list.children(&["Tag"])).transpose()?;
    tags.unwrap_or_default().iter().map(read_tag).collect()
}

fn read_tag(tag: &Element) -> Result<(String, String), Malformed> {
    tag.children(&["Key", "Value"])?;
    let key = tag.required("Key")?;
    let value = tag.required("Value")?;
    Ok((key.to_owned(), value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::code::Code;

    fn parse(inner: &str) -> Result<Vec<(String, String)>, Code> {
        let document = format!("<Tagging>{inner}</Tagging>");
        parse_tagging(document.as_bytes()).map_err(|error| error.code())
    }

    #[test]
    fn written_tags_can_be_parsed() {
        let pairs = [("A&<", " x "), ("a", ""), ("b", "2")];
        let pairs = pairs.map(|(key, value)| (key.to_owned(), value.to_owned()));
        let tags = Tags::of_object(pairs.to_vec()).unwrap();
        let text = write_tagging(&tags);
        assert_eq!(parse_tagging(text.as_bytes()).unwrap(), pairs);
        assert_eq!(parse("<TagSet/>"), Ok(Vec::new()));
    }

    #[test]
    fn malformed_tag_sets_are_rejected() {
        let tag = "<Tag><Key>k</Key><Value>v</Value></Tag>";
        let of = |tags: &str| format!("<TagSet>{tags}</TagSet>");
        assert_eq!(parse(&of(&tag.repeat(1000))).unwrap().len(), 1000);
        for bad in [
            of(&tag.repeat(1001)),
            of("<Tag/>"),
            of("<Tag><Key>k</Key></Tag>"),
            of("<Tag><Value>v</Value></Tag>"),
            of("<Tag><Key>k</Key><Key>k</Key><Value>v</Value></Tag>"),
            of("<Other/>"),
            of(tag).repeat(2),
            tag.to_owned(),
        ] {
            assert_eq!(parse(&bad), Err(Code::MalformedXML), "{bad:.60}");
        }
        let empty = parse_tagging(b"").unwrap_err();
        assert_eq!(empty.code(), Code::MissingRequestBodyError);
    }
}
