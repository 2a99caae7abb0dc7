//! Decides whether a point of the backup, an archived object or a master key may go.
//!
//! The default of each fact in [`Evidence`] is that it is unknown, and whatever depends on an unknown fact stays. The
//! bytes on the store's own disks are no subject of this module: a client's deletion always frees them.

use std::collections::BTreeSet;
use std::time::Duration;

use cairn_cluster_client::{Blobs, MetaClient};
use cairn_types::archive::RemoteCopy;
use cairn_types::id::GroupId;
use cairn_types::namespace::data::GroupStatus;
use futures::future::try_join_all;

use crate::backup_places::{BackupPlaces, KnownPlace};
use crate::history::{History, place_of_tier};

/// Time by which the system clock may be ahead of a group's last command, in milliseconds. A group follows such a step
/// at once, and gets a command more often than that.
const TOLERANCE_MS: u64 = 5 * 60 * 1000;

/// Longest wait for the clocks of the groups.
const CLOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// Facts that a deletion depends on.
#[derive(Debug, Clone, Copy, Default)]
pub struct Evidence<'a> {
    /// Present time.
    pub time: StoreTime,
    /// Record of the places that have points.
    pub places: Option<&'a BackupPlaces>,
    /// Path or URL to which the store backs up everything.
    pub destination: Option<&'a str>,
    /// Numbers of the points of all histories that were just listed there.
    pub listed: Option<&'a BTreeSet<u64>>,
    /// Present history of the store.
    pub history: Option<&'a History>,
}

/// Subject of a deletion.
#[derive(Debug, Clone, Copy)]
pub enum Item<'a> {
    /// Point, or all points of a former place. Times are in milliseconds since 1970.
    Point {
        /// End of the retention; 0 if an operator overrules it.
        expiry_ms: u64,
        /// End of the lock.
        locked_until_ms: Option<u64>,
    },
    /// Copy in a cold tier that neither the store nor one of the listed points refers to.
    ArchivedObject,
    /// The same copy, as far as other copies of the store are concerned. They cannot be ruled out by their silence,
    /// because a machine may be switched off for any time. So a store deletes only what it has written itself, unless
    /// an operator confirms that it has the tier to itself.
    SharedObject(&'a RemoteCopy),
    /// Master key with this id, which the running store no longer needs.
    MasterKey(&'a str),
}

/// Reason why an item stays.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Hold<'a> {
    /// A fact is missing, which a later attempt may have.
    Unknown,
    /// The retention or the lock has not certainly ended.
    NotDue,
    /// The points at these places need the item, or may do so.
    Places(Vec<&'a KnownPlace>),
}

/// Bounds of the present time by the guarded clocks of the data groups, in milliseconds since 1970. They differ while
/// the system clock is in doubt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoreTime {
    /// Time that has certainly come.
    pub earliest_ms: u64,
    /// Time after which any date is from a wrong clock.
    pub latest_ms: u64,
    /// Time at which a clock that was behind was last corrected. Earlier dates are too early.
    pub corrected_ms: u64,
}

