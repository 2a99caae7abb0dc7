//! Health of a disk: the handling of its errors and hangs, and the check for changes made behind the process's back.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cairn_cluster_client::shards::HUNG_GRACE;
use cairn_runtime::illness::{Change, Condition, Peak, is_late};
use cairn_runtime::io_fault::{IoFault, explained, is_full};
use cairn_runtime::{Mutex, disk_sleep};
use cairn_types::cluster::DiskHealth;

use super::{Core, OutOfService, Shards, WriteError, damage, losses};
use crate::label::{self, Label};

/// Interval between two checks of a disk.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// Delay at which a hung disk counts as failed, so that its shards are rebuilt elsewhere.
const FAILURE_TIMEOUT: Duration = Duration::from_mins(2);

/// Number of unreadable areas within [`BAD_AREA_WINDOW_MS`] after which a disk is taken out of service. A few
/// bad sectors are tolerated, because their data can be reconstructed from other disks. Many of them mean
/// that the disk is failing.
const BAD_AREAS_MAX: usize = 16;

/// Time in milliseconds for which an unreadable area counts towards [`BAD_AREAS_MAX`].
const BAD_AREA_WINDOW_MS: u64 = 60_000;

/// Read errors within an area of this many bytes count once, because a bad sector may affect several cells.
const AREA_LEN: u64 = 1 << 20;

/// Free space for shards in bytes below which a disk becomes full. Gateways stop writing to it at this point.
/// It stays full until twice as much is free.
const FULL_BELOW_BYTES: u64 = 16 << 20;

/// Faults of a disk that have been noticed since it was opened.
#[derive(Debug, Default)]
pub(super) struct Faults {
    /// `Failed` or `Gone`, with the reason why the disk is out of service. Never cleared.
    outage: OnceLock<(DiskHealth, String)>,
    /// Reason why the disk serves only reads. Never cleared, because unsynced data may have been lost.
    read_only: OnceLock<String>,
    is_full: AtomicBool,
    /// Ill while the disk counts as hung.
    condition: Mutex<Condition>,
    peak: Mutex<Peak>,
    /// Time of the last read error in each unreadable area, in milliseconds of the monotonic clock. The key
    /// is the segment and the number of the area in it.
    bad_areas: Mutex<BTreeMap<(u32, u64), u64>>,
}

impl Shards {
    /// Returns the health of the disk with its reason. It is never `Slow`, which takes a comparison with
    /// other disks. Does not block.
    pub fn health(&self) -> (DiskHealth, String) {
        let core = &self.core;
        let faults = &self.core.faults;
        if let Some(outage) = faults.outage.get() {
            return outage.clone();
        }
        // After a pause of the whole process, the delay is long, but the disk has not been ill for long.
        let ill_since = faults.condition.lock().ill_since();
        let is_long_ill =
            ill_since.is_some_and(|since| core.clock.monotonic() >= since + FAILURE_TIMEOUT / 2);
        if is_long_ill && self.delay() >= FAILURE_TIMEOUT {
            let reason = "the disk has not responded for two minutes";
            return (DiskHealth::Failed, reason.to_owned());
        }
        if let Some(reason) = faults.read_only.get() {
            return (DiskHealth::ReadOnly, reason.clone());
        }
        let available_bytes = core.last_space().available_bytes;
        let free_bytes = available_bytes.saturating_sub(core.reserve_bytes());
        let was_full = faults.is_full.load(Ordering::Relaxed);
        let needed_bytes = FULL_BELOW_BYTES * if was_full { 2 } else { 1 };
        let is_full = free_bytes < needed_bytes || core.registry.is_stalled();
        faults.is_full.store(is_full, Ordering::Relaxed);
        if is_full {
            let reason = "the disk has no room for new shards";
            return (DiskHealth::Full, reason.to_owned());
        }
        (DiskHealth::In, String::new())
    }

    /// Returns the age of the disk's oldest operation that has not returned; zero while the disks sleep or spin up.
    /// Does not block.
    pub fn delay(&self) -> Duration {
        if disk_sleep::is_asleep() {
            return Duration::ZERO;
        }
        self.core.operations.delay()
    }

    /// Returns the longest delay that this method has seen lately. Does not block.
    pub fn peak_delay(&self) -> Duration {
        let mut peak = self.core.faults.peak.lock();
        peak.record(self.delay(), self.core.clock.monotonic());
        peak.get()
    }

    /// Returns the last result of `judge`.
    pub fn is_hung(&self) -> bool {
        self.core.is_hung()
    }

    /// Compares the disk's delay with the peaks of the node's other disks, and returns whether the disk counts as
    /// hung. Does not block.
    ///
    /// A hung disk still accepts requests, because only their sender can decide to do without the disk.
    pub fn judge(&self, others: impl IntoIterator<Item = Duration>) -> bool {
        let delay = self.delay();
        let mut condition = self.core.faults.condition.lock();
        let now = self.core.clock.monotonic();
        let is_stuck = delay >= HUNG_GRACE && condition.is_stuck(now, delay);
        let disk = self.core.label.disk;
        let change = condition.record(now, is_stuck || is_late(delay, HUNG_GRACE, others));
        if change.is_some() && self.out_of_service().is_none() {
            (self.core.metrics.in_service).set(i64::from(!condition.is_ill()));
        }
        match change {
            Some(Change::FellIll) => tracing::warn!(%disk, ?delay, "disk hangs"),
            Some(Change::Recovered) => tracing::info!(%disk, "disk has recovered from a hang"),
            None => {}
        }
        condition.is_ill()
    }

