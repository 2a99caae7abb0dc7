//! Reference model of the parts and the completion of a multipart upload.

use std::collections::BTreeMap;

use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind, ObjectChecksum};
use cairn_types::etag::ETag;
use cairn_types::id::GroupId;
use cairn_types::namespace::data::{CompletedPart, UploadKey, WriteCondition};
use cairn_types::namespace::{DataReply, Refusal};
use cairn_types::object::{Content, NewObject, NewPart, PartSpan};
use md5::{Digest, Md5};

use super::{Model, Upload};
use crate::bodies;
use crate::group::{MutationResult, malformed};

impl Model {
    pub(super) fn put_part(
        &mut self,
        group: GroupId,
        upload: &UploadKey,
        number: u16,
        part: &NewPart,
    ) -> MutationResult {
        let last_modified = self.clock;
        let name = (upload.key.clone(), upload.upload);
        let bucket = self.writable(upload.bucket)?;
        let open = bucket.uploads.get(&name).ok_or(Refusal::NoSuchUpload)?;
        let required = open.new.checksum.map(|(algorithm, _)| algorithm);
        let actual = part.checksum.as_ref().map(|sum| sum.checksum.algorithm());
        if required.is_some() && required != actual {
            return Err(Refusal::ChecksumKindMismatch);
        }
        self.check_blobs(group, &part.content)?;
        let uploads = &mut self.bucket(upload.bucket)?.uploads;
        let open = uploads.get_mut(&name).ok_or(Refusal::NoSuchUpload)?;
        open.parts.insert(number, (part.clone(), last_modified));
        Ok(DataReply::PartCommitted { last_modified })
    }

    pub(super) fn complete(
        &mut self,
        random: u128,
        upload: &UploadKey,
        list: &[CompletedPart],
        condition: &WriteCondition,
        (declared, declared_len): (Option<&Checksum>, Option<u64>),
    ) -> MutationResult {
        let name = (upload.key.clone(), upload.upload);
        let bucket = self.writable(upload.bucket)?;
        let Some(open) = bucket.uploads.get(&name).cloned() else {
            return bucket.completed(upload, list).ok_or(Refusal::NoSuchUpload);
        };
        if !list.is_sorted_by_key(|part| part.number) {
            return Err(Refusal::InvalidPartOrder);
        }
        self.check_completion(upload, &open, condition)?;
        let mut parts = BTreeMap::new();
        for wanted in list {
            let number = wanted.number;
            let stored = open.parts.get(&number).map(|(part, _)| part);
            let checksum = |part: &NewPart| part.checksum.clone().map(|sum| sum.checksum);
            match stored {
                Some(part)
                    if part.etag == wanted.etag
                        && (wanted.checksum.is_none() || wanted.checksum == checksum(part)) =>
                {
                    parts.insert(number, part.clone());
                }
                _ => return Err(Refusal::InvalidPart { number }),
            }
        }
        let mut but_last = parts.iter().rev().skip(1);
        if let Some((&number, part)) = but_last.rfind(|(_, part)| part.len < 5 << 20) {
            let len = part.len;
            return Err(Refusal::PartTooSmall { number, len });
        }
        let len = parts.values().map(|part| part.len).sum();
        if declared_len.is_some_and(|declared| declared != len) {
            return Err(malformed());
        }
        let checksum = self.multipart_checksum(&open, &parts);
        match (declared, &checksum) {
            (None, _) => {}
            (Some(declared), Some(whole)) if *declared == whole.checksum => {}
            (Some(declared), Some(whole)) if declared.algorithm() == whole.checksum.algorithm() => {
                return Err(Refusal::ChecksumMismatch);
            }
            _ => return Err(Refusal::ChecksumKindMismatch),
        }
        let spans = parts.iter();
        let spans = spans.map(|(&number, part)| PartSpan {
            number,
            len: part.len,
        });
        let new = NewObject {
            len,
            etag: etag_of_parts(list),
            checksum,
            headers: open.new.headers,
            settings: open.new.settings,
            content: Content::Parts {
                upload: upload.upload,
                parts: spans.collect(),
                slices: Vec::new(),
            },
            announced_id: None,
        };
        self.bucket(upload.bucket)?.uploads.remove(&name);
        self.commit(random, (upload.bucket, &upload.key), new, parts)
    }

    fn check_completion(
        &self,
        upload: &UploadKey,
        open: &Upload,
        condition: &WriteCondition,
    ) -> Result<(), Refusal> {
        let conditions = [condition, &open.new.condition];
        for condition in conditions {
            self.check_condition((upload.bucket, &upload.key), condition)?;
        }
        let has_changed =
            self.buckets[&upload.bucket].newest(&upload.key) != open.newest_at_creation;
        if open.detects_writes && has_changed && conditions != [&WriteCondition::Always; 2] {
            return Err(Refusal::ChangedDuringUpload);
        }
        Ok(())
    }

    fn multipart_checksum(
        &self,
        open: &Upload,
        parts: &BTreeMap<u16, NewPart>,
    ) -> Option<ObjectChecksum> {
        let has_default =
            self.apply_version >= 2 && parts.values().all(|part| part.default_checksum.is_some());
        let default = (ChecksumAlgorithm::Crc64Nvme, ChecksumKind::FullObject);
        let (algorithm, kind) = open.new.checksum.or(has_default.then_some(default))?;
        let bodies: Vec<_> = parts.values().map(bodies::of_part).collect();
        let checksum = match kind {
            ChecksumKind::FullObject => bodies::checksum(algorithm, &bodies),
            ChecksumKind::Composite => bodies::checksum_of_checksums(algorithm, &bodies),
        };
        Some(ObjectChecksum { checksum, kind })
    }
}

fn etag_of_parts(list: &[CompletedPart]) -> ETag {
    let md5s: Vec<u8> = list.iter().flat_map(|part| part.etag.md5()).collect();
    let count = u16::try_from(list.len()).expect("few parts");
    ETag::from_parts(Md5::digest(md5s).into(), count)
}
