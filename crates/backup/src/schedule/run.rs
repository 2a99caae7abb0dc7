//! Steps of one backup: saving a point, checking it, and deleting the old ones.

use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use bytes::Bytes;
use cairn_admin_api::status::{BackupActivity, FullBackup};
use cairn_admin_api::units::objects_or_parts;
use cairn_census::history::History;
use cairn_cluster_client::{Buckets, QueryError, WorkRecords};
use cairn_runtime::io_fault::is_full;
use cairn_runtime::{polling, random};
use cairn_types::name::{BucketName, ObjectKey};

use super::{POLL_INTERVAL, Schedule};
use crate::archive::Archive;
use crate::archive::point::{Lineage, Point};
use crate::error::Error;
use crate::lookout::Depth;
use crate::points::{LastPoint, SaveProgress, dependencies};
use crate::restore::new_target;
use crate::site::progress::Progress;
use crate::site::scratch;

/// Number of attempts to save a point while the store itself fails, as during an election in a data group.
const ATTEMPTS_MAX: usize = 3;

/// Pause between those attempts.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

impl Schedule {
    /// Makes a backup for the requests in `state`, or goes on with the one that a former leader has saved for them.
    pub(super) async fn back_up(&self, state: &FullBackup) -> Result<()> {
        self.site.key_guard.check().await?;
        self.lookout.look(Depth::All).await;
        let archive = self.open_archive().await?;
        if self.agenda.current().await.is_deleting
            && let Err(error) = Box::pin(self.expire(&archive, false)).await
        {
            // A place that refuses deletions must still get its backup, whose own clean-up reports the failure.
            tracing::debug!(%error, "failed to finish an interrupted deletion of old backups");
        }
        let mut saved = Box::pin(self.save_and_check(&archive, state)).await;
        // The shortfall is an estimate. Each round deletes a point, so the rounds end.
        while saved.as_ref().is_err_and(is_lack_of_space) {
            match Box::pin(self.make_room(&archive)).await {
                Ok(true) => saved = Box::pin(self.save_and_check(&archive, state)).await,
                Ok(false) => break,
                Err(error) => {
                    tracing::debug!(%error, "failed to make room for a backup");
                    // The result for an earlier backup may not apply to this one.
                    *self.shortening_makes_room.lock() = false;
                    break;
                }
            }
        }
        if saved.is_err() {
            if !self.site.state().is_unreachable
                && let Err(error) = Box::pin(self.expire(&archive, true)).await
            {
                tracing::debug!(%error, "failed to delete old backups after a failed one");
            }
            return saved;
        }
        let expired = Box::pin(self.expire(&archive, false)).await;
        self.lookout.look(Depth::Point).await;
        expired.context("delete old backups")?;
        let requested_ms = state.requested_ms;
        self.agenda.change(|now| now.served_ms = requested_ms).await
    }

    /// Saves a point unless the requests in `state` have one, and checks it if one of them demands that.
    async fn save_and_check(&self, archive: &Archive, state: &FullBackup) -> Result<()> {
        let recorded = self.agenda.current().await;
        let newest = self.lookout.newest().await;
        let is_saved = state.is_requested() && recorded.saved_ms == state.requested_ms;
        // A later attempt may have added a point that lacks blobs, which serves no request.
        let point = match newest.filter(|one| is_saved && one.point.unreadable_blobs == 0) {
            Some(newest) => newest.point.clone(),
            None => Box::pin(self.add_point(archive)).await?,
        };
        let requested_ms = state.requested_ms;
        self.agenda
            .change(|now| now.saved_ms = requested_ms)
            .await?;
        if state.check_requested_ms > state.served_ms {
            let directory = scratch::create(&self.site).await?;
            let trial = new_target(&directory, String::new(), String::new());
            let verification = self.verification();
            let verifying = verification.verify(archive, &point, &trial, state.check_requested_ms);
            // The trial needs room beside the metadata, whose lack must not pass for a full place.
            let verified = Box::pin(verifying).await;
            verified.map_err(|error| anyhow!("its check has failed: {error:#}"))?;
        }
        Ok(())
    }

    /// Saves and records a point. Fails if it cannot restore everything.
    async fn add_point(&self, archive: &Archive) -> Result<Point> {
        Box::pin(self.refuse_own_bucket(archive)).await?;
        // Without its mark, the new point would use a damaged volume again.
        for volume in self.lookout.unmarked_volumes().await {
            Box::pin(self.lookout.mark_damaged(archive, &volume)).await?;
        }
        let is_resumed = self.agenda.current().await.is_saving;
        let beginning = self.agenda.change(|now| {
            now.is_saving = true;
            // From here on, volumes that no point names may be those of this backup.
            now.is_deleting = false;
        });
        beginning.await?;
        let mends = self.lookout.has_damage().await;
        let mut attempts = 1;
        let point = loop {
            let directory = scratch::create(&self.site).await?;
            let work = SaveProgress::new(is_resumed || attempts > 1);
            match Box::pin(self.save(archive, &directory, &work)).await {
                Err(error) if attempts < ATTEMPTS_MAX && may_pass(&error) => {
                    let error = format!("{error:#}");
                    tracing::info!(error, "failed to save a backup; retrying");
                }
                saved => break saved?,
            }
            attempts += 1;
            tokio::time::sleep(polling::scaled(RETRY_INTERVAL)).await;
            scratch::remove_all(&self.site.local).await;
        };
        self.agenda.change(|now| now.is_saving = false).await?;
        // No write to the place lies between the check of the term and the record. That write could outlast the term,
        // and the record would then replace the successor's, which has a later point.
        ensure!(self.site.is_writer().await, "this node no longer leads");
        LastPoint::record(&self.site.meta, archive, &point).await?;
        let mut checks = archive.checks().await?;
        checks.add_point(&point);
        if !checks.earlier_doubted_points.is_empty() {
            let listed = archive.numbers().await?;
            let doubted = &mut checks.earlier_doubted_points;
            doubted.retain(|number| listed.contains(number));
        }
        if mends {
            checks.mending_point = Some(point.number);
        }
        archive.set_checks(&checks).await?;
        self.lookout.look(Depth::All).await;
        self.site
            .update(|backup| backup.sent_bytes = point.sent_bytes);
        if let Some(defect) = self.site.state().defect {
            bail!(defect);
        }
        ensure!(
            point.unreadable_blobs == 0,
            "it lacks {} that could not be read: restore or delete what `cairn admin fsck` lists, or give it up with \
             `cairn admin fsck --give-up`",
            objects_or_parts(point.unreadable_blobs)
        );
        tracing::info!(
            bytes = point.len_bytes,
            sent_bytes = point.sent_bytes,
            "backed up everything"
        );
        Ok(point)
    }