    /// Returns the reason why the disk is out of service, or `None` if it is in service.
    pub fn out_of_service(&self) -> Option<&str> {
        let outage = self.core.faults.outage.get();
        outage.map(|(_, reason)| reason.as_str())
    }

    /// Checks that the label is unchanged, that the file system is writable and that some segment files are whole,
    /// and measures the latency if that is due. Returns only when the disk has responded.
    ///
    /// # Errors
    /// The disk is out of service.
    pub async fn check(&self) -> Result<(), OutOfService> {
        let core = Arc::clone(&self.core);
        let checked = self.threads.run(move || core.check()).await;
        self.follow_device();
        checked?
    }
}

impl Core {
    pub(crate) fn check_in_service(&self) -> Result<(), OutOfService> {
        match self.faults.outage.get() {
            None => Ok(()),
            Some((_, reason)) => Err(OutOfService(reason.clone())),
        }
    }

    /// Like `check_in_service`, but also fails if the disk serves only reads.
    pub(crate) fn check_not_read_only(&self) -> Result<(), OutOfService> {
        self.check_in_service()?;
        match self.faults.read_only.get() {
            None => Ok(()),
            Some(reason) => Err(OutOfService(reason.clone())),
        }
    }

    pub(super) fn is_hung(&self) -> bool {
        self.faults.condition.lock().is_ill()
    }

    pub(crate) fn is_read_only(&self) -> bool {
        self.faults.read_only.get().is_some()
    }

    /// Takes the disk out of service until it is opened again. Only the first reason is kept. If the error is
    /// that the file system is read-only, the disk still serves reads.
    pub(crate) fn take_out_of_service(&self, step: &str, error: &dyn Display) -> OutOfService {
        let reason = explained(format!("{step}: {error}"));
        if IoFault::in_message(&reason) == Some(IoFault::ReadOnly) {
            return self.serve_only_reads(reason);
        }
        self.end_service(DiskHealth::Failed, reason)
    }

    /// Takes the disk out of service because its directory or label no longer exists.
    pub(crate) fn mark_gone(&self) -> OutOfService {
        let reason = "the directory or its label has vanished; is the disk mounted?";
        self.end_service(DiskHealth::Gone, reason.to_owned())
    }

    /// Handles an I/O error by taking the disk out of service. The disk stays in service if the cause is only
    /// a shortage of file descriptors or memory.
    pub(crate) fn handle_io_error(&self, step: &str, error: &io::Error) -> OutOfService {
        if IoFault::of(error) == Some(IoFault::Exhausted) {
            tracing::warn!(disk = %self.label.disk, step, %error, "failed to access a disk: out of file descriptors or memory");
            return OutOfService(format!("{step}: {error}"));
        }
        self.take_out_of_service(step, error)
    }

    /// Like `handle_io_error`, but a full disk stays in service.
    pub(crate) fn handle_write_error(&self, step: &str, error: &io::Error) -> WriteError {
        if is_full(error) {
            WriteError::Full
        } else {
            self.handle_io_error(step, error).into()
        }
    }

    /// Handles a failed read: records that this area of the disk is unreadable. Too many such areas within a
    /// short time take the disk out of service. An error is not recorded if the process or machine only ran
    /// out of file descriptors or memory.
    pub(crate) fn handle_read_error(
        &self,
        segment: u32,
        offset: u64,
        error: &io::Error,
    ) -> Result<(), OutOfService> {
        if IoFault::of(error) == Some(IoFault::Exhausted) {
            return Err(self.handle_io_error("read segment", error));
        }
        tracing::warn!(disk = %self.label.disk, segment, offset, %error, "failed to read from a disk");
        let now = self.monotonic();
        let bad_areas = {
            let mut areas = self.faults.bad_areas.lock();
            areas.retain(|_, failed_at| now < failed_at.saturating_add(BAD_AREA_WINDOW_MS));
            areas.insert((segment, offset / AREA_LEN), now);
            areas.len()
        };
        if bad_areas < BAD_AREAS_MAX {
            return Ok(());
        }
        Err(self.take_out_of_service("read segment", error))
    }

    fn end_service(&self, health: DiskHealth, reason: String) -> OutOfService {
        let (_, reason) = self.faults.outage.get_or_init(|| {
            if health == DiskHealth::Gone {
                tracing::error!(disk = %self.label.disk, reason, "disk is missing");
            } else {
                tracing::error!(disk = %self.label.disk, reason, "disk has failed");
            }
            self.metrics.in_service.set(0);
            (health, reason)
        });
        OutOfService(reason.clone())
    }

    fn serve_only_reads(&self, reason: String) -> OutOfService {
        let reason = self.faults.read_only.get_or_init(|| {
            tracing::error!(disk = %self.label.disk, reason, "disk is read-only and serves only reads");
            reason
        });
        OutOfService(reason.clone())
    }

    /// Takes the disk out of service unless its label is unchanged. Blocks.
    pub(super) fn check_label(&self) -> Result<(), OutOfService> {
        let content = self.disk.read_file(label::FILE_NAME);
        match content.map_err(|error| self.handle_io_error("read the label", &error))? {
            None => Err(self.mark_gone()),
            Some(content) if Label::decode(&content) == Ok(self.label) => Ok(()),
            Some(_) => {
                let reason = "the label is damaged, or belongs to another disk";
                Err(self.end_service(DiskHealth::Failed, reason.to_owned()))
            }
        }
    }

    fn check(&self) -> Result<(), OutOfService> {
        self.check_in_service()?;
        self.check_label()?;
        if self.disk.is_read_only() {
            self.serve_only_reads("the file system is read-only".to_owned());
        }
        losses::check_next(self)?;
        damage::forget_superseded(self);
        self.probe_if_due();
        Ok(())
    }
}
