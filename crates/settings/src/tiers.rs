//! Keeps the cold tiers that stored data needs from being removed, or pointed at a place without that data.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairn_admin_api::ChangeError;
use cairn_admin_api::units::counted;
use cairn_census::history::History;
use cairn_census::tiers::{TierContents, TierInventory, TierState, mapped_tiers};
use cairn_cluster_client::topology::Layout;
use cairn_config::store_wide::{Area, is_within};

use crate::keeper::Keeper;
use crate::record::Record;

/// Time for which the copies of a sample are looked up at one place.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);

/// Ids of copies in a tier, with their lengths where these are known.
pub type Copies = BTreeMap<u128, Option<u64>>;

/// Describes the contents of a tier, as in `3 archived versions`.
pub fn describe_contents(contents: &TierContents, is_complete: bool) -> String {
    let bound = if is_complete { "" } else { "at least " };
    let versions = counted(contents.versions, "archived version");
    let further = format!(
        "the bytes of {} that backups need, or that are being written or deleted",
        counted(contents.further_copies, "version")
    );
    match (contents.versions, contents.further_copies) {
        (_, 0) => format!("{bound}{versions}"),
        (0, _) => further,
        _ => format!("{bound}{versions}, and {further}"),
    }
}

impl Keeper {
    /// Refuses a step from `record` to `next` that would cut the store off from copies in a tier. Returns a consequence
    /// for each tier that gets a place without copies which its present place does not return either.
    pub(crate) async fn check_tiers(
        &self,
        record: &Record,
        next: &Record,
    ) -> Result<Vec<String>, ChangeError> {
        let affected = relocated(record, next);
        let mut consequences = Vec::new();
        if affected.is_empty() {
            return Ok(consequences);
        }
        // A mistake in the settings is the more useful error.
        self.config_of(next, Area::Tiers)?;
        let layout = self.topology.refresh().await?;
        let inventory = TierInventory::take(&self.storage.meta, &layout).await?;
        let remaining = names(next);
        for tier in affected {
            if !remaining.contains(tier) {
                self.check_removal(&layout, &inventory, tier).await?;
            } else if let Some(contents) = inventory.tiers.get(tier) {
                let moved = self.check_move(record, next, tier, contents).await?;
                consequences.extend(moved);
            } else if !inventory
                .is_empty(&self.storage.meta, &layout, tier)
                .await?
            {
                return Err(uncounted(tier));
            }
        }
        Ok(consequences)
    }

    /// Records that `check_tiers` has passed the new places of the tiers, so that their first use needs no other check.
    /// After a failure, a place without the copies needs `cairn admin accept-place`.
    pub(crate) async fn allow_moves(&self, record: &Record, next: &Record) {
        let records = self.storage.records();
        for tier in &relocated(record, next) & &names(next) {
            let allowed = async {
                let name = section(tier);
                let settings = self.config_of(next, Area::Tiers)?.tiers.remove(tier);
                let place = History::load(&records).await?.places.remove(&name);
                if let Some((settings, mut place)) = settings.zip(place) {
                    place.agreed_location = self.running.location_of(settings).await;
                    place.store(&records, &name).await?;
                }
                Ok::<_, ChangeError>(())
            };
            if let Err(error) = allowed.await {
                tracing::debug!(%error, tier, "failed to record the move of a cold tier");
            }
        }
    }

    /// Has all copies looked up after a tier has got another place, because `check_tiers` has tried only a sample.
    pub(crate) async fn compare_moved_tiers(&self, record: &Record, next: &Record) {
        if relocated(record, next).is_disjoint(&names(next)) {
            return;
        }
        let records = self.storage.records();
        let requested = async {
            let state = TierState::load(&records).await?;
            TierState::store_request(&records, state.next_request()).await?;
            Ok::<_, ChangeError>(())
        };
        if let Err(error) = requested.await {
            tracing::debug!(%error, "failed to request a comparison of the cold tiers");
        }
    }

    /// Removes from `next` the tiers whose pins are gone since `record`, if it is certain that nothing needs them.
    pub(crate) async fn drop_unpinned_tiers(&self, record: &Record, next: &mut Record) {
        let mut unpinned = names(record);
        unpinned.retain(|tier| record.pins(&section(tier)) && !next.pins(&section(tier)));
        if unpinned.is_empty() {
            return;
        }
        let counted = async {
            let layout = self.topology.refresh().await?;
            let inventory = TierInventory::take(&self.storage.meta, &layout).await?;
            Ok::<_, ChangeError>((layout, inventory))
        };
        let counted = counted.await;
        for tier in unpinned {
            let removable = match &counted {
                Ok((layout, inventory)) => self.check_removal(layout, inventory, tier).await,
                Err(error) => Err(error.clone()),
            };
            match removable {
                Ok(()) => {
                    let section = section(tier);
                    next.entries.retain(|name, _| !is_within(name, &section));
                }
                Err(reason) => {
                    tracing::info!(tier, %reason, "suspended a tier that no file or variable names any more");
                }
            }
        }
    }

