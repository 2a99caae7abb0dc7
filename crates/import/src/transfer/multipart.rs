//! Copies a version in the parts that it has at the source, with the engine's resumable writer.

use std::collections::BTreeMap;

use cairn_cluster_client::MutateError;
use cairn_cluster_client::uploads::Completion;
use cairn_engine::{EarlierUpload, FilledUpload, ForeignVersion, StageOptions, StagedBody, Target};
use cairn_s3_client::{PARTS_MAX, PartLayout, PartRange, Version};
use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::encryption::{Encryption, EncryptionMode};
use cairn_types::etag::ETag;
use cairn_types::import::{ImportMutation, Proof};
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::{ListedPart, UploadInfo, WriteCondition};
use cairn_types::object::{NewUpload, PartSpan};
use cairn_types::replication::{Replica, VersionOrigin};
use http::Method;

use super::imported_state;
use crate::attributes::{Attributes, content_len, read_document};
use crate::error::is_temporary;
use crate::proof::{allow_mismatch, is_etag_of};
use crate::source::Source;
use crate::version::SourceVersion;
use crate::{ImportError, Link, Skip};

/// Number of unused part numbers after which the source is taken not to serve single parts.
const GAPS_MAX: usize = 100;
/// Default lengths of parts in common clients, in MiB, starting with that of AWS's command line.
const USUAL_PART_MIBS: [u64; 10] = [8, 5, 16, 15, 10, 32, 50, 64, 100, 128];

/// Copy of one version in parts.
struct Transfer<'a> {
    link: &'a Link,
    target: &'a Target,
    version: &'a Version,
    attributes: Attributes,
    parts: Vec<PartRange>,
    etag_check: ETagCheck,
    /// Attributes of the upload, unless an earlier one is resumed.
    new_upload: NewUpload,
    options: StageOptions,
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
        let (mut metadata, options) = self.prepare(&attributes).await?;
        metadata.settings.replication = Some(imported_state(identity, None));
        let checksum = attributes.checksum.as_ref();
        let new_upload = NewUpload {
            headers: metadata.headers,
            settings: metadata.settings,
            checksum: checksum.map(|sent| (sent.checksum.algorithm(), sent.kind)),
            ..NewUpload::default()
        };
        let transfer = Transfer {
            link: self,
            target,
            version,
            attributes,
            parts: layout.into_iter().collect(),
            etag_check,
            new_upload,
            options,
        };
        self.importer.engine.write_in_parts(target, transfer).await
    }

    /// Aborts the uploads that interrupted copies have left behind.
    pub(crate) async fn abort_uploads(&self) -> Result<(), ImportError> {
        let engine = &self.importer.engine;
        engine
            .abort_foreign_uploads(&self.bucket, VersionOrigin::is_imported)
            .await
    }
}

