//! Steps of an upload, called by `transfer.js`. The bytes go from the browser directly to S3.
//!
//! The browser keeps the ETags of its parts. So an upload needs no permission but `s3:PutObject`, consists
//! only of parts that this browser sent, and its completion can be repeated after a lost response.

use std::collections::BTreeMap;

use cairn_policy::Resource;
use cairn_s3::xml::writer::XmlWriter;
use http::Method;
use serde_json::json;

use super::upload_request;
use crate::{Context, PageError, Response, S3Request, URL_LIFETIME, documents, link, response};

/// Highest part number that S3 accepts.
pub(crate) const MAX_PARTS: u16 = 10_000;

documents! {
    /// Result of `CreateMultipartUpload`.
    struct CreatedUpload { UploadId: String }
    /// Result of `ListObjectsV2` with at most one entry.
    struct FirstObject { Contents: ListedObject }
    struct ListedObject { Key: String }
}

/// Checks whether the upload would replace an object, and creates a multipart upload if one is requested.
pub(super) async fn start(context: &Context) -> Result<Response, PageError> {
    let bucket = context.bucket()?;
    let key = context.key()?;
    let object = Resource::Object(&bucket, &key);
    context.require("s3:PutObject", object).await?;
    if !context.is_checked("replace") && is_listed(context).await? {
        return Ok(response::json(&json!({ "exists": true })));
    }
    if !context.is_checked("multipart") {
        return Ok(response::json(&json!({})));
    }
    let request = S3Request::object(Method::POST, &bucket, key.as_str())
        .flag("uploads")
        .header("content-type", content_type(context));
    let created: CreatedUpload = context.s3(request).await?.read()?;
    Ok(response::json(&json!({ "upload": created.UploadId })))
}

/// Presigns the upload of one part, or of a whole small file. The signature covers the checksum.
pub(super) async fn sign(context: &Context) -> Result<Response, PageError> {
    let bucket = context.bucket()?;
    let key = context.key()?;
    let object = Resource::Object(&bucket, &key);
    context.require("s3:PutObject", object).await?;
    let mut headers = BTreeMap::from([("x-amz-checksum-crc32", context.field("checksum"))]);
    let mut request = if context.is_checked("multipart") {
        upload_request(context, Method::PUT)?.query("partNumber", context.field("part"))
    } else {
        headers.insert("content-type", content_type(context));
        let request = S3Request::object(Method::PUT, &bucket, key.as_str());
        // To a conditional header, browsers add `Cache-Control`, which S3 would store with the object.
        match condition(context) {
            Some((name, value)) => request.query(name, value),
            None => request,
        }
    };
    for (name, value) in &headers {
        request = request.header(name, value);
    }
    let url = context.presign_for_script(&request, URL_LIFETIME)?;
    Ok(response::json(&json!({ "url": url, "headers": headers })))
}

/// Joins the parts. S3 compares their ETags and their total length with the values from the browser.
pub(super) async fn complete(context: &Context) -> Result<Response, PageError> {
    let mut request = upload_request(context, Method::POST)?
        .header("x-amz-mp-object-size", context.field("size"))
        .body(completion(context.field("etags").split(',')));
    if let Some((name, value)) = condition(context) {
        request = request.header(name, value);
    }
    context.s3(request).await?;
    Ok(response::json(&json!({})))
}

/// Returns the document of `CompleteMultipartUpload` for parts that are numbered from 1.
pub(crate) fn completion<'a>(etags: impl Iterator<Item = &'a str>) -> String {
    let mut document = XmlWriter::fragment();
    document.open("CompleteMultipartUpload");
    for (number, etag) in (1..=MAX_PARTS).zip(etags) {
        document.group(
            "Part",
            &[("PartNumber", &number.to_string()), ("ETag", etag)],
        );
    }
    document.close("CompleteMultipartUpload");
    document.finish()
}

/// Reports whether the object has the length and the checksum of a small file.
pub(super) async fn compare(context: &Context) -> Result<Response, PageError> {
    let request = S3Request::object(Method::HEAD, &context.bucket()?, context.key()?.as_str());
    let stored = context
        .s3(request.header("x-amz-checksum-mode", "ENABLED"))
        .await?;
    let is_equal = stored.header("content-length") == Some(context.field("size"))
        && stored.header("x-amz-checksum-crc32") == Some(context.field("checksum"));
    Ok(response::json(&json!({ "isEqual": is_equal })))
}

/// Aborts the upload unless it has already ended.
pub(super) async fn cancel(context: &Context) -> Result<Response, PageError> {
    let request = upload_request(context, Method::DELETE)?;
    context.s3_optional(request).await?;
    Ok(response::json(&json!({})))
}

/// Returns the header that protects an existing object, unless the person has chosen to replace it.
fn condition(context: &Context) -> Option<(&'static str, &'static str)> {
    (!context.is_checked("replace")).then_some(("if-none-match", "*"))
}

/// Returns whether the person can see an object with the key of the upload. `HeadObject` would count as a
/// failed request for every new file.
async fn is_listed(context: &Context) -> Result<bool, PageError> {
    let bucket = context.bucket()?;
    let key = context.key()?;
    if !context.may_list(&bucket, key.as_str()).await {
        return Ok(false);
    }
    let request = S3Request::bucket(Method::GET, &bucket)
        .query("list-type", 2)
        .query("encoding-type", "url")
        .query("prefix", key.as_str())
        .query("delimiter", "/")
        .query("max-keys", 1);
    let listing: FirstObject = context.s3(request).await?.read()?;
    Ok(link::decode(&listing.Contents.Key)? == key.as_str())
}

/// Returns the type that the browser reported, except for formats that browsers report wrongly or not at all.
fn content_type(context: &Context) -> &str {
    let (_, extension) = context.query("key").rsplit_once('.').unwrap_or_default();
    match (
        extension.to_ascii_lowercase().as_str(),
        context.field("type"),
    ) {
        // Windows reports the type of Excel files.
        ("csv", _) => "text/csv",
        ("parquet", _) => "application/vnd.apache.parquet",
        ("jsonl" | "log" | "md" | "toml" | "yaml" | "yml", "") => "text/plain",
        (_, "") => "application/octet-stream",
        (_, reported) => reported,
    }
}
