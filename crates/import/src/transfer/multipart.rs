//! Copies a version in the parts that it has at the source. An interrupted copy keeps its finished parts.

use std::collections::BTreeMap;

use cairn_client::uploads::Completion;
use cairn_engine::{StageOptions, Target};
use cairn_s3_client::{PARTS_MAX, PartLayout, PartRange, Version};
use cairn_types::checksum::{ChecksumKind, ObjectChecksum};
use cairn_types::encryption::EncryptionMode;
use cairn_types::namespace::data::{
    CompletedPart, ListUploads, ListedPart, UploadInfo, UploadKey, WriteCondition,
};
use cairn_types::object::NewUpload;
use cairn_types::replication::Replica;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use http::Method;
use md5::{Digest, Md5};

use super::require;
use crate::attributes::{Attributes, content_len, read_document, text};
use crate::error::is_temporary;
use crate::page::PAGE_LEN;
use crate::source::Source;
use crate::version::SourceVersion;
use crate::{ImportError, Link};

/// Number of unused part numbers after which the source is taken not to serve single parts.
const GAPS_MAX: usize = 100;
const PARALLEL_PARTS: usize = 4;

/// Open upload for one version.
struct Upload {
    key: UploadKey,
    options: StageOptions,
    /// Parts that an earlier attempt has stored.
    stored: BTreeMap<u16, ListedPart>,
}

impl Link {
    pub(super) async fn copy_parts(
        &self,
        target: &Target,
        version: &Version,
        identity: Replica,
    ) -> Result<(), ImportError> {
        let attributes = self.source.describe(version).await?;
        let upload = self.open_upload(target, &attributes, identity).await?;
        let result = self.fill(target, version, &attributes, &upload).await;
        if matches!(result, Err(ImportError::Refused(_) | ImportError::Changed)) {
            self.abort(&upload.key).await?;
        }
        result
    }

    /// Aborts the uploads that interrupted copies have left behind.
    pub(crate) async fn abort_uploads(&self) -> Result<(), ImportError> {
        for (key, _) in self.own_uploads(None).await? {
            self.abort(&key).await?;
        }
        Ok(())
    }

    async fn fill(
        &self,
        target: &Target,
        version: &Version,
        attributes: &Attributes,
        upload: &Upload,
    ) -> Result<(), ImportError> {
        let engine = &self.importer.engine;
        let etag = &version.stored_etag();
        let layout = self.source.layout(version).await?;
        // Old releases of MinIO gave whole objects a random ETag that ends in `-1`.
        let checks_etag =
            layout.is_some() && attributes.encryption.is_none() && etag.part_count() > 1;
        let layout = layout.unwrap_or_else(|| PartLayout::even(version.len.unwrap_or_default()));
        let copy = |PartRange { number, range }| {
            async move {
                let len = range.end - range.start;
                if let Some(part) = upload.stored.get(&number).filter(|part| part.len == len) {
                    return Ok((number, part.etag.clone(), part.etag.md5()));
                }
                let _place = self.place_for(len).await;
                let body = self.source.read(version, range.clone()).await?;
                let options = StageOptions {
                    part: number,
                    ..upload.options.clone()
                };
                let (mut staged, checksum) = self
                    .stage(target, (body, len), attributes, &options)
                    .await?;
                if attributes.checksum.is_some() {
                    let kind = ChecksumKind::FullObject;
                    staged.set_checksums(Some(ObjectChecksum { checksum, kind }), None);
                } else if !checks_etag && etag.md5() != <[u8; 16]>::from(Md5::digest(staged.md5()))
                {
                    self.source.confirm(version, range, &checksum).await?;
                }
                let part = engine
                    .commit_part(&self.bucket, &upload.key, number, &mut staged)
                    .await?;
                Ok::<_, ImportError>((number, part.value.etag, staged.md5()))
            }
            .boxed()
        };
        let copied: Vec<_> = stream::iter(layout)
            .map(copy)
            .buffered(PARALLEL_PARTS)
            .try_collect()
            .await?;
        let digest = copied
            .iter()
            .fold(Md5::new(), |hash, (_, _, md5)| hash.chain_update(md5));
        require(
            !checks_etag || etag.md5() == <[u8; 16]>::from(digest.finalize()),
            "ETag",
        )?;
        let completion = Completion {
            parts: copied
                .into_iter()
                .map(|(number, etag, _)| CompletedPart {
                    number,
                    etag,
                    checksum: None,
                })
                .collect(),
            condition: WriteCondition::Always,
            checksum: attributes
                .checksum
                .as_ref()
                .map(|sent| sent.checksum.clone()),
            declared_len: version.len,
        };
        engine
            .uploads()
            .complete(&self.bucket, &upload.key, completion)
            .await?;
        Ok(())
    }

    /// Finds the upload of an earlier attempt, or creates one.
    async fn open_upload(
        &self,
        target: &Target,
        attributes: &Attributes,
        identity: Replica,
    ) -> Result<Upload, ImportError> {
        let uploads = self.importer.engine.uploads();
        let comparable = |one: &Replica| {
            (
                one.version.order(),
                one.version.foreign(),
                one.last_modified,
                one.etag.clone(),
            )
        };
        let wanted = comparable(&identity);
        let is_same = |info: &UploadInfo| {
            imported(info).is_some_and(|one| comparable(one) == wanted)
                && info.settings.tags == attributes.settings.tags
                && info.settings.lock == attributes.settings.lock
        };
        let (metadata, options) = self.prepare(attributes, identity).await?;
        let earlier = self.own_uploads(Some(target.key.as_str())).await?;
        let Some((key, info)) = earlier.into_iter().find(|(_, info)| is_same(info)) else {
            let checksum = attributes
                .checksum
                .as_ref()
                .map(|sent| (sent.checksum.algorithm(), sent.kind));
            let new = NewUpload {
                headers: metadata.headers,
                settings: metadata.settings,
                checksum,
                ..NewUpload::default()
            };
            let upload = uploads
                .create(&self.bucket, &target.key, &new)
                .await?
                .value
                .upload;
            let key = UploadKey {
                bucket: self.bucket.bucket,
                key: target.key.clone(),
                upload,
            };
            return Ok(Upload {
                key,
                options,
                stored: BTreeMap::new(),
            });
        };
        self.resume(key, info, options).await
    }