    async fn check_removal(
        &self,
        layout: &Layout,
        inventory: &TierInventory,
        tier: &str,
    ) -> Result<(), ChangeError> {
        if let Some(contents) = inventory.tiers.get(tier) {
            let advice = match contents.versions {
                _ if self.may_be_trial().await? => {
                    ", which the original of this store may need too: first give the tier another url here"
                }
                0 => {
                    ": Cairn deletes them within ten minutes once no point of a backup is older than their deletion. Run \
                     `cairn admin backup now --wait`, and `cairn admin backup forget` for older points and former \
                     places. Points from before a recovery never expire, and that command names their folder. Also \
                     see `cairn admin status`. If the tier's server is gone, first give it an empty bucket"
                }
                _ => {
                    ": delete them, after restoring those that you need and copying them to another storage class"
                }
            };
            return Err(ChangeError::Refused(format!(
                "tier {tier} cannot be removed, because it holds {}{advice}",
                describe_contents(contents, inventory.is_complete)
            )));
        }
        if mapped_tiers(layout).contains(tier) {
            return Err(ChangeError::Refused(format!(
                "tier {tier} cannot be removed, because a storage class is mapped to it: see `cairn admin storage-class`"
            )));
        }
        if inventory.is_empty(&self.storage.meta, layout, tier).await? {
            Ok(())
        } else {
            Err(uncounted(tier))
        }
    }

    /// Looks for a sample of a tier's copies at its new place, and for the missing ones at its present place.
    async fn check_move(
        &self,
        record: &Record,
        next: &Record,
        tier: &str,
        contents: &TierContents,
    ) -> Result<Option<String>, ChangeError> {
        let missing = self.find_missing(next, tier, &contents.sample).await;
        let missing = missing.map_err(|cause| {
            ChangeError::Refused(format!(
                "nothing was changed, because the objects of tier {tier} cannot be looked up at its new place: {cause}"
            ))
        })?;
        if missing.is_empty() {
            return Ok(None);
        }
        let lack = format!(
            "the new place of tier {tier} lacks {} of the {} that Cairn has looked for",
            missing.len(),
            counted(contents.sample.len() as u64, "object")
        );
        let present_place = match self.find_missing(record, tier, &missing).await {
            Ok(lost)
                if lost.len() < missing.len()
                    && is_suspended(record, tier)
                    && self.is_copy().await? =>
            {
                "keeps them, but is not in use".to_owned()
            }
            Ok(lost) if lost.len() < missing.len() && self.may_be_trial().await? => {
                "keeps them for the original of this store".to_owned()
            }
            Ok(lost) if lost.len() < missing.len() => {
                return Err(ChangeError::Refused(format!(
                    "nothing was changed, because {lack}: copy all objects from the present place first"
                )));
            }
            Ok(_) => "lacks them too".to_owned(),
            Err(cause) => format!("fails ({cause})"),
        };
        Ok(Some(format!(
            "{lack}, and the present place {present_place}: their versions will count as lost"
        )))
    }

    /// Whether the store was ever restored or copied, so that its original may still use its tiers.
    async fn is_copy(&self) -> Result<bool, ChangeError> {
        let history = History::load(&self.storage.records()).await?;
        Ok(history.cause.is_some())
    }

    /// Whether the store is an unpromoted copy, which must be able to leave the tiers of its original.
    async fn may_be_trial(&self) -> Result<bool, ChangeError> {
        let history = History::load(&self.storage.records()).await?;
        Ok(history.may_be_trial())
    }

    /// Returns those of `copies` that a tier lacks at its place in `record`.
    async fn find_missing(
        &self,
        record: &Record,
        tier: &str,
        copies: &Copies,
    ) -> Result<Copies, String> {
        let mut record = record.clone();
        record.resume(|suspended| suspended == section(tier));
        let config = self.config_of(&record, Area::Tiers);
        let mut config = config.map_err(|error| error.to_string())?;
        let settings = config.tiers.remove(tier).ok_or("it is not configured")?;
        let lookup = self.running.find_missing(settings, copies.clone());
        let found = tokio::time::timeout(LOOKUP_TIMEOUT, lookup).await;
        found.unwrap_or_else(|_| Err("no response in time".to_owned()))
    }
}

fn uncounted(tier: &str) -> ChangeError {
    ChangeError::Refused(format!(
        "nothing was changed, because the versions in tier {tier} could not be counted in time: map no storage class to \
         it, run `cairn admin fsck`, and repeat the command"
    ))
}

fn is_suspended(record: &Record, tier: &str) -> bool {
    record.suspended_sections().contains(section(tier).as_str())
}

fn section(tier: &str) -> String {
    format!("{}.{tier}", Area::Tiers.section())
}

/// Returns the names of the tiers in a record.
fn names(record: &Record) -> BTreeSet<&str> {
    record.named_sections(Area::Tiers)
}

/// Returns the tiers of `record` that `next` lacks, or has at another place.
fn relocated<'a>(record: &'a Record, next: &Record) -> BTreeSet<&'a str> {
    let mut tiers = names(record);
    tiers.retain(|tier| {
        ["url", "endpoint"].into_iter().any(|key| {
            let name = format!("{}.{key}", section(tier));
            record.text(&name) != next.text(&name)
        })
    });
    tiers
}
