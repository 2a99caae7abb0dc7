//! `DeleteObjects`.

use cairn_types::name::BucketName;
use cairn_types::namespace::data::DeleteTarget;
use cairn_types::version::NamedVersion;

use super::lock::bypasses_governance;
use super::request::Request;
use crate::body::{BodyDeclaration, DeclaredChecksum};
use crate::code::Code;
use crate::error::S3Error;
use crate::route::parse_key;
use crate::xml::delete_objects::{DeleteDocument, DeleteLine};

/// Input of `DeleteObjects`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteObjectsInput {
    /// Bucket that the request addresses.
    pub bucket: BucketName,
    /// 1 to 1,000 entries in request order.
    pub entries: Vec<DeleteEntry>,
    /// Whether the response lists only the deletions that failed.
    pub quiet: bool,
}

/// Entry of a `DeleteObjects` request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeleteEntry {
    /// Object or version to delete.
    Target(DeleteTarget),
    /// Entry with an invalid key or version id, and the error to report for it.
    Refused(DeleteLine, S3Error),
}

impl DeleteObjectsInput {
    /// Checks that a checksum protects the document. Call this before the document is read.
    ///
    /// # Errors
    /// `InvalidRequest` if `body` declares neither an MD5 nor a checksum.
    pub fn check_protected(body: &BodyDeclaration) -> Result<(), S3Error> {
        if body.md5().is_none() && *body.checksum() == DeclaredChecksum::None {
            return Err(S3Error::invalid_request(
                "Missing required header for this request: Content-MD5 OR x-amz-checksum-*",
            ));
        }
        Ok(())
    }

    /// Parses the input. `document` is the result of `parse_delete`.
    ///
    /// # Errors
    /// `InvalidBucketName` if the request contains no bucket, `NotImplemented` for unsupported conditions.
    pub fn parse(request: &Request<'_>, mut document: DeleteDocument) -> Result<Self, S3Error> {
        let bypass_governance = bypasses_governance(request.headers());
        let supports_all = request
            .dialect()
            .evaluates_delete_conditions_on_size_and_time();
        let requires_object = request.dialect().conditional_delete_requires_object();
        for line in &mut document.objects {
            let condition = &mut line.condition;
            condition.must_exist = requires_object && condition.etag.is_some();
            if !supports_all && (condition.last_modified.is_some() || condition.len.is_some()) {
                return Err(S3Error::with_message(
                    Code::NotImplemented,
                    "The elements LastModifiedTime and Size are not implemented",
                ));
            }
        }
        let entries =
            document
                .objects
                .into_iter()
                .map(|line| match parse_target(&line, bypass_governance) {
                    Ok(target) => DeleteEntry::Target(target),
                    Err(error) => DeleteEntry::Refused(line, error),
                });
        Ok(Self {
            bucket: request.bucket()?,
            entries: entries.collect(),
            quiet: document.quiet,
        })
    }
}

/// Parses an entry. An error affects only this entry. A malformed version id is reported as `NoSuchVersion`.
fn parse_target(line: &DeleteLine, bypass_governance: bool) -> Result<DeleteTarget, S3Error> {
    let key = parse_key(&line.key)?;
    let version = line.version.as_deref().map(NamedVersion::parse);
    let version = version
        .transpose()
        .map_err(|_| S3Error::new(Code::NoSuchVersion))?;
    Ok(DeleteTarget {
        version,
        bypass_governance,
        condition: line.condition.clone(),
        ..key.into()
    })
}