impl ForeignVersion for Transfer<'_> {
    type Part = PartRange;
    type Output = Proof;
    type Error = ImportError;

    fn parts(&self) -> &[PartRange] {
        &self.parts
    }

    fn span(part: &PartRange) -> PartSpan {
        PartSpan {
            number: part.number,
            len: part.range.end - part.range.start,
        }
    }

    fn new_upload(&self) -> NewUpload {
        self.new_upload.clone()
    }

    /// An upload with other attributes stays until the import ends, because another process may be about to complete it.
    fn is_earlier_attempt(&self, upload: &UploadInfo) -> bool {
        let wanted = &self.new_upload;
        is_same_import(upload.settings.origin(), wanted.settings.origin())
            && upload.checksum == wanted.checksum
            && upload.settings.tags == wanted.settings.tags
            && upload.settings.lock == wanted.settings.lock
    }

    async fn resume(&mut self, earlier: &EarlierUpload) -> Result<bool, ImportError> {
        if !self.may_keep_parts(earlier).await? {
            return Ok(false);
        }
        self.options.encryption = None;
        if let Some(sealed) = earlier.info.headers.encryption.as_deref() {
            let data_key = self.link.importer.keys.open(sealed, None).await;
            let data_key = data_key.map_err(|error| ImportError::unavailable(&error))?;
            self.options.encryption = Some((data_key, sealed.clone()));
        }
        Ok(true)
    }

    fn reuse(&self, _: &PartRange, _: &ETag) -> bool {
        !masks_etags(self.options.encryption.as_ref().map(|(_, sealed)| sealed))
    }

    /// Reads the part twice if nothing else will verify it.
    async fn stage(&self, part: &PartRange) -> Result<StagedBody, ImportError> {
        let Self { link, version, .. } = *self;
        let PartSpan { number, len } = Self::span(part);
        let _place = link.place_for(len).await;
        let body = link.source.read(version, part.range.clone()).await?;
        let options = StageOptions {
            part: number,
            ..self.options.clone()
        };
        let (mut staged, checksum) = link
            .stage(self.target, (body, len), &self.attributes, &options)
            .await?;
        if self.attributes.checksum.is_some() {
            let kind = ChecksumKind::FullObject;
            staged.set_checksums(Some(ObjectChecksum { checksum, kind }), None);
        } else if self.etag_check == ETagCheck::Unreliable
            && !is_etag_of(&version.stored_etag(), &[staged.md5()])
        {
            link.source
                .confirm(version, part.range.clone(), &checksum)
                .await?;
        }
        Ok(staged)
    }

    async fn complete(&self, upload: FilledUpload) -> Result<Proof, ImportError> {
        let skips = &self.link.source.skips;
        let proof = if let Some(sent) = &self.attributes.checksum {
            let other = self
                .attributes
                .is_kind_guessed
                .then_some(ChecksumKind::FullObject);
            for kind in [sent.kind].into_iter().chain(other) {
                let checksum = ObjectChecksum {
                    kind,
                    ..sent.clone()
                };
                if self
                    .commit(&upload, Proof::Checksum, Some(checksum))
                    .await?
                {
                    return Ok(Proof::Checksum);
                }
            }
            allow_mismatch(Skip::Checksum, skips)?;
            Proof::SecondReadAfterMismatch
        } else if is_etag_of(&self.version.stored_etag(), &upload.md5s) {
            Proof::PartETags
        } else if self.etag_check == ETagCheck::Required {
            allow_mismatch(Skip::Etag, skips)?;
            Proof::SecondReadAfterMismatch
        } else {
            Proof::SecondRead
        };
        let is_wrong_guess = proof == Proof::SecondRead && self.etag_check == ETagCheck::Tried;
        if is_wrong_guess || proof == Proof::SecondReadAfterMismatch {
            for (part, md5) in self.parts.iter().zip(&upload.md5s) {
                self.confirm(part, *md5).await?;
            }
        }
        self.commit(&upload, proof, None).await?;
        Ok(proof)
    }

    fn is_final(error: &ImportError) -> bool {
        matches!(error, ImportError::Refused(_) | ImportError::Changed)
    }
}

