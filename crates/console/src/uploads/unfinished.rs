//! Page of the multipart uploads that are neither completed nor aborted.

use askama::Template;
use cairn_policy::Resource;
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::time::Timestamp;
use futures::future::try_join_all;
use http::Method;

use super::upload_request;
use crate::layout::{BucketTab, Layout};
use crate::{Context, Link, PageError, Response, S3Request, documents, format, link, text};

/// Uploads on one page. Each costs one `ListParts`.
const PAGE_LEN: usize = 25;

documents! {
    /// Result of `ListMultipartUploads`.
    struct UploadListing {
        Upload: Vec<ListedUpload>, IsTruncated: bool, NextKeyMarker: String, NextUploadIdMarker: String,
    }
    struct ListedUpload { Key: String, UploadId: String, Initiated: Option<Timestamp>, Initiator: Initiator }
    struct Initiator { DisplayName: String }
    /// Result of `ListParts`.
    struct PartListing { Part: Vec<ListedPart>, IsTruncated: bool }
    struct ListedPart { Size: Option<u64> }
}

#[derive(Template)]
#[template(path = "uploads/unfinished.html")]
struct UnfinishedPage<'a> {
    context: &'a Context,
    uploads: Vec<Upload>,
    first: Option<Link>,
    next: Option<Link>,
}

struct Upload {
    key: String,
    started: Option<Timestamp>,
    initiator: String,
    /// `None` if the parts cannot be listed.
    stored: Option<StoredParts>,
    abort: Option<Link>,
}

/// Sum over the first page of an upload's parts.
struct StoredParts {
    len: u64,
    has_more: bool,
}

pub(super) async fn list(context: &Context) -> Result<Response, PageError> {
    let bucket = context.bucket()?;
    let mut request = S3Request::bucket(Method::GET, &bucket)
        .flag("uploads")
        .query("encoding-type", "url")
        .query("max-uploads", PAGE_LEN);
    for name in ["key-marker", "upload-id-marker"] {
        if let Some(marker) = context.optional(name) {
            request = request.query(name, marker);
        }
    }
    let listing: UploadListing = context.s3(request).await?.read()?;
    let rows = listing.Upload.into_iter();
    let uploads = try_join_all(rows.map(|row| describe(context, &bucket, row)));
    let next = first_page(&bucket)
        .with("key-marker", link::decode(&listing.NextKeyMarker)?)
        .with("upload-id-marker", listing.NextUploadIdMarker);
    let page = UnfinishedPage {
        context,
        uploads: uploads.await?,
        first: context.optional("key-marker").map(|_| first_page(&bucket)),
        next: listing.IsTruncated.then_some(next),
    };
    let layout = Layout::bucket(&bucket, BucketTab::Uploads, text::uploads::title());
    layout.render(context, &page).await
}

pub(super) async fn abort(context: &Context) -> Result<Response, PageError> {
    let bucket = context.bucket()?;
    let key = context.key()?;
    context.s3(upload_request(context, Method::DELETE)?).await?;
    let command = context
        .aws("s3api abort-multipart-upload")
        .option("--bucket", &bucket)
        .option("--key", key.as_str())
        .option("--upload-id", context.query("upload"));
    let notice = text::uploads::aborted(format::name(key.as_str()));
    Ok(context.done(&first_page(&bucket), notice, command))
}

fn first_page(bucket: &BucketName) -> Link {
    Link::to("uploads").with("bucket", bucket)
}

async fn describe(
    context: &Context,
    bucket: &BucketName,
    row: ListedUpload,
) -> Result<Upload, PageError> {
    let key = link::decode(&row.Key)?;
    let id = &row.UploadId;
    let parsed = ObjectKey::parse(&key).map_err(PageError::internal)?;
    let object = Resource::Object(bucket, &parsed);
    let stored = if context.may("s3:ListMultipartUploadParts", object).await {
        let request = S3Request::object(Method::GET, bucket, &key).query("uploadId", id);
        stored_parts(context, request).await
    } else {
        None
    };
    let may_abort = context.may("s3:AbortMultipartUpload", object).await;
    let abort = Link::to("abort-upload")
        .with("bucket", bucket)
        .with("key", &key)
        .with("upload", id);
    Ok(Upload {
        key,
        started: row.Initiated,
        initiator: row.Initiator.DisplayName,
        stored,
        abort: may_abort.then_some(abort),
    })
}

/// Returns `None` on errors: the upload may just have ended, or need the key of its SSE-C encryption.
async fn stored_parts(context: &Context, request: S3Request) -> Option<StoredParts> {
    let parts: PartListing = context.s3(request).await.ok()?.read().ok()?;
    Some(StoredParts {
        len: parts.Part.iter().filter_map(|part| part.Size).sum(),
        has_more: parts.IsTruncated,
    })
}
