//! `cairn admin promote`, which ends the quiet of a restored or copied store, and `cairn admin accept-place`.

use cairn_admin_api::ChangeError;
use cairn_admin_api::status::ConsumerStatus;
use cairn_census::backup_places::BackupPlaces;
use cairn_census::history::{History, PlaceObstacle, PlaceRecord};
use cairn_census::tiers::{TierInventory, mapped_tiers};
use cairn_cluster_client::{Buckets, QueryError, Schedule, WorkRecords};
use cairn_status::inspect::feeds;
use cairn_types::namespace::feed::ConsumerKind;
use cairn_types::namespace::{Control, Refusal};
use cairn_types::settings::DocumentKind;
use serde::{Deserialize, Serialize};

use super::{Admin, backup, restore};

/// Path of the endpoint that takes a [`PromoteRequest`] and returns a [`Promotion`].
pub const PROMOTE_PATH: &str = "/admin/v1/promote";

/// Path of the endpoint that takes a [`PlaceReference`] and returns an [`AcceptedPlace`].
pub const ACCEPT_PLACE_PATH: &str = "/admin/v1/accept-place";

/// Number of buckets that are listed at a time.
const PAGE_LEN: u32 = 1000;

/// Age in milliseconds up to which a mark suggests that its writer runs. A store replaces its marks every ten minutes.
const FRESH_MARK_MS: u64 = 15 * 60 * 1000;

/// Statement of an operator that this store is the real one.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PromoteRequest {
    /// Whether only the effects are returned.
    pub is_dry_run: bool,
}

/// Work that a promotion lets a store do, in the format of `cairn admin promote --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Promotion {
    /// Whether nothing was changed.
    pub is_dry_run: bool,
    /// Whether the store was quiet before.
    pub was_quiet: bool,
    /// Whether lifecycle rules and tiers still delete nothing, because the collector is off.
    pub is_collector_off: bool,
    /// Buckets that have lifecycle rules.
    pub lifecycle_buckets: Vec<String>,
    /// Notifications, replication and imports.
    pub consumers: Vec<ConsumerStatus>,
    /// Cold tiers that the settings have, that hold objects, or to which storage classes are mapped.
    pub tiers: Vec<String>,
    /// Place of the backup, unless that is on the store's own disks.
    pub backup: Option<String>,
    /// Whether that place is a new one, and not the one that the store's original has used.
    #[serde(default)]
    pub is_backup_separate: bool,
    /// Description of another copy that was promoted after this one, and that this promotion makes quiet.
    pub displaced: Option<String>,
    /// Time of a fresh mark of the store's original, which may therefore still run, in milliseconds since 1970.
    pub original_active_ms: Option<u64>,
}

impl Promotion {
    /// Describes the effect on another copy that uses the same cold tiers; `None` without tiers.
    pub fn effect_on_shared_tiers(&self) -> Option<String> {
        (!self.tiers.is_empty()).then(|| {
            format!(
                "Any other copy that uses the tier {} becomes quiet. If the original stays in use, each tier here needs \
                 a url of its own before the promotion: check that with `cairn admin config show tiers`.",
                self.tiers.join(" or ")
            )
        })
    }
}

/// Body of a request about a place.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlaceReference {
    /// `backup` or `tiers.NAME`.
    pub place: String,
    /// Whether the operator has agreed to the consequences that [`ChangeError::Unconfirmed`] lists.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub yes: bool,
}

/// Result in the format of `cairn admin accept-place --json`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct AcceptedPlace {
    /// Path or URL.
    pub location: String,
}

pub(crate) async fn promote(
    admin: &Admin,
    request: PromoteRequest,
) -> Result<Promotion, ChangeError> {
    let manager = &admin.manager;
    let layout = manager.layout().await?;
    let now = manager.meta.clock().now();
    let buckets = Buckets::new(manager.meta.clone());
    let consumers = feeds::all(&buckets).await?;
    let held = consumers
        .iter()
        .map(|(_, consumer)| consumer)
        .filter(|consumer| {
            !matches!(
                consumer.id.kind,
                ConsumerKind::Journal | ConsumerKind::AccessLog
            )
        });
    // A tier that no class is mapped to may still have objects, which the original needs too.
    let nodes = admin.settings.survey().await;
    let configured = nodes.known().flat_map(|(_, view)| view.tiers.clone());
    let mapped = mapped_tiers(&layout).into_iter().map(str::to_owned);
    // The settings lack a tier whose pins are missing.
    let inventory = TierInventory::take(&manager.meta, &layout).await;
    let filled = inventory.unwrap_or_default().tiers.into_keys();
    let mut tiers: Vec<String> = configured.chain(mapped).chain(filled).collect();
    tiers.sort();
    tiers.dedup();
    let backup = backup::show(admin).await?;
    let history = History::load(&WorkRecords::new(manager.meta.clone())).await?;
    let known = BackupPlaces::load(&WorkRecords::new(manager.meta.clone())).await?;
    let is_new =
        |location: &str| known.present.is_some() && known.all().all(|place| !place.is_at(location));
    let promotion = Promotion {
        is_backup_separate: backup.location.as_deref().is_some_and(is_new),
        original_active_ms: fresh_mark_of_original(&history, now.as_millis()),
        displaced: successor(history),
        is_dry_run: request.is_dry_run,
        was_quiet: layout.controls().is_quiet,
        is_collector_off: layout.controls().is_collector_off,
        lifecycle_buckets: lifecycle_buckets(&buckets).await?,
        consumers: held.map(|one| ConsumerStatus::new(one, now)).collect(),
        tiers,
        backup: backup.location.filter(|_| backup.is_of_everything),
    };
    if !request.is_dry_run {
        end_quiet(admin).await?;
    }
    Ok(promotion)
}

