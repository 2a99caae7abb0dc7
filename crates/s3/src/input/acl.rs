//! ACLs in requests: `x-amz-acl`, `x-amz-grant-*` headers or an XML document.

use cairn_policy::acl::{Acl, CannedAcl, Grant, Grantee, Group, Permission};
use cairn_types::account::CanonicalId;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::version::NamedVersion;

use super::request::Request;
use crate::code::Code;
use crate::error::S3Error;
use crate::xml::access_control::{AclDocument, NamedGrant, NamedGrantee};

/// ACL in a request. Its grantees are not looked up yet; `resolve_grants` does this.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum AclInput {
    /// The request contains no ACL.
    #[default]
    Unspecified,
    /// Canned ACL (`x-amz-acl`).
    Canned(CannedAcl),
    /// Grants in `x-amz-grant-*` headers, 1 to 100.
    Grants(Vec<NamedGrant>),
    /// XML document.
    Document(AclDocument),
}

/// Part of a request that contains grants. It determines the argument name in error responses: `id` or
/// `CanonicalUser/ID`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GrantSource {
    /// `x-amz-grant-*` headers.
    Headers,
    /// XML document.
    Document,
}

/// Input of `PutBucketAcl`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutBucketAclInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// New ACL. It is never `AclInput::Unspecified`.
    pub acl: AclInput,
}

/// Input of `PutObjectAcl`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PutObjectAclInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// Key that the request addresses.
    pub key: ObjectKey,
    /// Requested version, or `None` for the newest version.
    pub version: Option<NamedVersion>,
    /// New ACL. It is never `AclInput::Unspecified`.
    pub acl: AclInput,
}

impl AclInput {
    /// Parses the ACL headers of a request that creates a bucket, an object or an upload.
    ///
    /// # Errors
    /// - `InvalidArgument` for an unknown canned ACL or a malformed header
    /// - `InvalidRequest` for a canned ACL combined with grant headers, or for more than 100 grants
    pub fn parse(request: &Request<'_>) -> Result<Self, S3Error> {
        let canned = request.header("x-amz-acl")?;
        let canned = canned.as_deref().map(parse_canned).transpose()?;
        let grants = header_grants(request)?;
        match (canned, grants.is_empty()) {
            (None, true) => Ok(Self::Unspecified),
            (Some(canned), true) => Ok(Self::Canned(canned)),
            (None, false) => Ok(Self::Grants(grants)),
            (Some(_), false) => Err(S3Error::invalid_request(
                "Specifying both Canned ACLs and Header Grants is not allowed",
            )),
        }
    }

    /// Returns the canned ACL; `None` if the request has grants, a document or no ACL.
    pub const fn canned(&self) -> Option<CannedAcl> {
        match self {
            Self::Canned(canned) => Some(*canned),
            Self::Unspecified | Self::Grants(_) | Self::Document(_) => None,
        }
    }

    /// Parses the ACL of `PutBucketAcl` and `PutObjectAcl` from the headers or the document.
    fn parse_put(request: &Request<'_>, document: Option<AclDocument>) -> Result<Self, S3Error> {
        match (Self::parse(request)?, document) {
            (Self::Unspecified, Some(document)) => Ok(Self::Document(document)),
            (Self::Unspecified, None) => {
                Err(S3Error::new(Code::MissingSecurityHeader)
                    .detail("MissingHeaderName", "x-amz-acl"))
            }
            (_, Some(_)) => Err(S3Error::new(Code::UnexpectedContent)),
            (acl, None) => Ok(acl),
        }
    }
}

impl PutBucketAclInput {
    /// Parses the input. `document` is the result of `parse_access_control`.
    ///
    /// # Errors
    /// `MissingSecurityHeader` if the request contains no ACL, `UnexpectedContent` if it has both headers and
    /// a document, and the errors of `AclInput`.
    pub fn parse(request: &Request<'_>, document: Option<AclDocument>) -> Result<Self, S3Error> {
        Ok(Self {
            bucket: request.bucket()?,
            acl: AclInput::parse_put(request, document)?,
        })
    }
}

impl PutObjectAclInput {
    /// Parses the input. `document` is the result of `parse_access_control`.
    ///
    /// # Errors
    /// See `PutBucketAclInput::parse`; also `InvalidArgument` for a malformed version id.
    pub fn parse(request: &Request<'_>, document: Option<AclDocument>) -> Result<Self, S3Error> {
        let (bucket, key) = request.object()?;
        Ok(Self {
            bucket,
            key,
            version: request.version()?,
            acl: AclInput::parse_put(request, document)?,
        })
    }
}