impl Transfer<'_> {
    /// Whether no stored part of an earlier attempt can pass for one at another offset without being noticed.
    async fn may_keep_parts(&self, earlier: &EarlierUpload) -> Result<bool, ImportError> {
        let is_verified_later =
            self.attributes.checksum.is_some() || self.etag_check != ETagCheck::Unreliable;
        if is_verified_later || masks_etags(earlier.info.headers.encryption.as_deref()) {
            return Ok(true);
        }
        for (part, md5) in unplaced_parts(&self.parts, &earlier.parts) {
            match self.confirm(part, md5).await {
                Err(error) if Self::is_final(&error) => return Ok(false),
                confirmed => confirmed?,
            }
        }
        Ok(true)
    }

    /// Reads a part from the source again, and checks that it has this MD5.
    async fn confirm(&self, part: &PartRange, md5: [u8; 16]) -> Result<(), ImportError> {
        let md5 = Checksum::new(ChecksumAlgorithm::Md5, &md5).expect("an MD5 has 16 bytes");
        let source = &self.link.source;
        source.confirm(self.version, part.range.clone(), &md5).await
    }

    /// Completes an upload with its proof. Returns `false`, and leaves it open, if the parts do not yield `checksum`.
    async fn commit(
        &self,
        upload: &FilledUpload,
        proof: Proof,
        checksum: Option<ObjectChecksum>,
    ) -> Result<bool, ImportError> {
        let engine = &self.link.importer.engine;
        let bucket = &self.link.bucket;
        let step = ImportMutation::Prove {
            key: upload.key.key.clone(),
            upload: upload.key.upload,
            proof,
            checksum_kind: checksum.as_ref().map(|sent| sent.kind),
        };
        Box::pin(self.link.objects().import(bucket, &step)).await?;
        let completion = Completion {
            parts: upload.parts.clone(),
            condition: WriteCondition::Always,
            checksum: checksum.map(|sent| sent.checksum),
            declared_len: self.parts.last().map(|last| last.range.end),
            slices: Vec::new(),
            announced_id: None,
        };
        match engine
            .uploads()
            .complete(bucket, &upload.key, completion)
            .await
        {
            Ok(_) => Ok(true),
            Err(MutateError::Refused(Refusal::ChecksumMismatch)) => Ok(false),
            Err(error) => Err(error.into()),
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
            let reply = read_document(response.into_body()).await?;
            let parts = reply
                .document
                .find_all(&["Part"])
                .into_iter()
                .zip(1..=PARTS_MAX)
                .filter_map(|(part, position)| Some((position, part.find("Size")?.parse().ok()?)));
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

/// Whether an upload has SSE-KMS, under which the ETags of stored parts are of no use for the verification.
fn masks_etags(encryption: Option<&Encryption>) -> bool {
    encryption.is_some_and(|sealed| matches!(sealed.mode, EncryptionMode::Kms(_)))
}

/// Returns the parts that are stored with the right length but at an unknown offset, with their stored MD5s.
///
/// An earlier attempt may have divided the version differently, if the source revealed its parts only to one of the
/// attempts. So the offset of a stored part is known only if all parts before it are stored with their lengths too.
fn unplaced_parts<'a>(
    parts: &'a [PartRange],
    stored: &BTreeMap<u16, ListedPart>,
) -> Vec<(&'a PartRange, [u8; 16])> {
    let stored_md5 = |part: &PartRange| {
        let stored = stored.get(&part.number)?;
        (stored.len == Transfer::span(part).len).then(|| stored.etag.md5())
    };
    parts
        .iter()
        .skip_while(|part| stored_md5(part).is_some())
        .filter_map(|part| Some((part, stored_md5(part)?)))
        .collect()
}

/// Whether two origins are imports of the same version. The random bits of its id differ from attempt to attempt.
fn is_same_import(left: &VersionOrigin, right: &VersionOrigin) -> bool {
    let (
        VersionOrigin::Imported { identity: left, .. },
        VersionOrigin::Imported {
            identity: right, ..
        },
    ) = (left, right)
    else {
        return false;
    };
    left.version.order() == right.version.order()
        && left.version.foreign() == right.version.foreign()
        && left.last_modified == right.last_modified
        && left.etag == right.etag
}

#[cfg(test)]
mod tests {
    use cairn_types::time::Timestamp;

    use super::{ETag, ListedPart, PartLayout, Version, unplaced_parts, usual_layout};

    #[test]
    fn stored_part_is_placed_only_by_all_parts_before_it() {
        let lengths = [(1, 64 << 20), (2, 8 << 20), (3, 8 << 20)];
        let layout = PartLayout::of_lengths(lengths, 3, 80 << 20).unwrap();
        let parts: Vec<_> = layout.into_iter().collect();
        for (stored_mibs, expected) in [
            (vec![(1, 64), (2, 8), (3, 8)], vec![]),
            (vec![(1, 64), (3, 8)], vec![3]),
            (vec![(2, 8)], vec![2]),
            (vec![(1, 8), (2, 8), (3, 8), (4, 8)], vec![2, 3]),
            (vec![(1, 5), (2, 5)], vec![]),
        ] {
            let stored = stored_mibs.iter().map(|&(number, mib)| ListedPart {
                number,
                len: mib << 20,
                etag: ETag::from_md5([0; 16]),
                checksum: None,
                last_modified: Timestamp::default(),
                slice_start: None,
            });
            let stored = stored.map(|part| (part.number, part)).collect();
            let unplaced = unplaced_parts(&parts, &stored);
            let numbers: Vec<_> = unplaced.iter().map(|(part, _)| part.number).collect();
            assert_eq!(numbers, expected, "{stored_mibs:?}");
        }
    }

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
