//! Write path, in two steps: `stage` makes the bytes of a body durable, and `commit` makes them visible as a
//! version or part.

mod blob;
pub(crate) mod body;
pub(crate) mod digest;
mod encrypt;
pub(crate) mod foreign;
pub(crate) mod narrow;
pub(crate) mod probe;
pub(crate) mod recode;
mod reencrypt;
pub(crate) mod refill;
mod rewrite;
mod shard_uploads;
mod signed_chunks;
pub(crate) mod slices;
pub(crate) mod stragglers;
mod stripe;

use std::sync::Arc;

use cairn_cluster_client::{Indexed, MutateError};
use cairn_crypto::DataKey;
use cairn_crypto::body::BodyKey;
use cairn_types::checksum::{Checksum, ObjectChecksum};
use cairn_types::encryption::{Encryption, EncryptionMode, encrypted_len};
use cairn_types::etag::ETag;
use cairn_types::id::GroupId;
use cairn_types::import::ForeignId;
use cairn_types::namespace::data::{Committed, UploadKey, WriteCondition, extents};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::{Content, NewObject, NewPart, ObjectHeaders};
use cairn_types::settings::ObjectSettings;
use cairn_types::storage_class::StorageClass;
use cairn_types::time::Timestamp;

use crate::abandoned::UncommittedBlobs;
use crate::engine::{Engine, Target};
use crate::error::{StageError, malformed};
use crate::fallback::is_cluster_full;
use crate::source::{Body, BodyLength, DeclaredChecksums, Source};
use body::{BodyFormat, BodyWriter};
use encrypt::encrypt_inline;

/// Placement and encryption of a body.
#[derive(Debug, Clone, Default)]
pub struct StageOptions {
    /// Class of the version or upload, which selects the pool.
    pub storage_class: StorageClass,
    /// Data key of the version or upload, and its sealed form; `None` stores clear text.
    pub encryption: Option<(DataKey, Encryption)>,
    /// Part number; 0 for a whole object. Encrypted bytes are valid only under this number.
    pub part: u16,
}

impl StageOptions {
    /// Returns the ETag of a body with this MD5. As on AWS, it reveals the MD5 except with SSE-KMS and SSE-C.
    #[must_use]
    pub fn etag(&self, md5: [u8; 16]) -> ETag {
        let Some((key, encryption)) = &self.encryption else {
            return ETag::from_md5(md5);
        };
        ETag::from_md5(match encryption.mode {
            EncryptionMode::ClusterDefault | EncryptionMode::S3 => md5,
            EncryptionMode::Kms(_) | EncryptionMode::Customer => key.mask_md5(md5),
        })
    }
}

/// Attributes of a committed part.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommittedPart {
    /// MD5 of the part's bytes, masked for SSE-KMS and SSE-C.
    pub etag: ETag,
    /// Checksum in addition to the MD5, if any: sent by the client or computed by the server.
    pub checksum: Option<ObjectChecksum>,
    /// Time of the commit.
    pub last_modified: Timestamp,
}

/// Metadata that is stored with an object's bytes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ObjectMetadata {
    /// HTTP headers and user metadata.
    pub headers: ObjectHeaders,
    /// Owner, ACL, tags and object lock.
    pub settings: ObjectSettings,
    /// Id that a response has announced for the version: see `NewObject::announced_id`.
    pub announced_id: Option<ForeignId>,
}

impl From<ObjectHeaders> for ObjectMetadata {
    /// Creates the metadata of a private object that belongs to the bucket owner, without tags or lock.
    fn from(headers: ObjectHeaders) -> Self {
        Self {
            headers,
            ..Self::default()
        }
    }
}

/// Body that is ready to be committed: its shards are durable, but no version refers to them yet. It can be
/// committed once. Dropping an uncommitted body abandons its blobs.
pub struct StagedBody {
    len: u64,
    content: Content,
    /// MD5 of the clear text.
    md5: [u8; 16],
    checksum: Option<ObjectChecksum>,
    default_checksum: Option<Checksum>,
    options: StageOptions,
    /// Encryption and ETag of a body that was copied in its encrypted form, without its key.
    sealed: Option<(Encryption, ETag)>,
    /// See `NewPart::replaces_slice`.
    replaces_slice: Option<u64>,
    /// Drop guard that removes the body's blobs; `None` after the commit.
    uncommitted: Option<UncommittedBlobs>,
}

