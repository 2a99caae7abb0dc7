//! Gives each point of a history its expiry, and selects the points to delete. Does no I/O.

use std::collections::BTreeMap;

use cairn_census::deletion::{Evidence, Item, StoreTime};
use serde::{Deserialize, Serialize};

use super::rules::{Period, Retention};

/// Facts about one file in the folder of the points.
#[derive(Debug, Clone, Copy)]
pub(super) struct StoredState {
    pub(super) number: u64,
    /// Time from which the age counts. It is not after the file's arrival in a place with Object Lock.
    pub(super) time_ms: u64,
    pub(super) condition: Condition,
    /// Whether the store had no object, as at the first backup of a new one.
    pub(super) is_empty: bool,
    /// Retention that the point was made with; `None` if that is unknown.
    pub(super) retention: Option<Retention>,
    pub(super) locked_until_ms: Option<u64>,
}

/// Worth of a point for a restore, the least first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Condition {
    /// No list shows the file: it is foreign, or an earlier release has expired it with a delete marker.
    Remnant,
    /// The point's own file is damaged.
    Unreadable,
    /// Files that the point needs are damaged, or its trial restore has failed.
    Damaged,
    /// The point needs a master key that this process lacks.
    OtherKey,
    /// The point lacks blobs that could not be read.
    Incomplete,
    Good,
}

/// An operator's decision that existing points get a shorter retention.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Shortening {
    /// Number of the newest point that is concerned.
    pub(crate) through: u64,
    /// Retention that replaces the one that these points were made with.
    pub(crate) retention: Retention,
}

/// Reason why a point stays at any age, the weakest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Protection {
    None,
    /// The point is the last but one. It gives way to `forget`, and after its expiry to a full place.
    Previous,
    Newest,
    /// No later point is as complete and intact.
    LastGood,
}

/// Future of one point. Times are in milliseconds since 1970.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Fate {
    pub(crate) number: u64,
    pub(crate) time_ms: u64,
    /// Whether lists show the point.
    pub(crate) is_listed: bool,
    /// Expiry by the point's own retention, or by the present one if that is later.
    pub(crate) expiry_ms: u64,
    /// Expiry by the present retention alone.
    present_expiry_ms: u64,
    pub(crate) protection: Protection,
    /// End of a lock that still holds.
    pub(crate) locked_until_ms: Option<u64>,
}

/// Fates of all points of a history at one time.
pub(crate) struct Plan {
    pub(crate) time: StoreTime,
    /// Oldest first.
    pub(crate) fates: Vec<Fate>,
}

impl Plan {
    /// Applies the retention to `points`, which are in the order of their numbers.
    pub(super) fn new(
        points: &[StoredState],
        present: Retention,
        shortening: Option<Shortening>,
        time: StoreTime,
    ) -> Self {
        let periods = periods_by_point(points);
        let mut fates = Vec::new();
        for (point, time_ms) in points.iter().zip(starts_of_ages(points, time)) {
            let periods = periods.get(&point.number).map_or(&[][..], Vec::as_slice);
            let own = match shortening {
                Some(shortening) if point.number <= shortening.through => {
                    Some(shortening.retention)
                }
                _ => point.retention,
            };
            let own_expiry_ms = own.map_or(0, |own| own.expiry_ms(time_ms, periods));
            let present_expiry_ms = present.expiry_ms(time_ms, periods);
            fates.push(Fate {
                number: point.number,
                time_ms: point.time_ms,
                is_listed: point.condition != Condition::Remnant,
                expiry_ms: present_expiry_ms.max(own_expiry_ms),
                present_expiry_ms,
                protection: Protection::None,
                locked_until_ms: (point.locked_until_ms)
                    .filter(|until_ms| *until_ms > time.earliest_ms),
            });
        }
        protect(points, &mut fates);
        Self { time, fates }
    }

    /// Returns all expired points.
    pub(crate) fn expired(&self) -> Vec<u64> {
        numbers(self.deletable(Protection::None, |fate| fate.expiry_ms))
    }

