//! Upload of a version to a cold tier.

use std::ops::Range;

use bytes::{Bytes, BytesMut};
use cairn_census::history::History;
use cairn_cluster_client::WorkRecords;
use cairn_engine::ReadError;
use cairn_runtime::random;
use cairn_types::archive::RemoteCopy;
use cairn_types::namespace::data::KeyAction;
use cairn_types::object::ObjectVersion;
use cairn_types::storage_class::StorageClass;
use sha2::{Digest, Sha256};

use super::tiers::{Operation, hash};
use super::{Prepared, TierAccess, TransferError, Transfers, VersionRef};

/// Bytes per read from the disks.
const READ_LEN: usize = 8 << 20;

impl Transfers {
    /// Writes a new copy of a version to a tier.
    pub(super) async fn archive(
        &self,
        target: &VersionRef,
        version: &ObjectVersion,
        class: StorageClass,
        tier: &str,
    ) -> Result<Prepared, TransferError> {
        let clock = self.meta.clock();
        if self.tiers.is_paused(tier, clock.monotonic()) || !self.backup.has_room(&self.meta).await
        {
            return Err(TransferError::Postponed);
        }
        let history = History::load(&WorkRecords::new(self.meta.clone())).await?;
        let copy = RemoteCopy {
            id: history.copy_id(random::u128()),
            tier: tier.to_owned(),
        };
        let active = self.tiers.activate(copy.id);
        let uploaded = self.upload(target, version, &copy).await;
        match &uploaded {
            Ok(_) => self.tiers.resume(tier),
            Err(TransferError::Tier(_)) => self.tiers.pause(tier, clock.monotonic()),
            Err(_) => {}
        }
        Ok(Prepared {
            action: KeyAction::Archive {
                version: target.version,
                class,
                copy: copy.id,
                digest: uploaded?,
            },
            _copy: Some(active),
        })
    }

    /// Reserves and writes a copy. Returns its digest.
    async fn upload(
        &self,
        target: &VersionRef,
        version: &ObjectVersion,
        copy: &RemoteCopy,
    ) -> Result<[u8; 32], TransferError> {
        let failed = |reason| Operation::Archive.failed(copy, reason);
        let mut writer = self.tiers.series(copy).map_err(failed)?.writer();
        let is_allowed = (self.guard)(&copy.tier, TierAccess::Write).await;
        if !is_allowed.map_err(failed)? {
            return Err(TransferError::Postponed);
        }
        // The reservation is durable before the first byte is sent, so that no copy goes unrecorded.
        self.schedule
            .reserve_copy(target.group, copy.clone())
            .await?;
        let len = RemoteCopy::len_for(version);
        let mut digest = Sha256::new();
        for start in (0..len).step_by(READ_LEN) {
            let range = start..len.min(start + READ_LEN as u64);
            let bytes = self.read(target, version, range).await?;
            let sent = tokio::try_join!(hash(digest, bytes.clone()), writer.write(&bytes));
            (digest, ()) = sent.map_err(failed)?;
        }
        let written = writer.finish().await.map_err(failed)?;
        assert_eq!(written, len, "a download is complete or fails");
        self.tiers
            .record_transfer(&copy.tier, Operation::Archive, len);
        Ok(digest.finalize().into())
    }

    /// Reads stored bytes. They are copied, so that a slow tier holds no memory of the engine's budget.
    async fn read(
        &self,
        target: &VersionRef,
        version: &ObjectVersion,
        range: Range<u64>,
    ) -> Result<Bytes, ReadError> {
        let opening = self
            .engine
            .get_stored(target.group, target.bucket, version, range);
        let mut download = opening.await?;
        let mut bytes = BytesMut::new();
        while let Some(piece) = download.next().await? {
            bytes.extend_from_slice(&piece);
        }
        Ok(bytes.freeze())
    }
}
