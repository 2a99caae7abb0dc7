//! Creation and deletion of a bucket.

use askama::Template;
use cairn_s3_client::Request;
use cairn_types::name::BucketName;
use cairn_types::namespace::data::Counters;

use super::pins;
use crate::layout::{BucketTab, Layout};
use crate::objects::{Folder, Item, Rights};
use crate::{Context, Link, PageError, Response, text};

#[derive(Template)]
#[template(path = "buckets/delete.html")]
struct DeleteBucketPage<'a> {
    context: &'a Context,
    root: Folder,
    /// All zero if the person may not list the bucket.
    counters: Counters,
    /// Selection of the bucket's whole contents; `None` if the person may not delete them.
    contents: Option<Item>,
}

pub(super) async fn create(context: &Context) -> Result<Response, PageError> {
    let name = BucketName::parse(context.field("name").trim())
        .and_then(|name| name.check_unreserved().map(|()| name))
        .map_err(|cause| PageError::invalid(text::buckets::invalid_name(cause)))?;
    // In us-east-1, CreateBucket also succeeds if the owner has the bucket already.
    match Rights::of(context, &name).await {
        Ok(_) => return Err(PageError::conflict(text::buckets::exists(&name))),
        Err(error) if error.is_not_found() => {}
        Err(error) => return Err(error),
    }
    let mut command = context.aws("s3api create-bucket").option("--bucket", &name);
    let has_lock = context.is_checked("lock");
    if has_lock {
        command = command.flag("--object-lock-enabled-for-bucket");
    }
    context
        .s3(Request::create_bucket(name.as_str(), has_lock))
        .await?;
    if context.is_checked("versioning") && !has_lock {
        let request = Request::enable_versioning(name.as_str());
        context.s3(request).await.map_err(|error| {
            let message = text::buckets::versioning_failed(&name, &error);
            error.with_message(message)
        })?;
        let enable = context
            .aws("s3api put-bucket-versioning")
            .option("--bucket", &name);
        command = command.and(enable.option("--versioning-configuration", "Status=Enabled"));
    }
    let notice = text::buckets::created(&name);
    Ok(context.done(&Folder::new(name, "").page(), notice, command))
}

pub(super) async fn review_deletion(context: &Context) -> Result<Response, PageError> {
    let name = context.bucket()?;
    let rights = Rights::of(context, &name).await?;
    if !rights.on_bucket("s3:DeleteBucket") {
        return Err(PageError::denied());
    }
    let contents = Item::Folder {
        prefix: String::new(),
        with_versions: rights.has_versions(),
    };
    let page = DeleteBucketPage {
        context,
        root: Folder::new(name.clone(), ""),
        counters: rights.counters().await?.unwrap_or_default(),
        contents: rights.may_delete(&contents).then_some(contents),
    };
    let title = text::buckets::delete_title(&name);
    Layout::bucket(&name, BucketTab::Settings, title)
        .render(context, &page)
        .await
}

pub(super) async fn delete(context: &Context) -> Result<Response, PageError> {
    let name = context.bucket()?;
    context.s3(Request::delete_bucket(name.as_str())).await?;
    let command = context.aws("s3api delete-bucket").option("--bucket", &name);
    let mut response = context.done(&Link::to(""), text::buckets::deleted(&name), command);
    pins::retain(context, &mut response, |pin| pin.bucket != name);
    Ok(response)
}