    /// Returns the points that would be expired if all had the present retention.
    pub(crate) fn expired_if_shortened(&self) -> Vec<u64> {
        numbers(self.deletable(Protection::None, |fate| fate.present_expiry_ms))
    }

    /// Returns the expired points that may give way to a new one in a full place, in the order of their expiry.
    pub(crate) fn expendable(&self) -> Vec<u64> {
        self.in_order_of_expiry(|fate| fate.expiry_ms)
    }

    /// Returns the points that would be expendable if all had the present retention. They need an operator's order.
    pub(crate) fn expendable_if_shortened(&self) -> Vec<u64> {
        self.in_order_of_expiry(|fate| fate.present_expiry_ms)
    }

    /// Returns the number of points whose own retention has not ended, and outlasts the present one.
    pub(crate) fn longer_kept_count(&self) -> u64 {
        let is_longer = |fate: &&Fate| {
            fate.is_listed
                && fate.expiry_ms > fate.present_expiry_ms
                && fate.expiry_ms >= self.time.earliest_ms
        };
        self.fates.iter().filter(is_longer).count() as u64
    }

    fn in_order_of_expiry(&self, expiry_of: fn(&Fate) -> u64) -> Vec<u64> {
        let mut fates = self.deletable(Protection::Previous, expiry_of);
        fates.sort_by_key(|fate| (fate.protection, fate.expiry_ms));
        numbers(fates)
    }

    /// Returns the points whose expiry has passed, unless they are locked or have a protection above `overruled`.
    fn deletable(&self, overruled: Protection, expiry_of: fn(&Fate) -> u64) -> Vec<Fate> {
        let evidence = Evidence {
            time: self.time,
            ..Evidence::default()
        };
        let is_deletable = |fate: &Fate| {
            let point = Item::Point {
                expiry_ms: expiry_of(fate),
                locked_until_ms: fate.locked_until_ms,
            };
            fate.protection <= overruled && evidence.may_go(point).is_ok()
        };
        self.fates.iter().copied().filter(is_deletable).collect()
    }
}

impl StoredState {
    const fn is_readable(&self) -> bool {
        matches!(
            self.condition,
            Condition::Damaged | Condition::Incomplete | Condition::Good
        )
    }
}

/// Returns the time from which the age of each point counts. A point whose date contradicts the order of the points is
/// from a wrong clock, and counts from the next credible date, which is never too early.
fn starts_of_ages(points: &[StoredState], time: StoreTime) -> Vec<u64> {
    let mut starts: Vec<u64> = points.iter().map(|point| point.time_ms).collect();
    let mut earliest_later_ms = u64::MAX;
    for (point, start_ms) in points.iter().zip(&mut starts).rev() {
        if *start_ms > time.latest_ms {
            *start_ms = earliest_later_ms.min(*start_ms);
        }
        if point.is_readable() {
            earliest_later_ms = earliest_later_ms.min(*start_ms);
        }
    }
    let mut latest_earlier_ms = 0;
    let mut are_behind = Vec::new();
    for (point, start_ms) in points.iter().zip(&starts) {
        are_behind.push(point.is_readable() && *start_ms < latest_earlier_ms);
        if point.is_readable() {
            latest_earlier_ms = latest_earlier_ms.max(*start_ms);
        }
    }
    let mut next_ms = time.latest_ms;
    for ((point, start_ms), is_behind) in points.iter().zip(&mut starts).zip(are_behind).rev() {
        if is_behind {
            *start_ms = next_ms;
        } else if point.is_readable() {
            next_ms = *start_ms;
        }
        *start_ms = time.corrected_ms.max(*start_ms);
    }
    starts
}

/// Returns the periods that each point stands for. Of the best points of a period, that is the first. A point without
/// objects counts only if the period has no equally good one with objects.
fn periods_by_point(points: &[StoredState]) -> BTreeMap<u64, Vec<Period>> {
    let mut chosen: BTreeMap<(Period, u64), &StoredState> = BTreeMap::new();
    for point in points {
        if point.condition < Condition::Damaged {
            continue;
        }
        for period in Period::ALL {
            let key = (period, period.end_ms(point.time_ms));
            let best = chosen.entry(key).or_insert(point);
            if (point.condition, !point.is_empty) > (best.condition, !best.is_empty) {
                *best = point;
            }
        }
    }
    let mut periods: BTreeMap<u64, Vec<Period>> = BTreeMap::new();
    for ((period, _), point) in chosen {
        periods.entry(point.number).or_default().push(period);
    }
    periods
}

