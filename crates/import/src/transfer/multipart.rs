//! Copies a version in the parts that it has at the source. An interrupted copy keeps its finished parts.

use std::collections::BTreeMap;
use std::ops::Range;

use cairn_client::MutateError;
use cairn_client::uploads::Completion;
use cairn_engine::{StageOptions, Target};
use cairn_s3_client::{PARTS_MAX, PartLayout, PartRange, Version};
use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::encryption::EncryptionMode;
use cairn_types::etag::ETag;
use cairn_types::import::{ImportMutation, Proof};
use cairn_types::namespace::data::{
    CompletedPart, ListUploads, ListedPart, UploadInfo, UploadKey, WriteCondition,
};
use cairn_types::namespace::{IMPORT_PROOF_VERSION, Refusal};
use cairn_types::object::NewUpload;
use cairn_types::replication::Replica;
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use http::Method;

use super::imported_state;
use crate::attributes::{Attributes, content_len, read_document, text};
use crate::error::is_temporary;
use crate::page::PAGE_LEN;
use crate::proof::{allow_mismatch, is_etag_of};
use crate::source::Source;
use crate::version::SourceVersion;
use crate::{ImportError, Link, Skip};

/// Number of unused part numbers after which the source is taken not to serve single parts.
const GAPS_MAX: usize = 100;
/// Number of parts of one object that are copied at once on a small machine.
const PARALLEL_PARTS: usize = 4;
/// Default lengths of parts in common clients, in MiB, starting with that of AWS's command line.
const USUAL_PART_MIBS: [u64; 10] = [8, 5, 16, 15, 10, 32, 50, 64, 100, 128];

/// Open upload for one version.
struct Upload {
    key: UploadKey,
    options: StageOptions,
    /// Parts that an earlier attempt has stored.
    stored: BTreeMap<u16, ListedPart>,
}

/// Copy of one version into its upload.
struct Transfer<'a> {
    target: &'a Target,
    version: &'a Version,
    attributes: &'a Attributes,
    upload: &'a Upload,
    etag_check: ETagCheck,
}

/// Use of the source's ETag for a version without a checksum.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ETagCheck {
    /// The parts are those of the source, and must yield the ETag.
    Required,
    /// The parts are a guess. If they do not yield the ETag, they are read again.
    Tried,
    /// Each part is read again at once, unless it is the only one and yields the ETag.
    Unreliable,
}

struct CopiedPart {
    number: u16,
    range: Range<u64>,
    /// ETag in this cluster, which differs from the MD5 under SSE-KMS.
    etag: ETag,
    md5: [u8; 16],
}

