//! Makes the versions of one key equal to those at the source.
//!
//! Several processes may do that at once. Each lists the key here *before* it lists it at the source, so a copy that
//! the source's list lacks is really gone. The catalog refuses a second copy of a version.

use std::collections::{HashMap, HashSet};

use cairn_runtime::random;
use cairn_types::id::{Order, VersionId};
use cairn_types::import::ImportMutation;
use cairn_types::name::ObjectKey;
use cairn_types::namespace::data::ListedVersion;
use cairn_types::replication::ReplicatedChange;
use cairn_types::version::NamedVersion;
use futures::future::BoxFuture;
use tokio::sync::watch;

use crate::source::{SourceVersion, fingerprint};
use crate::{ImportError, Link, Pass, Problem, Tally};

/// Number of attempts for a key that changes meanwhile.
const ATTEMPTS_MAX: usize = 4;
/// Maximum number of keys that a process copies for waiting requests.
const DEMANDED_MAX: usize = 1_024;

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
    pub(crate) source: Vec<SourceVersion>,
    /// Fingerprint, if the key is adopted.
    pub(crate) adoption: Option<u64>,
}

impl Link {
    /// Brings a key up to date and hands it over to clients. The work goes on if the future is dropped.
    ///
    /// # Errors
    /// A version of the key cannot be copied.
    #[must_use]
    pub fn adopt<'a>(&'a self, key: &'a ObjectKey) -> BoxFuture<'a, Result<(), ImportError>> {
        Box::pin(self.demand(key, Demand::Write))
    }

    /// Brings a key up to date. The work goes on if the future is dropped.
    ///
    /// # Errors
    /// A version of the key cannot be copied.
    #[must_use]
    pub fn fetch<'a>(&'a self, key: &'a ObjectKey) -> BoxFuture<'a, Result<(), ImportError>> {
        Box::pin(self.demand(key, Demand::Read))
    }

    /// Handles a key for a pass. `known` saves the first listing.
    pub(crate) async fn visit(
        &self,
        key: &str,
        mut known: Option<Histories>,
        depth: Depth,
    ) -> Result<Pass, ImportError> {
        let mut result = Pass::default();
        for attempt in 1..=ATTEMPTS_MAX {
            let both = match known.take() {
                Some(both) => both,
                None => self.histories(key).await?,
            };
            result = Pass {
                copied: result.copied,
                updated: result.updated,
                removed: result.removed,
                ..Pass::default()
            };
            for version in &both.source {
                result.listed += Tally::one(version.len);
            }
            if let Some(adopted) = both.adoption {
                if adopted != fingerprint(&both.source) {
                    // The page may be older than the adoption.
                    if attempt == 1 {
                        continue;
                    }
                    result.problems.push(Problem { key: key.to_owned(), version: None, reason: "changed at the source after a client had changed it here; the source's change is not copied".to_owned() });
                }
                result.adopted = result.listed;
                break;
            }
            let key =
                ObjectKey::parse(key).map_err(|error| ImportError::Refused(error.to_string()))?;
            match self.sync(&key, &both, depth, &mut result).await {
                Err(ImportError::Changed) if attempt < ATTEMPTS_MAX => {}
                outcome => return outcome.map(|_| result),
            }
        }
        Ok(result)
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
                let ((done, pending), link, key) =
                    (watch::channel(None), self.clone(), key.clone());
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
        let (both, mut result) = (self.histories(key.as_str()).await?, Pass::default());
        if both.adoption.is_some() {
            return Ok(());
        }
        let newest = self
            .sync(key, &both, Depth::Attributes, &mut result)
            .await?;
        if let Some(problem) = result.problems.pop() {
            return Err(ImportError::Refused(problem.reason));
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
        result: &mut Pass,
    ) -> Result<Order, ImportError> {
        let names: HashSet<_> = both.source.iter().map(SourceVersion::name).collect();
        let mut copies = HashMap::new();
        for copy in &both.here {
            if names.contains(&copy.version.foreign()) {
                copies.insert(copy.version.foreign(), copy);
            } else {
                self.remove(copy).await?;
                result.removed += 1;
            }
        }
        let mut newest = Order::new(0);
        // Copies by their order, of which a new version may need one.
        let mut places: HashMap<_, _> = copies
            .values()
            .map(|copy| (copy.version.order(), *copy))
            .collect();
        for version in both.source.iter().rev() {
            let order = version.order().max(Order::new(newest.get() + 1));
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
                    self.remove(copy).await?;
                }
                if let Some(later) = places.remove(&order) {
                    self.remove(later).await?;
                }
                let id = VersionId::new(order, random::u64()).with_foreign(version.name());
                match Box::pin(self.copy(key, version, id)).await {
                    Ok(()) => result.copied += Tally::one(version.len),
                    // Another process has been faster, which is no reason to start the key again.
                    Err(ImportError::Changed) if self.has_copy(version, order).await? => {
                        result.equal += Tally::one(version.len);
                    }
                    Err(error) => return Err(error),
                }
                Ok(order)
            };
            newest = match placing.await {
                Err(ImportError::Refused(reason)) => {
                    result.problems.push(Problem {
                        key: version.key.clone(),
                        version: Some(version.id.clone()),
                        reason,
                    });
                    order
                }
                outcome => outcome?,
            };
        }
        Ok(newest)
    }

    async fn has_copy(&self, version: &SourceVersion, order: Order) -> Result<bool, ImportError> {
        let here = self.history(&version.key).await?;
        Ok(here
            .iter()
            .any(|copy| copy.version.order() == order && version.matches(copy)))
    }

    /// Compares a copy beyond the listing, and updates its tags and lock. Returns whether the copy can stay.
    async fn refresh(
        &self,
        version: &SourceVersion,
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
            if depth == Depth::Bytes {
                Box::pin(self.compare_bytes(version, &stored)).await?;
            }
            let (tags, lock) = (attributes.settings.tags, attributes.settings.lock);
            if tags != stored.settings.tags || lock != stored.settings.lock {
                let change = ReplicatedChange::Settings {
                    changed,
                    tags,
                    lock: Some(lock),
                    bypass_governance: true,
                };
                self.mirror(&copy.key, copy.version, change).await?;
                result.updated += 1;
                return Ok(true);
            }
        }
        result.equal += Tally::one(version.len);
        Ok(true)
    }

    async fn remove(&self, copy: &ListedVersion) -> Result<(), ImportError> {
        self.mirror(
            &copy.key,
            copy.version,
            ReplicatedChange::Delete {
                bypass_governance: true,
            },
        )
        .await
    }

    pub(crate) async fn mirror(
        &self,
        key: &ObjectKey,
        version: VersionId,
        change: ReplicatedChange,
    ) -> Result<(), ImportError> {
        let step = ImportMutation::Mirror {
            key: key.clone(),
            version,
            change,
        };
        Box::pin(self.objects().import(&self.bucket, &step)).await?;
        Ok(())
    }
}
