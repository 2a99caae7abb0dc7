//! S3 error responses.

use std::borrow::Cow;
use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::request::Parts;
use http::{HeaderValue, Method, Response, header};

use crate::code::Code;
use crate::dialect::Dialect;
use crate::route::control::is_control_request;
use crate::xml::writer::XmlWriter;

/// S3 error: a code, a message, and additional elements that depend on the code.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct S3Error {
    code: Code,
    message: Cow<'static, str>,
    details: Vec<(&'static str, String)>,
    hint: Option<Box<str>>,
}

/// Layout of an error document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ErrorFormat {
    /// An `Error` element that contains the request id and the host id.
    Plain,
    /// Like `Plain`, plus a `Resource` element that contains this request path.
    WithResource(String),
    /// An `ErrorResponse` element that contains `Error` and the request's ids. The SDKs for S3 Control expect
    /// this layout.
    Control,
}

/// Request data that every error document repeats.
#[derive(Debug, Clone, Copy)]
pub struct ErrorContext<'a> {
    /// Layout of the document.
    pub format: &'a ErrorFormat,
    /// Value of `x-amz-request-id`.
    pub request_id: &'a str,
    /// Value of `x-amz-id-2`.
    pub host_id: &'a str,
}

impl ErrorFormat {
    /// Returns the layout for the errors of a request.
    pub fn of(parts: &Parts, dialect: Dialect) -> Self {
        if is_control_request(parts) {
            Self::Control
        } else if dialect.names_resource_in_errors() {
            Self::WithResource(parts.uri.path().to_owned())
        } else {
            Self::Plain
        }
    }
}

impl S3Error {
    /// Creates `BadDigest` for a body that does not match its `Content-MD5`.
    pub fn bad_md5(declared: [u8; 16], computed: [u8; 16]) -> Self {
        Self::new(Code::BadDigest)
            .detail("ExpectedDigest", STANDARD.encode(declared))
            .detail("CalculatedDigest", STANDARD.encode(computed))
    }

    /// Like `bad_md5`, for the body of `PutObject`. Only there does AWS show the declared digest in hexadecimal.
    pub fn bad_object_md5(declared: [u8; 16], computed: [u8; 16]) -> Self {
        Self::new(Code::BadDigest)
            .detail("ExpectedDigest", hex::encode(declared))
            .detail("CalculatedDigest", STANDARD.encode(computed))
    }

    /// Creates an error with the default message of its code.
    pub const fn new(code: Code) -> Self {
        Self {
            code,
            message: Cow::Borrowed(code.message()),
            details: Vec::new(),
            hint: None,
        }
    }

    /// Creates an error with a specific message.
    pub fn with_message(code: Code, message: impl Into<Cow<'static, str>>) -> Self {
        Self {
            code,
            message: message.into(),
            details: Vec::new(),
            hint: None,
        }
    }

    /// Creates an `InvalidRequest` error with a message.
    pub(crate) fn invalid_request(message: impl Into<Cow<'static, str>>) -> Self {
        Self::with_message(Code::InvalidRequest, message)
    }

    /// Creates an `InvalidArgument` error for one header, query parameter or XML element.
    ///
    /// The response repeats at most the first 256 characters of `value`.
    pub fn invalid_argument(
        name: &'static str,
        value: &str,
        message: impl Into<Cow<'static, str>>,
    ) -> Self {
        Self::with_message(Code::InvalidArgument, message)
            .detail("ArgumentName", name)
            .detail("ArgumentValue", shortened(value))
    }

    /// Creates a `NotImplemented` error that names the unsupported header.
    pub fn unsupported_header(name: &str) -> Self {
        Self::with_message(
            Code::NotImplemented,
            "A header you provided implies functionality that is not implemented",
        )
        .detail("Header", name)
    }

    /// Creates a `NotImplemented` error that names the unsupported query parameter.
    pub fn unsupported_parameter(name: &str) -> Self {
        Self::with_message(
            Code::NotImplemented,
            "A parameter you provided implies functionality that is not implemented",
        )
        .detail("Parameter", name)
    }

    /// Adds an element to the error document. Elements are written in the order in which they were added.
    #[must_use]
    pub fn detail(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.details.push((name, value.into()));
        self
    }

    /// Sets a message that is more specific than the default one of the code.
    #[must_use]
    pub fn replace_message(mut self, message: impl Into<Cow<'static, str>>) -> Self {
        self.message = message.into();
        self
    }

    /// Adds an explanation to an error whose message is fixed by AWS. The explanation is sent in the header
    /// `x-cairn-hint`, so that the document stays the same as AWS's. Characters other than printable ASCII
    /// become `?`.
    #[must_use]
    pub fn hint(mut self, hint: &str) -> Self {
        let hint = shortened(hint).replace(|letter| !matches!(letter, ' '..='~'), "?");
        self.hint = Some(hint.into());
        self
    }

