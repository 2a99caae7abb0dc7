//! Replicas that cannot be opened, are damaged, or fail while they run.

use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow};
use cairn_backup::restore::salvage;
use cairn_meta::{DatabaseError, Failure, LabelError, OpenError};
use cairn_startup::refusal::RefusalCause;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};

use super::{Replica, Replicas};
use crate::directories::Directories;

/// Directory whose replica cannot be used.
pub(super) struct Unusable {
    dir: PathBuf,
    remedy: Remedy,
    error: anyhow::Error,
}

/// Action to take for an unusable replica, provided that the other replicas suffice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Remedy {
    /// The stored data is damaged: move it aside and create a new replica.
    Replace,
    /// The replica cannot be accessed, for lack of space, file descriptors or permission. Its data may be
    /// intact: start without the replica.
    LeaveOut,
}

impl Unusable {
    /// Classifies a replica that failed to open. Returns `error` itself if there is no automatic remedy and
    /// an operator must intervene.
    pub(super) fn unopened(dir: PathBuf, error: OpenError) -> Result<Self> {
        let remedy = match &error {
            error if error.is_damage() => Remedy::Replace,
            OpenError::Label(LabelError::Io { .. })
            | OpenError::Database(DatabaseError::Io { .. } | DatabaseError::NoSpace { .. })
            | OpenError::Directory { .. }
            | OpenError::Group { .. } => Remedy::LeaveOut,
            _ => return Err(error.into()),
        };
        Ok(Self {
            dir,
            remedy,
            error: error.into(),
        })
    }

    pub(super) fn damaged(dir: &Path, reason: &str) -> Self {
        Self {
            dir: dir.to_owned(),
            remedy: Remedy::Replace,
            error: anyhow!("the metadata in {} is damaged: {reason}", dir.display()),
        }
    }

    fn failed(dir: &Path, failure: &Failure) -> Self {
        if failure.is_damage() {
            return Self::damaged(dir, &failure.reason);
        }
        Self {
            dir: dir.to_owned(),
            remedy: Remedy::LeaveOut,
            error: anyhow!("the metadata in {} has failed: {failure}", dir.display()),
        }
    }
}

impl Replicas {
    /// Checks that enough replicas still have their files. A deleted replica goes on writing to the files that it
    /// has open, so it would acknowledge changes that end with the process.
    ///
    /// # Errors
    /// When some replicas are deleted, and fewer than half of the voters are left.
    pub(crate) fn ensure_not_deleted(&self) -> Result<()> {
        let is_deleted = |one: &&Replica| one.open_dir.as_ref().is_some_and(|dir| dir.is_deleted());
        let (deleted, left): (Vec<_>, Vec<_>) = self.running.iter().partition(is_deleted);
        let left = left.iter().map(|replica| replica.node).collect();
        if deleted.is_empty() || self.has_half(&left) {
            return Ok(());
        }
        let dirs = deleted.iter().map(|replica| replica.dir.to_string_lossy());
        let message = format!(
            "the metadata in {} was deleted, and too few copies are left to go on: run `cairn recover`",
            dirs.collect::<Vec<_>>().join(", ")
        );
        Err(RefusalCause::Metadata.error(message))
    }

    /// Returns the running replicas that recorded damage in an earlier run, so that they can be replaced. If
    /// the other replicas are too few, returns none: the damaged replicas then stay in use, because
    /// their intact rows are needed.
    pub(super) fn known_as_damaged(&self) -> Vec<Unusable> {
        let mut intact = self.nodes();
        let mut damaged = Vec::new();
        for replica in &self.running {
            if let Some(reason) = cairn_meta::recorded_damage(&replica.dir) {
                intact.remove(&replica.node);
                damaged.push((&replica.dir, reason));
            }
        }
        if self.has_half(&intact) {
            return damaged
                .iter()
                .map(|(dir, reason)| Unusable::damaged(dir, reason))
                .collect();
        }
        for (dir, reason) in damaged {
            salvage::warn_of_damage(dir, &reason);
        }
        Vec::new()
    }

    /// Closes and returns the replicas from before the last restore, whose directories were away during it.
    pub(super) async fn close_superseded(&mut self) -> Vec<Unusable> {
        let last_ms = self
            .running
            .iter()
            .filter_map(|replica| replica.meta.restored_ms())
            .max();
        let is_superseded = |replica: &mut Replica| {
            // A new replica has no tables yet, and so no region.
            replica.meta.region().is_some()
                && replica
                    .meta
                    .restored_ms()
                    .is_some_and(|own_ms| Some(own_ms) < last_ms)
        };
        let superseded: Vec<_> = self.running.extract_if(.., is_superseded).collect();
        let mut unusable = Vec::new();
        for replica in superseded {
            replica.meta.close().await;
            unusable.push(Unusable::damaged(
                &replica.dir,
                "it is from before the last restore",
            ));
        }
        unusable
    }