impl<'a> Evidence<'a> {
    /// Decides whether an item may go.
    ///
    /// # Errors
    /// The reason why it stays.
    pub fn may_go(&self, item: Item<'_>) -> Result<(), Hold<'a>> {
        let places = self.places.ok_or(Hold::Unknown);
        let holders: Vec<&KnownPlace> = match item {
            Item::Point { .. } if !self.time.is_known() => return Err(Hold::Unknown),
            Item::Point {
                expiry_ms,
                locked_until_ms,
            } => {
                let now_ms = self.time.earliest_ms;
                let is_due = expiry_ms < now_ms && locked_until_ms.unwrap_or(0) <= now_ms;
                return is_due.then_some(()).ok_or(Hold::NotDue);
            }
            Item::ArchivedObject => {
                let listing = self.destination.zip(self.listed);
                let is_listed = |place: &KnownPlace| {
                    listing.is_some_and(|(location, listed)| place.is_seen_in(location, listed))
                };
                let places = places?;
                let unseen = places.present.iter().filter(|place| !is_listed(place));
                places.former.iter().chain(unseen).collect()
            }
            Item::SharedObject(copy) => {
                let is_own = self.history.is_some_and(|history| {
                    !history.has_inherited(copy.id)
                        || history.has_to_itself(&place_of_tier(&copy.tier))
                });
                return is_own.then_some(()).ok_or(Hold::Unknown);
            }
            Item::MasterKey(id) => {
                let places = places?;
                let is_awaited = |location: &str| {
                    let present = places.present.as_ref();
                    !present.is_some_and(|place| place.is_at(location) && !place.is_outdated)
                };
                if self.destination.is_some_and(is_awaited) {
                    return Err(Hold::Unknown);
                }
                let may_need = |place: &&KnownPlace| {
                    place.has_unread_points || place.is_outdated || place.master_keys.contains(id)
                };
                places.all().filter(may_need).collect()
            }
        };
        if holders.is_empty() {
            return Ok(());
        }
        Err(Hold::Places(holders))
    }
}

impl StoreTime {
    /// Returns a time that is not in doubt.
    pub const fn exactly(now_ms: u64) -> Self {
        Self {
            earliest_ms: now_ms,
            latest_ms: now_ms,
            corrected_ms: 0,
        }
    }

    /// Queries the clocks of the data groups. The result is unknown unless all of them reply.
    pub async fn read(meta: &MetaClient, data_groups: &[GroupId]) -> Self {
        let blobs = Blobs::new(meta.clone());
        let queries = try_join_all(data_groups.iter().map(|group| blobs.status(*group)));
        match tokio::time::timeout(CLOCK_TIMEOUT, queries).await {
            Ok(Ok(groups)) => Self::of(meta.clock().now().as_millis(), &groups),
            Ok(Err(_)) | Err(_) => Self::default(),
        }
    }

    /// Whether the groups have replied.
    pub fn is_known(self) -> bool {
        self != Self::default()
    }

