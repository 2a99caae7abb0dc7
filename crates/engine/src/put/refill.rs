//! Refill: replaces the lost bytes of a version by bytes from elsewhere, which must be provably the same.
//!
//! Nothing that clients see changes, so no lock applies. The proof is what keeps a refill from altering a version:
//!
//! | body | proof |
//! |---|---|
//! | with SSE-C, which arrives encrypted | the root hashes of its data shards |
//! | with a cryptographic checksum | that checksum |
//! | any other | the MD5 in its ETag, which a data key may mask |
//!
//! Root hashes detect damage, but can be forged. So a body with SSE-C counts as lost only if no disk that is merely
//! unavailable could bring it back.

mod roots;

use std::error::Error;
use std::time::Duration;

use cairn_cluster_client::MutateError;
use cairn_crypto::DataKey;
use cairn_crypto::body::BodyKey;
use cairn_types::checksum::{Checksum, ChecksumAlgorithm, ChecksumKind};
use cairn_types::encryption::EncryptionMode;
use cairn_types::etag::ETag;
use cairn_types::namespace::data::{PartContent, extents};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::ObjectVersion;
use cairn_types::storage_class::StorageClass;
use futures::future::BoxFuture;

use super::body::{BodyFormat, BodyWriter};
use super::check_md5;
use crate::engine::Engine;
use crate::error::{ReadError, StageError};
use crate::source::{Body, BodyLength, Source};
use crate::stored::stored_bodies;
use roots::{RootCheck, Tapped};

/// Time after which a check reads no further, so that the request for it gets a response.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// Result of reading a version. Positions count the bytes as they are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataCheck {
    /// All bytes up to the end are readable, or are in a cold tier.
    Readable,
    /// The time is up, and the bytes before this position are readable.
    Unfinished(u64),
    /// Too few shards can be read.
    Lost(LostBody),
}

/// Place of unreadable bytes in a version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LostBody {
    /// Part number; 0 if the version has no parts.
    pub part: u16,
    /// Start of the read that has failed.
    pub position: u64,
    /// Start and length of the body's clear text in the version, if clients see other parts than the stored ones.
    pub span: Option<(u64, u64)>,
}

/// Body to replace, with the keys that its proof needs.
#[derive(Debug, Clone, Copy)]
pub struct Refill<'a> {
    /// Record of the part; for a version without parts, its own attributes under the number 0.
    pub body: &'a PartContent,
    /// Class of the version, which selects the pool.
    pub class: StorageClass,
    /// Data key of the version. Without it, the new bytes of an encrypted version are in their stored form.
    pub key: Option<&'a DataKey>,
    /// Data key that has masked the ETag, if the version is a replica with the ETag of its original.
    pub etag_key: Option<&'a DataKey>,
}