impl std::fmt::Debug for StagedBody {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StagedBody")
            .field("len", &self.len)
            .field("etag", &self.etag())
            .finish_non_exhaustive()
    }
}

impl Engine {
    /// Stores the bytes of `source` without making them visible. The result can be committed to `target`, or
    /// as a part of an upload with the same key.
    ///
    /// When this returns, the shards are durable on a write quorum of disks. A body of up to `inline_len_max`
    /// bytes has no shards, unless a metadata disk is crowded: it stays in memory until the commit stores it in the
    /// metadata record.
    ///
    /// Memory: the stripe that is being received, and up to two stripes that are being hashed or sent to the
    /// disks, all from the budget. Dropping the future abandons what was written.
    ///
    /// # Errors
    /// No error leaves a visible effect.
    pub async fn stage<S: Source>(
        &self,
        target: &Target,
        len: impl Into<BodyLength>,
        source: S,
        options: &StageOptions,
    ) -> Result<StagedBody, StageError<S::Error>> {
        let format = options
            .encryption
            .as_ref()
            .map_or(BodyFormat::Plain, |(key, _)| {
                BodyFormat::Encrypt(BodyKey::new(key), options.part)
            });
        // Boxed because this future is large, and would otherwise be part of the future of every caller.
        let staged =
            Box::pin(self.store(target.group(), len.into(), source, format, options)).await;
        self.classify_failure(staged)
    }

    /// Like `stage`, for the encrypted form of `plain_len` bytes, which is stored unchanged. The data key in `options`
    /// only masks the ETag. The declared MD5 is that of the encrypted bytes.
    ///
    /// # Errors
    /// See `stage`.
    pub async fn stage_encrypted<S: Source>(
        &self,
        target: &Target,
        plain_len: u64,
        source: S,
        options: &StageOptions,
    ) -> Result<StagedBody, StageError<S::Error>> {
        let len = encrypted_len(plain_len).into();
        let storing = self.store(target.group(), len, source, BodyFormat::Packages, options);
        let mut staged = self.classify_failure(Box::pin(storing).await)?;
        staged.len = plain_len;
        Ok(staged)
    }

    /// Like `stage_encrypted`, for a body whose data key is not at hand. `sealed` has the sealed key and the ETag of
    /// the body, and takes the place of the encryption in `options`.
    ///
    /// # Errors
    /// See `stage`.
    pub async fn stage_sealed<S: Source>(
        &self,
        target: &Target,
        plain_len: u64,
        source: S,
        options: &StageOptions,
        sealed: (Encryption, ETag),
    ) -> Result<StagedBody, StageError<S::Error>> {
        let staging = self.stage_encrypted(target, plain_len, source, options);
        let mut staged = staging.await?;
        staged.sealed = Some(sealed);
        Ok(staged)
    }

