//! Protection of copies from their source: locks, and the test for a source that has lost its contents.

use cairn_types::lock::{LegalHold, ObjectLock, Retention, RetentionMode};
use cairn_types::namespace::data::ListedVersion;
use cairn_types::time::Timestamp;
use cairn_types::version::NamedVersion;

use crate::page::Window;
use crate::version::{SourceVersion, fingerprint};
use crate::{ImportError, Link};

/// Number of keys that are looked up at a source to judge it.
const SAMPLE_LEN: usize = 16;

impl Link {
    /// Whether copies count for clients although the source lacks them.
    ///
    /// Requests cannot wait for the verdict of a pass, so without one a sample decides: the copies count if the source
    /// has less than a quarter of it. Cost: a page here, and usually four requests to the source.
    pub(crate) async fn keeps_copies(&self) -> Result<bool, ImportError> {
        if self.is_keeping {
            return Ok(true);
        }
        let page = self.versions(Window::after("")).await?;
        let step = page.keys.len().div_ceil(SAMPLE_LEN).max(1);
        let (keys, histories): (Vec<_>, Vec<_>) = page.keys.into_iter().step_by(step).unzip();
        let adoptions = self.objects().adoptions(&self.bucket, &keys, false).await?;
        let mut present = 0;
        let mut absent = 0;
        for ((key, copies), adoption) in keys.iter().zip(histories).zip(adoptions) {
            if adoption == Some(fingerprint(&[])) {
                continue;
            }
            let source = self.source.history(key).await?;
            let has = |copy| source.iter().any(|version| version.covers(copy));
            if adoption.map_or_else(|| copies.iter().any(has), |_| !source.is_empty()) {
                present += 1;
            } else {
                absent += 1;
            }
            if present * 4 >= SAMPLE_LEN {
                break;
            }
        }
        Ok(present * 3 < absent)
    }

    /// Whether a retention of any mode or a legal hold protects a copy.
    pub(crate) async fn is_locked(&self, copy: &ListedVersion) -> Result<bool, ImportError> {
        if !self.has_lock || copy.object.is_none() {
            return Ok(false);
        }
        let named = Some(NamedVersion::Id(copy.version));
        let stored = self.objects().head(&self.bucket, &copy.key, named).await?;
        Ok(stored
            .value
            .settings
            .lock
            .prevents_removal(self.now(), false))
    }
}

/// Returns the lock at the source, except for the parts in which the copy's lock is stronger at `now`.
pub(crate) fn stronger_lock(source: ObjectLock, copy: ObjectLock, now: Timestamp) -> ObjectLock {
    let is_stronger = |old: &Retention| {
        let covers = |new: Retention| {
            new.until >= old.until
                && (new.mode == old.mode || new.mode == RetentionMode::Compliance)
        };
        old.is_in_force(now, false) && !source.retention.is_some_and(covers)
    };
    let hold = copy.legal_hold.filter(|hold| *hold == LegalHold::On);
    ObjectLock {
        retention: copy.retention.filter(is_stronger).or(source.retention),
        legal_hold: hold.or(source.legal_hold),
    }
}