    async fn resume(
        &self,
        key: UploadKey,
        info: UploadInfo,
        mut options: StageOptions,
    ) -> Result<Upload, ImportError> {
        let uploads = self.importer.engine.uploads();
        let mut stored = BTreeMap::new();
        options.encryption = None;
        let mut has_more = true;
        if let Some(sealed) = info.headers.encryption {
            // With SSE-KMS, the ETags of stored parts are of no use for the verification.
            has_more = !matches!(sealed.mode, EncryptionMode::Kms(_));
            let data_key = self
                .importer
                .keys
                .open(&sealed, None)
                .await
                .map_err(|error| ImportError::unavailable(&error))?;
            options.encryption = Some((data_key, *sealed));
        }
        while has_more {
            let after = stored.keys().next_back().copied().unwrap_or(0);
            let page = uploads
                .parts(&self.bucket, &key, after, PAGE_LEN)
                .await?
                .value;
            stored.extend(page.parts.into_iter().map(|part| (part.number, part)));
            has_more = page.truncated;
        }
        Ok(Upload {
            key,
            options,
            stored,
        })
    }

    /// Returns the import's open uploads for one key, or for all.
    async fn own_uploads(
        &self,
        key: Option<&str>,
    ) -> Result<Vec<(UploadKey, UploadInfo)>, ImportError> {
        let uploads = self.importer.engine.uploads();
        let bucket = self.bucket.bucket;
        let mut found = Vec::new();
        let mut query = ListUploads {
            bucket,
            prefix: key.unwrap_or_default().to_owned(),
            delimiter: String::new(),
            after_key: String::new(),
            after_upload: None,
            limit: PAGE_LEN,
            hides_imports: false,
        };
        loop {
            let page = uploads.list(&self.bucket, &query).await?.value;
            for listed in page.uploads {
                if key.is_some_and(|key| key != listed.key.as_str()) {
                    return Ok(found);
                }
                let key = UploadKey {
                    bucket,
                    key: listed.key,
                    upload: listed.upload,
                };
                match uploads
                    .info(&self.bucket, &key)
                    .await
                    .map_err(ImportError::from)
                {
                    Ok(info) if imported(&info.value).is_some() => found.push((key, info.value)),
                    Ok(_) | Err(ImportError::Changed) => {}
                    Err(error) => return Err(error),
                }
            }
            let Some(next) = page.next else {
                return Ok(found);
            };
            (query.after_key, query.after_upload) = next;
        }
    }

    async fn abort(&self, upload: &UploadKey) -> Result<(), ImportError> {
        match self
            .importer
            .engine
            .uploads()
            .abort(&self.bucket, upload)
            .await
            .map_err(ImportError::from)
        {
            Ok(_) | Err(ImportError::Changed) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

impl Source {
    /// Requests the parts of a version. Returns `None` unless the answers add up to a valid upload.
    async fn layout(&self, version: &Version) -> Result<Option<PartLayout>, ImportError> {
        let request = self
            .object(version)
            .setting(Method::GET, "attributes")
            .header("x-amz-object-attributes", "ObjectParts")
            .header("x-amz-max-parts", PARTS_MAX);
        self.pacers.requests.take(1).await;
        // A server without the operation sends the object.
        if let Ok(response) = self.client.download(request).await
            && content_len(response.headers()) != version.len
        {
            // Other servers take `partNumber` for the position of a part, so gaps in the numbers are closed.
            let keeps_gaps = text(response.headers(), "server") == Some("Cairn");
            let reply = read_document(response.into_body()).await?;
            let parts = reply
                .document
                .find_all(&["Part"])
                .into_iter()
                .zip(1..=PARTS_MAX)
                .filter_map(|(part, position)| {
                    let number = part.find("PartNumber")?.parse().ok()?;
                    Some((
                        if keeps_gaps { number } else { position },
                        part.find("Size")?.parse().ok()?,
                    ))
                });
            if let Some(layout) = layout_of(version, parts) {
                return Ok(Some(layout));
            }
        }
        let mut parts = Vec::new();
        let count = usize::from(version.stored_etag().part_count());
        for number in 1..=PARTS_MAX {
            if parts.len() == count || usize::from(number) > parts.len() + GAPS_MAX {
                break;
            }

            let request = self.object(version).head().query("partNumber", number);
            match self.head(request).await {
                Ok(headers) => parts.push((number, content_len(&headers).unwrap_or_default())),
                Err(error) if is_temporary(&error) => return Err(error.into()),
                Err(_) => {}
            }
        }
        Ok(layout_of(version, parts))
    }
}

/// Converts numbers and lengths of parts, if they fit the version.
fn layout_of(version: &Version, parts: impl IntoIterator<Item = (u16, u64)>) -> Option<PartLayout> {
    let count = usize::from(version.stored_etag().part_count());
    PartLayout::of_lengths(parts, count, version.len?)
}

fn imported(info: &UploadInfo) -> Option<&Replica> {
    info.settings.replication.as_ref()?.imported.as_ref()
}
