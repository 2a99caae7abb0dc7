//! Uploads through HTML forms. Such an upload works like `PutObject`, but has different responses.

use bytes::Bytes;
use cairn_types::etag::ETag;
use cairn_types::name::{BucketName, ObjectKey};
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, header};

use super::fields::Fields;
use super::tagging::tagging_header;
use crate::code::Code;
use crate::dialect::{Dialect, HeaderEncoding};
use crate::encoded_word;
use crate::error::S3Error;
use crate::route::parse_key;
use crate::uri;
use crate::xml::writer::XmlWriter;

/// Fields that belong to the signature and do not describe the object.
const SIGNING_FIELDS: [&str; 5] = [
    "x-amz-algorithm",
    "x-amz-credential",
    "x-amz-date",
    "x-amz-security-token",
    "x-amz-signature",
];

/// Fields that are converted to headers of the same name. All `x-amz-` fields except `SIGNING_FIELDS` are
/// converted too.
const HEADER_FIELDS: [&str; 7] = [
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-md5",
    "content-type",
    "expires",
];

/// Upload requested by a form.
#[derive(Debug, Clone, PartialEq)]
pub struct PostUpload {
    /// Key of the new object.
    pub key: ObjectKey,
    /// Headers of an equivalent `PutObject` request.
    pub headers: HeaderMap,
    /// Response that the form requests on success.
    pub response: PostResponse,
}

/// Response to a successful form upload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PostResponse {
    /// Response with this status: 200, 201 or 204. Only 201 has a body, which is an XML document.
    Status(StatusCode),
    /// Redirect to this URL.
    Redirect(String),
}

impl PostUpload {
    /// Parses the fields of a form.
    ///
    /// # Errors
    /// - `UserKeyMustBeSpecified`, `KeyTooLongError`, `InvalidURI`
    /// - `MalformedXML` for the field `tagging`
    /// - `InvalidArgument` for an empty key or a value that is not a valid header
    pub fn parse(fields: &Fields, dialect: Dialect) -> Result<Self, S3Error> {
        let key = fields
            .get("key")
            .ok_or_else(|| S3Error::new(Code::UserKeyMustBeSpecified))?;
        if key.is_empty() {
            return Err(S3Error::with_message(
                Code::InvalidArgument,
                "User key must have a length greater than 0.",
            )
            .detail("ArgumentName", "key"));
        }
        Ok(Self {
            key: parse_key(key)?,
            headers: headers(fields, dialect)?,
            response: PostResponse::parse(fields),
        })
    }
}

impl PostResponse {
    /// Parses the fields that select the response to a successful upload. Invalid redirect URLs and
    /// unsupported statuses are ignored, as in S3.
    fn parse(fields: &Fields) -> Self {
        let url = fields
            .get_nonempty("success_action_redirect")
            .or_else(|| fields.get("redirect"));
        let is_url = |url: &&str| {
            let is_web = url.starts_with("http://") || url.starts_with("https://");
            is_web && url.parse::<http::Uri>().is_ok()
        };
        if let Some(url) = url.filter(is_url) {
            return Self::Redirect(url.to_owned());
        }
        Self::Status(match fields.get("success_action_status") {
            Some("200") => StatusCode::OK,
            Some("201") => StatusCode::CREATED,
            _ => StatusCode::NO_CONTENT,
        })
    }