    /// Appends a place in a document, the hint and the rejected value to the message, which is all that most
    /// clients show.
    #[must_use]
    pub(crate) fn explained(self, place: Option<String>) -> Self {
        let detail = |wanted: &str| self.details.iter().find(|(name, _)| *name == wanted);
        let argument = detail("ArgumentName").zip(detail("ArgumentValue"));
        let value = argument.map(|((_, name), (_, value))| format!("{name} is {value:?}"));
        let hint = self.hint.as_deref().map(str::to_owned);
        let parts: Vec<String> = [place, hint, value].into_iter().flatten().collect();
        if parts.is_empty() {
            return self;
        }
        let message = format!(
            "{}. {}.",
            self.message.trim_end_matches('.'),
            parts.join(": ")
        );
        self.replace_message(message)
    }

    /// Returns the error code.
    pub const fn code(&self) -> Code {
        self.code
    }

    /// Returns the message.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Returns the additional elements of the error document, as names and values.
    pub fn details(&self) -> &[(&'static str, String)] {
        &self.details
    }

    /// Returns the error document, with the XML declaration.
    pub fn to_xml(&self, context: ErrorContext<'_>) -> String {
        let mut xml = XmlWriter::document();
        self.write(&mut xml, context);
        xml.finish()
    }

    /// Returns the `Error` element without XML declaration, for a 200 response that has already started.
    pub fn to_xml_element(&self, context: ErrorContext<'_>) -> String {
        let mut xml = XmlWriter::fragment();
        self.write(&mut xml, context);
        xml.finish()
    }

    /// Returns the HTTP response. It has no body if `method` is HEAD or the status is 304.
    pub fn to_response(&self, method: &Method, context: ErrorContext<'_>) -> Response<Bytes> {
        let mut response = Response::new(Bytes::new());
        *response.status_mut() = self.code.status();
        if let Some(hint) = &self.hint {
            let hint = HeaderValue::from_str(hint).expect("a hint is printable ASCII");
            response.headers_mut().insert("x-cairn-hint", hint);
        }
        if *method != Method::HEAD && self.code != Code::NotModified {
            response.headers_mut().insert(
                header::CONTENT_TYPE,
                HeaderValue::from_static("application/xml"),
            );
            *response.body_mut() = Bytes::from(self.to_xml(context));
        }
        response
    }

    fn write(&self, xml: &mut XmlWriter, context: ErrorContext<'_>) {
        let is_wrapped = *context.format == ErrorFormat::Control;
        if is_wrapped {
            xml.open("ErrorResponse");
        }
        xml.open("Error");
        xml.text("Code", self.code.name());
        xml.text("Message", &self.message);
        for (name, value) in &self.details {
            xml.text(name, value);
        }
        if let ErrorFormat::WithResource(path) = context.format {
            xml.text("Resource", path);
        }
        if is_wrapped {
            xml.close("Error");
        }
        xml.text("RequestId", context.request_id);
        xml.text("HostId", context.host_id);
        xml.close(if is_wrapped { "ErrorResponse" } else { "Error" });
    }
}

impl fmt::Display for S3Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code.name(), self.message)
    }
}

impl std::error::Error for S3Error {}

impl From<Code> for S3Error {
    fn from(code: Code) -> Self {
        Self::new(code)
    }
}

/// Truncates a value sent by the client to 256 characters, the most that an error response repeats.
fn shortened(value: &str) -> String {
    value.chars().take(256).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONTEXT: ErrorContext<'_> = ErrorContext {
        format: &ErrorFormat::Plain,
        request_id: "REQ",
        host_id: "HOST",
    };

    #[test]
    fn error_document_has_elements_in_s3_order() {
        let error = S3Error::new(Code::NoSuchKey).detail("Key", "a&b");
        assert_eq!(
            error.to_xml(CONTEXT),
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Error><Code>NoSuchKey</Code>\
             <Message>The specified key does not exist.</Message><Key>a&amp;b</Key>\
             <RequestId>REQ</RequestId><HostId>HOST</HostId></Error>"
        );
    }

    #[test]
    fn head_and_not_modified_responses_have_no_body() {
        let missing = S3Error::new(Code::NoSuchKey);
        assert!(
            missing
                .to_response(&Method::HEAD, CONTEXT)
                .body()
                .is_empty()
        );
        assert!(!missing.to_response(&Method::GET, CONTEXT).body().is_empty());
        let unchanged = S3Error::new(Code::NotModified).to_response(&Method::GET, CONTEXT);
        assert_eq!(unchanged.status(), 304);
        assert!(unchanged.body().is_empty());
    }
}