    fn of(system_ms: u64, groups: &[GroupStatus]) -> Self {
        let mut time = Self::exactly(system_ms);
        // A group has no clock before its first command.
        for group in groups.iter().filter(|group| group.clock.as_millis() > 0) {
            let clock_ms = group.clock.as_millis();
            // A group notices a step only with its next command.
            if group.step.is_some() || system_ms > clock_ms.saturating_add(TOLERANCE_MS) {
                time.earliest_ms = time.earliest_ms.min(clock_ms);
            }
            time.latest_ms = time.latest_ms.max(clock_ms);
            time.corrected_ms = time.corrected_ms.max(group.corrected.as_millis());
        }
        time
    }
}

impl Default for StoreTime {
    /// Returns the bounds of an unknown time.
    fn default() -> Self {
        Self {
            latest_ms: u64::MAX,
            ..Self::exactly(0)
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_types::namespace::data::ClockStep;
    use cairn_types::time::Timestamp;

    use super::*;
    use crate::history::PlaceRecord;

    const HOUR_MS: u64 = 60 * 60 * 1000;

    const KEY: Item<'static> = Item::MasterKey("old");

    fn point(expiry_ms: u64, locked_until_ms: Option<u64>) -> Item<'static> {
        Item::Point {
            expiry_ms,
            locked_until_ms,
        }
    }

    fn place(location: &str, number: u64, key: &str) -> KnownPlace {
        KnownPlace {
            points: 1,
            newest_point: number,
            master_keys: [key.to_owned()].into(),
            ..KnownPlace::at(location)
        }
    }

    #[test]
    fn nothing_goes_without_evidence_and_a_store_without_a_backup_is_not_in_doubt() {
        for item in [point(0, None), Item::ArchivedObject, KEY] {
            assert_eq!(Evidence::default().may_go(item), Err(Hold::Unknown));
        }
        let places = BackupPlaces::default();
        let evidence = Evidence {
            places: Some(&places),
            ..Evidence::default()
        };
        assert_eq!(evidence.may_go(Item::ArchivedObject), Ok(()));
        assert_eq!(evidence.may_go(KEY), Ok(()));
    }

    #[test]
    fn point_goes_only_when_all_clocks_have_passed_its_expiry_and_its_lock() {
        let clock_ms = 100 * HOUR_MS;
        let step = ClockStep {
            system_time: Timestamp::from_millis(900 * HOUR_MS),
            accepted_in_ms: None,
        };
        for (system_ms, step, item, may_go) in [
            (clock_ms + 2, None, point(clock_ms + 1, None), true),
            (clock_ms + 2, None, point(0, Some(clock_ms + 3)), false),
            (900 * HOUR_MS, None, point(clock_ms + 1, None), false),
            (900 * HOUR_MS, Some(step), point(clock_ms + 1, None), false),
            (900 * HOUR_MS, Some(step), point(clock_ms - 1, None), true),
            (HOUR_MS, None, point(clock_ms - 1, None), false),
        ] {
            let group = GroupStatus {
                clock: Timestamp::from_millis(clock_ms),
                step,
                ..GroupStatus::default()
            };
            let evidence = Evidence {
                time: StoreTime::of(system_ms, &[GroupStatus::default(), group]),
                ..Evidence::default()
            };
            assert_eq!(
                evidence.may_go(item).is_ok(),
                may_go,
                "{system_ms} {item:?}"
            );
        }
    }

    #[test]
    fn archived_object_stays_while_any_known_place_is_out_of_sight() {
        let mut places = BackupPlaces::default();
        places.present = Some(place("/a", 1, "old"));
        for (destination, number, may_go) in [
            (Some("/a"), 1, true),
            (Some("/a"), 2, false),
            (Some("/b"), 1, false),
            (None, 1, false),
        ] {
            let listed = [number].into();
            let evidence = Evidence {
                places: Some(&places),
                destination,
                listed: Some(&listed),
                ..Evidence::default()
            };
            assert_eq!(evidence.may_go(Item::ArchivedObject).is_ok(), may_go);
        }
    }

    #[test]
    fn inherited_object_stays_until_the_tier_is_confirmed_as_exclusive_since_the_last_promotion() {
        let history = |began_ms, promoted_ms, exclusive_ms| {
            let place = PlaceRecord {
                exclusive_ms,
                ..PlaceRecord::default()
            };
            History {
                began_ms,
                promoted_ms,
                places: [(place_of_tier("cold"), place)].into(),
                ..History::default()
            }
        };
        let original = History::default();
        let promoted = history(5, 7, 0);
        for (writer, deleter, may_go) in [
            (&original, Some(&original), true),
            (&original, None, false),
            (&original, Some(&promoted), false),
            (&promoted, Some(&promoted), true),
            (&original, Some(&history(5, 7, 7)), true),
            (&original, Some(&history(0, 9, 0)), false),
            (&promoted, Some(&history(8, 9, 7)), false),
        ] {
            let copy = RemoteCopy {
                id: writer.copy_id(u128::MAX),
                tier: "cold".to_owned(),
            };
            let evidence = Evidence {
                history: deleter,
                ..Evidence::default()
            };
            let verdict = evidence.may_go(Item::SharedObject(&copy));
            assert_eq!(verdict.is_ok(), may_go, "{writer:?} {deleter:?}");
        }
    }

    #[test]
    fn key_stays_for_a_former_place_and_while_the_destination_is_unread() {
        let verdict = |places: &BackupPlaces, destination| {
            let evidence = Evidence {
                places: Some(places),
                destination,
                ..Evidence::default()
            };
            evidence.may_go(KEY).map_err(|hold| hold == Hold::Unknown)
        };
        let mut places = BackupPlaces::default();
        places.present = Some(place("/b", 2, "new"));
        assert_eq!(verdict(&places, Some("/b")), Ok(()));
        assert_eq!(verdict(&places, Some("/c")), Err(true));
        places.former.push(place("/a", 1, "old"));
        assert_eq!(verdict(&places, Some("/b")), Err(false));
        places.former[0] = KnownPlace {
            has_unread_points: true,
            ..place("/a", 1, "new")
        };
        assert_eq!(verdict(&places, None), Err(false));
    }
}