    /// Returns the response for a stored object. `bucket_url` is the URL that the form was sent to.
    pub fn stored(
        &self,
        bucket_url: &str,
        bucket: &BucketName,
        key: &ObjectKey,
        etag: &ETag,
    ) -> Response<Bytes> {
        let etag = format!("\"{etag}\"");
        let bucket_url = bucket_url.trim_end_matches('/');
        let location = format!("{bucket_url}/{}", uri::encode(key.as_str()));
        let mut response = Response::new(Bytes::new());
        let response_location = match self {
            Self::Redirect(url) => {
                *response.status_mut() = StatusCode::SEE_OTHER;
                let joint = if url.contains('?') { '&' } else { '?' };
                format!(
                    "{url}{joint}bucket={bucket}&key={}&etag={}",
                    uri::encode(key.as_str()),
                    uri::encode(&etag)
                )
            }
            Self::Status(status) => {
                *response.status_mut() = *status;
                if *status == StatusCode::CREATED {
                    let document = document(&location, bucket, key, &etag);
                    *response.body_mut() = Bytes::from(document);
                    let kind = HeaderValue::from_static("application/xml");
                    response.headers_mut().insert(header::CONTENT_TYPE, kind);
                }
                location
            }
        };
        let headers = response.headers_mut();
        for (name, text) in [(header::ETAG, etag), (header::LOCATION, response_location)] {
            if let Ok(value) = HeaderValue::from_bytes(text.as_bytes()) {
                headers.insert(name, value);
            }
        }
        response
    }
}

/// Returns the `PostResponse` document, which has no namespace.
fn document(location: &str, bucket: &BucketName, key: &ObjectKey, etag: &str) -> String {
    let mut xml = XmlWriter::document();
    xml.open("PostResponse");
    xml.text("Location", location);
    xml.text("Bucket", bucket.as_str());
    xml.text("Key", key.as_str());
    xml.text("ETag", etag);
    xml.close("PostResponse");
    xml.finish()
}

