//! Server-side encryption: its request and response headers, the keys of SSE-C, and its effect on ETags.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cairn_dev_tests::checksum::{md5_base64, md5_hex};
use cairn_dev_tests::connection::Response;
use cairn_dev_tests::request::Request;

use crate::call::{
    Difference, INVALID_REQUEST, Refusal, Refusals, expect_equal, expect_header, quoted,
};
use crate::draw::Draw;
use crate::model::{Body, Encryption, Lookup, Stage};

const SSE: &str = "x-amz-server-side-encryption";

/// SSE-C key that a request sends, if any. The key consists of this byte, 32 times.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CustomerKey(Option<u8>);

impl CustomerKey {
    /// Returns the key that reading a version needs.
    pub(crate) fn of(found: Lookup<'_>) -> Self {
        match found {
            Lookup::Object(_, object) => object.settings.encryption.customer_key(),
            _ => Self(None),
        }
    }

    /// Mostly returns this key; otherwise a superfluous key, a wrong key or none.
    pub(crate) fn or_mistake(self, draw: &mut Draw<'_>) -> Self {
        match (self.0, draw.below(100)) {
            (None, 0) => Self(Some(0)),
            (Some(byte), 0..8) => Self(Some(!byte)),
            (Some(_), 8..16) => Self(None),
            _ => self,
        }
    }

    pub(crate) const fn is_sent(self) -> bool {
        self.0.is_some()
    }

    /// Adds the key's headers, whose names start with `prefix`.
    pub(crate) fn apply_to(self, prefix: &str, request: Request) -> Request {
        let Some(byte) = self.0 else {
            return request;
        };
        let name = |end| format!("{prefix}server-side-encryption-customer-{end}");
        request
            .header(&name("algorithm"), "AES256")
            .header(&name("key"), STANDARD.encode([byte; 32]))
            .header(&name("key-md5"), md5_base64(&[byte; 32]))
    }

    /// Adds the error for a key that does not fit `stored`. `if_wrong` is the error for two different keys.
    pub(crate) fn add_refusals(
        self,
        refusals: &mut Refusals,
        stored: Encryption,
        if_wrong: Refusal,
    ) {
        let needed = stored.customer_key();
        if self.is_sent() == needed.is_sent() {
            refusals.add_if(self != needed, if_wrong);
        } else {
            refusals.add(INVALID_REQUEST);
        }
    }
}

impl Encryption {
    pub(crate) fn draw(draw: &mut Draw<'_>) -> Self {
        match draw.below(10) {
            0 => Self::S3,
            _ if draw.model.stage == Stage::Source => Self::Unspecified,
            1 => Self::Kms,
            2 => Self::Customer(1),
            3 => Self::Customer(2),
            _ => Self::Unspecified,
        }
    }

    pub(crate) const fn customer_key(self) -> CustomerKey {
        match self {
            Self::Customer(byte) => CustomerKey(Some(byte)),
            Self::Unspecified | Self::S3 | Self::Kms => CustomerKey(None),
        }
    }

    /// Adds the headers to a request that creates an object or an upload.
    pub(crate) fn apply_to(self, request: Request) -> Request {
        match self {
            Self::Unspecified => request,
            Self::S3 => request.header(SSE, "AES256"),
            Self::Kms => request.header(SSE, "aws:kms"),
            Self::Customer(_) => self.customer_key().apply_to("x-amz-", request),
        }
    }

    /// Checks the headers of the response to a read or a write.
    ///
    /// # Errors
    /// Returns the first difference.
    pub(crate) fn check(self, response: &Response) -> Result<(), Difference> {
        let (algorithm, key_md5) = match self {
            Self::Unspecified | Self::S3 => (Some("AES256"), None),
            Self::Kms => (Some("aws:kms"), None),
            Self::Customer(byte) => (None, Some(md5_base64(&[byte; 32]))),
        };
        let name = |end| format!("{SSE}-{end}");
        expect_header(response, SSE, algorithm)?;
        expect_header(response, &name("customer-key"), None)?;
        expect_header(response, &name("customer-key-md5"), key_md5.as_deref())?;
        expect_header(
            response,
            &name("customer-algorithm"),
            key_md5.map(|_| "AES256"),
        )?;
        let key_id = response.header(&name("aws-kms-key-id"));
        let is_arn = key_id.map(|id| id.starts_with("arn:aws:kms:"));
        expect_equal(
            "ARN of the key",
            &(self == Self::Kms).then_some(true),
            &is_arn,
        )
    }

    /// Checks the ETag of a new object or part, and returns it without quotes. With SSE-KMS and SSE-C, it has
    /// the form of an MD5, but must not be the body's MD5.
    ///
    /// # Errors
    /// Returns a difference for any other ETag.
    pub(crate) fn new_etag(
        self,
        body: &Body,
        returned: Option<&str>,
    ) -> Result<String, Difference> {
        let md5 = md5_hex(&body.0);
        if matches!(self, Self::Unspecified | Self::S3) {
            expect_equal("ETag", &Some(quoted(&md5).as_str()), &returned)?;
            return Ok(md5);
        }
        match returned.and_then(|etag| etag.strip_prefix('"')?.strip_suffix('"')) {
            Some(etag) if etag != md5 && hex::decode(etag).is_ok_and(|raw| raw.len() == 16) => {
                Ok(etag.to_owned())
            }
            _ => Err(Difference::new("ETag", &"16 bytes, not the MD5", &returned)),
        }
    }
}
