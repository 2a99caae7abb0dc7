//! `ListBuckets` and `CreateBucket`.

use cairn_policy::ownership::Ownership;
use cairn_types::name::BucketName;
use cairn_types::tag::Tags;

use super::acl::AclInput;
use super::request::Request;
use super::tag_rules::TagSource;
use crate::code::Code;
use crate::error::S3Error;
use crate::list_token;
use crate::xml::create_bucket::BucketConfiguration;

/// Maximum number of buckets in a page.
const BUCKETS_LIMIT: u32 = 10_000;

/// Input of `ListBuckets`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListBucketsInput {
    /// Prefix that the listed bucket names must have. If it is empty, all buckets are listed.
    pub prefix: String,
    /// Bucket name after which the listing starts, or empty to start at the first bucket.
    pub after: String,
    /// Maximum number of buckets, 1 to 10,000.
    pub limit: u32,
    /// Region whose buckets are listed, or `None` for all regions.
    pub region: Option<String>,
}

/// Input of `CreateBucket`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateBucketInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// Requested region (`LocationConstraint`), or `None` for the default region.
    pub location: Option<String>,
    /// Tags of the new bucket, at most 50.
    pub tags: Tags,
    /// ACL of the new bucket.
    pub acl: AclInput,
    /// Object ownership setting, or `None` for the default of the dialect.
    pub ownership: Option<Ownership>,
    /// Whether Object Lock is enabled. Enabling it also enables versioning.
    pub is_lock_enabled: bool,
}

impl ListBucketsInput {
    /// Parses the input.
    ///
    /// # Errors
    /// `InvalidArgument` for a malformed number or token.
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        let query = request.query();
        let limit = match query.get_nonempty("max-buckets") {
            None => BUCKETS_LIMIT,
            Some(text) => match text.parse() {
                Ok(limit @ 1..=BUCKETS_LIMIT) => limit,
                _ => {
                    return Err(S3Error::invalid_argument(
                        "max-buckets",
                        text,
                        "Argument max-buckets must be an integer between 1 and 10000",
                    ));
                }
            },
        };
        let after = match query.get_nonempty("continuation-token") {
            None => String::new(),
            Some(token) => list_token::decode(None, token)?,
        };
        Ok(Self {
            prefix: query.get("prefix").unwrap_or_default().to_owned(),
            after,
            limit,
            region: query.get_nonempty("bucket-region").map(str::to_owned),
        })
    }
}

impl CreateBucketInput {
    /// Parses the input. `configuration` is the result of `parse_create_bucket`.
    ///
    /// # Errors
    /// `InvalidBucketName` if the bucket name is missing or reserved by S3, `InvalidArgument` for malformed
    /// headers, and the errors of `AclInput` and of invalid tags.
    pub fn parse(
        request: &Request<'_>,
        configuration: BucketConfiguration,
    ) -> Result<Self, S3Error> {
        let bucket = request.bucket()?;
        bucket.check_unreserved().map_err(|error| {
            S3Error::new(Code::InvalidBucketName)
                .detail("BucketName", bucket.as_str())
                .hint(&error.to_string())
        })?;
        Ok(Self {
            bucket,
            location: configuration.location,
            tags: TagSource::CreateBucket.check(configuration.tags)?,
            acl: AclInput::parse(request)?,
            ownership: ownership(request)?,
            is_lock_enabled: is_lock_enabled(request)?,
        })
    }
}

fn ownership(request: &Request<'_>) -> Result<Option<Ownership>, S3Error> {
    const NAME: &str = "x-amz-object-ownership";
    let Some(text) = request.header(NAME)? else {
        return Ok(None);
    };
    let ownership = Ownership::parse(&text).ok_or_else(|| {
        let message = format!("Invalid x-amz-object-ownership header: {text}");
        S3Error::with_message(Code::InvalidArgument, message).detail("ArgumentName", NAME)
    });
    ownership.map(Some)
}

fn is_lock_enabled(request: &Request<'_>) -> Result<bool, S3Error> {
    const NAME: &str = "x-amz-bucket-object-lock-enabled";
    match request.header(NAME)? {
        None => Ok(false),
        Some(text) if text.eq_ignore_ascii_case("true") => Ok(true),
        Some(text) if text.eq_ignore_ascii_case("false") => Ok(false),
        Some(text) => Err(S3Error::invalid_argument(
            NAME,
            &text,
            "The value must be true or false",
        )),
    }
}