/// Returns the time of the newest mark that the store's original has left in a shared place, if that is fresh.
fn fresh_mark_of_original(history: &History, now_ms: u64) -> Option<u64> {
    let times = history.places.values().map(|place| place.original_ms);
    let is_fresh = |time_ms: &u64| *time_ms > 0 && now_ms.saturating_sub(*time_ms) < FRESH_MARK_MS;
    times
        .filter(is_fresh)
        .max()
        .filter(|_| history.awaits_promotion())
}

/// Describes the copy whose promotion has made this store quiet, if there is one.
fn successor(history: History) -> Option<String> {
    let mut places = history.places.into_values();
    let place = places.find(|place| {
        place.obstacle == Some(PlaceObstacle::TakenOver) && place.promoted_ms == history.promoted_ms
    })?;
    Some(
        place
            .successor
            .unwrap_or_else(|| "another copy of this store".to_owned()),
    )
}

async fn end_quiet(admin: &Admin) -> Result<(), ChangeError> {
    restore::require_ended(admin).await?;
    let manager = &admin.manager;
    let records = WorkRecords::new(manager.meta.clone());
    let history = History::load(&records).await?;
    // The record comes first. Without it, the mark of the former owner would make the store quiet again.
    history
        .promote(&records, manager.meta.clock().now())
        .await?;
    manager.set_control(Control::Quiet(false)).await?;
    manager.topology.refresh().await?;
    tracing::info!(history = history.began_ms, "an operator promoted the store");
    use_places_now(admin).await;
    Ok(())
}

/// Applies an operator's decision to the shared places at once, so that other copies and the next status see it.
async fn use_places_now(admin: &Admin) {
    if let Some(check) = &admin.place_checker {
        check().await;
    }
    backup::resume(&admin.manager).await;
}

async fn lifecycle_buckets(buckets: &Buckets) -> Result<Vec<String>, QueryError> {
    let schedule = Schedule::new(buckets.meta().clone());
    let mut names = Vec::new();
    let mut after = String::new();
    loop {
        let page = buckets.list(&after, "", PAGE_LEN).await?.value;
        for entry in &page.entries {
            after = entry.name.to_string();
            match schedule.settings(entry.group_of(""), entry.bucket).await {
                Ok(settings) if settings.documents.contains_key(&DocumentKind::Lifecycle) => {
                    names.push(after.clone());
                }
                Ok(_) | Err(QueryError::Refused(Refusal::NoSuchBucket)) => {}
                Err(error) => return Err(error),
            }
        }
        if !page.truncated {
            return Ok(names);
        }
    }
}

/// Makes the store forget the mark that it has left in a place, so that it writes a new one. In a tier that is not
/// missing, also allows the deletion of inherited copies, if some wait for that.
pub(crate) async fn accept_place(
    admin: &Admin,
    PlaceReference { place, yes }: PlaceReference,
) -> Result<AcceptedPlace, ChangeError> {
    let records = WorkRecords::new(admin.manager.meta.clone());
    let history = History::load(&records).await?;
    let Some(record) = history.places.get(&place).cloned() else {
        return Err(ChangeError::refused(
            "this store has used no such place: name `backup`, or a cold tier as `tiers.NAME`",
        ));
    };
    let takes_inherited = history.waiting.contains(&place) && record.obstacle.is_none();
    let skips_check = is_unchecked_tier(&history, &place, &record);
    let location = &record.location;
    let losses = [
        takes_inherited.then(|| format!(
            "Any other copy of this store that uses {location}, even one that is switched off now, loses the archived \
             objects that were or will be deleted here."
        )),
        skips_check.then(|| format!(
            "Since the promotion, the store could not check that {location} has its archived objects. It will archive \
             there, even if the tier has moved."
        )),
    ];
    ChangeError::require_consent(yes, &Vec::from_iter(losses.into_iter().flatten()))?;
    let unchecked_location = skips_check.then(|| location.clone());
    let agreed_location = record.empty_location.clone().or(unchecked_location);
    let accepted = PlaceRecord {
        mark: None,
        agreed_location: agreed_location.or_else(|| record.agreed_location.clone()),
        exclusive_ms: if takes_inherited {
            history.latest_event_ms()
        } else {
            record.exclusive_ms
        },
        obstacle: record.obstacle.filter(|one| *one != PlaceObstacle::Missing),
        ..record
    };
    accepted.store(&records, &place).await?;
    if takes_inherited {
        History::store_waiting(&records, &place, false).await?;
    }
    tracing::info!(place, "an operator accepted a place");
    use_places_now(admin).await;
    Ok(AcceptedPlace {
        location: accepted.empty_location.unwrap_or(accepted.location),
    })
}

/// Whether a promoted store still has to look for a tier's copies, before it takes the tier over.
fn is_unchecked_tier(history: &History, place: &str, record: &PlaceRecord) -> bool {
    place.starts_with("tiers.")
        && record.empty_location.is_none()
        && record.promoted_ms != history.promoted_ms
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_pending_takeover_of_a_tier_has_a_check_to_skip() {
        let history = History {
            promoted_ms: 7,
            ..History::default()
        };
        for (place, promoted_ms, empty_location, expected) in [
            ("tiers.cold", 0, None, true),
            ("tiers.cold", 7, None, false),
            ("tiers.cold", 0, Some("s3://old".to_owned()), false),
            ("backup", 0, None, false),
        ] {
            let record = PlaceRecord {
                empty_location,
                promoted_ms,
                ..PlaceRecord::default()
            };
            assert_eq!(is_unchecked_tier(&history, place, &record), expected);
        }
    }
}
