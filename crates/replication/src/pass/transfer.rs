//! Transfer of a new version or delete marker. Bytes are streamed, and verified by their MD5.

mod multipart;
mod refill;

use std::ops::Range;

use cairn_s3::checksum;
use cairn_s3::replication::Rule;
use cairn_s3_client::Request;
use cairn_types::checksum::{Checksum, ObjectChecksum};
use cairn_types::encryption::EncryptionMode;
use cairn_types::etag::ETag;
use cairn_types::object::ObjectVersion;
use cairn_types::storage_class::StorageClass;
use futures::{FutureExt, StreamExt};
use http::HeaderMap;

use super::Pass;
use crate::error::CopyError;
use crate::source::{ObjectReader, Version, travel_len};
use crate::{headers, native};

/// Bytes of a version that one request carries.
struct Body {
    range: Range<u64>,
    /// `None` if the bytes have no ETag that derives from their MD5.
    etag: Option<ETag>,
    checksum: Option<ObjectChecksum>,
    /// See `SealedHeaders::default_checksum`.
    default_checksum: Option<Checksum>,
}

impl Pass {
    /// Creates the copy of a version, and returns the headers of the last response.
    pub(super) async fn create(
        &self,
        version: &Version,
        rule: &Rule,
    ) -> Result<HeaderMap, CopyError> {
        let link = &self.link;
        let target = link.object(&version.key);
        let Some(object) = &version.object else {
            let mut request = target.delete();
            if link.capabilities.is_native {
                request = native::creation(request, version);
            }
            let open = || futures::future::ok::<_, CopyError>(futures::stream::empty().boxed());
            let response = link.client.upload_from(request, 0, open).await?;
            return Ok(response.headers);
        };
        let reader = link.source.open(object).await?;
        if object.content.shown_parts().is_some() {
            let request = self.described(target.create_upload(), version, object, rule);
            return self.upload(request, version, &reader).boxed().await;
        }
        let body = whole_body(version, object);
        let request = self.described(target.put(), version, object, rule);
        self.put(request, &reader, &body).await
    }

    /// Adds the headers of a new version to the request that creates it.
    fn described(
        &self,
        request: Request,
        version: &Version,
        object: &ObjectVersion,
        rule: &Rule,
    ) -> Request {
        let mut request = headers::with_encryption(request, object, rule, self.link.sse_s3);
        if rule.destination.overrides_owner && self.link.sender.actor.is_some() {
            request = request.header("x-amz-acl", "bucket-owner-full-control");
        }
        for (name, value) in headers::stored(&object.headers) {
            request = request.header(&name, value);
        }
        request = headers::with_settings(
            request,
            &object.settings.tags,
            self.lock_in_force(object.settings.lock),
        );
        let mut class = rule.destination.storage_class;
        if self.link.capabilities.is_native {
            class = class.or(Some(object.headers.storage_class));
            request = native::creation(request, version);
        } else {
            request = request.header(
                headers::SOURCE_VERSION,
                version.id.with_foreign(None).to_string(),
            );
        }
        request.optional_header("x-amz-storage-class", class.map(StorageClass::name))
    }

    async fn put(
        &self,
        request: Request,
        reader: &ObjectReader<'_>,
        body: &Body,
    ) -> Result<HeaderMap, CopyError> {
        let link = &self.link;
        let object = reader.object;
        // The ETag is not the MD5 under SSE-KMS and SSE-C.
        let is_masked = matches!(
            headers::encryption_mode(object),
            Some(EncryptionMode::Kms(_) | EncryptionMode::Customer)
        );
        let md5 = match &body.etag {
            Some(etag) if !is_masked => etag.md5(),
            _ => reader.md5(body.range.clone()).await?,
        };
        let mut request = request.content_md5(md5);
        if let Some(mut sealed) = headers::sealed(object) {
            sealed.checksum = body.checksum.as_ref().map(|sum| sum.checksum.clone());
            sealed.default_checksum.clone_from(&body.default_checksum);
            request = request.edit_headers(|headers| sealed.write(headers));
        } else if let Some(ObjectChecksum { checksum, .. }) = &body.checksum
            && link.capabilities.is_native
        {
            // Other servers support few algorithms, or none.
            request = request.header(
                checksum::header_name(checksum.algorithm()),
                checksum::encode(checksum),
            );
        }
        let len = body.range.end - body.range.start;
        let open = || reader.stream(body.range.clone()).boxed();
        let response = link.client.upload_from(request, len, open).await?;
        link.source
            .services
            .metrics
            .counter("cairn_replication_bytes_total", &[])
            .inc_by(len);
        Ok(response.headers)
    }
}

/// Describes the bytes of a version without parts.
fn whole_body(version: &Version, object: &ObjectVersion) -> Body {
    // The ETag from the source of an import or from a backup need not be an MD5.
    let origin = &version.state.origin;
    let is_kept = origin.is_imported()
        || (origin.is_restored() && origin.kept_etag().is_some())
        || version.id.foreign().is_some();
    Body {
        range: 0..travel_len(object),
        etag: (!is_kept).then(|| object.etag.clone()),
        checksum: object.checksum.clone(),
        default_checksum: None,
    }
}

/// Describes a range that has no record of its own.
const fn bare_body(start: u64, len: u64) -> Body {
    Body {
        range: start..start + len,
        etag: None,
        checksum: None,
        default_checksum: None,
    }
}
