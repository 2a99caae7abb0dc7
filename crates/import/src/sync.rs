//! Makes the versions of one key equal to those at the source.
//!
//! Several processes may do that at once. Each lists the key here *before* it lists it at the source, so a copy that
//! the source's list lacks is really gone. The catalog refuses a second copy of a version.

use std::collections::{BTreeSet, HashMap, HashSet};

use cairn_cluster_client::MutateError;
use cairn_runtime::random;
use cairn_s3_client::Version;
use cairn_types::id::{Order, VersionId};
use cairn_types::import::{ForeignId, ImportMutation};
use cairn_types::name::ObjectKey;
use cairn_types::namespace::Refusal;
use cairn_types::namespace::data::ListedVersion;
use cairn_types::replication::{ReplicatedChange, VersionOrigin};
use cairn_types::settings::ObjectSettings;
use cairn_types::version::NamedVersion;
use futures::future::BoxFuture;
use tokio::sync::watch;

use crate::keeping::stronger_lock;
use crate::proof::recorded_proof;
use crate::removal::Permit;
use crate::version::{SourceVersion, fingerprint};
use crate::{ImportError, Link, Pass, Problem, Proofs, Tally};

/// Number of attempts for a key that changes meanwhile.
const ATTEMPTS_MAX: usize = 4;
/// Maximum number of keys that a process copies for waiting requests.
const DEMANDED_MAX: usize = 1_024;

/// Problem of a version that could be copied only by removing a locked copy.
const LOCKED_COPY: &str = "differs at the source, but the copy is locked and cannot be replaced";

/// Problem of a key that both sides have changed.
const CONFLICT: &str =
    "changed at the source after a client had changed it here; the source's change is not copied";

/// Extent to which existing copies are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    Listing,
    Attributes,
    Bytes,
}

/// Reason why a request waits for a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Demand {
    Read,
    Write,
}

/// Versions of a key on both sides, newest first.
pub(crate) struct Histories {
    pub(crate) here: Vec<ListedVersion>,
    pub(crate) source: Vec<Version>,
    /// Fingerprint, if the key is adopted.
    pub(crate) adoption: Option<u64>,
}

impl Histories {
    /// Whether the source has changed an adopted key. A loss is no change: all that the source has is here, and
    /// either the source had lost the key at its adoption, or an operator has refused to follow the source's removals.
    fn has_conflict(&self, permit: &Permit) -> bool {
        let is_copied = |version: &Version| self.here.iter().any(|copy| version.matches(copy));
        let has_lost = self.adoption == Some(fingerprint(&[])) || matches!(permit, Permit::Refused);
        self.adoption != Some(fingerprint(&self.source))
            && !(has_lost && self.source.iter().all(is_copied))
    }
}

/// Copies of a key by their ids at the source.
type Copies<'a> = HashMap<Option<ForeignId>, &'a ListedVersion>;

impl Link {
    /// Brings a key up to date and hands it over to clients. The work goes on if the future is dropped.
    ///
    /// # Errors
    /// A version of the key cannot be copied.
    pub fn adopt<'a>(&'a self, key: &'a ObjectKey) -> BoxFuture<'a, Result<(), ImportError>> {
        Box::pin(self.demand(key, Demand::Write))
    }

    /// Brings a key up to date. The work goes on if the future is dropped.
    ///
    /// # Errors
    /// A version of the key cannot be copied.
    pub fn fetch<'a>(&'a self, key: &'a ObjectKey) -> BoxFuture<'a, Result<(), ImportError>> {
        Box::pin(self.demand(key, Demand::Read))
    }

