//! Uploads from the browser, and the unfinished uploads of a bucket.

mod transfer;
mod unfinished;

use http::Method;

pub(crate) use self::transfer::{CreatedUpload, MAX_PARTS, completion};
use crate::{Context, PageError, Route, S3Request, routes, text};

pub(crate) const ROUTES: &[Route] = routes![
    GET "uploads" SignedIn => unfinished::list,
    POST "abort-upload" SignedIn => unfinished::abort | unfinished::list,
    POST "start-upload" SignedIn => transfer::start,
    POST "sign-upload" SignedIn => transfer::sign,
    POST "complete-upload" SignedIn => transfer::complete,
    POST "compare-upload" SignedIn => transfer::compare,
    POST "cancel-upload" SignedIn => transfer::cancel,
];

/// Builds a request for the multipart upload in the query. The ID is required, because the same request
/// without it would overwrite or delete the object.
fn upload_request(context: &Context, method: Method) -> Result<S3Request, PageError> {
    let request = S3Request::object(method, &context.bucket()?, context.key()?.as_str());
    let id = context.optional("upload");
    let id = id.ok_or_else(|| PageError::invalid(text::uploads::missing_id()))?;
    Ok(request.query("uploadId", id))
}
