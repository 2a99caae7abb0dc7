//! Objects whose bytes are in a cold tier.

use cairn_s3::xml::writer::XmlWriter;
use http::Method;

use crate::{Object, Request};

impl Object<'_> {
    /// Creates `GetObject` for the first byte. Only a read reveals that an object is archived, or that the caller may
    /// not use its KMS key. Fails for an empty object.
    pub fn probe(self) -> Request {
        self.get().range(0..1)
    }

    /// Creates `RestoreObject`, which makes an archived object readable for some days.
    pub fn retrieve(self, days: u32) -> Request {
        let document = XmlWriter::flat("RestoreRequest", &[("Days", &days.to_string())]);
        self.setting(Method::POST, "restore").body(document)
    }
}
