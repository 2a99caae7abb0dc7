//! Copies of multipart objects, with the source's parts. An upload continues across steps, outages and restarts.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_s3::checksum;
use cairn_s3::uri::encode;
use cairn_s3::xml::Reply;
use cairn_s3::xml::writer::XmlWriter;
use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::id::{UploadId, VersionId};
use cairn_types::name::ObjectKey;
use cairn_types::object::ObjectVersion;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use http::request::Builder;
use http::{HeaderMap, Request};

use super::{Body, Pass};
use crate::error::{CopyError, if_present};
use crate::headers;
use crate::link::field;
use crate::source::{ObjectReader, Version};
use crate::state::OpenUpload;

/// Number of parts of one object that are sent at the same time.
const PARALLEL_PARTS: usize = 4;

/// Number of parts whose records are read at once.
const PART_PAGE_LEN: u32 = 1000;

/// ETags of the parts that the destination has, by number.
type StoredParts = BTreeMap<u16, String>;

impl Pass {
    /// Starts or continues the upload of a version. `creation` has the version's headers.
    /// `source_upload` includes the number of parts, which an imported ETag may not show.
    pub(super) async fn upload(
        &self,
        creation: Builder,
        version: &Version,
        reader: &ObjectReader<'_>,
        source_upload: (UploadId, usize),
    ) -> Result<HeaderMap, CopyError> {
        let parts = self.source_parts(reader, source_upload).await?;
        let (target, mut stored) = match self.resume(version).await? {
            Some(resumed) => resumed,
            None => (
                self.begin(creation, reader.object).await?,
                StoredParts::new(),
            ),
        };
        let mut missing: Vec<_> = parts
            .iter()
            .rev()
            .filter(|(number, _)| !stored.contains_key(number))
            .collect();
        let mut sending = FuturesUnordered::new();
        let mut outcome = Ok(());
        loop {
            while outcome.is_ok()
                && sending.len() < PARALLEL_PARTS
                && let Some((number, body)) = missing.pop()
            {
                let request = Request::put(format!("{target}&partNumber={number}"));
                sending.push(async move { (*number, self.put(request, reader, body).await) });
            }
            match sending.next().await {
                Some((number, Ok(response))) => {
                    stored.insert(
                        number,
                        headers::text(&response, "etag")
                            .unwrap_or_default()
                            .to_owned(),
                    );
                    if !missing.is_empty() {
                        outcome = outcome.and(self.check_may_start());
                    }
                }
                Some((_, Err(error))) => outcome = Err(error),
                None => break outcome?,
            }
        }
        let list = part_list(
            &parts,
            &stored,
            self.declared_checksum(reader.object).is_some(),
        );
        let request = headers::with_sealed_key(Request::post(&target), Some(reader.object));
        let response = self
            .link
            .client
            .call_completion(request, list.into())
            .await?;
        self.results()
            .state
            .uploads
            .remove(&version.id.with_foreign(None).to_string());
        Ok(response.into_parts().0.headers)
    }

    /// Aborts the uploads of versions that were deleted or given up meanwhile.
    pub(in crate::pass) async fn abort_needless_uploads(&self) -> Result<(), CopyError> {
        let uploads = self.results().state.uploads.clone();
        for (version, upload) in uploads {
            if !self.is_needed(&version, &upload).await? {
                self.results().state.uploads.remove(&version);
                let request = Request::delete(self.upload_target(&upload));
                if let Err(error) = if_present(self.link.client.call(request, Bytes::new()).await) {
                    tracing::warn!(%error, destination = self.link.name, "failed to abort the upload of a replica");
                }
            }
        }
        Ok(())
    }

    async fn is_needed(&self, version: &str, upload: &OpenUpload) -> Result<bool, CopyError> {
        let link = &self.link;
        let (Ok(key), Ok(id)) = (ObjectKey::parse(&upload.key), VersionId::parse(version)) else {
            return Ok(false);
        };
        let version = link.source.version(&key, id, upload.is_null).await?;
        let is_ahead = self
            .results()
            .state
            .walk
            .as_ref()
            .is_some_and(|walk| upload.key > walk.after);
        Ok(version.is_some_and(|version| {
            link.rules
                .of_version(&key, version.object.as_deref())
                .is_ok()
                && (is_ahead || version.state.current_copy(&link.name).is_none())
        }))
    }

    pub(super) async fn source_parts(
        &self,
        reader: &ObjectReader<'_>,
        (upload, count): (UploadId, usize),
    ) -> Result<BTreeMap<u16, Body>, CopyError> {
        let source = &self.link.source;
        let object = reader.object;
        let uploads = source.services.engine.uploads();
        let mut parts = BTreeMap::new();
        let mut from = 1;
        let mut offset = 0;
        while parts.len() < count {
            let page = uploads
                .part_contents(&source.bucket, &object.key, upload, from, PART_PAGE_LEN)
                .await?;
            // Without parts, the version was just deleted, which the next step finds.
            from = page.last().ok_or(CopyError::Unfinished)?.number + 1;
            for part in page {
                let range = offset..offset + reader.part_len(part.len);
                offset = range.end;
                parts.insert(
                    part.number,
                    Body {
                        range,
                        etag: part.etag,
                        checksum: part.checksum,
                        default_checksum: None,
                    },
                );
            }
        }
        if let Some(whole) = &object.checksum
            && whole.checksum.algorithm() == ChecksumAlgorithm::DEFAULT
            && headers::sealed(object).is_some()
        {
            divide_checksum(&whole.checksum, &mut parts);
        }
        Ok(parts)
    }

