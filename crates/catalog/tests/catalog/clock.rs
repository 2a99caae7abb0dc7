//! Steps of the system clock.

use std::num::NonZeroU32;

use cairn_catalog::{apply, group_clock, next_clock};
use cairn_types::id::{GroupId, VersionId};
use cairn_types::lock::{DefaultRetention, ObjectLock, RetentionMode, RetentionPeriod};
use cairn_types::namespace::feed::FeedMutation;
use cairn_types::namespace::{DataMutation, DataReply, Mutation, Refusal, Uptime};
use cairn_types::object::Content;
use cairn_types::time::Timestamp;

use crate::group::{
    Dice, GROUP, Group, MutationResult, apply_data, extent, inline, malformed, object,
};
use crate::locks::{LOCKED, REMOVED, delete, put, set_retention, with_lock};

const MINUTE: i64 = 60_000;
pub(crate) const HOUR: i64 = 60 * MINUTE;
pub(crate) const DAY: i64 = 24 * HOUR;
const YEAR: i64 = 365 * DAY;

/// Start of 2030.
const START: Timestamp = Timestamp::from_millis(1_893_456_000_000);

fn shifted(time: Timestamp, millis: i64) -> Timestamp {
    Timestamp::from_millis(time.as_millis().checked_add_signed(millis).unwrap())
}

impl Group {
    /// Lets time pass, and applies a command.
    pub(crate) fn run(&mut self, millis: i64) {
        self.uptime.as_mut().unwrap().elapsed_ms += millis.unsigned_abs();
        self.step(millis);
    }

    /// Changes the system clock, and applies a command.
    pub(crate) fn step(&mut self, millis: i64) {
        self.now = shifted(self.now, millis);
        self.mutate(DataMutation::RunCleanup).unwrap();
    }

    /// Starts another proposer, whose system clock differs by `millis`.
    pub(crate) fn restart(&mut self, millis: i64) {
        self.serial += 1;
        self.uptime = Some(Uptime {
            started: shifted(self.now, millis - i64::try_from(self.serial % 999).unwrap()),
            elapsed_ms: 0,
        });
        self.step(millis);
    }

    pub(crate) fn confirm(&mut self, was_behind: bool) -> MutationResult {
        let today = shifted(self.now, -HOUR);
        self.mutate(DataMutation::ConfirmClock { today, was_behind })
    }

    fn accepted_in(&self) -> Option<i64> {
        let wait = self.status().step.unwrap().accepted_in_ms;
        wait.map(|millis| millis.try_into().unwrap())
    }
}

/// Returns a group that has run for an hour, with a version that is locked for 30 days like all new ones.
fn locked_at(now: Timestamp) -> (Group, VersionId) {
    let mut group = with_lock(Some(DefaultRetention {
        mode: RetentionMode::Compliance,
        period: RetentionPeriod::Days(NonZeroU32::new(30).unwrap()),
    }));
    group.restart(
        now.as_millis()
            .checked_signed_diff(group.now.as_millis())
            .unwrap(),
    );
    group.confirm(false).unwrap();
    group.run(HOUR);
    let version = put(&mut group, ObjectLock::default());
    (group, version)
}

#[test]
fn step_forward_ends_no_lock_and_leaves_no_trace_after_its_correction() {
    for change in [Group::step, Group::restart] {
        let (mut group, version) = locked_at(START);
        let before = group.now;
        change(&mut group, YEAR);
        group.run(20 * DAY);
        assert_eq!(group.accepted_in(), None);
        assert_eq!(delete(&mut group, version, false), LOCKED);
        assert_eq!(
            set_retention(&mut group, None, false),
            Err(Refusal::ObjectLocked)
        );
        assert_eq!(group.status().time_before(0), shifted(before, 20 * DAY));

        change(&mut group, -YEAR);
        assert_eq!(group.status().step, None);
        put(&mut group, ObjectLock::default());
        assert_eq!(group.newest("a").last_modified, group.now);
        group.run(10 * DAY);
        assert_eq!(delete(&mut group, version, false), REMOVED);
        group.audit();
    }
}

#[test]
fn month_without_power_is_caught_up_after_a_day_of_uptime_in_any_number_of_runs() {
    let (mut group, version) = locked_at(START);
    group.restart(30 * DAY);
    assert_eq!(group.accepted_in(), Some(DAY));
    put(&mut group, ObjectLock::default());
    assert_eq!(group.newest("a").last_modified, group.now);
    group.run(12 * HOUR);
    group.restart(15 * HOUR);
    group.run(12 * HOUR);
    assert_eq!(group.accepted_in(), Some(30 * MINUTE));
    assert_eq!(delete(&mut group, version, false), LOCKED);
    group.run(30 * MINUTE);
    assert_eq!(group.status().clock, group.now);
    assert_eq!(delete(&mut group, version, false), REMOVED);
}