/// Failure of a refill. The version is unchanged, unless a commit has failed.
#[derive(Debug, thiserror::Error)]
pub enum RefillError<E: Error + Send + Sync + 'static> {
    /// The new bytes cannot be read or stored.
    #[error("store the body")]
    Stage(#[from] StageError<E>),
    /// The new bytes differ, or the record has no hash that could prove them equal.
    #[error("the bytes are not provably those of the version")]
    Unproven,
    /// The new blobs lack shards, which a replacement must not.
    #[error("a disk did not accept its shard")]
    Degraded,
    /// The metadata did not confirm a replacement.
    #[error("commit the body")]
    Commit(#[from] MutateError),
}

impl Engine {
    /// Reads and verifies the bytes of a version from `position` on, for about ten seconds at most. Needs no key.
    ///
    /// # Errors
    /// A failure that does not show whether the bytes are lost.
    pub fn check_data<'a>(
        &'a self,
        bucket: &'a BucketEntry,
        version: &'a ObjectVersion,
        mut position: u64,
    ) -> BoxFuture<'a, Result<DataCheck, ReadError>> {
        Box::pin(async move {
            let deadline = self.shared.clock.monotonic() + CHECK_TIMEOUT;
            let group = bucket.group_of(version.key.as_str());
            let encryption = version.headers.encryption.as_ref();
            let has_weak_proof = encryption.is_some_and(|one| one.mode == EncryptionMode::Customer);
            let mut end = 0;
            for body in stored_bodies(version) {
                end += body.stored_len;
                if position >= end {
                    continue;
                }
                let reading = async {
                    let mut download = self
                        .get_stored(group, bucket.bucket, version, position..end)
                        .await?;
                    while let Some(piece) = download.next().await? {
                        position += piece.len() as u64;
                        if self.shared.clock.monotonic() >= deadline {
                            return Ok(false);
                        }
                    }
                    Ok(true)
                };
                match reading.await {
                    Ok(true) => {}
                    Ok(false) => return Ok(DataCheck::Unfinished(position)),
                    Err(ReadError::Archived) => break,
                    Err(ReadError::Stripe { may_recover, .. })
                        if !(may_recover && has_weak_proof) =>
                    {
                        return Ok(DataCheck::Lost(LostBody {
                            part: body.part,
                            position,
                            span: hidden_span(version, body.part),
                        }));
                    }
                    Err(error) => return Err(error),
                }
            }
            Ok(DataCheck::Readable)
        })
    }

    /// Replaces the blobs of a body, also in the copies that share them. The caller has found the body unreadable.
    /// `source` must declare a checksum with the algorithm of the stored one, if that is cryptographic.
    ///
    /// # Errors
    /// See `RefillError`. Repeating the call is harmless.
    pub async fn refill<S: Source>(
        &self,
        refill: Refill<'_>,
        source: S,
    ) -> Result<(), RefillError<S::Error>> {
        let old = extents(&refill.body.content);
        let first = old.first().ok_or(RefillError::Unproven)?;
        let is_sealed = first.cipher != 0 && refill.key.is_none();
        let format = refill.key.map_or_else(
            || BodyFormat::as_stored(is_sealed),
            |key| BodyFormat::Encrypt(BodyKey::new(key), refill.body.number),
        );
        let lens = old.iter().map(|old| {
            if is_sealed {
                old.stored_len
            } else {
                old.plain_len
            }
        });
        let lens: Vec<_> = lens.collect();
        let mut roots = is_sealed.then(|| RootCheck::new(old));
        let source = Tapped {
            source,
            check: roots.as_mut(),
        };
        let body = Body::new(source, BodyLength::Known(lens.iter().sum()));
        let mut writer =
            BodyWriter::new(&self.shared, first.blob.group(), body, format, refill.class);
        // Each old blob is replaced by a command of its own, so the new ones end where it ends.
        let mut new = Vec::new();
        for len in lens {
            new.push(Box::pin(writer.write_blobs(len)).await?);
        }
        let declared = writer.body.finish().await?;
        let md5 = writer.digest.finish();
        let uncommitted = writer.uncommitted;
        check_md5(&declared, md5)?;
        let checksum = declared.checksum.map(|sum| sum.checksum);
        if !roots.map_or_else(
            || refill.is_proven(md5, checksum.as_ref()),
            |roots| roots.is_equal(),
        ) {
            return Err(RefillError::Unproven);
        }
        if new
            .iter()
            .flatten()
            .any(|new| !new.missing_shards.is_empty())
        {
            return Err(RefillError::Degraded);
        }
        let replacements = old.iter().map(|old| old.blob).zip(new).collect();
        Ok(self.replace_lost(replacements, uncommitted).await?)
    }
}

/// Returns the value for `LostBody::span`.
fn hidden_span(version: &ObjectVersion, part: u16) -> Option<(u64, u64)> {
    let range = version.content.stored_range(part)?;
    version
        .content
        .is_sliced()
        .then_some((range.start, range.end - range.start))
}

impl Refill<'_> {
    /// Returns the stored checksum, if nobody can make other bytes for it.
    pub fn strong_checksum(&self) -> Option<&Checksum> {
        use ChecksumAlgorithm::{Md5, Sha1, Sha256, Sha512};
        let stored = self.body.checksum.as_ref()?;
        let is_strong = matches!(stored.checksum.algorithm(), Md5 | Sha1 | Sha256 | Sha512);
        (is_strong && stored.kind == ChecksumKind::FullObject).then_some(&stored.checksum)
    }

    fn is_proven(&self, md5: [u8; 16], checksum: Option<&Checksum>) -> bool {
        if let Some(stored) = self.strong_checksum() {
            return checksum == Some(stored);
        }
        let keys = self.key.into_iter().chain(self.etag_key);
        let mut forms = keys.map(|key| key.mask_md5(md5)).chain([md5]);
        forms.any(|form| ETag::from_md5(form) == self.body.etag)
    }
}
