//! Courses of findings, checked every ten seconds on a manual clock, and the messages that they cause.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairn_admin_api::status::FindingKind as Kind;
use cairn_alerts::{Alert, Change, Severity};
use cairn_types::namespace::WorkRecord;
use cairn_types::time::Timestamp;

use super::alert_log::AlertLog;
use super::decision::{decide, has_unheard_problem};
use super::observation::{Class, Key, Observation, Owner};
use super::watch::Watch;

const CHANNEL: &str = "mail";
const CHECK_SECONDS: u64 = 10;
const HOUR: u64 = 3600;

/// Word for a check that proves the end of no finding.
const BLIND: &str = "blind";

/// Word for a check after which the channel fails.
const OFFLINE: &str = "offline";

/// Word for a check by a new process, which has only the stored alert log.
const RESTARTED: &str = "restarted";

/// Seconds for which the checks have some words, such as `disk1 short`. A word `NAME:DEGREE` gives a finding a degree.
type Course<'a> = &'a [(u64, &'a str)];

/// Returns the finding for a word: its kind by the letters, with the word as its subject and title.
fn finding(word: &str) -> (Key, Observation) {
    let (name, degree) = word.split_once(':').unwrap_or((word, ""));
    let (kind, class, subject) = match name.trim_end_matches(char::is_numeric) {
        "disk" => (Kind::DiskOutOfService, Class::Disk, name),
        "node" => (Kind::StorageNodeUnreachable, Class::Node, name),
        "outage" => (Kind::NoLeader, Class::Outage, name),
        "short" => (Kind::UnderReplicated, Class::Effect, name),
        "stale" => (Kind::BackupStale, Class::Problem, name),
        "gateway" => (Kind::MasterKey, Class::Problem, name),
        "filling" => (Kind::DiskNearlyFull, Class::Warning, "space"),
        "full" => (Kind::DiskFull, Class::Disk, "space"),
        "slow" => (Kind::DiskSlow, Class::Warning, name),
        "shared" => (Kind::DisksShared, Class::Warning, name),
        "readable" => (Kind::KeyFileReadable, Class::Warning, name),
        "renewal" => (Kind::CertificateRenewalDue, Class::Warning, name),
        "unloaded" => (Kind::ConfigNotLoaded, Class::Warning, name),
        "denials" => (Kind::DenyIneffective, Class::Warning, ""),
        "denial" => (Kind::DenyIneffective, Class::Warning, name),
        "upgrade" => (Kind::UpgradeWaiting, Class::Passing, name),
        "undelivered" => (Kind::AlertsFailing, Class::Warning, CHANNEL),
        other => panic!("unknown finding {other}"),
    };
    let alert = Alert {
        kind: kind.to_string(),
        key: subject.to_owned(),
        severity: if kind.is_warning() {
            Severity::Warning
        } else {
            Severity::Problem
        },
        title: name.to_owned(),
        about: String::new(),
        message: String::new(),
        consequence: String::new(),
        cure: String::new(),
        command: None,
        manual: String::new(),
        since: Timestamp::from_millis(0),
    };
    let degree = degree.parse().ok();
    let mut key = Key::new(kind, subject);
    if kind == Kind::MasterKey {
        key.owner = Owner::Gateway;
    }
    (
        key,
        Observation {
            class,
            degree,
            alert,
        },
    )
}

/// Sender with one channel.
#[derive(Default)]
struct Rig {
    alert_log: AlertLog,
    watch: Watch,
    seconds: u64,
    /// Received messages with their times in seconds.
    messages: Vec<(u64, Vec<(Change, Alert)>)>,
}

impl Rig {
    /// Returns a sender that has seen a healthy store for two minutes, which do not count in the times of messages.
    fn running() -> Self {
        let mut rig = Self::default();
        rig.alert_log.set_channels(&[CHANNEL]);
        rig.watch
            .record(Duration::ZERO, BTreeMap::new(), |_| false, &rig.alert_log);
        rig
    }

    fn check(&mut self, words: &str) {
        let words: Vec<&str> = words.split_whitespace().collect();
        if words.contains(&RESTARTED) {
            self.watch = Watch::default();
            self.alert_log = AlertLog::from_json(self.alert_log.to_json().as_bytes()).unwrap();
        }
        let names = words
            .iter()
            .filter(|word| ![BLIND, OFFLINE, RESTARTED].contains(word));
        let present = names.map(|word| finding(word)).collect();
        let now = Duration::from_secs(120 + self.seconds);
        let now_ms = self.seconds * 1000;
        self.watch
            .record(now, present, |_| words.contains(&BLIND), &self.alert_log);
        decide(&mut self.alert_log, &self.watch, "meta-1", now_ms);
        let changes = self.alert_log.changes_for(CHANNEL);
        if !changes.is_empty() && !words.contains(&OFFLINE) {
            self.alert_log.set_received(CHANNEL, now_ms, None);
            self.messages.push((self.seconds, changes));
        }
        self.seconds += CHECK_SECONDS;
    }

    fn has_unheard_problem(&self) -> bool {
        has_unheard_problem(&self.alert_log, &self.watch)
    }

    fn follow(&mut self, course: Course<'_>) {
        for (seconds, words) in course {
            for _ in 0..seconds / CHECK_SECONDS {
                self.check(words);
            }
        }
    }
}

/// Checks the messages of a course, each written as `SECONDS: CHANGE NAME, …`.
#[track_caller]
fn assert_messages(course: Course<'_>, expected: &[&str]) {
    let mut rig = Rig::running();
    rig.follow(course);
    let describe = |(seconds, changes): &(u64, Vec<(Change, Alert)>)| {
        let changes = changes
            .iter()
            .map(|(change, alert)| format!("{change:?} {}", alert.title));
        format!("{seconds}: {}", changes.collect::<Vec<_>>().join(", "))
    };
    let messages: Vec<String> = rig.messages.iter().map(describe).collect();
    assert_eq!(messages, expected, "{course:?}");
}

#[test]
fn loss_causes_one_message_with_its_effects_and_one_when_the_store_is_whole() {
    assert_messages(
        &[
            (100, "short1 disk1 stale"),
            (100, "short1 short2 disk1 stale"),
            (100, "short1 short2 stale"),
            (100, "stale"),
        ],
        &["30: Begun disk1, Begun stale", "310: Ended disk1"],
    );
}

#[test]
fn long_repair_gets_a_message_of_its_own_at_its_end() {
    assert_messages(
        &[
            (100, "disk1"),
            (100, "disk1 short1"),
            (1000, "short1"),
            (100, ""),
        ],
        &["30: Begun disk1", "800: Ended disk1", "1230: Ended short1"],
    );
}

#[test]
fn planned_work_and_blips_cause_no_message() {
    let rolling: Vec<(u64, String)> = (1..=12)
        .flat_map(|node| {
            [
                (120, format!("node{node} short1 upgrade")),
                (60, "short1 upgrade".to_owned()),
            ]
        })
        .collect();
    let rolling: Vec<(u64, &str)> = rolling
        .iter()
        .map(|(seconds, words)| (*seconds, words.as_str()))
        .collect();
    for course in [
        &[(280, "node1 short1"), (200, "short1"), (HOUR, "")][..],
        &[
            (10, RESTARTED),
            (240, "outage node1 node2 blind"),
            (HOUR, ""),
        ],
        &[(20, "disk1"), (100, ""), (20, "outage"), (100, "")],
        &rolling,
    ] {
        assert_messages(course, &[]);
    }
}

#[test]
fn node_is_reported_after_a_restart_could_have_ended_or_with_an_outage() {
    assert_messages(&[(400, "node1 short1")], &["300: Begun node1"]);
    assert_messages(
        &[(100, "node1"), (100, "node1 node2 outage blind"), (100, "")],
        &[
            "160: Begun outage, Begun node1, Begun node2",
            "230: Ended outage, Ended node1, Ended node2",
        ],
    );
    let crash_loop = [(20, "node1"), (20, "")].repeat(10);
    assert_messages(&crash_loop, &["320: Begun node1"]);
}

#[test]
fn worse_means_a_problem_less_redundancy_or_a_fuller_disk() {
    assert_messages(
        &[
            (400, "filling:0"),
            (100, "filling:1"),
            (100, "filling:0"),
            (100, "filling:1"),
            (100, "full"),
        ],
        &[
            "300: Begun filling",
            "430: Worse filling",
            "730: Worse full",
        ],
    );
    assert_messages(
        &[
            (100, "disk1:1"),
            (100, "disk1:2 disk2:2"),
            (100, "disk1:3 disk2:3"),
        ],
        &["30: Begun disk1", "130: Begun disk2", "230: Worse disk1"],
    );
    let beside_restart = [(100, "disk1:1"), (200, "disk1:2 node1:2"), (400, "disk1:1")];
    assert_messages(&beside_restart, &["30: Begun disk1"]);
}

#[test]
fn blind_check_ends_nothing_and_a_restart_repeats_nothing() {
    assert_messages(
        &[
            (100, "disk1"),
            (HOUR, BLIND),
            (10, "restarted disk1"),
            (90, "disk1"),
            (10, RESTARTED),
            (100, ""),
        ],
        &["30: Begun disk1", "3830: Ended disk1"],
    );
}

#[test]
fn end_of_a_flapping_finding_is_held_down_ever_longer() {
    let mut course = [(100, "disk1"), (200, "")].repeat(20);
    course.push((HOUR, ""));
    assert_messages(
        &course,
        &[
            "30: Begun disk1",
            "130: Ended disk1",
            "330: Begun disk1",
            "520: Ended disk1",
            "630: Begun disk1",
            "6280: Ended disk1",
        ],
    );
}

#[test]
fn problem_is_repeated_daily_and_a_warning_is_not() {
    assert_messages(
        &[(49 * HOUR, "disk1 filling")],
        &[
            "30: Begun disk1, Begun filling",
            "86430: Reminder disk1",
            "172830: Reminder disk1",
        ],
    );
}

#[test]
fn failed_channel_gets_one_message_with_all_that_it_has_missed() {
    assert_messages(
        &[
            (100, "disk1 offline"),
            (100, "disk1 disk2 offline"),
            (400, "disk2 undelivered offline"),
            (100, "disk2 undelivered"),
        ],
        &["600: Begun disk2, Ended disk1"],
    );
}

#[test]
fn problem_is_unheard_until_a_channel_has_received_it() {
    let mut rig = Rig::running();
    rig.follow(&[(100, "disk1 offline")]);
    assert!(rig.has_unheard_problem());
    rig.check("disk1");
    assert!(!rig.has_unheard_problem());
}

/// Returns the words for `count` findings of each of these kinds.
fn many(kinds: &[&str], count: usize) -> String {
    let of_kind = |kind: &&str| -> Vec<String> {
        (0..count).map(|number| format!("{kind}{number}")).collect()
    };
    kinds.iter().flat_map(of_kind).collect::<Vec<_>>().join(" ")
}

#[test]
fn warnings_do_not_take_the_place_of_a_problem() {
    let warnings = many(&["slow", "shared", "readable", "renewal", "unloaded"], 16);
    let mut rig = Rig::running();
    rig.follow(&[(400, &warnings), (40, &format!("{warnings} disk1"))]);
    let (seconds, changes) = rig.messages.last().unwrap();
    assert_eq!((*seconds, changes[0].1.title.as_str()), (430, "disk1"));
    assert_eq!(rig.alert_log.active().len(), 81);
    assert_eq!(rig.alert_log.active()[0].title, "disk1");
}

#[test]
fn warnings_do_not_take_the_turn_of_a_problem() {
    let mut rig = Rig::running();
    for count in 1..=7 {
        rig.follow(&[(60, &many(&["slow"], count))]);
    }
    let warnings = many(&["slow"], 7);
    rig.follow(&[(300, &warnings)]);
    assert_eq!(rig.messages.len(), 6, "the cap delays the seventh");
    assert!(!rig.has_unheard_problem());

    rig.follow(&[(40, &format!("{warnings} disk1"))]);
    let (seconds, changes) = rig.messages.last().unwrap();
    let titles: Vec<&str> = changes.iter().map(|(_, alert)| &*alert.title).collect();
    assert_eq!((*seconds, titles), (750, vec!["disk1", "slow6"]));
}

#[test]
fn problem_is_unheard_while_the_cap_delays_it() {
    let mut rig = Rig::running();
    for count in 1..=7 {
        assert!(!rig.has_unheard_problem(), "{count}");
        rig.follow(&[(60, &many(&["disk"], count))]);
    }
    assert!(rig.has_unheard_problem());
    rig.follow(&[(600, &many(&["disk"], 7))]);
    assert_eq!(rig.messages.len(), 7);
    assert!(!rig.has_unheard_problem());
}

#[test]
fn problem_without_a_place_is_unheard_unless_it_is_an_effect() {
    for (words, expected) in [
        (many(&["disk"], 16), false),
        (many(&["disk"], 17), true),
        (format!("disk1 {}", many(&["short", "slow"], 17)), false),
    ] {
        let mut rig = Rig::running();
        rig.follow(&[(400, &words)]);
        assert_eq!(rig.has_unheard_problem(), expected, "{words}");
    }
}

#[test]
fn sum_of_findings_replaces_the_alerts_of_an_earlier_release_without_their_ends() {
    let mut rig = Rig::running();
    rig.follow(&[(400, "denials:1")]);
    rig.alert_log.entries[0].key = finding("denial1").0;
    rig.follow(&[(HOUR, "denials:1"), (100, "denials:2")]);
    let changes = rig.messages.iter().flat_map(|(_, changes)| changes);
    let changes: Vec<Change> = changes.map(|(change, _)| *change).collect();
    assert_eq!(changes, [Change::Begun, Change::Begun, Change::Worse]);
}

#[test]
fn unchanged_store_causes_no_write() {
    for words in ["", "disk1:1 short1 filling:2"] {
        let mut rig = Rig::running();
        rig.follow(&[(600, words)]);
        let edition = rig.alert_log.edition.clone();
        rig.follow(&[(2 * HOUR, words)]);
        assert_eq!(rig.alert_log.edition, edition);
    }
}

#[test]
fn full_alert_log_fits_into_a_record_and_has_room_for_an_outage() {
    let mut rig = Rig::running();
    for round in 0..3 {
        let numbers = 40 * round..40 * (round + 1);
        let words: String = numbers
            .map(|n| format!("disk{n} node{n} stale{n} short{n} "))
            .collect::<Vec<_>>()
            .concat();
        rig.follow(&[(400, &format!("{words} offline"))]);
    }
    rig.follow(&[(100, "outage blind offline")]);
    assert!(rig.alert_log.is_open(&finding("outage").0));
    let stored = |alert_log: &AlertLog| {
        let json = alert_log.to_json();
        assert!(json.len() <= WorkRecord::MAX_VALUE_LEN, "{}", json.len());
        AlertLog::from_json(json.as_bytes()).unwrap()
    };
    let long = "\"".repeat(4096);
    for entry in &mut rig.alert_log.entries {
        entry.alert.cure.clone_from(&long);
        entry.alert.command = Some(long.clone());
    }
    assert_eq!(
        stored(&rig.alert_log).entries.len(),
        rig.alert_log.entries.len()
    );
    for entry in &mut rig.alert_log.entries {
        entry.alert.key.clone_from(&long);
    }
    assert!(stored(&rig.alert_log).is_open(&finding("outage").0));
}

#[test]
fn alert_about_a_gateway_that_stays_away_is_dropped_without_a_message() {
    let mut rig = Rig::running();
    rig.follow(&[(100, "gateway1"), (HOUR - 100, BLIND)]);
    assert_eq!(rig.alert_log.open().count(), 1);
    rig.follow(&[(200, BLIND), (HOUR, "")]);
    assert_eq!(rig.alert_log.open().count(), 0);
    assert_eq!(rig.messages.len(), 1, "{:?}", rig.messages);
}

/// Returns a function that draws numbers below its argument, with the generator of Knuth's MMIX.
fn generator(mut state: u64) -> impl FnMut(u64) -> u64 {
    move |bound| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % bound
    }
}

/// Follows six hours in which findings come and go, checks are blind and senders change, and then a healthy store.
/// Returns the rig, and the causes that have lasted for longer than their graces.
fn random_course(seed: u64) -> (Rig, BTreeSet<&'static str>) {
    const WORDS: [&str; 9] = [
        "disk1", "disk2", "node1", "node2", "outage", "stale", "short1", "short2", BLIND,
    ];
    let mut draw = generator(seed);
    let rarity = 3 + draw(60);
    let mut rig = Rig::running();
    let mut since: BTreeMap<&str, u64> = BTreeMap::new();
    let mut lasting = BTreeSet::new();
    while rig.seconds < 6 * HOUR {
        for word in WORDS {
            if draw(rarity) == 0 && since.remove(word).is_none() {
                since.insert(word, rig.seconds);
            }
        }
        let mut words: Vec<&str> = since.keys().copied().collect();
        if draw(200) == 0 {
            words.push(RESTARTED);
            for time in since.values_mut() {
                *time = rig.seconds;
            }
        }
        let open_before = rig.alert_log.open().count();
        rig.check(&words.join(" "));
        let is_blind = words.contains(&BLIND);
        assert!(
            !is_blind || rig.alert_log.open().count() >= open_before,
            "seed {seed}"
        );
        for (word, time) in &since {
            if *word != BLIND && !word.starts_with("short") && rig.seconds > time + 300 {
                assert!(
                    rig.alert_log.is_open(&finding(word).0),
                    "seed {seed}: {word}"
                );
                lasting.insert(*word);
            }
        }
    }
    rig.follow(&[(2 * HOUR, "")]);
    (rig, lasting)
}

#[test]
fn random_courses_are_announced_and_ended_within_the_cap() {
    for seed in 0..12 {
        let (rig, lasting) = random_course(seed);
        let changes = rig.messages.iter().flat_map(|(_, changes)| changes);
        let last: BTreeMap<&str, Change> = changes
            .map(|(change, alert)| (alert.title.as_str(), *change))
            .collect();
        assert!(
            lasting.iter().all(|word| last.contains_key(word)),
            "seed {seed}"
        );
        let mut causes = last.iter().filter(|(word, _)| !word.starts_with("short"));
        assert!(
            causes.all(|(_, change)| *change == Change::Ended),
            "seed {seed}: {last:?}"
        );
        assert_eq!(rig.alert_log.open().count(), 0, "seed {seed}");
        for window in rig.messages.windows(13) {
            assert!(window[12].0 - window[0].0 >= HOUR, "seed {seed}");
        }
    }
}

#[test]
fn later_change_of_a_survivor_outranks_the_editions_that_it_has_missed() {
    let mut lost = AlertLog::default();
    for now_ms in 1_000..1_003 {
        lost.edit("meta-3", now_ms, |alert_log| alert_log.released += 1);
    }
    let mut survivor = AlertLog::default();
    survivor.edit("meta-2", 60_000, |alert_log| alert_log.is_due = true);

    survivor.adopt(lost.clone());
    lost.adopt(survivor.clone());
    assert!(survivor.is_due && lost.is_due);
}
