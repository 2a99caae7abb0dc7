//! Copies one version, and verifies its bytes before it becomes visible.
//!
//! The bytes must have the source's checksum, or else its ETag. If neither can be computed, they are read a second
//! time. The version records which proof it has.

mod multipart;

use std::io;
use std::ops::Range;

use bytes::Bytes;
use cairn_crypto::DataKey;
use cairn_engine::{DeclaredChecksums, ObjectMetadata, StageOptions, StagedBody, Target};
use cairn_s3::checksum::Hasher;
use cairn_s3_client::{ByteStream, PART_LEN_MAX, Version};
use cairn_types::checksum::{Checksum, ChecksumAlgorithm};
use cairn_types::encryption::{Encryption, EncryptionMode};
use cairn_types::id::VersionId;
use cairn_types::import::Proof;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::WriteCondition;
use cairn_types::object::ObjectVersion;
use cairn_types::replication::{Replica, ReplicatedChange, ReplicationState, VersionOrigin};
use futures::{StreamExt, TryStreamExt, stream};
use tokio::sync::SemaphorePermit;

use crate::attributes::{Attributes, check_identity, text};
use crate::proof::allow_mismatch;
use crate::source::{Source, with_checksum};
use crate::version::SourceVersion;
use crate::{ImportError, Link, Skip};

/// Length from which a body counts as long.
const LONG_BODY_LEN: u64 = 1 << 20;

/// Body from the source, hashed while the engine reads it.
struct HashedBody<'a> {
    body: ByteStream,
    hasher: &'a mut Hasher,
}

impl Link {
    /// Returns the proof of the bytes; `None` for a delete marker.
    pub(crate) async fn copy(
        &self,
        key: &ObjectKey,
        version: &Version,
        id: VersionId,
    ) -> Result<Option<Proof>, ImportError> {
        let Some(len) = version.len else {
            return self
                .mirror(
                    key,
                    id,
                    ReplicatedChange::Marker {
                        last_modified: version.time(),
                        owner: None,
                    },
                )
                .await
                .map(|_| None);
        };
        let target = Target {
            bucket: self.bucket.clone(),
            key: key.clone(),
        };
        let identity = Replica {
            version: id,
            last_modified: version.time(),
            etag: Some(version.stored_etag()),
        };
        let proof = if version.stored_etag().part_count() > 0 || len > PART_LEN_MAX {
            Box::pin(self.copy_parts(&target, version, identity)).await?
        } else {
            Box::pin(self.copy_whole(&target, version, identity)).await?
        };
        if proof == Proof::SecondReadAfterMismatch {
            tracing::warn!(
                bucket = self.bucket.name.as_str(),
                key = key.as_str(),
                version = version.id,
                "imported a version that contradicts its checksum or ETag"
            );
        }
        Ok(Some(proof))
    }

    async fn copy_whole(
        &self,
        target: &Target,
        version: &Version,
        identity: Replica,
    ) -> Result<Proof, ImportError> {
        let len = version.len.unwrap_or_default();
        let _place = self.place_for(len).await;
        let request = with_checksum(self.source.object(version).get());
        let response = self.source.download_stored(request, len).await;
        let (head, body) = response.map_err(ImportError::of_version)?.into_parts();
        let attributes = self.source.attributes(version, head.headers).await?;
        let (mut metadata, options) = self.prepare(&attributes).await?;
        let (mut staged, computed) = self
            .stage(target, (body, len), &attributes, &options)
            .await?;

        let mut proof = attributes.expected_proof(version);
        let failed = match &attributes.checksum {
            Some(sent) => (sent.checksum != computed).then_some(Skip::Checksum),
            None => (proof == Proof::ETag && version.stored_etag().md5() != staged.md5())
                .then_some(Skip::Etag),
        };
        if let Some(check) = failed {
            allow_mismatch(check, &self.source.skips)?;
            proof = Proof::SecondReadAfterMismatch;
        }
        if matches!(proof, Proof::SecondRead | Proof::SecondReadAfterMismatch) {
            self.source.confirm(version, 0..len, &computed).await?;
        }
        staged.set_checksums(attributes.checksum.filter(|_| failed.is_none()), None);
        metadata.settings.replication = Some(imported_state(identity, Some(proof)));
        self.importer
            .engine
            .commit(target, &mut staged, &metadata, &WriteCondition::Always)
            .await?;
        Ok(proof)
    }

    /// Reads a version on both sides. A difference is only reported, because the copy may be the intact one.
    pub(crate) async fn compare_bytes(
        &self,
        version: &Version,
        copy: &ObjectVersion,
    ) -> Result<(), ImportError> {
        if copy.len == 0 {
            return Ok(());
        }
        let _place = self.place_for(copy.len).await;
        let key = match &copy.headers.encryption {
            Some(sealed) => Some(
                self.importer
                    .keys
                    .open(sealed, None)
                    .await
                    .map_err(|error| ImportError::unavailable(&error))?,
            ),
            None => None,
        };
        let unreadable = |error: cairn_engine::ReadError| ImportError::unavailable(&error);
        let mut download = self
            .importer
            .engine
            .get(&self.bucket, copy, 0..copy.len, key.as_ref())
            .await
            .map_err(unreadable)?;
        let mut hasher = Hasher::new(ChecksumAlgorithm::Sha256);
        while let Some(bytes) = download.next().await.map_err(unreadable)? {
            hasher.update(&bytes);
        }
        self.source
            .confirm(version, 0..copy.len, &hasher.finish())
            .await
    }

