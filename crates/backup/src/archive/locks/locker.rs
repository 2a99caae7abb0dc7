//! Lengths and mode of the locks of one backup, and the obstacles to them. Does no I/O.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use cairn_admin_api::units::counted;
use cairn_meta::{LockSupport, VersionLock};
use cairn_runtime::{Mutex, SharedClock, millis};

pub(super) const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// Longest retention that is turned into locks, in days. Nobody can undo a lock, so a typo must not last for decades.
const RETENTION_DAYS_MAX: u64 = 400;

/// Time by which the lock of a volume outlasts the need, unless the retention is shorter.
const SLACK_MAX_MS: u64 = 7 * DAY_MS;

/// Length of the shortest lock. The place rejects one that has ended when the request arrives.
const LOCK_MIN_MS: u64 = 10_000;

pub(super) const PUT_RETENTION: &str = "s3:PutObjectRetention";

/// Obstacle of a place that has had locks.
pub(in crate::archive) const NO_OBJECT_LOCK: &str =
    "the bucket reports no Object Lock, although earlier backups were locked";

/// Locks of one backup.
pub(in crate::archive) struct Locker {
    pub(super) support: LockSupport,
    retention_ms: u64,
    pub(super) clock: SharedClock,
    /// One moment on the monotonic clock, and on the place's clock.
    start: (Duration, u64),
    /// End of the shortest lock of each volume that this backup has written to.
    pub(super) written: Mutex<BTreeMap<String, u64>>,
    /// Reason why the place has taken a file only without a lock. No further lock is tried.
    pub(super) refusal: Mutex<Option<String>>,
}

impl Locker {
    pub(super) fn new(support: LockSupport, retention: Duration, clock: &SharedClock) -> Self {
        let now_ms = support.now_ms.unwrap_or_else(|| clock.now().as_millis());
        Self {
            support,
            retention_ms: millis(retention),
            clock: Arc::clone(clock),
            start: (clock.monotonic(), now_ms),
            written: Mutex::default(),
            refusal: Mutex::default(),
        }
    }

    pub(super) fn now_ms(&self) -> u64 {
        let (monotonic, start_ms) = self.start;
        start_ms + millis(self.clock.monotonic().saturating_sub(monotonic))
    }

    pub(super) fn locked_retention_ms(&self) -> u64 {
        self.retention_ms.min(RETENTION_DAYS_MAX * DAY_MS)
    }

    /// Returns the length of the lock of a point that stays for `lifetime_ms`, or for the retention if that is longer.
    pub(super) fn point_lock_ms(&self, lifetime_ms: u64) -> u64 {
        lifetime_ms.clamp(self.locked_retention_ms(), RETENTION_DAYS_MAX * DAY_MS)
    }

    /// Returns the end of a lock that a volume gets now.
    pub(super) fn volume_lock_ms(&self) -> u64 {
        let retention_ms = self.locked_retention_ms();
        self.now_ms() + (retention_ms + retention_ms.min(SLACK_MAX_MS)).max(LOCK_MIN_MS)
    }

    /// Whether locks are set in compliance mode, and not in governance mode.
    pub(super) fn is_compliance(&self) -> bool {
        self.support.is_default_compliance
            || self.support.default_lock_ms <= self.locked_retention_ms()
    }

    /// Returns the lock of a new file. It replaces the bucket's default, and must not weaken that.
    pub(super) fn new_file_lock(&self, needed_ms: u64) -> VersionLock {
        let default_ms = self.now_ms() + self.support.default_lock_ms.max(LOCK_MIN_MS);
        VersionLock {
            is_compliance: self.is_compliance(),
            until_ms: needed_ms.max(default_ms),
        }
    }

    pub(super) fn note_refusal(&self, error: &io::Error) {
        let reason = if error.kind() == io::ErrorKind::PermissionDenied {
            format!("its key is denied {PUT_RETENTION}")
        } else {
            format!("the bucket rejects locks: {error}")
        };
        self.refusal.lock().get_or_insert(reason);
    }

    /// Describes all that is known to stand in the way of locks, or of freeing their space.
    pub(super) fn obstacles(&self) -> Vec<String> {
        let mut obstacles = Vec::from_iter(self.refusal.lock().clone());
        let lacking = self.support.lacking_permissions.iter();
        // A condition of a policy may deny the probe, and allow the real locks.
        let lacking = lacking.filter(|one| !self.support.has_object_lock || **one != PUT_RETENTION);
        let lacking: Vec<_> = lacking.copied().collect();
        if !lacking.is_empty() {
            obstacles.push(format!("its key lacks {}", lacking.join(", ")));
        }
        if self.support.has_partial_rule {
            obstacles.push(
                "its lifecycle rule expires only some old versions, so deleted files may keep their space".to_owned(),
            );
        }
        if self.support.has_object_lock && !self.is_compliance() {
            obstacles.push(format!(
                "its locks are in governance mode, like the bucket's default retention of {}, which is longer than \
                 backup.retention",
                counted(self.support.default_lock_ms / DAY_MS, "day")
            ));
        }
        if self.support.has_object_lock && self.retention_ms > self.locked_retention_ms() {
            obstacles.push(format!(
                "its locks last only {RETENTION_DAYS_MAX} days, which is less than backup.retention"
            ));
        }
        obstacles
    }
}
