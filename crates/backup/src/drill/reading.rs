//! Reads the bytes of a version from the backup, and proves them against the restored metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::atomic::Ordering;

use anyhow::Result;
use bytes::Bytes;
use cairn_census::GivenUp;
use cairn_crypto::body::{BodyKey, Decryptor, PackageId, PackageRun};
use cairn_engine::Source;
use cairn_keys::KeyError;
use cairn_runtime::{Mutex, process, threads};
use cairn_s3_client::ObjectSeries;
use cairn_types::archive::RemoteCopy;
use cairn_types::encryption::{ClusterKey, encrypted_len};
use cairn_types::namespace::data::{ListedVersion, PartContent, extents};
use cairn_types::namespace::root::BucketEntry;
use cairn_types::object::{Content, Extent};
use futures::future::BoxFuture;
use tokio::sync::Semaphore;

use super::Drill;
use super::catalog::RestoredCatalog;
use crate::archive::stored_items::StoredItems;
use crate::archive::volume::{Reader, SMALL_ITEM_LEN};
use crate::error::Error;

/// Number of long blobs that are read at the same time on a machine of ordinary size. Each holds a pack.
const LONG_BLOBS: usize = 4;

/// Result of reading one version.
pub(super) enum Outcome {
    Read,
    /// All bytes were read, but only a client or an unreachable provider has their key.
    Undecrypted,
    /// The bytes are in a cold tier, which has not reported them as lost.
    Archived,
    /// The bytes are lost, and an operator has accepted that.
    GivenUp,
    /// The version cannot be restored. The text is the reason.
    Unreadable(String),
}

/// Reader of the versions of one point.
pub(super) struct VersionReader<'a> {
    drill: &'a Drill,
    catalog: &'a RestoredCatalog,
    /// Places of the blobs by the lists of the volumes, which a real restore follows too.
    blobs: StoredItems,
    /// Cluster keys in the point.
    cluster_keys: Vec<ClusterKey>,
    /// Losses that the running store has on record.
    given_up: GivenUp,
    long_blobs: Semaphore,
    damaged_volumes: Mutex<BTreeSet<String>>,
    /// Reason why each cold tier has failed. Such a tier gets no further requests, because each may have to time out.
    failed_tiers: Mutex<BTreeMap<String, String>>,
}

/// Reason why a body was not read to its end.
enum BodyFailure {
    Unreadable(String),
    GivenUp,
    /// The drill cannot go on.
    Stop(Error),
}

/// Check of the stored bytes of one body.
struct BodyCheck {
    /// `None` if the bytes are only counted.
    decryptor: Option<Decryptor>,
    left_bytes: u64,
}

impl<'a> VersionReader<'a> {
    /// Reads the lists of the point's volumes into an index in `directory`.
    pub(super) async fn open(
        drill: &'a Drill,
        catalog: &'a RestoredCatalog,
        directory: &Path,
    ) -> Result<Self> {
        let volumes = &drill.point.volumes;
        let blobs = StoredItems::of_volumes(&drill.archive, volumes, directory).await?;
        let unlisted = volumes.iter().filter(|id| blobs.size(id).is_none());
        let unlisted = unlisted.cloned().collect();
        Ok(Self {
            drill,
            catalog,
            blobs,
            cluster_keys: catalog.cluster_keys().await?,
            given_up: GivenUp::load(&drill.site.meta).await?,
            long_blobs: Semaphore::new(process::scaled(LONG_BLOBS)),
            damaged_volumes: Mutex::new(unlisted),
            failed_tiers: Mutex::default(),
        })
    }

    /// Describes the cold tiers that have failed.
    pub(super) fn tier_defects(&self) -> Vec<String> {
        let failed = self.failed_tiers.lock();
        failed
            .iter()
            .map(|(tier, reason)| format!("the cold tier {tier} could not be checked: {reason}"))
            .collect()
    }

    /// Returns the volumes in which damage was met.
    pub(super) fn into_damaged_volumes(self) -> BTreeSet<String> {
        self.damaged_volumes.into_inner()
    }

