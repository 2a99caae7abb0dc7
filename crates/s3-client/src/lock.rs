//! Retention and legal hold of versions.

use cairn_s3::xml::writer::XmlWriter;
use http::Method;

use crate::{Object, Request};

/// Retention period in the words of S3. The server checks both values.
#[derive(Debug, Clone, Copy)]
pub struct Retention<'a> {
    /// `GOVERNANCE` or `COMPLIANCE`.
    pub mode: &'a str,
    /// End of the period in ISO 8601.
    pub until: &'a str,
}

impl Object<'_> {
    /// Creates `PutObjectRetention`; `None` removes the retention.
    pub fn put_retention(self, retention: Option<Retention<'_>>) -> Request {
        let fields = match retention {
            Some(Retention { mode, until }) => vec![("Mode", mode), ("RetainUntilDate", until)],
            None => Vec::new(),
        };
        self.setting(Method::PUT, "retention")
            .body(XmlWriter::flat("Retention", &fields))
    }

    /// Creates `PutObjectLegalHold`. The server accepts the statuses `ON` and `OFF`.
    pub fn put_legal_hold(self, status: &str) -> Request {
        self.setting(Method::PUT, "legal-hold")
            .body(XmlWriter::flat("LegalHold", &[("Status", status)]))
    }
}

impl Request {
    /// Lets a deletion or a change of retention override the mode `GOVERNANCE`, if the caller has that permission.
    pub fn bypassing_governance(self, bypasses: bool) -> Self {
        let value = bypasses.then_some(true);
        self.optional_header("x-amz-bypass-governance-retention", value)
    }
}
