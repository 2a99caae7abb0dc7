//! Choice of the evidence for the bytes of a version, and the count of versions by their evidence. Does no I/O.

use cairn_s3_client::Version;
use cairn_types::etag::ETag;
use cairn_types::import::Proof;
use cairn_types::object::ObjectVersion;
use cairn_types::replication::VersionOrigin;
use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};

use crate::attributes::Attributes;
use crate::{ImportError, Skip, Skips};

/// Numbers of versions by the proof of their bytes. Delete markers have none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Proofs {
    /// Versions that have the source's checksum.
    pub checksum: u64,
    /// Versions whose MD5 is the source's ETag.
    pub etag: u64,
    /// Versions whose parts yield the source's ETag.
    pub part_etags: u64,
    /// Versions that were read twice, because the source has nothing to compare with.
    pub second_read: u64,
    /// Versions that were read twice, because they contradict the source's checksum or ETag.
    pub second_read_after_mismatch: u64,
    /// Versions that an earlier release has verified without a record.
    pub unrecorded: u64,
}

impl Proofs {
    /// Counts one version.
    pub(crate) const fn count(&mut self, proof: Option<Proof>) {
        let counter = match proof {
            Some(Proof::Checksum) => &mut self.checksum,
            Some(Proof::ETag) => &mut self.etag,
            Some(Proof::PartETags) => &mut self.part_etags,
            Some(Proof::SecondRead) => &mut self.second_read,
            Some(Proof::SecondReadAfterMismatch) => &mut self.second_read_after_mismatch,
            None => &mut self.unrecorded,
        };
        *counter += 1;
    }
}

impl std::ops::AddAssign for Proofs {
    fn add_assign(&mut self, other: Self) {
        self.checksum += other.checksum;
        self.etag += other.etag;
        self.part_etags += other.part_etags;
        self.second_read += other.second_read;
        self.second_read_after_mismatch += other.second_read_after_mismatch;
        self.unrecorded += other.unrecorded;
    }
}

impl Attributes {
    /// Returns the strongest proof that the source offers for a version, provided that it reveals the parts.
    pub(crate) fn expected_proof(&self, version: &Version) -> Proof {
        if self.checksum.is_some() {
            return Proof::Checksum;
        }
        // With SSE-S3, only the ETag of a whole object is an MD5 on every server.
        match (ETag::parse(&version.etag), self.encryption.as_deref()) {
            (Ok(etag), None | Some("AES256")) if etag.part_count() == 0 => Proof::ETag,
            (Ok(_), None) => Proof::PartETags,
            _ => Proof::SecondRead,
        }
    }
}

/// Returns the proof that is stored with a copy.
pub(crate) fn recorded_proof(copy: &ObjectVersion) -> Option<Proof> {
    match copy.settings.origin() {
        VersionOrigin::Imported { proof, .. } => *proof,
        _ => None,
    }
}

/// Whether an ETag is derived from the MD5s of these parts. Garage before 1.0 hashed them as hexadecimal text.
pub(crate) fn is_etag_of(etag: &ETag, parts: &[[u8; 16]]) -> bool {
    let bytes = parts.concat();
    [Md5::digest(&bytes), Md5::digest(hex::encode(&bytes))]
        .into_iter()
        .any(|digest| etag.md5() == <[u8; 16]>::from(digest))
}

/// Refuses a version that has failed `check`, unless an operator has allowed a second read to decide.
pub(crate) fn allow_mismatch(check: Skip, skips: &Skips) -> Result<(), ImportError> {
    if skips.contains(&check) {
        return Ok(());
    }
    let evidence = if check == Skip::Etag {
        "ETag"
    } else {
        "checksum"
    };
    Err(ImportError::Refused(format!(
        "the received bytes do not match the source's {evidence}: the version is damaged, or the source computes \
         its {evidence} in another way; to accept bytes that two reads agree on, {}",
        check.advice()
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn etag_of_parts_is_accepted_in_the_forms_of_s3_and_of_old_garage() {
        let parts = [[1; 16], [2; 16]];
        let text = "01".repeat(16) + &"02".repeat(16);
        for digest in [Md5::digest(parts.concat()), Md5::digest(text)] {
            let etag = ETag::from_parts(digest.into(), 2);
            assert!(is_etag_of(&etag, &parts));
            assert!(!is_etag_of(&etag, &[[2; 16], [1; 16]]));
        }
    }

    #[test]
    fn mismatch_needs_its_own_option_and_names_it() {
        let skips = Skips::from([Skip::Etag]);
        assert_eq!(allow_mismatch(Skip::Etag, &skips), Ok(()));
        let refusal = allow_mismatch(Skip::Checksum, &skips).unwrap_err();
        assert!(refusal.to_string().contains("--skip checksum"));
    }
}
