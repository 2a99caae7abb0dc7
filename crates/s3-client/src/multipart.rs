//! Multipart uploads.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use cairn_s3::uri::encode;
use cairn_s3::xml::Reply;
use http::request::Builder;
use http::{Method, Request, Response, header};

use super::{Bucket, if_found, is_truncated, rejection};

/// Timeout for one attempt to complete an upload. Some servers copy all parts at that point.
const COMPLETION_TIMEOUT: Duration = Duration::from_mins(15);

/// Open multipart upload.
pub(crate) struct Upload {
    /// Path of the object, with the id of the upload as the query.
    target: String,
    /// `Part` element of each stored part, in order.
    parts: Vec<String>,
}

impl Bucket {
    /// Opens an upload. A repeated attempt may leave another one behind, which `abort_uploads` finds.
    pub(crate) async fn create_upload(&self, name: &str) -> io::Result<Upload> {
        let request = Request::post(format!("{}?uploads", self.path(name)));
        let response = self.call(request, Bytes::new()).await?;
        let response = Reply::parse(response.body()).document;
        let id = response.find("UploadId");
        let id = id.ok_or_else(|| io::Error::other("the response has no upload id"))?;
        Ok(Upload {
            target: self.upload_target(name, id),
            parts: Vec::new(),
        })
    }

    /// Stores the next part of an upload.
    pub(crate) async fn put_part(&self, upload: &mut Upload, content: Bytes) -> io::Result<()> {
        let number = upload.parts.len() + 1;
        let target = format!("{}&partNumber={number}", upload.target);
        let response = self.put_at(target, content).await?;
        let etag = response.headers().get(header::ETAG);
        let etag = etag.and_then(|etag| etag.to_str().ok());
        let etag = etag.ok_or_else(|| io::Error::other("the response has no ETag"))?;
        let etag = etag.replace('&', "&amp;").replace('<', "&lt;");
        let part = format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>");
        upload.parts.push(part);
        Ok(())
    }

    /// Completes an upload. An upload that no longer exists is not an error, because an earlier attempt may have
    /// completed it. So the caller has to check that the object exists.
    pub(crate) async fn complete_upload(&self, upload: Upload) -> io::Result<()> {
        let parts = upload.parts.concat();
        let body = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
        let request = Request::post(upload.target);
        if_found(self.call_completion(request, body.into()).await).map(drop)
    }

    /// Like [`Self::call`], for a request that completes an upload.
    ///
    /// # Errors
    /// When the server does not reply, or rejects the request, possibly with the status 200.
    pub async fn call_completion(
        &self,
        request: Builder,
        body: Bytes,
    ) -> io::Result<Response<Bytes>> {
        let response = self.call_within(COMPLETION_TIMEOUT, request, body).await?;
        // S3 may send the status 200 first, and an error in the body later.
        let body = Reply::parse(response.body()).document;
        if !body.find_all(&["Code"]).is_empty() {
            return Err(rejection(&Method::POST, &response));
        }
        Ok(response)
    }

    /// Aborts the open uploads of an object. Fails if more than one page of them exists; a further call continues.
    pub(crate) async fn abort_uploads(&self, name: &str) -> io::Result<()> {
        let key = self.key(name);
        let target = format!("/{}?uploads&prefix={}", self.config.bucket, encode(&key));
        let page = self.call(Request::get(target), Bytes::new()).await?;
        let page = Reply::parse(page.body());
        let [keys, ids] = ["Key", "UploadId"].map(|name| page.document.find_all(&[name]));
        let targets: Vec<String> = std::iter::zip(keys, ids)
            .filter(|(listed, _)| listed.text() == key)
            .map(|(_, id)| self.upload_target(name, id.text()))
            .collect();
        for target in targets {
            if_found(self.call(Request::delete(target), Bytes::new()).await)?;
        }
        if is_truncated(&page)? {
            return Err(io::Error::other("more uploads are left to abort"));
        }
        Ok(())
    }

    fn upload_target(&self, name: &str, id: &str) -> String {
        format!("{}?uploadId={}", self.path(name), encode(id))
    }
}