    /// Reports unavailable disks to the write probe, and distinguishes them from a full cluster.
    fn classify_failure<E: std::error::Error + Send + Sync + 'static>(
        &self,
        staged: Result<StagedBody, StageError<E>>,
    ) -> Result<StagedBody, StageError<E>> {
        if matches!(staged, Err(StageError::Unavailable { .. })) {
            self.shared.write_failed.notify_one();
        }
        let lacks_pool = || {
            let layout = self.shared.topology.current();
            layout.pool(layout.topology().write_pool).is_none()
        };
        match staged {
            Err(StageError::Unavailable { reason }) if is_cluster_full(&self.shared) => {
                Err(StageError::Full { reason })
            }
            Err(StageError::Unavailable { .. }) if lacks_pool() => Err(StageError::NoPool),
            staged => staged,
        }
    }

    /// Commits a staged body as the newest version of `target`, if `condition` holds.
    ///
    /// After a refusal such as `SettingsChanged`, the caller can authorize the request again and commit the
    /// same body again. After an unknown outcome the caller should drop the body: its blobs are removed only
    /// if no version refers to them.
    ///
    /// If the bucket was deleted and created again in another metadata group, this first copies the body's
    /// blobs to that group.
    ///
    /// Dropping the future does not stop a commit that was already sent.
    ///
    /// # Errors
    /// See `MutateError`. Refused as malformed unless the headers have the encryption of the staged body.
    ///
    /// # Panics
    /// If the body was committed before.
    pub async fn commit(
        &self,
        target: &Target,
        staged: &mut StagedBody,
        metadata: &ObjectMetadata,
        condition: &WriteCondition,
    ) -> Result<Indexed<Committed>, MutateError> {
        assert!(
            staged.uncommitted.is_some(),
            "a staged body is committed once"
        );
        staged.check_part(0)?;
        if metadata.headers.encryption.as_deref() != staged.encryption() {
            return Err(malformed(
                "the headers do not have the encryption of the body",
            ));
        }
        let put = async |bucket: &Arc<BucketEntry>, staged: &StagedBody| {
            let object = staged.to_object(metadata);
            let objects = self.objects();
            let committed = objects.put(bucket, &target.key, &object, condition).await;
            committed.inspect_err(|error| self.report_failed_commit(error))
        };
        let committed = match put(&target.bucket, staged).await {
            Err(MutateError::OtherGroup { group }) => {
                self.move_to_group(group, staged).await?;
                let bucket = self.buckets().lookup(&target.bucket.name).await?;
                put(&bucket, staged).await?
            }
            committed => committed?,
        };
        staged.keep_blobs();
        Ok(committed)
    }

    /// Commits a staged body as part `number` of an upload, and replaces an earlier part with that number.
    /// Otherwise the same as `commit`.
    ///
    /// # Errors
    /// See `MutateError`. Refused as malformed if the body is encrypted for another part number.
    ///
    /// # Panics
    /// If the body was committed before.
    pub async fn commit_part(
        &self,
        bucket: &BucketEntry,
        upload: &UploadKey,
        number: u16,
        staged: &mut StagedBody,
    ) -> Result<Indexed<CommittedPart>, MutateError> {
        assert!(
            staged.uncommitted.is_some(),
            "a staged body is committed once"
        );
        staged.check_part(number)?;
        let put = async |staged: &StagedBody| {
            let part = staged.to_part();
            let uploads = self.uploads();
            let committed = uploads.put_part(bucket, upload, number, &part).await;
            committed.inspect_err(|error| self.report_failed_commit(error))
        };
        let committed = match put(staged).await {
            Err(MutateError::OtherGroup { group }) => {
                self.move_to_group(group, staged).await?;
                put(staged).await?
            }
            committed => committed?,
        };
        staged.keep_blobs();
        Ok(Indexed {
            value: CommittedPart {
                etag: staged.etag(),
                checksum: staged.checksum.clone(),
                last_modified: committed.value,
            },
            index: committed.index,
        })
    }

    /// Copies the blobs of a staged body, so that it can be committed in the metadata group `group`. The old
    /// blobs cannot be reused, because a blob's id names the only group that may commit it. On error,
    /// `staged` is unchanged.
    async fn move_to_group(
        &self,
        group: GroupId,
        staged: &mut StagedBody,
    ) -> Result<(), MutateError> {
        let unavailable = |error: &dyn std::error::Error| MutateError::Unavailable {
            group,
            reason: format!("copy the staged body to this group: {error}"),
        };
        let class = staged.options.storage_class;
        let copying = self.copy_blobs(extents(&staged.content), group, class);
        let (moved, uncommitted) = Box::pin(copying)
            .await
            .map_err(|error| unavailable(&error))?;
        staged.content = Content::Extents(moved);
        staged.uncommitted = Some(uncommitted);
        Ok(())
    }

    /// Stores a body for a commit in `group`, and checks its length and declared MD5. Other checksums are
    /// taken from `source` without being verified here.
    async fn store<S: Source>(
        &self,
        group: GroupId,
        length: BodyLength,
        source: S,
        format: BodyFormat,
        options: &StageOptions,
    ) -> Result<StagedBody, StageError<S::Error>> {
        let class = options.storage_class;
        let body = Body::new(source, length);
        let mut writer = BodyWriter::new(&self.shared, group, body, format, class);
        writer.weak_blobs = Some(Vec::new());
        let mut content = writer.write(length).await?;
        let len = writer.body.read_len();
        let declared = writer.body.finish().await?;
        let md5 = writer.digest.finish();
        check_md5(&declared, md5)?;
        let mut uncommitted = writer.uncommitted;
        if let Some(weak) = writer.weak_blobs.filter(|weak| !weak.is_empty())
            && let Content::Extents(extents) = &mut content
        {
            let staged = std::mem::take(extents);
            *extents =
                Box::pin(self.rewrite_weak::<S::Error>(staged, weak, class, &mut uncommitted))
                    .await?;
        }
        Ok(StagedBody {
            len,
            content,
            md5,
            checksum: declared.checksum,
            default_checksum: declared.default_checksum,
            options: options.clone(),
            sealed: None,
            replaces_slice: None,
            uncommitted: Some(uncommitted),
        })
    }
}