/// Converts grants to an ACL. `exists` returns whether there is an account with this id. `find_by_email`
/// returns the account with this e-mail address.
///
/// # Errors
/// `InvalidArgument` for an unknown id or group, `UnresolvableGrantByEmailAddress`, `MalformedACLError` for
/// more than 100 grants.
pub fn resolve_grants(
    grants: &[NamedGrant],
    source: GrantSource,
    exists: impl Fn(&CanonicalId) -> bool,
    find_by_email: impl Fn(&str) -> Option<CanonicalId>,
) -> Result<Acl, S3Error> {
    let (id_name, uri_name) = match source {
        GrantSource::Headers => ("id", "uri"),
        GrantSource::Document => ("CanonicalUser/ID", "Group/URI"),
    };
    let resolve = |grant: &NamedGrant| {
        let grantee = match &grant.grantee {
            NamedGrantee::Id(text) => {
                let id = CanonicalId::parse(text).ok().filter(|id| exists(id));
                id.map(Grantee::Account)
                    .ok_or_else(|| S3Error::invalid_argument(id_name, text, "Invalid id"))
            }
            NamedGrantee::Email(email) => find_by_email(email)
                .map(Grantee::Account)
                .ok_or_else(|| S3Error::new(Code::UnresolvableGrantByEmailAddress)),
            NamedGrantee::Uri(uri) => Group::parse(uri)
                .map(Grantee::Group)
                .ok_or_else(|| S3Error::invalid_argument(uri_name, uri, "Invalid group uri")),
        };
        grantee.map(|grantee| Grant {
            grantee,
            permission: grant.permission,
        })
    };
    let resolved = grants.iter().map(resolve).collect::<Result<Vec<_>, _>>()?;
    Acl::new(resolved).map_err(|_| S3Error::new(Code::MalformedACLError))
}

/// Parses the name of a canned ACL.
///
/// # Errors
/// `InvalidArgument` for an unknown name.
pub fn parse_canned(name: &str) -> Result<CannedAcl, S3Error> {
    CannedAcl::parse(name).ok_or_else(|| {
        S3Error::invalid_argument("x-amz-acl", name, Code::InvalidArgument.message())
    })
}

fn header_grants(request: &Request<'_>) -> Result<Vec<NamedGrant>, S3Error> {
    let mut grants = Vec::new();
    for permission in Permission::ALL {
        let name = permission.header();
        let Some(text) = request.header(name)? else {
            continue;
        };
        for item in split_outside_quotes(&text) {
            let grantee = parse_grantee(item).ok_or_else(|| {
                S3Error::invalid_argument(name, &text, "Argument format not recognized")
            })?;
            grants.push(NamedGrant {
                grantee,
                permission,
            });
        }
    }
    if grants.len() > Acl::MAX_GRANTS {
        return Err(S3Error::invalid_request(
            "An ACL must not have more than 100 grants",
        ));
    }
    Ok(grants)
}

/// Returns a header `x-amz-grant-*` without its empty items, which grant nothing.
pub fn without_empty_grants(text: &str) -> String {
    let items: Vec<&str> = split_outside_quotes(text).collect();
    items.join(",").trim().to_owned()
}

/// Splits a header at commas outside quotes. Blank items are skipped, and the others keep their spaces.
fn split_outside_quotes(text: &str) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    text.split(move |letter| {
        is_quoted ^= letter == '"';
        letter == ',' && !is_quoted
    })
    .filter(|item| !item.trim().is_empty())
}

/// Parses `id="…"`, `emailAddress="…"` or `uri="…"`. The quotes are optional.
fn parse_grantee(item: &str) -> Option<NamedGrantee> {
    let (kind, name) = item.split_once('=')?;
    let name = name.trim();
    let name = match name.strip_prefix('"') {
        Some(rest) => rest.strip_suffix('"')?,
        None => name,
    };
    if name.is_empty() {
        return None;
    }
    match kind.trim().to_ascii_lowercase().as_str() {
        "id" => Some(NamedGrantee::Id(name.to_owned())),
        "emailaddress" => Some(NamedGrantee::Email(name.to_owned())),
        "uri" => Some(NamedGrantee::Uri(name.to_owned())),
        _ => None,
    }
}
