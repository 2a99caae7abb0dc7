//! Copies of multipart objects, with the source's parts. An upload continues across steps, outages and restarts.

use std::collections::BTreeMap;

use cairn_s3::checksum;
use cairn_s3_client::{Part, Request, Upload};
use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::id::VersionId;
use cairn_types::name::ObjectKey;
use cairn_types::object::{Content, ObjectVersion, PartSpan};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use http::HeaderMap;

use super::{Body, Pass, bare_body};
use crate::error::{CopyError, if_present};
use crate::headers;
use crate::source::{ObjectReader, Version};
use crate::state::OpenUpload;

/// Number of parts of one object that are sent at the same time.
const PARALLEL_PARTS: usize = 4;

/// Number of parts whose records are read at once.
const PART_PAGE_LEN: u32 = 1000;

/// ETags of the parts that the destination has, by number.
type StoredParts = BTreeMap<u16, String>;

impl Pass {
    /// Starts or continues the upload of a version. `creation` would create the upload, with the version's headers.
    pub(super) async fn upload(
        &self,
        creation: Request,
        version: &Version,
        reader: &ObjectReader<'_>,
    ) -> Result<HeaderMap, CopyError> {
        let parts = self.source_parts(reader).await?;
        let (open, mut stored) = match self.resume(version).await? {
            Some(resumed) => resumed,
            None => (
                self.begin(creation, reader.object).await?,
                StoredParts::new(),
            ),
        };
        let upload = self.address_of(&open);
        self.send_missing_parts(upload, reader, &parts, &mut stored)
            .await?;
        let has_checksums = self.declared_checksum(reader.object).is_some();
        let request = upload.complete(&part_list(&parts, stored, has_checksums));
        let request = headers::with_sealed_key(request, Some(reader.object));
        let response = self.link.client.send(request).await?;
        self.results()
            .state
            .uploads
            .remove(&version.id.with_foreign(None).to_string());
        Ok(response.headers)
    }

    /// Sends the parts that `stored` lacks, and adds their ETags to it. After a failure, no further part starts.
    async fn send_missing_parts(
        &self,
        upload: Upload<'_>,
        reader: &ObjectReader<'_>,
        parts: &BTreeMap<u16, Body>,
        stored: &mut StoredParts,
    ) -> Result<(), CopyError> {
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
                let request = upload.put_part(*number);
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
                None => return outcome,
            }
        }
    }

    /// Aborts the uploads of versions that were deleted or given up meanwhile.
    pub(in crate::pass) async fn abort_needless_uploads(&self) -> Result<(), CopyError> {
        let uploads = self.results().state.uploads.clone();
        for (version, upload) in uploads {
            if !self.is_needed(&version, &upload).await? {
                self.results().state.uploads.remove(&version);
                let request = self.address_of(&upload).abort();
                if let Err(error) = if_present(self.link.client.send(request).await) {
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

    /// Returns the parts that clients see, by number.
    pub(super) async fn source_parts(
        &self,
        reader: &ObjectReader<'_>,
    ) -> Result<BTreeMap<u16, Body>, CopyError> {
        let source = &self.link.source;
        let object = reader.object;
        let Content::Parts {
            upload,
            parts: spans,
            slices,
        } = &object.content
        else {
            return Ok(BTreeMap::new());
        };
        if !slices.is_empty() {
            return Ok(slice_bodies(slices));
        }
        let uploads = source.services.engine.uploads();
        let mut parts = BTreeMap::new();
        let mut from = 1;
        let mut offset = 0;
        while parts.len() < spans.len() {
            let page = uploads
                .part_contents(&source.bucket, &object.key, *upload, from, PART_PAGE_LEN)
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
                        etag: Some(part.etag),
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

    /// Creates an upload, and notes it in the state of the destination.
    async fn begin(
        &self,
        mut request: Request,
        object: &ObjectVersion,
    ) -> Result<OpenUpload, CopyError> {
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
        let upload = OpenUpload {
            key: object.key.as_str().to_owned(),
            is_null: object.is_null,
            id: self.link.client.create_upload(request).await?,
        };
        let version = object.version.with_foreign(None).to_string();
        self.results().state.uploads.insert(version, upload.clone());
        Ok(upload)
    }

    /// Returns the version's open upload with its parts, if there is one.
    async fn resume(
        &self,
        version: &Version,
    ) -> Result<Option<(OpenUpload, StoredParts)>, CopyError> {
        let upload = self
            .results()
            .state
            .uploads
            .get(&version.id.with_foreign(None).to_string())
            .cloned();
        let Some(upload) = upload.filter(|upload| upload.key == version.key.as_str()) else {
            return Ok(None);
        };
        let stored = self
            .link
            .client
            .stored_parts(self.address_of(&upload))
            .await;
        Ok(if_present(stored)?.map(|stored| (upload, stored)))
    }

    /// Returns the version's checksum, unless the destination computes it unasked or is foreign.
    fn declared_checksum<'a>(&self, object: &'a ObjectVersion) -> Option<&'a ObjectChecksum> {
        let checksum = object
            .checksum
            .as_ref()
            .filter(|_| self.link.capabilities.is_native);
        checksum.filter(|whole| whole.checksum.algorithm() != ChecksumAlgorithm::DEFAULT)
    }

    fn address_of<'a>(&'a self, upload: &'a OpenUpload) -> Upload<'a> {
        Upload {
            bucket: &self.link.destination.bucket,
            key: &upload.key,
            id: &upload.id,
        }
    }
}

fn slice_bodies(slices: &[PartSpan]) -> BTreeMap<u16, Body> {
    let mut start = 0;
    let describe = |slice: &PartSpan| {
        let body = bare_body(start, slice.len);
        start = body.range.end;
        (slice.number, body)
    };
    slices.iter().map(describe).collect()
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

fn part_list(
    parts: &BTreeMap<u16, Body>,
    mut stored: StoredParts,
    has_checksums: bool,
) -> Vec<Part> {
    let describe = |(number, body): (&u16, &Body)| {
        let sum = body.checksum.as_ref().filter(|_| has_checksums);
        Part {
            number: *number,
            etag: stored.remove(number).unwrap_or_default(),
            checksum: sum.map(|sum| (sum.checksum.algorithm(), checksum::encode(&sum.checksum))),
        }
    };
    parts.iter().map(describe).collect()
}
