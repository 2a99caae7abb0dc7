//! Named objects that are stored part by part.

use std::io;

use bytes::Bytes;
use cairn_s3::xml::Reply;
use http::Method;

use super::Bucket;
use crate::error::if_found;
use crate::listing::is_truncated;
use crate::{Object, Part, Request, Upload};

/// Multipart upload with the parts that are stored so far.
pub(crate) struct OpenUpload {
    key: String,
    id: String,
    parts: Vec<Part>,
}

impl Bucket {
    /// Opens an upload. A repeated attempt may leave another one behind, which `abort_uploads` finds.
    pub(crate) async fn create_upload(&self, name: &str) -> io::Result<OpenUpload> {
        let key = self.key(name);
        let request = Object::new(&self.name, &key).create_upload();
        Ok(OpenUpload {
            id: self.client.create_upload(request).await?,
            key,
            parts: Vec::new(),
        })
    }

    /// Stores the next part of an upload.
    pub(crate) async fn put_part(&self, open: &mut OpenUpload, content: Bytes) -> io::Result<()> {
        let number = open.parts.last().map_or(1, |last| last.number + 1);
        let request = self.upload(&open.key, &open.id).put_part(number);
        let response = self.store(request, content).await?;
        let etag = response.header("etag");
        let etag = etag.ok_or_else(|| io::Error::other("the response has no ETag"))?;
        open.parts.push(Part {
            number,
            etag: etag.to_owned(),
            checksum: None,
        });
        Ok(())
    }

    /// Completes an upload. An upload that no longer exists is not an error, because an earlier attempt may have
    /// completed it. So the caller has to check that the object exists.
    pub(crate) async fn complete_upload(&self, open: OpenUpload) -> io::Result<()> {
        let request = self.upload(&open.key, &open.id).complete(&open.parts);
        if_found(self.client.send(request).await)?;
        Ok(())
    }

    /// Aborts the open uploads of an object. Fails if more than one page of them exists; a further call continues.
    pub(crate) async fn abort_uploads(&self, name: &str) -> io::Result<()> {
        let key = self.key(name);
        let request = Request::bucket(Method::GET, &self.name).flag("uploads");
        let response = self.client.send(request.query("prefix", &key)).await?;
        let page = Reply::parse(&response.body);
        let keys = page.document.find_all(&["Key"]);
        let ids = page.document.find_all(&["UploadId"]);
        let requests: Vec<Request> = std::iter::zip(keys, ids)
            .filter(|(listed, _)| listed.text() == key)
            .map(|(_, id)| self.upload(&key, id.text()).abort())
            .collect();
        for request in requests {
            if_found(self.client.send(request).await)?;
        }
        if is_truncated(&page).map_err(io::Error::other)? {
            return Err(io::Error::other("more uploads are left to abort"));
        }
        Ok(())
    }

    fn upload<'a>(&'a self, key: &'a str, id: &'a str) -> Upload<'a> {
        Upload {
            bucket: &self.name,
            key,
            id,
        }
    }
}