#[test]
fn only_small_steps_and_downtimes_are_accepted_without_an_operator() {
    type Change = fn(&mut Group, i64);
    let step: Change = Group::step;
    let restart: Change = Group::restart;
    for (change, millis, wait) in [
        (step, HOUR, Some(2 * MINUTE)),
        (step, HOUR + 1, None),
        (step, -HOUR - 1, None),
        (restart, 90 * DAY, Some(3 * DAY)),
        (restart, 101 * DAY, None),
        (restart, -DAY, None),
    ] {
        let (mut group, _) = locked_at(START);
        change(&mut group, millis);
        assert_eq!(group.accepted_in(), wait, "{millis}");
    }
    for millis in [5 * MINUTE, -HOUR] {
        let (mut group, _) = locked_at(START);
        let latest = shifted(group.now, millis.max(0));
        group.step(millis);
        assert_eq!((group.status().step, group.status().clock), (None, latest));
    }
}

/// Writes a key, and returns the time in the order of the new version.
fn ordered_at(group: &mut Group, key: &str) -> Timestamp {
    group.put(key, inline(b"abc")).unwrap();
    Timestamp::from_millis(group.newest(key).version.order().get() >> 21)
}

#[test]
fn order_follows_the_date_only_if_a_stop_explains_the_step() {
    type Change = fn(&mut Group, i64);
    let step: Change = Group::step;
    let restart: Change = Group::restart;
    for (apply_version, change, millis, follows) in [
        (10, restart, 12 * HOUR, true),
        (10, restart, 300 * DAY, true),
        (10, step, HOUR, true),
        (10, restart, YEAR, false),
        (10, step, DAY, false),
        (9, restart, 12 * HOUR, false),
    ] {
        let (mut group, _) = locked_at(START);
        group.apply_version = apply_version;
        let before = group.now;
        change(&mut group, millis);
        let expected = if follows { group.now } else { before };
        assert_eq!(ordered_at(&mut group, "b"), expected, "{millis}");
    }
}

#[test]
fn corrected_clock_leaves_only_the_keys_in_the_future_that_were_written_meanwhile() {
    for is_confirmed in [false, true] {
        let (mut group, _) = locked_at(START);
        group.restart(30 * DAY);
        if is_confirmed {
            group.confirm(false).unwrap();
        }
        let future = ordered_at(&mut group, "b");
        let earlier = group.newest("b").version;
        group.step(-30 * DAY);
        group.confirm(false).unwrap();
        group.run(MINUTE);

        assert_eq!(ordered_at(&mut group, "b"), future);
        assert!(group.newest("b").version.order() > earlier.order());
        assert_eq!(ordered_at(&mut group, "a"), group.now);
        group.audit();
    }
}

#[test]
fn restart_does_not_turn_a_step_into_a_downtime() {
    let (mut group, _) = locked_at(START);
    group.step(60 * DAY);
    group.restart(MINUTE);
    assert_eq!(group.accepted_in(), None);
}

#[test]
fn version_from_a_clock_that_was_set_back_gets_its_whole_retention() {
    let (mut group, _) = locked_at(START);
    group.step(-YEAR);
    group.run(10 * DAY);
    let version = put(&mut group, ObjectLock::default());
    group.step(YEAR);
    group.run(30 * DAY - 1);
    assert_eq!(delete(&mut group, version, false), LOCKED);
    group.run(1);
    assert_eq!(delete(&mut group, version, false), REMOVED);
}

#[test]
fn confirmation_needs_the_date_of_the_system_clock() {
    let (mut group, version) = locked_at(START);
    let today = group.now;
    let was_behind = false;
    group.step(YEAR);
    let refused = group.mutate(DataMutation::ConfirmClock { today, was_behind });
    assert_eq!(refused, Err(malformed()));
    assert_eq!(delete(&mut group, version, false), LOCKED);
    group.confirm(false).unwrap();
    assert_eq!(delete(&mut group, version, false), REMOVED);
}

#[test]
fn versions_from_a_clock_that_was_behind_keep_their_age_and_their_lock() {
    let first_day = shifted(Timestamp::default(), DAY);
    for (start, was_behind) in [(first_day, false), (shifted(START, -YEAR), true)] {
        let (mut group, version) = locked_at(start);
        group.run(10 * DAY);
        group.step(START.millis_since(group.now).try_into().unwrap());
        group.confirm(was_behind).unwrap();

        let summary = &group.history("a").versions[0];
        assert_eq!(summary.last_modified, shifted(START, -10 * DAY));
        let lock = summary.object.as_ref().unwrap().lock;
        assert_eq!(lock.retention.unwrap().until, shifted(START, 20 * DAY));
        assert_eq!(group.newest("a").settings.lock, lock);
        assert_eq!(group.status().time_before(1), Timestamp::default());
        let mut shorter = lock.retention.unwrap();
        shorter.until = shifted(START, DAY);
        let refused = set_retention(&mut group, Some(shorter), false);
        assert_eq!(refused, Err(Refusal::ObjectLocked));
        group.run(20 * DAY - 1);
        assert_eq!(delete(&mut group, version, false), LOCKED);
        group.run(1);
        assert_eq!(delete(&mut group, version, false), REMOVED);
    }
}