    /// Handles a key for a pass. `known` saves the first listing.
    pub(crate) async fn visit(
        &self,
        key: &str,
        mut known: Option<Histories>,
        depth: Depth,
        permit: &Permit,
    ) -> Result<Pass, ImportError> {
        let mut result = Pass::default();
        for attempt in 1..=ATTEMPTS_MAX {
            let both = match known.take() {
                Some(both) => both,
                None => self.histories(key).await?,
            };
            result = Pass {
                copied: result.copied,
                // A comparison counts the copies of the earlier attempt again.
                proofs: if depth == Depth::Listing {
                    result.proofs
                } else {
                    Proofs::default()
                },
                updated: result.updated,
                removed: result.removed,
                ..Pass::default()
            };
            for version in &both.source {
                result.listed += Tally::one(version.len);
                result.newest_ms = result.newest_ms.max(version.time().as_millis());
            }
            if both.adoption.is_some() {
                if both.has_conflict(permit) {
                    // The page may be older than the adoption.
                    if attempt == 1 {
                        continue;
                    }
                    result.problems.push(Problem {
                        key: key.to_owned(),
                        version: None,
                        reason: CONFLICT.to_owned(),
                    });
                }
                result.adopted = result.listed;
                if depth != Depth::Listing {
                    result.proofs = Box::pin(self.adopted_proofs(&both)).await?;
                }
                break;
            }
            let key =
                ObjectKey::parse(key).map_err(|error| ImportError::Refused(error.to_string()))?;
            match self.sync(&key, &both, depth, permit, &mut result).await {
                Err(ImportError::Changed) if attempt < ATTEMPTS_MAX => {}
                outcome => return outcome.map(|_| result),
            }
        }
        Ok(result)
    }

