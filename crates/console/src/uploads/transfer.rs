//! Steps of an upload, called by `transfer.js`. The bytes go from the browser directly to S3.
//!
//! The browser keeps the ETags of its parts. So an upload needs no permission but `s3:PutObject`, consists
//! only of parts that this browser sent, and its completion can be repeated after a lost response.

use std::collections::BTreeMap;

use cairn_policy::Resource;
use cairn_s3_client::{Condition, Listing, ListingKind, Marker, Object, PARTS_MAX, Part};
use cairn_types::checksum::ChecksumAlgorithm;
use serde_json::json;

use super::NamedUpload;
use crate::{Context, PageError, Response, URL_LIFETIME, response};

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
    let request = Object::new(bucket.as_str(), key.as_str())
        .create_upload()
        .header("content-type", content_type(context));
    let id = context.client()?.create_upload(request).await?;
    Ok(response::json(&json!({ "upload": id })))
}

/// Presigns the upload of one part, or of a whole small file. The signature covers the checksum.
pub(super) async fn sign(context: &Context) -> Result<Response, PageError> {
    let bucket = context.bucket()?;
    let key = context.key()?;
    let object = Resource::Object(&bucket, &key);
    context.require("s3:PutObject", object).await?;
    let mut headers = BTreeMap::from([("x-amz-checksum-crc32", context.field("checksum"))]);
    let mut request = if context.is_checked("multipart") {
        // S3 rejects the number 0, like any other invalid one.
        let number = context.field("part").parse().unwrap_or(0);
        NamedUpload::of(context)?.address().put_part(number)
    } else {
        headers.insert("content-type", content_type(context));
        let request = Object::new(bucket.as_str(), key.as_str()).put();
        if context.is_checked("replace") {
            request
        } else {
            request.only_if_absent_by_query()
        }
    };
    for (name, value) in &headers {
        request = request.header(name, value);
    }
    let url = context.presign_for_script(request, URL_LIFETIME)?;
    Ok(response::json(&json!({ "url": url, "headers": headers })))
}

/// Joins the parts. S3 compares their ETags and their total length with the values from the browser.
pub(super) async fn complete(context: &Context) -> Result<Response, PageError> {
    let etags = context.field("etags").split(',');
    let parts: Vec<_> = (1..=PARTS_MAX)
        .zip(etags)
        .map(|(number, etag)| Part {
            number,
            etag: etag.to_owned(),
            checksum: None,
        })
        .collect();
    let condition = if context.is_checked("replace") {
        Condition::Always
    } else {
        Condition::Absent
    };
    let request = NamedUpload::of(context)?.address().complete(&parts);
    let request = request
        .only_if_len(context.field("size"))
        .only_if(condition);
    context.s3(request).await?;
    Ok(response::json(&json!({})))
}

/// Reports whether the object has the length and the checksum of a small file.
pub(super) async fn compare(context: &Context) -> Result<Response, PageError> {
    let bucket = context.bucket()?;
    let key = context.key()?;
    let object = Object::new(bucket.as_str(), key.as_str());
    let stored = context.client()?.head(object).await?;
    let is_equal = stored.size().to_string() == context.field("size")
        && stored.checksum() == Some((ChecksumAlgorithm::Crc32, context.field("checksum")));
    Ok(response::json(&json!({ "isEqual": is_equal })))
}

/// Aborts the upload unless it has already ended.
pub(super) async fn cancel(context: &Context) -> Result<Response, PageError> {
    let request = NamedUpload::of(context)?.address().abort();
    context.s3_optional(request).await?;
    Ok(response::json(&json!({})))
}

/// Returns whether the person can see an object with the key of the upload. `HeadObject` would count as a
/// failed request for every new file.
async fn is_listed(context: &Context) -> Result<bool, PageError> {
    let bucket = context.bucket()?;
    let key = context.key()?;
    if !context.may_list(&bucket, key.as_str()).await {
        return Ok(false);
    }
    let listing = Listing {
        prefix: Some(key.as_str()),
        delimiter: "/",
        limit: Some(1),
        ..Listing::new(bucket.as_str(), ListingKind::Objects)
    };
    let page = context.client()?.list(&listing, &Marker::default()).await?;
    Ok(page
        .versions
        .iter()
        .any(|listed| listed.key == key.as_str()))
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