impl StagedBody {
    /// Returns the MD5 of the bytes, whatever the ETag shows.
    #[must_use]
    pub const fn md5(&self) -> [u8; 16] {
        self.md5
    }

    /// Sets the checksums of the clear text, for a body that has arrived encrypted. See `DeclaredChecksums`.
    pub fn set_checksums(&mut self, checksum: Option<ObjectChecksum>, default: Option<Checksum>) {
        self.checksum = checksum;
        self.default_checksum = default;
    }

    /// Changes the encryption after staging, and the ETag with it. That is possible if the body is already
    /// encrypted with `key`, or is inline and not encrypted. Otherwise returns `false` and changes nothing.
    #[must_use]
    pub fn set_encryption(&mut self, key: &DataKey, encryption: Encryption) -> bool {
        match (&self.options.encryption, &mut self.content) {
            _ if self.sealed.is_some() => return false,
            (Some((used, _)), _) if used.expose() == key.expose() => {}
            (None, Content::Inline(bytes)) => {
                *bytes = encrypt_inline(&BodyKey::new(key), self.options.part, bytes).into();
            }
            _ => return false,
        }
        self.options.encryption = Some((key.clone(), encryption));
        true
    }

    /// Returns the ETag: see `StageOptions::etag`.
    #[must_use]
    pub fn etag(&self) -> ETag {
        if let Some((_, etag)) = &self.sealed {
            return etag.clone();
        }
        self.options.etag(self.md5)
    }

    fn encryption(&self) -> Option<&Encryption> {
        let sealed = self.sealed.as_ref().map(|(encryption, _)| encryption);
        let with_key = self.options.encryption.as_ref();
        sealed.or(with_key.map(|(_, encryption)| encryption))
    }

    /// Checks that the body could be decrypted as the part `number`.
    fn check_part(&self, number: u16) -> Result<(), MutateError> {
        if self.encryption().is_some() && self.options.part != number {
            return Err(malformed("the body is encrypted for another part number"));
        }
        Ok(())
    }

    fn to_object(&self, metadata: &ObjectMetadata) -> NewObject {
        NewObject {
            len: self.len,
            etag: self.etag(),
            checksum: self.checksum.clone(),
            headers: metadata.headers.clone(),
            settings: metadata.settings.clone(),
            content: self.content.clone(),
            announced_id: metadata.announced_id,
        }
    }

    fn to_part(&self) -> NewPart {
        NewPart {
            len: self.len,
            etag: self.etag(),
            checksum: self.checksum.clone(),
            content: self.content.clone(),
            default_checksum: self.default_checksum.clone(),
            key_fingerprint: (self.options.encryption.as_ref()).map(|(key, _)| key.fingerprint()),
            replaces_slice: self.replaces_slice,
        }
    }

    /// Disarms the drop guard after a confirmed commit. Without this call, dropping the body condemns those
    /// of its blobs that no version refers to. That also keeps a commit with an unknown outcome from
    /// succeeding later.
    fn keep_blobs(&mut self) {
        if let Some(uncommitted) = self.uncommitted.take() {
            uncommitted.keep();
        }
    }
}

fn check_md5<E: std::error::Error + Send + Sync + 'static>(
    declared: &DeclaredChecksums,
    computed: [u8; 16],
) -> Result<(), StageError<E>> {
    match declared.md5 {
        Some(declared) if declared != computed => {
            Err(StageError::DigestMismatch { declared, computed })
        }
        Some(_) | None => Ok(()),
    }
}