    pub(crate) async fn place_for(&self, len: u64) -> Option<SemaphorePermit<'_>> {
        if len < LONG_BODY_LEN {
            return None;
        }
        self.long_bodies.acquire().await.ok()
    }

    /// Returns what is stored with a new copy, except for its origin, and generates its data key.
    async fn prepare(
        &self,
        attributes: &Attributes,
    ) -> Result<(ObjectMetadata, StageOptions), ImportError> {
        let encryption = self.data_key(attributes.encryption.is_some()).await?;
        let mut headers = attributes.headers.clone();
        headers.encryption = encryption
            .as_ref()
            .map(|(_, sealed)| Box::new(sealed.clone()));
        let options = StageOptions {
            storage_class: headers.storage_class,
            encryption,
            part: 0,
        };
        Ok((
            ObjectMetadata {
                headers,
                settings: attributes.settings.clone(),
                announced_id: None,
            },
            options,
        ))
    }

    /// Generates the key of a copy, unless the copy is not to be encrypted.
    pub(crate) async fn data_key(
        &self,
        was_encrypted: bool,
    ) -> Result<Option<(DataKey, Encryption)>, ImportError> {
        let keys = &self.importer.keys;
        let failed = |error: cairn_keys::KeyError| ImportError::unavailable(&error);
        let mut mode = self
            .encryption
            .clone()
            .or(was_encrypted.then_some(EncryptionMode::S3));
        if mode.is_none() && keys.encrypts_by_default() {
            mode = Some(EncryptionMode::ClusterDefault);
        }
        Ok(match mode {
            Some(mode) => Some(keys.generate(mode, None).await.map_err(failed)?),
            None => None,
        })
    }

    /// Stores a body, and returns its checksum in the algorithm of the source, if that has one.
    async fn stage(
        &self,
        target: &Target,
        (body, len): (ByteStream, u64),
        attributes: &Attributes,
        options: &StageOptions,
    ) -> Result<(StagedBody, Checksum), ImportError> {
        let mut hasher = Hasher::new(
            attributes
                .checksum
                .as_ref()
                .map_or(ChecksumAlgorithm::DEFAULT, |sent| sent.checksum.algorithm()),
        );
        let body = HashedBody {
            body,
            hasher: &mut hasher,
        };
        let staged = Box::pin(self.importer.engine.stage(target, len, body, options)).await?;
        Ok((staged, hasher.finish()))
    }
}

impl Source {
    /// Starts to read a range of a version.
    pub(crate) async fn read(
        &self,
        version: &Version,
        range: Range<u64>,
    ) -> Result<ByteStream, ImportError> {
        if range.is_empty() {
            return Ok(stream::empty().boxed());
        }
        let len = version.len.unwrap_or_default();
        let bytes = (range != (0..len)).then(|| format!("{}-{}", range.start, range.end - 1));
        let request = self.object(version).get();
        let request = match bytes {
            Some(_) => request.range(range.clone()),
            None => with_checksum(request),
        };
        let response = self.download_stored(request, range.end - range.start).await;
        let response = response.map_err(ImportError::of_version)?;
        check_identity(version, response.headers())?;
        if bytes.is_some_and(|bytes| {
            text(response.headers(), "content-range") != Some(&format!("bytes {bytes}/{len}"))
        }) {
            return Err(ImportError::Refused(
                "the source serves another range or size than was requested".to_owned(),
            ));
        }
        Ok(response.into_body())
    }

    /// Reads a range again, and checks that it has a checksum.
    pub(crate) async fn confirm(
        &self,
        version: &Version,
        range: Range<u64>,
        expected: &Checksum,
    ) -> Result<(), ImportError> {
        let mut body = self.read(version, range).await?;
        let mut hasher = Hasher::new(expected.algorithm());
        while let Some(bytes) = body.try_next().await? {
            hasher.update(&bytes);
        }
        if hasher.finish() == *expected {
            return Ok(());
        }
        Err(ImportError::Refused(
            "the received bytes do not match the source's bytes when they are read again"
                .to_owned(),
        ))
    }
}

/// Returns the replication state of a new copy.
fn imported_state(identity: Replica, proof: Option<Proof>) -> Box<ReplicationState> {
    let origin = VersionOrigin::Imported { identity, proof };
    Box::new(ReplicationState::new(origin))
}

impl cairn_engine::Source for HashedBody<'_> {
    type Error = io::Error;

    async fn next(&mut self) -> io::Result<Option<Bytes>> {
        Ok(self
            .body
            .try_next()
            .await?
            .inspect(|bytes| self.hasher.update(bytes)))
    }

    fn declared(&self) -> DeclaredChecksums {
        DeclaredChecksums::default()
    }
}
