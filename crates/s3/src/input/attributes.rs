//! `GetObjectAttributes`.

use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::version::NamedVersion;

use super::number::PAGE_LIMIT;
use super::request::Request;
use crate::dialect::Dialect;
use crate::encryption::{CustomerKey, refuse_algorithm};
use crate::error::S3Error;

const ATTRIBUTES: &str = "x-amz-object-attributes";

/// Input of `GetObjectAttributes`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectAttributesInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// Key that the request addresses.
    pub key: ObjectKey,
    /// Requested version, or `None` for the newest version.
    pub version: Option<NamedVersion>,
    /// Attributes to return, at least one.
    pub attributes: Vec<ObjectAttribute>,
    /// Part number after which the list of parts starts, or 0 to start at the first part.
    pub after: u16,
    /// Maximum number of parts, 0 to 1,000.
    pub limit: u32,
    /// Dialect of the response.
    pub dialect: Dialect,
    /// SSE-C key of the object.
    pub customer_key: Option<CustomerKey>,
}

/// Attribute that `GetObjectAttributes` can return.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ObjectAttribute {
    /// `ETag`, in this response without quotes.
    ETag,
    /// `Checksum`: value and type.
    Checksum,
    /// Parts of a multipart upload.
    ObjectParts,
    /// Current storage class.
    StorageClass,
    /// Length in bytes.
    ObjectSize,
}

impl ObjectAttribute {
    fn parse(name: &str) -> Option<Self> {
        match name {
            "ETag" => Some(Self::ETag),
            "Checksum" => Some(Self::Checksum),
            "ObjectParts" => Some(Self::ObjectParts),
            "StorageClass" => Some(Self::StorageClass),
            "ObjectSize" => Some(Self::ObjectSize),
            _ => None,
        }
    }
}

impl ObjectAttributesInput {
    /// Parses the input.
    ///
    /// # Errors
    /// `InvalidArgument` for unknown attributes and a malformed marker, `InvalidRequest` without attributes.
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        let (bucket, key) = request.object()?;
        refuse_algorithm(request.headers())?;
        let text = request.header(ATTRIBUTES)?.unwrap_or_default();
        let names = text
            .split(',')
            .map(str::trim)
            .filter(|name| !name.is_empty());
        let attributes = names.map(|name| {
            ObjectAttribute::parse(name).ok_or_else(|| {
                S3Error::invalid_argument(ATTRIBUTES, name, "Invalid attribute name specified.")
            })
        });
        let attributes = attributes.collect::<Result<Vec<_>, _>>()?;
        if attributes.is_empty() {
            return Err(S3Error::invalid_request(
                "The x-amz-object-attributes header specifying the attributes to be retrieved is either missing or empty",
            ));
        }
        let after = number(request, "x-amz-part-number-marker")?.unwrap_or(0);
        // AWS ignores a malformed limit.
        let limit = number(request, "x-amz-max-parts").ok().flatten();
        let limit = limit.unwrap_or(PAGE_LIMIT);
        Ok(Self {
            bucket,
            key,
            version: request.version()?,
            attributes,
            after: u16::try_from(after).unwrap_or(u16::MAX),
            limit: limit.min(PAGE_LIMIT),
            dialect: request.dialect(),
            customer_key: CustomerKey::parse(request.headers())?,
        })
    }

    /// Returns whether the response must contain an attribute.
    pub fn includes(&self, attribute: ObjectAttribute) -> bool {
        self.attributes.contains(&attribute)
    }
}

fn number(request: &Request<'_>, name: &'static str) -> Result<Option<u32>, S3Error> {
    let Some(text) = request.header(name)? else {
        return Ok(None);
    };
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let number: Option<i32> = is_number.then(|| text.parse().ok()).flatten();
    match number.and_then(|number| u32::try_from(number).ok()) {
        Some(number) => Ok(Some(number)),
        None => Err(S3Error::invalid_argument(
            name,
            &text,
            format!("Provided {name} not an integer or within integer range"),
        )),
    }
}