    /// Reads a version that is not a delete marker.
    ///
    /// # Errors
    /// When the place or the temporary directory fails.
    pub(super) fn read<'b>(
        &'b self,
        bucket: &'b BucketEntry,
        listed: &'b ListedVersion,
    ) -> BoxFuture<'b, Result<Outcome>> {
        Box::pin(async move {
            let version = self.catalog.version(bucket, listed).await?;
            let archive = version.archive.as_deref();
            if let Some(archive) = archive.filter(|archive| !archive.is_restored()) {
                let len = RemoteCopy::len_for(&version);
                return Ok(Box::pin(self.look_in_tier(&archive.copy, len)).await);
            }
            let encryption = version.headers.encryption.as_deref();
            let mut key = None;
            if let Some(encryption) = encryption {
                match self
                    .drill
                    .keys
                    .open_saved(encryption, &self.cluster_keys)
                    .await
                {
                    Ok(opened) => key = Some(BodyKey::new(&opened)),
                    Err(KeyError::NoCustomerKey | KeyError::Unavailable(_)) => {}
                    Err(error) => {
                        let reason = format!("cannot use its encryption key: {error}");
                        return Ok(Outcome::Unreadable(reason));
                    }
                }
            }
            for body in self.catalog.bodies(bucket, &version).await? {
                let check = BodyCheck::new(&body, encryption.is_some(), key.as_ref());
                match Box::pin(self.read_body(&body, check)).await {
                    Ok(()) => {}
                    Err(BodyFailure::Unreadable(reason)) => return Ok(Outcome::Unreadable(reason)),
                    Err(BodyFailure::GivenUp) => return Ok(Outcome::GivenUp),
                    Err(BodyFailure::Stop(error)) => return Err(error.into()),
                }
            }
            Ok(if encryption.is_some() && key.is_none() {
                Outcome::Undecrypted
            } else {
                Outcome::Read
            })
        })
    }

    /// Compares the length of an archived copy, and does not download it.
    async fn look_in_tier(&self, copy: &RemoteCopy, len: u64) -> Outcome {
        let tier = &copy.tier;
        if self.failed_tiers.lock().contains_key(tier) {
            return Outcome::Archived;
        }
        let has_len = match self.drill.tiers.get(tier) {
            Some(bucket) => ObjectSeries::new(bucket, copy.name()).has_len(len).await,
            None => Err(io::Error::other("it is not configured")),
        };
        match has_len {
            Ok(true) => Outcome::Archived,
            Ok(false) if self.given_up.contains(&format!("{tier}/{}", copy.name())) => {
                Outcome::GivenUp
            }
            Ok(false) => Outcome::Unreadable(format!("the cold tier {tier} has lost it")),
            Err(error) => {
                let reason = error.to_string();
                self.failed_tiers.lock().insert(tier.clone(), reason);
                Outcome::Archived
            }
        }
    }

    async fn read_body(&self, body: &PartContent, mut check: BodyCheck) -> Result<(), BodyFailure> {
        if let Content::Inline(bytes) = &body.content
            && !bytes.is_empty()
        {
            self.count(bytes);
            check.push(bytes.clone()).await?;
        }
        for extent in extents(&body.content) {
            self.read_blob(extent, &mut check).await?;
        }
        if check.left_bytes > 0 {
            return Err(BodyFailure::wrong_length());
        }
        Ok(())
    }

    async fn read_blob(&self, extent: &Extent, check: &mut BodyCheck) -> Result<(), BodyFailure> {
        let names = vec![extent.blob.to_string()];
        let Some(position) = self.blobs.positions(names).await?.pop().flatten() else {
            // A point from before the loss should have the blob.
            if self.drill.point.given_up_blobs > 0
                && self.given_up.contains(&extent.blob.to_string())
            {
                return Err(BodyFailure::GivenUp);
            }
            let reason = "the backup lacks its data";
            return Err(BodyFailure::Unreadable(reason.to_owned()));
        };
        let _permit = if position.len > SMALL_ITEM_LEN {
            self.long_blobs.acquire().await.ok()
        } else {
            None
        };
        let volume = position.volume.clone();
        let mut reader = Reader::of_item(&self.drill.archive, position);
        loop {
            match reader.next().await {
                Ok(None) => return Ok(()),
                Ok(Some(bytes)) => {
                    self.count(&bytes);
                    check.push(bytes).await?;
                }
                Err(error) => {
                    if matches!(error, Error::Damaged(_)) {
                        self.damaged_volumes.lock().insert(volume);
                    }
                    return Err(error.into());
                }
            }
        }
    }

    fn count(&self, bytes: &Bytes) {
        let counter = &self.drill.read_bytes;
        counter.fetch_add(bytes.len() as u64, Ordering::Relaxed);
    }
}

impl BodyCheck {
    fn new(body: &PartContent, is_encrypted: bool, key: Option<&BodyKey>) -> Self {
        let stored_len = if is_encrypted {
            encrypted_len(body.len)
        } else {
            body.len
        };
        let run = PackageRun {
            first: PackageId::first_of(body.number),
            stored_len,
            wanted: 0..body.len,
        };
        Self {
            decryptor: key.map(|key| Decryptor::new(key, [run])),
            left_bytes: stored_len,
        }
    }

    async fn push(&mut self, bytes: Bytes) -> Result<(), BodyFailure> {
        let left_bytes = self.left_bytes.checked_sub(bytes.len() as u64);
        self.left_bytes = left_bytes.ok_or_else(BodyFailure::wrong_length)?;
        let Some(mut decryptor) = self.decryptor.take() else {
            return Ok(());
        };
        let decrypt = move || decryptor.push(bytes, &mut Vec::new()).map(|()| decryptor);
        let joined = threads::spawn_blocking(decrypt).await;
        let decrypted = joined.map_err(|error| Error::Io(error.into()))?;
        let decryptor = decrypted.map_err(|error| BodyFailure::Unreadable(error.to_string()))?;
        self.decryptor = Some(decryptor);
        Ok(())
    }
}

impl BodyFailure {
    fn wrong_length() -> Self {
        Self::Unreadable("its data in the backup has another length".to_owned())
    }
}

impl From<Error> for BodyFailure {
    fn from(error: Error) -> Self {
        match error {
            Error::Damaged(_) | Error::Key(_) => Self::Unreadable(error.to_string()),
            error => Self::Stop(error),
        }
    }
}
