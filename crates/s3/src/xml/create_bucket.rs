//! `CreateBucketConfiguration`.

use crate::code::Code;
use crate::error::S3Error;
use crate::xml::reader::Element;
use crate::xml::tagging::read_tags;

/// Maximum number of XML elements. It is generous, so that a request with too many tags gets a tag error
/// instead of `MalformedXML`.
const ELEMENT_LIMIT: usize = 4096;

/// Content of a `CreateBucketConfiguration` document.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BucketConfiguration {
    /// Location constraint; `None` if it is missing or empty.
    pub location: Option<String>,
    /// Keys and values of the tags, not checked yet.
    pub tags: Vec<(String, String)>,
}

/// Parses the configuration of a new bucket. The document may be empty.
///
/// # Errors
/// `MalformedXML`, `NotImplemented` for the elements of directory buckets.
pub fn parse_create_bucket(document: &[u8]) -> Result<BucketConfiguration, S3Error> {
    if document.is_empty() {
        return Ok(BucketConfiguration::default());
    }
    let root = Element::parse(document, "CreateBucketConfiguration", ELEMENT_LIMIT)?;
    let children = root.children(&["LocationConstraint", "Location", "Bucket", "Tags"])?;
    if let Some(unsupported) = children
        .iter()
        .find(|child| matches!(child.name(), "Location" | "Bucket"))
    {
        return Err(S3Error::with_message(
            Code::NotImplemented,
            format!("The element {} is not implemented", unsupported.name()),
        ));
    }
    let location = root.optional("LocationConstraint")?.map(str::trim);
    Ok(BucketConfiguration {
        location: location
            .filter(|location| !location.is_empty())
            .map(str::to_owned),
        tags: read_tags(root.optional_child("Tags")?)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn location_is_parsed_and_unsupported_elements_are_rejected() {
        let parse = |inner: &str| {
            let document = format!(
                "<CreateBucketConfiguration xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\">{inner}\
                 </CreateBucketConfiguration>"
            );
            parse_create_bucket(document.as_bytes())
                .map(|parsed| parsed.location)
                .map_err(|error| error.code())
        };
        let located = parse("<LocationConstraint> eu-west-1 </LocationConstraint>");
        assert_eq!(located, Ok(Some("eu-west-1".to_owned())));
        assert_eq!(parse("<LocationConstraint/>"), Ok(None));
        assert_eq!(parse(""), Ok(None));
        assert_eq!(
            parse("<Bucket><Type>Directory</Type></Bucket>"),
            Err(Code::NotImplemented)
        );
        assert_eq!(parse("<Other/>"), Err(Code::MalformedXML));
        let twice = "<LocationConstraint>a</LocationConstraint>".repeat(2);
        assert_eq!(parse(&twice), Err(Code::MalformedXML));
    }
}
