//! Uploads from the browser, and the unfinished uploads of a bucket.

mod transfer;
mod unfinished;

use cairn_s3_client::Upload;
use cairn_types::name::{BucketName, ObjectKey};

use crate::{Context, PageError, Route, routes, text};

pub(crate) const ROUTES: &[Route] = routes![
    GET "uploads" SignedIn => unfinished::list,
    POST "abort-upload" SignedIn => unfinished::abort | unfinished::list,
    POST "start-upload" SignedIn => transfer::start,
    POST "sign-upload" SignedIn => transfer::sign,
    POST "complete-upload" SignedIn => transfer::complete,
    POST "compare-upload" SignedIn => transfer::compare,
    POST "cancel-upload" SignedIn => transfer::cancel,
];

/// Multipart upload in the query of the request.
struct NamedUpload<'a> {
    bucket: BucketName,
    key: ObjectKey,
    id: &'a str,
}

impl<'a> NamedUpload<'a> {
    /// The ID is required, because the same requests without it would overwrite or delete the object.
    fn of(context: &'a Context) -> Result<Self, PageError> {
        let missing = || PageError::invalid(text::uploads::missing_id());
        Ok(Self {
            bucket: context.bucket()?,
            key: context.key()?,
            id: context.optional("upload").ok_or_else(missing)?,
        })
    }

    fn address(&self) -> Upload<'_> {
        Upload {
            bucket: self.bucket.as_str(),
            key: self.key.as_str(),
            id: self.id,
        }
    }
}