fn headers(fields: &Fields, dialect: Dialect) -> Result<HeaderMap, S3Error> {
    // A field is literal text. It is encoded if a header could not carry it, or would give it another meaning.
    let needs_word = |value: &str| {
        dialect.metadata_encoding() == HeaderEncoding::EncodedWord
            && (value.contains(|letter: char| letter.is_ascii_control())
                || encoded_word::decode(value).is_some())
    };
    let mut headers = HeaderMap::new();
    for (name, value) in fields.iter() {
        let (header, value) = match name {
            "acl" => ("x-amz-acl", value.to_owned()),
            "tagging" if value.is_empty() => continue,
            "tagging" => ("x-amz-tagging", tagging_header(value)?),
            name if SIGNING_FIELDS.contains(&name) => continue,
            name if name.starts_with("x-amz-meta-") && needs_word(value.trim()) => {
                (name, encoded_word::encode(value.trim()))
            }
            name if name.starts_with("x-amz-") || HEADER_FIELDS.contains(&name) => {
                (name, value.to_owned())
            }
            _ => continue,
        };
        let header_name = HeaderName::from_bytes(header.as_bytes());
        let header_value = HeaderValue::from_bytes(value.trim().as_bytes());
        let (Ok(header_name), Ok(header_value)) = (header_name, header_value) else {
            return Err(S3Error::invalid_argument(
                "Field",
                name,
                "The value of this field must be a valid HTTP header value",
            ));
        };
        headers.insert(header_name, header_value);
    }
    Ok(headers)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(pairs: &[(&str, &str)]) -> Fields {
        let mut fields = Fields::default();
        for (name, value) in pairs {
            fields.push(name, (*value).to_owned());
        }
        fields
    }

    #[test]
    fn fields_are_converted_to_headers_of_a_put() {
        let upload = PostUpload::parse(
            &fields(&[
                ("key", "a/b"),
                ("acl", "public-read"),
                ("Content-Type", "text/plain"),
                ("x-amz-meta-Name", "Zoë"),
                ("X-Amz-Credential", "c"),
                ("x-ignore-this", "i"),
                ("submit", "Upload"),
                (
                    "tagging",
                    "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>",
                ),
            ]),
            Dialect::Aws,
        )
        .unwrap();
        assert_eq!(upload.key.as_str(), "a/b");
        assert_eq!(
            upload.response,
            PostResponse::Status(StatusCode::NO_CONTENT)
        );
        let mut headers: Vec<_> = upload
            .headers
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_bytes()))
            .collect();
        headers.sort_unstable();
        assert_eq!(
            headers,
            [
                ("content-type", &b"text/plain"[..]),
                ("x-amz-acl", b"public-read"),
                ("x-amz-meta-name", "Zoë".as_bytes()),
                ("x-amz-tagging", b"a=b"),
            ]
        );
    }

    #[test]
    fn missing_key_and_invalid_header_values_are_rejected() {
        let code = |pairs: &[(&str, &str)]| {
            let parsed = PostUpload::parse(&fields(pairs), Dialect::Aws);
            parsed.map(|_| ()).map_err(|error| error.code())
        };
        assert_eq!(code(&[]), Err(Code::UserKeyMustBeSpecified));
        assert_eq!(code(&[("key", "")]), Err(Code::InvalidArgument));
        let long = "k".repeat(1025);
        assert_eq!(code(&[("key", &long)]), Err(Code::KeyTooLongError));
        let key = ("key", "k");
        assert_eq!(
            code(&[key, ("content-type", "a\r\nb: c")]),
            Err(Code::InvalidArgument)
        );
        assert_eq!(code(&[key, ("x-amz-security-token", "t")]), Ok(()));
        assert_eq!(code(&[key, ("tagging", "a=b")]), Err(Code::MalformedXML));
        assert_eq!(code(&[key]), Ok(()));
    }

    fn stored(pairs: &[(&str, &str)]) -> Response<Bytes> {
        let mut fields = fields(pairs);
        fields.push("key", "a b/c".to_owned());
        let upload = PostUpload::parse(&fields, Dialect::Aws).unwrap();
        let bucket = BucketName::parse("bucket").unwrap();
        let etag = ETag::from_md5([0x11; 16]);
        upload
            .response
            .stored("http://h:1/bucket", &bucket, &upload.key, &etag)
    }

    #[test]
    fn success_status_is_selected_by_the_form() {
        let etag = "\"11111111111111111111111111111111\"";
        for (requested, status) in [("200", 200), ("204", 204), ("404", 204), ("", 204)] {
            let response = stored(&[("success_action_status", requested)]);
            assert_eq!(response.status(), status, "{requested}");
            assert!(response.body().is_empty());
            assert_eq!(response.headers()["etag"], etag);
            assert_eq!(
                response.headers()["location"],
                "http://h:1/bucket/a%20b%2Fc"
            );
        }
        let created = stored(&[("success_action_status", "201")]);
        assert_eq!(created.status(), 201);
        let document = String::from_utf8(created.body().to_vec()).unwrap();
        assert!(
            document.ends_with(
                "<PostResponse><Location>http://h:1/bucket/a%20b%2Fc</Location><Bucket>bucket</Bucket>\
                 <Key>a b/c</Key><ETag>&quot;11111111111111111111111111111111&quot;</ETag></PostResponse>"
            ),
            "{document}"
        );
    }

    #[test]
    fn redirect_keeps_a_path_that_is_not_ascii() {
        let response = stored(&[("success_action_redirect", "http://x/zürich")]);
        assert_eq!(response.status(), 303);
        let location = response.headers()["location"].as_bytes();
        assert!(location.starts_with("http://x/zürich?".as_bytes()));
    }

    #[test]
    fn redirect_requires_a_valid_http_url() {
        let location = |url: &str, name: &str| {
            let response = stored(&[(name, url), ("success_action_status", "200")]);
            let location = response.headers()["location"].to_str().unwrap().to_owned();
            (response.status().as_u16(), location)
        };
        let query = "bucket=bucket&key=a%20b%2Fc&etag=%2211111111111111111111111111111111%22";
        assert_eq!(
            location("http://x/y", "success_action_redirect"),
            (303, format!("http://x/y?{query}"))
        );
        assert_eq!(
            location("https://x/y?z=1", "redirect"),
            (303, format!("https://x/y?z=1&{query}"))
        );
        for bad in [
            "javascript:alert(1)",
            "/here",
            "http://a b/",
            "http://x/\r\ny: z",
        ] {
            assert_eq!(location(bad, "redirect").0, 200, "{bad}");
        }
    }
}