    /// Counts the proofs of those copies of an adopted key that clients have left.
    async fn adopted_proofs(&self, both: &Histories) -> Result<Proofs, ImportError> {
        let names: HashSet<_> = both.source.iter().map(SourceVersion::name).collect();
        let mut proofs = Proofs::default();
        for copy in &both.here {
            if copy.object.is_none() || !names.contains(&copy.version.foreign()) {
                continue;
            }
            let exact = Some(NamedVersion::Id(copy.version));
            let stored = self.objects().head(&self.bucket, &copy.key, exact).await;
            match stored.map_err(ImportError::from) {
                Ok(stored) => {
                    if let VersionOrigin::Imported { proof, .. } = stored.value.settings.origin() {
                        proofs.count(*proof);
                    }
                }
                Err(ImportError::Changed) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(proofs)
    }

    async fn demand(&self, key: &ObjectKey, demand: Demand) -> Result<(), ImportError> {
        if self.adoption(key.as_str()).await?.is_some() {
            return Ok(());
        }
        let id = (self.bucket.bucket, key.as_str().to_owned(), demand);
        let mut pending = {
            let mut demanded = self.importer.links.demanded.lock();
            demanded.retain(|_, pending| pending.has_changed().is_ok());
            if demanded.len() >= DEMANDED_MAX {
                return Err(ImportError::Unavailable(
                    "too many keys are being copied for requests".to_owned(),
                ));
            }
            let start = || {
                let (done, pending) = watch::channel(None);
                let link = self.clone();
                let key = key.clone();
                self.importer.tasks.spawn("import of a key", async move {
                    let mut result = Err(ImportError::Changed);
                    for _ in 0..ATTEMPTS_MAX {
                        result = Box::pin(link.meet(&key, demand)).await;
                        if result != Err(ImportError::Changed) {
                            break;
                        }
                    }
                    done.send_replace(Some(result));
                });
                pending
            };
            demanded.entry(id).or_insert_with(start).clone()
        };
        let result = pending
            .wait_for(Option::is_some)
            .await
            .ok()
            .and_then(|result| result.clone());
        result.unwrap_or_else(|| {
            Err(ImportError::Unavailable(
                "the process is stopping".to_owned(),
            ))
        })
    }

    async fn meet(&self, key: &ObjectKey, demand: Demand) -> Result<(), ImportError> {
        let both = self.histories(key.as_str()).await?;
        let mut result = Pass::default();
        if both.adoption.is_some() {
            return Ok(());
        }
        let is_at_source = |copy| both.source.iter().any(|version| version.covers(copy));
        let keeps = !both.here.iter().all(is_at_source) && self.keeps_copies().await?;
        let permit = Permit::Remove(if keeps { 0 } else { u64::MAX }.into());
        let newest = self
            .sync(key, &both, Depth::Attributes, &permit, &mut result)
            .await?;
        if let Some(problem) = result.problems.pop() {
            let is_archived = problem.reason == ImportError::Archived.to_string();
            return Err(if is_archived {
                ImportError::Archived
            } else {
                ImportError::Refused(problem.reason)
            });
        }
        if demand == Demand::Write {
            let adopt = ImportMutation::Adopt {
                key: key.clone(),
                newest,
                fingerprint: fingerprint(&both.source),
            };
            self.objects().import(&self.bucket, &adopt).await?;
        }
        Ok(())
    }

    async fn histories(&self, key: &str) -> Result<Histories, ImportError> {
        Ok(Histories {
            here: self.history(key).await?,
            source: self.source.history(key).await?,
            adoption: self.adoption(key).await?,
        })
    }

    /// Removes, updates and copies versions, oldest first. Returns the order of the newest one.
    async fn sync(
        &self,
        key: &ObjectKey,
        both: &Histories,
        depth: Depth,
        permit: &Permit,
        result: &mut Pass,
    ) -> Result<Order, ImportError> {
        let (copies, strays) = self.sort_out(both, permit, result).await?;
        let stray_names: HashSet<_> = strays.iter().map(|id| id.foreign()).collect();
        let stray_orders: BTreeSet<_> = strays.iter().map(|id| id.order()).collect();
        let mut newest = Order::new(0);
        // Copies by their order, of which a new version may need one.
        let mut places: HashMap<_, _> = copies
            .values()
            .map(|copy| (copy.version.order(), *copy))
            .collect();
        for version in both.source.iter().rev() {
            if stray_names.contains(&version.name()) {
                continue;
            }
            let mut order = version.order().max(Order::new(newest.get() + 1));
            while stray_orders.contains(&order) {
                order = Order::new(order.get() + 1);
            }
            let placing = async {
                if let Some(copy) = copies
                    .get(&version.name())
                    .and_then(|copy| places.remove(&copy.version.order()))
                {
                    if version.matches(copy)
                        && copy.version.order() > newest
                        && self.refresh(version, copy, depth, result).await?
                    {
                        return Ok(copy.version.order());
                    }
                    self.make_room(copy).await?;
                }
                if let Some(later) = places.remove(&order) {
                    self.make_room(later).await?;
                }
                let id = VersionId::new(order, random::u64()).with_foreign(version.name());
                match Box::pin(self.copy(key, version, id)).await {
                    Ok(proof) => result.count_copy(version.len, proof),
                    // Another process has been faster, which is no reason to start the key again.
                    Err(ImportError::Changed) if self.has_copy(version, order).await? => {
                        result.equal += Tally::one(version.len);
                    }
                    Err(error) => return Err(error),
                }
                Ok(order)
            };
            newest = match placing.await {
                Err(error @ (ImportError::Refused(_) | ImportError::Archived)) => {
                    result.problems.push(Problem {
                        key: version.key.clone(),
                        version: Some(version.id.clone()),
                        reason: error.to_string(),
                    });
                    order
                }
                outcome => outcome?,
            };
        }
        Ok(stray_orders.last().map_or(newest, |last| newest.max(*last)))
    }

    /// Removes the copies that differ from the source's list, as far as that is permitted. Returns the equal copies
    /// by name, and the others that stay.
    async fn sort_out<'a>(
        &self,
        both: &'a Histories,
        permit: &Permit,
        result: &mut Pass,
    ) -> Result<(Copies<'a>, Vec<VersionId>), ImportError> {
        let originals: HashMap<_, _> = both.source.iter().map(|one| (one.name(), one)).collect();
        let mut copies = HashMap::new();
        let mut strays = Vec::new();
        for copy in &both.here {
            let original = originals.get(&copy.version.foreign());
            if original.is_some_and(|original| original.matches(copy)) {
                copies.insert(copy.version.foreign(), copy);
                continue;
            }
            let is_outdated = original.is_some_and(|original| original.covers(copy));
            let is_locked = self.is_locked(copy).await?;
            if !is_locked && !permit.take(is_outdated) {
                result.missing += u64::from(!is_outdated);
                result.outdated += u64::from(is_outdated);
                if is_outdated && matches!(permit, Permit::Refused) {
                    let reason = "overwritten at the source, but the removal of copies was refused";
                    result.problems.push(about(copy, reason));
                }
            } else if !is_locked && self.remove(copy).await? {
                result.removed += u64::from(!is_outdated);
                continue;
            } else if original.is_some() {
                result.problems.push(about(copy, LOCKED_COPY));
            } else {
                result.kept += 1;
                let reason = "the source no longer has it, but it is locked";
                result.kept_versions.push(about(copy, reason));
            }
            strays.push(copy.version);
        }
        Ok((copies, strays))
    }

    async fn has_copy(&self, version: &Version, order: Order) -> Result<bool, ImportError> {
        let here = self.history(&version.key).await?;
        Ok(here
            .iter()
            .any(|copy| copy.version.order() == order && version.matches(copy)))
    }

    /// Compares a copy beyond the listing, and updates its tags and lock. Returns whether the copy can stay.
    async fn refresh(
        &self,
        version: &Version,
        copy: &ListedVersion,
        depth: Depth,
        result: &mut Pass,
    ) -> Result<bool, ImportError> {
        if depth != Depth::Listing && version.len.is_some() {
            let changed = self.now();
            let stored = self
                .objects()
                .get(
                    &self.bucket,
                    &copy.key,
                    Some(NamedVersion::Id(copy.version)),
                )
                .await?
                .value;
            let attributes = Box::pin(self.source.describe(version)).await?;
            if !attributes.fit(&stored) {
                return Ok(false);
            }
            if let Some(local) = &self.local {
                let reads_bytes = depth == Depth::Bytes;
                Box::pin(self.check_served(local, (version, &stored), reads_bytes, result)).await?;
            }
            result.proofs.count(recorded_proof(&stored));
            let ObjectSettings {
                tags, lock: wanted, ..
            } = attributes.settings;
            let lock = stronger_lock(wanted, stored.settings.lock, changed);
            let is_changed = tags != stored.settings.tags || lock != stored.settings.lock;
            let change = ReplicatedChange::Settings {
                changed,
                tags,
                lock: Some(lock),
                bypass_governance: false,
            };
            let is_updated = is_changed && self.mirror(&copy.key, copy.version, change).await?;
            if lock != wanted || is_updated != is_changed {
                result.kept_locks += 1;
                let reason = "its lock was shortened or lifted at the source, but not here";
                result.kept_versions.push(about(copy, reason));
            }
            if is_updated {
                result.updated += 1;
                return Ok(true);
            }
        }
        result.equal += Tally::one(version.len);
        Ok(true)
    }

    /// Removes a copy that is about to be made again. Refused if it is locked.
    async fn make_room(&self, copy: &ListedVersion) -> Result<(), ImportError> {
        if self.is_locked(copy).await? || !self.remove(copy).await? {
            return Err(ImportError::Refused(LOCKED_COPY.to_owned()));
        }
        Ok(())
    }

    async fn remove(&self, copy: &ListedVersion) -> Result<bool, ImportError> {
        let change = ReplicatedChange::Delete {
            bypass_governance: false,
        };
        self.mirror(&copy.key, copy.version, change).await
    }

    /// Changes a copy. Returns `false` if its lock forbids that, which ends later here while the clock is held.
    pub(crate) async fn mirror(
        &self,
        key: &ObjectKey,
        version: VersionId,
        change: ReplicatedChange,
    ) -> Result<bool, ImportError> {
        let step = ImportMutation::Mirror {
            key: key.clone(),
            version,
            change,
        };
        match Box::pin(self.objects().import(&self.bucket, &step)).await {
            Ok(_) => Ok(true),
            Err(MutateError::Refused(Refusal::ObjectLocked)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}

fn about(copy: &ListedVersion, reason: &str) -> Problem {
    Problem {
        key: copy.key.as_str().to_owned(),
        version: Some(NamedVersion::of(copy.version, copy.is_null).to_string()),
        reason: reason.to_owned(),
    }
}