/// Enters the protection of each point. A file that cannot be read does not take the place of the newest point.
fn protect(points: &[StoredState], fates: &mut [Fate]) {
    let mut next = Protection::Newest;
    let mut best_later = Condition::OtherKey;
    for (point, fate) in points.iter().zip(fates).rev() {
        if !fate.is_listed {
            continue;
        }
        fate.protection = next;
        next = match next {
            Protection::Newest if point.is_readable() => Protection::Previous,
            Protection::Newest => Protection::Newest,
            _ => Protection::None,
        };
        if point.condition > best_later {
            best_later = point.condition;
            fate.protection = Protection::LastGood;
        }
    }
}

fn numbers(fates: Vec<Fate>) -> Vec<u64> {
    fates.into_iter().map(|fate| fate.number).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::archive::point::KeptPeriods;
    use crate::retention::rules::DAY_MS;

    /// Monday, 1 January 2024.
    const NEW_YEAR: u64 = 19_723;

    fn days(count: u64) -> Retention {
        Retention {
            all_ms: count * DAY_MS,
            ..Retention::default()
        }
    }

    /// Returns a good point at noon, whose number is its day.
    fn point(day: u64, retention: Retention) -> StoredState {
        StoredState {
            number: day,
            time_ms: day * DAY_MS + DAY_MS / 2,
            condition: Condition::Good,
            is_empty: false,
            retention: Some(retention),
            locked_until_ms: None,
        }
    }

    fn points(count: u64, retention: Retention) -> Vec<StoredState> {
        (0..count).map(|day| point(day, retention)).collect()
    }

    /// Returns the plan in the evening of a day.
    fn plan(points: &[StoredState], present: Retention, day: u64) -> Plan {
        let time = StoreTime::exactly(day * DAY_MS + 3 * DAY_MS / 4);
        Plan::new(points, present, None, time)
    }

    #[test]
    fn two_years_leave_the_recent_points_and_the_first_of_each_week_and_month() {
        let periods = KeptPeriods {
            daily: 5,
            weekly: 3,
            monthly: 4,
        };
        let retention = Retention { periods, ..days(2) };
        let mut stored = Vec::new();
        for day in NEW_YEAR - 365..NEW_YEAR + 366 {
            stored.push(point(day, retention));
            let due = plan(&stored, retention, day).expired();
            stored.retain(|point| !due.contains(&point.number));
            assert!(stored.len() <= 5 + 3 + 4);
        }
        let days_of_year = stored.iter().map(|point| point.number - NEW_YEAR + 1);
        // The firsts of September to December, two Mondays, and the last five days, which have the third Monday.
        let expected = [245, 275, 306, 336, 351, 358, 362, 363, 364, 365, 366];
        assert_eq!(days_of_year.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn first_good_point_stands_for_its_month_or_else_the_best_one() {
        let periods = KeptPeriods {
            monthly: 12,
            ..KeptPeriods::default()
        };
        let retention = Retention { periods, ..days(1) };
        for (conditions, kept) in [
            ([Condition::Good, Condition::Good], 0),
            ([Condition::Damaged, Condition::Good], 1),
            ([Condition::Incomplete, Condition::Incomplete], 0),
            ([Condition::Unreadable, Condition::OtherKey], 1),
        ] {
            let mut stored = [0, 1, 40, 41].map(|day| point(day, retention));
            stored[0].condition = conditions[0];
            stored[1].condition = conditions[1];
            assert_eq!(plan(&stored, retention, 41).expired(), [1 - kept]);
        }
    }

    #[test]
    fn point_has_the_longer_of_its_own_and_the_present_retention_until_it_is_shortened() {
        let stored = points(10, days(5));
        assert_eq!(plan(&stored, days(8), 9).expired(), [0, 1]);

        let lowered = plan(&stored, days(3), 9);
        assert_eq!(lowered.expired(), [0, 1, 2, 3, 4]);
        assert_eq!(lowered.longer_kept_count(), 5);
        assert_eq!(lowered.expired_if_shortened(), [0, 1, 2, 3, 4, 5, 6]);

        let shortening = Shortening {
            through: 9,
            retention: days(3),
        };
        let shortened = Plan::new(&stored, days(3), Some(shortening), lowered.time);
        assert_eq!(shortened.expired(), lowered.expired_if_shortened());
        assert_eq!(shortened.longer_kept_count(), 0);
    }

    #[test]
    fn last_good_point_outlasts_any_number_of_worse_ones_and_a_full_place() {
        let mut stored = points(7, days(1));
        for point in &mut stored[2..5] {
            point.condition = Condition::Incomplete;
        }
        for point in &mut stored[5..] {
            point.condition = Condition::Damaged;
        }
        let late = plan(&stored, days(1), 100);
        assert_eq!(late.expired(), [0, 2, 3]);
        assert_eq!(late.expendable(), [0, 2, 3, 5]);
    }

    #[test]
    fn full_place_takes_nothing_that_a_retention_or_a_lock_keeps() {
        let mut stored = points(6, days(30));
        assert!(plan(&stored, days(30), 5).expendable().is_empty());
        stored[1].locked_until_ms = Some(31 * DAY_MS);
        let lowered = plan(&stored, days(3), 5);
        assert!(lowered.expendable().is_empty());
        assert_eq!(lowered.expendable_if_shortened(), [0, 2]);
    }

    #[test]
    fn clock_in_doubt_expires_only_what_is_due_by_both_times() {
        let mut stored = points(10, days(5));
        stored.push(point(900, days(5)));
        let ahead = StoreTime {
            earliest_ms: 7 * DAY_MS,
            ..StoreTime::exactly(901 * DAY_MS)
        };
        let held = Plan::new(&stored, days(5), None, ahead);
        assert_eq!(held.expired(), [0, 1]);
        assert_eq!(held.expendable_if_shortened(), [0, 1]);
        let unknown = Plan::new(&stored, days(5), None, StoreTime::default());
        assert!(unknown.expendable_if_shortened().is_empty());
    }

    #[test]
    fn point_of_an_empty_store_gives_its_periods_to_a_later_one() {
        let mut stored = points(3, days(1));
        stored[0].is_empty = true;
        let periods = periods_by_point(&stored);
        assert_eq!(periods[&0], [Period::Day]);
        assert_eq!(periods[&1], Period::ALL);
    }

    #[test]
    fn points_from_a_clock_that_was_behind_neither_expire_early_nor_age_the_others() {
        let dated = |(number, day)| StoredState {
            number,
            ..point(day, days(5))
        };
        let stored = [(1, 100), (2, 10), (3, 11), (4, 20), (5, 104), (6, 105)].map(dated);
        let behind = StoreTime {
            earliest_ms: 21 * DAY_MS,
            ..StoreTime::exactly(103 * DAY_MS)
        };
        let held = Plan::new(&stored[..4], days(5), None, behind);
        assert!(held.expendable().is_empty());
        assert_eq!(plan(&stored, days(5), 106).expired(), [1]);
        assert_eq!(plan(&stored, days(5), 109).expired(), [1, 2, 3, 4]);

        let corrected = StoreTime {
            corrected_ms: 99 * DAY_MS,
            ..StoreTime::exactly(100 * DAY_MS)
        };
        let after = Plan::new(&points(9, days(5)), days(5), None, corrected);
        assert!(after.expired().is_empty());
    }

    #[test]
    fn nothing_is_deleted_while_no_point_can_be_read() {
        let mut stored = points(5, days(1));
        for point in &mut stored {
            point.condition = Condition::OtherKey;
        }
        assert!(plan(&stored, days(1), 100).expendable().is_empty());
    }
}
