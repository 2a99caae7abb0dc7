//! Converts the form field `tagging`, an XML document, to a value of the header `x-amz-tagging`.

use crate::error::S3Error;
use crate::uri;
use crate::xml::reader::Element;
use crate::xml::tagging::read_tags;

/// Maximum number of XML elements. The number of tags is checked later, when the header is parsed.
const ELEMENT_LIMIT: usize = 256;

/// Converts a `Tagging` document to percent-encoded `key=value&key=value`.
///
/// # Errors
/// `MalformedXML`.
pub(super) fn tagging_header(document: &str) -> Result<String, S3Error> {
    let root = Element::parse(document.as_bytes(), "Tagging", ELEMENT_LIMIT)?;
    let mut pairs = Vec::new();
    for set in root.children(&["TagSet"])? {
        for (key, value) in read_tags(Some(set))? {
            pairs.push(format!("{}={}", uri::encode(&key), uri::encode(&value)));
        }
    }
    Ok(pairs.join("&"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::code::Code;

    #[test]
    fn tag_set_is_converted_to_a_header_value() {
        let document = "<Tagging><TagSet><Tag><Key>a b</Key><Value>&amp;1</Value></Tag>\
                        <Tag><Key>é</Key><Value></Value></Tag></TagSet></Tagging>";
        assert_eq!(
            tagging_header(document),
            Ok("a%20b=%261&%C3%A9=".to_owned())
        );
        assert_eq!(
            tagging_header("<Tagging><TagSet/></Tagging>"),
            Ok(String::new())
        );
        for bad in [
            "",
            "a=b",
            "<Tagging><TagSet><Tag><Key>a</Key></Tag></TagSet></Tagging>",
        ] {
            let result = tagging_header(bad).map_err(|error| error.code());
            assert_eq!(result, Err(Code::MalformedXML), "{bad}");
        }
    }
}