impl Link {
    pub(super) async fn copy_parts(
        &self,
        target: &Target,
        version: &Version,
        identity: Replica,
    ) -> Result<Proof, ImportError> {
        let mut attributes = self.source.describe(version).await?;
        self.source.require_readable(version, &attributes).await?;
        let layout = self.source.layout(version).await?;
        if layout.is_none() {
            // Only the source's own parts yield a composite checksum.
            attributes
                .checksum
                .take_if(|sent| sent.kind == ChecksumKind::Composite);
        }
        // Old releases of MinIO gave whole objects a random ETag that ends in `-1`.
        let has_etag = attributes.expected_proof(version) == Proof::PartETags
            && version.stored_etag().part_count() > 1;
        let (layout, etag_check) = match (layout, usual_layout(version)) {
            (Some(layout), _) if has_etag => (Some(layout), ETagCheck::Required),
            (None, Some(guess)) if has_etag => (Some(guess), ETagCheck::Tried),
            (layout, _) => (layout, ETagCheck::Unreliable),
        };
        let layout = layout.unwrap_or_else(|| PartLayout::even(version.len.unwrap_or_default()));
        let upload = self.open_upload(target, &attributes, identity).await?;
        let transfer = Transfer {
            target,
            version,
            attributes: &attributes,
            upload: &upload,
            etag_check,
        };
        let result = self.fill(&transfer, layout).await;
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

    /// Copies the parts, verifies them, and completes the upload.
    async fn fill(
        &self,
        transfer: &Transfer<'_>,
        layout: PartLayout,
    ) -> Result<Proof, ImportError> {
        let Transfer {
            version,
            attributes,
            upload,
            ..
        } = *transfer;
        let parts: Vec<_> = stream::iter(layout)
            .map(|part| self.copy_part(transfer, part).boxed())
            .buffered(cairn_runtime::process::scaled(PARALLEL_PARTS))
            .try_collect()
            .await?;
        let etag = version.stored_etag();
        let digests: Vec<_> = parts.iter().map(|part| part.md5).collect();
        let proof = if let Some(sent) = &attributes.checksum {
            let other = attributes
                .is_kind_guessed
                .then_some(ChecksumKind::FullObject);
            for kind in [sent.kind].into_iter().chain(other) {
                let checksum = ObjectChecksum {
                    kind,
                    ..sent.clone()
                };
                if self
                    .complete(upload, &parts, Proof::Checksum, Some(checksum))
                    .await?
                {
                    return Ok(Proof::Checksum);
                }
            }
            allow_mismatch(Skip::Checksum, &self.source.skips)?;
            Proof::SecondReadAfterMismatch
        } else if is_etag_of(&etag, &digests) {
            Proof::PartETags
        } else if transfer.etag_check == ETagCheck::Required {
            allow_mismatch(Skip::Etag, &self.source.skips)?;
            Proof::SecondReadAfterMismatch
        } else {
            Proof::SecondRead
        };
        let is_wrong_guess = proof == Proof::SecondRead && transfer.etag_check == ETagCheck::Tried;
        if is_wrong_guess || proof == Proof::SecondReadAfterMismatch {
            for part in &parts {
                let md5 =
                    Checksum::new(ChecksumAlgorithm::Md5, &part.md5).expect("an MD5 has 16 bytes");
                self.source
                    .confirm(version, part.range.clone(), &md5)
                    .await?;
            }
        }
        self.complete(upload, &parts, proof, None).await?;
        Ok(proof)
    }

    /// Copies one part, unless an earlier attempt has. Reads it twice if nothing else will verify it.
    async fn copy_part(
        &self,
        transfer: &Transfer<'_>,
        PartRange { number, range }: PartRange,
    ) -> Result<CopiedPart, ImportError> {
        let Transfer {
            target,
            version,
            attributes,
            upload,
            etag_check,
        } = *transfer;
        let len = range.end - range.start;
        if let Some(part) = upload.stored.get(&number).filter(|part| part.len == len) {
            return Ok(CopiedPart {
                number,
                range,
                etag: part.etag.clone(),
                md5: part.etag.md5(),
            });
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
        } else if etag_check == ETagCheck::Unreliable
            && !is_etag_of(&version.stored_etag(), &[staged.md5()])
        {
            self.source
                .confirm(version, range.clone(), &checksum)
                .await?;
        }
        let part = self
            .importer
            .engine
            .commit_part(&self.bucket, &upload.key, number, &mut staged)
            .await?;
        Ok(CopiedPart {
            number,
            range,
            etag: part.value.etag,
            md5: staged.md5(),
        })
    }

    /// Completes an upload with its proof. Returns `false`, and leaves it open, if the parts do not yield `checksum`.
    async fn complete(
        &self,
        upload: &Upload,
        parts: &[CopiedPart],
        proof: Proof,
        checksum: Option<ObjectChecksum>,
    ) -> Result<bool, ImportError> {
        let engine = &self.importer.engine;
        if engine.buckets().meta().apply_version().await? >= IMPORT_PROOF_VERSION {
            let step = ImportMutation::Prove {
                key: upload.key.key.clone(),
                upload: upload.key.upload,
                proof,
                checksum_kind: checksum.as_ref().map(|sent| sent.kind),
            };
            Box::pin(self.objects().import(&self.bucket, &step)).await?;
        }
        let listed = |part: &CopiedPart| CompletedPart {
            number: part.number,
            etag: part.etag.clone(),
            checksum: None,
        };
        let completion = Completion {
            parts: parts.iter().map(listed).collect(),
            condition: WriteCondition::Always,
            checksum: checksum.map(|sent| sent.checksum),
            declared_len: parts.last().map(|last| last.range.end),
            slices: Vec::new(),
            announced_id: None,
        };
        match engine
            .uploads()
            .complete(&self.bucket, &upload.key, completion)
            .await
        {
            Ok(_) => Ok(true),
            Err(MutateError::Refused(Refusal::ChecksumMismatch)) => Ok(false),
            Err(error) => Err(error.into()),
        }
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
        let checksum = attributes
            .checksum
            .as_ref()
            .map(|sent| (sent.checksum.algorithm(), sent.kind));
        let is_same = |info: &UploadInfo| {
            imported(info).is_some_and(|one| comparable(one) == wanted)
                && info.checksum == checksum
                && info.settings.tags == attributes.settings.tags
                && info.settings.lock == attributes.settings.lock
        };
        let (mut metadata, options) = self.prepare(attributes).await?;
        metadata.settings.replication = Some(imported_state(identity.clone(), None));
        let earlier = self.own_uploads(Some(target.key.as_str())).await?;
        let Some((key, info)) = earlier.into_iter().find(|(_, info)| is_same(info)) else {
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
            // Only an earlier release of Cairn takes `partNumber` for the number of a part instead of its position.
            // Its gaps are kept, so that its clients still find the parts above the count.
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

/// Guesses the parts of a version from a source that does not reveal them, such as Ceph 16.
fn usual_layout(version: &Version) -> Option<PartLayout> {
    let len = version.len?;
    let count = version.stored_etag().part_count();
    let mut lengths = USUAL_PART_MIBS.into_iter().map(|mib| mib << 20);
    let part_len = lengths.find(|part_len| len.div_ceil(*part_len) == u64::from(count))?;
    let parts = (1..=count).map(|number| {
        let start = u64::from(number - 1) * part_len;
        (number, part_len.min(len - start))
    });
    layout_of(version, parts).filter(|_| count <= PARTS_MAX)
}

fn imported(info: &UploadInfo) -> Option<&Replica> {
    let origin = info.settings.origin();
    origin.identity().filter(|_| origin.is_imported())
}

#[cfg(test)]
mod tests {
    use super::{Version, usual_layout};

    #[test]
    fn guessed_parts_fit_the_length_and_the_etag() {
        for (mib, count, expected) in [
            (17, 3, vec![8, 8, 1]),
            (17, 4, vec![5, 5, 5, 2]),
            (17, 9, vec![]),
        ] {
            let version = Version {
                len: Some(mib << 20),
                etag: format!("{}-{count}", "0".repeat(32)),
                ..Version::default()
            };
            let parts = usual_layout(&version).into_iter().flatten();
            let lengths: Vec<u64> = parts
                .map(|part| (part.range.end - part.range.start) >> 20)
                .collect();
            assert_eq!(lengths, expected);
        }
    }
}
