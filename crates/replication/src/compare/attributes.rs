//! Comparison of a version with its copy.

use bytes::Bytes;
use cairn_s3::dialect::HeaderEncoding;
use cairn_s3::encoded_word;
use cairn_s3::replication::Rule;
use cairn_s3::xml::tagging::parse_tagging;
use cairn_types::encryption::EncryptionMode;
use cairn_types::etag::ETag;
use cairn_types::lock::{LegalHold, ObjectLock};
use cairn_types::object::ObjectVersion;
use cairn_types::tag::Tags;
use http::{HeaderMap, HeaderName, Method};

use super::{Comparison, DifferenceKind, Verdict};
use crate::error::CopyError;
use crate::link::copy_reader::CopyReader;
use crate::source::travel_len;
use crate::{Omission, headers};

impl Comparison<'_> {
    /// Compares a version with the copy that has the id `id` and the headers `found`.
    pub(super) async fn check_attributes(
        &self,
        object: &ObjectVersion,
        rule: &Rule,
        id: &str,
        found: &HeaderMap,
    ) -> Result<Verdict, CopyError> {
        let differs = |kind, detail| Ok(Verdict::Differs(kind, detail));
        let len = headers::text(found, "content-length").unwrap_or("no");
        if len.parse() != Ok(object.len) {
            return differs(
                DifferenceKind::Content,
                format!("{len} bytes instead of {}", object.len),
            );
        }
        let etag = headers::text(found, "etag").unwrap_or_default();
        if self.has_comparable_etag(object, found) && ETag::parse(etag).as_ref() != Ok(&object.etag)
        {
            return differs(
                DifferenceKind::Content,
                format!("ETag {etag} instead of \"{}\"", object.etag),
            );
        }
        if self.request.content
            && let Some(offset) = self.first_other_byte(object, id).await?
        {
            return differs(DifferenceKind::Content, format!("byte {offset} differs"));
        }
        if let Some(name) = other_header(object, found) {
            return differs(DifferenceKind::Metadata, format!("{name} differs"));
        }
        if let Some(name) = self.other_lock(object.settings.lock, headers::lock(found)) {
            return differs(DifferenceKind::Lock, format!("the {name} differs"));
        }
        let copy = self.link.version(&object.key, id);
        let request = copy.setting(Method::GET, "tagging");
        let response = self.link.client.send(request).await?;
        let tags = parse_tagging(&response.body)
            .ok()
            .and_then(|tags| Tags::of_object(tags).ok());
        if tags.as_ref() != Some(&object.settings.tags) {
            return differs(DifferenceKind::Tags, "the tags differ".to_owned());
        }
        let acl = self.link.compare_acl(object, rule, id).await?;
        match acl.update {
            Some(_) => differs(DifferenceKind::Acl, "the grants differ".to_owned()),
            None if acl.is_complete => Ok(Verdict::Equal),
            None => Ok(Verdict::Omitted(Omission::Acl)),
        }
    }

    /// Whether equal bytes have equal ETags. Encryption changes them, on some servers even SSE-S3.
    fn has_comparable_etag(&self, object: &ObjectVersion, found: &HeaderMap) -> bool {
        let is_masked = matches!(
            headers::encryption_mode(object),
            Some(EncryptionMode::Kms(_))
        );
        let is_encrypted = headers::text(found, headers::ENCRYPTION)
            .is_some_and(|form| form != "AES256" || object.etag.part_count() > 0);
        self.link.capabilities.is_native || !(is_masked || is_encrypted)
    }

    fn other_lock(&self, own: ObjectLock, found: ObjectLock) -> Option<&'static str> {
        let capabilities = self.link.capabilities;
        let now = self.link.source.now();
        let retention = |lock: ObjectLock| {
            lock.retention
                .filter(|retention| retention.until > now)
                .map(|retention| (retention.mode, retention.until.as_secs()))
        };
        let is_held = |lock: ObjectLock| lock.legal_hold == Some(LegalHold::On);
        let may_be_default = retention(own).is_none()
            && (capabilities.has_default_retention || !capabilities.has_lock);
        if retention(own) != retention(found) && !may_be_default {
            return Some("retention");
        }
        (is_held(own) != is_held(found)).then_some("legal hold")
    }

    async fn first_other_byte(
        &self,
        object: &ObjectVersion,
        id: &str,
    ) -> Result<Option<u64>, CopyError> {
        let reader = self.link.source.open(object).await?;
        let mut download = reader.download(0..travel_len(object)).await?;
        let mut copy = CopyReader::new(&self.link, object, id);
        let mut offset = 0;
        let mut theirs = Bytes::new();
        while let Some(mut ours) = download.next().await? {
            while !ours.is_empty() {
                if theirs.is_empty() {
                    let Some(next) = copy.next().await? else {
                        return Ok(Some(offset));
                    };
                    theirs = next;
                }
                let len = ours.len().min(theirs.len());
                let left = ours.split_to(len);
                let right = theirs.split_to(len);
                if left != right {
                    let equal = left
                        .iter()
                        .zip(&right)
                        .take_while(|(left, right)| left == right);
                    return Ok(Some(offset + equal.count() as u64));
                }
                offset += len as u64;
            }
        }
        Ok(None)
    }
}

/// Returns the name of a stored header that the copy lacks, has with another value, or has in addition.
fn other_header(object: &ObjectVersion, found: &HeaderMap) -> Option<String> {
    let expected = headers::stored(&object.headers);
    let changed = expected.iter().find(|(name, value)| {
        let found = found.get(name).map_or_default(http::HeaderValue::as_bytes);
        let encodings = [HeaderEncoding::EncodedWord, HeaderEncoding::Latin1];
        let decoded = std::str::from_utf8(found)
            .ok()
            .and_then(encoded_word::decode);
        let text = encoded_word::decode(value).unwrap_or_else(|| (*value).to_owned());
        found != value.as_bytes()
            && decoded != Some(text)
            && encodings
                .iter()
                .all(|encoding| encoding.encode(value) != found)
    });
    let added = found.keys().map(HeaderName::as_str).find(|name| {
        name.starts_with("x-amz-meta-")
            && *name != headers::SOURCE_VERSION
            && expected.iter().all(|(known, _)| known != name)
    });
    changed
        .map(|(name, _)| name.as_str())
        .or(added)
        .map(str::to_owned)
}
