//! Page of the multipart uploads that are neither completed nor aborted.

use askama::Template;
use cairn_policy::Resource;
use cairn_s3_client::{ListedUpload, UploadMarker, UploadSize};
use cairn_types::name::{BucketName, ObjectKey};
use cairn_types::time::Timestamp;
use futures::future::try_join_all;

use super::NamedUpload;
use crate::layout::{BucketTab, Layout};
use crate::{Context, Link, PageError, Response, format, text};

/// Uploads on one page. Each costs one `ListParts`.
const PAGE_LEN: u32 = 25;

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
    stored: Option<UploadSize>,
    abort: Option<Link>,
}

pub(super) async fn list(context: &Context) -> Result<Response, PageError> {
    let bucket = context.bucket()?;
    let after = UploadMarker {
        key: context.query("key-marker").to_owned(),
        id: context.query("upload-id-marker").to_owned(),
    };
    let client = context.client()?;
    let listed = client
        .list_uploads(bucket.as_str(), &after, PAGE_LEN)
        .await?;
    let rows = listed.uploads.into_iter();
    let uploads = try_join_all(rows.map(|row| describe(context, &bucket, row)));
    let next = listed.next.map(|next| {
        first_page(&bucket)
            .with("key-marker", next.key)
            .with("upload-id-marker", next.id)
    });
    let page = UnfinishedPage {
        context,
        uploads: uploads.await?,
        first: context.optional("key-marker").map(|_| first_page(&bucket)),
        next,
    };
    let layout = Layout::bucket(&bucket, BucketTab::Uploads, text::uploads::title());
    layout.render(context, &page).await
}

pub(super) async fn abort(context: &Context) -> Result<Response, PageError> {
    let bucket = context.bucket()?;
    let key = context.key()?;
    let request = NamedUpload::of(context)?.address().abort();
    context.s3(request).await?;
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
    let key = row.key;
    let id = &row.id;
    let parsed = ObjectKey::parse(&key).map_err(PageError::internal)?;
    let object = Resource::Object(bucket, &parsed);
    let stored = if context.may("s3:ListMultipartUploadParts", object).await {
        let upload = cairn_s3_client::Upload {
            bucket: bucket.as_str(),
            key: &key,
            id,
        };
        // The upload may just have ended, or need the key of its SSE-C encryption.
        context.client()?.upload_size(upload).await.ok()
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
        started: row.started,
        initiator: row.initiator,
        stored,
        abort: may_abort.then_some(abort),
    })
}