    /// Replaces damaged replicas and leaves out inaccessible ones, if the others have all changes.
    pub(super) async fn continue_without(
        &mut self,
        directories: &mut Directories,
        unusable: Vec<Unusable>,
    ) -> Result<()> {
        let is_unusable = |dir: &Path| unusable.iter().any(|replica| replica.dir == dir);
        let usable = self
            .running
            .iter()
            .filter(|replica| !is_unusable(&replica.dir));
        let usable = usable.map(|replica| replica.node).collect();
        let has_half = self.has_half(&usable);
        for replica in &self.running {
            if is_unusable(&replica.dir) {
                replica.meta.close().await;
            }
        }
        self.running.retain(|replica| !is_unusable(&replica.dir));
        if has_half {
            let now = self.opener.context.clock.now();
            directories.check_up_to_date(&usable, !self.ties().is_empty(), now)?;
            self.break_ties(directories).await?;
            // The directories show that they have gone on before an election changes anything.
            directories.store_roster().await?;
        } else if !unusable.is_empty() {
            return Err(no_majority(&unusable));
        } else {
            directories.refuse_partial_copy(&usable)?;
        }
        for Unusable { dir, remedy, error } in unusable {
            let text = format!("{error:#}");
            let dir_text = dir.display();
            if remedy == Remedy::LeaveOut {
                tracing::warn!(error = text, dir = %dir_text, "failed to open a copy of the metadata; starting without it");
                continue;
            }
            match self.opener.replace(&dir, directories).await {
                Ok((aside, replica)) => {
                    let aside = aside.display();
                    tracing::warn!(error = text, dir = %dir_text, %aside, "replaced a damaged copy of the metadata");
                    self.running.push(replica);
                }
                Err(failure) => {
                    let failure = format!("{failure:#}");
                    tracing::warn!(error = text, dir = %dir_text, failure, "failed to replace a damaged copy of the metadata; starting without it");
                }
            }
        }
        Ok(())
    }

    /// Returns a stream of the running replicas, in the order in which they fail.
    pub(super) fn failures(&self) -> FuturesUnordered<impl Future<Output = Unusable> + use<>> {
        let failures = self.running.iter().map(|replica| {
            let dir = replica.dir.clone();
            let failed = replica.meta.failed();
            async move { Unusable::failed(&dir, &failed.await) }
        });
        failures.collect()
    }

    /// Waits until so many replicas have failed that the others are no longer a majority, and returns their
    /// errors. This is for the start, before `remove_failed` is called. Cancel safe.
    pub(crate) async fn failed(&self) -> anyhow::Error {
        let mut failures = self.failures();
        let mut failed = Vec::new();
        let voters = self.voters().len();
        while let Some(replica) = failures.next().await {
            failed.push(replica);
            if failures.len() * 2 <= voters {
                break;
            }
        }
        no_majority(&failed)
    }

    /// Gives up the replicas that have failed, and returns their directories.
    ///
    /// # Errors
    /// When less than half of the voters are left.
    pub(crate) fn remove_failed(&mut self) -> Result<Vec<PathBuf>> {
        let mut failed = Vec::new();
        for replica in self.running.clone() {
            if let Some(failure) = replica.meta.failed().now_or_never() {
                failed.push(Unusable::failed(&replica.dir, &failure));
                self.close_one(replica.node, false);
            }
        }
        if !failed.is_empty() && !self.has_half(&self.nodes()) {
            return Err(no_majority(&failed));
        }
        for Unusable { error, .. } in &failed {
            tracing::error!(
                error = format!("{error:#}"),
                "a copy of the metadata has stopped and the others take over"
            );
        }
        Ok(failed.into_iter().map(|replica| replica.dir).collect())
    }
}

/// Builds the error to report when too many replicas are unusable for the rest to form a majority. It has one cause
/// for each remedy, because replicas with the same remedy usually have the same cause.
fn no_majority(unusable: &[Unusable]) -> anyhow::Error {
    let describe = |remedy| {
        let mut alike = unusable.iter().filter(|replica| replica.remedy == remedy);
        let error = &alike.next_back()?.error;
        let others: Vec<_> = alike.map(|replica| replica.dir.to_string_lossy()).collect();
        Some(if others.is_empty() {
            format!("{error:#}")
        } else {
            format!("{error:#} (also affected: {})", others.join(", "))
        })
    };
    let texts = [Remedy::Replace, Remedy::LeaveOut].map(describe);
    let texts: Vec<_> = texts.into_iter().flatten().collect();
    let error = anyhow!(texts.join("; "));
    let is_damaged = |replica: &Unusable| replica.remedy == Remedy::Replace;
    if !unusable.is_empty() && unusable.iter().all(is_damaged) {
        RefusalCause::Metadata.error(salvage::with_advice(&error))
    } else {
        error
    }
}