    /// Writes a point, and publishes the progress meanwhile.
    async fn save(&self, archive: &Archive, scratch: &Path, work: &SaveProgress) -> Result<Point> {
        let site = &self.site;
        let progress = Progress::begin(site, BackupActivity::Snapshot);
        // An import counts as finished only if it was so before the point's time.
        let mut needs = dependencies::read(&site.meta, &site.keys).await?;
        let objects = OnceLock::new();
        // The count precedes the point's time, so that a point without objects never claims some.
        let freeze = async {
            if let Ok(count) = Buckets::new(site.meta.clone()).count_objects().await {
                objects.get_or_init(|| count);
            }
            site.local.freeze().await
        };
        let mut counted_bytes = archive.written_bytes();
        let mut saving = site.origin.save(archive, scratch, work, Box::pin(freeze));
        let mut point = loop {
            let saved = tokio::time::timeout(POLL_INTERVAL, &mut saving).await;
            let sent_bytes = archive.written_bytes();
            site.count_written(sent_bytes - counted_bytes);
            counted_bytes = sent_bytes;
            site.update(|backup| backup.sent_bytes = sent_bytes);
            progress.show(work.done_bytes(), work.planned_bytes());
            if let Ok(point) = saved {
                break point?;
            }
        };
        let later = dependencies::read(&site.meta, &site.keys).await?;
        needs.master_keys.extend(later.master_keys);
        needs.open_imports.extend(later.open_imports);
        point.dependencies = Some(needs);
        point.objects = objects.get().copied();
        let retention = self.settings.retention;
        point.retention_ms = Some(retention.all_ms);
        point.kept_periods = retention.periods;
        point.lifetime_ms = Box::pin(retention.lifetime_ms(archive, &point)).await?;
        let last = LastPoint::load(&site.meta).await?;
        let history = History::load(&WorkRecords::new(site.meta.clone())).await?;
        point.lineage = Lineage {
            cause: history.cause.map(|cause| cause.name().to_owned()),
            server: self.places.server_name().to_owned(),
            parent: last.and_then(|last| last.parent_of(archive)),
        };
        Ok(archive.commit(point).await?)
    }

    /// Fails if the place is a bucket of this store. Addresses do not show that, because of proxies and load
    /// balancers, so a file is written there and looked up here.
    async fn refuse_own_bucket(&self, archive: &Archive) -> Result<()> {
        if !self.is_own_object(&archive.path("mark")).await? {
            return Ok(());
        }
        // The store may have a copy of its backup.
        let probe = archive.path(&format!("probe-{}", random::u64()));
        self.site.store.put(&probe, Bytes::new()).await?;
        let is_own = self.is_own_object(&probe).await;
        self.site.store.delete(&probe).await?;
        ensure!(
            !is_own?,
            "that bucket is in this store itself, so the backup would be lost with it: set backup.destination and \
             backup.endpoint to another server"
        );
        Ok(())
    }

    /// Whether this store has an object with the bucket name and the key of a file of the place.
    async fn is_own_object(&self, name: &str) -> Result<bool, QueryError> {
        let url = format!("{}/{name}", self.site.store.location());
        let names = url.strip_prefix("s3://").and_then(|path| {
            let (bucket, key) = path.split_once('/')?;
            BucketName::parse(bucket)
                .ok()
                .zip(ObjectKey::parse(key).ok())
        });
        let Some((bucket, key)) = names else {
            return Ok(false);
        };
        let engine = &self.site.origin.engine;
        let lookup = async {
            let bucket = engine.buckets().fetch(&bucket).await?.value;
            engine.objects().get(&bucket, &key, None).await
        };
        match lookup.await {
            Ok(_) => Ok(true),
            Err(QueryError::Refused(_)) => Ok(false),
            Err(error) => Err(error),
        }
    }
}

/// Whether a backup has failed because its place is full. The temporary index reports that as another error.
pub(super) fn is_lack_of_space(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(Error::Io(cause)) if is_full(cause))
}

/// Whether a failure is one of the running store, which often ends within seconds, and not one of the place.
fn may_pass(error: &anyhow::Error) -> bool {
    !matches!(
        error.downcast_ref(),
        Some(Error::Io(_) | Error::Damaged(_) | Error::Key(_))
    )
}