    /// Creates an upload, and returns its path and query.
    async fn begin(
        &self,
        mut request: Builder,
        object: &ObjectVersion,
    ) -> Result<String, CopyError> {
        if let Some(declared) = self.declared_checksum(object) {
            let kind = match declared.kind {
                ChecksumKind::FullObject => "FULL_OBJECT",
                ChecksumKind::Composite => "COMPOSITE",
            };
            request = request
                .header(
                    "x-amz-checksum-algorithm",
                    declared.checksum.algorithm().name(),
                )
                .header("x-amz-checksum-type", kind);
        }
        let client = &self.link.client;
        let key = object.key.as_str().to_owned();
        let request = request
            .method("POST")
            .uri(format!("{}?uploads", client.path(&key)));
        let id = field(&client.call(request, Bytes::new()).await?, "UploadId");
        let id =
            id.ok_or_else(|| CopyError::Doubtful("the response has no upload id".to_owned()))?;
        let upload = OpenUpload {
            key,
            is_null: object.is_null,
            id,
        };
        let target = self.upload_target(&upload);
        self.results()
            .state
            .uploads
            .insert(object.version.with_foreign(None).to_string(), upload);
        Ok(target)
    }

    /// Returns the path and query of the version's open upload with its parts, if there is one.
    async fn resume(&self, version: &Version) -> Result<Option<(String, StoredParts)>, CopyError> {
        let upload = self
            .results()
            .state
            .uploads
            .get(&version.id.with_foreign(None).to_string())
            .cloned();
        let Some(upload) = upload.filter(|upload| upload.key == version.key.as_str()) else {
            return Ok(None);
        };
        let target = self.upload_target(&upload);
        let mut stored = StoredParts::new();
        loop {
            let known = stored.len();
            let last = stored.keys().next_back().copied().unwrap_or(0);
            let request = Request::get(format!("{target}&part-number-marker={last}"));
            let Some(response) = if_present(self.link.client.call(request, Bytes::new()).await)?
            else {
                return Ok(None);
            };
            let page = Reply::parse(response.body()).document;
            let [numbers, etags] = ["PartNumber", "ETag"].map(|name| page.find_all(&[name]));
            stored.extend(std::iter::zip(numbers, etags).filter_map(|(number, etag)| {
                Some((number.text().parse::<u16>().ok()?, etag.text().to_owned()))
            }));
            if stored.len() == known || page.find("IsTruncated") != Some("true") {
                return Ok(Some((target, stored)));
            }
        }
    }

    /// Returns the version's checksum, unless the destination computes it unasked or is foreign.
    fn declared_checksum<'a>(&self, object: &'a ObjectVersion) -> Option<&'a ObjectChecksum> {
        let checksum = object
            .checksum
            .as_ref()
            .filter(|_| self.link.capabilities.is_native);
        checksum.filter(|whole| whole.checksum.algorithm() != ChecksumAlgorithm::DEFAULT)
    }

    fn upload_target(&self, upload: &OpenUpload) -> String {
        format!(
            "{}?uploadId={}",
            self.link.client.path(&upload.key),
            encode(&upload.id)
        )
    }
}

/// Gives encrypted parts hidden checksums that combine to `whole`, unless all parts show their own. Queries do not
/// return the real ones, but leading CRCs of zero do not affect a combination.
fn divide_checksum(whole: &Checksum, parts: &mut BTreeMap<u16, Body>) {
    let algorithm = whole.algorithm();
    let is_same = |sum: &ObjectChecksum| sum.checksum.algorithm() == algorithm;
    if parts
        .values()
        .all(|part| part.checksum.as_ref().is_some_and(is_same))
    {
        return;
    }
    let mut share = Some(whole.clone());
    for part in parts.values_mut().rev() {
        part.checksum.take_if(|sum| is_same(sum));
        part.default_checksum = share;
        share = Checksum::new(algorithm, &vec![0; algorithm.value_len()]);
    }
}

fn part_list(parts: &BTreeMap<u16, Body>, stored: &StoredParts, has_checksums: bool) -> String {
    let mut xml = XmlWriter::document();
    xml.open_root("CompleteMultipartUpload");
    for (number, body) in parts {
        xml.open("Part");
        xml.value("PartNumber", number);
        xml.optional_text("ETag", stored.get(number).map(String::as_str));
        if let Some(ObjectChecksum { checksum, .. }) = &body.checksum
            && has_checksums
        {
            xml.text(
                checksum::element_name(checksum.algorithm()),
                &checksum::encode(checksum),
            );
        }
        xml.close("Part");
    }
    xml.close("CompleteMultipartUpload");
    xml.finish()
}