#[test]
fn confirmation_repairs_a_group_that_an_earlier_release_left_in_the_future() {
    let lease = |holder| DataMutation::Feed(FeedMutation::Lease { holder });
    let mut group = Group::with_rules();
    group.apply_version = 8;
    group.step(YEAR);
    group.put_blob("old");
    group.reschedule("old", Some(group.now));
    group.mutate(lease(1)).unwrap();
    let horizon = group.now;
    group
        .mutate(DataMutation::RaiseHorizon { horizon })
        .unwrap();

    group.apply_version = 9;
    group.restart(-YEAR);
    assert_eq!(group.accepted_in(), None);
    let blob = group.blob();
    let running = object(7, Content::Extents(vec![extent(blob, 7)]));
    group.run(1);
    group.confirm(false).unwrap();

    // The collector may have removed the shards of a write that began before the repair.
    assert_eq!(
        group.put("running", running),
        Err(Refusal::BlobCondemned { blob })
    );
    group.put_blob("new");
    assert_eq!(group.newest("new").last_modified, group.now);
    assert_eq!(group.mutate(lease(2)), Ok(DataReply::Done));
    group.continue_scan(10);
    assert_eq!(group.due(), "new old");

    let rows_before = group.store.rows().count();
    for _ in 0..3 {
        group.run(11 * MINUTE);
        group.mutate(lease(2)).unwrap();
    }
    assert!(
        group.store.rows().count() < rows_before,
        "new request ids expire"
    );
}

#[test]
fn retry_is_not_applied_again_after_a_step_and_its_correction() {
    let (mut group, _) = locked_at(START);
    let mut command = group.command(Mutation::Data(DataMutation::DeleteObjects {
        bucket: crate::group::BUCKET,
        targets: vec![crate::group::object_key("a").into()],
    }));
    let first = apply_data(&mut group.store, &command);
    group.step(YEAR);
    group.run(1_000);
    group.step(-YEAR);
    command.proposed = group.now;
    command.random = 7;
    assert_eq!(apply_data(&mut group.store, &command), first);
}

#[test]
fn root_group_accepts_any_step_after_a_quarter_of_an_hour() {
    let mut group = Group::new();
    let mut clock_after = |step: i64, elapsed: i64| {
        let uptime = group.uptime.get_or_insert_default();
        uptime.elapsed_ms += elapsed.unsigned_abs();
        group.now = shifted(group.now, step + elapsed);
        let command = group.command(Mutation::Data(DataMutation::RunCleanup));
        apply(&mut group.store, GroupId::ROOT, &command).unwrap();
        group_clock(&group.store).unwrap() == group.now
    };
    assert!(clock_after(0, 0));
    for step in [YEAR, -YEAR] {
        assert!(!clock_after(step, 0));
        assert!(!clock_after(0, 14 * MINUTE));
        assert!(clock_after(0, MINUTE));
    }
}

#[test]
fn idle_group_needs_a_command_every_three_minutes_and_after_a_step() {
    let (group, _) = locked_at(START);
    for (system, elapsed, is_stale) in [
        (2 * MINUTE, 2 * MINUTE, false),
        (3 * MINUTE, 3 * MINUTE, true),
        (YEAR, 0, true),
        (-YEAR, 0, true),
    ] {
        let mut uptime = group.uptime.unwrap();
        uptime.elapsed_ms += elapsed.unsigned_abs();
        let next = next_clock(&group.store, GROUP, shifted(group.now, system), uptime);
        assert_eq!(next.unwrap().is_stale, is_stale, "{system}");
    }
}

#[test]
fn random_steps_of_up_to_ten_years_never_age_anything() {
    for seed in 0..20 {
        let mut dice = Dice(seed);
        let mut below = |end: i64| i64::try_from(dice.below(end.try_into().unwrap())).unwrap();
        let (mut group, version) = locked_at(START);
        let mut error = 0;
        let mut real = group.now;
        for _ in 0..100 {
            let size = DAY + below((10 * YEAR) >> (seed % 10));
            let next = size * (below(3) - 1);
            [Group::step, Group::restart][usize::from(below(2) == 0)](&mut group, next - error);
            error = next;
            let elapsed = below(20_000);
            group.run(elapsed);
            real = shifted(real, elapsed);
            assert!(group.status().clock <= real, "seed {seed}");
            assert_eq!(delete(&mut group, version, false), LOCKED, "seed {seed}");
            put(&mut group, ObjectLock::default());
            assert!(group.newest("a").last_modified >= real, "seed {seed}");
        }
        group.step(-error);
        assert_eq!((group.status().step, group.status().clock), (None, real));
        group.audit();
    }
}
